"""Closes a program's idle connections to a store, as a restart does.  The next request must work."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.engine.experiment import Conclusion, Finished
from polyarch.diagnosis.engine.steps import Report
from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.journeys.shown import Reset, Shown
from polyarch.diagnosis.lab.steps import SendAfterClosing, Steps
from polyarch.diagnosis.oracle.aims import LOST_REPLY, Call

CAUSE = "closed-connection"


def about_pages(notes: Notes) -> Iterator[Inquiry]:
    """One for each program and store."""
    links: set[tuple[str, str]] = set()
    for step in *notes.writes, *notes.readers:
        if not (isinstance(step, Shown) and step.works and step.reset == Reset.REWIND):
            continue
        context = step.usual.context
        for call in filter(step.usual.is_awaited, step.calls):
            is_to_a_store = call.callee in context.feeds and not context.products.get(call.caller)
            is_wanted = not notes.scope.parts or call.callee in notes.scope.parts
            if is_to_a_store and is_wanted and (call.caller, call.callee) not in links:
                links.add((call.caller, call.callee))
                yield Inquiry(step, partial(_close, notes, step, call), is_extra=True)


def _close(notes: Notes, step: Shown, call: Call) -> Steps[Conclusion]:
    for _ in range(2):
        status = yield from SendAfterClosing(step, call)
        if status is None or 0 < status < 500:
            return Finished()
    yield Report(_finding(notes, call, f"answers {status}" if status else "gets no answer"))
    return Finished()


def _finding(notes: Notes, call: Call, failure: str) -> Finding:
    service, store = call.caller, call.callee
    return Finding(
        kind="down",
        severity="warning",
        title="A request fails on a closed connection",
        part=store,
        service=service,
        fault=LOST_REPLY,
        cause=CAUSE,
        request=call.request,
        call=str(call),
        evidence=(
            f"After {store} has closed its idle connections, as it does when it restarts, {call.request} "
            f"{failure}, although {store} is up."
        ),
        advice=f"Let {service} test a pooled connection before it uses it.{NOT_TRIED}",
        repeat=notes.scope.repeat(store, LOST_REPLY),
    )


KIND = ExperimentKind(
    name="idle connections",
    decides=(),
    is_wanted=lambda scope: scope.quick and LOST_REPLY in scope.ways_at_calls and not scope.call,
    inquiries=lambda notes, write: (),
    about_pages=about_pages,
    way=LOST_REPLY,
)
