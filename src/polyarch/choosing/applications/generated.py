"""The job and the architectures of a described application.

Commands read a job's name and rate from its class, so each description gets subclasses of its own.  Other
processes cannot import these; they create the base class with the description (``generated_from``).
"""

from __future__ import annotations

import functools
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

import msgspec
from msgspec.structs import replace

from polyarch.choosing.applications.autoscalers import autoscalers, read_scaling
from polyarch.choosing.applications.building import Builder
from polyarch.choosing.applications.description import Application
from polyarch.choosing.applications.layout import DATABASE, MONITOR, STYLES, Layout, Tier
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.planner import Planner
from polyarch.choosing.applications.model.queues import queues_of
from polyarch.choosing.applications.model.simplicity import simplest, unsharded
from polyarch.choosing.applications.model.sizes import MOST_SHARDS, Sizes
from polyarch.choosing.applications.model.storage import objects_option, with_stores
from polyarch.choosing.applications.nodes.fronts import ProviderGateway, Requests
from polyarch.choosing.applications.nodes.stores import ReplicatedDatabase
from polyarch.choosing.applications.payloads import files
from polyarch.core import (
    Architecture,
    Done,
    Job,
    Operation,
    Random,
    System,
    Verdict,
    Visit,
    parameter,
    settle,
)
from polyarch.experiment.results.choice import Autoscaler
from polyarch.jobs.workload.popularity import Popularity
from polyarch.runtimes.sim.costs import WorkCosts

OTHER_PROFILE = "the --profile of one system does not apply to a description: run polyarch calibrate alone"


class DescribedJob(Job):
    """The requests of a described application."""

    port = Requests
    independent_visits = True
    application: Application
    candidates: ClassVar[dict[str, type[Candidate]]]
    """The architectures that offer it."""

    def __init__(self, description: str = "") -> None:
        if description:
            vars(self).update(_attributes(description))

    def visits(self, random: Random) -> Iterator[Visit]:
        kinds, users = self.application.requests, self.application.users
        visits = [(Operation("ask", (kind.name, region), kind.name),) for kind in kinds for region in users]
        popularity = Popularity.of(kind.share * share for kind in kinds for share in users.values())
        while True:
            yield visits[popularity.draw(random)]

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        return []  # a description says how long steps take, but not what they return


class Deployed(Architecture):
    """A described application in a given layout."""

    jobs: ClassVar[tuple[type, ...]] = (DescribedJob,)

    def __init__(
        self,
        model: Model,
        layout: Layout,
        cached_rate: float,
        background: Mapping[Tier, float] = {},
        whole: tuple[Model, Layout] | None = None,
    ) -> None:
        """``cached_rate``: the rate on which the hit ratio of caches depends.  ``whole``: the system that it
        is a part of, on which the disk reads depend."""
        self._whole = whole
        self._model, self.layout, self.cached_rate, self._background = model, layout, cached_rate, background

    def build(self, system: System) -> None:
        Builder(system, self._model, self.layout, self._background, self.cached_rate, self._whole).build()

    @property
    def arithmetic(self) -> Model:
        """The model by which it was sized."""
        return self._model

    @property
    def autoscalers(self) -> dict[str, Autoscaler]:
        """The autoscalers, by role.  A run keeps all machines, so only an export has them."""
        return autoscalers(self._model, self.layout)

    @property
    def takeover(self) -> float:
        spare = len(self.layout.regions) > 1 or any(
            count > 1 or tier.kind in ("cache", "replica") for tier, count in self.layout.sizes
        )
        return 1.5 * self._model.application.machine.failover * spare

    def outage_share(self, role: str, rate: float) -> float:
        """The part of a rate that shows what the loss of one of this role's machines does.  It is the whole
        rate if any machine could then be too busy, and otherwise enough for the rarest kind of request."""
        application = self._model.application
        model, layouts = Model(replace(application, rate=rate)), [self.layout]
        for tier, count in self.layout.sizes:
            if tier.name != role:
                continue
            if count > 1 or tier.kind == "cache":
                layouts.append(self.layout.resized({tier: count - 1}))
            elif len(self.layout.regions) > 1 or self.layout[Tier("replica")]:
                return 1.0  # other roles inherit its work
        if any(
            queue.busy >= application.machine.busy
            for one in layouts
            for queue in queues_of(model, one).values()
        ):
            return 1.0
        return min(1.0, max(100.0, 10 / min(kind.share for kind in application.requests)) / rate)

    def modelled(self, job: Any, profile: Any) -> tuple[Architecture, Any]:
        if profile is not None:
            raise ValueError(OTHER_PROFILE)
        return self, job

    async def ready(self, x: Any) -> None:
        layout = self.layout
        copies = [x.at(f"database-{i}", ReplicatedDatabase) for i in range(layout.total(DATABASE))]
        while layout[MONITOR] and not all(one is True for one in await settle(*(c.join() for c in copies))):
            x.lacking = "a copy of the database has no lease"
            await x.sleep(0.05)
        for site in self._model.demands(layout).running if layout.style == "functions" else ():
            await x.at(f"{Tier('gateway', site).name}-0", ProviderGateway).warm_up()


