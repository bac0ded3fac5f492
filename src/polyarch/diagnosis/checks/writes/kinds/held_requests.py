"""Holds one request at a call, and asks for a page that makes no call.  If that page waits too, then one slow
query stops the whole service.  A page without a call needs no lock, so none is blamed for it."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Rung, Shown
from polyarch.diagnosis.copy.scenario import Fault, Run, Scenario, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished
from polyarch.diagnosis.engine.steps import Confirm
from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import Finding, Moment
from polyarch.diagnosis.oracle.aims import RACE, SQLITE, Call
from polyarch.diagnosis.oracle.observation import Observation


def about_pages(notes: Notes) -> Iterator[Inquiry]:
    """One for each program that answers some page by itself."""
    steps = [step for step in (*notes.writes, *notes.readers) if isinstance(step, Shown)]
    steps = [step for step in steps if step.works and step.rung == Rung.REWIND]
    pages = {_answerer_of(step): step for step in reversed(steps) if step.is_a_page}
    for service, page in pages.items():
        for step in steps if service else ():
            calls = [call for call in step.calls if call.caller == service and _can_be_held(step, call)]
            if calls and step.seen.answers[0].accepted:
                yield Inquiry(step, partial(_hold, notes, step, calls[-1], page))
                break


def _answerer_of(page: Shown) -> str:
    """The program that a page reaches through nothing but proxies; empty if that makes any call for it."""
    products, calls = page.usual.context.products, [timed.call for timed in page.seen.calls]
    if any(not products.get(call.caller) for call in calls):
        return ""
    service = calls[-1].callee if calls else page.service
    return "" if products.get(service) else service


def _can_be_held(step: Shown, call: Call) -> bool:
    """Of a store that is ignored, or a cache, nobody expects a slow query."""
    usual = step.usual
    return call.callee != SQLITE and usual.is_awaited(call) and not usual.only_caches(call)


def _hold(notes: Notes, step: Shown, call: Call, page: Shown) -> Steps[Conclusion]:
    scenario = Scenario(step, (Send(step, faults=(Fault(call, RACE, meanwhile=Send(page)),)),))

    def judge(seen: Observation) -> Steps[Finding | None]:
        yield from ()
        return _finding(notes, call, page) if _has_waited(seen) else None

    if _has_waited((yield from Run(scenario))):
        yield Confirm(scenario, judge, otherwise=(), later=())
    return Finished()


def _has_waited(seen: Observation) -> bool:
    return seen.is_valid and seen.was_held_up and all(answer.accepted for answer in seen.answers)


def _finding(notes: Notes, call: Call, page: Shown) -> Finding:
    service = call.caller
    return Finding(
        kind="slow",
        severity="warning",
        title="One waiting request holds up all others",
        part=service,
        service=service,
        fault=RACE,
        cause="one-at-a-time",
        request=call.request,
        other=page.name,
        call=str(call),
        evidence=(
            f"While {call.request} waits for {call.callee}, {page.name} gets no answer, although it needs "
            f"no other service. {service} serves one request at a time."
        ),
        advice=f"Give {service} more workers or threads, or let it wait without blocking.{NOT_TRIED}",
        story=(Moment(actor=service, call=call, result="held"),),
        repeat=notes.scope.repeat(service, RACE),
    )


KIND = ExperimentKind(
    name="held requests",
    decides=(),
    is_wanted=lambda scope: scope.races and not scope.call,
    inquiries=lambda notes, write: (),
    about_pages=about_pages,
    way=RACE,
)
