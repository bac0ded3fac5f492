"""Pastry: messages reach the node that is numerically closest to their key in about log_2^b N hops, on routes
that prefer near nodes.

Rowstron, Druschel: "Pastry: scalable, decentralized object location and routing for large-scale peer-to-peer
systems", Middleware 2001.  Sections and tables below are those of this paper.

Identifiers are sequences of digits of b bits, on a ring.  A node knows the |L| nodes that are numerically
nearest to it (its *leaf set*), |M| nodes that are near in the network (its *neighbourhood set*), and in its
*routing table*, for each prefix of its own identifier, one node for each digit that may come next.  Each hop
shares at least one more digit with the key, until the key is in the range of a leaf set.  Of all nodes that
fit a slot of the routing table, it holds the one with the shortest round trip.

Each hop accepts a message before the previous one forgets it.  If a node is dead, the node before it notices,
and sends the message to the next best one: no message is lost, even if no other node reports the failure.

**What is the problem with this?**  Upkeep costs messages even when there are no lookups (metric ``upkeep``).
Entries of dead nodes are noticed only when they are used (``timeouts``), and one failed peer in 5000 causes
about 60 to 100 requests for repair [PA-05].  Among 300 peers in ten regions a route takes about twice as long
as a direct message, and 1.1 times as long with the preference for near nodes (``stretch``), which are found
by many probes.  When |L|/2 adjacent nodes fail at once, lookups for keys between them end at the wrong node
[PA-06].  No range queries.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from math import inf
from typing import Any, Literal

from polyarch.catalogue.architectures.peer_to_peer.pastry.prefix import (
    LeafSet,
    Near,
    RoutingTable,
    gap,
    picture_of,
    shared,
)
from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.dht import DHT, NOT_GUARANTEED, DhtClient, too_many_copies
from polyarch.catalogue.blocks.overlays.forming import formed, until_joined
from polyarch.catalogue.blocks.overlays.joining import Joining, enter, recover
from polyarch.catalogue.blocks.overlays.lost import remember, try_lost_one
from polyarch.catalogue.blocks.overlays.overlay import TALLY, NotAMember, Peer, figures, ring_of
from polyarch.catalogue.blocks.overlays.ring import located_in_digits
from polyarch.catalogue.blocks.overlays.storing import StoringPeer
from polyarch.core import (
    Architecture,
    BadArguments,
    Failure,
    Future,
    Picture,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Verdict,
    oneway,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.kv import Kv
from polyarch.jobs.lookup import Holder, Lookup, census_of, identifier

MOST_HOPS = 100
"""Maximum number of hops; beyond it, a message is in a loop, because the tables of some nodes contradict each
other."""

STRETCH = {"stretch": "time that a message takes by its route, relative to a direct message"}
"""The metric that ``stretch`` returns."""


class Found(Record, array_like=True):
    """The node at which a lookup ended, and its cost."""

    peer: Peer
    hops: int
    timeouts: int
    """Dead nodes that were tried on the way."""
    path: tuple[Peer, ...] = ()
    """The nodes on the route, including the first and last, if the lookup was traced."""


class Question(Record, array_like=True):
    """A lookup on its way from node to node."""

    key: int
    origin: str
    number: int
    """The number of the lookup at its origin."""
    hops: int = 0
    timeouts: int = 0
    path: tuple[Peer, ...] | None = None
    """None: not traced."""


class NoRoute(Refused, code="no-route"):
    """A message was forwarded too often."""


class Pastry(Joining):
    """One peer."""

    bits: int = 32  # of an identifier
    b: int = 4  # bits of a digit
    leaf_count: int = 16
    """|L|: nodes in the leaf set, half of them on each side."""
    near_count: int = 32
    """|M|: nodes in the neighbourhood set."""
    locality: bool = True
    """Whether the routing table prefers near nodes; otherwise the first that fits stays."""
    repair: bool = True
    """Whether the entries of a failed node are replaced."""
    keep_alive_every: float = 1.0
    """Seconds between two exchanges with the next node on the ring; 0: none."""
    maintain_every: float = 10.0
    """Seconds between two rounds of maintenance of the other tables; 0: none."""
    ring: tuple[Peer, ...] = ()
    """All peers in the order of the ring: set to start in the state that joining leads to."""

    timeout = 1.0

    async def start(self) -> None:
        await super().start()
        self.me = Peer(identifier(self.address, self.bits), self.address)
        self.member = False
        self.asked: dict[int, Future[Found]] = {}  # this node's lookups, by their number
        self.number = self.random.below(1 << 32)  # a different one after a restart
        self.lost: tuple[str, ...] = ()
        # The state (section 2.1, figure 1): leaf set, routing table, neighbourhood set.
        self.leaves: LeafSet[Peer] = LeafSet(self.me, self.leaf_count // 2, self.bits)
        self.table: RoutingTable[Peer] = RoutingTable(self.me, self.bits, self.b)
        self.near: Near[Peer] = Near(self.near_count)
        if self.ring and not self.restarted:
            self.converge()
        else:
            self.spawn(enter(self))
        if self.keep_alive_every:
            self.every(self.keep_alive_every, self.keep_alive, jitter=0.1)
        if self.maintain_every:
            self.every(self.maintain_every, self.maintain, jitter=0.1)

    # -- routing (section 2.2, table 1) ----------------------------------------------------------------------

    def next_hop(self, key: int) -> Peer:
        """The node to which this one sends a message; itself if the message has arrived."""
        if self.leaves.covers(key):
            return self.leaves.closest(key)
        row, d = self.table.slot(key)
        entry = self.table.entry(row, d)
        if entry is not None:
            return entry
        # The rare case: the closest of all that share as many digits and are closer than this node.
        best, least = self.me, gap(self.me.id, key, self.bits)
        for t in self.known():
            distance = gap(t.id, key, self.bits)
            if distance < least and shared(t.id, key, self.bits, self.b) >= row:
                best, least = t, distance
        return best

    @rpc(timeout=4.0)
    async def lookup(self, key: int, trace: bool = False) -> Found:
        """Route a question to the node that is closest to a key; the answer holds its path if ``trace``."""
        if key >> self.bits:
            raise BadArguments(f"the key {key} is not of {self.bits} bits")
        self.number += 1
        number = self.number
        answer: Future[Found] = self.future()
        self.asked[number] = answer
        try:
            await self.route(Question(key, self.address, number, path=() if trace else None))
            return await answer.within(3.0)
        finally:
            del self.asked[number]

    @rpc(timeout=0.5)
    async def route(self, message: Question) -> None:
        """Accept a message.  The answer only acknowledges it; it does not wait for the end of the route."""
        self.place()
        self.handled += 1
        self.spawn(self.forward(message))

    async def forward(self, message: Question) -> None:
        """Forward a message to the next living node; if it has arrived, answer its origin."""
        hops, timeouts, path = message.hops, message.timeouts, message.path
        if path is not None:
            path = (*path, self.me)
        while True:
            n = self.next_hop(message.key)
            if n is self.me:
                return self.answer(message, Found(self.me, hops, timeouts, path or ()))
            if hops + timeouts == MOST_HOPS:
                return self.answer(message, None)
            try:
                onward = Question(message.key, message.origin, message.number, hops + 1, timeouts, path)
                return await self.at(n).route(onward)
            except Failure as failure:
                timeouts += 1
                await self.suspect(n, failure)

    def answer(self, message: Question, found: Found | None) -> None:
        if message.origin == self.address:
            self.found(message.number, found)
        else:
            self.at(message.origin).found(message.number, found)

    @oneway
    def found(self, number: int, found: Found | None) -> None:
        """The answer to a lookup of this node; None: it was forwarded too often."""
        answer = self.asked.get(number)
        if answer is not None and found is not None:
            answer.set(found)
        elif answer is not None:
            answer.fail(NoRoute(f"given up after {MOST_HOPS} hops"))

    async def suspect(self, n: Peer, failure: Failure) -> None:
        """A node did not answer as it should.  It is presumed to have failed unless it answers a ping."""
        if type(failure) is Timeout:
            try:
                return await self.at(n).ping()
            except Failure:
                pass
        self.forget(n)

    @rpc(timeout=0.5)
    async def ping(self) -> None:
        """Answers if this node lives and is a member."""
        self.place()

    async def proximity(self, n: Peer) -> float:
        """The distance of a node in the network: seconds of a round trip."""
        start = self.now
        await self.at(n).ping()
        return self.now - start

    @rpc(timeout=6.0)
    async def measure(self, key: int) -> tuple[float, float]:
        """Seconds that a message takes to the node closest to a key: by the route, and directly."""
        start = self.now
        found = await self.lookup(key)
        took = self.now - start
        direct = await self.proximity(found.peer) / 2
        return took - direct, direct

    # -- the tables ------------------------------------------------------------------------------------------

    def known(self) -> dict[Peer, None]:
        """All nodes in L, R and M, each once."""
        return dict.fromkeys((*self.leaves, *self.table, *self.near.peers))

    async def learn(self, peers: Iterable[Peer], compare: bool = False) -> None:
        """Add nodes that others have named to the tables, if they fit and answer.  ``compare``: probe also
        those that may be nearer than an entry of the routing table."""
        fit = [n for n in dict.fromkeys(peers) if self.wants(n, compare)]
        if wanted := [n for n in fit if n.id == identifier(n.address, self.bits)]:
            for n, distance in zip(wanted, await settle(*map(self.proximity, wanted))):
                if not isinstance(distance, Failure):
                    self.table.put(n, distance, compare=self.locality)
                    self.near.put(n, distance)
                    if self.leaves.add(n):
                        self.neighbours_changed()

    def wants(self, n: Peer, compare: bool) -> bool:
        """Whether a node is worth a probe: as a leaf, for an empty slot, or because it may be nearer."""
        if n == self.me or n.id >> self.bits:
            return False
        entry = self.table.entry(*self.table.slot(n.id))
        nearer = compare and self.locality and n != entry and n not in self.near.peers
        return entry is None or nearer or self.leaves.fits(n.id)

    # -- arrival (section 2.4) -------------------------------------------------------------------------------

    def create(self) -> None:
        self.member = True

    async def join(self, a: str) -> None:
        """Arrive through the node A at ``a``: route a message from A to this node's identifier.  Take the
        neighbourhood set of A, the leaf set of Z, where the route ends, and the i-th row of the i-th node on
        it.  Then tell all known nodes.  (The paper sends them the whole state; only this node is new in
        it.)"""
        if self.locality:
            a = await self.nearby(a)
        found = await self.at(a).lookup(self.me.id, trace=True)
        leaves = await self.at(found.peer).leaf_set()
        rows = [self.at(n).rows(i, max(i, self.table.slot(n.id)[0])) for i, n in enumerate(found.path)]
        state = await settle(self.at(a).neighbourhood_set(), *rows)
        self.leaves = LeafSet(self.me, self.leaf_count // 2, self.bits)
        await self.learn((found.peer, *leaves, *found.path, *all_of(state)), compare=True)
        if not any(self.leaves.sides):
            raise Timeout(f"{found.peer.address} and its leaves do not answer")
        self.member = True
        self.neighbours_changed()
        await settle(*(self.at(n).arrived(self.me) for n in self.known()))
        if self.locality:
            await self.second_stage()

    async def nearby(self, a: str) -> str:
        """Find an A that is near (section 2.5): from any contact go on to the nearest node of its
        neighbourhood set, as long as that is nearer."""
        least = inf
        while True:
            around = [n for n in await self.at(a).neighbourhood_set() if n != self.me]
            told = await settle(*map(self.proximity, around))
            measured = [(d, n.address) for d, n in zip(told, around) if not isinstance(d, Failure)]
            if not measured or min(measured)[0] >= least:
                return a
            least, a = min(measured)

    async def second_stage(self) -> None:
        """Ask all nodes in routing table and neighbourhood set for theirs, and take nearer ones (section
        2.5)."""
        rows = [self.at(n).rows(i, i) for i, row in enumerate(self.table.rows) for n in row if n]
        state = await settle(*rows, *(self.at(n).neighbourhood_set() for n in self.near.peers))
        await self.learn(all_of(state), compare=True)

    @rpc
    async def leaf_set(self) -> tuple[Peer, ...]:
        """L."""
        self.place()
        return tuple(self.leaves)

    @rpc
    async def neighbourhood_set(self) -> tuple[Peer, ...]:
        """M."""
        return self.near.peers

    @rpc
    async def rows(self, first: int, last: int) -> tuple[Peer, ...]:
        """The entries of some rows of R."""
        return tuple(n for row in self.table.rows[first : last + 1] for n in row if n)

    @rpc
    async def entry(self, row: int, d: int) -> Peer | None:
        """One entry of R."""
        return self.table.entry(row, d) if row >= 0 <= d < 1 << self.b else None

    @rpc
    async def arrived(self, n: Peer) -> None:
        """A new node has joined."""
        await self.learn((n,), compare=True)

    # -- departure and repair (section 2.4) ------------------------------------------------------------------

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Notify all known nodes that this one leaves, and name the leaves that may replace it."""
        told, leaves = self.known(), tuple(self.leaves)
        self.member = False
        await settle(*(self.at(n).departed(self.me, leaves) for n in told))

    @rpc
    async def departed(self, n: Peer, leaves: tuple[Peer, ...]) -> None:
        """A node has left; these were its leaves."""
        self.forget(n)
        await self.learn(leaves)

    def forget(self, n: Peer) -> None:
        """A node has failed or left: remove it from the tables, and find replacements."""
        self.lost = remember(self.lost, n.address)
        self.near.discard(n)
        entry, leaf = self.table.discard(n), self.leaves.discard(n)
        if entry and self.repair:
            self.spawn(self.replace_entry(n))
        if leaf:
            self.neighbours_changed()
            if self.member and not any(self.leaves.sides):
                self.member = False
                self.spawn(recover(self))
            elif self.repair:
                self.spawn(self.replace_leaf(self.leaves.away(n.id)[0]))

    async def replace_leaf(self, side: int) -> None:
        """Ask the farthest live leaf on the side of a failed one for its leaf set, which holds the next node.
        (If no leaf is left on this side, ask the nearest node on it of all known ones.)"""
        asked: Peer | None = None
        while self.leaves.torn[side]:
            leaves = self.leaves.sides[side][-1:] or self.leaves.on_side(side, self.known())[:1]
            if not leaves or leaves[0] == asked:
                self.leaves.torn[side] = False  # there is no next node
                return
            asked = leaves[0]
            try:
                await self.learn((asked, *await self.at(asked).leaf_set()))
            except Failure as failure:
                await self.suspect(asked, failure)

    async def replace_entry(self, n: Peer) -> None:
        """Ask the other nodes in the row of a failed entry for one that fits, and then those in the next
        row."""
        i, d = self.table.slot(n.id)
        for other in [m for row in self.table.rows[i : i + 2] for m in row if m]:
            if self.table.entry(i, d) is not None:
                return
            try:
                found = await self.at(other).entry(i, d)
            except Failure as failure:
                await self.suspect(other, failure)
            else:
                await self.learn((found,) if found and found != n else ())

    # -- upkeep (sections 2.1, 2.4 and 2.5) ------------------------------------------------------------------

    async def reunite(self, n: str) -> None:
        """After a network partition each part has closed its ring (the paper has no remedy).  Take the leaves
        of the other part that are nearer than this node's own."""
        nearest = (await self.at(n).lookup(self.me.id)).peer
        if self.member:
            await self.learn((nearest, *await self.at(nearest).leaf_set()), compare=True)

    async def keep_alive(self) -> None:
        """Exchange leaf sets with the next live node on the ring.  So arrivals and failures become known from
        neighbour to neighbour."""
        self.spawn(try_lost_one(self, self.reunite))
        while self.member and (n := self.leaves.next_up()):
            try:
                leaves = await self.at(n).exchange(self.me, tuple(self.leaves))
            except Failure as failure:
                await self.suspect(n, failure)
                if n in self.leaves:
                    return  # it was only slow
            else:
                return await self.compare_leaves(n, leaves)

    @rpc
    async def exchange(self, n: Peer, leaves: tuple[Peer, ...]) -> tuple[Peer, ...]:
        """Give this node's leaf set to its neighbour ``n`` for that of ``n``."""
        self.place()
        mine = tuple(self.leaves)
        self.spawn(self.compare_leaves(n, leaves))
        return mine

    async def compare_leaves(self, n: Peer, leaves: tuple[Peer, ...]) -> None:
        """Add a neighbour's leaves that fit here, and probe this node's leaves that it lacks.  (It has all
        living ones, except the farthest on the other side.)"""
        mine, there = {m.id for m in self.leaves}, {m.id for m in (n, *leaves)}
        behind = self.leaves.sides[1 - self.leaves.away(n.id)[0]][-1:]
        await self.learn(m for m in (n, *leaves) if m.id not in mine)
        for m in self.leaves:
            if m.id not in there and m not in behind:
                await self.suspect(m, Timeout())

    async def maintain(self) -> None:
        """Compare a row of the routing table with that of a node in it, and the neighbourhood set with that
        of a node in it: take nearer nodes, fill gaps, and notice dead nodes."""
        rows = [(i, [n for n in row if n]) for i, row in enumerate(self.table.rows) if any(row)]
        if not (self.member and rows and self.near.peers):
            return
        i, row = self.random.choice(rows)
        n, m = self.random.choice(row), self.random.choice(self.near.peers)
        told = await settle(self.at(n).rows(i, i), self.at(m).neighbourhood_set())
        for asked, answer in zip((n, m), told):
            if isinstance(answer, Failure):
                await self.suspect(asked, answer)
        await self.learn(all_of(told), compare=True)

    def converge(self) -> None:
        """Start in the state that joining leads to; except that no distances are known, so that the nodes in
        routing table and neighbourhood set are random ones of those that fit, until ``maintain``."""
        at = bisect_left(self.ring, self.me)
        self.me = self.leaves.me = self.table.me = self.ring[at]
        self.leaves.build(self.ring, at)
        self.table.build(self.ring, self.random)
        self.near.build(self.ring, at, self.random)
        self.member = True

    # -- for the census and the figures ----------------------------------------------------------------------

    def place(self) -> int:
        if not self.member:
            raise NotAMember(self.address)
        return self.me.id

    def links(self) -> int:
        return len(self.known())

    def picture(self) -> Picture:
        return picture_of(self.me.id, self.bits, self.b, self.leaves, self.table)


