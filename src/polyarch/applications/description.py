"""A described application, with its defaults.  All times are in seconds."""

from __future__ import annotations

from typing import Literal

from msgspec.structs import replace

from polyarch.core import Record
from polyarch.jobs.workload.durations import Distribution
from polyarch.runtimes.sim.costs import WorkCosts, default_costs

YEAR = 365.25 * 86_400


class Step(Record, frozen=True):
    """One thing that a request does."""

    action: Literal["compute", "read", "write", "wait"]
    subject: str
    """The module that computes, or the data that is read or written."""
    mean: float
    distribution: Distribution = "exponential"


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

    def does(self, *actions: str) -> bool:
        """Whether it has such a step, before or after its answer."""
        return any(step.action in actions for step in (*self.steps, *self.later))

    @property
    def needs_primary(self) -> bool:
        """Whether it writes, or reads data that must be current."""
        return self.does("write") or (self.does("read") and not self.stale)

    @property
    def entry(self) -> str:
        """The module that receives it."""
        return next((step.subject for step in self.steps if step.action == "compute"), self.name)


class Data(Record, frozen=True):
    """A table or collection."""

    keys: int = 100_000
    skew: float = 0.0
    """The exponent of Zipf's law; with 0 all keys are equally popular."""


class Machine(Record, frozen=True):
    """The one kind of machine that all roles use."""

    cores: int = 2
    price: float = 35.0
    """Per month."""
    fails: float = 4 / YEAR
    """Failures per second of uptime."""
    repair: float = 1800.0
    failover: float = 5.0
    """The time until the others treat a silent machine as lost."""
    busy: float = 0.9
    """The utilisation that no machine may reach."""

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


class Provider(Record, frozen=True):
    """The platform that runs functions.  The defaults are assumptions."""

    start: float = 0.4
    keep: float = 600.0
    """How long an idle instance is kept."""
    availability: float = 0.9995
    markup: float = 2.15
    """The price of a running function, relative to that of a core (``jobs.pay_per_use.PRICE``)."""
    fee: float = 0.015
    """The price of an invocation, as time of a core."""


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

    @property
    def timeout(self) -> float:
        """The time after which a call has failed; chance alone practically never makes one that slow."""
        steps = (steps for kind in self.requests for steps in (kind.steps, kind.later))
        factor = {"hyperexponential": 100}
        return max(2.0, *(sum(factor.get(s.distribution, 20) * s.mean for s in some) for some in steps))

    def with_costs(self, costs: WorkCosts) -> Application:
        """The same application, with these costs for the overheads that its file leaves out."""
        both = {"request": costs.request, "call": costs.query}
        used = {name: cost for name, cost in both.items() if f"overheads.{name}" in self.defaults}
        shown = {f"overheads.{name}": f"{1e6 * cost:g}us" for name, cost in used.items()}
        return replace(self, overheads=replace(self.overheads, **used), defaults=self.defaults | shown)

    def slowed(self, factor: float) -> Application:
        """The same application, with the time of every step multiplied."""

        def scaled(steps: tuple[Step, ...]) -> tuple[Step, ...]:
            return tuple(replace(step, mean=step.mean * factor) for step in steps)

        kinds = (replace(kind, steps=scaled(kind.steps), later=scaled(kind.later)) for kind in self.requests)
        return replace(self, requests=tuple(kinds))
