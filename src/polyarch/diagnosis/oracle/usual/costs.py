"""The cost of a request: the calls that it causes, their bytes, and where its time is spent.

No instrumentation is needed.  Requests are sent one at a time, so all traffic between a request and its
answer belongs to it.  Time and place show which call caused which: a call that a service makes while it
handles another one is part of that one.
"""

from __future__ import annotations

import itertools
import re
import statistics
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from polyarch.core.records import Record
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.links.protocols.private import without_private

_SLACK = 0.002
"""Seconds by which an answer may be observed later than the one that depends on it."""
_MANY = 5
"""Number of identical calls in one request from which a hint is given."""
_WORTH = 1.0
"""Minimum saving for a hint, in milliseconds."""
_VALUES = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{4,27}|[0-9a-f]{16,}|(?<![A-Za-z])[0-9]+")


class Call(Record, frozen=True, kw_only=True):
    """A kind of call that a request causes."""

    source: str
    """The calling service."""
    target: str
    what: str
    """``GET /users/N``, ``SELECT name``, or the port if the protocol is unknown."""
    count: float
    """Calls per request."""
    latency_ms: float
    """Median duration of one call."""
    bytes: float
    """Per request, in both directions."""


class Step(Record, frozen=True, kw_only=True):
    """A call of the median request, which represents its kind."""

    depth: int
    """0 for the request itself."""
    target: str
    what: str
    begin_ms: float
    """Since the beginning of the request."""
    latency_ms: float
    own_ms: float
    """Its duration without the time spent waiting for nested calls."""


