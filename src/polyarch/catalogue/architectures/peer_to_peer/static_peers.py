"""Static peers: all know each other from the start, so that every lookup takes one hop.

Full membership tables as in Gupta, Liskov and Rodrigues, "Efficient routing for peer-to-peer overlays", NSDI
2004 (one-hop lookups), but without their protocol that updates the tables: membership is fixed.

Every peer has the same table of all peers, in the order of their identifiers.  A key belongs to its
successor, the first peer clockwise from it, as in Chord.  The peer that is asked finds the successor in its
table and asks it; if that is dead, the next one; and it avoids the dead one for a while.

What is the problem with this?  No peer can join.  Each peer stores N - 1 addresses: to keep the tables up to
date, every join and leave would take a message to all peers.  A peer notices the failure of another one only
when a lookup runs into it.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from typing import Any

from polyarch.catalogue.blocks.overlays.overlay import (
    TALLY,
    NotAMember,
    OverlayClient,
    Participant,
    Peer,
    figures,
    ring_of,
)
from polyarch.catalogue.blocks.overlays.ring import located
from polyarch.core import (
    Architecture,
    BadArguments,
    Failure,
    Picture,
    Record,
    System,
    Tradeoff,
    Verdict,
    parameter,
    rpc,
)
from polyarch.jobs.lookup import Holder, Lookup, census_of, identifier


class Found(Record, array_like=True):
    """The owner of a key, and the cost of finding it."""

    peer: Peer
    hops: int
    timeouts: int


class StaticPeer(Participant):
    """One peer."""

    bits: int = 32
    ring: tuple[Peer, ...]
    """All peers, in the order of their identifiers: the same table everywhere."""
    shun: float = 2.0
    """Seconds for which a peer that did not answer is avoided."""

    async def start(self) -> None:
        await super().start()
        self.me = Peer(identifier(self.address, self.bits), self.address)
        self.left = False
        self.dead_until: dict[str, float] = {}

    @rpc(timeout=4.0)
    async def find(self, key: int) -> Found:
        """Find the owner of a key."""
        self.handled += 1
        if key >> self.bits:
            raise BadArguments(f"the key {key} is not of {self.bits} bits")
        if self.left:
            raise NotAMember(self.address)
        timeouts = 0
        for peer in self.clockwise(key):
            if peer == self.me:
                break
            if self.dead_until.get(peer.address, 0.0) > self.now:
                continue
            try:
                await self.at(peer).own(key)
                self.dead_until.pop(peer.address, None)
                return Found(peer, 1, timeouts)
            except Failure:
                self.dead_until[peer.address] = self.now + self.shun
                timeouts += 1
        return Found(self.me, 0, timeouts)

    def clockwise(self, key: int) -> Iterator[Peer]:
        """All peers, in their order clockwise from a key."""
        at, n = bisect_left(self.ring, Peer(key, "")), len(self.ring)
        return (self.ring[(at + i) % n] for i in range(n))

    @rpc(timeout=0.5)
    async def own(self, key: int) -> None:
        """Handle a lookup as the owner of the key."""
        self.handled += 1
        if self.left:
            raise NotAMember(self.address)

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        self.left = True  # all peers would have to be notified, so none is

    def place(self) -> int:
        if self.left:
            raise NotAMember(self.address)
        return self.me.id

    def links(self) -> int:
        return len(self.ring) - 1

    def picture(self) -> Picture:
        return Picture(ring=self.me.id / (1 << self.bits), state={"identifier": self.me.id})


class StaticClient(OverlayClient):
    """Looks keys up through any peer."""

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, StaticPeer).find(place)
        return Holder(found.peer.address, found.hops, found.timeouts)


class StaticPeers(Architecture):
    """Peers that all know each other from the start: one hop to the owner of any key."""

    source = "Gupta, Liskov, Rodrigues, Efficient routing for peer-to-peer overlays, NSDI 2004 (its tables)"
    jobs = (Lookup,)
    claims = ("no single point of failure", "lookups in one hop", "no upkeep")
    metrics = TALLY
    tradeoff = Tradeoff(
        wins="hops", pays="links", against="chord", scene={"nodes": 32}, kill="peer-3",
        events=("notices that peer-3 is gone", "instead of peer-3"),
        settings=("shun",),
        aftermath="Every peer knows all others. One whose lookup runs into {dead} asks the next peer on the "
        "ring instead, and avoids {dead} for a while. Nobody else is told.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    bits: int = parameter(32, "bits per identifier", least=1, most=64)
    shun: float = parameter(2.0, "how long a silent peer is avoided", least=0, unit="s")

    # Silent peers are considered dead, and the next one answers in their place.
    faults_not_tolerated = ("pause", "partition", "loss", "delay")

    def locate(self, key: int | str) -> tuple[float, str]:
        return located(key, self.bits)

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        ring = ring_of(addresses, self.bits)
        system.role("peer", StaticPeer(bits=self.bits, ring=ring, shun=self.shun), count=self.nodes)
        system.clients(StaticClient(addresses=addresses, bits=self.bits))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        measured = await figures(x, self.nodes)
        census = await census_of(x.client)
        detail = f"{len(census.members)} of {self.nodes}"
        return measured, [Verdict("every peer is a member", len(census.members) == self.nodes, detail)]
