"""The I/O module as a server on one machine: the same node, called across four boundaries.

A program that serves clients calls an I/O module ``calls`` times for each request.  The module's code is the
same in all four places:

    function    in the program's own process and thread
    thread      in the same process, in a thread of the module's own
    process     in a separate process, called by messages of the node protocol
    socket      also in a separate process, but called over HTTP, as any other program could do

How expensive is each boundary?  The call (``call_us``) is first passed on, then also copied, then also
encoded as text and decoded.  The figure does not include the benefits: a module in a separate process can
crash, be replaced or be isolated (``--isolation``) without affecting the program.

In a simulation, passing a call on costs nothing, and ``--place`` and ``--latency`` determine the distance of
a process.
"""

from __future__ import annotations

from statistics import median
from typing import Any, Literal

from polyarch.catalogue.blocks.traffic.servers import Computing
from polyarch.core import Architecture, Over, System, Tradeoff, Verdict, Web, parameter, post, rpc
from polyarch.core.threads import Thread
from polyarch.jobs.compute import ComputeJob

Boundary = Literal["function", "thread", "process", "socket"]


class IoModule(Web):
    """Accepts blocks of data."""

    threaded: bool

    async def start(self) -> None:
        self.idle: list[Thread] = []

    @post("/write")
    async def write(self, block: str) -> int:
        """Accept a block and return its size."""
        if self.threaded:
            worker = self.idle.pop() if self.idle else self.thread()
            await worker.work(0.0)
            self.idle.append(worker)
        return len(block)


class Program(Computing):
    """Serves clients, using the module."""

    module: IoModule
    by_http: bool
    calls: int
    size: int

    async def start(self) -> None:
        self.io: Any = Over(IoModule, self.module) if self.by_http else self.module
        self.data = "x" * self.size
        self.took: list[float] = []
        """Seconds of a call, on average over those of each request."""

    async def serve(self, work: float, blocking: float, client: int) -> None:
        began = self.now
        for _ in range(self.calls):
            await self.io.write(self.data)
        self.took.append((self.now - began) / self.calls)
        if work:
            await self.work(work)
        if blocking:
            await self.sleep(blocking)

    @rpc
    async def call_seconds(self) -> float | None:
        """How long a call of the module takes in half of the requests: others may have lost the processor
        meanwhile."""
        return median(self.took) if self.took else None


class IoModuleServer(Architecture):
    """A program calls an I/O module on the same machine, either in its own process or in a separate one."""

    name = "io_module"
    source = "Tanenbaum and van Steen, Distributed Systems, 4th ed., sections 3.1 and 4.1"
    jobs = (ComputeJob,)
    claims = ("the program is a single point of failure",)
    metrics = {"call_us": "microseconds that a call of the I/O module takes"}
    tradeoff = Tradeoff(
        pays="call_us", unmeasured="isolates the program from faults of its module",
        against="io_module:boundary=function", kill="module-0",
        events=("notices that the module is gone", "failed"), service="stops",
        variants={
            "boundary function": "the module is a function of the program",
            "boundary thread": "the module is a thread of the program",
            "boundary process": "the module is a separate process, called by messages",
            "boundary socket": "the module is a separate process, called over HTTP",
        },
        aftermath="The program needs its module for every request, so all of them fail. The program itself "
        "survives, because the module runs in a separate process.",
    )  # fmt: skip

    boundary: Boundary = parameter("process", "how the I/O module is separated from the program")
    calls: int = parameter(10, "module calls per request", least=1, most=10_000)
    size: int = parameter(100, "size of the block passed by each call", least=0, most=1_000_000, unit="bytes")

    def build(self, system: System) -> None:
        module = IoModule(threaded=self.boundary == "thread")
        program = Program(module=module, by_http=self.boundary == "socket", calls=self.calls, size=self.size)
        if self.boundary in ("function", "thread"):
            system.role("program", program, module)
        else:
            system.role("module", module)
            system.role("program", program)
        system.clients(program)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        seconds = await x.at("program-0", Program).call_seconds()
        return {"call_us": None if seconds is None else 1e6 * seconds}, []
