"""Superpeers: the most capable peers work for the others.

Yang and Garcia-Molina: "Designing a super-peer network", ICDE 2003; van Steen and Tanenbaum, Distributed
Systems, 4th ed., section 2.4.  Superpeers are chosen much as in Montresor, "A robust protocol for building
superpeer overlay topologies", P2P 2004: the more capable of two peers takes over the other's leaves.

Peers form *clusters*.  The most capable peers of a cluster are its superpeers, the others their *leaves*.  A
leaf asks its superpeer, which asks the superpeers of all other clusters if the key is not in its own: asking
many over one hop costs less than a flood over several (Yang and Garcia-Molina, rules 3 and 4).  A superpeer
is one of:

``index``   knows which keys its leaves hold, and answers for them
``broker``  knows only its leaves, and forwards each query to them

There are no elections.  Each peer periodically registers, and receives a list of the most capable peers in
its cluster.  If a superpeer dies, the others turn to the next one on that list; if a more capable peer joins,
they move to it.  With a *redundancy* of 2, leaves have two superpeers each.

What are potential issues?  A superpeer does the work of many peers.  If it dies, its leaves' keys cannot be
found until they have another one, unless there is a redundant superpeer, which doubles the cost.
"""

from __future__ import annotations

from collections.abc import Awaitable, Mapping, Sequence
from math import isqrt
from statistics import fmean
from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.forming import formed
from polyarch.catalogue.blocks.overlays.overlay import TALLY, NotAMember, figures, place_in
from polyarch.catalogue.blocks.overlays.placed import BITS, Found, Keeper, PlacingClient, Registrations
from polyarch.core import (
    Architecture,
    BadArguments,
    Failure,
    Future,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    oneway,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.lookup import Holder, Lookup, NotFound, identifier

HEIRS = 3
"""Number of candidates that a peer knows in addition to its superpeers."""


class NotASuperpeer(Refused, code="not-a-superpeer"):
    """The peer is a leaf, or no superpeer of the leaf answers."""


class Capable(Record, array_like=True, order=True):
    """A peer and its capacity.  The most capable one sorts first."""

    weakness: float
    """1 / capacity."""
    address: str


def capable(address: str) -> Capable:
    """A peer with its capacity, which follows a Pareto distribution: few peers are far more capable than most
    (as measured for Gnutella by Saroiu, Gummadi and Gribble, MMCN 2002)."""
    return Capable((1 + identifier(f"capacity of {address}", 32)) / 2**32, address)


class Named(Record, array_like=True):
    """Peers that are reported to hold a key."""

    holders: tuple[str, ...] = ()
    hops: int = 0
    """Number of superpeers that were asked one after the other."""


class State(Record, array_like=True):
    """A peer's current state."""

    superpeers: tuple[str, ...]
    """The superpeers of its cluster, as far as it knows."""
    leaves: int
    """Number of peers that have registered with it."""
    handled: int
    """Number of lookup messages that it has handled."""


class Peer(Keeper):
    """A leaf, or a superpeer as long as it is among the most capable peers of its cluster."""

    addresses: tuple[str, ...]
    """All potential peers.  A peer's number determines its cluster."""
    clusters: int
    redundancy: int = 1
    """Number of superpeers in each cluster."""
    mode: Literal["index", "broker"] = "index"
    refresh: float = 1.0
    """Seconds between two registrations of a peer."""

    async def start(self) -> None:
        await super().start()
        self.me = capable(self.address)
        self.cluster = place_in(self.addresses, self.address) % self.clusters
        self.best: tuple[Capable, ...] = (self.me,)
        """The most capable peers of its cluster: its superpeers, and their successors."""
        self.leaves = Registrations[Capable](3 * self.refresh)
        self.registered: dict[Capable, int] = {}  # number of keys registered with each superpeer
        self.elsewhere: dict[int, tuple[str, ...]] = {}  # superpeers of other clusters
        self.member = True
        self.spawn(self.announce())
        self.every(self.refresh, self.announce, jitter=0.1)

    # -- who is a superpeer ---------------------------------------------------------------------------------

    @property
    def superpeers(self) -> tuple[Capable, ...]:
        """The superpeers of its cluster."""
        return self.best[: self.redundancy]

    async def announce(self) -> None:
        """Register with the superpeers; if they name more capable ones, or do not answer, register with
        others."""
        if not self.member:
            return
        self.leaves.expire(self.now)
        answered, named, new = {self.me: True}, [self.me], list(self.superpeers)
        if self.me in new:
            new += await self.look_around()
        while new := [peer for peer in dict.fromkeys(new) if peer not in answered]:
            for peer, told in zip(new, await settle(*map(self.register_with, new))):
                answered[peer] = not isinstance(told, Failure)
                if isinstance(told, Failure):
                    self.leaves.forget(peer)
                else:
                    named += [peer, *told]
            alive = [peer for peer in sorted({*self.best, *named}) if answered.get(peer, True)]
            new = alive[: self.redundancy]
        alive = [peer for peer in sorted({*self.leaves, *named}) if answered.get(peer, True)]
        self.best = tuple(alive[: self.redundancy + HEIRS])

    async def look_around(self) -> Sequence[Capable]:
        """For a superpeer: the superpeers that a random peer of its cluster knows.  At the start each peer
        knows only itself, and after a partition there are several groups."""
        self.elsewhere.pop(
            self.random.below(self.clusters), None
        )  # forget one cluster's superpeers, which may have changed
        others = [a for a in self.addresses[self.cluster :: self.clusters] if a != self.address]
        try:
            return await self.at(self.random.choice(others)).who_leads() if others else ()
        except Failure:
            return ()

    async def register_with(self, superpeer: Capable) -> tuple[Capable, ...]:
        """Register with a superpeer, and send the keys that this peer holds if they have changed; returns the
        most capable peers of the cluster."""
        held = tuple(sorted(self.places)) if self.mode == "index" else ()
        at = self.at(superpeer)
        if self.registered.get(superpeer) == len(held) and (best := await at.register(self.me, None)):
            return best
        best = await at.register(self.me, held)
        self.registered[superpeer] = len(held)
        return best

    @rpc
    async def register(self, peer: Capable, places: tuple[int, ...] | None) -> tuple[Capable, ...]:
        """A peer registers with its keys (None: unchanged).  Returns the most capable peers that are known
        here, or none if the peer is unknown and must send its keys."""
        if not self.member:
            raise NotAMember(self.address)
        if places is not None:
            self.leaves.register(peer, places, self.now)
        elif not self.leaves.refresh(peer, self.now):
            return ()
        return tuple(sorted({self.me, *self.leaves, *self.superpeers}))[: self.redundancy + HEIRS]

    @rpc
    async def who_leads(self) -> tuple[Capable, ...]:
        """The superpeers of this cluster."""
        if not self.member:
            raise NotAMember(self.address)
        return self.superpeers

    # -- searching ------------------------------------------------------------------------------------------

    @rpc(timeout=5.0)
    async def search(self, place: int) -> Found:
        """Find a peer that holds a key."""
        self.handled += 1
        if place >> BITS:
            raise BadArguments(f"the key {place} is not of {BITS} bits")
        if not self.member:
            raise NotAMember(self.address)
        named = await self.ask_superpeer(place)
        if found := await self.first_holder(list(named.holders), place, named.hops):
            return found
        raise NotFound(f"the superpeers named {len(named.holders)} peers, and none of them has the key")

    async def ask_superpeer(self, place: int) -> Named:
        """The result of one of its superpeers, chosen at random to share the load."""
        if self.me in self.superpeers:
            return await self.find(place)
        for superpeer in self.random.sample(self.superpeers, len(self.superpeers)):
            try:
                return await self.at(superpeer).find(place)
            except Failure:
                pass
        self.spawn(self.announce())
        raise NotASuperpeer(f"no superpeer of {self.address} answers")

    @rpc(timeout=3.0)
    async def find(self, place: int) -> Named:
        """For a leaf: the peers that hold a key, in this cluster or else in another one."""
        if here := await self.query(place):
            return Named(here, 1)
        others = (cluster for cluster in range(self.clusters) if cluster != self.cluster)
        return Named(await self.first(*(self.ask(cluster, place) for cluster in others)), 2)

    @rpc
    async def query(self, place: int) -> tuple[str, ...]:
        """The peers of this cluster that hold a key."""
        self.handled += 1
        if self.me not in self.superpeers:
            raise NotASuperpeer(self.address)
        if self.member and place in self.places:
            return (self.address,)
        if self.mode == "index":
            return tuple([peer.address for peer in self.leaves.holders(place)])
        return await self.first(*(self.ask_leaf(peer.address, place) for peer in self.leaves))

    async def ask_leaf(self, leaf: str, place: int) -> tuple[str, ...]:
        """For a broker: the leaf's address if it holds a key."""
        return (leaf,) if await self.at(leaf, timeout=0.5).holds(place) else ()

    async def ask(self, cluster: int, place: int) -> tuple[str, ...]:
        """The peers of another cluster that hold a key, if one of its superpeers answers."""
        for _ in range(self.redundancy + 2):
            known = self.elsewhere.get(cluster) or await self.learn(cluster)
            superpeer = self.random.choice(known) if known else ""
            try:
                if superpeer:
                    return await self.at(superpeer).query(place)
            except Failure:  # the superpeer is dead, or has become a leaf
                self.elsewhere[cluster] = tuple([other for other in known if other != superpeer])
        return ()

    async def learn(self, cluster: int) -> tuple[str, ...]:
        """The superpeers of another cluster, according to a random peer in it; none if that does not
        answer."""
        member = self.random.choice(self.addresses[cluster :: self.clusters])
        for told in await settle(self.at(member).who_leads()):
            if not isinstance(told, Failure):
                self.elsewhere[cluster] = tuple([peer.address for peer in told])
        return self.elsewhere.get(cluster, ())

    async def first(self, *questions: Awaitable[tuple[str, ...]]) -> tuple[str, ...]:
        """The first answer that names a holder; none if there is none."""
        found: Future[tuple[str, ...]] = self.future()

        async def wait(question: Awaitable[tuple[str, ...]]) -> None:
            if named := await question:
                found.set(named)

        async def wait_for_all() -> None:
            await settle(*map(wait, questions))
            found.set(())

        self.spawn(wait_for_all())
        return await found

    # -- leaving, and figures -------------------------------------------------------------------------------

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        self.member = False
        for superpeer in self.superpeers:
            self.at(superpeer).gone(self.me)

    @oneway
    def gone(self, peer: Capable) -> None:
        """A leaf leaves."""
        self.leaves.forget(peer)

    def links(self) -> int:
        near = {peer.address for peer in (*self.best, *self.leaves)} - {self.address}
        return len(near) + sum(map(len, self.elsewhere.values()))

    @rpc
    async def state(self) -> State:
        """Its current state."""
        return State(tuple([peer.address for peer in self.superpeers]), len(self.leaves), self.handled)

    def picture(self) -> Picture:
        return Picture(
            group=f"cluster {self.cluster}",
            role="superpeer" if self.me in self.superpeers else "leaf",
            links={"superpeer": [peer for peer in self.superpeers if peer != self.me]},
            knows={"other clusters": [address for known in self.elsewhere.values() for address in known]},
            state={"registered peers": len(self.leaves)},
        )


class SuperpeersClient(PlacingClient):
    """Searches through any peer."""

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, Peer).search(place)
        return Holder(found.holder, found.hops, found.timeouts)


