"""Sum a vector over N machines with a server: all send theirs, and get the sum back.

Li et al.: "Scaling distributed machine learning with the parameter server", OSDI 2014 (with one server).

A machine waits for only two messages, one after the other.

What is the problem with this?  All vectors go through the server's link, in and out: with twice as many
machines a sum takes twice as long.  And when the server is dead, no machine gets the sum.
"""

from __future__ import annotations

import functools
import operator

from polyarch.catalogue.blocks.shared_work.vectors import (
    LINK,
    SLICE,
    Adder,
    Machine,
    Numbers,
    Slice,
    SummingClient,
)
from polyarch.core import Architecture, System, Tradeoff, gather, parameter, rpc
from polyarch.jobs.reduce import Reduce


class Worker(Machine):
    """A machine that has a vector."""

    async def sum_up(self, part: Slice, own: Numbers) -> Numbers:
        self.push("server-0", part, self.machines.index(self.address), own)
        return await self.arrival(part, 0)


class Server(Adder):
    """Adds what the workers send."""

    pipelined: bool = True

    @rpc
    async def take(self, part: Slice, place: int, numbers: Numbers) -> None:
        """Receive a worker's numbers."""
        await super().take(part, place, numbers)
        if place == 0 and self.pipelined:
            self.spawn(self.add_up(part))
        elif place == 0 and part.index == 0:
            slices = range(-(-part.length // SLICE))
            self.spawn(self.add_up(*(Slice(part.number, index, part.length) for index in slices)))

    async def add_up(self, *parts: Slice) -> None:
        """When these slices of all workers have arrived, each worker gets their sums."""
        totals = {}
        for part in parts:
            vectors = await gather(*(self.arrival(part, place) for place in range(len(self.machines))))
            totals[part] = functools.reduce(operator.add, vectors)
        for part, total in totals.items():
            for worker in self.machines:
                self.push(worker, part, 0, total)


class ServerReduce(Architecture):
    """A server adds the vectors of all machines, and sends them the sum."""

    source = "Li et al., Scaling distributed machine learning with the parameter server, OSDI 2014"
    jobs = (Reduce,)
    claims = (
        "the time grows with the number of machines",
        "the server is a single point of failure",
    )
    tradeoff = Tradeoff(
        wins="messages per operation", pays="sum_s", against="ring_reduce", kill="server-0",
        events=("notices that the server is gone",), service="stops",
        aftermath="Only the server adds the vectors, so the machines wait, and none gets a sum until it is "
        "revived.",
    )  # fmt: skip

    nodes: int = parameter(8, "number of machines, each with a vector", least=1)
    pipelined: bool = parameter(True, "send the sum of each 8 MB slice while later slices still arrive")

    def build(self, system: System) -> None:
        workers = system.addresses("worker", self.nodes)
        system.role("server", Server(machines=workers, pipelined=self.pipelined), **LINK)
        system.role("worker", Worker(machines=workers), count=self.nodes, **LINK)
        system.clients(SummingClient(machines=workers))
