"""Multicast on an overlay: a tree to all peers, made of the routes to a rendezvous.

Castro, Druschel, Kermarrec, Rowstron: "SCRIBE: a large-scale and decentralized application-level multicast
infrastructure", IEEE JSAC 20(8), 2002; here every peer belongs to the group, and the overlay is Chord's or
Pastry's.

The group has an identifier; the owner of this identifier is the *rendezvous*, the root.  The parent of each
peer is the next one on the overlay's own route to the root (section III-B): together the routes are a tree.
A message that is published climbs to the root and comes down from there, once over each edge.

A child sends heartbeats to its parent (section III-D), which forgets a silent child.  When the parent has
died, the overlay has another next hop, which is the new parent.  With each heartbeat both name the last
messages that they have, and fetch those that they missed (Scribe leaves that to the application).

For comparison, ``spread=flood`` sends the same messages over all links of the same overlay.  That needs no
tree and bypasses failed peers, but nearly all copies are duplicates.

What is the problem with this?  The root and the peers near it do most of the work (metric ``stress_most``:
copies of a message over the busiest peer's own link); every message makes a detour via the root (``depth``);
and messages that a parent had not forwarded when it died arrive late: with the next heartbeat.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Any, Literal

from polyarch.catalogue.architectures.peer_to_peer.chord import Chord, ChordRing
from polyarch.catalogue.architectures.peer_to_peer.pastry import Pastry
from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.broadcast import (
    COVERAGE,
    SPREAD,
    BroadcastClient,
    BroadcastMember,
    News,
    spread_of,
)
from polyarch.catalogue.blocks.overlays.forming import formed
from polyarch.catalogue.blocks.overlays.overlay import Peer, messages_in, ring_of
from polyarch.core import (
    Architecture,
    Failure,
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
from polyarch.jobs.broadcast import Broadcast
from polyarch.jobs.lookup import identifier

BITS = 32
GROUP = identifier("everybody", BITS)
"""The group's identifier: its owner is the root."""
DEEPEST = 64
"""Maximum number of hops to the root; beyond it, a message is in a loop, because the overlay is being
repaired."""


class Astray(Refused, code="astray"):
    """There is no route to the root at the moment."""


class Circling(Refused, code="circling"):
    """The routes of several members form a loop at the moment."""


class Position(Record, array_like=True):
    """A member's position in the tree, and its counters."""

    parent: str
    """Empty: this is the root, or it has no parent yet."""
    children: int
    hops: int
    """Sum of the hops from the publishers to this member, over all delivered messages except fetched ones."""
    deepest: int
    counted: int
    """Messages in that sum."""
    delivered: int
    """All messages that were delivered here, including those published here or fetched."""
    fresh: int
    """Copies that were new here."""
    copies_in: int
    copies_out: int


