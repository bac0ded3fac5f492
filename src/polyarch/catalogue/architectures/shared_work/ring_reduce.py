"""Sum a vector over N machines in a ring: each sends a part to the next one, and adds the part that it
receives.

Patarasuk and Yuan: "Bandwidth optimal all-reduce algorithms for clusters of workstations", 2009.

The vector is divided into N parts.  In each of N-1 steps every machine sends a part to its successor and adds
the part from its predecessor to its own.  Then each has the sum of one part, and N-1 more steps distribute
the sums.  A machine sends and receives about twice the size of its vector, whatever the number of machines.

What is the problem with this?  2(N-1) messages follow one another: for short vectors, these latencies
dominate.  And all machines wait for the slowest; if one is dead, no machine gets the sum.
"""

from __future__ import annotations

from polyarch.catalogue.blocks.shared_work.vectors import LINK, Machine, Numbers, Slice, SummingClient, joined
from polyarch.core import Architecture, System, Tradeoff, parameter
from polyarch.jobs.reduce import Reduce


class RingMachine(Machine):
    """One machine of the ring."""

    async def sum_up(self, part: Slice, own: Numbers) -> Numbers:
        ring = self.machines
        n, place = len(ring), ring.index(self.address)
        parts = own.cut(n)
        for step in range(2 * (n - 1)):
            leaves, comes = (place - step) % n, (place - step - 1) % n
            self.push(ring[(place + 1) % n], part, step, parts[leaves])
            came = await self.arrival(part, step)
            parts[comes] = parts[comes] + came if step < n - 1 else came
        return joined(parts)


class RingReduce(Architecture):
    """Machines in a ring add the parts of a vector as they pass by."""

    source = "Patarasuk and Yuan, Bandwidth optimal all-reduce algorithms, JPDC 69(2), 2009"
    jobs = (Reduce,)
    claims = (
        "the time hardly grows with the number of machines if the vector is large",
        "each machine is a single point of failure",
    )
    tradeoff = Tradeoff(
        wins="sum_s", pays="messages per operation", against="server_reduce", kill="machine-3",
        events=("notices that machine-3 is gone", "failed"), service="stops",
        aftermath="Every part of the vector must pass through every machine, so no sum can be completed "
        "until {dead} is revived.",
    )  # fmt: skip

    nodes: int = parameter(8, "number of machines, each with a vector", least=1)

    def build(self, system: System) -> None:
        ring = system.addresses("machine", self.nodes)
        system.role("machine", RingMachine(machines=ring), count=self.nodes, **LINK)
        system.clients(SummingClient(machines=ring))