# -- the architecture ---------------------------------------------------------------------------------------


class Superpeers(Architecture):
    """The most capable peers answer for the others, which are their leaves."""

    source = "Yang and Garcia-Molina, Designing a super-peer network, ICDE 2003"
    jobs = (Lookup,)
    claims = (
        "no single point of failure",
        "lookups in two hops, whatever the number of peers",
        "the most capable peers are superpeers",
    )
    metrics = {
        **TALLY,
        "superpeer_load": "mean lookup messages handled by a superpeer, relative to a leaf",
    }
    tradeoff = Tradeoff(
        wins="messages per operation", pays="imbalance", against="flooding", kill="leader",
        events=("becomes a superpeer",), service="recovers",
        aftermath="The leaves of {dead} turn to the next most capable peer, which becomes a superpeer. "
        "Their keys cannot be found until they have registered there.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    clusters: int = parameter(0, "groups of peers; 0: the square root of the number of peers", least=0)
    redundancy: int = parameter(1, "superpeers per cluster", least=1)
    mode: Literal["index", "broker"] = parameter("index", "superpeers know their leaves' keys, or ask them")
    copies: int = parameter(3, "peers that hold the content of a key", least=1)
    refresh: float = parameter(1.0, "time between registrations of a peer", least=0.01, unit="s")

    @property
    def groups(self) -> int:
        """The number of clusters."""
        return min(self.clusters or isqrt(self.nodes), self.nodes)

    @property
    def peers(self) -> tuple[str, ...]:
        """Their addresses."""
        return tuple([f"peer-{i}" for i in range(self.nodes)])

    def build(self, system: System) -> None:
        peer = Peer(
            addresses=self.peers,
            clusters=self.groups,
            redundancy=self.redundancy,
            mode=self.mode,
            refresh=self.refresh,
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(SuperpeersClient(addresses=self.peers, bits=BITS, rule="holders", copies=self.copies))

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        """The superpeer with most leaves.  A former one keeps its registrations until they expire."""
        leading = [address for address, node in nodes.items() if node.leaves and node.me in node.superpeers]
        return max(leading, key=lambda address: self.term(nodes[address]), default=None)

    def term(self, node: Any) -> int:
        return len(node.leaves)

    async def ready(self, x: Any) -> None:
        await formed(x, self.are_known, period=self.refresh)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        states = await self.states(x)
        leading = {superpeer for state in states.values() for superpeer in state.superpeers}
        measured: dict[str, Any] = await figures(x, self.nodes)
        loads = [[s.handled for a, s in states.items() if (a in leading) is leads] for leads in (True, False)]
        if all(map(any, loads)):
            measured["superpeer_load"] = fmean(loads[0]) / fmean(loads[1])
        return measured, [await self.are_known(x)]

    async def are_known(self, x: Any) -> Verdict:
        """Whether all peers of each cluster agree on their superpeers, and these know all of them."""
        states, known = await self.states(x), 0
        for cluster in range(self.groups):
            members = self.peers[cluster :: self.groups]
            told = [states[a] for a in members if a in states]
            leading = {state.superpeers for state in told}
            if len(told) == len(members) and len(leading) == 1:
                leaves = [states[a].leaves if a in states else 0 for a in told[0].superpeers]
                known += len(members) if set(leaves) == {len(members) - 1} else 0
        detail = f"{known} of {self.nodes}"
        return Verdict("each peer is known to the superpeers of its cluster", known == self.nodes, detail)

    async def states(self, x: Any) -> dict[str, State]:
        """The states of the peers that answer."""
        return await survey(x, self.peers, Peer, "state")