class RequestCost(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The cost of a kind of request."""

    request: str
    samples: int
    latency_ms: float
    """Median, with one request at a time."""
    round_trips: float
    """Mean, including the request itself."""
    bytes: float
    """Mean over all connections."""
    calls: tuple[Call, ...]
    steps: tuple[Step, ...]
    """The calls of a median request, in order."""
    processor_ms: dict[str, float] = {}
    """Processor time per request, for each service that used any."""
    refused: str = ""
    """The status and the beginning of the answer, if all answers had a status of 400 or above."""
    hints: tuple[str, ...] = ()
    """Possible improvements of the latency."""
    unseen: tuple[str, ...] = ()
    """Connections whose round trips cannot be distinguished."""


def service_of(process: str) -> str:
    """The service of a process: ``users`` for ``users-0``."""
    name, dash, number = process.rpartition("-")
    return name if dash and number.isdigit() else process


def cost_of(
    request: str,
    samples: Sequence[tuple[float, Sequence[Exchange]]],
    processor_ms: Mapping[str, float],
) -> RequestCost:
    """The cost of a kind of request.  ``samples``: the duration of each request in seconds, and its
    exchanges."""
    n = len(samples)
    seen: defaultdict[tuple[str, str, str], list[Exchange]] = defaultdict(list)
    unseen: dict[str, None] = {}
    # A message without an answer is not a round trip; usually it closes the connection.
    samples = [(seconds, [e for e in exchanges if e.received]) for seconds, exchanges in samples]
    for _, exchanges in samples:
        for e in exchanges:
            if e.protocol:
                way = f"{service_of(e.source)} to {service_of(e.target)}"
                unseen[f"{way}: {e.protocol}, whose connections carry several requests at a time"] = None
            seen[service_of(e.source), service_of(e.target), shape(e)].append(e)
    median = sorted(samples, key=lambda sample: sample[0])[n // 2]
    steps = steps_of(median[1])
    every = [e for exchanges in seen.values() for e in exchanges]
    return RequestCost(
        request=request,
        samples=n,
        latency_ms=round(1e3 * statistics.median(seconds for seconds, _ in samples), 2),
        round_trips=round(len(every) / n, 2),
        bytes=round(sum(e.sent + e.received for e in every) / n),
        calls=tuple(
            Call(
                source=source, target=target, what=what, count=round(len(those) / n, 2),
                latency_ms=round(1e3 * statistics.median(_seconds(e) for e in those), 2),
                bytes=round(sum(e.sent + e.received for e in those) / n),
            )
            for (source, target, what), those in seen.items()
        ),
        steps=steps,
        processor_ms={name: round(ms, 2) for name, ms in processor_ms.items() if ms >= 0.05},
        hints=(*_in_turn(median[1]), *_repeated(seen, n), *_reconnecting(samples)),
        unseen=tuple(unseen),
    )  # fmt: skip


def repeated_writes(
    costs: Sequence[RequestCost],
    asked: Sequence[str],
    exchanges: Sequence[Exchange],
    replicas: Mapping[str, str] = {},
) -> str:
    """Names a POST or PATCH between services that is far more frequent than these requests explain.
    ``replicas`` maps services to the one that stands for them: to take over another's share is no retry."""

    def group(service: str) -> str:
        return (
            " or ".join(sorted(name for name in replicas if replicas[name] == replicas.get(service)))
            or service
        )

    usual: defaultdict[tuple[str, str, str], float] = defaultdict(float)
    for cost in costs:
        for call in cost.calls:
            usual[group(call.source), group(call.target), call.what] += call.count * asked.count(cost.request)
    sent = Counter((group(service_of(e.source)), group(service_of(e.target)), shape(e)) for e in exchanges)
    for (source, target, what), n in sent.most_common():
        due = round(usual[source, target, what])
        if source != CLIENT and what.startswith(("POST ", "PATCH ")) and due and n >= 1.5 * due + 2:
            return f"{source} sent {what} to {target} {n} times instead of {due}"
    return ""


def shape(exchange: Exchange) -> str:
    """The request without the values that differ between requests."""
    return _VALUES.sub("N", without_private(exchange.what, keep_ids=True)) or f"port {exchange.port}"


def _seconds(exchange: Exchange) -> float:
    return max(0.0, exchange.end - exchange.start)


def parents_of(exchanges: Sequence[Exchange]) -> dict[int, int | None]:
    """For each exchange, the index of the exchange that it was part of."""
    found: dict[int, int | None] = {}
    for i, e in enumerate(exchanges):
        around = [
            (_seconds(p), j)
            for j, p in enumerate(exchanges)
            if j != i and e.source == p.target and p.start <= e.start and e.end <= p.end + _SLACK
        ]
        found[i] = min(around)[1] if around else None
    return found


def steps_of(exchanges: Sequence[Exchange]) -> tuple[Step, ...]:
    """The calls of one request in order, each followed by its nested calls."""
    calls = sorted(exchanges, key=lambda e: (e.start, -e.end))
    if not calls:
        return ()
    parent, steps, begin = parents_of(calls), [], calls[0].start

    def walk(i: int, depth: int) -> None:
        inner, waited, until = [j for j in parent if parent[j] == i], 0.0, calls[i].start
        for j in inner:  # the time during which it waited for at least one call
            waited += max(0.0, calls[j].end - max(until, calls[j].start))
            until = max(until, calls[j].end)
        steps.append(
            Step(
                depth=depth, target=service_of(calls[i].target), what=shape(calls[i]),
                begin_ms=round(1e3 * (calls[i].start - begin), 2),
                latency_ms=round(1e3 * _seconds(calls[i]), 2),
                own_ms=round(1e3 * max(0.0, _seconds(calls[i]) - waited), 2),
            )
        )  # fmt: skip
        for j in inner:
            walk(j, depth + 1)

    for i in range(len(calls)):
        if parent[i] is None:
            walk(i, 0)
    return tuple(steps)


def _in_turn(exchanges: Sequence[Exchange]) -> list[str]:
    """Sequential calls of a service to different services."""
    calls = sorted(exchanges, key=lambda e: e.start)
    parent, hints = parents_of(calls), []
    for i in range(len(calls)):
        inner = [calls[j] for j in parent if parent[j] == i]
        targets = list(dict.fromkeys(service_of(e.target) for e in inner))
        if len(targets) < 2 or any(a.end > b.start for a, b in itertools.pairwise(inner)):
            continue
        took = {
            target: sum(_seconds(e) for e in inner if service_of(e.target) == target) for target in targets
        }
        saved = 1e3 * (sum(took.values()) - max(took.values()))
        if saved >= _WORTH:
            hints.append(
                f"{service_of(calls[i].target)} calls {' and '.join(targets)} one after the other; if "
                f"neither needs the other's answer, calling both at once would save up to {saved:.1f} ms"
            )
    return hints


def _repeated(seen: Mapping[tuple[str, str, str], Sequence[Exchange]], n: int) -> list[str]:
    """Repeated identical calls in one request."""
    return [
        f"{source} sends {what} to {target} {len(those) / n:.0f} times for each request; a single call would "
        f"save up to {1e3 * (len(those) / n - 1) * statistics.median(map(_seconds, those)):.1f} ms"
        for (source, target, what), those in seen.items()
        if source != CLIENT
        and len(those) >= _MANY * n
        and not what.startswith(("port ", "log in"))
        and not those[0].protocol
    ]


def _reconnecting(samples: Sequence[tuple[float, Sequence[Exchange]]]) -> list[str]:
    """New connections for every request or call, where one could be kept open."""
    connections: defaultdict[tuple[str, str], Counter[int]] = defaultdict(Counter)
    for _, exchanges in samples:
        for e in exchanges:
            if e.source != CLIENT:
                connections[service_of(e.source), service_of(e.target)][e.connection] += 1
    return [
        f"{source} opens a new connection to {target} for every "
        f"{'call' if max(count.values()) == 1 else 'request'}; it could keep one"
        for (source, target), count in connections.items()
        if len(count) >= len(samples) > 1
    ]
