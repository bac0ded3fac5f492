"""Service demands: the processor time that the requests need from each role, and what that costs.

``nodes/`` spends the same times, which a test compares.
"""

from __future__ import annotations

import dataclasses
import math
from collections import defaultdict
from collections.abc import Sequence

from polyarch.applications.description import Application, RequestKind, Step
from polyarch.applications.keys import share_of_first_shard
from polyarch.applications.layout import CONSUMER, DATABASE, QUEUE, Flow, Layout, Tier, flows_of
from polyarch.components.simulated_queue import Broker
from polyarch.jobs.workload.durations import Durations

Route = tuple[str, str]
"""A kind of request, and the site that serves it."""


@dataclasses.dataclass
class Work:
    """The work that arrives at a role in a second; if it is sharded, at its busiest shard."""

    cores: float = 0.0
    squares: float = 0.0
    """The sum of the squared service times, on which waiting depends."""

    def add(self, rate: float, mean: float, variability: float = 0.0) -> None:
        """Add pieces of work that arrive at this rate."""
        self.cores += rate * mean
        self.squares += rate * mean**2 * (1 + variability)

    def plus(self, other: Work, share: float) -> Work:
        """This work with a share of the other."""
        return Work(self.cores + share * other.cores, self.squares + share * other.squares)


@dataclasses.dataclass
class Path:
    """What a request does before its answer."""

    kind: RequestKind
    share: float = 0.0
    visits: defaultdict[Tier, float] = dataclasses.field(default_factory=lambda: defaultdict(float))
    """How often it waits for a core of each role."""
    chances: list[float] = dataclasses.field(default_factory=list)
    """For each step, the probability that no cache spares it."""
    overhead: float = 0.0
    """Mean seconds for calls, links and disks."""

    @property
    def mean(self) -> float:
        """Its mean duration without queues, within the region."""
        return self.overhead + sum(step.mean * p for step, p in zip(self.kind.steps, self.chances))


