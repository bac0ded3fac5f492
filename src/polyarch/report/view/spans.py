"""Exports recordings for other tools: Perfetto (and Chrome), and those that read OpenTelemetry.

Both show spans: work with a beginning and an end, and its cause.  Here a span is a client's operation, or a
process's handling of a request from its arrival to its answer.
"""

from __future__ import annotations

import dataclasses
import heapq
from collections.abc import Iterator
from typing import Any

from polyarch.experiment.recording.format import ANSWER, CALL, ONEWAY, Run

_SIMULATED_BEGIN = 20_454 * 86_400
"""Start time of simulations in seconds since 1970: 1 January 2026."""
_MOMENT = 1
"""Displayed duration of momentary events in microseconds."""


@dataclasses.dataclass
class Span:
    """Times in microseconds since the load began."""

    number: int
    parent: int
    """The span that caused it; -1: none."""
    trace: int
    """The first span of its kind, which identifies related spans."""
    process: int
    name: str
    start: int
    end: int
    kind: str
    """``operation``, ``request`` or ``message``."""
    error: str = ""
    """The reason for its failure."""
    about: str = ""
    message: int = -1
    """The message that started it."""


def spans(run: Run) -> tuple[list[Span], list[int]]:
    """The spans of a run, and for each message the span in which it was sent (-1: by a timer)."""
    m, o, found = run.messages, run.operations, list[Span]()
    for i, begin in enumerate(o.begin):
        error = run.texts[o.got[i]] if o.outcome[i] else ""
        found.append(
            Span(i, -1, i, 0, run.names[o.name[i]], begin, max(o.end[i], begin + _MOMENT), "operation", error,
                 run.texts[o.asked[i]])
        )  # fmt: skip
    inside: list[int] = []
    """For each message, the span in which it was sent."""
    begun: dict[int, int] = {}
    """For each request or one-way message, the span that it started."""
    for i, sent in enumerate(m.sent):
        cause = m.cause[i]
        if m.kind[i] in (CALL, ONEWAY):
            if run.parts[m.source[i]].role == "client" and m.operation[i] >= 0:
                inside.append(m.operation[i])
                found[m.operation[i]].process = m.source[i]
            elif cause < 0:
                inside.append(-1)
            elif m.source[cause] == m.source[i]:  # there was no answer: this is the next attempt
                inside.append(inside[cause])
            elif m.kind[cause] in (CALL, ONEWAY):
                inside.append(begun.get(cause, -1))
            else:
                inside.append(inside[m.call[cause]] if m.call[cause] >= 0 else -1)
            if m.took[i] >= 0:
                number, parent = len(found), inside[i]
                begun[i] = number
                arrival = sent + m.took[i]
                found.append(
                    Span(number, parent, found[parent].trace if parent >= 0 else number, m.target[i],
                         run.names[m.name[i]], arrival, arrival + _MOMENT,
                         "request" if m.kind[i] == CALL else "message", "", run.texts[m.text[i]], i)
                )  # fmt: skip
            continue
        span = begun.get(m.call[i], -1)
        inside.append(span)
        if span >= 0:
            found[span].end = max(found[span].end, sent)
            if m.kind[i] != ANSWER:
                found[span].error = run.texts[m.text[i]]
    return found, inside


