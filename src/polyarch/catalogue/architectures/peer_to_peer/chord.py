"""Chord: peers on a ring find the owner of a key in about 1/2 log2 N hops.

Stoica, Morris, Liben-Nowell, Karger, Kaashoek, Dabek, Balakrishnan: "Chord: a scalable peer-to-peer lookup
protocol for Internet applications", IEEE/ACM ToN 11(1), 2003 (SIGCOMM 2001).  Figures and sections below
are those of the ToN paper.

Every node has an identifier on a ring of 2^m.  A key belongs to its *successor*: the first node clockwise
from it.  A node knows its predecessor, the next few nodes (its *successor list*), and *fingers*: for each
i < m the successor of its own identifier + 2^i.  A lookup jumps to the finger that most closely precedes
the key, which halves the remaining distance.  Lookups are correct if successors are; fingers only make them
fast, so they may be out of date.

Values are stored on a key's successor, with copies on the next nodes (``catalogue/blocks/overlays/dht.py``;
section IV-E.3 and DHash).  *Virtual nodes* (section IV-B): processes with several places on the ring get more
even shares of the keys; each place is a separate node, and the nodes of a process fail together.

**What is the problem with this?**  Upkeep costs messages even when there are no lookups, and under heavy
churn lookups run into dead fingers (laws CH-12, CH-13).  Neighbours on the ring may be far apart in the
network.  Without virtual nodes the arcs are uneven (CH-09), and each virtual node needs upkeep.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, ClassVar, Literal

from polyarch.catalogue.blocks.overlays.asking import in_pages, poll
from polyarch.catalogue.blocks.overlays.dht import DHT, NOT_GUARANTEED, DhtClient, too_many_copies
from polyarch.catalogue.blocks.overlays.fingers import finger_tables
from polyarch.catalogue.blocks.overlays.forming import formed, until_joined
from polyarch.catalogue.blocks.overlays.joining import Joining, enter, recover
from polyarch.catalogue.blocks.overlays.lost import remember, try_lost_one
from polyarch.catalogue.blocks.overlays.overlay import (
    TALLY,
    NotAMember,
    Peer,
    figures,
    index_on,
    ring_of,
)
from polyarch.catalogue.blocks.overlays.ring import between, located, within
from polyarch.catalogue.blocks.overlays.storing import StoringPeer
from polyarch.core import (
    Architecture,
    BadArguments,
    Broken,
    Failure,
    Picture,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    Verdict,
    oneway,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.kv import Kv
from polyarch.jobs.lookup import Holder, Lookup, census_of, identifier


class Found(Record, array_like=True):
    """The answer to a lookup: the key's successor, and the cost of finding it."""

    peer: Peer
    hops: int
    """The number of times that the lookup was forwarded."""
    timeouts: int
    """Dead nodes that were tried on the way."""


class Neighbours(Record, array_like=True):
    """A node's place in the ring."""

    predecessor: Peer | None
    successors: tuple[Peer, ...]


