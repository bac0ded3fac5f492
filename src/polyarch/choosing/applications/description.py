"""A described application, with its defaults.  All times are in seconds, and sizes in bytes."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from typing import Literal

from msgspec.structs import replace

from polyarch.core import Record
from polyarch.jobs.workload.durations import Distribution
from polyarch.runtimes.sim.costs import WorkCosts, default_costs

YEAR = 365.25 * 86_400
SIZES = (2, 4, 8, 16, 32, 64)
"""The cores of the machines on offer, unless a description names its own."""
GBIT = 1e9 / 8
LONG = 60.0
"""Work that takes so many seconds outlasts the usual timeouts of proxies, and belongs behind a queue."""
PER_CORE = ("price", "memory", "network", "iops")
"""The fields of a machine that grow with its cores."""
_CONNECTION_MEMORY, _MOST_CONNECTIONS = 9_531_392, 5000
"""From these, Amazon RDS computes its default for PostgreSQL's ``max_connections``."""
_GROUPS = ("parallel", "repeat", "transaction")
_ROUND_TRIP = 0.05
"""What a timeout allows for the calls and flushes of each repetition: over ten times their usual time."""
_MOST_CROSSINGS = 10
"""Later queries from another region each take a round trip, so more than this many would take seconds."""


class Step(Record, frozen=True):
    """One thing that a request does."""

    action: Literal[
        "compute", "read", "write", "wait", "parallel", "repeat", "transaction", "get", "put", "push",
        "call", "acquire", "release",
    ]  # fmt: skip
    """``get`` and ``put`` use an object store.  The last three occur only in a measured system."""
    subject: str
    """The module that computes or is called, the data that is read or written, or a semaphore."""
    mean: float
    distribution: Distribution = "exponential"
    branches: tuple[tuple[Step, ...], ...] = ()
    """What a parallel step starts at once, and waits for; for a call, what the callee does.  A repeat and a
    transaction have one branch."""
    times: float = 1.0
    """How often a repeat runs its branch; a fraction is the probability of one more run."""
    size: float = 0.0
    """Of a pushed message."""
    receivers: float = 0.0
    """The open connections that get a pushed message."""
    is_insert: bool = False
    """Whether a write adds a row at the end of its table, where it meets no lock and reads no old page."""

    @property
    def locked(self) -> list[str]:
        """The data that a transaction writes.  It locks them in this order, which prevents deadlocks."""
        return sorted({step.subject for step in leaves([self]) if step.action == "write"})

    @property
    def updated(self) -> set[str]:
        """The part of ``locked`` in which it changes existing rows, for which others may have to wait."""
        return {step.subject for step in leaves([self]) if step.action == "write" and not step.is_insert}


def repeated(times: float, *steps: Step) -> Step:
    """``N x STEP``"""
    return Step("repeat", "", 0.0, branches=(steps,), times=times)


def weighted(steps: Iterable[Step], times: float = 1.0) -> Iterator[tuple[Step, float]]:
    """Each step, including groups and their content, with the mean number of its runs."""
    for step in steps:
        yield step, times
        for branch in step.branches:
            yield from weighted(branch, times * step.times)


def leaves(steps: Iterable[Step]) -> Iterator[Step]:
    """The steps, with those of their branches in place of groups."""
    for step in steps:
        if step.action not in _GROUPS:
            yield step
        for branch in step.branches:
            yield from leaves(branch)


def usual_time(steps: Iterable[Step]) -> float:
    """The seconds that the steps take on idle machines if each takes its mean time."""
    return sum(step.times * max(map(usual_time, step.branches), default=step.mean) for step in steps)


def first_module(steps: Iterable[Step], otherwise: str) -> str:
    """The first module that computes, preferring steps that every request takes."""
    modules = [(times < 1, step.subject) for step, times in weighted(steps) if step.action == "compute"]
    return min(modules, key=lambda pair: pair[0])[1] if modules else otherwise