class PastryPeer(StoringPeer, Pastry):
    """A peer of a replicated key-value store: the methods that the store
    (``catalogue/blocks/overlays/storing.py``) needs from Pastry."""

    def owns(self, place: int) -> bool:
        return self.member and self.leaves.closest(place) is self.me

    def others(self, place: int, count: int) -> tuple[str, ...]:
        return tuple(n.address for n in self.leaves.nearest(place)[:count])

    async def find(self, place: int) -> str:
        return (await self.lookup(place)).peer.address

    async def missed(self, address: str, failure: Failure) -> None:
        await self.suspect(Peer(identifier(address, self.bits), address), failure)


def all_of(told: Iterable[Sequence[Peer] | Failure]) -> list[Peer]:
    """The nodes in all answers that arrived."""
    return [n for nodes in told if not isinstance(nodes, Failure) for n in nodes]


async def stretch(x: Any, nodes: int, bits: int) -> dict[str, float]:
    """``STRETCH`` of 200 messages from random peers to random keys; empty if none left its peer."""
    asked = [(f"peer-{x.random.below(nodes)}", x.random.below(1 << bits)) for _ in range(200)]
    told = await settle(*(x.at(a, Pastry).measure(key) for a, key in asked))
    route, direct = (sum(t[i] for t in told if not isinstance(t, Failure)) for i in (0, 1))
    return {"stretch": route / direct} if direct else {}


