"""Peers of an unstructured overlay: each knows its neighbours, but not which content they have.

The overlay is a random graph, built by the peers themselves (``graphs.py`` builds the same graphs directly).
A newcomer knows the peers that joined before it (a *host cache*), and opens its links by messages:

``random``      to each of them with the same probability (Erdős and Rényi);
``scale-free``  to the ends of random walks, which favour peers with many links (Barabási and Albert);
``regular``     into the middle of random links, so that no other peer's degree changes (as in Law and Siu,
                "Distributed construction of random expander networks", INFOCOM 2003).

Both ends keep a link.  Each peer periodically checks that its neighbours are alive and keep the link too.  If
not, *the end that opened the link* finds another neighbour in the same way as before, so that the mean degree
stays the same under churn.  In a regular overlay, each peer with too few neighbours does so; if the number of
missing ends is odd, one peer gets a neighbour too many.

What is the problem with this?  What a search finds depends on how many peers it asks.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.forming import formed
from polyarch.catalogue.blocks.overlays.graphs import (
    barabasi_albert,
    components,
    erdos_renyi,
    picked,
    random_regular,
)
from polyarch.catalogue.blocks.overlays.lost import remember, try_lost_one
from polyarch.catalogue.blocks.overlays.overlay import TALLY, NotAMember, Participant, figures
from polyarch.core import Picture
from polyarch.core.errors import BadArguments, Failure, Refused, Timeout
from polyarch.core.messages import oneway, rpc
from polyarch.core.parameters import parameter
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.system import Architecture, System, Verdict
from polyarch.core.tasks import settle
from polyarch.jobs.lookup import Lookup, census_of, holding, identifier

BITS = 32
"""Keys are hashed to this many bits."""

Kind = Literal["random", "scale-free", "regular"]

SEARCHES = {
    **TALLY,
    "messages_per_search": "search messages handled by peers, for each search",
    "messages_per_hit": "the same, for each search that found the key",
    "coverage": "mean share of all peers that a search asked",
    "duplicates": "share of the questions that a peer had received before",
    "largest_component": "share of all peers that are in the largest connected part of the overlay (under "
    "faults that last to the end of the load: then)",
}
"""The metrics that ``UnstructuredOverlay.observe`` returns."""


_TRIES = 8  # attempts to find a neighbour before a restarted peer becomes a member without any


class NoLinks(Refused, code="no-links"):
    """The member was asked to give up a link, and has none."""


class Plan(Record):
    """The intended shape of the overlay, the same for all its peers."""

    graph: Kind
    degree: float
    """The mean number of neighbours."""
    addresses: tuple[str, ...]
    """All peers, in the order in which they join."""
    numbers: dict[str, int]
    """The position of each address in that order."""
    links: tuple[tuple[int, ...], ...] = ()
    """The neighbours of each peer, if the overlay is built directly."""

    @classmethod
    def of(cls, graph: Kind, degree: float, addresses: tuple[str, ...], wiring: int | None = None) -> Plan:
        """``wiring``: the seed of a graph that is built directly; None: the peers join one by one.
        ``ValueError`` if there is no such graph."""
        n = len(addresses)
        if graph != "random" and (degree % 2 or degree < 2):
            raise ValueError(f"--degree {degree:g}: a {graph} graph needs an even degree of at least 2")
        if graph == "regular" and degree >= n:
            raise ValueError(f"--degree {degree:g}: each peer has only {n - 1} others to link to")
        links: list[list[int]] = []
        if wiring is not None:
            random = Random(wiring).fork("overlay")
            if graph == "random":
                links = erdos_renyi(n, degree, random)
            elif graph == "scale-free":
                links = barabasi_albert(n, round(degree / 2), random)
            else:
                links = random_regular(n, round(degree), random)
        numbers = {address: i for i, address in enumerate(addresses)}
        return cls(graph, degree, addresses, numbers, tuple(map(tuple, links)))


class Counts(Record, array_like=True):
    """A peer's counters since it started."""

    searches: int = 0
    """Searches that clients have started here."""
    found: int = 0
    """Those that found the key."""
    handled: int = 0
    """Search messages that it handled."""
    asked: int = 0
    """Those that asked whether it has a key."""
    repeated: int = 0
    """Those that it had received before."""


class RecentSearches:
    """Recently received searches, each with the peer that sent it first."""

    __slots__ = ("_before", "_ends", "_now", "_seconds")

    def __init__(self, seconds: float) -> None:
        """``seconds``: the minimum time for which a search is remembered; the maximum is twice as long."""
        self._seconds = seconds
        self._now: dict[int, str] = {}  # of the current period
        self._before: dict[int, str] = {}  # of the previous period
        self._ends = 0.0  # end of the current period

    def __len__(self) -> int:
        return len(self._now) + len(self._before)

    def __contains__(self, search: int) -> bool:
        return search in self._now or search in self._before

    def add(self, search: int, sender: str, now: float) -> None:
        """Remember a search that ``sender`` sent; "": it starts here."""
        if now >= self._ends:
            self._before, self._now = self._now, {}
            self._ends = now + self._seconds
        self._now[search] = sender

    def sender(self, search: int) -> str:
        """The next peer on the way back to the origin of a search; "": this is the origin, or the search has
        been forgotten."""
        return self._now.get(search) or self._before.get(search, "")


