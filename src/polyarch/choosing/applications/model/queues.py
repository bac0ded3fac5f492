"""How busy each resource of a layout is, and how much it delays requests.

Cores are an M/G/c queue with processor sharing.  Workers, connections, locks and event loops are M/G/c queues
in the order of arrival, whose places stay taken while their holders queue for something else.
"""

from __future__ import annotations

import functools
import math
from bisect import bisect_left
from collections.abc import Mapping
from typing import NamedTuple

from polyarch.choosing.applications.keys import collision_chance, keys_of
from polyarch.choosing.applications.layout import CONSUMER, DATABASE, MONITOR, REPLICA, Layout, Tier
from polyarch.choosing.applications.model.demands import Resource
from polyarch.choosing.applications.model.model import Model

POOLED = 8
"""The most machines that least connections gets credit for."""
_FULL = 0.999
_SLIGHT = 0.005
"""Memory and network are left out below this utilisation, which would be shown as 0 %."""


class Queue(NamedTuple):
    """One resource of a role's busiest machine."""

    busy: float
    mean: float = 0.0
    """The delay of each use; for cores, of each second of work."""
    variance: float = 0.0
    load: float = 0.0
    """The mean number of places that are taken."""
    relaxation: float = 0.0
    """The seconds after which its length is forgotten."""


@functools.lru_cache(4096)
def erlang_c(servers: float, busy: float) -> float:
    """The probability that all servers are taken; between whole numbers it is interpolated."""
    if part := servers % 1:
        whole = math.floor(servers)
        return math.pow(erlang_c(whole, busy), 1 - part) * math.pow(erlang_c(whole + 1, busy), part)
    load, blocked = servers * busy, 1.0
    if servers - load > 8 * math.sqrt(load) + 50:  # eight standard deviations are never reached
        return 0.0
    for n in range(max(1, int(load - 8 * math.sqrt(load))), int(servers) + 1):  # earlier terms vanish
        if (blocked := load * blocked / (n + load * blocked)) < 1e-12:
            return 0.0
    return blocked / (1 - busy * (1 - blocked))


def places_needed(load: float, busy: float) -> int:
    """The fewest places that stay below ``busy``, and for which fewer than one request in 100 waits."""
    counts = range(int(load / busy) + 1, int(2 * load / busy) + 10)
    return counts[bisect_left(counts, True, key=lambda count: erlang_c(count, load / count) < 0.01)]


def queues_of(model: Model, layout: Layout) -> dict[Resource, Queue]:
    """All queues of a layout.  Without replicas, theirs are those of the primary."""
    found: dict[Resource, Queue] = {}
    tiers = [tier for tier in layout.counts if tier not in (MONITOR, REPLICA)] + [REPLICA] * bool(
        layout[DATABASE]
    )
    tiers.sort(key=lambda tier: tier.kind in ("server", "consumer"))
    services = [tier for tier in tiers if tier.module]  # twice, because they wait for each other
    for tier in tiers + services * bool(model.demands(layout).calls):
        found |= role_queues(model, layout, tier, layout[tier], model.cores(layout, tier), found)
    if model.stored and (disk := model.application.machine.disk):
        found[Resource(layout.store, "disk")] = Queue(
            model.stored / layout.shards / disk, load=model.stored / layout.shards
        )
    return found


