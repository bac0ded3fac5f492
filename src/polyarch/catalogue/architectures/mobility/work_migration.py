"""Work that moves to a less loaded computer; either side may start the migration.

Eager, Lazowska and Zahorjan, "A comparison of receiver-initiated and sender-initiated adaptive load sharing",
Performance Evaluation 6, 1986; Mitzenmacher, "Analyses of load stealing models", SPAA 1998, and "The power of
two choices", IEEE TPDS 12(10), 2001.

Each computer has its own users, and executes their requests in order of arrival.

    sender:    busy, and a request arrives  --how long is your queue?-->  any other     the shorter gets it
    receiver:  nothing left to do         --have you work for me?-->    any other     gives the last one

Only requests that have not started move, and their results are returned.  If the other computer fails
meanwhile, the request is executed at home.

Which side should start, at which load?  A sender queries only when it is busy, and a receiver only when it is
idle.  So senders send fewer queries at a low load, and receivers at a high one.  A receiver that asks rarely
(``--pause``) stays idle while requests wait elsewhere, and is slower than a sender (laws MG-01, MG-02); one
that asks often is faster, and pays with queries.
"""

from __future__ import annotations

from collections import deque
from typing import Any, Literal

from polyarch.core import (
    Architecture,
    Failure,
    Future,
    Record,
    System,
    Timer,
    Tradeoff,
    Verdict,
    answers,
    oneway,
    parameter,
    rpc,
)
from polyarch.jobs.compute import RIGHT, Compute, ComputeJob, Seconds

Initiative = Literal["none", "sender", "receiver"]
Numbers = tuple[int | float, ...]


class Request(Record, array_like=True):
    """A request that any computer can execute."""

    task: Literal["increment", "add", "sort", "block"]
    numbers: Numbers
    work: Seconds
    blocking: Seconds


class Length(Record, array_like=True):
    """A computer's load."""

    requests: int
    address: str


class Stats(Record):
    """A computer's counters."""

    asked: int
    """Requests of its own users."""
    given: int
    """Requests that other computers executed for it."""
    questions: int
    """Queries that it has sent to others, for work or about their queues."""


