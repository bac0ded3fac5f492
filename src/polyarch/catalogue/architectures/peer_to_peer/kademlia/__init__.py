"""Kademlia: the searching node itself asks nodes closer and closer to a key, and nodes learn from every
message.

Maymounkov, Mazieres: "Kademlia: a peer-to-peer information system based on the XOR metric", IPTPS 2002.
Sections below are those of the paper; where it leaves a choice, BEP 5 ("DHT Protocol") has made one, for
millions of nodes (``MAINLINE``).

Nodes and keys are numbers of b bits; their *distance* is their exclusive or.  A key belongs to the closest
node.  A node knows up to k others for each number of leading bits that they may share with it
(``buckets.py``): nearly all that are close, and few that are far away, so that one of them is always at least
one bit closer to the key.  The searching node asks all nodes on the way itself, several at a time
(``shortlist.py``): a dead one costs a timeout, and the search goes on around it.  Distance is symmetric, so
that the sender of a request is a useful contact for its receiver.  There is hardly any other upkeep.

**What is the problem with this?**  Lookups need many messages: a lookup ends when the k closest nodes have
all answered, which takes k + 2 to 5 requests (22.9 among 10,000 peers, 24.6 among 100,000), where Chord
forwards one 1/2 log2 N times. Contacts that no lookup uses are not repaired: after a fifth of 100,000 peers
had crashed, all of 100,000 lookups were correct, but each ran into 6.2 dead peers, and 19.8 % of all contacts
were still dead at the end. A refresh of all buckets takes 340 requests for each of 10,000 peers, and leaves
12.3 % dead, of which a lookup meets 1.6.  (Among 250 peers it leaves 7.5 %; if contacts are pinged for
newcomers, ``spares=0``, 0.02 %, for twice as many messages.)  There are no range queries.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

from polyarch.catalogue.architectures.peer_to_peer.kademlia.buckets import Buckets
from polyarch.catalogue.architectures.peer_to_peer.kademlia.pairs import Pairs, Tokens
from polyarch.catalogue.architectures.peer_to_peer.kademlia.shortlist import Shortlist
from polyarch.catalogue.blocks.overlays.dht import DHT, NOT_GUARANTEED, DhtClient, too_many_copies
from polyarch.catalogue.blocks.overlays.forming import formed, until_joined
from polyarch.catalogue.blocks.overlays.joining import Joining, enter, recover
from polyarch.catalogue.blocks.overlays.overlay import TALLY, NotAMember, Peer, figures, ring_of
from polyarch.catalogue.blocks.overlays.ring import located
from polyarch.catalogue.blocks.overlays.storing import Kept, StoringPeer
from polyarch.core import (
    Architecture,
    BadArguments,
    Cells,
    Failure,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.kv import Kv
from polyarch.jobs.lookup import Holder, Lookup, census_of, identifier

MAINLINE = dict[str, Any](k=8, alpha=3, questionable=900, refresh=900, tokens=300, spares=0)
"""BitTorrent's network (BEP 5); but its identifiers are of 160 bits, where integers here end at 64."""

LOCKED = 5.0
"""Seconds for which a contact that did not answer is not asked again; doubled after each further failure
(section 4.1)."""


class Found(Record, array_like=True):
    """The answer to a lookup, and the cost of finding it."""

    peer: Peer
    hops: int
    """Length of the chain of nodes, each named by the one before, that led to the peer."""
    timeouts: int
    """Nodes that were asked and did not answer."""
    rpcs: int
    """Nodes that were asked."""


class Answer(Record, array_like=True):
    """The answer to FIND_VALUE: the value, if the node stores it, and contacts that are closer to the key."""

    value: str | None
    closest: tuple[Peer, ...]
    token: int
    """Proves to STORE that its sender has asked before (BEP 5)."""