class Member(BroadcastMember):
    """A member of the group.  The first four methods are those that it needs from its overlay; ``Chord`` and
    ``Pastry`` have them."""

    flood: bool = False
    refresh_every: float = 0.5
    """Seconds between two heartbeats to the parent."""
    remember: int = 64
    """How many recent messages parent and child report to each other, at least."""

    def is_member(self) -> bool:
        """Whether this peer has joined the overlay."""
        raise NotImplementedError

    def next_hop(self, key: int) -> Peer:
        """The next peer on the route to the owner of a key; this one if it is the owner."""
        raise NotImplementedError

    async def suspect(self, n: Peer, failure: Failure) -> None:
        """A peer did not answer: remove it from the routes if it is dead."""
        raise NotImplementedError

    def known(self) -> Iterable[Peer]:
        """All other peers that this one knows, in a reproducible order."""
        raise NotImplementedError

    async def start(self) -> None:
        await super().start()
        self.parent = ""
        self.children: dict[str, float] = {}  # address -> when it is forgotten without another heartbeat
        self.passed: dict[int, None] = {}  # messages that were passed on
        self.hops = self.deepest = self.counted = self.fresh = self.copies_out = 0
        self.sizes = (0, 0, 0, 0)  # of the store, at the last heartbeats
        if not self.flood:
            self.every(self.refresh_every, self.keep_parent, jitter=0.1)

    def belongs(self) -> bool:
        return self.is_member()

    # -- the tree (sections III-B and III-D) --------------------------------------------------------------

    async def keep_parent(self) -> None:
        """Choose the next peer on the route to the root as the parent, and send it a heartbeat."""
        self.sizes = (*self.sizes[1:], len(self.store))
        for _ in range(8):
            if not self.is_member():
                return
            n = self.next_hop(GROUP)
            if n.address == self.address:
                return self.set_parent("")
            try:
                heard = await self.at(n, Member).take_child(self.address, self.recent())
                self.set_parent(n.address)
                return await self.fetch_missed(n.address, heard)
            except Failure as failure:
                await settle(self.suspect(n, failure))

    def set_parent(self, parent: str) -> None:
        """Set a new parent, and notify the previous one."""
        if self.parent not in ("", parent):
            self.at(self.parent, Member).lose_child(self.address)
        self.parent = parent

    @rpc
    async def take_child(self, child: str, heard: tuple[int, ...]) -> tuple[int, ...]:
        """A child's heartbeat, with its recent messages; the answer contains this member's."""
        self.must_belong()
        self.children[child] = self.now + 3 * self.refresh_every
        self.spawn(self.fetch_missed(child, heard))
        return self.recent()

    @oneway
    def lose_child(self, child: str) -> None:
        """A child has chosen another parent."""
        self.children.pop(child, None)

    # -- messages that a parent or child has missed ---------------------------------------------------------

    def recent(self) -> tuple[int, ...]:
        """The last messages that were delivered here.  Each is named in several heartbeats, even in a
        burst."""
        count = self.remember and max(self.remember, len(self.store) - self.sizes[0])
        return tuple(islice(reversed(self.store), count))

    async def fetch_missed(self, other: str, heard: tuple[int, ...]) -> None:
        """Fetch the messages that another member has and this one has not."""
        missed = tuple(m for m in heard if m not in self.store)
        if not missed:
            return
        self.sent += 1
        for news in await self.at(other, Member).fetch(missed):
            if self.receive(news):
                self.pass_on(news, 0, other)

    @rpc
    async def fetch(self, messages: tuple[int, ...]) -> tuple[News, ...]:
        """The requested messages, as far as they are here."""
        self.sent += 1
        found = tuple(self.store[m] for m in messages if m in self.store)
        self.copies_out += len(found)
        return found

    # -- dissemination (section III-C) --------------------------------------------------------------------

    async def disseminate(self, news: News) -> None:
        """Publish: up to the root, or to all known peers."""
        if self.flood:
            return self.pass_on(news, 0, "")
        for _ in range(16):
            try:
                return await self.climb(news, 0)
            except Circling:
                await self.sleep(0.1)
        raise Astray(self.address)

    @rpc(timeout=4.0)
    async def climb(self, news: News, hops: int) -> None:
        """Send a message up to the root, from which it comes down; answered when the root has it."""
        if hops > DEEPEST:
            raise Circling(f"after {hops} hops at {self.address}")
        self.sent += hops > 0  # the answer
        for _ in range(8):
            self.must_belong()  # it may have lost all known peers
            n = self.next_hop(GROUP)
            if n.address == self.address:
                if hops:
                    self.arrive(news, hops)
                return self.pass_on(news, hops, "")
            try:
                self.sent += 1
                self.copies_out += 1
                return await self.at(n, Member).climb(news, hops + 1)
            except Circling:
                raise  # retries by all peers in the loop would never end
            except Failure as failure:
                await settle(self.suspect(n, failure))
        raise Astray(self.address)

    @oneway
    def tell(self, news: News, hops: int, sender: str) -> None:
        """A message that comes down the tree, or is flooded."""
        self.arrive(news, hops)
        self.pass_on(news, hops, sender)

    def receive(self, news: News) -> bool:
        new = super().receive(news)
        self.fresh += new
        return new

    def arrive(self, news: News, hops: int) -> None:
        if self.receive(news):
            self.hops += hops
            self.counted += 1
            self.deepest = max(self.deepest, hops)

    def pass_on(self, news: News, hops: int, sender: str) -> None:
        """Send a message to all children (or all known peers), once."""
        if news.message in self.passed:
            return
        self.passed[news.message] = None
        for target in self.below():
            if target not in (sender, self.address):
                self.sent += 1
                self.copies_out += 1
                self.at(target, Member).tell(news, hops + 1, self.address)

    def below(self) -> list[str]:
        """The addresses to which messages are passed on."""
        if self.flood:
            return [n.address for n in self.known()]
        self.children = {c: until for c, until in self.children.items() if until > self.now}
        return list(self.children)

    @rpc
    async def position(self) -> Position:
        """This member's position in the tree, and its counters."""
        self.must_belong()
        children = 0 if self.flood else len(self.below())
        return Position(
            self.parent, children, self.hops, self.deepest, self.counted, len(self.store), self.fresh,
            self.copies, self.copies_out,
        )  # fmt: skip

    def with_tree(self, overlay: Picture) -> Picture:
        """The picture of a peer of the overlay, with this member's parent and messages."""
        own = BroadcastMember.picture(self)
        state, links = {**own.state, **overlay.state}, {"parent": self.parent}
        return dataclasses.replace(overlay, links=links, state=state, delivered=own.delivered)


