"""Sends turns, and keeps the faults that are due to the versions."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.unchanged import Difference, late_writes
from polyarch.diagnosis.checks.upgrades.forms import without_fields
from polyarch.diagnosis.checks.upgrades.references import Phase, Turn, Versions
from polyarch.diagnosis.copy.journey import Snapshot
from polyarch.diagnosis.copy.scenario import Deploy, Outcome, ReadLogs, Relieve, Restore, Send, Steps
from polyarch.diagnosis.engine.steps import Withhold
from polyarch.diagnosis.oracle.aims import Call
from polyarch.own_systems.description.logs import cause_in, complains
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD


class Play(NamedTuple):
    """Turns in a state, for some instances."""

    state: Snapshot
    processes: Collection[str]
    turns: Sequence[Turn]
    relief: Collection[str] = ()
    """The new workers, which come later.  A job that only waits for them is not lost."""
    kept: Collection[str] = ()
    """The processes that must not start again."""


class Fault(NamedTuple):
    """A turn that has not delivered what it owes."""

    turn: Turn
    difference: Difference
    refusal: tuple[Call, str] | None = None
    """A call with the error that it has got, unlike in the references."""
    logs: Mapping[str, str] = {}
    """By process, the text with an error."""
    error: str = ""
    """That of a store, or else of a program."""


def journey(known: Versions, instance: int) -> list[Turn]:
    """All steps for one instance."""
    return [Turn(step, instance) for step in known.steps]


def review(known: Versions, instance: int) -> list[Turn]:
    """In the state with the most rows: each page and each kind of write again, then the later steps."""
    earlier = known.steps[: known.cut]
    reads = {(step.sent.target, step.person): step for step in earlier if step.is_read}
    writes = {(step.name, step.person): step for step in earlier if not step.is_read}
    again = (*reads.values(), *writes.values())
    return [
        *(Turn(step, instance, Phase.AGAIN, is_aside=True, is_undone=True) for step in again),
        *(Turn(step, instance, Phase.REST) for step in known.steps[known.cut :]),
    ]


def send(turn: Turn) -> Steps[Outcome]:
    """One turn, which is not judged."""
    outcome = yield from Send(turn.step, turn.instance, is_aside=turn.is_aside)
    yield from _undo(turn, outcome)
    return outcome


def _undo(turn: Turn, outcome: Outcome) -> Steps[None]:
    if turn.is_undone and (outcome.seen.changes or not turn.step.is_read):
        yield Restore(outcome.before)


def faults_in(known: Versions, play: Play, *, anew: bool) -> Steps[dict[int, Fault]]:
    """By the number of their turn.  ``anew``: whether the programs start again first."""
    restarted = [process for process in play.processes if anew and process not in play.kept]
    yield Deploy(play.state, play.processes, restarted)
    yield ReadLogs()
    faults = {}
    for number, turn in enumerate(play.turns):
        message = without_fields(turn.lacks, turn.step.sent) if turn.lacks else None
        outcome = yield from Send(turn.step, turn.instance, is_aside=turn.is_aside, message=message)
        if fault := (yield from _judge(known, play, turn, outcome)):
            faults[number] = fault
        yield from _undo(turn, outcome)
    return faults


def _judge(known: Versions, play: Play, turn: Turn, outcome: Outcome) -> Steps[Fault | None]:
    own = known.alone(turn.version, turn.phase, turn.step)
    has_a_job = bool(play.relief) and turn.step not in known.left_out and bool(late_writes(own[0].seen))
    if has_a_job and known.missing_work(own, outcome.seen):
        outcome = yield from Relieve(outcome, play.relief)
    difference = known.difference(turn, outcome)
    # An old worker need not do what only the new one does, but it must not fail at that.
    undone = known.missing_work(own, outcome.seen) if has_a_job else {}
    if not difference and not undone:
        return None
    logged = yield from ReadLogs()
    logs = {process: text for process, text in logged.items() if complains(cause_in(text))}
    if not difference and not logs:
        return None
    difference = difference or Difference(outcome, None, undone)
    has_failed = not 0 < outcome.response.status < 500 or not difference.page
    logs = logs if has_failed else {}
    if refusal := next(_new_refusals(known, turn, outcome), None):
        return Fault(turn, difference, refusal, logs, refusal[1])
    return Fault(turn, difference, None, logs, _error_in(known, next(iter(logs.values()), "")))


def _error_in(known: Versions, log: str) -> str:
    """A library may wrap the store's error in one of its own, which does not name the column."""
    telling = (line for line in log.splitlines() if complains(line) and known.changed_name_in(line))
    return cause_in("\n".join(telling) or log)


def _new_refusals(known: Versions, turn: Turn, outcome: Outcome) -> Iterator[tuple[Call, str]]:
    """Those of stores come first, since another service may only pass one on."""
    samples = known.alone(turn.version, turn.phase, turn.step)
    usual = {(call.name, text) for sample in samples for call, text in sample.refusals}
    programs = {*known.programs[OLD], *known.programs[NEW]}
    for call, text in sorted(outcome.refusals, key=lambda refusal: refusal[0].callee in programs):
        if (call.name, text) not in usual:
            yield call, text


def confirmed(known: Versions, play: Play) -> Steps[list[Fault]]:
    """The faults that show twice.  A store's error counts even once, because a driver may recover from it."""
    was_cold = known.remembers
    first = yield from faults_in(known, play, anew=was_cold)
    if not first:
        return []
    second = yield from faults_in(known, play, anew=True)
    if not was_cold and first.keys() != second.keys() and not any(map(_is_a_failure, first.values())):
        known.remembers = True  # the programs had cached an earlier run
        first, second = second, (yield from faults_in(known, play, anew=True)) if second else {}
    faults = [fault for number, fault in first.items() if number in second or _is_a_stores_error(fault)]
    if first and not faults:
        yield Withhold(
            f"{some(fault.turn.step.name for fault in first.values())} differed once, but not again"
        )
    return faults


def _is_a_failure(fault: Fault) -> bool:
    return bool(fault.error) or not 0 < fault.difference.outcome.response.status < 500


def _is_a_stores_error(fault: Fault) -> bool:
    return fault.refusal is not None and fault.difference.outcome.response.status >= 500