class Kademlia(Joining):
    """One peer."""

    bits: int = 64
    """b: the number of bits of identifiers."""
    k: int = 20
    """Contacts in a bucket, and nodes that store a pair (section 2.1)."""
    alpha: int = 3
    """alpha: concurrent requests of a lookup (section 2.3)."""
    widen: bool = True
    """Whether a lookup asks all k closest at once when no answer brings it closer (section 2.3)."""
    spares: int = 8
    """Newcomers that wait for a place in each full bucket (section 4.1); 0: see ``probe`` (section 2.2)."""
    questionable: float = 0.0
    """Seconds after which a silent contact is pinged when a newcomer could take its place."""
    refresh_every: float = 3600.0
    """Seconds after which a bucket without lookups is refreshed (section 2.3); 0: never."""
    republish_every: float = 3600.0
    """Seconds after which a node republishes a pair that no other node has republished (section 2.5); 0:
    never."""
    expire_after: float = 86400.0
    """Seconds that a pair lasts after its publisher has stored it (section 2.5)."""
    token_every: float = 0.0
    """Seconds after which the secret of tokens changes (BEP 5); 0: STORE needs no token."""
    everybody: tuple[Peer, ...] = ()
    """All peers in the order of their identifiers: set to start with full buckets, without joins."""
    different: bool = True
    """Whether their contacts are all different, or k independent draws, which may name a peer twice."""

    async def start(self) -> None:
        await super().start()
        self.me = Peer(identifier(self.address, self.bits), self.address)
        self.member = self.left = False
        self.pairs = Pairs()
        self.tokens = Tokens(self.random.bits64(), self.token_every) if self.token_every else None
        self.buckets = self.no_contacts()
        self.looked: dict[int, float] = {}  # when the last lookup in each bucket was
        self.busy: dict[str, None] = {}  # upkeep in progress
        self.heir: tuple[Peer, Peer] | None = None  # a silent owner of a key, and who answered for it
        if self.everybody and not self.restarted:
            self.buckets.fill(self.everybody, self.random.bits64(), self.different)
            self.member = True
        else:
            self.spawn(enter(self))
        if self.refresh_every:
            self.every(self.refresh_every, self.unless_busy, "refresh", self.refresh_buckets, jitter=0.1)

    # -- contacts (section 2.2) --------------------------------------------------------------------------

    def no_contacts(self) -> Buckets:
        return Buckets(self.me.id, self.bits, self.k, self.spares, self.questionable)

    def hear(self, sender: Peer | None) -> None:
        """A request has arrived, which shows that its sender is alive."""
        if not self.member and not self.buckets.depth:
            raise NotAMember(self.address)
        if sender is not None and self.is_genuine(sender):
            self.learn(sender)

    def learn(self, n: Peer) -> None:
        """``n`` is alive.  A full bucket keeps its contacts as long as they are alive."""
        if self.left:
            return
        buckets, before = self.buckets, self.buckets.changes
        head = buckets.heard(n, self.now if self.questionable else 0.0)
        if head is not None:
            self.spawn(self.unless_busy(f"probe {buckets.prefix(n.id)}", self.probe, head, n))
        if buckets.changes != before:
            self.neighbours_changed()

    def is_genuine(self, n: Peer) -> bool:
        """Whether the identifier is the hash of the address, so that no node can choose its own place."""
        return n.id == identifier(n.address, self.bits)

    async def probe(self, head: Peer, newcomer: Peer) -> None:
        """Ping the contact that has been silent for longest; if it is dead, the newcomer takes its place."""
        try:
            await self.at(head).ping(self.me)
        except Failure:
            self.buckets.failed(head)
            self.learn(newcomer)
        else:
            self.learn(head)

    def lost(self, n: Peer, failure: Failure) -> None:
        """``n`` did not answer as it should."""
        before = self.buckets.changes
        if isinstance(failure, NotAMember):
            self.buckets.forget(n)
        elif failures := self.buckets.failed(n):
            self.after(LOCKED * 2 ** min(failures - 1, 10), self.buckets.unlock, n, failures)
        if self.buckets.changes != before:
            self.neighbours_changed()
        if self.member and not self.buckets.depth:
            self.member = False
            self.spawn(recover(self))

    async def unless_busy(self, what: str, work: Any, *arguments: Any) -> None:
        """Do some upkeep, unless the same work is in progress."""
        if what not in self.busy:
            self.busy[what] = None
            try:
                await work(*arguments)
            finally:
                del self.busy[what]

    # -- the four messages (section 2.3) -----------------------------------------------------------------

    @rpc
    async def ping(self, sender: Peer | None = None) -> None:
        """PING: answers if this node lives."""
        self.hear(sender)

    @rpc
    async def store(self, sender: Peer, key: str, value: str, lasts: float, token: int = 0) -> None:
        """STORE: keep a pair for ``lasts`` seconds."""
        if self.tokens and not self.tokens.good(token, sender.address, self.now):
            raise Refused(f"the token of {sender.address} is invalid or has expired: ask for a new one")
        self.keep_pair(key, value, lasts)

    @rpc
    async def find_node(self, sender: Peer | None, key: int) -> tuple[Peer, ...]:
        """FIND_NODE: the k contacts of this node that are closest to a key.  (``sender`` is None if it is not
        a node of the network.)"""
        if key >> self.bits:
            raise BadArguments(f"the key {key} is not of {self.bits} bits")
        closest = tuple(self.buckets.closest(key, self.k))
        self.hear(sender)
        self.handled += 1
        return closest

    @rpc
    async def find_value(self, sender: Peer, key: str) -> Answer:
        """FIND_VALUE: the value if this node stores it, and what FIND_NODE would return."""
        closest = await self.find_node(sender, identifier(key, self.bits))
        token = self.tokens.give(sender.address, self.now) if self.tokens else 0
        return Answer(self.pairs.get(key, self.now), closest, token)

    # -- lookups (section 2.3) ---------------------------------------------------------------------------

    async def node_lookup(self, key: int, text: str = "", *, enough: bool = False) -> Shortlist:
        """Find the k nodes closest to a key.  ``text``: the key as a text, to find its value too; ``enough``:
        stop at the first value."""
        k = self.k + (key == self.me.id)  # excluding this node
        search = Shortlist(self.future(), key, k, self.alpha, self.widen, text, enough)
        search.hear_of((self.me,), answered=True)
        search.hear_of(self.buckets.closest(key, self.k, to_ask=True))
        self.looked[self.buckets.prefix(key)] = self.now
        self.advance(search)
        await search.done
        return search

    def advance(self, search: Shortlist) -> None:
        """Ask the closest nodes not yet asked.  The lookup ends when the k closest have all answered."""
        while not search.done.done and (n := search.next()) is not None:
            if self.is_genuine(n):
                self.spawn(self.ask(search, n))
            else:
                search.failed(n)
        if not search.open:
            search.done.set(None)

    async def ask(self, search: Shortlist, n: Peer) -> None:
        """Ask one node, and continue with the contacts that it returns."""
        try:
            if search.text:
                answer = await self.at(n).find_value(self.me, search.text)
                told, search.tokens[n.address] = answer.closest, answer.token
                search.value = answer.value if search.value is None else search.value
                if search.enough and search.value is not None:
                    search.done.set(None)
            else:
                told = await self.at(n).find_node(self.me, search.key)
        except Failure as failure:
            self.lost(n, failure)
            search.failed(n)
        else:
            self.learn(n)
            search.answered(n, told[: self.k])
        self.advance(search)

    @rpc(timeout=10.0)
    async def lookup(self, key: int) -> Found:
        """Find the node closest to a key."""
        if key >> self.bits:
            raise BadArguments(f"the key {key} is not of {self.bits} bits")
        self.place()
        done = await self.node_lookup(key)
        if done.failures and (owner := done.bypassed):
            self.heir, self.buckets.replaced = (owner, done.closest[0]), None
        return Found(done.closest[0], done.hops, done.failures, done.asked)

    # -- joining, refreshing buckets, leaving (section 2.3) ----------------------------------------------

    def create(self) -> None:
        """Create a new network, with this node alone in it."""
        self.member = True

    async def join(self, w: str) -> None:
        """Join the network of the node at ``w``: look up this node's own identifier, which tells its
        neighbours about it; then refresh all buckets farther away than the closest neighbour."""
        await self.at(w).ping()
        self.learn(Peer(identifier(w, self.bits), w))
        await self.node_lookup(self.me.id)
        self.member = self.buckets.depth > 0
        for prefix in reversed(range(self.buckets.depth - 1)):
            await self.node_lookup(self.random_in(prefix))

    def random_in(self, prefix: int) -> int:
        """A random identifier in the range of a bucket."""
        bit = 1 << (self.bits - 1 - prefix)
        return (self.me.id ^ bit) & -bit | self.random.below(bit)

    async def refresh_buckets(self) -> None:
        """Ping the contacts in doubt, look up this node's neighbours, and a random identifier in the range of
        each bucket that has had no lookup for a while."""
        doubted = self.buckets.doubted()
        for n, answer in zip(doubted, await settle(*(self.at(n).ping(self.me) for n in doubted))):
            if isinstance(answer, Failure):
                self.lost(n, answer)
            else:
                self.learn(n)
        old = self.now - self.refresh_every
        if self.member:
            await self.node_lookup(self.me.id)
        for prefix in range(self.buckets.depth):
            if self.looked.get(prefix, old) <= old:
                await self.node_lookup(self.random_in(prefix))
        self.looked = {prefix: when for prefix, when in self.looked.items() if when > old}

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Stop answering: Kademlia has no message for leaving."""
        self.member, self.left = False, True
        self.buckets = self.no_contacts()

    # -- pairs of key and value (sections 2.3 and 2.5) ---------------------------------------------------

    @rpc(timeout=10.0)
    async def publish(self, key: str, value: str) -> int:
        """Store a pair at the k closest nodes, and return at how many.  Its publisher repeats this before the
        pair expires."""
        return await self.store_at_closest(key, value, self.expire_after)

    @rpc(timeout=10.0)
    async def retrieve(self, key: str) -> str | None:
        """Find the value of a key; None if none of the k closest nodes stores one."""
        value = self.pairs.get(key, self.now)
        if value is None:
            value = (await self.node_lookup(identifier(key, self.bits), key, enough=True)).value
        return value

    async def store_at_closest(self, key: str, value: str, lasts: float) -> int:
        """Send STORE to the k closest nodes; the number of nodes that have the pair."""
        search = await self.node_lookup(identifier(key, self.bits), key)
        others = [n for n in search.closest if n != self.me]
        asked = (self.at(n).store(self.me, key, value, lasts, search.tokens[n.address]) for n in others)
        stored = sum(not isinstance(answer, Failure) for answer in await settle(*asked))
        if len(others) < len(search.closest):
            self.keep_pair(key, value, lasts)
            stored += 1
        return stored

    def keep_pair(self, key: str, value: str, lasts: float) -> None:
        """Store a pair here, and republish it periodically."""
        if not len(self.pairs) and self.republish_every:
            self.after(self.republish_every * self.random.between(0.9, 1.1), self.republish)
        self.pairs.store(key, value, self.now, min(lasts, self.expire_after))

    async def republish(self) -> None:
        """Republish the pairs that this node has not received for a while.  (A node that receives a STORE
        assumes that the other closest nodes have received it too: section 2.5.)"""
        for key, value, lasts in self.pairs.items(self.now, quiet=0.8 * self.republish_every):
            await self.store_at_closest(key, value, lasts)
        if len(self.pairs):
            self.after(self.republish_every * self.random.between(0.9, 1.1), self.republish)

    # -- for the census and the figures ------------------------------------------------------------------

    def place(self) -> int:
        if not self.member:
            raise NotAMember(self.address)
        return self.me.id

    def links(self) -> int:
        return len(self.buckets)

    @rpc
    async def contacts(self) -> tuple[Peer, ...]:
        """All contacts in this node's buckets that are not in doubt."""
        return tuple(self.buckets.certain())

    def picture(self) -> Picture:
        """Bucket i has the contacts whose identifiers share exactly i leading bits with this node's."""
        buckets = [self.buckets[prefix] for prefix in range(self.buckets.depth)]
        nearest = next((bucket for bucket in reversed(buckets) if bucket), [])
        return Picture(
            ring=self.me.id / (1 << self.bits),
            links={"closest contact": min(nearest, key=lambda peer: peer.id ^ self.me.id, default=None)},
            knows={f"bucket {i}": sorted(bucket) for i, bucket in enumerate(buckets) if bucket},
            state={"identifier prefix": f"{self.me.id:0{self.bits}b}"[:12]},
            cells=Cells("contacts in each bucket", [len(bucket) for bucket in buckets]),
            news=self.latest_news(),
        )

    def latest_news(self) -> str:
        """How this peer last dealt with a silent one."""
        if self.buckets.replaced:
            old, new = self.buckets.replaced
            bucket = self.buckets.prefix(old.id)
            return f"replaces the silent contact {old.address} with {new.address} in bucket {bucket}"
        if self.heir:
            owner, heir = (peer.address for peer in self.heir)
            return f"finds that a key of {owner} now belongs to {heir}, the next closest by XOR distance"
        return ""


