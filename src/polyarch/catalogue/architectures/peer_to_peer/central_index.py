"""A central index: peers store the content, and a server knows which peers have which keys.

Napster (1999); as an architecture: Androutsellis-Theotokis and Spinellis, "A survey of peer-to-peer content
distribution technologies", ACM Computing Surveys 36(4), 2004 (*hybrid decentralised*).

A peer *registers* its content at the index.  To find a key, a peer asks the index, which names the peers that
have registered it, and then asks one of those: the content never passes through the index.  Registrations are
*soft state*: a peer refreshes its own periodically, and is forgotten otherwise.  So the index needs no disk;
after a restart it is complete again in one round of refreshes.

What is the problem with this?  Without the index nothing is found: it is a single point of failure (and of
attack: that is how Napster ended).  It also handles a message for every lookup, and all the upkeep.
"""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.overlays.forming import formed
from polyarch.catalogue.blocks.overlays.overlay import TALLY, NotAMember, Participant, figures
from polyarch.catalogue.blocks.overlays.placed import BITS, Found, Keeper, PlacingClient, Registrations
from polyarch.core import (
    Architecture,
    BadArguments,
    Failure,
    Refused,
    System,
    Tradeoff,
    Verdict,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.lookup import Holder, Lookup, NotFound


class NoIndex(Refused, code="no-index"):
    """The index does not answer, so that nothing can be found."""


# -- the index ----------------------------------------------------------------------------------------------


class Index(Participant):
    """Knows which peers hold which keys, as long as they refresh their registrations."""

    forget_after: float = 3.0
    """Seconds after which a silent peer is forgotten."""

    async def start(self) -> None:
        await super().start()
        self.peers = Registrations[str](self.forget_after)
        self.every(self.forget_after / 3, self.expire)

    @rpc
    async def register(self, peer: str, places: tuple[int, ...]) -> None:
        """A peer holds exactly these keys."""
        self.peers.register(peer, places, self.now)

    @rpc
    async def refresh(self, peer: str) -> bool:
        """A peer renews its registration.  False: it is unknown or expired, and must register again."""
        return self.peers.refresh(peer, self.now)

    @rpc
    async def unregister(self, peer: str) -> None:
        """A peer leaves."""
        self.peers.forget(peer)

    @rpc
    async def query(self, place: int) -> tuple[str, ...]:
        """The peers that hold a key."""
        self.handled += 1
        return self.peers.holders(place)

    def expire(self) -> None:
        """Forget silent peers."""
        self.peers.expire(self.now)

    def place(self) -> int:
        raise NotAMember(f"{self.address} is the index, not a peer")

    def links(self) -> int:
        return len(self.peers)


# -- the peers ----------------------------------------------------------------------------------------------


class Peer(Keeper):
    """Holds content, and searches for more."""

    index: Index
    refresh_every: float = 1.0
    """Seconds between two refreshes of its registration."""

    async def start(self) -> None:
        await super().start()
        self.spawn(self.enter())
        self.every(self.refresh_every, self.refresh, jitter=0.1)

    async def enter(self) -> None:
        """Register, and repeat until the index is up."""
        while not await self.announce():
            await self.sleep(0.2)

    async def announce(self) -> bool:
        """Register what this peer holds; return whether the index has answered."""
        try:
            await self.index.register(self.address, tuple(sorted(self.places)))
        except Failure:
            return False
        self.member = True
        return True

    async def refresh(self) -> None:
        """Refresh the registration, or register again if the index has forgotten it."""
        if self.member and not await self.index.refresh(self.address):
            await self.announce()

    @rpc(timeout=3.0)
    async def search(self, place: int) -> Found:
        """Find a peer that holds a key."""
        self.handled += 1
        if place >> BITS:
            raise BadArguments(f"the key {place} is not of {BITS} bits")
        if not self.member:
            raise NotAMember(self.address)
        try:
            named = await self.index.query(place)
        except Failure as failure:
            raise NoIndex(str(failure)) from failure
        if found := await self.first_holder(list(named), place, 1):
            return found
        raise NotFound(f"the index named {len(named)} peers, and none of them has the key")

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        self.member = False
        await self.index.unregister(self.address)

    def links(self) -> int:
        return 1


class IndexClient(PlacingClient):
    """Searches through any peer."""

    final = (*PlacingClient.final, NoIndex)  # the others have no other index

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, Peer).search(place)
        return Holder(found.holder, found.hops, found.timeouts)


# -- the architecture ---------------------------------------------------------------------------------------


class CentralIndex(Architecture):
    """Peers hold the content, and a server knows which ones: lookups take one hop, or fail without the
    server."""

    source = "Napster, 1999; Androutsellis-Theotokis and Spinellis, ACM Computing Surveys 36(4), 2004"
    jobs = (Lookup,)
    claims = ("lookups in one hop, whatever the number of peers",)
    metrics = TALLY
    tradeoff = Tradeoff(
        wins="messages per operation", pays="imbalance", against="flooding", kill="index-0",
        events=("notices that the index is gone", "failed"), service="stops",
        aftermath="Only the index knows which peer has which key. Every lookup fails until it is revived, "
        "although the peers still have the content.",
    )  # fmt: skip
    faults_not_tolerated = ("drift",)  # a peer with a slow clock refreshes too late, and is forgotten

    nodes: int = parameter(16, "peers", least=1)
    copies: int = parameter(3, "peers that hold the content of a key", least=1)
    refresh: float = parameter(1.0, "time between refreshes of a registration", least=0.01, unit="s")

    def build(self, system: System) -> None:
        index = Index(forget_after=3 * self.refresh)
        system.role("index", index)
        system.role("peer", Peer(index=index, refresh_every=self.refresh), count=self.nodes)
        system.clients(
            IndexClient(
                addresses=system.addresses("peer", self.nodes),
                servers=system.addresses(index),
                bits=BITS,
                rule="holders",
                copies=self.copies,
            )
        )

    async def ready(self, x: Any) -> None:
        await formed(x, self.is_known, period=self.refresh)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await figures(x, self.nodes + 1), [await self.is_known(x)]

    async def is_known(self, x: Any) -> Verdict:
        """Whether the index knows all peers."""
        told = await settle(x.at("index-0", Index).standing())
        known = 0 if isinstance(told[0], Failure) else told[0].links
        return Verdict("the index knows every peer", known == self.nodes, f"{known} of {self.nodes}")
