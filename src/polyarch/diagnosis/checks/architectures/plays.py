"""The ways of playing a journey that several architectures share."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged, is_as_shown
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    FIRST,
    SECOND,
    NoStart,
    Outcome,
    Outcomes,
    Restart,
    Restore,
    Send,
    Steps,
)

_SAMPLES = 6
"""So many runs agree by the toss of a coin once in 32 times, and a finding must still repeat."""


def learn(known: Unchanged) -> Steps[None]:
    """Make two undisturbed runs.  The second instance makes one of them on its own, which shows the words
    that merely name an instance.  That cannot excuse a key of its own: no token crosses over."""
    first = yield from play(known)
    known.runs.append(first)
    try:
        second = yield from play(known, instance=SECOND if known.programs else FIRST)
    except NoStart:
        second = {}
    is_worse = any(is_as_shown(first[step]) and not is_as_shown(second[step]) for step in second)
    if is_worse or not second:
        second = yield from play(known)
    known.runs.append(second)


def before(known: Unchanged, step: Shown) -> list[Shown]:
    """The steps that lead to one."""
    return [earlier for earlier in known.steps if earlier.at < step.at]


def play(known: Unchanged, steps: Sequence[Shown] | None = None, instance: int = FIRST) -> Steps[Outcomes]:
    """Begin anew with one instance, and send it the journey or its first steps."""
    yield Restart(known.start, (instance,))
    return (yield from go_on(known.steps if steps is None else steps, instance))


def go_on(steps: Iterable[Shown], instance: int = FIRST) -> Steps[Outcomes]:
    """Send steps in the present state."""
    run: Outcomes = {}
    for step in steps:
        run[step] = yield from Send(step, instance)
    return run


def probe(known: Unchanged, usual: Outcome, instance: int) -> Steps[Difference | None]:
    """Send a step again in the state in which it had its usual outcome."""
    yield Restore(usual.before)
    outcome = yield from Send(usual.step, instance)
    return known.difference(outcome, usual)


def rule_out_chance(known: Unchanged, outcomes: Sequence[Outcome]) -> Steps[None]:
    """Make further undisturbed runs while only the rows of a step differ.  Their number may follow the order
    of random ids, which two runs often have in common."""
    while doubted := [outcome.step for outcome in outcomes if _may_be_chance(known, outcome)]:
        last = max(doubted, key=lambda step: step.at)
        known.runs.append((yield from play(known, [*before(known, last), last])))


def _may_be_chance(known: Unchanged, outcome: Outcome) -> bool:
    difference = known.difference(outcome)
    return difference is not None and not difference.page and len(known.samples(outcome.step)) < _SAMPLES


def distinct(known: Unchanged) -> list[Shown]:
    """The steps that can be judged.  Of the reads that a person repeats between two writes, the last."""
    found: dict[object, Shown] = {}
    writes = 0
    for step in known.compared:
        if not step.is_read:
            writes += 1
        found[step.sent.method, step.sent.target, step.person, step.response.status, writes] = step
    return sorted(found.values(), key=lambda step: step.at)