class Unstructured(Participant):
    """A peer that maintains its neighbours; protocols implement the search."""

    plan: Plan
    copies: int = 1
    """The number of peers that have each key."""
    arrival: float = 0.0
    """Seconds between two joins."""
    repair: float = 1.0
    """Seconds between two rounds of upkeep; 0: none."""

    timeout = 1.0

    async def start(self) -> None:
        await super().start()
        plan = self.plan
        self.number = plan.numbers[self.address]
        self.member = False
        self.neighbours: tuple[str, ...] = ()
        self.opened: tuple[str, ...] = ()
        """The neighbours to which this peer has opened the link."""
        self.wanted = 0
        """The number of links that it opens."""
        self.giving: str | None = None
        """The neighbour whose link is currently being given to a newcomer."""
        self.repairing = False
        self.lost: tuple[str, ...] = ()
        self.searches = self.found = self.asked = self.repeated = 0
        if plan.links and not self.restarted:
            near = plan.links[self.number]
            self.neighbours = tuple([plan.addresses[i] for i in near])
            if plan.graph != "regular":
                self.opened = tuple([plan.addresses[i] for i in near if i < self.number])
            self.wanted = len(self.opened)
            self.member = True
        else:
            self.spawn(self.enter())
        if self.repair:
            self.every(self.repair, self.upkeep, jitter=0.1)

    # -- joining ------------------------------------------------------------------------------------------

    async def enter(self) -> None:
        """Join the overlay: first through earlier peers; after a restart through any."""
        plan, i, n = self.plan, self.number, len(self.plan.addresses)
        half, p = round(plan.degree / 2), min(1.0, plan.degree / max(1, n - 1))
        core = {"random": 0, "scale-free": half, "regular": round(plan.degree)}[plan.graph]
        targets: list[int] = []
        self.wanted = min(half, n - 1)
        if self.restarted:
            if plan.graph == "random":  # the mean number of links that peers open
                self.wanted = len(list(picked(n - 1, p / 2, self.random)))
        else:
            await self.sleep(self.arrival * i)
            if plan.graph == "random":
                targets = list(picked(i, p, self.random))
            elif i <= core:  # the first peers are fully connected
                targets = list(range(i))
            if targets or plan.graph == "random" or not i:
                self.wanted = len(targets)
        for target in targets:
            await self.open(plan.addresses[target])
        oldest, tries = n if self.restarted or not i else i, 0
        while self.lacking() > 0:
            if not await self.find_neighbour(self.random_peer(oldest)):
                # It has not joined yet, or has left: try earlier peers, and finally all.
                oldest = oldest // 2 or n
                tries += 1
                if self.restarted and tries == _TRIES:
                    self.member = True  # all may have restarted and be waiting for each other
                await self.sleep(self.random.between(0.1, 0.5))
        self.member = True

    def lacking(self) -> int:
        """The number of neighbours that it still has to find."""
        if self.plan.graph == "regular":
            first = not self.member and not self.restarted
            wanted = round(self.plan.degree)
            return (min(self.number, wanted) if first else wanted) - len(self.neighbours)
        return self.wanted - len(self.opened)

    def random_peer(self, oldest: int) -> str:
        """A random other one of the ``oldest`` first peers (this one, if it is the only one)."""
        if oldest <= self.number:
            return self.plan.addresses[self.random.below(oldest)]
        other = self.random.below(max(1, oldest - 1))
        return self.plan.addresses[(other + (other >= self.number)) % oldest]

    async def find_neighbour(self, known: str) -> bool:
        """Open one more link through a known peer, as the kind of graph requires.  In a regular overlay,
        replace a link by two if two neighbours are missing."""
        try:
            if self.plan.graph == "scale-free":
                known = await self.at(known).wander(len(self.plan.addresses).bit_length())
            elif self.plan.graph == "regular" and self.lacking() > 1:
                other = await self.at(known).give(self.address, self.neighbours)
                self.neighbours += (known, other)
                return True
        except NoLinks:
            if self.neighbours:
                return False
        except Failure:
            return False
        return await self.open(known)

    async def open(self, target: str) -> bool:
        """Open a link to a peer; False if there is one already, or the peer cannot be reached."""
        if target in self.neighbours or target == self.address:
            return False
        try:
            await self.at(target).connect(self.address)
        except Failure:
            return False
        if target not in self.neighbours:
            self.neighbours += (target,)
        if self.plan.graph != "regular":
            self.opened += (target,)
        return True

    @rpc
    async def connect(self, peer: str) -> None:
        """``peer`` opens a link to this one."""
        if not self.member:
            raise NotAMember(self.address)
        if peer not in self.neighbours:
            self.neighbours += (peer,)

    @rpc(timeout=10.0)
    async def wander(self, steps: int) -> str:
        """The end of a random walk with ``steps`` more steps: any peer, with a probability proportional to
        the number of its neighbours."""
        if steps > 0 and self.neighbours:
            return await self.at(self.random.choice(self.neighbours)).wander(steps - 1)
        return self.address

    @rpc
    async def give(self, newcomer: str, known: tuple[str, ...]) -> str:
        """Insert a newcomer into a link, and return the other end of the link.  ``known``: neighbours that
        the newcomer already has."""
        if self.member and not self.neighbours:
            raise NoLinks(self.address)
        suited = [n for n in self.neighbours if n not in known and n != newcomer]
        if not self.member or self.giving or not suited or self.address in known:
            raise (
                NotAMember(self.address) if not self.member else Refused("no link to give away at the moment")
            )
        self.giving = other = self.random.choice(suited)
        try:
            await self.at(other).exchange(self.address, newcomer)
        finally:
            self.giving = None
        self.replace(other, newcomer)
        return other

    @rpc
    async def exchange(self, old: str, new: str) -> None:
        """``new`` takes the place of the neighbour ``old``."""
        if old not in self.neighbours or new in self.neighbours or self.giving == old or new == self.address:
            raise Refused(f"{old} is not a neighbour that {self.address} can exchange")
        self.replace(old, new)

    def replace(self, old: str, new: str) -> None:
        """Replace a neighbour by another one."""
        self.neighbours = (*(n for n in self.neighbours if n != old), new)
        self.opened = tuple([new if n == old else n for n in self.opened])

    # -- upkeep -------------------------------------------------------------------------------------------

    async def upkeep(self) -> None:
        """Remove neighbours that are dead or do not keep the link, and replace them."""
        if not self.member or self.repairing:
            return
        self.repairing = True
        near = self.neighbours
        for n, known in zip(near, await settle(*(self.at(n).is_linked(self.address) for n in near))):
            if known is not True and n in self.neighbours:
                self.lose(n)
                if isinstance(known, Timeout):
                    self.lost = remember(self.lost, n)
        # Limit the attempts: these peers may be dead too, and another round follows.
        for _ in range(max(self.lacking(), 1)):
            if self.lacking() > 0 or not self.neighbours:
                await self.find_neighbour(self.random_peer(len(self.plan.addresses)))
        await try_lost_one(self, self.reunite)
        self.repairing = False

    async def reunite(self, peer: str) -> None:
        """Reconnect the parts of the overlay after a network partition, in which both have replaced the links
        between them: take a link from each part, and connect the ends crosswise.  All degrees stay the
        same."""
        if self.neighbours and peer not in self.neighbours:
            ours = self.random.choice(self.neighbours)
            theirs = await self.at(peer).cross(self.address, ours)
            if theirs:
                self.replace(ours, peer)
                await self.at(ours).exchange(self.address, theirs)
        self.lost = ()

    @rpc
    async def cross(self, peer: str, other: str) -> str:
        """Link this peer to ``peer``, and one of its neighbours, which is returned, to ``other``, a neighbour
        of ``peer``.  "": the parts are already linked."""
        if not self.member:
            raise NotAMember(self.address)
        if peer in self.neighbours or other in (*self.neighbours, self.address):
            return ""
        if self.giving or not self.neighbours:
            raise Refused("no link to exchange at the moment")
        self.giving = given = self.random.choice(self.neighbours)
        try:
            await self.at(given).exchange(self.address, other)
        finally:
            self.giving = None
        self.replace(given, peer)
        return given

    @rpc
    async def is_linked(self, peer: str) -> bool:
        """Whether ``peer`` is a neighbour of this one."""
        return peer in self.neighbours

    def lose(self, n: str) -> None:
        """Remove a neighbour."""
        self.neighbours = tuple([other for other in self.neighbours if other != n])
        self.opened = tuple([other for other in self.opened if other != n])

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Notify all neighbours; in a regular overlay, they are linked to each other in pairs."""
        near, self.neighbours, self.opened, self.member = self.neighbours, (), (), False
        for i, n in enumerate(near):
            partner = near[i ^ 1] if self.plan.graph == "regular" and i ^ 1 < len(near) else ""
            self.at(n).departed(self.address, partner)

    @oneway
    def departed(self, peer: str, partner: str) -> None:
        """A neighbour leaves; ``partner``, another of its neighbours, takes its place."""
        if peer in self.neighbours:
            self.lose(peer)
            if partner and partner not in self.neighbours and partner != self.address:
                self.neighbours += (partner,)

    # -- what searches need -------------------------------------------------------------------------------

    def check_question(self, key: int) -> None:
        """Reject a search that this peer cannot make."""
        if not 0 <= key < 1 << BITS:
            raise BadArguments(f"the key {key} is not of {BITS} bits")
        if not self.member:
            raise NotAMember(self.address)

    def has(self, key: int) -> bool:
        """Whether this peer has the key."""
        return self.number in holding(key, len(self.plan.addresses), self.copies)

    # -- for the census and the figures -------------------------------------------------------------------

    def place(self) -> int:
        if not self.member:
            raise NotAMember(self.address)
        return identifier(self.address, BITS)

    def links(self) -> int:
        return len(self.neighbours)

    @rpc
    async def known(self) -> tuple[str, ...]:
        """Its neighbours."""
        if not self.member:
            raise NotAMember(self.address)
        return self.neighbours

    @rpc
    async def counts(self) -> Counts:
        """What it has done."""
        return Counts(self.searches, self.found, self.handled, self.asked, self.repeated)

    def picture(self) -> Picture:
        return Picture(links={"neighbour": self.neighbours}, state={"searches begun": self.searches})


class UnstructuredOverlay(Architecture):
    """What architectures on an unstructured overlay have in common."""

    jobs = (Lookup,)
    claims = ("no single point of failure",)
    metrics = SEARCHES

    nodes: int = parameter(16, "peers", least=1)
    graph: Kind = parameter("random", "kind of random graph")
    degree: float = parameter(4.0, "mean number of neighbours", least=0)
    copies: int = parameter(1, "peers that have each key", least=0)
    repair: float = parameter(1.0, "maintenance interval; 0: none", least=0, unit="s")
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start linked")
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")
    wiring: int = parameter(0, "with --formation converged: the random graph's seed", least=0)

    # A search whose messages are lost finds nothing, and says so.
    faults_not_tolerated = ("crash", "torn", "pause", "partition", "loss", "delay")

    def plan(self, system: System) -> Plan:
        """The overlay's plan."""
        wiring = self.wiring if self.formation == "converged" else None
        return Plan.of(self.graph, self.degree, system.addresses("peer", self.nodes), wiring)

    def keeping(self) -> dict[str, Any]:
        """The fields of ``Unstructured`` that are parameters here."""
        return {"copies": self.copies, "arrival": self.arrival, "repair": self.repair}

    async def ready(self, x: Any) -> None:
        if self.formation == "joined":
            await x.sleep(max(0.0, self.arrival * self.nodes - x.now))
        await formed(x, self.all_are_members)

    async def all_are_members(self, x: Any) -> Verdict:
        """Whether all peers have joined."""
        members = len((await census_of(x.client)).members)
        return Verdict("all peers are members", members >= self.nodes, f"{members} of {self.nodes}")

    async def metrics_under_faults(self, x: Any) -> dict[str, Any]:
        graph = await links_held(x, tuple(f"peer-{i}" for i in range(self.nodes)))
        return {"largest_component": len(components(graph)[0]) / self.nodes}

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        addresses = tuple(f"peer-{i}" for i in range(self.nodes))
        measured: dict[str, Any] = await figures(x, self.nodes)
        done = await ask_all(x, addresses, "counts")
        handled, asked, repeated, searches, found = (
            sum(getattr(counts, name) for counts in done if counts is not None)
            for name in ("handled", "asked", "repeated", "searches", "found")
        )
        if searches:
            measured["messages_per_search"] = handled / searches
            measured["coverage"] = (asked - repeated) / searches / self.nodes
        if found:
            measured["messages_per_hit"] = handled / found
        if asked:
            measured["duplicates"] = repeated / asked
        measured |= await self.metrics_under_faults(x)
        absent = done.count(None)
        detail = f"{self.nodes - absent} of {self.nodes} peers answer"
        return measured, [Verdict("all peers are there", not absent, detail)]


async def ask_all(x: Any, peers: Sequence[str], question: str) -> list[Any]:
    """The answer of each of these peers to ``counts`` or ``known``; None if a peer does not answer."""
    told = await survey(x, peers, Unstructured, question)
    return [told.get(p) for p in peers]


async def links_held(x: Any, peers: Sequence[str]) -> list[list[int]]:
    """The graph of the links that are held at both ends by these peers.  A peer that does not answer has
    none."""
    numbers = {p: i for i, p in enumerate(peers)}
    told = [known or () for known in await ask_all(x, peers, "known")]
    held = [{numbers[n] for n in known if n in numbers} for known in told]
    return [sorted(j for j in near if i in held[j]) for i, near in enumerate(held)]
