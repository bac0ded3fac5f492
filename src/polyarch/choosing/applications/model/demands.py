"""Service demands: for how long the requests need each role's cores, workers, connections and locks.

``nodes/`` spends the same times, which a test compares.
"""

from __future__ import annotations

import dataclasses
import functools
import math
from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from polyarch.catalogue.components.simulated_queue import Broker
from polyarch.choosing.applications.description import Application, RequestKind, Step, first_module, weighted
from polyarch.choosing.applications.keys import Cached, cache_content, share_of_first_shard
from polyarch.choosing.applications.layout import CONSUMER, DATABASE, QUEUE, Flow, Layout, Tier, flows_of
from polyarch.choosing.applications.model.broadcasts import bursts_of
from polyarch.choosing.applications.model.buffers import Accesses
from polyarch.choosing.applications.model.peaks import Pace, pace_for
from polyarch.choosing.applications.model.samples import Sample, sample_of
from polyarch.choosing.applications.payloads import entry_bytes, query_bytes, served_bytes
from polyarch.choosing.applications.places import distance
from polyarch.choosing.applications.targets import deadline_of
from polyarch.jobs.workload.durations import Durations

Route = tuple[str, str]
"""A kind of request, and the site that serves it."""
COLD = 1.0
"""The age in seconds at which a cache that came back empty is judged."""
CAPACITIES = ("memory", "network", "disk", "iops", "connections")
"""The resources that must suffice, but for which requests do not queue."""
_LONG_JOB = 0.1
"""From this processor time on, the round trip for fetching a single message costs a consumer about 1 %."""


class Resource(NamedTuple):
    """Something of which each machine of a role has a limited amount."""

    tier: Tier
    kind: str = "cores"
    """Or ``loop``, ``process``, ``lock``, ``pool``, ``workers``, ``seek`` or one of ``CAPACITIES``."""
    name: str = ""
    """The data of a lock or a seek, or the module that has its own process, workers or pool."""


@dataclasses.dataclass
class Work:
    """The work that arrives at a resource in a second."""

    load: float = 0.0
    """The mean number of cores or places that it occupies if nothing queues."""
    squares: float = 0.0
    """The sum of the squared service times, on which waiting depends."""
    network: float = 0.0
    """The bytes that come with it."""
    memory: float = 0.0
    """The bytes that its connections occupy."""
    rate: float = 0.0
    iops: float = 0.0
    """The disk reads that it causes."""

    def add(self, rate: float, mean: float, variance: float = 0.0) -> None:
        """Add pieces of work that arrive at this rate."""
        self.rate += rate
        self.load += rate * mean
        self.squares += rate * (mean**2 + variance)

    def plus(self, other: Work, share: float) -> Work:
        """This work with a share of the other."""
        return Work(
            self.load + share * other.load, self.squares + share * other.squares,
            self.network + share * other.network, self.memory + share * other.memory,
            self.rate + share * other.rate, self.iops + share * other.iops,
        )  # fmt: skip


class Span:
    """A stretch of a request on idle machines."""

    def __init__(self) -> None:
        self.mean = self.variance = 0.0
        self.overhead = 0.0
        """The part of the mean that calls, links and disks take."""
        self.uses: defaultdict[Resource, float] = defaultdict(float)
        """The seconds for which it needs cores, and how often it needs each other resource."""
        self.spread: defaultdict[Resource, float] = defaultdict(float)
        """The variance of those seconds."""

    def pause(self, seconds: float) -> None:
        """Add time on a link or a disk."""
        self.mean += seconds
        self.overhead += seconds

    def extend(self, other: Span, chance: float = 1.0) -> None:
        """Add what follows with this probability; above 1, so many times on average."""
        varying = chance % 1 * (1 - chance % 1)
        self.mean += chance * other.mean
        self.overhead += chance * other.overhead
        self.variance += chance * other.variance + varying * other.mean**2
        for resource, amount in other.uses.items():
            self.uses[resource] += chance * amount
        for resource, variance in other.spread.items():
            self.spread[resource] += chance * variance + varying * other.uses[resource] ** 2


class Fork(NamedTuple):
    """Branches of one request that compete for a role's cores."""

    tier: Tier
    branches: int
    excess: float
    """How much longer they take on a single core."""