class PastryClient(DhtClient):
    """Looks keys up through any peer."""

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, Pastry).lookup(place)
        return Holder(found.peer.address, found.hops, found.timeouts)


class PastryOverlay(Architecture):
    """Structured overlay: each hop matches a longer prefix of the key, up to the numerically closest peer."""

    name = "pastry"
    source = "Rowstron and Druschel, Pastry, Middleware 2001"
    jobs = (Lookup, Kv)
    claims = ("no single point of failure", "O(log N) hops", "linearizable while membership is stable")
    metrics = {**TALLY, **DHT, **STRETCH}
    tradeoff = Tradeoff(
        wins="links", pays="hops", against="static_peers",
        scene={"nodes": 24, "b": 2, "leaves": 4, "neighbours": 4, "bits": 12}, kill="peer-3",
        events=("notices that peer-3 is gone", "drops the leaf-set member peer-3",
                "takes over keys from peer-3"),
        aftermath="The peers that have {dead} in their leaf sets drop it, and refill the sets from their "
        "other leaves. Its two neighbours on the ring divide its keys, because a key belongs to the "
        "numerically closest peer. Lookups that meet {dead} take another route.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    bits: int = parameter(32, "bits per identifier", least=1, most=64)
    b: int = parameter(4, "bits per digit", least=1, most=8)
    leaves: int = parameter(16, "|L|: size of the leaf set", least=2)
    neighbours: int = parameter(32, "|M|: size of the neighbourhood set", least=1)
    replicas: int = parameter(3, "peers that hold a key's value", least=1)
    locality: bool = parameter(True, "prefer near peers in the routing table")
    keep_alive: float = parameter(1.0, "time between exchanges of leaf sets; 0: none", least=0, unit="s")
    maintain: float = parameter(10.0, "routing table maintenance interval; 0: none", least=0, unit="s")
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start stable")
    arrival: float = parameter(0.05, "time between joins", least=0, unit="s")

    # Silent peers are considered dead.
    faults_not_tolerated = ("crash", "torn", "pause", "partition", "loss", "delay")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return NOT_GUARANTEED if faults else ()

    def unsupported(self, job: type) -> str | None:
        return too_many_copies(job, self.replicas, self.leaves // 2 + 1, f"--leaves {self.leaves}")

    def locate(self, key: int | str) -> tuple[float, str]:
        return located_in_digits(key, self.bits, self.b)

    def build(self, system: System) -> None:
        if not self.keep_alive and self.formation == "joined" and self.nodes > 1:
            raise ValueError("--keep-alive 0 requires --formation converged")
        if self.bits % self.b:
            raise ValueError(f"--bits {self.bits} must be a multiple of --b {self.b}")
        if self.leaves % 2:
            raise ValueError(f"--leaves {self.leaves} must be even: half are on each side")
        addresses = system.addresses("peer", self.nodes)
        ring = ring_of(addresses, self.bits)
        common: dict[str, Any] = {"bits": self.bits, "replicas": self.replicas, "addresses": addresses}
        peer = PastryPeer(
            **common, b=self.b, leaf_count=self.leaves, near_count=self.neighbours, locality=self.locality,
            keep_alive_every=self.keep_alive, maintain_every=self.maintain, arrival=self.arrival,
            ring=ring if self.formation == "converged" else (),
        )  # fmt: skip
        system.role("peer", peer, count=self.nodes)
        system.clients(PastryClient(**common, rule="closest"))

    async def ready(self, x: Any) -> None:
        if self.keep_alive:
            await formed(x, self.is_right, joining=until_joined(self, self.nodes), period=self.keep_alive)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        metrics = {**await figures(x, self.nodes), **await x.client.stored()}
        return {**metrics, **await stretch(x, self.nodes, self.bits)}, [await self.is_right(x)]

    async def is_right(self, x: Any) -> Verdict:
        """Whether all are members, and the leaf set of each holds the right ones."""
        census = await census_of(x.client)
        ring = [Peer(m.id, m.address) for m in census.members]
        told = await survey(x, (n.address for n in ring), Pastry, "leaf_set")
        wrong = 0
        for i, n in enumerate(ring):
            right = LeafSet(n, self.leaves // 2, self.bits)
            right.build(ring, i)
            wrong += told.get(n.address) != tuple(right)
        detail = f"{len(ring)} of {self.nodes} nodes are members, {wrong} with a wrong leaf set"
        return Verdict("leaf sets hold the nearest members", len(ring) == self.nodes and not wrong, detail)
