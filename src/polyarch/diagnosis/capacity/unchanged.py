"""Has other setups of a system judged by the answers that it gives as it is.

Left alone, users take a system's first answers for its usual ones.  A setup that refuses every login from the
start would then seem to work."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Sequence
from typing import cast

from msgspec.structs import replace

from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.user import UsualAnswers
from polyarch.own_systems.system import OwnSystem

_MOST_SECONDS = 5
"""At the default rate, this brings enough answers for ten kinds of request."""


def as_it_is(system: OwnSystem) -> OwnSystem:
    """The system as its file describes it."""
    return system.with_values(setup="as-is", replicas=0)


def is_changed(question: Question) -> bool:
    """Whether it runs a user's system live, and otherwise than its file says."""
    system = question.architecture
    if question.runtime == "sim" or not isinstance(system, OwnSystem):
        return False
    return system.description.services != as_it_is(system).description.services


def judge_by_unchanged(questions: Sequence[Question]) -> None:
    """Learn the usual answers of each system that some question changes, from a copy of its own."""
    learned: dict[str, UsualAnswers] = {}
    for question in filter(is_changed, questions):
        file = cast("OwnSystem", question.architecture).file
        if file not in learned:
            learned[file] = _learn(question)
    for question in questions:
        if isinstance(question.architecture, OwnSystem) and question.architecture.file in learned:
            cast("Requests", question.job).usual_answers = learned[question.architecture.file]


def usual_answers(trial: Trial) -> UsualAnswers:
    """What the users of a running system have learned."""
    return cast("UsualAnswers", trial.perform(lambda x: x.client.usual_answers()))


def _learn(changed: Question) -> UsualAnswers:
    question = dataclasses.replace(
        changed, architecture=as_it_is(cast("OwnSystem", changed.architecture)), name="", faults=(), churn=(),
        recording=None, steering=None, options=dict(changed.options),
    )  # fmt: skip
    load, kinds = load_of(question), cast("Requests", question.job).kinds
    rounds = [min(load.duration, _MOST_SECONDS)] if load.trace else [1.0] * _MOST_SECONDS
    with contextlib.closing(Trial(question)) as trial:
        for number, seconds in enumerate(rounds):
            trial.load(replace(load, duration=seconds, name=f"usual {number}"), phase="learning its answers")
            if usual_answers(trial).covers(kinds):
                break
        return usual_answers(trial)