class RequestKind(Record, frozen=True):
    """A kind of request."""

    name: str
    share: float
    """Its fraction of all requests."""
    steps: tuple[Step, ...]
    later: tuple[Step, ...] = ()
    """The steps that follow the answer."""
    stale: float = 0.0
    """How old the data that it reads may be."""
    size: float | None = None
    """Of its response."""
    upload: float = 0.0
    """The size of the request itself."""

    @property
    def runs(self) -> list[tuple[Step, float]]:
        """Each of ``all_steps``, with the mean number of its runs."""
        return [pair for pair in weighted((*self.steps, *self.later)) if pair[0].action not in _GROUPS]

    @property
    def all_steps(self) -> Iterator[Step]:
        """What it does, before and after its answer."""
        return leaves((*self.steps, *self.later))

    @property
    def suits_edge(self) -> bool:
        """Whether an edge server may answer it with an earlier response."""
        has_effects = self.later or self.does("write", "put", "transaction", "push")
        return bool(self.stale and self.size and not has_effects)

    def does(self, *actions: str) -> bool:
        """Whether it has such a step, before or after its answer."""
        return any(step.action in actions for step, _ in weighted((*self.steps, *self.later)))

    @property
    def needs_primary(self) -> bool:
        """Whether it writes, or reads data that must be current."""
        return self.does("write", "transaction") or (not self.stale and self.does("read"))

    @property
    def needs_home(self) -> bool:
        """Whether only the home region can serve it, which has the primary and the object store."""
        if self.does("get", "put", "transaction"):
            return True
        at_primary = ("write",) if self.stale else ("write", "read")
        if any(step.action in at_primary for step in leaves(self.steps)):
            return True
        return (
            sum(times for step, times in weighted(self.later) if step.action in at_primary) > _MOST_CROSSINGS
        )

    @property
    def leaves_work(self) -> bool:
        """Whether its answer confirms work that is not done yet.  A push ends with its connections anyway."""
        return any(step.action != "push" for step in leaves(self.later))

    @property
    def sent(self) -> float:
        """The bytes that users get: its response, and the messages that it pushes."""
        return (self.size or 0.0) + sum(times * step.receivers * step.size for step, times in self.runs)

    @property
    def entry(self) -> str:
        """The module that receives it."""
        return first_module(self.steps, self.name)


class Data(Record, frozen=True):
    """A table or collection."""

    keys: int = 100_000
    skew: float = 0.0
    """The exponent of Zipf's law; with 0 all keys are equally popular."""
    size: float | None = None
    store: Literal["database", "objects"] | None = None
    """Where it must be kept, or None if that is to be chosen."""


class Connections(Record, frozen=True):
    """Connections that users keep open between their requests, such as WebSockets."""

    open: int = 0
    memory: float = 50e3
    """For each of them, and for each request in progress; an assumption for socket and TLS buffers."""


class Module(Record, frozen=True):
    """A module's own limits on each machine; with 0 it shares those of the machine."""

    workers: int = 0
    pool: int = 0
    event_loop: bool = False
    """Whether each computation keeps its core until it is done."""
    cores: float = 0.0
    """The most cores that it can use, as with an interpreter's global lock; 0 if it can use all."""


class Semaphore(Record, frozen=True):
    """Places that requests hold from one step to another, such as a lock or the connections of a pool."""

    slots: int
    is_shared: bool = False
    """Whether all processes of its module use the same places, as with a lock in a database."""


class Prices(Record, frozen=True):
    """Per GB.  The defaults are AWS's for Virginia; ``docs/choose/description.md`` has sources."""

    storage: float = 0.08
    """For a month (EBS gp3)."""
    traffic: float = 0.09
    """From a region to the internet."""
    cdn: float = 0.085
    """From an edge server to the internet (CloudFront)."""
    cdn_requests: float = 0.75
    """Per million requests to edge servers."""
    cdn_fetch: float = 0.0
    """From a region to an edge server, which is free if both have the same provider."""
    objects: float = 0.023
    """For a month in an object store (S3 Standard)."""
    object_reads: float = 0.4
    """Per million requests, as is the next."""
    object_writes: float = 5.0
    function_time: float = 0.0000166667
    """For a second of a function's memory (Lambda on x86)."""
    invocations: float = 0.2
    """Per million runs of a function."""
    gateway: float = 1.0
    """Per million requests to functions (API Gateway's HTTP APIs)."""


