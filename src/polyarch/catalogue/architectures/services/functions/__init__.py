"""Functions: code that is loaded, started and stopped on demand ("serverless").

The provider runs the servers.  A *gateway* gives each request to a process that runs the function's code: to
an idle one if possible; otherwise it starts one, and the request waits (a *cold start*).  A process is kept
for a while after its last request, in case another one arrives.  Then it is stopped: without requests nothing
runs.

        request ──▶ idle process? ──yes──▶ use the one that was used last, so that others can expire
                         │ no
                         ▼
                 fewer than ``most``? ──yes──▶ start one ──▶ the first of them that is free takes the request
                         │ no
                         ▼
                 wait for one; refuse if too many wait

Customers pay for the time in which the code starts or has a request, in milliseconds, times its memory limit
(GB-seconds).  The provider pays for idle processes.

*Control flow.*  A request may need several functions (``steps``).  Who calls them?  The client (``client``).
Or a function that calls the others and waits (``function``): then you pay twice, for the one that works and
for the one that waits.  Or the gateway forwards the request from one to the next (``chain``).

What do I pay for not running servers?  The first request after a pause waits for a start, and so does every
request that arrives while all processes are busy.  A second of a function costs more than a second of a
server, so above a certain rate a server is cheaper, although it is sometimes idle.  And data in memory is not
available to the next request.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.catalogue.architectures.services.functions.deployment import OnDemand
from polyarch.catalogue.architectures.services.functions.gateway import Gateway
from polyarch.catalogue.architectures.services.functions.handlers import LambdaFunction
from polyarch.catalogue.architectures.services.functions.shop import ShopFunctions
from polyarch.catalogue.blocks.traffic.servers import ComputeClient, Computing
from polyarch.catalogue.components.declared import LambdaHandler
from polyarch.core import Http, Over, Refused, System, Tradeoff, Web, parameter
from polyarch.jobs.compute import Compute, ComputeJob, Seconds

Flow = Literal["client", "function", "chain"]


class Function(Computing, Web):
    """The code of the job ``compute``, as a function."""

    title = "A function that computes"

    async def serve(self, work: Seconds, blocking: Seconds, client: int) -> None:
        if work:
            await self.work(work)
        if blocking:
            await self.sleep(blocking)


class Caller(Computing):
    """Calls functions to do the work: ``calls`` times in sequence, each with 1/``parts`` of it."""

    functions: Http
    calls: int = 1
    parts: int = 1
    own: float = 0.0
    """Core seconds of its own work."""

    async def start(self) -> None:
        self.function = Over(Compute, self.functions)

    async def serve(self, work: Seconds, blocking: Seconds, client: int) -> None:
        if self.own:
            await self.work(self.own)
        for step in range(self.calls):
            await self.function.increment(step, work / self.parts, blocking / self.parts, client)


class Orchestrator(Caller, Web):
    """A function that calls others and waits for them."""

    title = "A function that calls others"


class Functions(OnDemand):
    """Code that a gateway loads, starts and stops on demand."""

    jobs = (ComputeJob,)
    variants = (ShopFunctions,)
    claims = (
        "without requests nothing runs",
        "a function is no single point of failure: others are started",
        "the gateway is a single point of failure",
    )
    tradeoff = Tradeoff(
        wins="cost_ratio", pays="cold_share", scene={"keep": 2, "rate": 1}, measured={"duration": 200},
        kill="gateway-0",
        events=("notices that the gateway is gone", "failed"), service="stops",
        aftermath="Every request passes through the gateway, which also starts the functions. All requests "
        "fail until it is revived.",
    )  # fmt: skip

    steps: int = parameter(1, "functions that a request needs, one after another", least=1, most=100)
    flow: Flow = parameter("client", "how functions are called: by the client, by a function, or in a chain")
    handler: str = parameter(
        "", "an AWS Lambda handler to run, such as app.handler; empty: Polyarch's own function"
    )

    @property
    def only_live(self) -> str:
        return "a Lambda handler is a real program" if self.handler else ""

    @property
    def gateways(self) -> tuple[str, ...]:
        return ("gateway-0", "entrance-0") if self.flow == "function" else ("gateway-0",)

    def unsupported(self, job: type) -> str | None:
        return super().unsupported(job) or (LambdaHandler(self.handler).trouble() if self.handler else None)

    def build(self, system: System) -> None:
        handler = LambdaHandler(self.handler, memory=self.memory)
        code: Http = LambdaFunction(program=handler, limit=self.limit) if self.handler else Function()
        forked = self.start == "fork" or bool(
            self.handler
        )  # a handler is loaded by its own process in any case
        chained = self.flow == "chain"
        functions = self.deploy(system, code, forked=forked, steps=self.steps if chained else 1)
        if self.flow == "function":
            calls = Orchestrator(functions=functions, calls=self.steps, parts=self.steps)
            front = self.deploy(system, calls, name="orchestrator", gateway="entrance", forked=forked)
            system.clients(ComputeClient(front=front))
        elif self.steps == 1:
            system.clients(ComputeClient(front=functions))
        else:
            system.clients(Caller(functions=functions, calls=1 if chained else self.steps, parts=self.steps))

    async def ready(self, x: Any) -> None:
        """Wait until the code can be loaded, and the permanent processes are running."""
        if self.handler and (trouble := await x.at("gateway-0", Gateway, timeout=60.0).try_out()):
            raise Refused(trouble)
        await super().ready(x)
