"""Declares the system of a layout: its roles, their nodes and their wires."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from polyarch.catalogue.blocks.stores.views import PATIENCE
from polyarch.catalogue.blocks.traffic.switch import Branch
from polyarch.catalogue.components.declared import Nats
from polyarch.choosing.applications.description import YEAR, Application
from polyarch.choosing.applications.layout import CONSUMER, DATABASE, MONITOR, QUEUE, Layout, Tier
from polyarch.choosing.applications.model.demands import edge_misses
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.nodes.fronts import CheckingSwitch, ProviderGateway, Users
from polyarch.choosing.applications.nodes.servers import Consumer, Publisher, Server, request_for
from polyarch.choosing.applications.nodes.stores import (
    Cache,
    Database,
    ReadReplica,
    ReplicatedDatabase,
    ShardMonitor,
    Shards,
)
from polyarch.choosing.applications.places import distance
from polyarch.choosing.applications.targets import deadline_of
from polyarch.core import Node, System


class Builder:
    """Builds one system.  ``background``: see ``Host.background``."""

    def __init__(
        self,
        system: System,
        model: Model,
        layout: Layout,
        background: Mapping[Tier, float],
        cached_rate: float,
        whole: tuple[Model, Layout] | None = None,
        witness: str = "",
    ) -> None:
        self.witness = witness
        self.whole = whole or (model, layout)
        self.system, self.layout, self.background, self.cached_rate = system, layout, background, cached_rate
        self.application, self.demands = model.application, model.demands(layout)
        self.model, self.machine = model, model.application.machine
        self.queue = Nats(ack_wait=3 * self.application.timeout)

    def build(self) -> None:
        """Declare everything."""
        layout, application = self.layout, self.application
        fronts = {}
        for region, site in zip(layout.regions, layout.sites):
            if site in self.demands.running:
                fronts[region] = self._functions(site) if layout.style == "functions" else self._servers(site)
            self._role(Tier("cache", site), Cache, seconds=application.overheads.call)
            self._role(Tier("replica", site), ReadReplica)
        self._database()
        if layout[CONSUMER]:
            self.system.component(QUEUE.name, self.queue, cores=self.model.cores(layout, QUEUE))
            self._role(
                CONSUMER, Consumer, queue=self.queue, poll=self.machine.failover / 5,
                paces={kind: pace.rate / layout[CONSUMER] for kind, pace in self.demands.paces.items()},
                long_jobs=self.demands.has_long_jobs, **self._data(CONSUMER),
            )  # fmt: skip
        limit = application.timeout + application.functions.start + 0.1
        hits = {
            kind.name: {
                at: 1 - edge_misses(application, kind, at, self.cached_rate, purged=layout.purged)
                for at in application.users
            }
            for kind in application.requests
            if layout.edge and kind.suits_edge
        }
        users = Users(application=application, fronts=fronts, limit=limit, edge_hits=hits)
        self.system.clients(users, fronts=[address for some in fronts.values() for address in some])

    def _role(self, tier: Tier, node: type[Node], **config: Any) -> None:
        if count := self.layout.total(tier):
            made = node(background=self.background.get(tier, 0.0), **config)
            self.system.role(
                tier.name, made, count=count, cores=self.model.cores(self.layout, tier), cost=0.0
            )

    def _addresses(self, tier: Tier) -> tuple[str, ...]:
        return self.system.addresses(tier.name, self.layout.total(tier)) if self.layout[tier] else ()

    def _shards(self, *tiers: Tier) -> Shards:
        addresses = tuple(address for tier in tiers for address in self._addresses(tier))
        return tuple(addresses[shard :: self.layout.shards] for shard in range(self.layout.shards))

    def _data(self, tier: Tier) -> dict[str, Any]:
        """The fields with which a server finds the data."""
        site = tier.region
        config: dict[str, Any] = {
            "application": self.application,
            "witness": self.witness,
            "cores": self.model.cores(self.layout, tier),
        }
        model, whole = self.whole
        store = Tier("replica", site) if whole[Tier("replica", site)] else whole.store
        config["disk_reads"] = model.disk_reads(whole, model.cores(whole, store))
        config["pooling"] = self.application.overheads.pooler if self.layout.pooler else 0.0
        if self.layout.outbox and not site:
            queued = (deadline_of(self.application, kind) or 0.0 for kind in self.demands.paces)
            config["outbox_lease"] = self.application.timeout + max(queued, default=0.0)
        config["uncached"] = tuple(self.application.responses) if self.layout.edge else ()
        if any(kind.does("push") for kind in self.application.requests):
            config["connected"] = tuple(
                (count / self.application.connections.open, self._addresses(holder))
                for holder, count in self.demands.open.items()
            )
        if self.layout[DATABASE]:
            cached = self.demands.cached.items()
            config["cached"] = {data: self.cached_rate * part for (at, data), part in cached if at == site}
            config["evicted"] = min(YEAR, self.demands.cache_at(site, self.cached_rate)[0])
            config["caches"] = self._addresses(Tier("cache", site))
            config["readers"] = self._shards(Tier("replica", site))
            if not site:
                config["databases"] = self._shards(DATABASE)
                config["primary_share"] = self.model.primary_share(self.layout)
            elif any(flow.site == site and flow.kind.needs_primary for flow in self.demands.flows):
                config["databases"] = self._shards(DATABASE)
                config["from_home"] = distance(site, self.layout.regions[0])
        return config

    def _servers(self, site: str) -> tuple[str, ...]:
        """Declare the servers of a site and their switches; returns the addresses for users."""
        layout = self.layout
        kinds = [path.kind for (_, at), path in self.demands.paths.items() if at == site]
        entries = {request_for(kind).target: self._addresses(layout.host(kind.entry, site)) for kind in kinds}
        backends = tuple(dict.fromkeys(address for some in entries.values() for address in some))
        self._role(
            Tier("switch", site), CheckingSwitch, backends=backends, policy="least_connections",
            branches=tuple(Branch(to, path) for path, to in entries.items() if layout.style == "services"),
            seconds=self.application.overheads.request, backend_seconds=self.application.timeout,
            check_seconds=self.machine.failover / 2, shun_seconds=self.machine.failover,
        )  # fmt: skip
        calls = self.demands.calls
        for tier in layout.counts:
            if tier.kind == "server" and tier.region == site:
                config = self._data(tier)
                config["services"] = {to.module: self._addresses(to) for by, to in calls if by == tier != to}
                if layout[CONSUMER] and not site:
                    config |= {"queue": self.queue, "paced": tuple(self.demands.paces)}
                self._role(tier, Publisher if "queue" in config else Server, **config)
        return self._addresses(layout.front(kinds[0], site))

    def _functions(self, site: str) -> tuple[str, ...]:
        """Declare the functions of a site and their gateway; returns its address."""
        tier, provider, running = (
            Tier("function", site),
            self.application.functions,
            self.demands.running[site],
        )
        rate = self.demands.arriving(site)
        most = math.ceil(2 * (running + rate * 0.002)) + 12
        pool = self.system.pool(
            tier.name,
            Server(is_function=True, **self._data(tier)),
            most=most,
            cost=0.0,
            forked=True,
        )
        self.system.roles[tier.name].restart = provider.start
        gateway = ProviderGateway(
            functions=pool, most=most, concurrency=1, keep=provider.keep, least=0, queue=10_000, steps=1,
            limit=self.application.timeout, warm=_warm(running + rate * 0.002, rate * provider.keep, most),
        )  # fmt: skip
        self.system.role(Tier("gateway", site).name, gateway, cost=0.0)
        return self.system.addresses(gateway)

    def _database(self) -> None:
        layout = self.layout
        copies = self._shards(DATABASE, *(Tier("replica", site) for site in layout.sites))
        config = {"copies": copies, "replay": self.application.overheads.replay}
        if not layout[MONITOR]:
            return self._role(DATABASE, Database, **config)
        servers, lease = self._addresses(DATABASE), self.machine.failover / PATIENCE
        monitors = self.system.addresses(MONITOR.name, layout.shards)
        self._role(
            DATABASE, ReplicatedDatabase, servers=servers, monitors=monitors, lease=lease,
            heartbeat=lease / 4, **config,
        )  # fmt: skip
        self.system.role(
            MONITOR.name, ShardMonitor(servers=servers, lease=lease, shards=layout.shards),
            count=layout.shards, together=layout.shards, cores=self.model.cores(layout, MONITOR), cost=0.0,
        )  # fmt: skip


def declare_processes(system: System, application: Application, layout: Layout) -> dict[str, tuple[str, ...]]:
    """Declare a system as it is deployed, in which stores are modules too.  Returns their addresses."""
    services = {tier.module: system.addresses(tier.name, count) for tier, count in layout.sizes}
    for tier, count in layout.sizes:
        server = Server(application=application, services=services)
        system.role(tier.name, server, count=count, cores=application.machine.cores)
    return services


def _warm(running: float, requests: float, most: int) -> int:
    """The instances that get at least one of so many requests, by Erlang's loss formula."""
    count, overflow = 0, 1.0
    while count < most and requests * overflow >= 1:
        count += 1
        overflow = running * overflow / (count + running * overflow)
    return count
