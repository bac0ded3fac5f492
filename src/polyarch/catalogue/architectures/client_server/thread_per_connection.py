"""A thread for every connection: all requests concurrently, each as if it were alone.

The server accepts a connection, starts a thread for it, and accepts the next one (van Steen and Tanenbaum,
table 3.1: parallelism, blocking system calls; Stevens, UNIX Network Programming, chapter 30).  The thread
reads the request, works, blocks when it must, answers, closes the connection and ends: as in HTTP/1.0, a
connection is one request.

Each request's state is on its thread's stack, which makes the program as simple as the single-threaded one.
The operating system divides the cores among the computing threads, so as a queue it is processor sharing: a
request with work s takes s / (1 - rho) on average, whatever the distribution of work (law QU-A).  A short
request does not wait for a long one.

What is the problem with this?  There is no queue, so an overload slows down all requests: n concurrent ones
each get 1/n of a core, and all of them are late.  And threads are not free: each has a stack, must be started
and ended, and causes context switches.  Therefore ``threads`` limits the number of connections; more are
refused.

Measured (sim, one core, three times its capacity, 1 ms each): with at most 200 threads the median is 0.13 s
and p99 0.91 s, compared with 0.10 s and 0.13 s for a queue with 100 places; with at most 10,000 threads the
median is 3 s, and the clients of a quarter of the accepted requests give up.
"""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.traffic.servers import METRICS, ComputeClient, PendingRequest, Server, figures
from polyarch.core import Architecture, Overloaded, System, Thread, Tradeoff, Verdict, parameter
from polyarch.jobs.compute import ComputeJob


class ThreadPerConnectionServer(Server):
    """The node's own thread accepts connections; every connection has another thread."""

    threads: int = 200
    """Maximum number of concurrent connections."""

    async def start(self) -> None:
        await super().start()
        self.running = 0

    def accept(self, request: PendingRequest) -> None:
        if self.running >= self.threads:
            raise Overloaded(f"{self.running} connections are already open")
        thread = self.thread()
        self.running += 1
        self.spawn(self.connection(request, thread))

    async def connection(self, request: PendingRequest, thread: Thread) -> None:
        """The body of a connection's thread."""
        if request.work:
            await thread.work(request.work)
        if request.blocking:
            await thread.blocking_call(request.blocking)
        thread.end()
        self.running -= 1
        request.done.set(None)


class ThreadPerConnection(Architecture):
    """A thread for every connection: all requests concurrently, and all are slow when there are many."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.1.3; Stevens, UNP, chapter 30"
    jobs = (ComputeJob,)
    claims = (
        "a request that blocks delays no other one",
        "the server is a single point of failure",
    )
    metrics = METRICS
    tradeoff = Tradeoff(
        wins="refused_share", pays="latency p90", against="thread_pool:threads=8", scene={"threads": 10000},
        measured={"rate": 1500}, kill="server-0", events=("notices that the server is gone", "failed"),
        service="stops",
        aftermath="The only server is dead, so every request fails until you revive it.",
    )  # fmt: skip

    threads: int = parameter(
        200, "maximum number of concurrent connections; more are refused", least=1, most=10_000
    )
    cores: int = parameter(1, "server cores (sim only)", least=1)

    def build(self, system: System) -> None:
        server = ThreadPerConnectionServer(threads=self.threads)
        system.role("server", server, cores=self.cores)
        system.clients(ComputeClient(front=server))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, ("server-0",))
