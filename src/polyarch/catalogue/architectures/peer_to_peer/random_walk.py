"""Random walks: a search sends a few walkers from peer to peer, which check each one.

Lv, Cao, Cohen, Li, Shenker: "Search and replication in unstructured peer-to-peer networks", ICS 2002.  A
search sends out k *walkers*.  Each goes on to a random neighbour (not back to the previous peer), until it
finds a peer that has the key, or its time to live ends; and every few steps it *checks* with the origin of
the search whether another walker has found the key (section 4.2).  So a search asks no more peers than
necessary: with r copies among N peers about N / r of them, however many walkers there are; more walkers are
faster.

*Replication* reduces the number (section 5; Cohen and Shenker: "Replication strategies in unstructured
peer-to- peer networks", SIGCOMM 2002).  Here peers keep notes that say which peer has a key: with ``owner``
the peer that has searched keeps one, as Gnutella's users do with files; with ``path`` all peers on the
walker's way back do, as in Freenet.  The number of notes grows in proportion to the popularity of a key in
the first case, and to its square root in the second, which is optimal for searches that succeed.  Before a
peer uses a note, it asks the holder to confirm it.

What is the problem with this?  A rare key takes N steps, one after another, or is not found; and the
searching peer cannot tell that from a key that does not exist.
"""

from __future__ import annotations

from typing import Literal

from polyarch.catalogue.blocks.overlays.overlay import OverlayClient
from polyarch.catalogue.blocks.overlays.unstructured import RecentSearches, Unstructured, UnstructuredOverlay
from polyarch.core import Failure, Future, Record, System, Timeout, Tradeoff, oneway, parameter, rpc
from polyarch.jobs.lookup import Holder, NotFound

Replication = Literal["none", "owner", "path"]


class Walker(Record, array_like=True):
    """A walker, as it goes from peer to peer."""

    search: int
    key: int
    origin: str
    """The peer that started the search."""
    step: int = 0
    """The number of its steps so far."""


class RandomWalk(Unstructured):
    """One peer; how it keeps its neighbours is in ``catalogue/blocks/overlays/unstructured.py``."""

    walkers: int = 16
    """k: the number of walkers of a search."""
    ttl: int = 1024
    """Maximum number of steps of a walker."""
    check: int = 4
    """Steps after which a walker checks whether it is still needed; 0: never."""
    wait: float = 5.0
    """Seconds after which a search gives up, because walkers may be lost."""
    replication: Replication = "none"
    room: int = 20
    """Maximum number of notes that a peer keeps."""
    memory: float = 5.0
    """Seconds for which a search is remembered."""

    async def start(self) -> None:
        self.recent = RecentSearches(self.memory)
        # This peer's own searches, each with the number of its active walkers.
        self.waiting: dict[int, Future[Holder]] = {}
        self.walking: dict[int, int] = {}
        self.notes: dict[int, str] = {}
        """Key -> a peer that has it."""
        await super().start()

    # -- searching ----------------------------------------------------------------------------------------

    @rpc(timeout=30.0)
    async def search(self, key: int) -> Holder:
        """Find a peer that has the key; ``NotFound`` when all walkers have ended without finding one, or are
        lost."""
        self.check_question(key)
        self.searches += 1
        here = await self.holder(key)
        if here:
            self.found += 1
            return Holder(here)
        search = self.random.bits64()
        self.recent.add(search, "", self.now)
        self.walking[search] = self.walkers
        found: Future[Holder] = self.future()
        self.waiting[search] = found
        for _ in range(self.walkers):
            self.spawn(self.send_on(Walker(search, key, self.address), ""))
        try:
            holder = await found.within(self.wait)
        except Timeout:
            raise NotFound(f"the walkers of {self.address} did not find the key") from None
        finally:
            del self.waiting[search], self.walking[search]
        self.found += 1
        if self.replication != "none":
            self.note(key, holder.address)
        return holder

    async def holder(self, key: int) -> str | None:
        """A peer that has the key, if this one knows any: itself, or another one that confirms a note."""
        if self.has(key):
            return self.address
        noted = self.notes.get(key)
        if noted:
            try:
                await self.at(noted).confirm(key)
            except Failure:
                self.notes.pop(key, None)
            else:
                return noted
        return None

    # -- walking ------------------------------------------------------------------------------------------

    @rpc
    async def walk(self, walker: Walker, sender: str) -> None:
        """A walker arrives.  The answer acknowledges that, so that no walker is lost at a dead peer."""
        self.handled += 1
        self.asked += 1
        if walker.search in self.recent:
            self.repeated += 1
        else:
            self.recent.add(walker.search, sender, self.now)
        self.spawn(self.host(walker, sender))

    async def host(self, walker: Walker, sender: str) -> None:
        """Handle a walker: check this peer, and send it on."""
        holder = await self.holder(walker.key)
        if holder:
            self.at(walker.origin).hit(walker.search, holder, walker.step)
            if self.replication == "path":
                self.at(sender).way_back(walker.search, walker.key, holder)
        elif await self.is_needed(walker):
            await self.send_on(walker, sender)

    async def is_needed(self, walker: Walker) -> bool:
        """Every ``check`` steps, ask the origin whether the search is still active."""
        if not self.check or walker.step % self.check:
            return True
        try:
            return await self.at(walker.origin).is_searching(walker.search)
        except Failure:
            return False

    async def send_on(self, walker: Walker, sender: str) -> None:
        """Send a walker to a random neighbour, or to another one if that is dead; back to the sender only if
        there is no other."""
        if walker.step < self.ttl:
            further = Walker(walker.search, walker.key, walker.origin, walker.step + 1)
            while self.neighbours:
                n = self.random.choice(self.neighbours)
                while n == sender and len(self.neighbours) > 1:
                    n = self.random.choice(self.neighbours)
                try:
                    return await self.at(n).walk(further, self.address)
                except Failure:
                    self.lose(n)
        self.at(walker.origin).ended(walker.search)

    # -- messages to the origin ---------------------------------------------------------------------------

    @oneway
    def hit(self, search: int, holder: str, hops: int) -> None:
        """A walker has found a peer that has the key."""
        self.handled += 1
        if search in self.waiting:
            self.waiting[search].set(Holder(holder, hops))

    @oneway
    def ended(self, search: int) -> None:
        """A walker has ended without finding the key."""
        self.handled += 1
        if search in self.walking:
            self.walking[search] -= 1
            if not self.walking[search]:
                self.waiting[search].fail(Timeout("all walkers have ended"))

    @rpc
    async def is_searching(self, search: int) -> bool:
        """Whether a search is still active."""
        self.handled += 1
        return search in self.waiting and not self.waiting[search].done

    # -- replication --------------------------------------------------------------------------------------

    @rpc
    async def confirm(self, key: int) -> None:
        """Answers if this peer has the key."""
        self.handled += 1
        if not self.has(key):
            raise NotFound(f"{self.address} does not have the key")

    @oneway
    def way_back(self, search: int, key: int, holder: str) -> None:
        """Keep a note on each peer of the walker's route."""
        self.handled += 1
        sender = self.recent.sender(search)
        if sender:
            self.note(key, holder)
            self.at(sender).way_back(search, key, holder)

    def note(self, key: int, holder: str) -> None:
        """Keep a note.  If there is no room, it replaces a random one: which one must not depend on the
        popularity of keys (section 5.2)."""
        if holder != self.address and self.room:
            if len(self.notes) >= self.room and key not in self.notes:
                del self.notes[self.random.choice([*self.notes])]
            self.notes[key] = holder