class Candidate(Deployed):
    """A generated architecture.  Sizes that are not given are computed for the description's rate."""

    generated_from: ClassVar[tuple[type, dict[str, str]]]

    servers: int = parameter(1, "machines that run the modules, or each service", least=1)
    switches: int = parameter(1, "load balancers in each region", least=1)
    copies: int = parameter(1, "a shard's primary and its synchronous standbys", least=1, most=3)
    shards: int = parameter(1, "partitions of the data", least=1, most=MOST_SHARDS)
    replicas: int = parameter(0, "read replicas of each shard in each region", least=0, most=100)
    caches: int = parameter(0, "caches in each region", least=0)
    consumers: int = parameter(0, "machines that take later steps from a queue", least=0)
    regions: str = parameter("", "regions with machines, the primary's first: frankfurt+dallas")
    sizes: str = parameter("", "the machines of single roles: server-dallas=2+cache=1")
    cores: int = parameter(2, "cores of each machine", least=1, most=1024)
    failover: float = parameter(5.0, "time until a silent machine counts as lost", least=1, unit="s")
    role_cores: str = parameter("", "the cores of single roles: server=8+database=4")
    edge: int = parameter(0, "1 puts a provider's edge servers in front", least=0, most=1)
    pooler: int = parameter(0, "1 runs a connection pooler beside the database", least=0, most=1)
    outbox: int = parameter(0, "1 records later steps in the database before the answer", least=0, most=1)
    objects: str = parameter("", "the data that moves to an object store: videos+photos, or none")
    scaling: str = parameter(
        "", "for an export, the fewest servers and their target in %: server=3@40, or none"
    )
    planned_rate: float = parameter(
        1.0, "the rate for which sizes and hit ratios are computed", least=1e-5, most=1e7, unit="/s"
    )

    def __init__(self, description: str = "", style: str = "", **values: Any) -> None:
        Architecture.__init__(self, **values)
        if not description:
            description, style = self.generated_from[1].values()
        given = tuple((name, getattr(self, name)) for name in values if name != "scaling")
        model, layout, parameters = _planned(description, style, given)
        vars(self).update(parameters)
        super().__init__(model, layout, model.application.rate)
        self._given, self._description = values, description
        self._stated = read_scaling(self.scaling, layout) if self.scaling else None

    @property
    def autoscalers(self) -> dict[str, Autoscaler]:
        return super().autoscalers if self._stated is None else self._stated

    def with_costs(self, costs: WorkCosts) -> Candidate:
        """The same candidate, sized for these costs."""
        application = msgspec.json.decode(self._description, type=Application).with_costs(costs)
        if application.overheads == self._model.application.overheads:
            return self
        return type(self)(msgspec.json.encode(application).decode(), self.layout.style, **self._given)


