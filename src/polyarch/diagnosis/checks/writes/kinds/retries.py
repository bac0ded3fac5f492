"""Repeats each fault that has left something behind an error, and lets the user try again."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from polyarch.diagnosis.checks.writes.calls.pairs import twice
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.calls.strikes import strike
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.kinds import faults
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Sample, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.ledger import not_fully_tested
from polyarch.diagnosis.engine.steps import Doubt
from polyarch.diagnosis.oracle.aims import HELD, LATE
from polyarch.diagnosis.oracle.call_records import PROMISED, WRONG, Calls
from polyarch.diagnosis.oracle.checkers.races import repeated_work


class _AlwaysAgain(NamedTuple):
    """A request that does all of its work again whenever it is sent again."""

    request: str


class _Retried(NamedTuple):
    """A fault that has had its turn."""

    failure: Result


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """There is one."""
    if not write.usual.is_read:
        yield Inquiry(write, partial(_retry, notes, write), sums_up=True)


def _retry(notes: Notes, request: Request) -> Steps[Conclusion]:
    earlier = {id(note.failure) for note in notes.of(_Retried)}
    failures = [failure for failure in _failures_with_leftovers(notes, request) if id(failure) not in earlier]
    for failure in failures:
        notes.add(_Retried(failure))
    if not failures:
        return NotApplicable()
    if not request.works:
        yield Doubt([not_fully_tested(request.name, PROMISED, "it stopped working before its retry")])
        return Finished()
    # After a rewind, one sample can show that there is nothing to judge.
    for samples in 1, 2:
        repeated = yield from Sample(twice(request), samples)
        if repeated is None:
            return NotApplicable()
        anew = repeated_work(request.usual, repeated)
        kinds = (work.kind for work in request.usual.effect.patterns)
        if anew and all(kind in anew or kind.verb in ("set", "delete") for kind in kinds):
            notes.add(_AlwaysAgain(request.name))
            return NotApplicable()
    for failure in failures:
        retried = yield from strike(notes, request, failure.aims, retry=anew)
        if retried.outcome in WRONG and failure.outcome not in WRONG:
            break
    return Finished()


def _failures_with_leftovers(notes: Notes, request: Request) -> list[Result]:
    """The first for each kind of leftover."""
    first: dict[object, Result] = {}
    for result in notes.of(Result):
        if result.request is not request or not result.seen.hit or result.confirmed:
            continue
        was_delivered = result.aims[0].way in (HELD, LATE) and result.seen.note
        left = frozenset(fact.kind for fact in request.usual.facts(result.seen))
        if result.is_harmless:  # its retry has been judged already
            continue
        if left and not was_delivered and result.outcome not in ("twice", "stuck", "late"):
            first.setdefault(left, result)
    return [*first.values()]


def coverage(notes: Notes, calls: Calls) -> Calls:
    """Names the requests whose retries cannot be judged."""
    names = ", ".join(dict.fromkeys(note.request for note in notes.of(_AlwaysAgain)))
    if not names:
        return calls
    return calls.with_limit(f"These do their work again whenever a user tries again: {names}.")


KIND = ExperimentKind(
    name="retries",
    decides=PROMISED,
    is_wanted=faults.KIND.is_wanted,
    inquiries=inquiries,
    way="retry",
    rank=2,
    follows=faults.KIND.name,
    findings=lambda notes, confirmed: (),  # they are chosen together with those of the faults
    coverage=coverage,
)