class KademliaPeer(StoringPeer, Kademlia):
    """A peer of a replicated key-value store: the methods that the store
    (``catalogue/blocks/overlays/storing.py``) needs from Kademlia."""

    def owns(self, place: int) -> bool:
        closest = self.buckets.closest(place, 1)
        return self.member and (not closest or self.me.id ^ place < closest[0].id ^ place)

    def others(self, place: int, count: int) -> tuple[str, ...]:
        closest = self.buckets.closest(place, count)
        return tuple(n.address for n in sorted(closest, key=lambda n: n.id ^ place))

    async def find(self, place: int) -> str:
        return (await self.node_lookup(place)).closest[0].address

    async def missed(self, address: str, failure: Failure) -> None:
        self.lost(Peer(identifier(address, self.bits), address), failure)

    async def make_sure(self, kept: Kept) -> None:
        """A client considers this node the owner.  If it is not: check whether the owner is alive."""
        if not self.is_owner(kept.place):
            await self.find(kept.place)
        await super().make_sure(kept)


class KademliaClient(DhtClient):
    """Looks keys up through any peer."""

    async def start(self) -> None:
        await super().start()
        self.rpcs = 0

    async def ask(self, peer: str, place: int) -> Holder:
        found = await self.at(peer, Kademlia, timeout=5.0).lookup(place)
        self.rpcs += found.rpcs
        # The searching peer itself also contacts the owner.
        hops = found.hops + (found.peer.address != peer)
        return Holder(found.peer.address, hops, found.timeouts)

    @rpc(timeout=120.0)
    async def tally(self) -> dict[str, float]:
        return {**await super().tally(), **({"rpcs": self.rpcs / self.lookups} if self.lookups else {})}


