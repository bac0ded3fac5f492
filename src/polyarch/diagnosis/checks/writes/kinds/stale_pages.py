"""Reads an earlier page again after a write.  The program must show what a restarted one shows.

A restart takes long.  So it is only for pages that were seen to remember: when they are asked for again, they
leave out a query of a table that the write changes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request, Shown, work_of
from polyarch.diagnosis.copy.scenario import Mark, Restart, Run, Scenario, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, NotApplicable
from polyarch.diagnosis.engine.steps import Report
from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import Finding, Moment
from polyarch.diagnosis.oracle.aims import RACE, Call
from polyarch.diagnosis.oracle.checkers.pages import Readings, is_stale
from polyarch.diagnosis.oracle.usual.facts import Place

_PAGES, _STEPS = 4, 100
"""The pages that are looked at for one write, the latest first; and the steps among which they are sought."""
_LIFETIME = re.compile(r"\bmax-age=0*[1-9]")
_REFUSED = (401, 403)


class _Remembers(NamedTuple):
    """The queries that a kind of page leaves out the second time."""

    page: str
    queries: list[Call]


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """One for each write."""
    if isinstance(write, Shown) and not write.is_read:
        yield Inquiry(write, partial(_read_again, notes, write))


def _pages_before(write: Shown) -> list[Shown]:
    """For each person and address, the first that has queried what the write changes.  A page with a lifetime
    of its own may be old."""
    places = {work.kind.place for work in work_of(write) if work.kind.unit in ("row", "document")}
    first: dict[tuple[str, str], Shown] = {}
    for page in write.journey.shown[max(0, write.at - _STEPS) : write.at]:
        if not page.is_a_page or _LIFETIME.search(page.response.headers.get("cache-control", "")):
            continue
        if (page.person, page.sent.target) in first:
            continue
        if any(place.is_named_by(timed.call) for timed in page.seen.calls for place in places):
            first[page.person, page.sent.target] = page
    return [*first.values()][::-1][:_PAGES]


def _read_again(notes: Notes, write: Shown) -> Steps[Conclusion]:
    places = [work.kind.place for work in work_of(write)]
    for page in _pages_before(write):
        skipped = yield from _skipped_queries(notes, page)
        remembered = [(call, place) for call in skipped for place in places if place.is_named_by(call)]
        if not remembered or not write.works:
            continue
        first = yield from _read_around(write, page)
        if first is None or not is_stale([first]):
            continue
        second = yield from _read_around(write, page)
        if second is not None and is_stale([first, second]):
            yield Report(_finding(notes, write, second, *remembered[0]))
            break
    return NotApplicable()


def _read_around(write: Shown, page: Shown) -> Steps[Readings | None]:
    """Read a page before a write, after it, and after a restart.  None if either request fails after a
    restart, as it does when sessions are in memory."""
    yield Restart(write.before, keeps_files=True)
    before = yield from Send(page)
    if before.response.status != page.response.status or not (yield from Send(write)).page.is_accepted:
        return None
    warm = yield from Send(page)
    yield Restart((yield from Mark()), keeps_files=True)
    return Readings(before.page, warm.page, (yield from Send(page)).page)


def _skipped_queries(notes: Notes, page: Shown) -> Steps[list[Call]]:
    for known in notes.of(_Remembers):
        if known.page == page.name:
            return known.queries
    again = yield from Run(Scenario(page, (Send(page),), before=(page,)))
    made = {timed.call.name for timed in again.calls}
    queries = [timed.call for timed in page.seen.calls if timed.call.name not in made]
    notes.add(_Remembers(page.name, queries))
    return queries


def _finding(notes: Notes, write: Shown, readings: Readings, query: Call, place: Place) -> Finding:
    """Only a permission that stays is certainly wrong.  Other pages may be meant to lag."""
    service, page = query.caller, readings.warm.request
    is_a_permission = readings.cold.status in _REFUSED
    if readings.cold.status == readings.warm.status:
        evidence = f"After {write.name}, {page} still shows what it showed before, but not after a restart."
    else:
        evidence = (
            f"After {write.name}, {page} still answers {readings.warm.status}. "
            f"After a restart it answers {readings.cold.status}."
        )
    change = next((call for call in write.usual.writes if place.is_named_by(call)), [*write.calls][-1])
    return Finding(
        kind="race",
        severity="error" if is_a_permission else "warning",
        title="A withdrawn permission still works" if is_a_permission else "A page outlives a write",
        part=service,
        service=service,
        fault=RACE,
        cause="stale-memory",
        request=write.name,
        call=str(change),
        evidence=f"{evidence} {service} remembers what it has read from {place.table}.",
        advice=f"Let {service} forget that when {place.table} changes, or read it each time.{NOT_TRIED}",
        story=(Moment(actor=change.caller, call=change, result=str(write.response.status)),),
        damage=(f"stale {page}",),
        is_of_users_data=is_a_permission,
        repeat=notes.scope.repeat(service, RACE),
    )


KIND = ExperimentKind(
    name="stale pages",
    decides=(RACE,),
    is_wanted=lambda scope: scope.races and not scope.call,
    inquiries=inquiries,
    way=RACE,
    rank=200,
    follows="races",
)
