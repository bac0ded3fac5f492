"""Gossip: a member that receives a new message sends it to f random others, once.

Kermarrec, Massoulié, Ganesh: "Probabilistic reliable dissemination in large-scale systems", IEEE TPDS 14(3),
2003.  It is what Eugster, Guerraoui, Kermarrec and Massoulié call infect and die ("Epidemic information
dissemination in distributed systems", IEEE Computer 37(5), 2004).

Members do not know which others have the message.  If a share r of them sends it on, a member is chosen about
f r times, and missed by all choices with probability e^(-f r).  So the share that receives it is the solution
of

    r = 1 - e^(-f r)

(0.94 for f = 3), however many members there are.  There is no structure to maintain, load is even, and the
crash of a part of the members has the effect of a smaller f.

What is the problem with this?  To reach all members, f must grow with log N: with f = log N + c it reaches
all with probability e^(-e^-c).  So each message costs f N copies, most of them duplicates, and it is still
not certain to reach all.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from polyarch.catalogue.blocks.overlays.broadcast import (
    COVERAGE,
    SPREAD,
    BroadcastClient,
    BroadcastMember,
    News,
    spread_of,
)
from polyarch.core import Architecture, System, Tradeoff, Verdict, oneway, parameter
from polyarch.jobs.broadcast import Broadcast


class Gossip(BroadcastMember):
    """One member."""

    addresses: tuple[str, ...]
    """All members: each knows all others (cyclon and hyparview do not require that)."""
    fanout: int = 3
    """f: the number of others that it sends a message to."""

    def disseminate(self, news: News) -> None:
        """Infect f others, and die: send the message once."""
        for target in self.others(self.fanout):
            self.sent += 1
            self.at(target).tell(news)

    @oneway
    def tell(self, news: News) -> None:
        """A message from another member."""
        if self.receive(news):
            self.disseminate(news)

    def others(self, count: int) -> list[str]:
        """``count`` different random members, never this one."""
        drawn = self.random.sample(self.addresses, min(count + 1, len(self.addresses)))
        return [a for a in drawn if a != self.address][:count]


class GossipBroadcast(Architecture):
    """Each peer sends a new message to a few random others, once."""

    name = "gossip"
    source = "Kermarrec, Massoulié, Ganesh, Probabilistic reliable dissemination, IEEE TPDS 14(3), 2003"
    jobs = (Broadcast,)
    claims = ("no single point of failure", "reaches all with probability e^-e^-(f - ln N)")
    metrics = SPREAD
    tradeoff = Tradeoff(
        wins="seconds_to_last", pays="copies_per_delivery", against="multicast", scene={"fanout": 4},
        kill="peer-3", events=("notices that peer-3 is gone", "still sends tell() to peer-3"),
        aftermath="The peers do not learn of the death, and the copies that they send to {dead} are lost. "
        "Each peer usually gets several copies from random senders, but misses a message now and then, also "
        "without a death. A client that called {dead} tries another peer.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    fanout: int = parameter(6, "f: others that each peer sends a message to", least=1)

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Coverage is probabilistic."""
        return COVERAGE

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        system.role("peer", Gossip(addresses=addresses, fanout=self.fanout), count=self.nodes)
        system.clients(BroadcastClient(addresses=addresses))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await spread_of(x), []