class KademliaNetwork(Architecture):
    """Structured overlay: the searching peer itself asks closer and closer ones, several at a time."""

    name = "kademlia"
    source = "Maymounkov, Mazieres, Kademlia, IPTPS 2002; BEP 5"
    jobs = (Lookup, Kv)
    claims = ("no single point of failure", "lookups in O(log N) steps, around dead peers")
    metrics = {
        **TALLY,
        **DHT,
        "rpcs": "mean number of peers that were asked in a lookup",
        "dead": "share of the contacts in the buckets (of up to 256 peers) that are not members",
    }
    tradeoff = Tradeoff(
        wins="upkeep", pays="messages per operation", against="chord",
        scene={"nodes": 24, "k": 3, "alpha": 2, "bits": 12}, kill="peer-3",
        events=("notices that peer-3 is gone", "as its closest contact instead of peer-3",
                "replaces the silent contact peer-3", "a key of peer-3 now belongs to"),
        aftermath="A lookup asks several peers at a time, so it goes on around {dead}. A key belongs to the "
        "peer whose identifier has the smallest XOR distance from it, so the next closest peer now answers. "
        "A peer replaces the dead contact in its bucket only after its own call to it has failed.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    bits: int = parameter(64, "bits per identifier", least=1, most=64)
    k: int = parameter(20, "contacts in a bucket, and nodes that store a pair", least=1)
    alpha: int = parameter(3, "concurrent requests of a lookup", least=1)
    spares: int = parameter(8, "replacement cache size per bucket; 0: ping its contacts instead", least=0)
    questionable: float = parameter(
        0, "idle time before a newcomer triggers a ping of a contact", least=0, unit="s"
    )
    refresh: float = parameter(3600, "time until an unused bucket is refreshed; 0: none", least=0, unit="s")
    republish: float = parameter(3600, "time until a pair is republished; 0: never", least=0, unit="s")
    expire: float = parameter(86_400, "lifetime of a published pair", least=0, unit="s")
    tokens: float = parameter(
        0, "lifetime of the tokens' secret; 0: storing needs no token", least=0, unit="s"
    )
    replicas: int = parameter(3, "peers that hold a key of the key-value store", least=1)
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start stable")
    arrival: float = parameter(0.02, "time between joins", least=0, unit="s")

    # Silent peers are considered dead.
    faults_not_tolerated = ("crash", "torn", "pause", "partition", "loss", "delay")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return NOT_GUARANTEED if faults else ()

    def unsupported(self, job: type) -> str | None:
        return too_many_copies(job, self.replicas, self.k, f"--k {self.k}")

    def locate(self, key: int | str) -> tuple[float, str]:
        turn, place = located(key, self.bits)
        prefix = f"{int(place):0{self.bits}b}"[:12]
        return turn, f"{prefix} ({place})" if self.bits <= 12 else prefix  # messages have the number

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        everybody = ring_of(addresses, self.bits)
        peer = KademliaPeer(
            bits=self.bits, k=self.k, alpha=self.alpha, spares=self.spares, questionable=self.questionable,
            refresh_every=self.refresh, republish_every=self.republish, expire_after=self.expire,
            token_every=self.tokens, replicas=self.replicas, addresses=addresses, arrival=self.arrival,
            everybody=everybody if self.formation == "converged" else (),
        )  # fmt: skip
        system.role("peer", peer, count=self.nodes)
        client = KademliaClient(addresses=addresses, bits=self.bits, rule="xor", replicas=self.replicas)
        system.clients(client)

    async def ready(self, x: Any) -> None:
        await formed(x, self.is_connected, joining=until_joined(self, self.nodes))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        found = {**await figures(x, self.nodes), **await x.client.stored()}
        census = await census_of(x.client)
        members = {m.address for m in census.members}
        some = [m.address for m in census.members[:: max(1, len(members) // 256)]]
        known = await settle(*(x.at(a, Kademlia).contacts() for a in some))
        contacts = [n.address for told in known if not isinstance(told, Failure) for n in told]
        if contacts:
            found["dead"] = sum(a not in members for a in contacts) / len(contacts)
        return found, [await self.is_connected(x)]

    async def is_connected(self, x: Any) -> Verdict:
        """Whether each member (of up to 256) can be found by other members."""
        census = await census_of(x.client)
        some = census.members[:: max(1, len(census.members) // 256)]
        askers = [x.random.choice(census.members).address for _ in some]
        asked = (x.at(a, Kademlia, timeout=5.0).lookup(m.id) for a, m in zip(askers, some))
        wrong = sum(isinstance(f, Failure) or f.peer.id != m.id for m, f in zip(some, await settle(*asked)))
        detail = f"{len(census.members)} of {self.nodes} are members; not found: {wrong} of {len(some)}"
        return Verdict("members find each other", len(census.members) == self.nodes and not wrong, detail)
