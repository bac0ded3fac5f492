"""A bounded pool of threads behind a bounded queue.

The threads are started once.  Each takes the next request from the queue, processes it completely, including
blocking calls, and takes another one (the dispatcher and its workers of van Steen and Tanenbaum, figure 3.4;
Schmidt and Vinoski, "Comparing alternative programming techniques for multi-threaded servers", 1996).

As a queue it is M/M/c with c threads, as long as each has its own core or blocks (Erlang's C formula; law
QU-02).  Without places in the queue it is Erlang's loss system, in which the share of refused requests
depends only on the mean of the work (law QU-B).

What is the problem with this?  The number of threads.  If there are too few, all of them are in blocking
calls while cores are idle and requests wait; if there are too many, it behaves like a thread per connection.
For CPU-bound work the right number is the number of cores; for blocking calls, by Little's law, rate times
duration.  Slow requests of one kind can occupy all threads, and then no other request is served.

Measured (sim, 16 clients): eight threads do 787 blocking calls of 10 ms per second, where a thread per
connection does 1,440; and 787 computations of 5 ms on four cores, where one thread does 198.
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


class ThreadPoolServer(Server):
    """The node's own thread puts requests into the queue; workers take them out."""

    threads: int = 8
    queue: int = 100
    """Capacity of the queue."""
    order: Order = "fifo"

    async def start(self) -> None:
        await super().start()
        self.line = Line.of(self.order, self, self.queue)
        for _ in range(self.threads):
            self.spawn(self.worker())

    def accept(self, request: PendingRequest) -> None:
        self.line.put(request)

    async def worker(self) -> None:
        """The body of each thread of the pool."""
        thread = self.thread()
        while True:
            request = await self.line.take()
            if request.work:
                await thread.work(request.work)
            if request.blocking:
                await thread.blocking_call(request.blocking)
            request.done.set(None)


class ThreadPool(Architecture):
    """A bounded pool of threads takes requests from a bounded queue."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.1.3, figure 3.4"
    jobs = (ComputeJob,)
    claims = (
        "a request that blocks delays no other one, as long as there are free threads",
        "the server is a single point of failure",
    )
    metrics = METRICS
    tradeoff = Tradeoff(
        wins="latency p90", pays="refused_share", against="thread_per_connection:threads=10000",
        measured={"rate": 1500}, kill="server-0", events=("notices that the server is gone", "failed"),
        service="stops",
        settings=("threads", "queue"),
        aftermath="The only server is dead, so every request fails until you revive it.",
    )  # fmt: skip

    threads: int = parameter(8, "threads of the pool", least=1, most=10_000)
    queue: int = parameter(100, "capacity of the queue; more requests are refused", least=0)
    order: Order = parameter("fifo", "order of service: by arrival, or one request from each client in turn")
    deadlines: bool = parameter(True, "drop requests that would miss their deadline")
    cores: int = parameter(1, "server cores (sim only)", least=1)

    def build(self, system: System) -> None:
        server = ThreadPoolServer(
            threads=self.threads, queue=self.queue, order=self.order, deadlines=self.deadlines
        )
        system.role("server", server, cores=self.cores)
        system.clients(ComputeClient(front=server))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, ("server-0",))
