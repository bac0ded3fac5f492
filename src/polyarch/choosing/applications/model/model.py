"""The demands of one application in any layout, and what a layout costs."""

from __future__ import annotations

import functools
import math
from collections import defaultdict
from typing import Any, NamedTuple

from msgspec.structs import replace

from polyarch.choosing.applications.description import YEAR, Application, Data
from polyarch.choosing.applications.keys import share_of_first_shard
from polyarch.choosing.applications.layout import DATABASE, REPLICA, Layout, Tier
from polyarch.choosing.applications.model.buffers import BUFFERS, disk_reads
from polyarch.choosing.applications.model.demands import Demands, Resource, Work, edge_misses
from polyarch.choosing.applications.model.scaling import REACTION, Day, Fleet, day_of, fleet_for, survivors

_BILLED_GB = 1024e6
"""Lambda bills 1,024 of its MB as one GB."""
MARGIN = 0.05
"""How much more the computing of a simpler layout may cost.  The model's median error of capacity is nearly
twice as large."""


class Bill(NamedTuple):
    """The price of a month."""

    machines: float
    functions: float
    storage: float
    traffic: float
    objects: float = 0.0
    """The object store, with its requests."""
    edge_requests: float = 0.0
    gateway: float = 0.0
    """In front of functions."""