class Machine(Record, frozen=True):
    """The machines on offer.  Their price, memory and network are in proportion to their cores."""

    cores: int = 2
    price: float = 35.0
    """Per month, with ``cores``; that of other sizes is in proportion."""
    fails: float = 4 / YEAR
    """Failures per second of uptime."""
    repair: float = 1800.0
    failover: float = 5.0
    """The time until the others treat a silent machine as lost."""
    busy: float = 0.9
    """The utilisation that no machine may reach."""
    workers: int = 0
    """The maximum number of concurrent requests.  Here and in ``pool``, 0 means unlimited."""
    pool: int = 0
    """The most connections to the database."""
    disk: float = 16e12
    """The most data on a machine of any size; an assumption for one large volume."""
    other_cores: tuple[int, ...] = ()
    memory: float = 8e9
    """With ``cores``.  This default and the next are those of AWS's m5.large."""
    network: float = 0.75 * GBIT
    """Bytes per second that it can sustain, with ``cores``."""
    iops: float = 3000.0
    """Random disk reads per second, with ``cores``.  The default is the baseline of AWS's gp3 volumes."""
    seek: float = 0.0005
    """The time of one such read; an assumption for an SSD on the network."""
    max_connections: int = 0
    """That a database of any size accepts; with 0 they follow from its memory."""
    boot: float = 180.0
    """The time until a new server takes requests; an assumption for a virtual machine."""
    autoscale: int = 1
    """With 0, the servers of the peak are paid for all month."""

    @property
    def sizes(self) -> list[int]:
        """The cores of each size, the smallest first."""
        return sorted({self.cores, *self.other_cores})

    def with_sizes(self, first: int, *others: int) -> Machine:
        """Other sizes, at the same price per core."""
        scaled = {name: getattr(self, name) * first / self.cores for name in PER_CORE}
        return replace(self, cores=first, other_cores=others, **scaled)

    def memory_of(self, cores: int) -> float:
        """The memory of a machine of this size."""
        return self.memory * cores / self.cores

    def network_of(self, cores: int) -> float:
        """The bytes per second of a machine of this size."""
        return self.network * cores / self.cores

    def iops_of(self, cores: int) -> float:
        """The disk reads per second of a machine of this size."""
        return self.iops * cores / self.cores

    def connections_of(self, cores: int) -> int:
        """The connections that a database of this size accepts."""
        by_memory = math.ceil(self.memory_of(cores) / _CONNECTION_MEMORY)
        return self.max_connections or min(_MOST_CONNECTIONS, by_memory)

    @property
    def down(self) -> float:
        """The fraction of the time for which it is under repair."""
        return self.fails * self.repair / (1 + self.fails * self.repair)


class Overheads(Record, frozen=True):
    """The processor time that an architecture adds to the steps."""

    request: float = default_costs().request
    """For an HTTP request, at each switch and server that handles it."""
    call: float = default_costs().query
    """For a call to a database, a cache, a queue or a service, at the caller; a cache needs as much."""
    replay: float = 0.5
    """The fraction of a write's time that each further copy needs to apply it; an assumption."""
    push: float = 10e-6
    """For each receiver of a pushed message, at its server and its switch; an assumption for one send."""
    pooler: float = 30e-6
    """For a query that passes a pooler, on the database's machine; an assumption."""
    outbox: float = 100e-6
    """For the database to insert a row of the outbox, and again to delete it; an assumption."""


class Provider(Record, frozen=True):
    """The platform that runs functions.  The defaults are assumptions."""

    start: float = 0.4
    keep: float = 600.0
    """How long an idle instance is kept."""
    availability: float = 0.9995
    markup: float | None = None
    """The price of a running function relative to that of a core, in place of ``Prices.function_time``."""
    fee: float | None = None
    """The price of a request as time of a core, in place of ``Prices.invocations`` and ``gateway``."""
    limit: float = 900.0
    """The longest run.  This default and that of ``payload`` are quotas of AWS Lambda."""
    gateway_timeout: float = 30.0
    """The longest time until an answer; the quota of API Gateway's HTTP APIs, whose price is the default."""
    payload: float = 6e6
    """The largest request or response."""
    memory: float = 1769e6
    """Of an instance.  With this much, Lambda gives it the whole core that the steps' times assume."""


class Growth(Record, frozen=True):
    """``load`` and ``data`` grow exponentially: each is the logarithm of its factor in a second."""

    load: float = 0.0
    data: float = 0.0
    added: float = 0.0
    """The bytes that all data together gains in a second."""

    @property
    def is_stated(self) -> bool:
        """Whether anything grows."""
        return bool(self.load or self.data or self.added)


