"""Lets a write of a journey overtake the one before it, where an event or an open form allows that."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.findings import Cause, lost_edit, order_finding
from polyarch.diagnosis.checks.writes.calls.overlaps import undecided
from polyarch.diagnosis.checks.writes.calls.pairs import Pair, standing_for
from polyarch.diagnosis.checks.writes.calls.rows import changed_rows
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.copy.scenario import Run, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished
from polyarch.diagnosis.engine.steps import Confirm, Doubt
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.aims import RACE, Call
from polyarch.diagnosis.oracle.checkers.promises import is_event
from polyarch.diagnosis.oracle.checkers.sequences import (
    Edit,
    Row,
    edits_of,
    is_applied,
    is_dropped,
    row_of,
    shows,
)
from polyarch.diagnosis.oracle.observation import Observation

_SWAPS = 4
"""Pairs for each kind of write.  A test suite repeats the same few many times."""
_FORM = Cause(
    "stale-form",
    "An old form undoes a newer change",
    "Send a version with the form and refuse an old one, or save only the fields that the user has changed.",
)
_LATE = Cause(
    "late-event",
    "A late event undoes a newer change",
    "Apply an event only to the states that it may follow, or compare its time or number first.",
)
_EARLY = Cause(
    "early-event",
    "An early event is confirmed and lost",
    "Keep the event until it can be applied, or answer with an error so that its sender tries again.",
)


class _Succession(NamedTuple):
    """Two writes of one row that follow each other, and a cell that the second changes."""

    first: Shown
    second: Shown
    edit: Edit


class _Occasion(NamedTuple):
    """How the second can come first."""

    cause: Cause
    premise: str
    held: Call | None = None


class _Successions(NamedTuple):
    """Those of the whole journey, by the write that stands for the first of each."""

    by_write: dict[Request | None, dict[object, _Succession]]


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """One for each succession that can be swapped."""
    if not isinstance(write, Shown):
        return
    if not notes.of(_Successions):
        notes.add(_by_write(write.journey.shown, _writes(notes)))
    successions = notes.of(_Successions)[0].by_write.get(write, {})
    possible = [(pair, occasion) for pair in successions.values() if (occasion := _occasion(*pair))]
    for succession, occasion in possible[:_SWAPS]:
        yield Inquiry(write, partial(_swap, notes, succession, occasion), partner=succession.second)


def _by_write(journey: Sequence[Shown], writes: Sequence[Shown]) -> _Successions:
    found = _Successions({})
    for succession in _successions(journey):
        first, second, edit = succession
        own = found.by_write.setdefault(standing_for(first, writes), {})
        own[route_of(second.name), edit.kind, str(edit.new)] = succession
    return found


def _writes(notes: Notes) -> list[Shown]:
    return [write for write in notes.writes if isinstance(write, Shown) and not write.is_read]


def _successions(journey: Sequence[Shown]) -> Iterator[_Succession]:
    latest: dict[Row, Shown] = {}
    for step in journey:
        if step.seen.changes and not step.is_read and step.seen.answers[0].accepted:
            for edit in edits_of(step.usual, step.seen):
                if edit.row in latest:
                    yield _Succession(latest[edit.row], step, edit)
            latest |= {row_of(change): step for change in step.seen.changes}


def _occasion(first: Shown, second: Shown, edit: Edit) -> _Occasion | None:
    if not (first.works and second.works):
        return None
    own = [other.kind for other in edits_of(first.usual, first.seen) if other.row == edit.row]
    later = "the next one" if route_of(first.name) == route_of(second.name) else second.name
    if is_event(second.form) and (call := _after_its_partner(first, edit)):
        return _Occasion(_EARLY, f"If {later} arrives while {first.name} waits for its partner", call)
    if edit.kind in own and is_event(first.form):
        return _Occasion(_LATE, f"If {first.name} is overtaken by {later}")
    if own and is_event(first.form) and is_event(second.form):
        return _Occasion(_EARLY, f"If {first.name} is overtaken by {later}")
    if own and edit.kind not in own and (page := _source_of(first, str(edit.old))):
        sends_back = f"{first.name} sends back what {page.name} has shown"
        return _Occasion(_FORM, f"{sends_back}. If {later} comes between the two")
    return None


def _after_its_partner(write: Shown, edit: Edit) -> Call | None:
    """Its write of a row after a call to an outside host, whose webhook may be faster than its answer."""
    usual, has_called = write.usual, False
    for call in filter(usual.is_awaited, usual.writes):
        if has_called and usual.may_touch(call, edit.kind.place):
            return call
        if usual.calls[call].http and call.callee not in usual.context.products:
            has_called = True
    return None


def _source_of(write: Shown, value: str) -> Shown | None:
    if all(value != sent for _, sent in write.form.fields):
        return None
    return next((page for page in write.earlier_pages if shows(page.response.body, value)), None)


def _swap(notes: Notes, succession: _Succession, occasion: _Occasion) -> Steps[Conclusion]:
    first, second, edit = succession
    pair = Pair(first, Send(second))
    swapped = pair.scenario(pair.sent, occasion.held) if occasion.held else pair.scenario(pair.sent[::-1])

    def judge(seen: Observation) -> Steps[Finding | None]:
        cause = occasion.cause
        if not is_dropped(edit, seen):
            return None  # a worker has caught up
        if cause is not _EARLY and not is_applied(edit, (yield from Run(pair.scenario([Send(second)])))):
            if cause is _FORM or not is_event(second.form):
                return None  # a user's request that needs the first has done nothing
            cause = _EARLY
        lost = lost_edit(edit)
        evidence = f"{occasion.premise}, both succeed, but {lost.clause}."
        order = [standing_for(step, _writes(notes)) for step in (second, first)]
        finding = order_finding(cause, evidence, order, lost, notes.scope.repeat)
        if any((known.request, known.cause) == (finding.request, cause.name) for known in notes.of(Finding)):
            return None
        return replace(finding, rows=changed_rows(seen.changes, [lost]))

    seen = yield from Run(swapped)
    if occasion.held and not seen.hit:
        yield Doubt(undecided(notes, pair, seen.gap or "a call could not be found again"))
    if is_dropped(edit, seen) and is_applied(
        edit, (yield from Run(pair.scenario(pair.sent), is_confirmation=True))
    ):
        finding = yield from Confirm(swapped, judge, (), [pair.scenario(pair.sent)])
        if finding:
            notes.add(finding)
    return Finished()


KIND = ExperimentKind(
    name="swapped writes",
    decides=(RACE,),
    is_wanted=lambda scope: scope.races and not scope.call,
    inquiries=inquiries,
    way=RACE,
    follows="races",
)
