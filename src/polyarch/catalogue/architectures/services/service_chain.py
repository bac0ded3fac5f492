"""A chain of services: each does its part of a request, and calls the next one for the rest.

The smallest system that shows the cost of splitting: the same work (job ``compute``) is divided into n equal
parts, in n services that are separate processes, or all in one process (``together``: the *monolith*, divided
in the same way, with local calls).  Without queueing, a request takes the time of all its work, plus two
messages for each remote service (law SV-07).

What is the problem with this?  The latencies of the links add up, and processors must encode, send and decode
each message: on one machine the chain has a lower capacity than the monolith, and the smaller the parts, the
lower it is (law SV-06).  A chain works only while all of its services work: if each is available with
probability a, n of them are with a^n (law QU-12).  On separate machines n services do have n times the cores;
but so have n copies of the monolith behind a switch, without the messages.
"""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.traffic.servers import METRICS, PendingRequest, Server, figures
from polyarch.core import Architecture, Failure, Http, Over, System, Tradeoff, Verdict, parameter, rpc
from polyarch.core.relay import relaying
from polyarch.jobs.compute import Compute, ComputeJob


class ChainedService(Server):
    """Does one of n equal parts of each request, and calls the next services for the others."""

    services: tuple[str, ...]
    """The addresses of all services, in order."""
    patience: float
    """Timeout for the services behind this one, in seconds."""

    async def start(self) -> None:
        await super().start()
        place = self.services.index(self.address)
        self.behind = self.services[place + 1 : place + 2]

    def accept(self, request: PendingRequest) -> None:
        self.spawn(self.run(request))

    async def run(self, request: PendingRequest) -> None:
        """Handle a client's request, at the first service."""
        n = len(self.services)
        try:
            await self.part(request.work / n, request.blocking / n)
        except Failure as failure:
            request.done.fail(failure)
        else:
            request.done.set(None)

    @rpc
    async def part(self, work: float, blocking: float) -> None:
        """Do this service's part of a request, then call the others for theirs."""
        if work:
            await self.work(work)
        if blocking:
            await self.sleep(blocking)
        for service in self.behind:
            await self.at(service, ChainedService, timeout=self.patience).part(work, blocking)


class ChainClient(relaying(Compute)):  # type: ignore[misc]
    """Calls the first service over HTTP."""

    first: str
    patience: float

    async def start(self) -> None:
        self.behind = Over(Compute, self.at(self.first, Http, timeout=self.patience))


class ServiceChain(Architecture):
    """The same work divided among n services that call one another: in separate processes, or in one."""

    name = "service_chain"
    source = "Newman, Building Microservices, 2nd ed., chapter 1; Blinowski et al., IEEE Access 10, 2022"
    jobs = (ComputeJob,)
    claims = ("each service is a single point of failure",)
    metrics = METRICS
    scales = "services"
    tradeoff = Tradeoff(
        wins="saturation throughput", pays="latency p50", against="service_chain:together=true",
        kill="service-2", events=("notices that service-2 is gone", "failed"), service="stops",
        aftermath="Every request passes through every service, so all requests fail until {dead} is "
        "revived.",
    )  # fmt: skip

    services: int = parameter(5, "services that a request passes through", least=1, most=1000)
    together: bool = parameter(False, "whether all run in one process: a monolith")
    patience: float = parameter(10.0, "each service's timeout for those behind it", least=0, unit="s")
    cores: int = parameter(1, "cores per process (sim only)", least=1)

    def build(self, system: System) -> None:
        names = system.addresses("service", self.services)
        service = ChainedService(services=names, patience=self.patience)
        each = self.services if self.together else 1
        system.role("service", service, count=self.services, cores=self.cores, together=each)
        system.clients(ChainClient(first=names[0], patience=self.patience))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, ("service-0",))