class Chord(Joining):
    """One peer on the ring: lookups, joining, upkeep."""

    bits: int = 32
    """m: identifiers are of m bits."""
    length: int = 8
    """r: the length of the successor list (section IV-E.3)."""
    stabilize_every: float = 0.5
    """Seconds between two rounds of upkeep; 0: none, for experiments without it."""
    jitter: float = 0.1
    """The fraction by which each time between two rounds varies."""
    random_fingers: bool = False
    """Whether upkeep fixes a random finger (SIGCOMM 2001, figure 7), or one after another (ToN, figure 6)."""
    replace_fingers: bool = True
    """Whether a lookup replaces a finger that it finds dead, or leaves that to ``fix_fingers``."""
    confirm: bool = True
    """Whether a successor is pinged before it is returned as an answer."""
    ring: tuple[Peer, ...] = ()
    """All peers in the order of the ring: set to build a converged ring directly, without joins."""

    hop_timeout = 1.0
    """Seconds that this node waits for the next one on the way of a lookup.  (A class attribute until
    messages turn out to be slow, to save memory in networks of 100,000 nodes.)"""

    async def start(self) -> None:
        await super().start()
        self.predecessor: Peer | None = None
        # The successor list, the successor first: a peer that is alone is its own.  Empty: this is no member.
        self.successors: tuple[Peer, ...] = ()
        # The farthest first: fingers[i] is the successor of me + 2^(m-1-i).  The list ends before the first
        # that would be the node's own successor: it has about log2 N entries, whatever m is.
        self.fingers: tuple[Peer, ...] = ()
        self.next_finger = 0
        self.successor_uncertain = False  # whether an unknown peer may be between this one and its successor
        self.lost: tuple[str, ...] = ()
        if self.ring and not self.restarted:
            self.converge()
        else:
            self.me = Peer(identifier(self.address, self.bits), self.address)
            self.spawn(enter(self))
        if self.stabilize_every:
            for upkeep in (self.stabilize, self.fix_a_finger, self.check_predecessor):
                self.every(self.stabilize_every, upkeep, jitter=self.jitter)

    # -- lookups (figure 5) ------------------------------------------------------------------------------

    @rpc(timeout=2.0)
    async def find_successor(self, key: int, hops: int = 0, dead: tuple[int, ...] = ()) -> Found:
        """Find the successor of an identifier.  ``dead``: nodes that did not answer on the way here, which
        later nodes need not try."""
        self.handled += 1
        if key >> self.bits:
            raise BadArguments(f"the key {key} is not of {self.bits} bits")
        if not hops and self.predecessor is not None and within(key, self.predecessor.id, self.me.id):
            return Found(self.me, 0, 0)
        while self.successors:
            n = self.successors[0]
            if n.id in dead:
                n = next((s for s in self.successors if s.id not in dead), n)
            try:
                if within(key, self.me.id, n.id):
                    if self.successor_uncertain:
                        raise Refused(
                            f"{self.address} has lost its successors, and is searching for the next"
                        )
                    if self.confirm and n is not self.me:
                        await self.at(n).ping()
                    return Found(n, hops, len(dead))
                n = self.closest_preceding_node(key, dead)
                return await self.at(n, timeout=self.hop_timeout).find_successor(key, hops + 1, dead)
            except Failure as failure:
                # Continue through the next best node (section IV-E.3).
                await self.suspect(n, failure)
                dead += (n.id,)
        raise NotAMember(self.address)

    def closest_preceding_node(self, key: int, dead: Sequence[int] = ()) -> Peer:
        """The last node before ``key`` that this one knows and that is not in ``dead``: a finger, or a node
        of the successor list (section IV-E.3)."""
        me, mask = self.me.id, (1 << self.bits) - 1
        whole = (key - me) & mask or mask + 1
        # The fingers before the first of these are beyond the key: each is at least 2^(m-1-i) away.
        for i in range(max(0, self.bits - whole.bit_length()), len(self.fingers)):
            finger = self.fingers[i]
            reached = (finger.id - me) & mask
            if reached < whole and finger.id not in dead:
                break
        else:
            finger, reached = self.successors[0], 0
        if reached <= (self.successors[-1].id - me) & mask:
            for successor in reversed(self.successors):
                if reached < (successor.id - me) & mask < whole and successor.id not in dead:
                    return successor
        return finger if reached else self.successors[0]  # in a small ring, a finger may be this node

    def next_hop(self, key: int) -> Peer:
        """The next node on the route to a key's owner; this node itself if it is the owner.  (For protocols
        that are built on the ring.)"""
        before, successor = self.predecessor, self.successors[0]
        if successor == self.me or (before is not None and within(key, before.id, self.me.id)):
            return self.me
        return successor if within(key, self.me.id, successor.id) else self.closest_preceding_node(key)

    @rpc(timeout=0.5)
    async def ping(self) -> None:
        """Answers if this node lives and is in the ring."""
        if not self.successors:
            raise NotAMember(self.address)

    async def suspect(self, n: Peer, failure: Failure) -> None:
        """A node did not answer as it should.  If it is dead, forget it, so that the next best is tried.  If
        it lives, a node behind it is slow, and the previous ones on the way have given up too: raise the
        failure, and wait longer from now on, as messages may be slow here."""
        if type(failure) is Timeout:
            try:
                await self.at(n).ping()
            except Failure:
                pass
            else:
                self.hop_timeout = min(2.0, 1.25 * self.hop_timeout)
                raise failure
        elif not isinstance(failure, (Unreachable, NotAMember, Broken)):
            raise failure  # no other node would answer this either
        self.forget(n)

    def forget(self, n: Peer) -> None:
        """Remove a dead node from the successor list; as a finger, replace it by the next closer one until
        ``fix_fingers`` finds the right one."""
        self.lost = remember(self.lost, n.address)
        if n in self.successors:
            self.successors = tuple(s for s in self.successors if s != n) or self.next_known(n)
            self.neighbours_changed()
            if not self.successors:
                self.spawn(recover(self))
        if self.replace_fingers and n in self.fingers:
            closer = self.successors[0] if self.successors else self.me
            fingers = list(self.fingers)
            for i in range(len(fingers) - 1, -1, -1):
                if fingers[i] == n:
                    fingers[i] = closer
                closer = fingers[i]
            self.fingers = tuple(fingers)

    def next_known(self, n: Peer) -> tuple[Peer, ...]:
        """The whole successor list has died, ``n`` as the last (the paper does not cover this).  The nearest
        finger behind ``n`` becomes the successor, or else the predecessor, and ``stabilize`` goes back from
        there over the predecessors."""
        self.successor_uncertain = True
        for known in (*reversed(self.fingers), self.predecessor):
            if known is not None and between(known.id, n.id, self.me.id):
                return (known,)
        return ()

    # -- neighbours --------------------------------------------------------------------------------------

    def place(self) -> int:
        if not self.successors:
            raise NotAMember(self.address)
        return self.me.id

    def set_successors(self, nodes: tuple[Peer, ...]) -> None:
        """Take a new successor list: the successor and then *its* list, cut to r entries (section IV-E.3),
        and before it comes round to this node."""
        if self.me in nodes:
            nodes = nodes[: nodes.index(self.me)] or (self.me,)
        before, self.successors = self.successors, tuple(dict.fromkeys(nodes))[: self.length]
        if self.successors != before:
            self.neighbours_changed()

    # -- joining, leaving and upkeep (figure 6) ----------------------------------------------------------

    def create(self) -> None:
        """Create a new ring, with this node alone in it."""
        self.predecessor, self.successors, self.successor_uncertain = None, (self.me,), False

    async def join(self, n: str) -> None:
        """Join the ring of the node at ``n``.  (The lookup is for the identifier after this node's own, as
        other nodes may still know this one from before a crash.)"""
        found = await self.at(n).find_successor((self.me.id + 1) % (1 << self.bits))
        self.predecessor, self.successor_uncertain = None, False
        self.set_successors((found.peer,))
        await self.stabilize()
        while await self.fix_fingers():
            pass

    async def stabilize(self) -> None:
        """Ask the successor for its predecessor, which may be a new successor, and notify it of this node.
        Repeat at once if there is a new successor."""
        dead: set[Peer] = set()
        while self.successors:
            successor = self.successors[0]
            try:
                known = await self.at(successor).neighbours()
            except Failure:
                self.forget(successor)
                dead.add(successor)
                continue
            if self.successors[:1] != (successor,):
                continue  # it has changed in the meantime
            x = known.predecessor
            if x is not None and x not in dead and between(x.id, self.me.id, successor.id):
                self.set_successors((x, successor, *known.successors))
            else:
                self.successor_uncertain = self.successor_uncertain and x != self.me
                self.set_successors((successor, *known.successors))
                self.at(successor).notify(self.me)
                return

    @rpc
    async def neighbours(self) -> Neighbours:
        """This node's place in the ring, for the ``stabilize`` of its predecessor."""
        if not self.successors:
            raise NotAMember(self.address)
        return Neighbours(self.predecessor, self.successors)

    @oneway
    def notify(self, n: Peer) -> None:
        """``n`` might be this node's predecessor."""
        if n != self.me and (self.predecessor is None or between(n.id, self.predecessor.id, self.me.id)):
            self.predecessor = n
            self.neighbours_changed()

    async def fix_a_finger(self) -> None:
        if self.random_fingers:
            self.next_finger = self.random.below(len(self.fingers) + 1)
        await self.fix_fingers()

    async def fix_fingers(self) -> bool:
        """Refresh the next finger, beginning with the farthest; return False after the last one.  (The
        paper's ``next`` counts in the other direction, and includes fingers that equal the successor.)"""
        if not self.successors:
            return False
        i = self.next_finger
        start = (self.me.id + (1 << self.bits >> i + 1)) & ((1 << self.bits) - 1)
        if i == self.bits or within(start, self.me.id, self.successors[0].id):
            self.fingers = self.fingers[:i]
            self.next_finger = 0
            return False
        try:
            found = await self.find_successor(start)
        except Failure:
            return False
        self.fingers = (*self.fingers[:i], found.peer, *self.fingers[i + 1 :])
        self.next_finger = i + 1
        return True

    async def check_predecessor(self) -> None:
        """Check whether the predecessor has failed; and try to reach a lost node."""
        n = self.predecessor
        if n is not None:
            try:
                await self.at(n).ping()
            except Failure:
                if self.predecessor == n:
                    self.predecessor = None
        await try_lost_one(self, self.reunite)

    async def reunite(self, n: str) -> None:
        """After a network partition each part has closed its own ring (the paper has no remedy).  If the ring
        of ``n`` has a closer successor for this node, take it: then the two rings merge."""
        found = await self.at(n).find_successor((self.me.id + 1) & ((1 << self.bits) - 1))
        if self.successors and between(found.peer.id, self.me.id, self.successors[0].id):
            self.set_successors((found.peer, *self.successors))
            await self.stabilize()

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Tell the successor its new predecessor, and the predecessor the successor list (section IV-E.4)."""
        successors, predecessor = self.successors, self.predecessor
        self.successors, self.predecessor, self.fingers = (), None, ()
        if successors and successors[0] != self.me:
            told = [n for n in (successors[0], predecessor) if n]
            await settle(*(self.at(n).departed(self.me, predecessor, successors) for n in told))

    @rpc
    async def departed(self, n: Peer, predecessor: Peer | None, successors: tuple[Peer, ...]) -> None:
        """A neighbour leaves, and hands over its neighbours."""
        if self.predecessor == n:
            self.predecessor = None if predecessor == self.me else predecessor
            self.neighbours_changed()
        if self.successors[:1] == (n,):
            self.set_successors(successors)
        self.forget(n)

    # -- a converged ring --------------------------------------------------------------------------------

    def converge(self) -> None:
        """Start in the state that stabilisation leads to: the definitions of table I, from the whole ring."""
        ring = self.ring
        n, at = len(ring), index_on(ring, self.address)
        self.me = ring[at]
        self.predecessor = ring[at - 1] if n > 1 else None
        behind = ring[at + 1 : at + 1 + self.length]
        self.successors = (behind + ring[: self.length - len(behind)])[: max(1, n - 1)]
        self.neighbours_changed()
        self.fingers = finger_tables(ring, self.bits)[at]

    def known(self) -> dict[Peer, None]:
        """All other nodes that this one knows."""
        known = dict.fromkeys((*self.successors, *self.fingers, self.predecessor or self.me))
        known.pop(self.me, None)
        return known

    def links(self) -> int:
        everyone = (*self.successors, *self.fingers, self.predecessor or self.me, self.me)
        return len({n.id for n in everyone}) - 1

    def picture(self) -> Picture:
        size, before = 1 << self.bits, self.predecessor
        return Picture(
            ring=self.me.id / size,
            owns=None if before is None else (before.id / size, self.me.id / size),
            links={"successor": self.successors[0] if self.successors else None},
            knows={"fingers": self.fingers, "predecessor": before},
            state={"identifier": self.me.id, "successor list": ", ".join(n.address for n in self.successors)},
        )


class ChordPeer(StoringPeer, Chord):
    """A peer of a replicated key-value store: the methods that the store
    (``catalogue/blocks/overlays/storing.py``) needs from the ring.

    With *virtual nodes* (section IV-B; Karger et al., STOC 1997) a process has several places on the ring,
    each a node with its own address: ``peer-0``, ``peer-1``, … ``peer-(v-1)`` are the first process.  They
    fail together, so each replica of a key is on another process.
    """

    together: int = 1
    """v: this many nodes with successive addresses share a process."""

    async def find(self, place: int) -> str:
        return (await self.find_successor(place)).peer.address

    def owns(self, place: int) -> bool:
        """A key belongs to its successor."""
        if self.predecessor is None:
            return self.successors == (self.me,)
        return bool(self.successors) and within(place, self.predecessor.id, self.me.id)

    def others(self, place: int, count: int) -> tuple[str, ...]:
        return tuple(n.address for n in self.successors[:count] if n != self.me)

    def replicas_of(self, place: int) -> tuple[str, ...]:
        """The next nodes, each in a different process."""
        if self.together == 1:
            return self.others(place, self.replicas - 1)
        chosen = {self.process_of(self.me): ""}
        for n in self.successors:
            chosen.setdefault(self.process_of(n), n.address)
        return tuple(chosen.values())[1 : self.replicas]

    def process_of(self, n: Peer) -> int:
        return int(n.address.rpartition("-")[2]) // self.together

    async def missed(self, address: str, failure: Failure) -> None:
        for n in self.successors:
            if n.address == address:
                with suppress(Failure):
                    await self.suspect(n, failure)
                return


class ChordClient(DhtClient):
    """Looks keys up through any peer."""

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, ChordPeer).find_successor(place)
        return Holder(found.peer.address, found.hops, found.timeouts)


class ChordRing(Architecture):
    """Structured overlay: each peer knows about log2 N others, and finds the owner of any key through
    them."""

    name = "chord"
    source = "Stoica et al., Chord, IEEE/ACM Transactions on Networking 11(1), 2003"
    jobs: ClassVar[tuple[type, ...]] = (Lookup, Kv)
    claims: ClassVar[tuple[str, ...]] = (
        "no single point of failure",
        "lookups in O(log N) hops",
        "values: linearizable while membership is stable",
    )
    metrics = {**TALLY, **DHT}
    tradeoff = Tradeoff(
        wins="links", pays="hops", against="static_peers", scene={"nodes": 24, "successors": 3, "bits": 12},
        kill="peer-3",
        events=("notices that peer-3 is gone", "as its successor instead of peer-3",
                "takes over keys from peer-3"),
        aftermath="The predecessor of {dead} takes the next peer of its successor list, and that peer "
        "inherits the keys. Lookups that meet {dead} take another route. Stale links to it can return "
        "briefly until stabilisation has removed them all.",
    )  # fmt: skip
    peer: ClassVar[type[ChordPeer]] = ChordPeer
    client: ClassVar[type[ChordClient]] = ChordClient

    nodes: int = parameter(16, "peers", least=1)
    bits: int = parameter(32, "identifier bits; use 64 for over 10,000 peers", least=1, most=64)
    successors: int = parameter(8, "length of the successor list", least=1)
    replicas: int = parameter(3, "peers that hold a key's value", least=1)
    virtual: int = parameter(1, "virtual nodes (ring positions) per peer", least=1)
    stabilize: float = parameter(0.5, "maintenance interval; 0: none", least=0, unit="s")
    confirm: bool = parameter(True, "ping a successor before returning it as an answer")
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start stable")
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")

    # Silent nodes are considered dead, and a split ring stays split for a while (section IV-E.3).
    faults_not_tolerated = ("crash", "torn", "pause", "partition", "loss", "delay")

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        if "bits" not in values and self.places > 10_000:  # otherwise two nodes may have the same identifier
            self.bits = 64

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return NOT_GUARANTEED if faults else ()

    def unsupported(self, job: type) -> str | None:
        return too_many_copies(job, self.replicas, self.successors + 1, f"--successors {self.successors}")

    def locate(self, key: int | str) -> tuple[float, str]:
        return located(key, self.bits)

    def build(self, system: System) -> None:
        if not self.stabilize and self.formation == "joined" and self.nodes > 1:
            raise ValueError("--stabilize 0 requires --formation converged")
        addresses = system.addresses("peer", self.places)
        ring = ring_of(addresses, self.bits)
        common = self.common(addresses)
        peer = self.peer(
            **common,
            length=self.successors,
            stabilize_every=self.stabilize,
            confirm=self.confirm,
            together=self.virtual,
            arrival=self.arrival,
            ring=ring if self.formation == "converged" else (),
        )
        system.role("peer", peer, count=self.places, together=self.virtual)
        system.clients(self.client(**common))

    def common(self, addresses: tuple[str, ...]) -> dict[str, Any]:
        """The fields that its peers and clients have in common."""
        return {"bits": self.bits, "replicas": self.replicas, "addresses": addresses}

    @property
    def places(self) -> int:
        """The number of nodes on the ring."""
        return self.nodes * self.virtual

    async def ready(self, x: Any) -> None:
        if self.stabilize:
            await formed(x, self.is_ring, joining=until_joined(self, self.places), period=self.stabilize)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        metrics = {**await figures(x, self.places), **await x.client.stored()}
        return metrics, [await self.is_ring(x)]

    async def is_ring(self, x: Any) -> Verdict:
        return await one_ring(x, ChordPeer, self.places)


async def one_ring(
    x: Any,
    of: type[Any],
    nodes: int,
    ask: Callable[[tuple[str, ...]], Awaitable[Sequence[Any]]] | None = None,
) -> Verdict:
    """Whether ``nodes`` nodes of a class with ``neighbours()`` are members, and every member's successor is
    the next member.  ``ask``: how to ask members if they do not answer the experimenter."""
    census = await census_of(x.client)
    ring = tuple(m.address for m in census.members)
    views = await (in_pages(ring, ask) if ask else poll(x, ring, of, "neighbours"))
    wrong = 0
    for i, view in enumerate(views, 1):
        wrong += not isinstance(view, Neighbours) or view.successors[0].address != ring[i % len(ring)]
    detail = f"{len(ring)} of {nodes} nodes are members, {wrong} with a wrong successor"
    return Verdict("the successors form one ring", len(ring) == nodes and not wrong, detail)
