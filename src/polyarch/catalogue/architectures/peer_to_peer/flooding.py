"""Flooding: a search asks all neighbours, which ask all of theirs.

"The Gnutella Protocol Specification v0.4", Clip2, 2001: a *query* goes to all neighbours and, while its *time
to live* lasts, on to all of theirs.  A peer drops a query that it has received before (a *duplicate*), and
never sends one back to the peer that it came from.  A peer that has the key answers with a *hit*, which goes
back the way of the query.

With an *expanding ring* (Lv, Cao, Cohen, Li, Shenker: "Search and replication in unstructured peer-to-peer
networks", ICS 2002, section 4.1) a search begins with a small time to live, and asks again with a larger one
while nothing comes back.

What is the problem with this?  A query cannot be called back when the key has been found.  On E links among N
peers it takes 2E - N + 1 messages to ask all once, of which all but N - 1 are duplicates; and if the time to
live is too small, a key is not found although a peer has it.
"""

from __future__ import annotations

from collections.abc import Iterator

from polyarch.catalogue.blocks.overlays.overlay import OverlayClient
from polyarch.catalogue.blocks.overlays.unstructured import RecentSearches, Unstructured, UnstructuredOverlay
from polyarch.core import Future, System, Timeout, Tradeoff, oneway, parameter, rpc
from polyarch.jobs.lookup import Holder, NotFound


class Flooding(Unstructured):
    """One peer; how it keeps its neighbours is in ``catalogue/blocks/overlays/unstructured.py``."""

    ttl: int = 7
    """Time to live: the maximum number of links that a query crosses."""
    ring: int = 0
    """Expanding ring: the first time to live, and its increment; 0: a single ring, of ``ttl``."""
    hop: float = 0.1
    """Expected maximum duration of a hop in seconds."""
    memory: float = 5.0
    """Seconds for which a search is remembered, to drop its duplicates."""

    async def start(self) -> None:
        self.waiting: dict[int, Future[Holder]] = {}  # this peer's own searches
        self.recent = RecentSearches(self.memory)
        await super().start()

    # -- searching ----------------------------------------------------------------------------------------

    @rpc(timeout=30.0)
    async def search(self, key: int, ttl: int | None = None) -> Holder:
        """Find a peer that has the key within ``ttl`` hops (None: as configured); ``NotFound`` if no hit
        arrives in the time that the query and its hits may take."""
        self.check_question(key)
        self.searches += 1
        if self.has(key):
            self.found += 1
            return Holder(self.address)
        for reach in self.rings() if ttl is None else (ttl,):
            try:
                holder = await self.flood(key, reach)
            except Timeout:
                continue
            self.found += 1
            return holder
        raise NotFound(f"no peer within {reach} hops of {self.address} has the key")

    def rings(self) -> Iterator[int]:
        """The times to live that a search tries."""
        ttl = self.ring or self.ttl
        while ttl < self.ttl:
            yield ttl
            ttl += self.ring
        yield self.ttl

    async def flood(self, key: int, ttl: int) -> Holder:
        """Send a query, and wait for the first hit; ``Timeout`` after the time that both may take."""
        search = self.random.bits64()
        self.recent.add(search, "", self.now)
        found: Future[Holder] = self.future()
        self.waiting[search] = found
        for n in self.neighbours:
            self.at(n).query(search, key, self.address, ttl - 1, 1)
        try:
            return await found.within(2 * ttl * self.hop)
        finally:
            del self.waiting[search]

    # -- messages -----------------------------------------------------------------------------------------

    @oneway
    def query(self, search: int, key: int, sender: str, ttl: int, hops: int) -> None:
        """QUERY: answer with a hit if the key is here, and forward to the neighbours.  ``ttl``: how many more
        links the query may cross."""
        self.handled += 1
        self.asked += 1
        if search in self.recent:
            self.repeated += 1
            return
        self.recent.add(search, sender, self.now)
        if self.has(key):
            self.at(sender).hit(search, self.address, hops)
        if ttl > 0:
            at, me = self.at, self.address
            for n in self.neighbours:
                if n != sender:
                    at(n).query(search, key, me, ttl - 1, hops + 1)

    @oneway
    def hit(self, search: int, holder: str, hops: int) -> None:
        """QUERY HIT: a peer has the key.  Send the hit back along the query's route."""
        self.handled += 1
        found, sender = self.waiting.get(search), self.recent.sender(search)
        if found is not None:
            found.set(Holder(holder, hops))
        elif sender:
            self.at(sender).hit(search, holder, hops)


class FloodingClient(OverlayClient):
    """Searches through any peer."""

    patience: float = 3.0

    async def ask(self, peer: str, place: int) -> Holder:
        return await self.at(peer, Flooding, timeout=self.patience).search(place)


class FloodingOverlay(UnstructuredOverlay):
    """Unstructured overlay: a search asks all peers within some hops."""

    name = "flooding"
    source = "The Gnutella Protocol Specification v0.4, 2001; Lv et al., ICS 2002"
    tradeoff = Tradeoff(
        wins="upkeep", pays="messages per operation", against="chord", kill="peer-3",
        events=("drops the neighbour peer-3", "adds the neighbour"), service="degrades",
        settings=("ttl", "copies"),
        aftermath="The neighbours of {dead} drop it and link to other peers, so searches still spread. "
        "Searches for keys that only {dead} had keep failing, because no peer inherits them.",
    )  # fmt: skip

    ttl: int = parameter(7, "time to live: maximum number of links that a query crosses", least=1, most=1000)
    ring: int = parameter(0, "expanding ring: the first time to live, and its increment; 0: none", least=0)
    hop: float = parameter(0.1, "longest time that a hop is expected to take", least=0.001, unit="s")

    def build(self, system: System) -> None:
        peer = Flooding(
            plan=self.plan(system),
            ttl=self.ttl,
            ring=self.ring,
            hop=self.hop,
            memory=2 * self.ttl * self.hop,
            **self.keeping(),
        )
        system.role("peer", peer, count=self.nodes)
        whole = sum(2 * ttl * self.hop for ttl in peer.rings())
        client = FloodingClient(
            addresses=system.addresses(peer), rule="holders", copies=self.copies, patience=whole + 1.0
        )
        system.clients(client)