class Demands:
    """The work of a layout's roles.  It does not depend on the numbers of servers, switches or consumers."""

    def __init__(self, application: Application, layout: Layout, link: float, flush: float) -> None:
        """``link``: one-way latency within a region; ``flush``: disk flush time."""
        self._application, self._layout, self._link, self._flush = application, layout, link, flush
        self.flows: list[Flow] = flows_of(application, layout.regions)
        self.paths: dict[Route, Path] = {}
        for flow in self.flows:
            self.paths.setdefault((flow.kind.name, flow.site), Path(flow.kind)).share += flow.share
        self.work: defaultdict[Tier, Work] = defaultdict(Work)
        """For a sharded role, that of its busiest machine."""
        self.running: defaultdict[str, float] = defaultdict(float)
        """The mean number of requests in progress at each site, including their later steps."""
        self.cached: defaultdict[tuple[str, str], float] = defaultdict(float)
        """By site and data, the fraction of the rate that each cache gets."""
        self.stale: defaultdict[str, Work] = defaultdict(Work)
        """By site, the reads that any copy of the busiest shard may serve."""
        self._replay = Work()
        for (_, site), path in self.paths.items():
            for step in (*path.kind.steps, *path.kind.later):
                if step.action == "read" and path.kind.stale and (caches := layout[Tier("cache", site)]):
                    self.cached[site, step.subject] += path.share / caches
        for (_, site), path in self.paths.items():
            self._request(path, site)
        self.primary_share = self._spread_stale_reads() if layout[DATABASE] else 1.0
        """The fraction of the home region's stale reads that the primary serves."""

    def _spend(self, path: Path, tier: Tier, seconds: float, chance: float = 1.0) -> None:
        self.work[tier].add(self._application.rate * path.share * chance, seconds)
        path.overhead += chance * seconds

    def _call(self, path: Path, tier: Tier, seconds: float) -> None:
        self._spend(path, tier, seconds)
        path.overhead += 2 * self._link
        path.visits[tier] += 1

    def _request(self, path: Path, site: str) -> None:
        layout, kind, overheads = self._layout, path.kind, self._application.overheads
        host = layout.host(kind.entry, site)
        for tier in dict.fromkeys([layout.front(kind, site), host]):
            self._call(path, tier, overheads.request * (tier.kind != "gateway"))
        self._steps(path, kind.steps, host, moves=True)
        after = Path(kind, path.share)
        if kind.later and layout[CONSUMER] and not site:
            self._spend(after, host, overheads.call)
            self._spend(after, QUEUE, Broker.publish_seconds + Broker.take_seconds)
            self._spend(after, host := CONSUMER, overheads.call)
        self._steps(after, kind.later, host, moves=False)
        seconds = path.mean + after.overhead + sum(s.mean * p for s, p in zip(kind.later, after.chances))
        self.running[site] += self._application.rate * path.share * max(0.0, seconds - 4 * self._link)

    def _steps(self, path: Path, steps: Sequence[Step], host: Tier, *, moves: bool) -> None:
        overheads = self._application.overheads
        for step in steps:
            if step.action == "compute":
                if moves and (owner := self._layout.host(step.subject, host.region)) != host:
                    self._spend(path, host, overheads.call)
                    self._call(path, host := owner, overheads.request)
                self.work[host].add(self._application.rate * path.share, step.mean, _variability(step))
            path.chances.append(self._query(path, step, host) if step.action in ("read", "write") else 1.0)

    def _query(self, path: Path, step: Step, host: Tier) -> float:
        """Add a read or a write; returns the probability that it reaches a database."""
        application, layout, site = self._application, self._layout, host.region
        data, call = application.data[step.subject], application.overheads.call
        stale = path.kind.stale if step.action == "read" else 0.0
        reads = application.rate * stale * self.cached.get((site, step.subject), 0.0)
        misses = share_of_first_shard(data, 1, reads) if reads else 1.0
        if reads:
            self._spend(path, host, call)
            self._call(path, Tier("cache", site), call * (1 + misses))
        self._spend(path, host, call, misses)
        rate = application.rate * path.share * share_of_first_shard(data, layout.shards, reads)
        if step.action == "write":
            self._replay.add(rate, step.mean * application.overheads.replay)
            path.overhead += self._flush + (layout[DATABASE] > 1) * (self._flush + 2 * self._link)
        if not layout[DATABASE]:
            self.work[host].add(rate, step.mean, _variability(step))
            return misses
        (self.stale[site] if stale else self.work[DATABASE]).add(rate, step.mean, _variability(step))
        path.overhead += 2 * self._link * misses
        stores = [DATABASE] * (not site) + [Tier("replica", site)] * bool(stale)
        for tier in (stores := [tier for tier in stores if layout[tier]]):
            path.visits[tier] += misses / len(stores)
        return misses

    def _spread_stale_reads(self) -> float:
        """Give the primary as many stale reads as make it no busier than the other copies."""
        layout, stale, primary = self._layout, self.stale[""], self.work[DATABASE]
        others = layout[DATABASE] - 1 + layout[Tier("replica")]
        level = (primary.cores + stale.cores + others * self._replay.cores) / (1 + others)
        share = max(0.0, level - primary.cores) / stale.cores if stale.cores and others else 1.0
        self.work[DATABASE] = primary.plus(stale, share)
        for site in layout.sites:
            if replicas := layout[Tier("replica", site)]:
                part = 1 / replicas if site else (1 - share) / others
                self.work[Tier("replica", site)] = self._replay.plus(self.stale[site], part)
        return share


def _variability(step: Step) -> float:
    return Durations(step.mean, step.distribution).variability


class Model:
    """The demands of one application, for any layout."""

    def __init__(self, application: Application, link: float = 0.0005, flush: float = 0.001) -> None:
        self.application, self.link, self.flush = application, link, flush
        self._known: dict[object, Demands] = {}

    def demands(self, layout: Layout) -> Demands:
        """The work of its roles."""
        sizes = [(t, t.kind in ("switch", "consumer") or n) for t, n in layout.sizes if t.kind != "server"]
        key = layout.style, layout.regions, layout.shards, *sizes
        if key not in self._known:
            self._known[key] = Demands(self.application, layout, self.link, self.flush)
        return self._known[key]

    def utilisation(self, layout: Layout) -> dict[Tier, float]:
        """The utilisation of the busiest machine of each rented role; above 1 if it is overloaded."""
        cores = self.application.machine.cores
        return {
            tier: work.cores / cores / (1 if tier.is_sharded else layout[tier] or 1)
            for tier, work in self.demands(layout).work.items()
            if tier.is_rented
        }

    def cost(self, layout: Layout) -> float:
        """The price of a month."""
        machine, provider = self.application.machine, self.application.functions
        cores = 0.0
        if layout.style == "functions":
            demands = self.demands(layout)
            for site, running in demands.running.items():
                rate = self.application.rate * sum(flow.share for flow in demands.flows if flow.site == site)
                starting = rate * math.exp(-rate * provider.keep) * provider.start
                cores += provider.markup * (running + starting) + rate * provider.fee
        return machine.price * (layout.machines + cores / machine.cores)
