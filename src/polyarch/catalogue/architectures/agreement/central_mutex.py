"""Mutual exclusion with a coordinator, which admits one process after another.

Van Steen and Tanenbaum: "Distributed systems", 4th ed., section 5.3.2.

A process asks the coordinator and waits. If no process is inside, the coordinator grants the request;
otherwise it queues the request and grants it in turn. A process that leaves notifies the coordinator. An
entry takes three messages: request, grant, release; two of them before the entry.

Effect of a crash: the coordinator is a single point of failure, and while it is down no process can enter. It
keeps on disk which process is inside, so that it admits no other after a restart; then it asks all processes
to repeat their requests. A process that crashes inside would never leave, so the coordinator periodically
checks whether the process still holds its grant. Messages may be lost, late or repeated: every request has a
unique number, and a process returns grants that it does not wait for."""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.coordination.critical_section import (
    ENTRIES,
    Participant,
    Resource,
    SectionClient,
    figures,
)
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Record,
    System,
    Tradeoff,
    Verdict,
    oneway,
    parameter,
    rpc,
)
from polyarch.jobs.mutex import Mutex

# -- the coordinator ----------------------------------------------------------------------------------------


class Request(Record, array_like=True):
    """A request to enter: the process, and a number that it never uses again."""

    who: str
    number: int


NOBODY = Request("", 0)


class Coordinator(Node):
    """Admits one process at a time, first come, first served."""

    members: tuple[str, ...]
    """The processes that may enter."""
    look_every: float = 1.0
    """Seconds between two checks whether the process inside is alive."""
    remember: bool = True
    """Whether it keeps on disk which process is inside."""

    async def start(self) -> None:
        self.inside = self.disk.get("inside", Request, NOBODY)
        self.queue: dict[Request, None] = {}  # in order
        self.every(self.look_every, self.look)
        if self.restarted:
            for member in self.members:
                self.at(member, Member).ask_again()

    @oneway
    async def request(self, who: str, number: int) -> None:
        """A process asks to enter."""
        await self.enqueue(Request(who, number))

    @oneway
    async def remind(self, who: str, number: int) -> None:
        """Repeat a request, because a message may have been lost."""
        await self.enqueue(Request(who, number))

    @oneway
    async def release(self, who: str, number: int) -> None:
        """A process has left, or no longer waits for this grant."""
        await self.free(Request(who, number))

    async def enqueue(self, request: Request) -> None:
        if request == self.inside:
            await self.grant(request)  # the grant was lost on its way
        else:
            self.queue.setdefault(request)  # a repeated request keeps its place
            await self.admit()

    async def free(self, request: Request) -> None:
        self.queue.pop(request, None)
        if self.inside == request:
            self.let_in(NOBODY)
            await self.admit()

    async def admit(self) -> None:
        """Admit the first process of the queue, if none is inside."""
        if self.inside == NOBODY and self.queue:
            first = next(iter(self.queue))
            del self.queue[first]
            self.let_in(first)
            await self.grant(first)

    def let_in(self, request: Request) -> None:
        self.inside = request
        if self.remember:
            self.disk.put("inside", request)

    async def grant(self, request: Request) -> None:
        if self.remember:
            await self.disk.sync()
        if self.inside == request:
            self.at(request.who, Member).grant(request.number)

    async def look(self) -> None:
        """Free the critical section if the process inside has died, or its release was lost."""
        inside = self.inside
        if inside != NOBODY:
            await self.disk.durable()  # the question also admits a process whose grant was lost
            try:
                holds = await self.at(inside.who, Member, timeout=self.look_every).holds(inside.number)
            except Failure as failure:
                holds = not failure.definite  # a process that cannot be reached may be inside
            if not holds:
                await self.free(inside)


# -- the others ---------------------------------------------------------------------------------------------


class Member(Participant):
    """A process that uses the coordinator."""

    coordinator: str
    """Its address."""

    async def start(self) -> None:
        await super().start()
        self.asked = 0  # the number of its request; 0: none
        self.granted = self.future()

    async def acquire(self) -> None:
        self.asked, self.granted = self.random.bits64(), self.future()
        self.at(self.coordinator, Coordinator).request(self.address, self.asked)
        await self.reminding(self.granted, self.ask_again)

    @oneway
    def ask_again(self) -> None:
        """Repeat the request: the coordinator may not know it."""
        if self.asked and not self.granted.done:
            self.at(self.coordinator, Coordinator).remind(self.address, self.asked)

    @oneway
    def grant(self, number: int) -> None:
        """The coordinator allows this process to enter."""
        if number == self.asked:
            self.granted.set(None)
        else:
            self.at(self.coordinator, Coordinator).release(self.address, number)

    @rpc
    async def holds(self, number: int) -> bool:
        """Whether it is in the critical section, or about to enter, by the grant of this request."""
        if number == self.asked:
            self.granted.set(None)  # in case the grant was lost
        return number == self.asked

    def release(self) -> None:
        self.at(self.coordinator, Coordinator).release(self.address, self.asked)
        self.asked = 0


class CentralMutex(Architecture):
    """A coordinator admits one process after another to the critical section."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 5.3.2"
    jobs = (Mutex,)
    claims = ("3 messages per entry", "first come, first served")
    metrics = ENTRIES
    tradeoff = Tradeoff(
        wins="messages_per_entry", pays="mean_wait_s", against="ricart_agrawala", kill="coordinator-0",
        events=("to the coordinator, and gets no error",), service="stops",
        aftermath="Only the coordinator grants entry. Requests to it get neither an answer nor an error, so "
        "every process that wants to enter waits until it is revived.",
    )  # fmt: skip

    nodes: int = parameter(5, "processes that compete for the lock", least=1)
    look_every: float = parameter(1.0, "interval for checking on the lock holder", least=0.01, unit="s")

    def build(self, system: System) -> None:
        resource = Resource()
        members = system.addresses("member", self.nodes)
        coordinator = Coordinator(members=members, look_every=self.look_every)
        system.role("coordinator", coordinator)
        (address,) = system.addresses(coordinator)
        system.role("member", Member(coordinator=address, resource=resource), count=self.nodes)
        system.role("resource", resource)
        system.clients(SectionClient(participants=members, resource=resource))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        members = tuple(f"member-{i}" for i in range(self.nodes))
        return await figures(x, members, ("request", "grant", "release")), []
