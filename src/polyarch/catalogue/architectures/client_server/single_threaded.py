"""A single-threaded server: one request after another, each from start to finish.

The simplest server: a loop that takes a request, does its work, waits in its blocking calls, answers, and
takes the next one (van Steen and Tanenbaum, table 3.1: no parallelism, blocking system calls).

Its state is a queue and the current request.  Nothing is shared, so no locks are needed, and requests are
served in order of arrival.  As a queue it is M/G/1: Poisson arrivals at rate lambda, a mean service time S =
work + blocking, one server; a request waits for rho (1 + c^2) S / 2 (1 - rho), with rho = lambda S (Pollaczek
and Khinchine; laws QU-01 and QU-03).

What is the problem with this?  While one request waits for a disk, the core is idle and all others wait too.
With one blocking call of 10 ms in each request, it serves 100 requests per second, however fast its processor
is and however many cores it has.  One slow request delays the many short ones behind it.  It can even refuse
requests only between two others: live, those that arrive while it is busy wait in their sockets until the
server accepts or refuses them.

Measured (sim, 16 clients, blocking calls of 10 ms): 98 requests/s, where a thread per connection does 1,440.
At three times its capacity (1 ms each) it still answers 1,000 requests/s.  With 100 places in its queue, the
99th percentile is 0.13 s.  With 10^6 places, requests wait for up to 10 s, when clients give up: of 35,789
requests in 12 s it answers 24,112 in time, because it does not start those that would be late; without this
rule (``deadlines`` false) it answers 15,239, and after 10 s nearly all of its work is wasted (law QU-D).
"""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.traffic.servers import (
    METRICS,
    ComputeClient,
    Line,
    Order,
    PendingRequest,
    Server,
    figures,
)
from polyarch.core import Architecture, System, Tradeoff, Verdict, parameter
from polyarch.jobs.compute import ComputeJob


class SingleThreadedServer(Server):
    """A single thread, the node's own."""

    queue: int = 100
    """Capacity of the queue."""
    order: Order = "fifo"

    async def start(self) -> None:
        await super().start()
        self.line = Line.of(self.order, self, self.queue)
        self.spawn(self.run())

    def accept(self, request: PendingRequest) -> None:
        self.line.put(request)

    async def run(self) -> None:
        """The server's loop."""
        while True:
            request = await self.line.take()
            if request.work:
                await self.work(request.work)
            if request.blocking:
                await self.blocking_call(request.blocking)
            request.done.set(None)


class SingleThreaded(Architecture):
    """One request after another, each from start to finish; while one waits, all wait."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.1.3; Kleinrock, 1975"
    jobs = (ComputeJob,)
    claims = (
        "requests are served in order of arrival",
        "the server is a single point of failure",
    )
    metrics = METRICS
    tradeoff = Tradeoff(
        pays="latency p90", unmeasured="is simpler", against="thread_pool", scene={"rate": 300},
        kill="server-0", events=("notices that the server is gone", "failed"), service="stops",
        aftermath="The only server is dead, so every request fails until you revive it.",
    )  # fmt: skip

    queue: int = parameter(100, "capacity of the queue; more requests are refused", least=0)
    order: Order = parameter("fifo", "order of service: by arrival, or one request from each client in turn")
    deadlines: bool = parameter(True, "drop requests that would miss their deadline")

    def build(self, system: System) -> None:
        server = SingleThreadedServer(queue=self.queue, order=self.order, deadlines=self.deadlines)
        system.role("server", server)  # one thread uses one core, however many there are
        system.clients(ComputeClient(front=server))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, ("server-0",))
