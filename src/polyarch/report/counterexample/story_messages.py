"""The lines of a story's messages and of their late arrivals."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence

from polyarch.core.printable import printable
from polyarch.core.redaction import redacted
from polyarch.experiment.recording.format import ANSWER, CALL, FAILURE, in_words
from polyarch.report.counterexample import folding
from polyarch.report.counterexample.story_lines import Event
from polyarch.report.counterexample.story_watcher import Message, known_as

_LATE = 0.025
"""A message that takes more seconds has a line for its arrival, and so has one that is overtaken."""
_REASON = 60


def is_client(process: str) -> bool:
    """Whether a process belongs to the load, not to the system."""
    return process == "client" or process.startswith("client-")


def lines(
    messages: Sequence[Message], audit: float, bearings: Mapping[Message, folding.Bearing] = {}
) -> list[Event]:
    """A line for each message.  ``audit``: when the final audit begins."""
    contents, futile = _contents(messages), set(_futile(messages, audit))
    unclear = {*_swapped(messages), *_of_audit(messages, audit)}
    refused = {m.request for m in messages if m.kind == "failure"}
    events = []
    soonest: dict[tuple[str, str], float] = {}  # the first arrival of the later messages on each link
    for m in reversed(messages):
        times, request = m.arrivals, m.request or m
        later = soonest.get((m.source, m.goal), math.inf)
        soonest[m.source, m.goal] = min([later, *times])
        what = f"{m.method}()" if m.asks else f"the answer to {m.method}()"
        what += f" that {known_as(m.source)} sent at {m.time:.4f}"
        late = [at for at in times if at > min(m.time + _LATE, later, times[0]) or "reorder" in m.faults]
        stragglers = tuple(
            _arrival(m, what, at, again=bool(number))
            for number, at in enumerate(times)
            if at in late or at in m.held
        )
        text = _said(m, _said(request, m.method) if m in unclear else m.method)
        if len(times) > 1:
            text += "  (twice)" if len(times) == 2 else f"  ({len(times)} times)"
        if late:
            text += f"  ({'again' if len(times) > 1 else 'arrives'} at {times[-1]:.4f})"
        if m.held:
            text += f"  (waits: {known_as(m.goal)} is paused)"
        if m.note:
            text += f"  ({m.note})"
        handled = min((m.held.get(at, at) for at in times), default=m.time)
        fate = len(times), bool(stragglers)
        moment = folding.Moment(
            handled, m.source, m.goal, m.method if m.asks else f"{m.method} reply",
            (contents[request], contents[m], fate, m.note), struck=fate != (1, False),
            pinned=bool(m.faults) or max(times, default=0.0) > later, inert=not times or request in refused,
            exchange=request, shape=folding.shape(contents[request]),
            topic=contents[request] if is_client(request.source) else "",
            bearing=bearings.get(m, folding.Bearing.UNKNOWN),
        )  # fmt: skip
        event = Event(m.time, "message", text, m.source, m.goal, min(times, default=None), moment=moment)
        event.stragglers, event.futile, event.loss = stragglers, m in futile, m.loss
        events.append(event)
    return events[::-1]


def _arrival(m: Message, what: str, at: float, *, again: bool) -> Event:
    """The line for the moment at which the receiver gets to see a message."""
    if at not in m.held:
        return Event(at, "arrival", f"{what} arrives{' again' * again}", m.goal)
    text = f"{'a copy of ' * again}{what} is delivered after the pause"
    return Event(m.held[at], "arrival", text, m.goal, waited=m.held[at] - at)


def note_races(events: Sequence[Event]) -> None:
    """Add the time of arrival to each message that reaches its receiver after a different one below it."""
    soonest: dict[str, tuple[float, str, str]] = {}
    for event in reversed(events):
        if event.arrival is not None:
            at, text, sender = soonest.get(event.target, (math.inf, "", ""))
            if event.arrival <= at:
                soonest[event.target] = event.arrival, event.text, known_as(event.source)
            elif text != event.text and not event.stragglers:
                event.text += f"  (arrives at {event.arrival:.4f}, after {sender}'s message)"


def _said(m: Message, name: str) -> str:
    if m.asks:
        return f"{name}({in_words(CALL, m.value)})"
    if m.kind == "failure":
        why = "" if m.from_host else reason(getattr(m.value, "detail", ""))
        return f"{name}: {in_words(FAILURE, m.value)}" + f" ({why})" * bool(why)
    return f"{name} = {in_words(ANSWER, m.value)}"


def reason(detail: object) -> str:
    """The detail of a failure, as one short line without secrets."""
    text = " ".join(printable(redacted(str(detail))).split())
    return text if len(text) <= _REASON else text[: _REASON - 1] + "…"


def _contents(messages: Sequence[Message]) -> dict[Message, str]:
    """What each message says, apart from counters and clocks."""
    series: dict[tuple[str, ...], dict[Message, str]] = {}
    for m in messages:
        text = str(m.value) if m.kind == "failure" else repr(m.value)
        series.setdefault((m.source, m.goal, m.kind, m.method, folding.shape(text)), {})[m] = text
    return {m: text for one in series.values() for m, text in zip(one, folding.uncounted([*one.values()]))}


def _futile(messages: Sequence[Message], audit: float) -> Iterator[Message]:
    """The calls of the audit that fail before it tries again, and their failures."""
    last = {m.method: m.time for m in messages if m.asks and is_client(m.source)}
    for m in messages:
        failed = m.kind == "failure" and is_client(m.goal)
        if failed and m.request and audit <= m.request.time and m.time < last[m.method]:
            yield from (m.request, m)


def _of_audit(messages: Sequence[Message], audit: float) -> Iterator[Message]:
    """The answers to the audit.  It asks about many things at once, so they must name their calls."""
    return (m for m in messages if m.request and m.request.time >= audit and is_client(m.goal))


def _swapped(messages: Sequence[Message]) -> Iterator[Message]:
    """The answers that leave in another order than their calls, and so must name them."""
    places = {m: place for place, m in enumerate(messages)}
    newest: dict[tuple[str, str, str], tuple[Message, Message]] = {}
    for m in messages:
        if m.request is not None:
            request, answer = newest.get(link := (m.source, m.goal, m.method), (m.request, m))
            if places[m.request] >= places[request]:
                newest[link] = m.request, m
            elif m.request.value != request.value:
                yield from (answer, m)