class Path(Span):
    """What a request does before its answer, within the region."""

    def __init__(self, kind: RequestKind, rate: float = 0.0) -> None:
        super().__init__()
        self.kind, self.share = kind, 0.0
        self.rate = rate
        """The requests per second that no edge server answers."""
        self.visits: dict[Tier, None] = {}
        self.chances: list[float] = []
        """For each step, the probability that no cache spares it."""
        self.forks: list[Fork] = []
        self.sample: Sample | None = None
        self.steps = kind.steps
        self.waits: Sequence[float] = (0.0,)
        """In the queue of later steps, for equal parts of the requests."""
        self.in_transaction = False
        """Whether the steps that are being added belong to a transaction."""

    def followed_by(self, later: Path) -> Path:
        """The whole request, until its later steps have ended."""
        whole = Path(self.kind, self.rate)
        whole.steps = (*self.steps, *self.kind.later)
        for part in self, later:
            whole.extend(part)
            whole.chances += part.chances
            whole.forks += part.forks
        return whole


class Queries(NamedTuple):
    """Queries that are spread alike over shards and copies."""

    purpose: str
    """``current``, ``stale``, or ``replay`` for the writes that further copies apply."""
    site: str
    data: str
    """Empty for inserts, which need no old page and no popular key."""
    cached_reads: float


def edge_misses(
    application: Application, kind: RequestKind, users: str, rate: float, *, purged: bool = False
) -> float:
    """The fraction of a region's requests that its edge server passes on."""
    reads = rate * kind.share * application.users[users] * min(kind.stale, COLD if purged else math.inf)
    return share_of_first_shard(application.responses[kind.name], 1, reads)


