"""Logical clocks: processes that send each other messages, and order events by these messages alone.

Lamport: "Time, clocks, and the ordering of events in a distributed system", CACM 21(7), 1978; Fidge 1988 and
Mattern 1989 for vectors (``catalogue/blocks/coordination/clocks.py``).

Each process stamps its events with two clocks, and each message carries both timestamps of its sending. No
process reads a physical clock: these may differ by hours (``--fault skew:process-1:3600@0-10``) without any
effect.

A clock must not go back. A process writes its events to disk before a message about them leaves, and
continues from there after a crash."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean
from typing import Any

from msgspec import msgpack

from polyarch.catalogue.blocks.coordination.clocks import LamportClock, VectorClock
from polyarch.core import Architecture, Node, System, Tradeoff, Verdict, answers, oneway, parameter, rpc
from polyarch.jobs.ordering import Event, Happenings, Ordering, Witnesses


class Process(Node):
    """One process."""

    processes: tuple[str, ...]
    receive_rule: bool = True
    """Whether the clock is set to at least a message's timestamp on arrival (the paper's IR2)."""

    async def start(self) -> None:
        self.number = self.processes.index(self.address)
        self.events = self.disk.entries("events", Event)
        last = self.events[-1] if self.events else None
        self.lamport = LamportClock(last.lamport if last else 0)
        self.vector = VectorClock(len(self.processes), self.number, last.vector if last else ())

    @rpc
    async def happen(self, other: int) -> int:
        """An event: a message to another process, or, if ``other`` is this one, a local event."""
        time, vector = self.lamport.tick(), self.vector.tick()
        if other == self.number:
            self.note("local", "", other, time, vector)
            await self.disk.sync()
            return time
        message = f"{self.number}.{len(self.events)}"
        self.note("send", message, other, time, vector)
        await self.disk.sync()
        self.at(self.processes[other]).receive(message, self.number, time, vector)
        return time

    @oneway
    def receive(self, message: str, sender: int, lamport: int, vector: tuple[int, ...]) -> None:
        """A message with the timestamps of its sending."""
        if self.receive_rule:
            time, mine = self.lamport.receive(lamport), self.vector.receive(vector)
        else:
            time, mine = self.lamport.tick(), self.vector.tick()
        self.note("receive", message, sender, time, mine)

    def note(self, kind: str, message: str, other: int, time: int, vector: tuple[int, ...]) -> None:
        event = Event(self.number, len(self.events), kind, message, other, time, vector)
        self.events.append(event)
        self.disk.append("events", event)

    @rpc
    async def happened(self, first: int) -> tuple[Event, ...]:
        """A page of the events here, from number ``first`` on."""
        return tuple(self.events[first : first + 500])


class Observer(Witnesses):
    """Causes events, and collects them."""

    processes: tuple[str, ...]

    @rpc
    async def happen(self, process: int, other: int) -> int:
        n = len(self.processes)
        return await self.at(self.processes[process % n], Process).happen(other % n)

    @rpc
    async def happenings(self) -> Happenings:
        told = await answers(*(self.all_of(address) for address in self.processes))
        return Happenings(tuple(event for events in told for event in events))

    async def all_of(self, address: str) -> list[Event]:
        events: list[Event] = []
        while page := await self.at(address, Process).happened(len(events)):
            events += page
        return events


class LogicalClocks(Architecture):
    """Processes stamp events and messages with Lamport and vector clocks, which order them."""

    source = "Lamport, Time, clocks, and the ordering of events, 1978; Fidge 1988; Mattern 1989"
    jobs = (Ordering,)
    claims = ("causal order without a physical clock",)
    metrics = {
        "events": "of all processes",
        "longest_chain": "the greatest Lamport time: events that had to follow one another",
        "lamport_bytes": "mean size of the Lamport time in a message, in MessagePack",
        "vector_bytes": "mean size of the vector time in a message, in MessagePack",
        "concurrent_share": "share of the pairs of events that are concurrent according to their vectors",
        "space_time": "the first events in Lamport's order: process, event, Lamport time and vector",
    }
    tradeoff = Tradeoff(
        pays="vector_bytes", unmeasured="knows the causal order of events", kill="process-1",
        events=("notices that process-1 is gone", "failed"), service="degrades",
        aftermath="Logical clocks need no coordinator, so the other processes go on stamping their events. "
        "Only the operations that involve {dead} fail.",
    )  # fmt: skip

    nodes: int = parameter(3, "processes", least=1)
    listing: int = parameter(16, "number of events to list", least=0, most=1000)

    def build(self, system: System) -> None:
        processes = system.addresses("process", self.nodes)
        system.role("process", Process(processes=processes), count=self.nodes)
        system.clients(Observer(processes=processes))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        happenings: Happenings = await x.client.happenings()
        events = sorted(happenings.events, key=lambda e: (e.lamport, e.process))
        metrics: dict[str, Any] = {"events": len(events)}
        if events:
            metrics["longest_chain"] = events[-1].lamport
        metrics |= stamps(events)
        if self.listing:
            metrics["space_time"] = "\n".join(line(e, self.nodes) for e in events[: self.listing])
        return metrics, []


def stamps(events: Sequence[Event]) -> dict[str, float]:
    """What the timestamps cost, and how many pairs of events they show to be concurrent."""
    found = {}
    if sent := [e for e in events if e.kind == "send"]:
        found["lamport_bytes"] = fmean(len(msgpack.encode(e.lamport)) for e in sent)
        found["vector_bytes"] = fmean(len(msgpack.encode(e.vector)) for e in sent)
    n = len(events)
    if n > 1 and n == sum(map(max, zip(*(e.vector for e in events)))):  # no event is missing
        ordered = sum(sum(e.vector) - 1 for e in events)  # a vector counts its event and all before it
        found["concurrent_share"] = 1 - ordered / (n * (n - 1) / 2)
    return found


def line(e: Event, processes: int) -> str:
    """A line of the listing, with a column for each process; time runs down.

    ``  3  .      >1.0   .       1.0 from 1  (1, 2, 0)``
    """
    mark = {"local": "o", "send": f"{e.message}>", "receive": f">{e.message}"}[e.kind]
    columns = "".join(f"{mark if i == e.process else '|':<8}" for i in range(processes))
    what = {"local": "", "send": f"to {e.other}", "receive": f"from {e.other}"}[e.kind]
    return f"{e.lamport:>4}  {columns}{what:<7} {e.vector}"
