"""Two computers that request work from each other: the smallest distributed system.

Van Steen and Tanenbaum, 4th ed., section 2.3 (clients and servers are roles, and a peer has both); as in the
first picture of a textbook: two computers, a network, and messages that name their sender and receiver.

        user -> A  --( from A, to B: sum 3 4 )--->  B
                   <--( from B, to A: 7 )---------
                A  <--( from B, to A: sort 3 1 2 )-- B <- user
                   ---( from A, to B: 1 2 3 )------>

Both are client and server: A requests increments and sums from B, B requests sorting and waiting from A.
Every message is a letter that names its sender and its receiver, and a computer refuses letters for others.

What is the problem with this?  Each of them waits for the other.  A single-threaded program that makes a
blocking call (``waiting`` is ``hold``) does nothing else meanwhile: when both call at the same moment, each
waits for an answer that the other one gives only after it has received its own.  The deadlock lasts until a
timeout, and by then the next requests have caused another one: of 2,022 operations in 20 s (100 per second, 1
ms of work each, `sim`) 20 were answered in time; at 10 per second 92 of 225.  Two computers that serve while
they wait (``serve``) answer all, half of them within 3 ms.  And each depends on the other: when A was killed
after 5 s, 1,502 of 2,022 operations were refused, including those of B's users.
"""

from __future__ import annotations

from collections import deque
from typing import Any, Literal

from polyarch.core import (
    Architecture,
    BadArguments,
    Failure,
    Future,
    Node,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Verdict,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.compute import RIGHT, Compute, ComputeJob, Seconds

Task = Literal["increment", "add", "sort", "block"]
Waiting = Literal["serve", "hold"]
NUMBERS = {"increment": 1, "add": 2, "block": 1}
"""The number of operands of each task; a list to sort may have any length."""


class Misdelivered(Refused, code="misdelivered"):
    """The letter is addressed to another computer."""


class Letter(Record):
    """A message with its sender and receiver."""

    sender: str
    receiver: str
    task: Task
    numbers: tuple[int | float, ...]
    """The arguments of a request, or the result in an answer."""
    work: Seconds = 0.0
    """Core seconds of the task."""
    blocking: Seconds = 0.0
    """Seconds of the task's blocking call."""


class Stats(Record):
    """A computer's counters."""

    asked: int
    """Requests that it has sent for its users."""
    done: int
    """Requests from the other computer that it has answered."""
    unanswered: int
    """Requests that it has sent and that were not answered in time."""


class Computer(Node):
    """One of the two computers."""

    other: str
    """The other computer's address."""
    waiting: Waiting = "serve"

    async def start(self) -> None:
        self.asked = self.done = self.unanswered = 0
        self.busy = False
        self.queue: deque[Future[None]] = deque()

    @rpc(timeout=10.0)
    async def want(
        self, task: Task, numbers: tuple[int | float, ...], work: Seconds, blocking: Seconds
    ) -> Letter:
        """A user of this computer requests a task that the other one performs."""
        letter = Letter(self.address, self.other, task, numbers, work, blocking)
        await self.turn()
        self.asked += 1
        try:
            answer = await self.at(self.other, Computer).ask(letter)
        except Timeout:
            self.unanswered += 1
            raise
        finally:
            self.over()
        return self.mine(answer)

    @rpc
    async def ask(self, letter: Letter) -> Letter:
        """The other computer requests a task."""
        self.mine(letter)
        if letter.task != "sort" and len(letter.numbers) != NUMBERS[letter.task]:
            raise BadArguments(
                f"{letter.task} takes {NUMBERS[letter.task]}, not {len(letter.numbers)} numbers"
            )
        await self.turn()
        try:
            await self.work(letter.work)
            await (self.sleep if self.waiting == "serve" else self.blocking_call)(letter.blocking)
            result = RIGHT[letter.task](*([letter.numbers] if letter.task == "sort" else letter.numbers))
        finally:
            self.over()
        self.done += 1
        numbers = tuple(result) if letter.task == "sort" else (result,)
        return Letter(self.address, letter.sender, letter.task, numbers)

    def mine(self, letter: Letter) -> Letter:
        """Return a letter from the other computer to this one; refuse any other."""
        if (letter.sender, letter.receiver) != (self.other, self.address):
            raise Misdelivered(f"from {letter.sender} to {letter.receiver}; this is {self.address}")
        return letter

    @rpc
    async def met(self) -> Stats:
        """Its counters."""
        return Stats(self.asked, self.done, self.unanswered)

    # -- one thing at a time ------------------------------------------------------------------------------

    async def turn(self) -> None:
        """Wait until this computer is idle, if it does one thing at a time."""
        if self.waiting == "hold":
            if self.busy:
                mine: Future[None] = self.future()
                self.queue.append(mine)
                await mine  # set by the previous task
            self.busy = True

    def over(self) -> None:
        """Let the next task run."""
        if self.queue:
            self.queue.popleft().set(None)
        else:
            self.busy = False


class Users(Compute):
    """The users of both: those of A request sums, those of B sorted lists."""

    a: Computer
    b: Computer

    async def increment(
        self, value: int, work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> int:
        return int((await self.a.want("increment", (value,), work, blocking)).numbers[0])

    async def add(
        self, a: float, b: float, work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> float:
        return (await self.a.want("add", (a, b), work, blocking)).numbers[0]

    async def sort(
        self, numbers: tuple[float, ...], work: Seconds = 0.0, blocking: Seconds = 0.0, client: int = 0
    ) -> tuple[float, ...]:
        return (await self.b.want("sort", numbers, work, blocking)).numbers

    async def block(self, seconds: Seconds, work: Seconds = 0.0, client: int = 0) -> float:
        return (await self.b.want("block", (seconds,), work, seconds)).numbers[0]


class TwoComputers(Architecture):
    """Two computers that request work from each other: sums from B, sorted lists from A."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 2.3"
    jobs = (ComputeJob,)
    claims = ("each is client and server at once", "each is a single point of failure for the other's users")
    metrics = {
        "a_asked": "letters from A to B, for A's users",
        "b_asked": "letters from B to A, for B's users",
        "unanswered": "letters that were not answered in time",
    }
    tradeoff = Tradeoff(
        wins="unknown", unmeasured="is harder to program", against="two_computers:waiting=hold", kill="b-0",
        events=("notices that b is gone", "failed"), service="stops",
        aftermath="Each of the two computers, a and b, needs the other for its users' work, so operations "
        "fail on both sides until the dead one is revived.",
    )  # fmt: skip

    waiting: Waiting = parameter(
        "serve", "what a computer does while it waits: serve the other one, or nothing"
    )
    cores: int = parameter(1, "cores per computer (sim only)", least=1)

    def build(self, system: System) -> None:
        a = Computer(other="b-0", waiting=self.waiting)
        b = Computer(other="a-0", waiting=self.waiting)
        system.role("a", a, cores=self.cores)
        system.role("b", b, cores=self.cores)
        system.clients(Users(a=a, b=b))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        a, b = await settle(x.at("a-0", Computer).met(), x.at("b-0", Computer).met())
        if isinstance(a, Failure) or isinstance(b, Failure):
            return {}, []
        metrics = {"a_asked": a.asked, "b_asked": b.asked, "unanswered": a.unanswered + b.unanswered}
        return metrics, []