class Computer(Compute):
    """A computer with its users."""

    others: tuple[str, ...]
    """All computers."""
    initiative: Initiative
    choices: int
    pause: float

    async def start(self) -> None:
        self.others = tuple(other for other in self.others if other != self.address)
        self.queue: deque[tuple[Request, Future[Numbers]]] = deque()
        self.busy = False
        self.worker = self.thread()
        self.asked = self.given = self.questions = 0
        self.next_query: Timer | None = None
        if self.others and self.initiative == "receiver" and self.pause:
            self.next_query = self.after(self.pause * self.random.random(), self.seek)

    # -- its users ------------------------------------------------------------------------------------------

    async def increment(
        self, value: int, work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> int:
        (result,) = await self.ask(Request("increment", (value,), work, blocking))
        return int(result)

    async def add(
        self, a: float, b: float, work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> float:
        return (await self.ask(Request("add", (a, b), work, blocking)))[0]

    async def sort(
        self, numbers: tuple[float, ...], work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> tuple[float, ...]:
        return await self.ask(Request("sort", numbers, work, blocking))

    async def block(self, seconds: Seconds, work: Seconds = 0.0, client: int = 0) -> float:
        return (await self.ask(Request("block", (seconds,), work, seconds)))[0]

    async def ask(self, request: Request) -> Numbers:
        """Execute a request of this computer's user, here or on a less loaded computer."""
        self.asked += 1
        if self.initiative == "sender" and self.length and self.others:
            there = await self.shorter()
            if there is not None:
                return await self.give(request, there)
        return await self.do(request)

    # -- the queue ------------------------------------------------------------------------------------------

    @property
    def length(self) -> int:
        """Number of requests here, including the current one."""
        return len(self.queue) + self.busy

    @rpc
    async def do(self, request: Request) -> Numbers:
        """Execute a request here, when its turn comes."""
        done: Future[Numbers] = self.future()
        self.queue.append((request, done))
        if not self.busy:
            self.spawn(self.work_on())
        return await done

    async def work_on(self) -> None:
        """Execute one request after another, until none is left."""
        self.busy = True
        while self.queue:
            request, done = self.queue.popleft()
            if request.work:
                await self.worker.work(request.work)
            if request.blocking:
                await self.worker.blocking_call(request.blocking)
            given = request.numbers
            result = RIGHT[request.task](*((given,) if request.task == "sort" else given))
            done.set(tuple(result) if request.task == "sort" else (result,))
        self.busy = False
        if self.initiative == "receiver" and self.others:
            self.seek()

    async def give(self, request: Request, there: str) -> Numbers:
        """Have a request executed elsewhere; here, if that fails: it may be executed twice."""
        self.given += 1
        try:
            return await self.at(there, Computer).do(request)
        except Failure:
            return await self.do(request)

    # -- who begins -----------------------------------------------------------------------------------------

    async def shorter(self) -> str | None:
        """Sender-initiated: the shortest queue among some other computers, if it is shorter than this
        one's."""
        some = self.random.sample(self.others, min(self.choices, len(self.others)))
        self.questions += len(some)
        lengths = await answers(*(self.at(other, Computer, timeout=0.1).waiting() for other in some))
        there = min(lengths, key=lambda one: one.requests, default=None)
        return there.address if there is not None and there.requests < self.length else None

    @rpc
    async def waiting(self) -> Length:
        """This computer's load."""
        return Length(self.length, self.address)

    def seek(self) -> None:
        """Receiver-initiated: when idle, ask another computer for work; after a pause, the next one."""
        if self.next_query is not None:  # it may remain from the previous idle period
            self.next_query.cancel()
        if self.length:
            return
        self.questions += 1
        self.at(self.random.choice(self.others), Computer).idle(self.address)
        if self.pause:
            self.next_query = self.after(self.pause, self.seek)

    @oneway
    async def idle(self, who: str) -> None:
        """Another computer is idle: send it the last waiting request."""
        if self.queue and self.initiative == "receiver":
            request, done = self.queue.pop()
            done.set(await self.give(request, who))

    @rpc
    def stats(self) -> Stats:
        """This computer's counters."""
        return Stats(self.asked, self.given, self.questions)


class Users(Compute):
    """The users, each of whom has a computer."""

    computers: tuple[str, ...]

    def mine(self, client: int) -> Computer:
        """A client's computer."""
        return self.at(self.computers[client % len(self.computers)], Computer)

    async def increment(
        self, value: int, work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> int:
        return await self.mine(client).increment(value, work, blocking, client)

    async def add(
        self, a: float, b: float, work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> float:
        return await self.mine(client).add(a, b, work, blocking, client)

    async def sort(
        self, numbers: tuple[float, ...], work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> tuple[float, ...]:
        return await self.mine(client).sort(numbers, work, blocking, client)

    async def block(self, seconds: Seconds, work: Seconds = 0.0, client: int = 0) -> float:
        return await self.mine(client).block(seconds, work, client)


class WorkMigration(Architecture):
    """Computers with their own users, which execute each other's requests when the load is uneven."""

    source = "Eager, Lazowska and Zahorjan, Performance Evaluation 6, 1986; Mitzenmacher, SPAA 1998"
    jobs = (ComputeJob,)
    claims = ("no computer is idle for long while requests wait on another one",)
    metrics = {
        "moved_share": "share of the requests that another computer executed",
        "questions": "queries between computers, for work or about queues, per request",
    }
    tradeoff = Tradeoff(
        wins="latency p90", pays="messages per operation", against="work_migration:initiative=none",
        scene={"work": 0.01, "blocks": 0, "rate": 700}, kill="computer-3",
        events=("notices that computer-3 is gone", "failed"), service="degrades",
        variants={
            "initiative sender": "a loaded computer looks for one that can take its work",
            "initiative receiver": "an idle computer asks others for work",
        },
        aftermath="The other computers go on, and execute at home any request that they had sent to {dead}. "
        "The users of {dead} have no other computer, so their requests keep failing.",
    )  # fmt: skip

    nodes: int = parameter(10, "number of computers; clients are assigned to them in turn", least=1)
    initiative: Initiative = parameter(
        "sender", "which side starts a migration: the loaded one, the idle one, or none"
    )
    choices: int = parameter(1, "number of other computers that a sender queries", least=1, most=100)
    pause: float = parameter(0.01, "how often an idle computer asks for work; 0: never", least=0, unit="s")

    def build(self, system: System) -> None:
        computer = Computer(
            others=tuple(f"computer-{i}" for i in range(self.nodes)),
            initiative=self.initiative, choices=self.choices, pause=self.pause,
        )  # fmt: skip
        system.role("computer", computer, count=self.nodes)
        system.clients(Users(computers=system.addresses(computer)))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        found = await answers(*(x.at(f"computer-{i}", Computer).stats() for i in range(self.nodes)))
        asked = sum(one.asked for one in found)
        if not asked:
            return {}, []
        return {
            "moved_share": sum(one.given for one in found) / asked,
            "questions": sum(one.questions for one in found) / asked,
        }, []