def perfetto(run: Run) -> dict[str, Any]:
    """A trace in Chrome's format, for ui.perfetto.dev or chrome://tracing: a track for each process, with
    arrows from the sending to the arrival of messages."""
    found, inside = spans(run)
    lanes = _lanes(found)
    events: list[dict[str, Any]] = []
    for number, part in enumerate(run.parts):
        events.append({"ph": "M", "name": "process_name", "pid": number + 1, "args": {"name": part.name}})
        events.append(
            {"ph": "M", "name": "process_sort_index", "pid": number + 1, "args": {"sort_index": number}}
        )
    for span in found:
        args = {name: value for name, value in (("says", span.about), ("failed", span.error)) if value}
        events.append(
            {"ph": "X", "name": span.name, "cat": span.kind, "ts": span.start, "dur": span.end - span.start,
             "pid": span.process + 1, "tid": lanes[span.number], "args": args}
        )  # fmt: skip
    m = run.messages
    begun = {span.message: span for span in found if span.message >= 0}
    for i, where in enumerate(inside):
        sender = found[where] if where >= 0 else None
        receiver = begun.get(i)
        if receiver is None and m.call[i] >= 0 and m.took[i] >= 0 and inside[m.call[i]] >= 0:
            receiver = found[inside[m.call[i]]]  # an answer arrives in the span that sent the request
        if sender is None or receiver is None:
            continue
        flow = {"name": run.names[m.name[i]], "cat": "message", "id": i + 1}
        # An arrow begins and ends within the spans of its ends.
        begin = min(max(m.sent[i], sender.start), sender.end)
        end = min(max(m.sent[i] + m.took[i], receiver.start), receiver.end)
        events.append(
            {"ph": "s", **flow, "ts": begin, "pid": sender.process + 1, "tid": lanes[sender.number]}
        )
        events.append(
            {
                "ph": "f",
                "bp": "e",
                **flow,
                "ts": end,
                "pid": receiver.process + 1,
                "tid": lanes[receiver.number],
            }
        )
    for fault in run.disturbances:
        for who in fault.who:
            events.append(
                {
                    "ph": "i",
                    "s": "p",
                    "name": fault.kind,
                    "cat": "fault",
                    "ts": fault.start,
                    "pid": who + 1,
                    "tid": 1,
                }
            )
    return {
        "traceEvents": events,
        "displayTimeUnit": "ms",
        "otherData": {"architecture": run.architecture, "job": run.job, "command": run.command},
    }


def _lanes(found: list[Span]) -> dict[int, int]:
    """Assign each span to a thread, so that the spans of a thread do not overlap, as the format requires."""
    lanes: dict[int, int] = {}
    busy: dict[int, list[tuple[int, int]]] = {}
    free: dict[int, list[int]] = {}
    last: dict[int, int] = {}
    for span in sorted(found, key=lambda span: (span.start, span.number)):
        running, idle = busy.setdefault(span.process, []), free.setdefault(span.process, [])
        while running and running[0][0] <= span.start:
            heapq.heappush(idle, heapq.heappop(running)[1])
        if not idle:
            last[span.process] = last.get(span.process, 0) + 1
            idle.append(last[span.process])
        lanes[span.number] = heapq.heappop(idle)
        heapq.heappush(running, (span.end, lanes[span.number]))
    return lanes


def otel(run: Run) -> dict[str, Any]:
    """The spans as OTLP in JSON (opentelemetry-proto, ``ExportTraceServiceRequest``), which collectors accept
    at ``/v1/traces``."""
    found, _ = spans(run)
    resources = []
    for number, part in enumerate(run.parts):
        mine = [span for span in found if span.process == number]
        if mine:
            about = {"service.name": part.role, "service.instance.id": part.name}
            resources.append(
                {
                    "resource": {"attributes": list(_attributes(about))},
                    "scopeSpans": [{"scope": {"name": "polyarch"}, "spans": [_otlp(s, found) for s in mine]}],
                }
            )
    return {"resourceSpans": resources}


_KINDS = {"operation": 3, "request": 2, "message": 5}
"""SPAN_KIND_CLIENT, SPAN_KIND_SERVER, SPAN_KIND_CONSUMER."""


def _otlp(span: Span, found: list[Span]) -> dict[str, Any]:
    made: dict[str, Any] = {
        "traceId": f"{span.trace + 1:032x}",
        "spanId": f"{span.number + 1:016x}",
        "name": span.name,
        "kind": _KINDS[span.kind],
        "startTimeUnixNano": str(_SIMULATED_BEGIN * 10**9 + span.start * 1000),
        "endTimeUnixNano": str(_SIMULATED_BEGIN * 10**9 + span.end * 1000),
        "attributes": list(_attributes({"polyarch.says": span.about} if span.about else {})),
        "status": {"code": 2, "message": span.error} if span.error else {"code": 1},
    }
    if span.parent >= 0:
        made["parentSpanId"] = f"{found[span.parent].number + 1:016x}"
    return made


def _attributes(values: dict[str, str]) -> Iterator[dict[str, Any]]:
    for key, value in values.items():
        yield {"key": key, "value": {"stringValue": value}}
