"""The calls of single requests as trees of spans, from which capacity and latency are predicted."""

from __future__ import annotations

import bisect
from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import Literal

from msgspec.structs import replace

from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.costs import parents_of, service_of
from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.diagnosis.oracle.usual.samples import Sample, samples_in
from polyarch.experiment.results.profile import Learned, Span
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.links.protocols.names import OPAQUE, may_write

_SAME_TIME = 1e-5


def spans_in(
    idle: Observation, single: Sequence[Observation], opened: Collection[int], stores: Collection[str]
) -> dict[str, list[Span]]:
    """By kind of request.  All time in them still counts as waiting.  ``opened``: the connections of earlier
    loads."""
    first = {one.connection: one for seen in reversed(single) for one in reversed(seen.exchanges)}

    def span_of(sample: Sample) -> Span:
        (done,), begin = sample.requests, sample.exchanges[0].start
        used = (one.connection for one in sample.exchanges)
        known = {number for number in used if number in opened or first[number].start < begin}
        return tree_of(done.end - done.start, _named(sample.exchanges, sample.seen.calls), known, stores)

    samples = samples_in(single, Reach(idle.exchanges, idle.seconds))
    return {kind: [span for span in map(span_of, those) if span.calls] for kind, those in samples.items()}


def learned(request: str, weight: float, samples: Sequence[Span]) -> Learned:
    """A kind of request, whose ``span`` is the median one."""
    median = sorted(samples, key=lambda span: span.elapsed)[len(samples) // 2]
    return Learned(request=request, weight=weight, span=median.calls[0][0], samples=tuple(samples))


def _named(exchanges: Sequence[Exchange], calls: Sequence[Timed]) -> list[Exchange]:
    """The exchanges with the names by which they can be held.  The calls have another clock."""
    asked = [one for one in calls if one.asked]
    ahead = next((one.begin for one in asked if one.call.caller == CLIENT), 0.0)
    ahead -= min((one.start for one in exchanges if one.source == CLIENT), default=0.0)
    times, found = [one.begin - ahead for one in asked], []
    for one in exchanges:
        near = asked[
            bisect.bisect(times, one.start - _SAME_TIME) : bisect.bisect(times, one.start + _SAME_TIME)
        ]
        ends = service_of(one.source), service_of(one.target)
        names = (t.call.name for t in near if (t.call.caller, t.call.callee) == ends)
        found.append(replace(one, what=next(names, "")))
    return found


def tree_of(
    seconds: float, exchanges: Sequence[Exchange], connections: set[int], stores: Collection[str]
) -> Span:
    """The client's span of one request.  ``connections``: those that were open before; it adds the others."""
    calls = sorted((one for one in exchanges if one.received), key=lambda one: (one.start, -one.end))
    below: dict[int | None, list[int]] = defaultdict(list)
    for at, parent in parents_of(calls).items():
        if parent is not None or calls[at].source == CLIENT:
            below[parent].append(at)
    if not below[None]:
        return Span(service=CLIENT)
    request = calls[below[None][0]]

    def access(call: Exchange) -> Literal["", "read", "write"]:
        if service_of(call.target) not in stores:
            return ""
        if not call.what or call.what in ("COMMIT", "SELECT"):
            return "read"
        return "write" if may_write(request.what if call.what in OPAQUE else call.what) else "read"

    def built(span: Span, start: float, end: float, inner: Sequence[int]) -> Span:
        groups: list[list[Span]] = []
        gaps, until = [], start
        for at in inner:
            call = calls[at]
            if not groups or call.start >= until:
                groups.append([])
                gaps.append(call.start - until)
            is_new, until = call.connection not in connections, max(until, call.end)
            connections.add(call.connection)
            own = Span(service=service_of(call.target), call=call.what, connects=is_new, access=access(call))
            groups[-1].append(built(own, call.start, call.end, below[at]))
        gaps.append(max(0.0, end - until))
        wait = max(0.0, end - start - sum(max(one.elapsed for one in group) for group in groups))
        shares = tuple(round(gap / sum(gaps), 4) for gap in gaps) if groups and sum(gaps) else ()
        return replace(span, wait=round(wait, 6), calls=tuple(map(tuple, groups)), gaps=shares)

    return built(Span(service=CLIENT), request.start, request.start + seconds, below[None])
