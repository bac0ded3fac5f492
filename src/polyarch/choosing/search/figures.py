"""What arithmetic says about a layout, as a record."""

from __future__ import annotations

import dataclasses
import math
from collections import defaultdict
from collections.abc import Iterator

from polyarch.choosing.applications.autoscalers import autoscalers
from polyarch.choosing.applications.layout import DATABASE, Layout, Tier
from polyarch.choosing.applications.model.assessment import Assessment
from polyarch.choosing.applications.model.broadcasts import bursts_of
from polyarch.choosing.applications.model.buffers import working_set
from polyarch.choosing.applications.model.demands import CAPACITIES
from polyarch.choosing.applications.model.functions import cold_share
from polyarch.choosing.applications.model.queues import places_needed, queues_of
from polyarch.experiment.results.choice import (
    AbsorbedPeak,
    Broadcast,
    DatabaseLoad,
    EmptyEdge,
    RoleSize,
    Sized,
)

DISTANT = 0.08
"""From this round trip on, users notice their distance: a new connection takes three."""
_ORDER = ("switch", "server", "cache", "queue", "consumer", "database", "replica", "monitor")


def sized_of(assessment: Assessment) -> Sized:
    """The layout's sizes, utilisation and cost."""
    model, layout = assessment.model, assessment.layout
    application = model.application
    utilisation: defaultdict[str, dict[str, float]] = defaultdict(dict)
    for (tier, kind, name), queue in assessment.queues[""].items():
        if layout[tier] and kind != "loop" and (kind == "cores" or queue.busy >= 0.005):
            utilisation[tier.name][f"{name} {kind}".strip()] = round(queue.busy, 3)
    roles, bill, paces = _roles(assessment), model.bill(layout), model.demands(layout).paces
    endless = [kind.name for kind in application.requests if kind.later and kind.name not in paces]
    has_data = bool(application.data) or layout.outbox
    return Sized(
        architecture=layout.style,
        parameters=assessment.sizes.parameters(layout),
        cores=model.total_cores(layout),
        machines=layout.machines,
        nodes={name: role.machines for name, role in roles.items()},
        utilisation=dict(utilisation),
        cost=round(model.cost(layout), 4),
        features=_features(layout, has_objects=bool(application.objects)),
        regions=tuple(filter(None, layout.regions)),
        roles=roles,
        cost_parts={
            name: round(part, 4)
            for name, part in bill._asdict().items()
            if part or name not in bill._field_defaults
        },
        currency=application.currency,
        objects={name: data.size for name, data in application.objects.items()},
        absorbed={
            kind: AbsorbedPeak(
                pace_per_s=float(f"{pace.rate:.4g}"),
                backlog=round(pace.backlog),
                drained_s=round(pace.drained, 3),
            )
            for kind, pace in paces.items()
        },
        endless_peak=() if layout.style == "functions" else tuple(endless),
        instances=math.ceil(sum(model.demands(layout).running.values()))
        if layout.style == "functions"
        else None,
        empty_edge=_empty_edge(assessment) if layout.edge and layout.counts else None,
        database=_database(assessment) if has_data else None,
        unsaved={
            tier.name: max(1, round(jobs / layout[tier]))
            for tier, jobs in model.demands(layout).unsaved.items()
        },
        broadcasts={} if assessment.overloads else broadcasts(assessment),
        cold_share=round(cold_share(model, layout, ""), 4)
        if layout.style == "functions" and application.peak
        else None,
        invokes_later=layout.style == "functions" and any(kind.later for kind in application.requests),
        crossing=tuple(
            dict.fromkeys(f.kind.name for f in model.demands(layout).flows if f.site and f.kind.needs_primary)
        ),
        distant={users: round(seconds, 3) for users, seconds in _distances(assessment) if seconds >= DISTANT},
        data_copies=layout.data_copies if has_data else None,
        loses_writes=layout[DATABASE] < 2 and any(kind.does("write") for kind in application.requests),
    )


def _distances(assessment: Assessment) -> Iterator[tuple[str, float]]:
    """For the users of each region, the mean round trip of their requests to the servers that answer."""
    demands = assessment.model.demands(assessment.layout)
    for users, share in assessment.model.application.users.items():
        flows = (flow for flow in demands.flows if flow.users == users)
        ways = (f.share * f.distance * demands.edge_misses.get((f.kind.name, users), 1.0) for f in flows)
        yield users, sum(ways) / share