class Application(Record, frozen=True, kw_only=True):
    """The content of a description."""

    name: str
    rate: float
    requests: tuple[RequestKind, ...]
    users: dict[str, float]
    """The fraction in each region.  The region without a name is wherever the servers are."""
    regions: tuple[str, ...]
    """The regions in which machines may stand."""
    data: dict[str, Data] = {}
    machine: Machine = Machine()
    overheads: Overheads = Overheads()
    functions: Provider = Provider()
    expect: tuple[str, ...] = ()
    defaults: dict[str, str] = {}
    """What the file leaves out, such as ``machine.cores``, with the value that is used."""
    load_factor: float = 1.0
    """The average rate as a fraction of ``rate``, which is the peak."""
    zones: int = 1
    modules: dict[str, Module] = {}
    prices: Prices = Prices()
    responses: dict[str, Data] = {}
    """For each kind of request that suits an edge server, its different responses."""
    semaphores: dict[str, Semaphore] = {}
    peak: float | None = None
    """How long ``rate`` lasts before the average follows, or None if it never ends."""
    connections: Connections = Connections()
    objects: dict[str, Data] = {}
    """The data in an object store; ``data`` has only that of the database."""
    currency: str = "USD"
    survive: bool = False
    """Whether the targets must hold after the loss of any one machine."""
    ramp: float | None = None
    """How long the load takes to rise to ``rate``, if that is stated."""
    growth: Growth = Growth()

    @property
    def stored(self) -> float:
        """The size of one copy of the data, as far as it is known."""
        return sum(data.size or 0.0 for data in self.data.values())

    def limit(self, name: str, module: str) -> tuple[str, int]:
        """Whose ``workers`` or ``pool`` a module uses (empty for the machine's), and how many there are."""
        own = getattr(self.modules.get(module), name, 0)
        return (module, own) if own else ("", getattr(self.machine, name))

    def is_event_loop(self, module: str) -> bool:
        """Whether a module's computations take turns instead of sharing the cores."""
        return module in self.modules and self.modules[module].event_loop

    def most_cores(self, module: str) -> float:
        """The cores that a module can use on one machine; 0 if it can use all."""
        return self.modules[module].cores if module in self.modules else 0.0

    @property
    def timeout(self) -> float:
        """The time after which a call has failed; chance alone practically never makes one that slow."""
        queues = self.machine.workers or any(
            module.workers or module.cores for module in self.modules.values()
        )

        def longest(step: Step) -> float:
            alone = step.mean * (100 if step.distribution == "hyperexponential" else 20)
            inner = sum(longest(one) for branch in step.branches for one in branch)
            if step.action == "repeat":
                return max(1.0, step.times) * (inner + _ROUND_TRIP)
            if step.action == "transaction":
                return max(inner, _longest_query(step))
            return inner + (alone if step.action in ("wait", "get", "put") and not queues else 10 * alone)

        steps = (steps for kind in self.requests for steps in (kind.steps, kind.later))
        return max(2.0, *(sum(map(longest, some)) for some in steps))

    @property
    def query_timeout(self) -> float:
        """The same for one query.  It is shorter, so that a silent database soon frees the connections."""
        steps = (step for kind in self.requests for step, _ in weighted((*kind.steps, *kind.later)))
        return max([2.0, *(_longest_query(s) for s in steps if s.action in ("read", "write", "transaction"))])

    def with_costs(self, costs: WorkCosts) -> Application:
        """The same application, with these costs for the overheads that its file leaves out."""
        both = {"request": costs.request, "call": costs.query}
        used = {name: cost for name, cost in both.items() if f"overheads.{name}" in self.defaults}
        shown = {f"overheads.{name}": f"{1e6 * cost:g}us" for name, cost in used.items()}
        return replace(self, overheads=replace(self.overheads, **used), defaults=self.defaults | shown)

    def slowed(self, factor: float) -> Application:
        """The same application, with the time of every step multiplied."""
        return self.with_steps(lambda step: replace(step, mean=step.mean * factor))

    def with_steps(self, change: Callable[[Step], Step]) -> Application:
        """The same application, with a change to every step, also within branches."""

        def changed(steps: tuple[Step, ...]) -> tuple[Step, ...]:
            return tuple(change(replace(step, branches=tuple(map(changed, step.branches)))) for step in steps)

        kinds = (replace(k, steps=changed(k.steps), later=changed(k.later)) for k in self.requests)
        return replace(self, requests=tuple(kinds))


def _longest_query(query: Step) -> float:
    """Of a query or a transaction, including its wait for a lock."""
    return sum(
        max(1.0, times) * step.mean * (1000 if step.distribution == "hyperexponential" else 200)
        for step, times in weighted([query])
    )
