"""Scamp: views that grow with the logarithm of the number of peers, although no peer knows that number.

Ganesh, Kermarrec, Massoulié: "Peer-to-Peer Membership Management for Gossip-Based Protocols", IEEE
Transactions on Computers 52(2), 2003.  The words for the mechanisms are those of the paper.

A peer sends messages to its *partial view*, and receives them from its *in-view*.  A newcomer *subscribes*
with one member, its contact, which becomes the first entry of its partial view.  The contact forwards the
subscription to all peers of its own partial view, and c additional copies to random ones of them.  A peer
that receives a forwarded subscription keeps it with probability 1 / (1 + length of its partial view), and
otherwise forwards it to a random neighbour, until one keeps it.  So the n-th newcomer adds as many links as a
view has on average, and c + 1 more, and the mean length of the views becomes (c + 1) ln n: with this many
targets a message reaches all peers with a probability that depends on c.

What is the problem with this?  A subscription makes as many random walks as views are long, each about as
long: (c + 1)^2 ln^2 n messages for a newcomer, and the same for each lease.  The newest peers know the
fewest, at first only their contact, and the graph is clustered.  Crashes are not announced: links to dead
peers stay until their leases end, and random walks that meet them are lost, with their subscriptions.  And
the number of links is not stable when peers subscribe again: without indirection, views of 500 peers grew
from 11 to 21 links in 12 leases.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from math import inf

from polyarch.catalogue.blocks.overlays.broadcast import COVERAGE, BroadcastClient, News
from polyarch.catalogue.blocks.overlays.casualties import peers_lost
from polyarch.catalogue.blocks.overlays.lost import remember
from polyarch.catalogue.blocks.overlays.partial_views import (
    ViewKeeper,
    ViewsOverlay,
    enter_and_link,
    try_to_join,
)
from polyarch.core import Failure, Future, System, Tradeoff, oneway, parameter, rpc

_CHANCES = 10.0
"""A forwarded subscription is dropped when the probabilities with which it should have been kept add up to
this: it has met only peers that know the subscriber.  (The paper: after ten times at one peer.)"""
_FUTILE = 1000
"""The most subscriptions of known subscribers that a peer forwards in a second.  On a network that
duplicates messages, such a long walk would otherwise multiply without end."""
_SHORTEST = 0.5
"""Minimum duration of a lease in seconds: the subscription must be accepted within it."""
_SILENCE = 5
"""Cycles without a heartbeat after which a peer considers itself isolated."""


class Scamp(ViewKeeper):
    """One peer."""

    cycle: float = 1.0
    """Seconds between two heartbeats; 0: none, for experiments without them."""
    additional: int = 1
    """c: additional copies of a subscription."""
    lease: float = 0.0
    """Seconds for which a subscription is valid; 0: for ever."""
    indirection: float = 1.0
    """Length of the random walk from a newcomer's contact to the peer that acts as the contact, in steps for
    each link of a peer; 0: none."""
    fanout: int = 0
    """The number of neighbours that it sends a message to; 0: all."""

    timeout = 0.5

    async def start(self) -> None:
        await super().start()
        # Neighbour -> when its subscription (in the in-view: this peer's own) ends; the earliest first.
        self.partial: dict[str, float] = {}
        self.inview: dict[str, float] = {}
        self.welcomed: Future[None] = self.future()
        self.beat = self.now  # time of the last heartbeat
        self.futile = (0, 0)  # a second, and the number of such subscriptions in it
        self.lost: tuple[str, ...] = ()
        self.spawn(self.take_part())
        if self.cycle:
            self.every(self.cycle, self.heartbeats)

    def neighbours(self) -> Collection[str]:
        return self.partial

    # -- subscription --------------------------------------------------------------------------------------

    async def join_through(self, contact: str) -> None:
        self.welcomed = self.future()
        await self.at(contact).subscribe(self.address, self.indirection)
        if self.restarted:  # old links may lead the walk to a peer that has restarted too, and knows nobody
            self.keep(contact)
        await self.welcomed.within(5.0)

    @rpc
    async def subscribe(self, newcomer: str, further: float) -> None:
        """A newcomer has chosen this peer as its contact."""
        self.must_belong()
        self.direct(newcomer, further, True)

    @oneway
    def direct(self, subscriber: str, further: float, new: bool) -> None:
        """Indirection: a random walk over links in both directions chooses a random peer as the contact.  A
        walk visits a peer in proportion to the number of its links; so each visit shortens the rest of the
        walk by the inverse of that, and it ends at each peer with the same probability.  (The paper weights
        links for this; here as in Massoulié et al., PODC 2006.)"""
        self.forget_expired()
        near = [*self.partial, *self.inview]
        if further > 0 and near:
            further -= self.random.exponential(1.0) / len(near)
        if further > 0 and near:
            self.at(self.random.choice(near)).direct(subscriber, further, new)
        elif subscriber != self.address:
            self.accept(subscriber, new)

    def accept(self, subscriber: str, new: bool) -> None:
        """Act as the contact.  Only for a newcomer it sends the additional copies and becomes a neighbour: if
        it did so for members that subscribe again, views would grow by c with each lease."""
        view = list(self.partial)
        if not view:
            self.keep(subscriber)
        for neighbour in view:
            self.at(neighbour).forward(subscriber, _CHANCES)
        if new:
            for _ in range(self.additional if view else 0):
                self.at(self.random.choice(view)).forward(subscriber, _CHANCES)
            self.at(subscriber).welcome(self.address)

    @oneway
    def forward(self, subscriber: str, chances: float) -> None:
        """A forwarded subscription: keep it, or forward it to a neighbour."""
        if self.lease:
            self.forget_expired()
        view = self.partial
        probability = 1 / (1 + len(view))
        new = subscriber not in view and subscriber != self.address
        if new and self.random.chance(probability):
            self.keep(subscriber)
        elif view and chances > 0 and (new or self.may_repeat()):
            self.at(self.random.choice(list(view))).forward(subscriber, chances - probability)

    def may_repeat(self) -> bool:
        second = int(self.now)
        self.futile = second, 1 + self.futile[1] * (second == self.futile[0])
        return self.futile[1] <= _FUTILE

    def keep(self, subscriber: str) -> None:
        """Add a subscriber to the partial view, and notify it."""
        self.partial.pop(subscriber, None)
        self.partial[subscriber] = self.lease_end()
        self.at(subscriber).kept(self.address)

    @oneway
    def kept(self, by: str) -> None:
        """Another peer has kept this peer's subscription."""
        self.inview.pop(by, None)
        self.inview[by] = self.lease_end()
        self.beat = self.now

    @oneway
    def welcome(self, contact: str) -> None:
        """The contact has accepted this newcomer."""
        if contact != self.address:
            self.keep(contact)
        self.welcomed.set(None)

    # -- unsubscription ------------------------------------------------------------------------------------

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Unsubscribe: all but c + 1 peers of the in-view replace this one by a peer of its partial view, so
        that views are as long as if this peer had never joined."""
        self.forget_expired()
        known, knowing = list(self.partial), list(self.inview)
        self.entered = False
        self.partial, self.inview = {}, {}
        for neighbour in known:
            self.at(neighbour).unsubscribed(self.address)
        for i, j in enumerate(knowing):
            replaced = known and i < len(knowing) - self.additional - 1
            self.at(j).replace(self.address, known[i % len(known)] if replaced else "")

    @oneway
    def replace(self, leaving: str, by: str) -> None:
        """A neighbour leaves, and names the peer that replaces it; "": none."""
        if self.partial.pop(leaving, None) and by and by != self.address and by not in self.partial:
            self.keep(by)

    @oneway
    def unsubscribed(self, leaving: str) -> None:
        """A peer of the in-view has left."""
        self.inview.pop(leaving, None)

    # -- leases and isolation ------------------------------------------------------------------------------

    def lease_end(self) -> float:
        """When a subscription that is kept now expires."""
        return self.now + self.lease if self.lease else inf

    def forget_expired(self) -> None:
        """Remove the links whose leases have ended."""
        for view in (self.partial, self.inview):
            while view and next(iter(view.values())) <= self.now:
                neighbour = next(iter(view))
                del view[neighbour]
                self.lost = remember(self.lost, neighbour)

    async def take_part(self) -> None:
        """Subscribe, and again whenever the lease ends."""
        await enter_and_link(self, self.link_with)
        while self.lease:
            await self.sleep(self.lease)
            if self.entered:
                await self.subscribe_again()

    async def link_with(self, peer: str) -> None:
        """Not in the paper: link in both directions, after a restart."""
        await self.at(peer).link(self.address)
        if self.entered:
            self.keep(peer)

    @rpc
    async def link(self, restarted: str) -> None:
        """Keep a restarted peer, for one lease."""
        self.must_belong()
        self.keep(restarted)

    async def subscribe_again(self) -> None:
        """Subscribe through any neighbour or lost peer: after a network partition the lost ones lead to the
        other part.  Remove neighbours that do not answer.  The partial view stays."""
        known = list(dict.fromkeys((*self.partial, *self.lost)))
        self.random.shuffle(known)
        for contact in known:
            try:
                return await self.at(contact).resubscribe(self.address, self.indirection)
            except Failure:
                if self.partial.pop(contact, None):
                    self.lost = remember(self.lost, contact)

    @rpc
    async def resubscribe(self, subscriber: str, further: float) -> None:
        """The lease of a member has ended."""
        self.must_belong()
        self.direct(subscriber, further, False)

    async def heartbeats(self) -> None:
        """Once a cycle: send heartbeats to the partial view.  A peer that receives none for a while is in no
        view any more, and subscribes again."""
        self.forget_expired()
        for neighbour in self.partial:
            self.at(neighbour).heartbeat(self.address)
        if self.entered and len(self.addresses) > 1:
            if self.now - self.beat > _SILENCE * self.cycle:
                self.beat = self.now
                await self.subscribe_again()
            if not self.partial:
                await try_to_join(self)

    @oneway
    def heartbeat(self, sender: str) -> None:
        """A peer has this one in its partial view."""
        self.beat = self.now
        if sender not in self.inview:
            self.inview[sender] = self.lease_end()

    # -- broadcast -----------------------------------------------------------------------------------------

    def disseminate(self, news: News) -> None:
        """Send a message to the partial view, or to ``fanout`` peers of it, once."""
        view = list(self.partial)
        for neighbour in self.random.sample(view, min(self.fanout, len(view))) if self.fanout else view:
            self.sent += 1
            self.at(neighbour).tell(news)

    @oneway
    def tell(self, news: News) -> None:
        """A message from another peer."""
        if self.receive(news):
            self.disseminate(news)


class ScampOverlay(ViewsOverlay):
    """Partial views whose length adapts to the number of peers; a peer sends messages to its whole view."""

    name = "scamp"
    source = "Ganesh, Kermarrec, Massoulié, IEEE Transactions on Computers 52(2), 2003"
    claims = ("no single point of failure", "views of (c + 1) ln n without knowing n")
    tradeoff = Tradeoff(
        wins="links", pays="upkeep", against="cyclon", kill="peer-3",
        events=("notices that peer-3 is gone", "instead of peer-3"),
        settings=("lease",),
        aftermath="Nobody announces the death, so links to {dead} stay until their leases end. Each peer is "
        "in several views, so messages still reach the others. A client that called {dead} tries another "
        "peer.",
    )  # fmt: skip

    additional: int = parameter(1, "c: additional copies of a subscription", least=0)
    lease: float = parameter(30.0, "lifetime of a subscription; 0: unlimited", least=0, unit="s")
    cycle: float = parameter(1.0, "time between heartbeats of a peer; 0: none", least=0, unit="s")
    indirection: float = parameter(
        1.0, "steps per link of the random walk that picks a contact; 0: none", least=0
    )
    contacts: int = parameter(0, "number of initial peers that serve as contacts; 0: all", least=0)
    fanout: int = parameter(0, "neighbours that a peer sends a message to; 0: all", least=0)
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Coverage is probabilistic."""
        return COVERAGE

    def may_split(self, crashes: Sequence[str]) -> bool:
        """Views are short, and only a peer that is all alone notices it.  So restarted peers may join each
        other, while all that knew them have restarted too."""
        return peers_lost(crashes, self.nodes) > max(1, self.nodes / 3)

    def build(self, system: System) -> None:
        if 0 < self.lease < _SHORTEST:
            raise ValueError(f"--lease {self.lease:g}: subscribing takes up to {_SHORTEST} s; 0: for ever")
        addresses = system.addresses("peer", self.nodes)
        peer = Scamp(
            addresses=addresses,
            additional=self.additional,
            lease=self.lease,
            cycle=self.cycle,
            indirection=self.indirection,
            contacts=self.contacts,
            fanout=self.fanout,
            arrival=self.arrival,
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(BroadcastClient(addresses=addresses))
