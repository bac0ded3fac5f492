"""Closes a program's idle connections to a store, as a restart does.  The next request must work."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Rung, Shown
from polyarch.diagnosis.copy.scenario import CloseIdle, Restart, Restore, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished
from polyarch.diagnosis.engine.steps import Report
from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import LOST_REPLY, Call

CAUSE = "closed-connection"
_MOST = 6
"""Kinds of request for each store.  Most programs have one pool for all."""


def about_pages(notes: Notes) -> Iterator[Inquiry]:
    """One for each program and store.  A page may keep a connection of its own, so several are asked."""
    users: dict[tuple[str, str], dict[str, tuple[Shown, Call]]] = {}
    for step in *notes.writes[:1], *notes.readers, *notes.writes[1:]:
        if not (isinstance(step, Shown) and step.works and step.rung == Rung.REWIND):
            continue
        context = step.usual.context
        for call in filter(step.usual.is_awaited, step.calls):
            is_to_a_store = call.callee in context.feeds and not context.products.get(call.caller)
            if is_to_a_store and (not notes.scope.parts or call.callee in notes.scope.parts):
                users.setdefault((call.caller, call.callee), {}).setdefault(step.name, (step, call))
    for by_name in users.values():
        asked = [*by_name.values()][:_MOST]
        yield Inquiry(asked[0][0], partial(_close, notes, asked), is_extra=True)


def _close(notes: Notes, asked: Sequence[tuple[Shown, Call]]) -> Steps[Conclusion]:
    for step, call in asked:
        for _ in range(2):
            status = yield from _after_closing(step, call)
            if status is None or 0 < status < 500:
                break
        else:
            yield Report(_finding(notes, call, f"answers {status}" if status else "gets no answer"))
            break
    return Finished()


def _after_closing(step: Shown, call: Call) -> Steps[int | None]:
    """The status with which a step fails, or None.  Its first try opens the connection."""
    if (yield from _failure(step)) is not None or not (closed := (yield from CloseIdle(call))):
        return None
    status = yield from _failure(step)
    if status is not None and (closed > 1 or (yield from _failure(step)) is not None):
        yield Restart(step.before, keeps_files=True)  # further dead connections would spoil later experiments
    return status


def _failure(step: Shown) -> Steps[int | None]:
    yield Restore(step.before)
    outcome = yield from Send(step)
    return None if outcome.page.is_accepted else outcome.response.status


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