@functools.lru_cache(64)
def _planned(
    description: str, style: str, given: tuple[tuple[str, Any], ...]
) -> tuple[Model, Layout, dict[str, Any]]:
    """The layout for some parameters, and the values of all parameters."""
    application, fixed = msgspec.json.decode(description, type=Application), dict(given)
    machine = replace(application.machine, failover=fixed.get("failover", application.machine.failover))
    if "cores" in fixed:
        machine = machine.with_sizes(fixed["cores"])
    rate = fixed.get("planned_rate", application.rate)
    model = Model(replace(application, rate=rate, machine=machine))
    model = with_stores(model, fixed.get("objects", ""), survive=application.survive)
    if "servers" in fixed and any(name not in fixed for name in Sizes(model, style, {}).variable):
        # The other roles keep their sizes, so that runs with different numbers of servers can be compared.
        _, usual, others = _planned(description, style, tuple(one for one in given if one[0] != "servers"))
        servers = {tier: fixed["servers"] for tier in usual.counts if tier.kind == "server"}
        fixed = Sizes(model, style, others).parameters(usual.resized(servers)) | fixed
        model = model.changed(machine=machine.with_sizes(fixed.get("cores", machine.cores)))
    planner = Planner(model, style, fixed, survive=application.survive)
    enough = planner.propose()
    layout = simplest(planner, unsharded(planner, enough)) if enough else planner.closest()
    common = {
        "cores": model.application.machine.cores, "failover": machine.failover, "planned_rate": rate,
        "objects": objects_option(model),
    }  # fmt: skip
    return model, layout, common | planner.sizes.parameters(layout)


def _attributes(description: str) -> dict[str, Any]:
    application = msgspec.json.decode(description, type=Application)
    return {
        "application": application,
        "name": application.name,
        "rate": application.rate,
        "patience": 2 * (application.timeout + application.functions.start + 1),
        "kinds": tuple(kind.name for kind in application.requests),
    }


def job_for(application: Application) -> type[DescribedJob]:
    """The job of an application, with its ``candidates``."""
    return _job(msgspec.json.encode(application).decode())


@functools.lru_cache(64)
def _job(description: str) -> type[DescribedJob]:
    def subclass(base: type, arguments: dict[str, str], **attributes: Any) -> Any:
        origin = (base, {"description": description, **arguments})
        return type(base.__name__, (base,), {"__module__": __name__, "generated_from": origin, **attributes})

    job: type[DescribedJob] = subclass(DescribedJob, {}, candidates={}, **_attributes(description))
    application = job().application
    for style, summary in STYLES.items():
        variable = Sizes(Model(application), style, {}).variable
        if variable or style != "tiers":  # otherwise it is the same as one server
            kind = subclass(Candidate, {"style": style}, name=style, jobs=(job,), __doc__=summary)
            names = [*variable, "regions", "sizes", "cores", "role_cores", "failover", "planned_rate"]
            if "servers" in variable and application.load_factor < 1:
                names.append("scaling")
            if files(application):
                names.append("objects")
            kind.parameters = {name: Candidate.parameters[name] for name in names}
            job.candidates[style] = kind
    return job


def cheapest(job: type[DescribedJob]) -> type[Candidate]:
    """The architecture that arithmetic alone would choose."""
    survive = job().application.survive
    model = with_stores(Model(job().application), survive=survive)
    ranks, least = {}, math.inf
    for style in job.candidates:
        planner = Planner(model, style, {}, survive=survive)
        if layout := planner.propose(least):
            layout = unsharded(planner, layout)
            least = min(least, model.cost(layout))
        if layout := layout or (planner.closest() if planner.rejected else None):
            ranks[style] = planner.shortfall(layout), layout.shards > 1, model.cost(layout)
    return job.candidates[min(ranks, key=ranks.__getitem__)]
