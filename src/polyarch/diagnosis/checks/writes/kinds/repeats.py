"""Sends a write twice, without any fault.

Rows cannot tell a second post from a second charge.  So work that is done again shows as ``again``.  It is an
error only if a page then fails, if the request is meant once, or if a part of the repeat is recognised.
Otherwise it is a warning if it moves an amount or calls a partner."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.findings import repeat_finding, repeat_warning
from polyarch.diagnosis.checks.writes.calls.pairs import twice
from polyarch.diagnosis.checks.writes.calls.stories import afterwards
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Run, Sample, Scenario, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.ledger import not_fully_tested
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.sequels import nearby_pages
from polyarch.diagnosis.engine.steps import Confirm, Doubt
from polyarch.diagnosis.findings.baseline import recognised_a_repeat
from polyarch.diagnosis.findings.damage import pieces_of
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.findings.request_names import is_listed
from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import LOST_REPLY, LOST_REQUEST
from polyarch.diagnosis.oracle.call_records import Calls, Gap
from polyarch.diagnosis.oracle.checkers.promises import judge_own_id, judge_promise
from polyarch.diagnosis.oracle.checkers.repeats import (
    HalfRepeat,
    amounts_moved_again,
    doubled_work,
    judge_repeat,
    work_done_again,
)
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual

_TWICE = ("twice",)


class _DoneAgain(NamedTuple):
    request: str


def is_wanted(scope: Scope) -> bool:
    """A run that only kills or pauses some parts is not about repeats."""
    if scope.call or scope.only:
        return False
    ways = {*scope.ways_at_calls}
    return bool(ways & {LOST_REPLY, LOST_REQUEST} if scope.parts else ways)


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """There is one."""
    yield Inquiry(write, partial(_send_twice, notes, write), is_first=True)


def _send_twice(notes: Notes, write: Request) -> Steps[Conclusion]:
    if not write.works:
        yield Doubt([not_fully_tested(write.name, _TWICE, "it stopped working before it was repeated")])
        return Finished()
    pages = () if write.is_login else nearby_pages(write)
    repeated = yield from Sample(twice(write).going_on(pages), 1)
    if repeated is None:
        return NotApplicable()
    first = repeated.samples[0]
    if work_done_again(write.usual, first):
        notes.add(_DoneAgain(write.name))
    moved = amounts_moved_again(write.usual, first)

    def judge(seen: Observation) -> Steps[Finding | None]:
        if not seen.is_valid:
            return None
        found, harm = _judged(notes, write, Usual(repeated.context, [first, seen])), ""
        if seen.failing and (work := doubled_work(write.usual, seen)):
            single = yield from Run(Scenario.of(write).going_on(nearby_pages(write)))
            broken = tuple(page for page in seen.failing if page not in single.failing)
            if broken and single.is_valid:
                found = HalfRepeat([], work, True, "A page cannot cope with that.")
                harm = afterwards(replace(seen, failing=broken))
        if found is None:
            again = amounts_moved_again(write.usual, seen) if moved else []
            return repeat_warning(write, again, notes.scope.repeat) if again else None
        if found.why and not found.is_certain:
            yield Doubt([_may_be_a_history(write, found)])
        pieces = pieces_of(found.repeated, write.usual.compare(seen))
        return replace(repeat_finding(write, found, notes.scope.repeat), afterwards=harm, pieces=pieces)

    suspicion = _judged(notes, write, repeated)
    if suspicion or moved or (first.failing and doubled_work(write.usual, first)):
        unrepeated = not_fully_tested(write.name, _TWICE, "its work was done twice, but not each time")
        is_serious = moved or (suspicion and suspicion.is_certain)
        yield Confirm(twice(write), judge, [unrepeated] if is_serious else [])
    return Finished()


def _judged(notes: Notes, write: Request, repeated: Usual) -> HalfRepeat | None:
    """The strongest reason why the repeat is wrong."""
    usual, samples = write.usual, repeated.samples
    again = [work_done_again(usual, seen) for seen in samples]
    if all(again) and is_listed(write.name, usual.context.once):
        return HalfRepeat([], again[0], True, "polyarch.yaml lists it under once.")
    if usual.is_read:
        return None
    has_key = any(hints.IDEMPOTENCY in name for name in write.headers)
    reasons = [judge_repeat(usual, repeated, write.text, has_key=has_key)]
    doubled = [doubled_work(usual, seen) for seen in samples]
    if all(doubled) and not write.is_login:
        reasons.append(judge_own_id(write.own_ids(samples[0]), samples[0], doubled[0]))
        if write.form:
            reasons.append(judge_promise(write.form, write.samples[0], doubled[0]))
        if not any(reasons) and recognised_a_repeat(notes.scope.baseline, write.name):
            reasons.append(HalfRepeat([], doubled[0], True, "In the baseline, a repeat did nothing."))
    found = [*filter(None, reasons)]
    certain = [reason for reason in found if reason.is_certain]
    return next(iter(certain or found[::-1]), None)


def _may_be_a_history(write: Request, found: HalfRepeat) -> Gap:
    clause = found.repeated[0].clause
    reason = f"If {write.name} is sent again, {clause}. That may be a mere history."
    return Gap(write.name, _TWICE, reason, tuple(dict.fromkeys(item.ignore for item in found.repeated)))


def coverage(notes: Notes, calls: Calls) -> Calls:
    """Names the requests that do their work again."""
    return replace(calls, done_again=tuple(note.request for note in notes.of(_DoneAgain)))


KIND = ExperimentKind(
    name="repeats",
    decides=_TWICE,
    is_wanted=is_wanted,
    inquiries=inquiries,
    way="retry",
    rank=3,
    is_essential=True,
    coverage=coverage,
)