class Demands:
    """The work of a layout's roles.  Of the numbers of machines, only that of the caches changes it."""

    def __init__(
        self, application: Application, layout: Layout, link: float, flush: float, draws: int
    ) -> None:
        """``link``: one-way latency within a region; ``flush``: disk flush time; ``draws``: sample size."""
        self._application, self._layout, self._link, self._flush = application, layout, link, flush
        self._draws = draws
        self._pooling = application.overheads.pooler if layout.pooler else 0.0
        self.flows: list[Flow] = flows_of(application, layout.regions)
        self.paths: dict[Route, Path] = {}
        self.edge_misses: dict[tuple[str, str], float] = {}
        """By kind of request and region of the users."""
        for flow in self.flows:
            path = self.paths.setdefault((flow.kind.name, flow.site), Path(flow.kind))
            misses = 1.0
            if self._at_edge(flow.kind):
                misses = edge_misses(
                    application, flow.kind, flow.users, application.rate, purged=layout.purged
                )
                self.edge_misses[flow.kind.name, flow.users] = misses
            path.share += flow.share
            path.rate += application.rate * flow.share * misses
        self.work: defaultdict[Resource, Work] = defaultdict(Work)
        """Of all machines of a role together, but without the cores of the database."""
        self.queries: defaultdict[Queries, Work] = defaultdict(Work)
        """Before caches and shards divide them."""
        self.within: defaultdict[Resource, defaultdict[Resource, float]] = defaultdict(
            lambda: defaultdict(float)
        )
        """What the holders of a resource use in a second: they keep it while they queue for that."""
        self.running: defaultdict[str, float] = defaultdict(float)
        """The mean number of requests in progress at each site, including their later steps."""
        self.cached: defaultdict[tuple[str, str], float] = defaultdict(float)
        """By site and data, the fraction of the rate that each cache gets."""
        self.refill: defaultdict[str, float] = defaultdict(float)
        """By site, the database's processor time that fills one empty cache."""
        self.together: defaultdict[Tier, float] = defaultdict(float)
        """The work of parallel branches at a role, times the further cores that their request uses."""
        self.calls: dict[tuple[Tier, Tier], None] = {}
        """Which service calls which."""
        self.connections: defaultdict[Tier, float] = defaultdict(float)
        """The mean number of the switches' requests in progress at a role."""
        self.balanced: defaultdict[Tier, float] = defaultdict(float)
        """The mean number of those that compute there."""
        self.done: dict[Route, Path] = {}
        """The requests that have later steps, including those steps."""
        self.paces: dict[str, Pace] = {}
        """For the kinds of request whose peak the queue absorbs."""
        self.unsaved: defaultdict[Tier, float] = defaultdict(float)
        """The mean number of answered requests whose later steps exist on only one machine of a role."""
        self.keys_per_transaction = 1.0
        """The most keys that one connection is held for."""
        self._entries: defaultdict[str, dict[str, Cached]] = defaultdict(dict)
        for (_, site), path in self.paths.items():
            if path.kind.stale and not self._at_edge(path.kind) and layout[Tier("cache", site)]:
                self._cache_reads(path, site)
        self.caches = {site: self.cache_at(site, application.rate) for site in self._entries}
        """By site, the age at which a cache evicts an entry, and the bytes that it holds."""
        self.open: defaultdict[Tier, float] = defaultdict(float)
        """The connections that users keep open to a role."""
        if application.connections.open:
            self._open_connections()
        for (_, site), path in self.paths.items():
            self._request(path, site)
        for burst in bursts_of(application):
            self._push(burst.reserved - burst.rate, burst.receivers, burst.size)

    def _cache_reads(self, path: Path, site: str) -> None:
        for step, times in path.kind.runs:
            if step.action == "read":
                name, entry = step.subject, entry_bytes(self._application, path.kind, step)
                self.cached[site, name] += times * path.share / self._layout[Tier("cache", site)]
                new = Cached(self._application.data[name], self.cached[site, name], path.kind.stale, entry)
                old = self._entries[site].get(name, new)
                self._entries[site][name] = new._replace(
                    stale=max(old.stale, new.stale), entry=max(old.entry, new.entry)
                )

    def cache_at(self, site: str, rate: float) -> tuple[float, float]:
        """The ``cache_content`` of a site at a rate."""
        machine = self._application.machine
        memory = machine.memory_of(self._layout.cores_by_role.get(Tier("cache", site), machine.sizes[0]))
        return cache_content(tuple(self._entries[site].values()), rate, machine.busy * memory)

    def _open_connections(self) -> None:
        """Users stay connected to whatever serves their most frequent request, through its switch."""
        kind = max(self._application.requests, key=lambda kind: (not self._at_edge(kind), kind.share))
        connections, layout = self._application.connections, self._layout
        for flow in self.flows:
            if flow.kind is kind:
                for tier in dict.fromkeys(
                    [layout.front(kind, flow.site), layout.host(kind.entry, flow.site)]
                ):
                    self.open[tier] += connections.open * flow.share / kind.share
        for tier, count in self.open.items():
            self.work[Resource(tier)].memory += count * connections.memory

    @property
    def has_long_jobs(self) -> bool:
        """Whether consumers take one message for each free core, instead of batches."""
        work = self.work.get(Resource(CONSUMER), Work())
        return work.squares > _LONG_JOB * work.load

    def arriving(self, site: str) -> float:
        """The requests per second at a site."""
        return sum(path.rate for (_, at), path in self.paths.items() if at == site)

    @functools.cached_property
    def places(self) -> dict[Tier, list[Resource]]:
        """Each role's resources other than cores, with those first that are used while others are held."""
        found: dict[Tier, list[Resource]] = defaultdict(list)
        for kind in "loop", "process", "lock", "pool", "workers":
            for resource in self.work:
                if resource.kind == kind and resource.tier.is_rented:
                    found[resource.tier].append(resource)
        return dict(found)

    @functools.cached_property
    def accesses(self) -> dict[str, Accesses]:
        """The queries of each data set that has a size."""
        known, rate = self._application.data, self._application.rate
        streams: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)
        for (purpose, _, name, cached_reads), work in self.queries.items():
            if purpose != "replay" and work.rate and name in known and known[name].size:
                streams[name].append((work.rate / rate, cached_reads))
        return {name: Accesses(known[name], tuple(some)) for name, some in streams.items()}

    def _at_edge(self, kind: RequestKind) -> bool:
        return self._layout.edge and kind.name in self._application.responses

    def _compute(self, rate: float, tier: Tier, module: str, seconds: float, variance: float = 0.0) -> Span:
        span, cores = Span(), Resource(tier)
        span.mean, span.variance = seconds, variance
        span.uses[cores], span.spread[cores] = seconds, variance
        if not tier.is_sharded:
            self.work[cores].add(rate, seconds, variance)
        if turn := self._turn(tier, module):
            most = self._application.most_cores(module) or 1.0
            self.work[turn].add(rate, seconds / most, variance / most**2)
        return span

    def _turn(self, tier: Tier, module: str) -> Resource | None:
        """What the computations of a module wait for, unless they share the cores."""
        if self._application.most_cores(module):
            return Resource(tier, "process", module)
        return Resource(tier, "loop") if self._application.is_event_loop(module) else None

    def _overhead(self, rate: float, tier: Tier, module: str, seconds: float) -> Span:
        span = self._compute(rate, tier, module, seconds)
        span.overhead = seconds
        return span

    def _hold(self, rate: float, resource: Resource | None, span: Span) -> Span:
        if resource is not None:
            self.work[resource].add(rate, span.mean, span.variance)
            within = self.within[resource]
            for other, amount in span.uses.items():
                within[other] += rate * amount
            span.uses[resource] += 1
        return span

    def _limited(self, kind: str, tier: Tier, module: str) -> Resource:
        return Resource(tier, kind, self._application.limit(kind, module)[0])

    def _request(self, path: Path, site: str) -> None:
        layout, kind, overheads, rate = self._layout, path.kind, self._application.overheads, path.rate
        front, host = layout.front(kind, site), layout.host(kind.entry, site)
        path.visits = dict.fromkeys([front, host])
        path.pause(2 * self._link * len(path.visits))
        if front.kind == "switch":
            path.extend(self._overhead(rate, front, "", overheads.request))
        served = self._serve(path, kind.steps, host, overheads.request, moves=True)
        path.extend(served)
        self.connections[host] += rate * (served.mean + 2 * self._link)
        self.balanced[host] += rate * served.uses[Resource(host)]
        self.running[site] += rate * served.mean
        for tier in dict.fromkeys([front, host]):
            self.work[Resource(tier)].network += rate * sum(served_bytes(kind))
            self.work[Resource(tier)].memory += rate * served.mean * self._application.connections.memory
        if kind.later:
            self._later(path, host)

    def _later(self, path: Path, host: Tier) -> None:
        application, kind, site = self._application, path.kind, host.region
        due, pace = 0.0, None
        if self._layout[CONSUMER] and not site:
            due = application.overheads.call
            self._overhead(path.rate, host, "", due)
            self._overhead(path.rate, QUEUE, "", Broker.publish_seconds + Broker.take_seconds)
            host = CONSUMER

        def follow(rate: float) -> Path:
            later = Path(kind, rate)
            later.extend(self._serve(later, kind.later, host, due, moves=False))
            self.running[site] += rate * later.mean
            work = self.work[Resource(host)]
            work.memory += rate * later.mean * application.connections.memory
            if host == CONSUMER or not served_bytes(kind)[0]:  # it has to fetch the upload
                work.network += rate * kind.upload
            if host == CONSUMER:
                later.pause(2 * self._link + self._flush)
            return path.followed_by(later)

        if host == CONSUMER and application.peak and (deadline := deadline_of(application, kind.name)):
            idle, average = follow(0.0), path.rate * application.load_factor
            overhead = idle.overhead + max(flow.distance for flow in self.flows if flow.kind is kind)
            steps = sample_of(idle.steps, idle.chances, self._draws)
            pace = pace_for(path.rate, average, application.peak, deadline, steps, overhead)
        self.done[kind.name, site] = whole = follow(pace.load if pace else path.rate)
        if pace:
            self.paces[kind.name], whole.waits = pace, pace.waits
        if kind.leaves_work and host.is_rented and not self._has_outbox(kind, host):
            if host == CONSUMER:  # a consumer finishes what it has taken
                self.unsaved[QUEUE] += pace.backlog if pace else path.rate * self._flush
            else:
                self.unsaved[host] += path.rate * (whole.mean - path.mean)

    def _serve(self, path: Path, steps: Sequence[Step], host: Tier, due: float, *, moves: bool) -> Span:
        module = first_module(steps, path.kind.entry)
        workers, span = self._limited("workers", host, module), self._overhead(path.rate, host, module, due)
        span.extend(self._steps(path, steps, host, module, (workers,), moves=moves))
        if self._has_outbox(path.kind, host):  # the request inserts a row, and its later steps delete it
            span.extend(self._outbox_write(path, host, module))
        return self._hold(path.rate, workers, span)

    def _has_outbox(self, kind: RequestKind, host: Tier) -> bool:
        return self._layout.outbox and kind.leaves_work and not host.region

    def _outbox_write(self, path: Path, host: Tier, module: str) -> Span:
        """The table stays small, and no two requests share a row, so it needs no disk read and no lock."""
        overheads, rate = self._application.overheads, path.rate
        seconds = overheads.outbox + self._pooling
        self.queries[Queries("current", "", "", 0.0)].add(rate, seconds)
        self.queries[Queries("replay", "", "", 0.0)].add(rate, seconds * overheads.replay)
        path.visits[DATABASE] = None
        write = self._overhead(rate, DATABASE, "", seconds)
        write.pause(2 * self._link + self._commit)
        span = self._overhead(rate, host, module, overheads.call)
        span.extend(self._hold(rate, self._limited("pool", host, module), write))
        return span

    def _steps(
        self, path: Path, steps: Sequence[Step], host: Tier, module: str, held: tuple[Resource | None, ...],
        *, moves: bool,
    ) -> Span:  # fmt: skip
        """``held``: the workers that the request has already.  It holds any other until the next module."""
        overheads, rate = self._application.overheads, path.rate
        whole, part, own, has_core = Span(), Span(), None, False
        for step in steps:
            if step.action == "compute":
                owner = self._layout.host(step.subject, host.region) if moves else host
                if owner != host:
                    part.extend(self._overhead(rate, host, module, overheads.call))
                if (workers := self._limited("workers", owner, step.subject)) != own:
                    whole.extend(self._hold(rate, own, part))
                    part, own = Span(), None if workers in held else workers
                if owner != host:
                    whole.pause(2 * self._link)
                    part.extend(self._overhead(rate, owner, step.subject, overheads.request))
                    self.calls[host, owner] = path.visits[owner] = None
                has_core &= module == step.subject
                host, module = owner, step.subject
                part.extend(self._compute(rate, host, module, step.mean, _variance(step)))
                path.chances.append(1.0)
            elif step.action == "parallel":
                first = len(path.chances)
                spans = [self._steps(path, b, host, module, (*held, own), moves=moves) for b in step.branches]
                part.extend(self._joined(path, step, spans, path.chances[first:]))
            elif step.action == "repeat":
                path.rate, known = rate * step.times, len(path.forks)
                once = self._steps(path, step.branches[0], host, module, (*held, own), moves=moves)
                path.rate = rate
                path.forks[known:] = [f._replace(excess=f.excess * step.times) for f in path.forks[known:]]
                part.extend(once, step.times)
            elif step.action == "transaction":
                part.extend(self._transaction(path, step, host, module, (*held, own)))
            elif step.action == "push":
                self._push(rate, step.receivers, step.receivers * step.size)
                path.chances.append(1.0)
            elif step.action in ("wait", "get", "put"):
                if step.action != "wait":
                    part.extend(self._overhead(rate, host, module, overheads.call))
                part.mean += step.mean
                part.variance += _variance(step)
                path.chances.append(1.0)
            else:
                part.extend(self._query(path, step, host, module))
            needs_core = step.action not in ("wait", "parallel", "repeat", "transaction") and not has_core
            if needs_core and (turn := self._turn(host, module)):
                part.uses[turn] += 1
            has_core = step.action == "compute"
        whole.extend(self._hold(rate, own, part))
        return whole

    def _push(self, rate: float, receivers: float, size: float) -> None:
        """The machines that hold the connections send the message.  The request does not wait for them."""
        for tier, connections in self.open.items():
            share = connections / self._application.connections.open
            self.work[Resource(tier)].add(rate, share * receivers * self._application.overheads.push)
            self.work[Resource(tier)].network += rate * share * size

    def _transaction(
        self, path: Path, step: Step, host: Tier, module: str, held: tuple[Resource | None, ...]
    ) -> Span:
        """It takes a connection, locks a key of each data set that it writes, and commits once."""
        copies = self._layout[DATABASE]
        store, trip = (DATABASE, 2 * self._link) if copies else (host, 0.0)
        reads = sum(n for s, n in weighted([step]) if s.action == "read" and s.subject not in step.locked)
        self.keys_per_transaction = max(self.keys_per_transaction, reads + len(step.locked))
        path.in_transaction = True
        span = self._steps(path, step.branches[0], host, module, held, moves=False)
        path.in_transaction = False
        if step.locked:
            span.pause(trip + self._commit)
        for name in reversed(step.locked):
            self._hold(path.rate, Resource(store, "lock", name) if name in step.updated else None, span)
            span.pause(trip)
        return self._hold(path.rate, self._limited("pool", host, module), span)

    @property
    def _commit(self) -> float:
        return 2 * (self._flush + self._link) if self._layout[DATABASE] > 1 else self._flush

    def _joined(self, path: Path, step: Step, branches: Sequence[Span], chances: Sequence[float]) -> Span:
        """Branches that run at once.  The queues of each count as far as it may be the last to end."""
        joined, longest = Span(), sample_of((step,), chances, self._draws)
        total = sum(branch.mean for branch in branches) or 1.0
        overhead = sum(branch.overhead * branch.mean for branch in branches) / total
        for branch in branches:
            joined.extend(branch, min(1.0, (longest.mean + overhead) / total))
        joined.mean, joined.variance, joined.overhead = longest.mean + overhead, longest.variance, overhead
        for cores in joined.spread:
            seconds = [branch.uses[cores] for branch in branches if cores in branch.uses]
            if len(seconds) > 1 and sum(seconds) > joined.mean:
                path.forks.append(Fork(cores.tier, len(seconds), sum(seconds) - joined.mean))
                self.together[cores.tier] += path.rate * sum(seconds) * (sum(seconds) / joined.mean - 1)
            joined.spread[cores] = longest.variance * (joined.uses[cores] / (joined.mean or 1.0)) ** 2
        return joined

    def _query(self, path: Path, step: Step, host: Tier, module: str) -> Span:
        application, site, rate = self._application, host.region, path.rate
        data, call, cache = application.data[step.subject], application.overheads.call, Tier("cache", site)
        stale = path.kind.stale if step.action == "read" and not path.in_transaction else 0.0
        if site in self.caches:
            stale = min(stale, self.caches[site][0])
        size = query_bytes(application, path.kind, step)
        reads = (
            0.0 if self._at_edge(path.kind) else application.rate * self.cached.get((site, step.subject), 0)
        )
        empty = 1 / self._layout[cache] if reads and self._layout.cold else 0.0
        misses = 0.0
        for share, age in (1 - empty, stale), (empty, min(stale, COLD)):
            if share:
                misses += share * (share_of_first_shard(data, 1, reads * age) if reads * age else 1.0)
                name = "" if step.is_insert else step.subject
                queries = Queries("stale" if stale else "current", site if stale else "", name, reads * age)
                self.queries[queries].add(rate * share, step.mean + self._pooling, _variance(step))
                self.queries[queries].network += rate * share * size
        span = self._overhead(rate, host, module, call)
        if reads and stale:
            span.extend(self._overhead(rate, cache, "", call * (1 + misses)))
            span.extend(self._overhead(rate * misses, host, module, call), misses)
            span.pause(2 * self._link)
            path.visits[cache] = None
            self.work[Resource(cache)].network += rate * size
            self.refill[site] += rate * misses / self._layout[cache] * stale * step.mean
        query = self._at_database(path, step, host, rate * misses)
        pool = None if path.in_transaction else self._limited("pool", host, module)
        span.extend(self._hold(rate * misses, pool, query), misses)
        path.chances.append(misses)
        return span

    def _at_database(self, path: Path, step: Step, host: Tier, rate: float) -> Span:
        application, copies, store = self._application, self._layout[DATABASE], host
        if copies:
            is_stale = step.action == "read" and path.kind.stale and not path.in_transaction
            store = Tier("replica", host.region) if is_stale else DATABASE
            path.visits |= dict.fromkeys([store] if host.region else [store, DATABASE])
        span = self._compute(rate, store, "", step.mean + self._pooling, _variance(step))
        span.overhead = self._pooling
        if step.action == "write":
            replay = Queries("replay", "", "" if step.is_insert else step.subject, 0.0)
            self.queries[replay].add(rate, step.mean * application.overheads.replay)
            self.queries[replay].network += rate * query_bytes(application, path.kind, step)
            if not path.in_transaction:
                span.pause(self._commit)
                self._hold(rate, None if step.is_insert else Resource(store, "lock", step.subject), span)
        if application.data[step.subject].size and not step.is_insert:  # a row is found before it is locked
            span.uses[Resource(store, "seek", step.subject)] += 1
        span.pause(2 * self._link * bool(copies))
        if store == DATABASE and host.region:
            span.pause(distance(host.region, self._layout.regions[0]))
        return span


def _variance(step: Step) -> float:
    return step.mean**2 * Durations(step.mean, step.distribution).variability
