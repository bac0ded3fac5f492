"""A finite-state machine: one thread, many requests, no waiting.

The server's loop takes the next *event*: a new request, or a result that a request was waiting for.  It
performs the next step of that request, records its progress, and goes on to the next event; it never blocks
(van Steen and Tanenbaum, table 3.1: parallelism, nonblocking system calls; Welsh, Culler and Brewer, "SEDA",
SOSP 2001, section 2.2).

Threads would keep this state on their stacks; here it is a record for each request, with its current step.

        (arrives) -> COMPUTE --work--> WAIT --the event comes--> ANSWER -> (gone)

The result that a request waits for must arrive as an event.  If the operating system offers only a blocking
call (files, name lookups), there are two options: *helper* threads block instead of the loop, and notify it
when they are done (Pai, Druschel and Zwaenepoel, "Flash", USENIX 1999; libuv); or the loop itself blocks,
which makes it a single-threaded server.  ``waiting`` selects one.

What is the problem with this?  It uses one core, and a step cannot be interrupted: a long computation delays
all other requests (M/G/1, law QU-03), and a single blocking call hidden in a library stops the whole server.
A program split into steps, with its state in records, is harder to write and to read than one that runs from
top to bottom.

Measured (sim, 16 clients): 1,440 waits of 10 ms per second, as with a thread per connection; 198 computations
of 5 ms per second on a host with four cores, where threads do 787.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.catalogue.blocks.traffic.servers import (
    METRICS,
    ComputeClient,
    Line,
    PendingRequest,
    Server,
    figures,
)
from polyarch.core import Architecture, Overloaded, System, Tradeoff, Verdict, parameter
from polyarch.jobs.compute import ComputeJob

COMPUTE, WAIT, ANSWER = range(3)
"""The steps of a request."""

Waiting = Literal["event", "helper", "loop"]


class EventLoopServer(Server):
    """A single thread, the node's own, which never waits for a request."""

    connections: int = 1000
    """Maximum number of concurrent requests."""
    waiting: Waiting = "event"
    helpers: int = 8
    """Threads that make blocking calls for the loop."""

    async def start(self) -> None:
        await super().start()
        self.events = Line(self, self.connections)
        self.calls = Line(self, self.connections)
        self.spawn(self.run())
        if self.waiting == "helper":
            for _ in range(self.helpers):
                self.spawn(self.helper())

    def accept(self, request: PendingRequest) -> None:
        if self.under_way >= self.connections:
            raise Overloaded(f"{self.under_way} connections are already open")
        self.events.put(request)

    async def run(self) -> None:
        """The loop: one step for each event."""
        while True:
            request = await self.events.take()
            if request.step == COMPUTE:
                if request.work:
                    await self.work(request.work)
                request.step = WAIT if request.blocking else ANSWER
            if request.step == WAIT:
                request.step = ANSWER
                if self.waiting == "event":
                    self.after(request.blocking, self.events.put, request)
                    continue
                if self.waiting == "helper":
                    self.calls.put(request)
                    continue
                await self.blocking_call(request.blocking)
            request.done.set(None)

    async def helper(self) -> None:
        """Makes blocking calls for the loop."""
        thread = self.thread()
        while True:
            request = await self.calls.take()
            await thread.blocking_call(request.blocking)
            self.events.put(request)


class EventLoop(Architecture):
    """A finite-state machine: one thread serves all requests step by step, and never waits for one."""

    source = "van Steen and Tanenbaum, 4th ed., section 3.1.3; Welsh et al., SOSP 2001; Pai et al., 1999"
    jobs = (ComputeJob,)
    claims = (
        "a request that waits for an event delays no other one",
        "the server is a single point of failure",
    )
    metrics = METRICS
    tradeoff = Tradeoff(
        wins="latency p90", unmeasured="is harder to program", against="single_threaded", scene={"rate": 300},
        kill="server-0", events=("notices that the server is gone", "failed"), service="stops",
        aftermath="The only server is dead, so every request fails until you revive it.",
    )  # fmt: skip

    connections: int = parameter(1000, "maximum number of concurrent requests; more are refused", least=1)
    waiting: Waiting = parameter(
        "event", "how blocking calls run: as events, in helper threads, or in the loop"
    )
    helpers: int = parameter(8, "helper threads", least=1, most=10_000)
    deadlines: bool = parameter(True, "drop requests that would miss their deadline")

    def build(self, system: System) -> None:
        server = EventLoopServer(
            connections=self.connections, waiting=self.waiting, helpers=self.helpers, deadlines=self.deadlines
        )
        system.role("server", server)  # one thread uses one core, however many there are
        system.clients(ComputeClient(front=server))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, ("server-0",))
