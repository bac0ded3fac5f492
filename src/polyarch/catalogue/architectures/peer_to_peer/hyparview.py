"""HyParView: a small view to send messages to, and a large one from which failed neighbours are replaced.

Leitão, Pereira, Rodrigues: "HyParView: a membership protocol for reliable gossip-based broadcast", DSN 2007,
and technical report DI-FCUL TR-07-13.  Algorithm and sections below are those of the report.

A peer keeps two views.  Its *active view* is small (5) and symmetric: the peer has an open connection to each
neighbour in it, so that both notice at once if the other one fails.  A message is *flooded* over the
connections, and so reaches all peers that are connected at all.  The *passive view* is larger (30) and holds
only addresses, which shuffles refresh.  When a neighbour fails, a peer of the passive view takes its place.

A connection consists of two calls, one in each direction, which are answered when it is closed.  If the other
end dies the call fails, as a TCP connection would.

The paper's peers join once and never restart, and its network is never split.  Otherwise a group can become
an *island*, with connections only inside, and stay one: full active views ask for no neighbours.  So a peer
that has restarted or lost a neighbour follows the connections until it has seen more peers than its views
hold.  If they end before that, it connects to a peer outside.  Larger islands find each other only through
peers that did not answer, and that somebody still remembers.

What is the problem with this?  A flood sends each message over every connection in at least one direction,
about 4 copies for each peer; and with so few neighbours, paths are more than twice as long as with Cyclon's
views. A neighbour that is merely slow is considered dead.  And when nearly all peers have died at once, a
peer without a live one in either view is isolated.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Sequence
from itertools import islice
from math import inf
from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.broadcast import COVERAGE, BroadcastClient, News
from polyarch.catalogue.blocks.overlays.graphs import random_regular
from polyarch.catalogue.blocks.overlays.lost import remember, try_lost_one
from polyarch.catalogue.blocks.overlays.overlay import NotAMember, place_in
from polyarch.catalogue.blocks.overlays.partial_views import (
    ViewKeeper,
    ViewsOverlay,
    enter,
    try_to_join,
    views_of,
)
from polyarch.core import (
    Failure,
    Future,
    Picture,
    Random,
    Refused,
    System,
    Tradeoff,
    Unreachable,
    Verdict,
    oneway,
    parameter,
    rpc,
)
from polyarch.jobs.broadcast import members_of


class NotNeighbours(Refused, code="not-neighbours"):
    """The receiver has no connection to the sender."""


class HyParView(ViewKeeper):
    """One peer."""

    cycle: float = 1.0
    """Seconds between two shuffles that it begins; 0: none, for experiments without them."""
    active_size: int = 5
    """The fanout of the flood, plus one for the neighbour that a message came from."""
    passive_size: int = 30
    active_walk: int = 6
    """ARWL: steps of the random walks that add a newcomer to active views, and of shuffles."""
    passive_walk: int = 3
    """PRWL: steps before its end at which such a walk adds the newcomer to a passive view."""
    active_share: int = 3
    """ka: number of peers from the active view in a shuffle."""
    passive_share: int = 4
    """kp: number of peers from the passive view in a shuffle."""
    repairs: bool = True
    """Whether a failed neighbour is replaced from the passive view."""
    connections: tuple[tuple[int, ...], ...] = ()
    """Set to start with connections instead of joining: for each of ``addresses``, the numbers of its first
    neighbours."""

    timeout = 0.5

    async def start(self) -> None:
        await super().start()
        # neighbour -> set when this end closes the connection to it
        self.active: dict[str, Future[None]] = {}
        self.passive: list[str] = []
        self.given: list[str] = []  # peers sent in the last shuffle, which are replaced first
        self.repairing = False
        self.in_doubt = self.restarted  # whether it may have come to be on an island since it last looked
        self.lost: tuple[str, ...] = ()
        if self.connections and not self.restarted:
            self.begin_connected()
        else:
            self.spawn(enter(self))
        if self.cycle:
            self.every(self.cycle, self.begin_shuffle)

    def neighbours(self) -> Collection[str]:
        return self.active

    def begin_connected(self) -> None:
        """Start as a member, with the given connections and random peers in the passive view."""
        self.entered = True
        for i in self.connections[place_in(self.addresses, self.address)]:
            self.add_to_active(self.addresses[i])
        enough = min(self.passive_size + len(self.active) + 1, len(self.addresses))
        for peer in self.random.sample(self.addresses, enough):
            if len(self.passive) < self.passive_size:
                self.add_to_passive(peer)

    # -- joining (algorithm 1) -----------------------------------------------------------------------------

    async def join_through(self, contact: str) -> None:
        try:
            await self.at(contact).join(self.address)
        except Failure as failure:
            self.missed(contact, failure)
            raise

    @rpc
    async def join(self, newcomer: str) -> None:
        """A newcomer has chosen this peer as its contact."""
        self.must_belong()
        self.add_to_active(newcomer)
        for n in self.active:
            if n != newcomer:
                self.at(n).forward_join(self.address, newcomer, self.active_walk)

    @oneway
    def forward_join(self, sender: str, newcomer: str, ttl: int) -> None:
        """A random walk for a newcomer: the peer at its end adds it to its active view."""
        others = [n for n in self.active if n != sender and n != newcomer]
        if ttl == 0 or not others:
            self.add_to_active(newcomer)
            return
        if ttl == self.passive_walk:
            self.add_to_passive(newcomer)
        self.at(self.random.choice(others)).forward_join(self.address, newcomer, ttl - 1)

    def add_to_active(self, peer: str) -> None:
        """Connect to a peer; if the view is full, disconnect a random neighbour first."""
        if peer == self.address or peer in self.active:
            return
        if peer in self.passive:
            self.passive.remove(peer)
        if len(self.active) >= self.active_size:
            dropped = self.random.choice(list(self.active))
            self.active.pop(dropped).set(None)
            self.add_to_passive(dropped)
            self.in_doubt = True
        closed = self.active[peer] = self.future()
        self.spawn(self.connect(peer, closed))

    def add_to_passive(self, peer: str) -> None:
        """Remember a peer; if the view is full, replace one that the last shuffle has sent, or else a random
        one (section 4.5)."""
        if peer == self.address or peer in self.active or peer in self.passive:
            return
        if len(self.passive) >= self.passive_size:
            given = next((p for p in self.given if p in self.passive), None)
            self.passive.remove(given or self.random.choice(self.passive))
        self.passive.append(peer)

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Close all connections."""
        active, self.active, self.passive = self.active, {}, []
        self.entered = False
        for closed in active.values():
            closed.set(None)

    # -- connections and failures (sections 4.1 and 4.3) ---------------------------------------------------

    async def connect(self, peer: str, closed: Future[None]) -> None:
        """Keep a connection until one of its ends closes it, or the peer fails."""
        try:
            await self.at(peer, timeout=inf).connected(self.address)
        except Failure:
            lives = False
        else:
            lives = True
        if self.active.get(peer) is closed:
            self.lose(peer)
            if lives:
                self.add_to_passive(peer)
            else:
                self.lost = remember(self.lost, peer)

    @rpc
    async def connected(self, peer: str) -> None:
        """The other direction of a connection: answered when this peer closes it."""
        self.add_to_active(peer)
        await self.active[peer]

    def lose(self, peer: str) -> None:
        """Remove a neighbour, and replace it."""
        closed = self.active.pop(peer, None)
        if closed is not None:
            closed.set(None)
            self.in_doubt = True
            if self.repairs:
                self.spawn(self.repair())

    async def repair(self) -> None:
        """Ask the peers of the passive view, in random order, to become neighbours, until the active view is
        full.  Remove those that do not answer."""
        if self.repairing:
            return
        self.repairing = True
        for q in self.random.sample(self.passive, len(self.passive)):
            if len(self.active) >= self.active_size:
                break
            if q in self.passive:
                try:
                    if await self.at(q).neighbour(self.address, not self.active):
                        self.add_to_active(q)
                except Failure:
                    self.lost = remember(self.lost, q)
                    if q in self.passive:
                        self.passive.remove(q)
        self.repairing = False

    @rpc
    async def neighbour(self, peer: str, high: bool) -> bool:
        """A peer asks to become a neighbour.  With high priority (it has no others) it is always accepted;
        with low priority only if there is room."""
        self.must_belong()
        if peer not in self.active:
            if len(self.active) >= self.active_size and not high:
                return False
            self.add_to_active(peer)
        return True

    async def reunite(self, peer: str) -> None:
        """After a network partition: one connection from each peer to the other part is more than enough."""
        await self.at(peer).neighbour(self.address, True)
        self.add_to_active(peer)
        self.lost = ()
        self.in_doubt = True  # there may be more parts, or the peer was in this one

    def missed(self, peer: str, failure: Failure) -> None:
        """Remember a peer that may be cut off.  One that is down, or no member, will join by itself."""
        if not isinstance(failure, Unreachable | NotAMember):
            self.lost = remember(self.lost, peer)

    async def escape_island(self) -> None:
        """If the connections lead to few peers, connect to one of the others."""
        self.in_doubt = False
        enough = min(self.active_size + self.passive_size + 2, len(self.addresses))
        seen = [self.address, *self.active]
        for peer in islice(seen, 1, None):  # breadth first: the list grows
            if len(seen) >= enough:
                return
            try:
                seen += [n for n in await self.at(peer).view() if n not in seen]
            except Failure:
                self.in_doubt = True
                return
        outside = [a for a in self.addresses if a not in seen]
        for peer in self.random.sample(outside, len(outside)):
            try:
                self.must_belong()
                return await self.reunite(peer)
            except Failure as failure:
                self.missed(peer, failure)

    # -- shuffles (section 4.4) ----------------------------------------------------------------------------

    async def begin_shuffle(self) -> None:
        """Once in each cycle: send some peers of both views on a random walk.  First, the next neighbour on
        it must answer a heartbeat, because not every failure resets connections."""
        if not self.active:
            return await try_to_join(self) if self.entered else None
        if len(self.active) < self.active_size and self.repairs:
            self.spawn(self.repair())
        if self.in_doubt and self.repairs:
            self.spawn(self.escape_island())
        neighbours = list(self.active)
        active = self.random.sample(neighbours, min(self.active_share, len(neighbours)))
        self.given = self.random.sample(self.passive, min(self.passive_share, len(self.passive)))
        self.spawn(try_lost_one(self, self.reunite))
        n = self.random.choice(neighbours)
        try:
            await self.at(n).keep_alive(self.address)
        except Failure:
            self.lose(n)
            self.lost = remember(self.lost, n)
        else:
            self.at(n).shuffle(self.address, (self.address, *active, *self.given), self.active_walk - 1)

    @rpc
    async def keep_alive(self, sender: str) -> None:
        """Answer a neighbour's heartbeat."""
        if sender not in self.active:
            raise NotNeighbours(self.address)

    @oneway
    def shuffle(self, sender: str, peers: tuple[str, ...], ttl: int) -> None:
        """Addresses on a random walk, beginning with that of the peer that started it.  The peer at the end
        keeps them, and returns as many from its passive view."""
        others = [n for n in self.active if n != sender and n != peers[0]]
        if ttl and others:
            self.at(self.random.choice(others)).shuffle(self.address, peers, ttl - 1)
        elif peers[0] != self.address:
            self.given = self.random.sample(self.passive, min(len(peers), len(self.passive)))
            self.at(peers[0]).shuffle_reply(tuple(self.given))
            self.shuffle_reply(peers)

    @oneway
    def shuffle_reply(self, peers: tuple[str, ...]) -> None:
        """Addresses from the other end of a shuffle."""
        for peer in peers:
            self.add_to_passive(peer)
        self.given = []

    # -- broadcast (section 4.1) ---------------------------------------------------------------------------

    def disseminate(self, news: News) -> None:
        """Flood a message."""
        self.flood(news, self.address)

    def flood(self, news: News, sender: str) -> None:
        """Send a message over all connections except the one that it came from."""
        for n in self.active:
            if n != sender:
                self.sent += 1
                self.at(n).tell(self.address, news)

    @oneway
    def tell(self, sender: str, news: News) -> None:
        """A message from a neighbour."""
        if self.receive(news):
            self.flood(news, sender)

    def picture(self) -> Picture:
        return dataclasses.replace(super().picture(), knows={"passive view": self.passive})