def broadcasts(assessment: Assessment) -> dict[str, Broadcast]:
    """For each request that pushes.  Its burst gets what other work leaves, in the worst state."""
    model, found = assessment.model, {}
    application = model.application
    for burst in bursts_of(application):
        seconds = 0.0
        for layout in assessment.states.values():
            for tier, connections in model.demands(layout).open.items():
                share = connections / application.connections.open / (layout[tier] or 1)
                work, cores = model.work(layout, tier), model.cores(layout, tier)
                for amount, free in (
                    (share * burst.size, application.machine.network_of(cores) - work.network),
                    (share * burst.receivers * application.overheads.push, cores - work.load),
                ):
                    seconds = max(seconds, amount / (free + burst.reserved * amount))
        found[burst.kind.name] = Broadcast(size=burst.size, seconds=float(f"{seconds:.3g}"))
    return found


def _database(assessment: Assessment) -> DatabaseLoad:
    model, layout, connections = assessment.model, assessment.layout, assessment.connections
    cores = model.cores(layout, layout.store)
    uncached = layout.resized({tier: 0 for tier in layout.counts if tier.kind == "cache"})
    return DatabaseLoad(
        working_set=round(working_set(tuple(model.demands(layout).accesses.values())) / layout.shards),
        buffers=round(model.buffers(cores)),
        iops=round(model.work(layout, layout.store).iops),
        iops_without_cache=round(model.work(uncached, layout.store).iops),
        max_iops=round(model.application.machine.iops_of(cores)),
        connections_opened=connections.opened,
        connections_in_use=connections.in_use,
        max_connections=connections.limit,
        if_smaller=_if_smaller(assessment),
    )


def _if_smaller(assessment: Assessment) -> dict[str, float]:
    layout, sizes, store = assessment.layout, assessment.sizes, assessment.layout.store
    smaller = [cores for cores in sizes.offered(store) if cores < assessment.model.cores(layout, store)]
    if not smaller or assessment.overloads:
        return {}
    overloads = Assessment(sizes, layout.resized({}, cores={store: smaller[-1]})).overloads
    return {resource.kind: round(busy, 3) for busy, resource, _ in overloads if resource.tier == store}


def _empty_edge(assessment: Assessment) -> EmptyEdge | None:
    layout, usual = assessment.layout, assessment.queues[""]
    busier = [
        (queue.busy, resource.tier.name, f"{resource.name} {resource.kind}".strip())
        for resource, queue in queues_of(assessment.model, dataclasses.replace(layout, purged=True)).items()
        if layout[resource.tier] and (resource not in usual or queue.busy > usual[resource].busy)
    ]
    if not busier:
        return None
    busy, role, resource = max(busier)
    return EmptyEdge(role=role, busy=round(busy, 3), resource=resource)


def _roles(assessment: Assessment) -> dict[str, RoleSize]:
    model, layout = assessment.model, assessment.layout
    needs: defaultdict[Tier, dict[str, int]] = defaultdict(dict)
    after: dict[Tier, float] = {}
    demands, repair = model.demands(layout), model.application.machine.repair
    used: defaultdict[Tier, dict[str, float]] = defaultdict(dict)
    for (tier, kind, _), queue in assessment.queues[""].items():
        if kind in CAPACITIES:
            used[tier][kind] = round(queue.load)
    evicts = {
        Tier("cache", site): round(age, 3) for site, (age, _) in demands.caches.items() if age < math.inf
    }
    restores = {t: round(seconds, 3) for t in layout.counts if (seconds := model.repair(layout, t)) > repair}
    scalers = autoscalers(model, layout)
    for state, queues in assessment.queues.items():
        for (tier, kind, _), queue in queues.items():
            if state:
                after[tier] = max(after.get(tier, 0.0), round(queue.busy, 3))
            if kind in ("workers", "pool") and not queue.busy and not assessment.overloads:
                needed = places_needed(queue.load, model.application.machine.busy)
                needs[tier][kind] = max(needs[tier].get(kind, 0), needed)
    return {
        tier.name: RoleSize(
            kind=tier.kind, region=tier.region or layout.regions[0], machines=layout.total(tier),
            cores=model.cores(layout, tier), needs=needs[tier], busy_after_loss=after.get(tier),
            used=used[tier], connections=math.ceil(demands.open.get(tier, 0.0) / layout[tier]),
            restore_s=restores.get(tier), evicts_after_s=evicts.get(tier),
            autoscaler=scalers.get(tier.name),
        )
        for tier in sorted(layout.counts, key=lambda tier: (tier.region, _ORDER.index(tier.kind)))
    }  # fmt: skip


def _features(layout: Layout, *, has_objects: bool) -> tuple[str, ...]:
    kinds = [tier.kind for tier in layout.counts]
    present = {
        "a standby database": layout[DATABASE] > 1,
        "shards": layout.shards > 1,
        "read replicas": "replica" in kinds,
        "a cache": "cache" in kinds,
        "a connection pooler": layout.pooler,
        "an outbox": layout.outbox,
        "a queue": "queue" in kinds,
        "an object store": has_objects,
        "edge servers": layout.edge,
    }
    return tuple(feature for feature, has in present.items() if has)