class Model:
    """``link``: one-way latency within a region; ``flush``: disk flush time."""

    def __init__(self, application: Application, link: float = 0.0005, flush: float = 0.001) -> None:
        self.application, self.link, self.flush = application, link, flush
        self.steps = sum(1 for kind in application.requests for _ in kind.all_steps)
        self.draws = max(500, min(8000, 1_000_000 // (self.steps * len(application.users))))
        """The size of the samples of the steps' times."""
        self.effort = 0
        """The calculations so far.  They limit a search, which the clock must not decide."""
        self._smallest, self.stored = application.machine.sizes[0], application.stored
        self._known: dict[object, Demands] = {}
        self._usage: dict[bool, Bill] = {}
        self._last: tuple[Layout, Demands] | None = None
        self._shards: dict[tuple[Demands, int, int], defaultdict[tuple[str, str], Work]] = {}
        self._reads: dict[tuple[Demands, int], dict[str, float]] = {}

    def changed(self, **fields: Any) -> Model:
        """The model of the application with other fields."""
        return Model(replace(self.application, **fields), self.link, self.flush)

    def demands(self, layout: Layout) -> Demands:
        """The work of its roles."""
        if self._last is None or self._last[0] is not layout:
            most = {"switch": 1, "consumer": 1, "database": 2, "cache": math.inf}
            sizes = [(tier, min(n, most[tier.kind])) for tier, n in layout.sizes if tier.kind in most]
            caches = [self.cores(layout, tier) for tier, _ in sizes if tier.kind == "cache"]
            flags = layout.edge, layout.cold, layout.purged, layout.pooler, layout.outbox
            key = layout.style, layout.regions, flags, *sizes, *caches
            if key not in self._known:
                self._known[key] = Demands(self.application, layout, self.link, self.flush, self.draws)
                self.effort += 4 * self.steps * len(self._known[key].paths) // len(self.application.requests)
            self._last = layout, self._known[key]
            self.effort += 1 + len(layout.sizes) // 10
        return self._last[1]

    def cores(self, layout: Layout, tier: Tier) -> int:
        """The cores of each machine of a role."""
        return layout.cores_by_role.get(tier, self._smallest) if tier.is_rented else 1

    def total_cores(self, layout: Layout) -> int:
        """The cores of all rented machines."""
        return sum(layout.total(tier) * self.cores(layout, tier) for tier in layout.counts)

    def buffers(self, cores: int) -> float:
        """The bytes of data that a database of this size keeps in memory."""
        return BUFFERS * self.application.machine.memory_of(cores)

    def disk_reads(self, layout: Layout, cores: int) -> dict[str, float]:
        """By data, the disk reads of one query on a machine of this size; empty if all is in memory."""
        if self.stored <= (memory := self.buffers(cores * layout.shards)):
            return {}
        demands = self.demands(layout)
        if (key := (demands, cores * layout.shards)) not in self._reads:
            self.effort += 10 * len(demands.accesses)
            self._reads[key] = dict(
                zip(demands.accesses, disk_reads(tuple(demands.accesses.values()), memory))
            )
        return self._reads[key]

    def first_shard(self, layout: Layout, cores: int = 0) -> defaultdict[tuple[str, str], Work]:
        """The queries that reach the busiest shard, by purpose and site.  ``cores``: of its machines."""
        demands, cores = self.demands(layout), cores or self.cores(layout, layout.store)
        if (key := (demands, layout.shards, cores)) not in self._shards:
            found = self._shards[key] = defaultdict(Work)
            self.effort += 4 * len(demands.queries)
            reads = self.disk_reads(layout, cores)
            for (purpose, site, name, cached), work in demands.queries.items():
                data = self.application.data.get(name, Data())
                # The popular keys are in memory, so the disk reads are spread evenly over the shards.
                queries = work.rate * share_of_first_shard(data, 1, cached) / layout.shards if reads else 0.0
                total = found[purpose, site].plus(work, share_of_first_shard(data, layout.shards, cached))
                total.iops += queries * reads.get(name, 0.0)
                found[purpose, site] = total
        return self._shards[key]

    def primary_share(self, layout: Layout) -> float:
        """The fraction of the home region's stale reads that keeps the primary as busy as its replicas.  A
        standby gets no requests."""
        shard, others = self.first_shard(layout), layout[REPLICA]
        current, stale, replay = (shard[purpose, ""].load for purpose in ("current", "stale", "replay"))
        if not stale or others < 1:
            return 1.0
        return min(1.0, max(0.0, (current + stale + others * replay) / (1 + others) - current) / stale)

    def work(self, layout: Layout, tier: Tier, count: int = 0, cores: int = 0) -> Work:
        """The work of a role's busiest machine.  ``count`` and ``cores``: if the role had such machines."""
        part = 1 / (count or layout[tier] or 1)
        if not tier.is_sharded:
            work = Work().plus(self.demands(layout).work.get(Resource(tier), Work()), part)
            if layout.style == "one_server":
                shard = self.first_shard(layout, cores)
                work.iops = part * (shard["current", ""].iops + shard["stale", ""].iops)
            return work
        shard = self.first_shard(layout, cores or self.cores(layout, tier))
        if tier.region:
            return shard["replay", ""].plus(shard["stale", tier.region], part)
        share, others = self.primary_share(layout), layout[REPLICA]
        if tier == DATABASE or not others:
            return shard["current", ""].plus(shard["stale", ""], share)
        return shard["replay", ""].plus(shard["stale", ""], (1 - share) / others)

    def busy(self, layout: Layout, tier: Tier) -> float:
        """The utilisation of the scarcest resource of a role's busiest machine; above 1 if overloaded."""
        demands = self.demands(layout)
        processes = (demands.work[r].load for r in demands.places.get(tier, ()) if r.kind == "process")
        machine = self.cores_needed(self.work(layout, tier)) / self.cores(layout, tier)
        return max(machine, max(processes, default=0.0) / (layout[tier] or 1))

    def cores_needed(self, work: Work) -> float:
        """The size of a machine that this work would fill."""
        machine = self.application.machine
        return max(
            work.load,
            work.network / machine.network_of(1),
            work.memory / machine.memory_of(1),
            work.iops / machine.iops_of(1),
        )

    def utilisation(self, layout: Layout) -> dict[Tier, float]:
        """That of the cores alone, for each role that serves requests."""
        tiers = (tier for tier in layout.counts if tier.kind != "monitor")
        return {tier: self.work(layout, tier).load / self.cores(layout, tier) for tier in tiers}

    def on_disk(self, layout: Layout, tier: Tier) -> float:
        """The data on each machine of a role."""
        return self.stored / layout.shards if tier.is_sharded or layout.style == "one_server" else 0.0

    def repair(self, layout: Layout, tier: Tier) -> float:
        """The time to replace a machine, which is at least that of copying its data over its network."""
        machine = self.application.machine
        return max(machine.repair, self.on_disk(layout, tier) / machine.network_of(self.cores(layout, tier)))

    def down(self, layout: Layout, tier: Tier) -> float:
        """The fraction of the time for which each machine of a role is under repair."""
        return replace(self.application.machine, repair=self.repair(layout, tier)).down

    @functools.cached_property
    def _on_average(self) -> Model:
        factor = self.application.load_factor
        return self if factor == 1 else self.changed(rate=self.application.rate * factor, load_factor=1.0)

    def day(self, layout: Layout) -> Day:
        """The load of the servers.  Edge servers pass on a larger share of a lower load."""
        average = self.application.load_factor
        if layout.edge:
            usual, most = (
                sum(map(model.demands(layout).arriving, model.demands(layout).running))
                for model in (self._on_average, self)
            )
            average = min(0.999, max(average, usual / most)) if most else average
        return day_of(self.application, average)

    def fleet(self, layout: Layout, tier: Tier, count: int, cores: int) -> Fleet | None:
        """The autoscaler of a role with these machines at the peak; None if it keeps them all.  Servers
        that hold open connections stay."""
        application, machine = self.application, self.application.machine
        is_fixed = application.load_factor == 1 or application.connections.open or not machine.autoscale
        if is_fixed or tier.kind != "server" or count < 3:
            return None
        busy = self.cores_needed(self.work(layout, tier, 1)) / cores
        has_spares = application.survive or application.zones > 1
        needed = survivors(count, application.zones) if has_spares else count
        lag = machine.boot + REACTION
        return fleet_for(self.day(layout), lag, count, needed, min(needed, busy), application.zones)

    def fleets(self, layout: Layout) -> dict[Tier, Fleet]:
        """The roles that follow the load.  None does if that saves too little to be worth an autoscaler."""
        if self.application.load_factor == 1:
            return {}
        found = {
            tier: fleet
            for tier, count in layout.sizes
            if (fleet := self.fleet(layout, tier, count, self.cores(layout, tier)))
        }
        return found if self._spared_cores(layout, found) > MARGIN * self.total_cores(layout) else {}

    def _spared_cores(self, layout: Layout, fleets: dict[Tier, Fleet]) -> float:
        return sum((fleet.most - fleet.mean) * self.cores(layout, tier) for tier, fleet in fleets.items())

    def bill(self, layout: Layout) -> Bill:
        """Machines are rented for the peak, unless they follow the load.  Functions and traffic are billed
        for the average."""
        application, prices = self.application, self.application.prices
        functions, gateway = self._functions_bill(layout) if layout.style == "functions" else (0.0, 0.0)
        if layout.edge not in self._usage:
            self._usage[layout.edge] = self._usage_bill(self.edge_hits if layout.edge else {})
        core = application.machine.price / application.machine.cores
        return self._usage[layout.edge]._replace(
            machines=core * (self.total_cores(layout) - self._spared_cores(layout, self.fleets(layout))),
            functions=functions,
            gateway=gateway,
            storage=self.stored / 1e9 * layout.data_copies * prices.storage,
        )

    def _functions_bill(self, layout: Layout) -> tuple[float, float]:
        """The price of the functions, and of their gateway.  Later steps are a second invocation."""
        application, demands = self.application, self._on_average.demands(layout)
        provider, prices, month = application.functions, application.prices, YEAR / 12
        core = application.machine.price / application.machine.cores
        running = requests = 0.0
        for site, busy in demands.running.items():
            rate = demands.arriving(site)
            running += busy + rate * math.exp(-rate * provider.keep) * provider.start
            requests += rate
        if provider.markup is None:
            time = running * month * provider.memory / _BILLED_GB * prices.function_time
        else:
            time = running * provider.markup * core
        if provider.fee is not None:
            return time + requests * provider.fee * core, 0.0
        invocations = requests + sum(path.rate for path in demands.done.values())
        return time + invocations * month / 1e6 * prices.invocations, requests * month / 1e6 * prices.gateway

    def _usage_bill(self, edge_hits: dict[str, float]) -> Bill:
        """The parts that do not depend on the machines."""
        application, prices = self._on_average.application, self.application.prices
        fees = {"get": prices.object_reads, "put": prices.object_writes}
        objects = sum(data.size or 0.0 for data in application.objects.values()) / 1e9 * prices.objects
        traffic = edge_requests = 0.0
        for kind in application.requests:
            count, misses = application.rate * kind.share * YEAR / 12, 1 - edge_hits.get(kind.name, 0.0)
            per_gb = prices.traffic
            if kind.name in edge_hits:
                per_gb = prices.cdn + misses * prices.cdn_fetch
                edge_requests += count / 1e6 * prices.cdn_requests
            traffic += count * kind.sent / 1e9 * per_gb
            objects += count / 1e6 * misses * sum(n * fees.get(step.action, 0.0) for step, n in kind.runs)
        return Bill(0.0, 0.0, 0.0, traffic, objects, edge_requests)

    @functools.cached_property
    def edge_hits(self) -> dict[str, float]:
        """For each request that suits edge servers, the fraction that they answer at the average rate."""
        usual = self._on_average.application
        return {
            kind.name: sum(
                n * (1 - edge_misses(usual, kind, at, usual.rate)) for at, n in usual.users.items()
            )
            for kind in usual.requests
            if kind.suits_edge
        }

    def cost(self, layout: Layout) -> float:
        """The price of a month."""
        return sum(self.bill(layout))