class WalkingClient(OverlayClient):
    """Searches through any peer."""

    patience: float = 6.0

    async def ask(self, peer: str, place: int) -> Holder:
        return await self.at(peer, RandomWalk, timeout=self.patience).search(place)


class RandomWalks(UnstructuredOverlay):
    """Unstructured overlay: a search sends walkers from peer to peer until one finds the key."""

    name = "random_walk"
    source = "Lv, Cao, Cohen, Li, Shenker, Search and replication in unstructured networks, ICS 2002"
    tradeoff = Tradeoff(
        wins="messages_per_hit", pays="latency p90", against="flooding",
        scene={"nodes": 32, "copies": 3, "walkers": 2}, kill="peer-3",
        events=("drops the neighbour peer-3", "adds the neighbour"),
        aftermath="A peer whose walker cannot reach {dead} drops that link, and sends the walker to another "
        "neighbour. Keys have copies on other peers, so searches still find them.",
    )  # fmt: skip

    walkers: int = parameter(16, "walkers per search", least=1, most=1000)
    ttl: int = parameter(1024, "maximum steps per walker", least=1)
    check: int = parameter(4, "steps between a walker's checks for cancellation; 0: never", least=0)
    wait: float = parameter(5.0, "time after which a search gives up", least=0.01, unit="s")
    replication: Replication = parameter("none", "which peers keep a note of a key that was found")
    room: int = parameter(20, "maximum number of notes that a peer keeps", least=0)

    def build(self, system: System) -> None:
        peer = RandomWalk(
            plan=self.plan(system),
            walkers=self.walkers,
            ttl=self.ttl,
            check=self.check,
            wait=self.wait,
            replication=self.replication,
            room=self.room,
            memory=self.wait,
            **self.keeping(),
        )
        system.role("peer", peer, count=self.nodes)
        client = WalkingClient(
            addresses=system.addresses(peer),
            rule="holders",
            copies=self.copies,
            patience=self.wait + 1.0,
        )
        system.clients(client)
