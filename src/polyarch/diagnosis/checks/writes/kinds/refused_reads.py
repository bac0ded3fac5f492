"""Lets a back service refuse a page's calls, to show what stops without it and how far retries multiply."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.between_services import refusable
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Run, Scenario, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.aims import REFUSED, Aim, Call
from polyarch.diagnosis.oracle.call_records import Calls, Refusal
from polyarch.diagnosis.oracle.observation import Observation

_MOST = 24
"""Pairs of a page and a service in a quick run.  A caller that keeps trying makes each take seconds."""


def about_pages(notes: Notes) -> Iterator[Inquiry]:
    """One for each kind of page and each service that it calls, directly or not."""
    chosen: dict[tuple[str, str], tuple[Request, Call]] = {}
    for page in notes.readers:
        if page.works and page.samples and page.samples[0].answers[0].accepted:
            for call in filter(page.usual.is_awaited, refusable(page.usual)):
                if not notes.scope.parts or call.callee in notes.scope.parts:
                    chosen.setdefault((route_of(page.name), call.callee), (page, call))
    for page, call in [*chosen.values()][: _MOST if notes.scope.quick else None]:
        yield Inquiry(page, partial(_refuse, notes, page, call))


def _refuse(notes: Notes, page: Request, call: Call) -> Steps[Conclusion]:
    seen = yield from Run(Scenario.of(page, [Aim(call, REFUSED)]))
    if not seen.is_valid:
        return NotApplicable()
    notes.add(_refusal(page, seen))
    return Finished()


def _refusal(request: Request, seen: Observation) -> Refusal:
    call, answer = seen.aims[0].call, seen.answers[0]

    def count(calls: Iterable[Call]) -> int:
        return sum((made.callee, made.name) == (call.callee, call.name) for made in calls)

    attempts = count(timed.call for timed in seen.calls if timed.struck)
    has_waited = count(timed.call for timed in seen.calls if not timed.struck) > 0
    refusal = Refusal(request.name, call.callee, "fails", attempts, count(request.calls))
    return replace(refusal, effect="waits" if has_waited else "answers") if answer.accepted else refusal


def coverage(notes: Notes, calls: Calls) -> Calls:
    """The refusals of the writes count too."""
    results = (result for result in notes.of(Result) if result.seen.is_valid and not result.is_retry)
    of_writes = (
        _refusal(result.request, result.seen)
        for result in results
        if result.aims[0].way == REFUSED and result.request.usual.is_awaited(result.aims[0].call)
    )
    return replace(calls, refusals=(*notes.of(Refusal), *of_writes))


KIND = ExperimentKind(
    name="refused reads",
    decides=(),
    is_wanted=lambda scope: REFUSED in scope.ways_at_calls and not scope.call and not scope.pair,
    inquiries=lambda notes, write: (),
    about_pages=about_pages,
    way=REFUSED,
    coverage=coverage,
)
