"""Cyclon: each peer knows a few others, and periodically exchanges some of them with its oldest neighbour.

Voulgaris, Gavidia, van Steen: "CYCLON: Inexpensive Membership Management for Unstructured P2P Overlays",
Journal of Network and Systems Management 13(2), 2005.  Steps and sections below are those of the paper.

A peer's *view* holds at most c links, each with an age: how many cycles ago the peer that it leads to created
it.  Once a cycle a peer gives up its oldest link: it sends that neighbour a new link to itself and l - 1 of
its other links, and receives l links in return (*enhanced shuffling*).  So no peer has more than c links,
links are moved and not copied, and the graph of the views becomes like a random one, except that all peers
have about the same in-degree.  A link to a dead peer becomes the oldest, is tried, and removed.

What is the problem with this?  Failures are not announced: for about c cycles messages are also sent to dead
peers, and a fanout that was sufficient no longer is.  And a message that is sent to f random neighbours
without an acknowledgement misses about e^-f of all peers even when nothing fails.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.broadcast import COVERAGE, BroadcastClient, News
from polyarch.catalogue.blocks.overlays.lost import remember, try_lost_one
from polyarch.catalogue.blocks.overlays.partial_views import (
    ViewKeeper,
    ViewsOverlay,
    enter,
    enter_and_link,
    try_to_join,
)
from polyarch.core import Failure, Record, System, Tradeoff, oneway, parameter, rpc


class Link(Record, array_like=True):
    """An entry of a view."""

    address: str
    age: int
    """Cycles since the peer at ``address`` created the link."""


class Cyclon(ViewKeeper):
    """One peer."""

    cycle: float = 1.0
    """Delta T: seconds between two exchanges that it begins; 0: none, for experiments without them."""
    capacity: int = 20
    """c: the capacity of its view."""
    length: int = 8
    """l: the number of links that an exchange moves in each direction."""
    walk: int = 5
    """Steps of the random walks that introduce a newcomer: about the average path length."""
    oldest: bool = True
    """Whether it exchanges links with the neighbour of the oldest one (*enhanced* shuffling), or with a
    random neighbour (*basic* shuffling)."""
    random_views: bool = False
    """Whether it starts as a member with c random neighbours, instead of joining."""
    fanout: int = 4
    """The number of neighbours that it sends a message to."""
    acknowledged: bool = False
    """Whether these must acknowledge the message; a neighbour that does not is removed, and another one gets
    the message.  (Leitão et al., DSN 2007, call this CyclonAcked.)"""

    timeout = 0.5

    async def start(self) -> None:
        await super().start()
        # The view: neighbour -> the cycle of this peer in which the link was created, from which its age
        # follows.
        self.made: dict[str, int] = {}
        self.cycles = 0
        self.lost: tuple[str, ...] = ()
        if self.random_views and not self.restarted:
            drawn = self.random.sample(self.addresses, min(self.capacity + 1, len(self.addresses)))
            others = [a for a in drawn if a != self.address][: self.capacity]
            self.made = {a: -self.random.below(self.capacity) for a in others}
            self.entered = True
        else:
            self.spawn(enter_and_link(self, self.exchange_with) if self.cycle else enter(self))
        if self.cycle:
            self.every(self.cycle, self.exchange)

    def neighbours(self) -> Collection[str]:
        return self.made

    # -- shuffling -----------------------------------------------------------------------------------------

    async def exchange(self) -> None:
        """One cycle: steps 1 to 7 of enhanced shuffling."""
        if not self.made:
            return await try_to_join(self) if self.entered else None
        # 1. All links are a cycle older.
        self.cycles += 1
        # 2. The neighbour with the oldest link, and l - 1 others.
        q = min(self.made, key=self.made.__getitem__) if self.oldest else self.some(1)[0]
        try:
            await self.exchange_with(q)
        except Failure:
            self.made.pop(q, None)
            self.lost = remember(self.lost, q)
        return await try_lost_one(self, self.reunite)

    async def exchange_with(self, q: str) -> None:
        """Steps 3 to 7, with a neighbour or with a lost peer that is back."""
        sent = self.some(self.length - 1, but=q)
        # 3. - 5. A new link to this peer takes the place of the one to q.
        links = await self.at(q).shuffle(self.address, (Link(self.address, 0), *self.links_to(sent)))
        self.merge(links, [*sent, q])
        if q in self.made:  # a view with room keeps it, and it would stay the oldest link for ever
            self.made[q] = self.cycles

    async def reunite(self, peer: str) -> None:
        await self.exchange_with(peer)
        self.lost = ()  # from now on exchanges mix the links of both parts

    @rpc
    async def shuffle(self, sender: str, links: tuple[Link, ...]) -> tuple[Link, ...]:
        """Accept links from a peer, and return the same number of links."""
        self.must_belong()
        sent = self.some(self.length, but=sender)
        answer = self.links_to(sent)
        self.merge(links, sent)
        return answer

    def merge(self, received: tuple[Link, ...], sent: list[str]) -> None:
        """6. and 7.: drop links to this peer and to neighbours; put the others into empty places first, and
        then into the places of links that were sent, beginning with the last."""
        made = self.made
        for link in received:
            if link.address != self.address and link.address not in made:
                if len(made) >= self.capacity:
                    while sent and sent[-1] not in made:
                        sent.pop()  # it was moved in another exchange
                    if not sent:
                        return
                    del made[sent.pop()]
                made[link.address] = self.cycles - link.age

    def some(self, count: int, but: str = "") -> list[str]:
        """``count`` random neighbours other than ``but``; all, if there are fewer."""
        others = [a for a in self.made if a != but]
        return self.random.sample(others, min(count, len(others)))

    def links_to(self, neighbours: Sequence[str]) -> tuple[Link, ...]:
        """Copies of the links to these neighbours."""
        made, now = self.made, self.cycles
        return tuple([Link(a, now - made[a]) for a in neighbours])

    # -- joining -------------------------------------------------------------------------------------------

    async def join_through(self, contact: str) -> None:
        await self.at(contact).introduce(self.address)

    @rpc
    async def introduce(self, newcomer: str) -> None:
        """Introduce a newcomer: start c random walks."""
        self.must_belong()
        for _ in range(self.capacity):
            self.wander(newcomer, self.walk)

    @oneway
    def wander(self, newcomer: str, steps: int) -> None:
        """A random walk for a newcomer.  The peer at its end gives the newcomer one of its links, and takes a
        new link to the newcomer instead, so that the in-degrees of all others stay the same."""
        self.must_belong()
        if newcomer == self.address:
            return
        onward = self.some(1, but=newcomer) if steps else []
        if onward:
            self.at(onward[0]).wander(newcomer, steps - 1)
        else:
            given = Link(self.address, 0)  # if there is room, or an old link to the newcomer
            if newcomer not in self.made and len(self.made) >= self.capacity:
                (given,) = self.links_to(self.some(1, but=newcomer))
                del self.made[given.address]
            self.made[newcomer] = self.cycles
            self.at(newcomer).welcome(given)

    @oneway
    def welcome(self, link: Link) -> None:
        """The link that one of this newcomer's random walks brings."""
        self.merge((link,), [])

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Stop answering: the links to this peer are removed when they are the oldest."""
        self.entered = False
        self.made = {}

    # -- broadcast -----------------------------------------------------------------------------------------

    def disseminate(self, news: News) -> Any:
        """Send a message to some neighbours, once."""
        if self.acknowledged:
            return self.disseminate_surely(news)
        for neighbour in self.some(self.fanout):
            self.sent += 1
            self.at(neighbour).tell(news)
        return None

    @oneway
    def tell(self, news: News) -> None:
        """A message from another peer."""
        if self.receive(news):
            sending = self.disseminate(news)
            if sending is not None:
                self.spawn(sending)

    async def disseminate_surely(self, news: News) -> None:
        """The same, until ``fanout`` neighbours have acknowledged the message."""
        told = 0
        for neighbour in self.some(len(self.made)):
            if told == self.fanout:
                return
            self.sent += 1
            try:
                await self.at(neighbour).tell_surely(news)
                told += 1
            except Failure:
                self.made.pop(neighbour, None)

    @rpc
    async def tell_surely(self, news: News) -> None:
        """A message from another peer, acknowledged."""
        self.must_belong()
        self.sent += 1
        self.tell(news)


class CyclonOverlay(ViewsOverlay):
    """Partial views, kept random by exchanges with the oldest neighbour; gossip spreads over them."""

    name = "cyclon"
    source = "Voulgaris, Gavidia, van Steen, CYCLON, Journal of Network and Systems Management 13(2), 2005"
    claims = ("no single point of failure", "views of a fixed size whose graph is like a random one")
    tradeoff = Tradeoff(
        wins="upkeep", pays="copies_per_delivery", against="hyparview", scene={"view_size": 6, "shuffle": 3},
        kill="peer-3", events=("drops the neighbour",),
        aftermath="Nobody announces the death. Links to {dead} are still passed on in shuffles, until each "
        "becomes the oldest in a view, is tried, and is dropped. Meanwhile gossip reaches the others over "
        "the remaining links.",
    )  # fmt: skip

    view_size: int = parameter(20, "c: links per peer", least=1, formerly="view")
    shuffle: int = parameter(8, "l: links exchanged at a time", least=1)
    cycle: float = parameter(1.0, "time between exchanges of a peer; 0: none", least=0, unit="s")
    oldest: bool = parameter(True, "exchange with the oldest neighbour (enhanced), or a random one (basic)")
    fanout: int = parameter(6, "neighbours that a peer sends a message to", least=1)
    acknowledged: bool = parameter(False, "neighbours must acknowledge a message, or are replaced")
    walk: int = parameter(5, "steps of the random walks that introduce a newcomer", least=0)
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start at random")
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Coverage is probabilistic."""
        return COVERAGE

    def build(self, system: System) -> None:
        if self.shuffle > self.view_size:
            raise ValueError(f"--shuffle {self.shuffle} must not exceed --view-size {self.view_size}")
        addresses = system.addresses("peer", self.nodes)
        peer = Cyclon(
            addresses=addresses,
            capacity=self.view_size,
            length=self.shuffle,
            cycle=self.cycle,
            oldest=self.oldest,
            fanout=self.fanout,
            acknowledged=self.acknowledged,
            walk=self.walk,
            random_views=self.formation == "converged",
            arrival=self.arrival,
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(BroadcastClient(addresses=addresses))
