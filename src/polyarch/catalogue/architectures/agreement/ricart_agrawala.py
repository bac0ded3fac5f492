"""Mutual exclusion by asking all other processes: the earliest request by logical time goes first.

Ricart and Agrawala: "An optimal algorithm for mutual exclusion in computer networks", CACM 24(1), 1981.
Sections are the paper's.

A process that wants to enter sends REQUEST(sequence number, its own number) to all others, and enters when
all have sent REPLY. A process that receives a request replies at once, unless it is inside or has made an
earlier request: then it *defers* its reply until it has left (section 2.1). Requests are ordered by their
sequence numbers, which are Lamport's clocks, and equal ones by the numbers of the processes. An entry takes
2(n-1) messages.

Effect of a crash: the algorithm needs a REPLY from every process, so while any process is down none can enter
(n points of failure instead of one). A process that returns has forgotten the highest sequence number. With a
low one it would overtake processes to which it has already replied, so it first learns the number from all
others, as a new process does (section 6.1). It has also forgotten the deferred replies, so the processes that
wait for one ask again. The paper assumes reliable delivery; here a process that has waited for long repeats
its request where a reply is missing."""

from __future__ import annotations

from itertools import repeat
from typing import Any

from polyarch.catalogue.blocks.coordination.clocks import LamportClock
from polyarch.catalogue.blocks.coordination.critical_section import (
    ENTRIES,
    Participant,
    Resource,
    SectionClient,
    figures,
)
from polyarch.core import Architecture, Failure, System, Tradeoff, Verdict, gather, oneway, parameter, rpc
from polyarch.core.retry import retry
from polyarch.jobs.mutex import Mutex


class Process(Participant):
    """Asks all other processes for permission before it uses the resource."""

    others: tuple[str, ...]
    """All processes, including this one."""
    defer: bool = True
    """Whether a process defers its reply while it has an earlier request itself (section 2.1)."""
    learn: bool = True
    """Whether a restarted process first learns the highest sequence number (section 6.1)."""

    async def start(self) -> None:
        await super().start()
        self.number = self.others.index(self.address)
        self.clock = LamportClock()
        self.asking: tuple[int, int] | None = None  # its own request: sequence number, process
        self.missing: dict[int, None] = {}  # processes that have not replied to it yet
        self.replied = self.future()
        self.deferred: dict[int, int] = {}  # deferred replies: process, and the number of its request
        self.knows = self.future()
        self.spawn(self.come_back())

    async def come_back(self) -> None:
        """After a restart, learn the highest sequence number."""
        if self.learn and self.disk.get("started", bool, False):
            for time in await gather(*map(self.time_of, self.peers())):
                self.clock.receive(time)
        self.disk.put("started", True)
        await self.disk.sync()
        self.knows.set(None)

    async def time_of(self, peer: int) -> int:
        there = self.at(self.others[peer])
        return await retry(self, lambda: there.welcome(self.number), Failure, pauses=repeat(0.05))

    def peers(self) -> list[int]:
        return [i for i in range(len(self.others)) if i != self.number]

    async def acquire(self) -> None:
        await self.knows
        self.asking = self.clock.tick(), self.number
        self.missing, self.replied = dict.fromkeys(self.peers()), self.future()
        for peer in self.missing:
            self.at(self.others[peer]).request(*self.asking)
        if self.missing:
            await self.reminding(self.replied, lambda: self.ask_again(*self.missing))

    def ask_again(self, *peers: int) -> None:
        for peer in peers:
            if self.asking is not None and peer in self.missing:
                self.at(self.others[peer]).remind(*self.asking)

    @oneway
    def request(self, sequence: int, process: int) -> None:
        """REQUEST."""
        self.clock.receive(sequence)
        if self.asking is not None and self.asking < (sequence, process) and self.defer:
            self.deferred[process] = max(sequence, self.deferred.get(process, 0))
        else:
            self.at(self.others[process]).reply(sequence, self.number)

    @oneway
    def remind(self, sequence: int, process: int) -> None:
        """REQUEST again, because it or the reply may have been lost."""
        self.request(sequence, process)

    @oneway
    def reply(self, sequence: int, process: int) -> None:
        """REPLY to the request with this number."""
        if self.asking == (sequence, self.number):
            self.missing.pop(process, None)
            if not self.missing:
                self.replied.set(None)

    def release(self) -> None:
        self.asking = None
        deferred, self.deferred = self.deferred, {}
        for process, sequence in deferred.items():
            self.at(self.others[process]).reply(sequence, self.number)

    @rpc(timeout=1.0)
    async def welcome(self, process: int) -> int:
        """A process has returned: send it the highest sequence number seen here."""
        self.ask_again(process)
        return self.clock.time


class RicartAgrawala(Architecture):
    """Every process asks all others, and the earliest request by logical time goes first."""

    source = "Ricart and Agrawala, An optimal algorithm for mutual exclusion in computer networks, 1981"
    jobs = (Mutex,)
    claims = ("2(n-1) messages per entry", "first come, first served, by logical time")
    metrics = ENTRIES
    tradeoff = Tradeoff(
        wins="mean_wait_s", pays="messages_per_entry", against="central_mutex", kill="process-2",
        events=("notices that process-2 is gone", "failed"), service="stops",
        aftermath="A process needs the permission of every other one. {dead} never replies, so nobody can "
        "enter until it is revived. Requests that are addressed to {dead} itself keep failing.",
    )  # fmt: skip

    nodes: int = parameter(5, "processes", least=1)

    def build(self, system: System) -> None:
        addresses = system.addresses("process", self.nodes)
        resource = Resource()
        system.role("process", Process(others=addresses, resource=resource), count=self.nodes)
        system.role("resource", resource)
        system.clients(SectionClient(participants=addresses, resource=resource))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        processes = tuple(f"process-{i}" for i in range(self.nodes))
        return await figures(x, processes, ("request", "reply")), []