class HyParViewOverlay(ViewsOverlay):
    """Floods messages over few connections; a larger view replaces failed neighbours."""

    name = "hyparview"
    source = "Leitão, Pereira, Rodrigues, HyParView, DSN 2007"
    claims = ("no single point of failure", "every message reaches all while no peer fails")
    tradeoff = Tradeoff(
        wins="copies_per_delivery", pays="upkeep", against="cyclon", scene={"active": 3}, kill="peer-3",
        events=("notices that peer-3 is gone", "drops the neighbour peer-3"),
        aftermath="The neighbours of {dead} notice at once that their connections have broken, and ask "
        "peers of their passive views to take its place. The place may stay empty, because a peer whose own "
        "places are full refuses, unless the asker has no neighbour left. Messages still reach every living "
        "peer.",
    )  # fmt: skip

    active: int = parameter(5, "active view size (2 forms rings)", least=3)
    passive: int = parameter(30, "passive view size", least=1)
    active_walk: int = parameter(6, "ARWL: steps of a newcomer's random walks, and of shuffles", least=1)
    passive_walk: int = parameter(3, "PRWL: remaining steps at which a walk enters a passive view", least=0)
    cycle: float = parameter(1.0, "time between shuffles of a peer; 0: none", least=0, unit="s")
    repairs: bool = parameter(True, "replace a failed neighbour from the passive view")
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start connected")
    wiring: int = parameter(0, "with --formation converged: the random graph's seed", least=0)
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Messages in transit when peers fail may be lost with them."""
        return COVERAGE if faults else ()

    def build(self, system: System) -> None:
        if self.passive_walk > self.active_walk:
            raise ValueError(
                f"--passive-walk {self.passive_walk} must not exceed --active-walk {self.active_walk}"
            )
        addresses = system.addresses("peer", self.nodes)
        peer = HyParView(
            addresses=addresses,
            active_size=self.active,
            passive_size=self.passive,
            active_walk=self.active_walk,
            passive_walk=self.passive_walk,
            cycle=self.cycle,
            repairs=self.repairs,
            connections=self.wired() if self.formation == "converged" else (),
            arrival=self.arrival,
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(BroadcastClient(addresses=addresses))

    def wired(self) -> tuple[tuple[int, ...], ...]:
        """A random graph in which all peers have as many neighbours as an active view holds; or fewer, if
        there are too few peers or no such graph."""
        degree = min(self.active, self.nodes - 1)
        degree -= self.nodes * degree % 2
        graph = random_regular(self.nodes, degree, Random(self.wiring).fork("connections"))
        return tuple(map(tuple, graph))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        figures, verdicts = await super().observe(x)
        return figures, [*verdicts, await self.is_symmetric(x)]

    async def is_symmetric(self, x: Any) -> Verdict:
        """Whether every connection is open at both ends."""
        for _ in range(10 * self.active):  # a heartbeat goes to one random neighbour in each cycle
            views = await views_of(x, list((await members_of(x.client)).lives))
            half = [(a, n) for a, view in views.items() for n in view if a not in views.get(n, ())]
            if not half:
                break
            await x.sleep(self.cycle)  # it may be opening or closing; otherwise a heartbeat will notice
        first = "; first: {} of {}".format(*half[0][::-1]) if half else ""
        detail = f"{sum(map(len, views.values()))} ends, {len(half)} without the other one{first}"
        return Verdict("connections are open at both ends", not half, detail)