class ChordMember(Chord, Member):
    """A member on Chord's ring."""

    def picture(self) -> Picture:
        return self.with_tree(super().picture())


class PastryMember(Pastry, Member):
    """A member on Pastry's tables."""

    def picture(self) -> Picture:
        return self.with_tree(super().picture())


TREE = {
    "depth": "mean hops from a message's publisher to a delivery",
    "depth_most": "maximum of these hops",
    "duplicates": "share of the copies that were not new to their receivers",
    "stress": "copies of a message over a peer's own link, in and out, mean",
    "stress_most": "the same for the busiest peer",
    "fanout_most": "maximum number of children of a peer",
    "upkeep": "messages per second and peer when nothing is published",
}


class Multicast(Architecture):
    """A tree over an overlay, made of all routes to a rendezvous; each peer gets one copy of a message."""

    source = "Castro, Druschel, Kermarrec, Rowstron, SCRIBE, IEEE JSAC 20(8), 2002"
    jobs = (Broadcast,)
    claims = ("no single point of failure", "one copy of a message for each peer, while no peer fails")
    metrics = {**SPREAD, **TREE}
    tradeoff = Tradeoff(
        wins="copies_per_delivery", pays="seconds_to_last", against="gossip", kill="peer-3",
        events=("notices that peer-3 is gone", "as its parent instead of peer-3"),
        aftermath="If {dead} had children, they find new parents by routing to the rendezvous again. Until "
        "then, they and the peers below them can miss messages.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    overlay: Literal["chord", "pastry"] = parameter("chord", "the overlay whose routes form the tree")
    spread: Literal["tree", "flood"] = parameter("tree", "send messages over the tree, or over all links")
    refresh: float = parameter(0.5, "time between heartbeats to the parent", least=0.01, unit="s")
    remember: int = parameter(64, "recent message ids that parent and child exchange; 0: none", least=0)
    formation: Literal["joined", "converged"] = parameter("converged", "join one by one, or start stable")

    # A child whose clock is slow is forgotten, and later fetches only the last ``remember`` messages.
    faults_not_tolerated = (*ChordRing.faults_not_tolerated, "drift")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Without reports of recent messages (plain Scribe), messages that a dying parent had not forwarded
        are lost."""
        plain = faults and not self.remember and self.spread == "tree"
        return COVERAGE if plain else ()

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        common: dict[str, Any] = {
            "bits": BITS, "addresses": addresses, "arrival": 0.02,
            "ring": ring_of(addresses, BITS) if self.formation == "converged" else (),
            "flood": self.spread == "flood", "refresh_every": self.refresh, "remember": self.remember,
        }  # fmt: skip
        peer = ChordMember(**common) if self.overlay == "chord" else PastryMember(**common)
        system.role("peer", peer, count=self.nodes)
        system.clients(BroadcastClient(addresses=addresses))

    async def ready(self, x: Any) -> None:
        await formed(x, self.is_tree)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        found = await spread_of(x)
        told = list((await self.positions(x)).values())
        messages = max((p.delivered for p in told), default=0)
        if messages:
            each = [(p.copies_in + p.copies_out) / messages for p in told]
            if counted := sum(p.counted for p in told):
                found["depth"] = sum(p.hops for p in told) / counted
                found["depth_most"] = max(p.deepest for p in told)
            if copies := sum(p.copies_in for p in told):
                found["duplicates"] = 1 - sum(p.fresh for p in told) / copies
            found["stress"], found["stress_most"] = sum(each) / len(each), max(each)
        if self.spread == "tree" and told:
            found["fanout_most"] = max(p.children for p in told)
        found["upkeep"] = await messages_in(x, 4.0) / 4.0 / self.nodes
        return found, [await self.is_tree(x)]

    async def positions(self, x: Any) -> dict[str, Position]:
        """The positions of all members that answer."""
        peers = (f"peer-{i}" for i in range(self.nodes))
        return await survey(x, peers, Member, "position")

    async def is_tree(self, x: Any) -> Verdict:
        """Whether all peers are members, and all parents lead to one root."""
        parent = {a: p.parent for a, p in (await self.positions(x)).items()}
        if self.spread == "flood":
            return Verdict("every peer is a member", len(parent) == self.nodes, f"{len(parent)} peers")
        level = {a: 0 for a, above in parent.items() if not above}
        roots, reached = len(level), 0
        while reached != len(level):
            reached = len(level)
            level |= {a: level[above] + 1 for a, above in parent.items() if above in level and a not in level}
        deep = max(level.values(), default=0)
        detail = f"{reached} of {self.nodes} peers below {roots} root(s), {deep} levels deep"
        return Verdict("the parents form one tree", roots == 1 and reached == self.nodes, detail)
