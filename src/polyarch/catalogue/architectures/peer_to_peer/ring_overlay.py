"""A ring: each peer knows only its neighbours, and a lookup walks from one to the next.

Stoica, Morris, Liben-Nowell, Karger, Kaashoek, Dabek, Balakrishnan: "Chord: a scalable peer-to-peer lookup
protocol for Internet applications", IEEE/ACM ToN 11(1), 2003, section IV-E, reduced to the upkeep of the
ring.  A peer here is one of ``chord.py`` without fingers: joining, leaving and repair are the same.

Every peer has an identifier on a ring of 2^bits.  A key belongs to its *successor*, the first peer clockwise
from it.  A peer knows its predecessor and the next few peers clockwise (its *successor list*).  A lookup goes
from neighbour to neighbour until it reaches the key: over N/2 peers if only clockwise, over N/4 if the first
peer chooses the shorter way round.  The rest of the successor list is for repair: if the successor has died,
the next one takes its place.

What is the problem with this?  The number of hops grows in proportion to N: twice as many peers, twice as
many messages and twice the time for each lookup.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.catalogue.architectures.peer_to_peer.chord import Chord, ChordRing, Found
from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.forming import formed, until_joined
from polyarch.catalogue.blocks.overlays.overlay import (
    TALLY,
    NotAMember,
    OverlayClient,
    Peer,
    figures,
    ring_of,
)
from polyarch.catalogue.blocks.overlays.ring import distance, located, within
from polyarch.core import Architecture, BadArguments, Failure, System, Tradeoff, Verdict, parameter, rpc
from polyarch.jobs.lookup import Holder, Lookup, census_of


class RingPeer(Chord):
    """One peer."""

    bits: int = 32
    """The number of bits of identifiers."""
    length: int = 4
    """Length of the successor list."""
    both_ways: bool = True
    """Whether a lookup may go counterclockwise too."""

    timeout = 1.0

    @rpc(timeout=10.0)
    async def find_successor(
        self, key: int, hops: int = 0, dead: tuple[int, ...] = (), back: bool | None = None
    ) -> Found:
        """Find the owner of a key.  ``dead``: peers that did not answer on the way here; ``back``: whether
        the lookup goes counterclockwise; the first peer decides."""
        self.handled += 1
        if key >> self.bits:
            raise BadArguments(f"the key {key} is not of {self.bits} bits")
        if back is None:
            back = self.both_ways and distance(self.me.id, key, self.bits) > 1 << (self.bits - 1)
        while self.successors:
            before, behind = self.predecessor, self.successors[0]
            if before is not None and within(key, before.id, self.me.id):
                return Found(self.me, hops, len(dead))
            arrived = within(key, self.me.id, behind.id)
            # Without a predecessor only the clockwise way remains.
            back = back and before is not None and not arrived
            n = before if back and before is not None else behind
            try:
                if arrived:
                    if n != self.me:
                        await self.at(n).ping()
                    return Found(n, hops, len(dead))
                return await self.at(n).find_successor(key, hops + 1, dead, back)
            except Failure as failure:
                await self.suspect(n, failure)
                dead += (n.id,)
        raise NotAMember(self.address)

    def forget(self, n: Peer) -> None:
        """A neighbour has died: the next one in the list takes its place."""
        if self.predecessor == n:
            self.predecessor = None
        super().forget(n)

    async def fix_fingers(self) -> bool:
        """There are no fingers."""
        return False


class RingClient(OverlayClient):
    """Looks keys up through any peer."""

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, RingPeer).find_successor(place)
        return Holder(found.peer.address, found.hops, found.timeouts)


class RingOverlay(Architecture):
    """Each peer knows only its neighbours on a ring: little upkeep, and many hops to every key."""

    source = "Stoica et al., Chord, IEEE/ACM ToN 11(1), 2003, section IV-E, without fingers"
    jobs = (Lookup,)
    claims = ("no single point of failure",)
    metrics = TALLY
    tradeoff = Tradeoff(
        wins="links", pays="hops", against="chord", kill="peer-3",
        events=("notices that peer-3 is gone", "as its successor instead of peer-3"),
        aftermath="The predecessor of {dead} links to the next peer, which closes the ring and inherits the "
        "keys. Lookups then pass along the repaired ring.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    bits: int = parameter(32, "bits per identifier", least=1, most=64)
    neighbours: int = parameter(4, "length of the successor list", least=1)
    ways: Literal["one", "both"] = parameter("both", "whether lookups go round the ring one way, or both")
    stabilize: float = parameter(0.5, "maintenance interval; 0: none", least=0, unit="s")
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start stable")
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")

    faults_not_tolerated = ChordRing.faults_not_tolerated

    def locate(self, key: int | str) -> tuple[float, str]:
        return located(key, self.bits)

    def build(self, system: System) -> None:
        if not self.stabilize and self.formation == "joined" and self.nodes > 1:
            raise ValueError("--stabilize 0 requires --formation converged")
        addresses = system.addresses("peer", self.nodes)
        ring = ring_of(addresses, self.bits)
        peer = RingPeer(
            bits=self.bits,
            length=self.neighbours,
            both_ways=self.ways == "both",
            stabilize_every=self.stabilize,
            addresses=addresses,
            arrival=self.arrival,
            ring=ring if self.formation == "converged" else (),
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(RingClient(addresses=addresses, bits=self.bits))

    async def ready(self, x: Any) -> None:
        if self.stabilize:
            await formed(x, self.is_ring, joining=until_joined(self, self.nodes), period=self.stabilize)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, self.nodes), [await self.is_ring(x)]

    async def is_ring(self, x: Any) -> Verdict:
        """Whether the neighbours of every member are the members next to it."""
        census = await census_of(x.client)
        ring = [m.address for m in census.members]
        views = await survey(x, ring, RingPeer, "neighbours")
        wrong = sum(
            a not in views
            or views[a].successors[0].address != ring[(i + 1) % len(ring)]
            or (len(ring) > 1 and getattr(views[a].predecessor, "address", "") != ring[i - 1])
            for i, a in enumerate(ring)
        )
        detail = f"{len(ring)} of {self.nodes} peers are members, {wrong} with a wrong neighbour"
        return Verdict("the peers form one ring", len(ring) == self.nodes and not wrong, detail)
