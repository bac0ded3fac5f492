"""Decides which limit explains the throughput of a saturated system.  If none does, none is named."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.capacity.limits.loading import Loaded
from polyarch.experiment.results.limits import Capacity, Limit
from polyarch.experiment.results.profile import Learned, Span
from polyarch.own_systems.instruments.messages import CLIENT

_FULL = 0.85
"""The utilisation from which a thread or the machine is the limit."""
_EXPLAINS = 0.7
"""That of counted slots.  It is lower, because their times are those of a request that is alone."""
_QUEUES = 0.5
"""Requests queue at a service if their calls to it grow by this part of a lone request's latency."""
_MAIN = 0.25
"""Those calls must also make up this part of what their caller has lost."""
_COMPUTES = 0.25
"""A service needs a core more than it waits if it computes for this part of its own time."""


def spans_of(requests: Sequence[Learned]) -> Iterator[tuple[str, float, Span]]:
    """All spans, each with its request, and with how often it occurs per request of the whole mix."""
    total = sum(one.weight for one in requests)
    for one in requests:
        for sample in one.samples:
            yield from ((one.request, one.weight / total / len(one.samples), span) for span in sample.walk())


def capacity_of(
    loaded: Loaded, requests: Sequence[Learned], counted: Sequence[Limit], processes: Mapping[str, int]
) -> Capacity:
    """The capacity with its limit."""
    busy: dict[Limit, float] = {}
    for limit in counted:
        times = [
            (n, held) for request, n, span in spans_of(requests) if (held := _held(limit, request, span))
        ]
        if seconds := sum(n * held for n, held in times):
            timed = replace(limit, held_ms=round(1e3 * seconds / sum(n for n, _ in times), 2))
            busy[timed] = loaded.per_s * seconds * limit.each / limit.slots / processes.get(limit.service, 1)
    busy = dict(sorted(busy.items(), key=lambda one: -one[1]))
    alone: dict[tuple[str, str], float] = defaultdict(float)
    for _, often, span in spans_of(requests):
        for call in (call for group in span.calls for call in group):
            alone[span.service, call.service] += often * call.elapsed
    way = _queue(alone, loaded, {limit.service for limit in busy})
    found = None if loaded.unsaturated else _limit(loaded, requests, busy, way, processes)
    unexplained = "nothing that was counted explains that figure"
    if way[1:]:
        unexplained += f". Requests queue in {way[-1]}, perhaps for a lock that cannot be seen from outside"
    if loaded.other_programs_percent is None:
        unexplained += ". If other programs were busy on this machine, try again without them"
    whole = sum(loaded.processor.values()) + loaded.forwarding
    overhead = loaded.processor.get(CLIENT, 0.0) + loaded.forwarding
    return Capacity(
        per_s=round(loaded.per_s, 1), clients=loaded.clients, saturated=not loaded.unsaturated,
        curve=loaded.curve, limit=found, others=tuple(one for one in busy if one != found),
        calls=tuple(alone),
        unknown="" if found else loaded.unsaturated or unexplained,
        other_programs_percent=loaded.other_programs_percent,
        cores_full_per_s=round(loaded.cores / whole, 1) if whole else None,
        overhead_percent=round(100 * overhead / whole, 1) if whole else 0.0,
    )  # fmt: skip


def _held(limit: Limit, request: str, span: Span) -> float:
    if limit.kind == "workers":
        return span.elapsed if span.service == limit.service else 0.0
    groups = span.holding(limit, request)
    between = sum(span.pieces[at] for at in groups[1:]) * (span.work + span.wait)
    return between + sum(max(call.elapsed for call in span.calls[at]) for at in groups)


def _queue(alone: Mapping[tuple[str, str], float], loaded: Loaded, limited: set[str]) -> list[str]:
    """The way from the client to the innermost service at which requests queue.  The ``limited`` services
    pass only a part of their queue on."""
    latency = sum(seconds for (caller, _), seconds in alone.items() if caller == CLIENT)
    way, outer = [CLIENT], 0.0
    while grown := {
        callee: more
        for (caller, callee), seconds in alone.items()
        if caller == way[-1] and callee not in way
        if (more := loaded.residence.get((caller, callee), 0.0) - seconds) > _QUEUES * max(latency, seconds)
    }:
        slowest = max(grown, key=lambda name: grown[name])
        if way[-1] not in limited and grown[slowest] < _MAIN * outer:
            break
        way.append(slowest)
        outer = grown[slowest]
    return way


def _limit(
    loaded: Loaded,
    requests: Sequence[Learned],
    busy: Mapping[Limit, float],
    way: Sequence[str],
    processes: Mapping[str, int],
) -> Limit | None:
    used = {name: seconds * loaded.per_s for name, seconds in loaded.processor.items()}
    machine = (sum(used.values()) + loaded.forwarding * loaded.per_s) / loaded.cores
    busiest = max(used, key=lambda name: used[name])
    cores = Limit(service=busiest, kind="cores", slots=loaded.cores, evidence="processor")
    explaining = [limit for limit, share in busy.items() if share >= _EXPLAINS]
    for name in reversed(way):
        if name not in loaded.parallel and used.get(name, 0.0) >= _FULL * processes.get(name, 1):
            return Limit(service=name, kind="thread", slots=1, evidence="processor")
    if machine >= _FULL:
        return cores
    service = way[-1]
    spans = [(often, span) for _, often, span in spans_of(requests) if span.service == service]
    own = sum(often * (span.work + span.wait) for often, span in spans)
    computes = loaded.processor.get(service, 0.0) >= _COMPUTES * own
    if explaining:
        return explaining[0]
    if service not in loaded.parallel and used.get(service, 0.0) >= _EXPLAINS * processes.get(service, 1):
        return Limit(service=service, kind="thread", slots=1, evidence="processor")  # threads pass a lock on
    is_crowded = machine + (loaded.other_programs_percent or 0.0) / 100 >= _FULL
    if computes and (machine >= _EXPLAINS or is_crowded):
        return cores
    if is_crowded and any(span.calls for _, span in spans):
        return None  # its held calls showed no slots, and requests that wait for a core queue in the same way
    slots = loaded.per_s * own / processes.get(service, 1)
    if service == CLIENT or slots < _EXPLAINS or any(limit.service == service for limit in busy):
        return None
    return Limit(
        service=service, kind="workers" if len(way) == 2 else "dependency", slots=round(slots),
        evidence="little", held_ms=round(1e3 * own / sum(often for often, _ in spans), 2),
    )  # fmt: skip