def role_queues(
    model: Model, layout: Layout, tier: Tier, count: int, cores: int, others: Mapping[Resource, Queue] = {}
) -> dict[Resource, Queue]:
    """The queues of one role, if it had these machines.  ``others``: those of the roles that it calls."""
    demands, application = model.demands(layout), model.application
    work, places = model.work(layout, tier, count, cores), demands.places.get(tier, ())
    limits = {r: application.limit(r.kind, r.name)[1] for r in places if r.kind in ("workers", "pool")}
    workers = sum(n or math.inf for r, n in limits.items() if r.kind == "workers") or math.inf
    model.effort += 1 + len(places)

    busy, connections = min(_FULL, work.load / cores), demands.connections.get(tier, 0.0)
    seen = demands.balanced.get(tier, 0.0)
    stretch = 1 + erlang_c(cores, busy) / (cores * (1 - busy))
    computing = seen * stretch / (connections + seen * (stretch - 1)) if seen else 0.0
    pooled = cores * _pooling(
        layout, tier, count, computing * seen / (count * work.load or 1.0), work.load * stretch
    )
    if tier == CONSUMER and demands.has_long_jobs:  # all cores serve one queue
        pooled = cores * count
    if together := demands.together.get(tier):  # a request that takes several cores at once sees fewer
        machines = layout.total(tier) or 1
        pooled = max(1.0, pooled / (1 + together / (work.load * machines) / (1 if seen else machines)))
    full = erlang_c(pooled, busy)
    # Those that find all workers taken wait for one, and do not slow the others down.
    overflow = math.pow(busy, max(0, workers - cores) * pooled / cores)
    looping = sum(demands.work[r].load / count for r in places if r.kind in ("loop", "process"))
    sharing = math.sqrt(max(0.0, 1 - looping / work.load)) if work.load else 0.0
    extra = sharing * (1 - overflow) / (pooled * (1 - busy))
    variance = full * extra**2 * (1 + busy * (1 - overflow) - full)
    relaxation = work.squares / (work.load or 1.0) / (pooled * (1 - busy) ** 2)
    found = {Resource(tier): Queue(work.load / cores, full * extra, variance, work.load, relaxation)}
    memory = demands.caches.get(tier.region, (0.0, 0.0))[1] if tier.kind == "cache" else work.memory
    for kind, used, capacity in (
        ("memory", memory, application.machine.memory_of(cores)),
        ("network", work.network, application.machine.network_of(cores)),
        ("iops", work.iops, application.machine.iops_of(cores)),
    ):
        if used >= _SLIGHT * capacity:
            found[Resource(tier, kind)] = Queue(used / capacity, load=used)
    if tier.is_sharded or layout.style == "one_server":
        seek = application.machine.seek
        for name, reads in model.disk_reads(layout, cores).items():
            # The index and the table are each read with half this probability.
            found[Resource(tier, "seek", name)] = Queue(0.0, reads * seek, reads * (1 - reads / 2) * seek**2)

    for resource in places:
        held, within = demands.work[resource], demands.within[resource]
        if not held.load:
            continue
        model.effort += len(within) // 20
        inner = ((amount, found.get(r) or others.get(r)) for r, amount in within.items())
        load = held.load + sum(amount * queue.mean for amount, queue in inner if queue and queue.busy < 1)
        residual = held.squares / (2 * held.load) * load / held.load
        if resource.kind == "lock":
            data = application.data[resource.name]
            taken = min(1.0, load * collision_chance(data))
            found[resource] = _in_turn(load * keys_of(data).chances[0], 1, 1, residual, taken)
        elif resource.kind == "loop":
            taken = erlang_c(pooled, min(_FULL, held.load / count / cores)) * (1 - overflow)
            found[resource] = _in_turn(held.load / count, cores, pooled, residual, taken)
        elif resource.kind == "process":
            rivals = max(1.0, pooled / cores)
            taken = erlang_c(rivals, min(_FULL, held.load / count))
            found[resource] = _in_turn(held.load / count, 1, rivals, residual, taken)
        elif limit := limits[resource]:
            known = min(connections, held.load) / max(connections, held.load) * (resource.kind == "workers")
            servers = limit * _pooling(layout, tier, count, known, load / count)
            taken = erlang_c(servers, min(_FULL, load / count / limit))
            queue = _in_turn(load / count, limit, servers, residual, taken)
            if resource.kind == "workers" and work.load:  # the cores may be what keeps the workers busy
                slow = _in_turn(work.load, cores, pooled, work.squares / (2 * work.load), full * overflow)
                queue = max(queue, slow._replace(busy=queue.busy, load=queue.load), key=lambda q: q.mean)
            found[resource] = queue
        else:
            found[resource] = Queue(0.0, load=load / count)
    return found


def _in_turn(load: float, places: int, pooled: float, residual: float, taken: float) -> Queue:
    """With the probability ``taken`` a request waits, for an exponential time."""
    idle = 1 - min(_FULL, load / places)
    wait = residual / (pooled * idle)
    return Queue(load / places, taken * wait, taken * (2 - taken) * wait**2, load, 2 * wait / idle)


def _pooling(layout: Layout, tier: Tier, count: int, known: float, connections: float) -> float:
    """Least connections makes a machine queue like one that is this many times as large.  ``known``: how well
    the number of connections reflects the resource.  The constants were fitted to simulations."""
    if not known or not (switches := layout[Tier("switch", tier.region)]):
        return 1.0
    # Each switch knows only its own connections, which matters when it has few.
    known = min(1.0, known) * (1 - (switches - 1) / (switches + 2 * connections))
    return 1 / (1 - known + known / math.pow(min(count, POOLED), 0.83)) if count > 1 else 1.0
