"""A quorum store: each key is on N servers; a write waits for W of them, a read for R.

DeCandia et al.: "Dynamo: Amazon's highly available key-value store", SOSP 2007. Sections are the paper's.
Quorums are Gifford's: "Weighted voting for replicated data", SOSP 1979.

The servers form a ring. A key belongs to the first N clockwise from it, its *homes* (sections 4.2 and 4.3).
Any home can *coordinate* a read or a write: it asks all N, and answers when R or W have answered (4.5). The
coordinator varies; if all operations went through the same home, that would be a primary, and no read would
be stale whatever R and W are.

* **R + W > N**: every read includes a server that has the latest write, so no read misses an answered write.
* **R + W <= N**: faster, but reads may be stale. How often: Bailis et al., "Probabilistically bounded
  staleness", PVLDB 2012, whose model this is with ``expanding`` off.
* **Sloppy quorums** (4.6): the first N servers that *answer* count, homes or not. So writes continue while
  homes are cut off, on both sides of a partition, but R + W > N no longer guarantees anything.

Versions written without knowledge of each other are merged later: reads **repair** outdated versions; a
server that took a write for a missing home **hands it off** when the home returns (4.6); and servers compare
**Merkle trees** of the keys that they share (anti-entropy, 4.7). Version vectors determine which version is
newer, and times choose between siblings; with last writer wins, times alone decide (4.4).

Nothing here is linearizable: of two reads during a write the second may return the older value, and
compare-and-set is a read followed by a write, between which other clients may write."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Sequence
from itertools import chain
from typing import Any, Literal

from polyarch.catalogue.architectures.agreement.quorum.merkle import Merkle, is_leaf, leaf_of
from polyarch.catalogue.architectures.agreement.quorum.versions import (
    Policy,
    Vector,
    Version,
    advance,
    join,
    newest,
    reconcile,
)
from polyarch.catalogue.blocks.overlays.ring import Ring
from polyarch.catalogue.blocks.stores.replicas import until_it_answers
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.core import (
    VITAL,
    Failure,
    Node,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    Verdict,
    answers,
    first,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.kv import FRESH, LINEARIZABLE, NOTHING_LOST, KeyValue, Kv, Value

Versions = tuple[Version, ...]
"""A key's versions on one server: siblings; a single one with last writer wins; none if the key is
unknown."""


class Stored(Record, array_like=True):
    """A key's versions on a server."""

    key: str
    versions: Versions


class Hint(Record, array_like=True):
    """A write that was accepted for a home that did not answer."""

    home: str
    key: str
    versions: Versions


class Holdings(Record):
    """A server's data."""

    hints: int
    """Writes held for other servers."""
    stored: tuple[Stored, ...]
    """Its versions of the keys whose home it is."""


class TooFew(Timeout, code="too-few-replicas"):
    """A quorum did not answer."""


class Safeguards(Record):
    """The safety rules that can be switched off (``catalogue/blocks/stores/safeguards.py``)."""

    quorums_meet: bool = True
    """Reads wait for R servers and writes for W; without this rule, for one."""
    sync_before_answer: bool = True
    """Acknowledged writes are on disk."""
    new_writer_each_life: bool = True
    """A restarted server counts its writes under a new name."""
    write_once: bool = True
    """A write that may have happened is not sent again."""


class Server(Node):
    """One server: it stores versions, and coordinates reads and writes of the keys whose home it is."""

    servers: tuple[str, ...]
    n: int
    r: int
    w: int
    policy: Policy = "vectors"
    sloppy: bool = False
    read_repair: bool = True
    expanding: bool = True
    """Whether writes spread to all homes."""
    anti_entropy: float = 1.0
    """Seconds between two comparisons with another server; 0: never."""
    patience: float = 0.15
    """Seconds that a coordinator waits for a server before it uses another one."""
    safeguards: Safeguards = Safeguards()

    async def start(self) -> None:
        self.ring = Ring(self.servers)
        self.data = {stored.key: stored.versions for stored in self.disk.entries("data", Stored)}
        hints = {(hint.home, hint.key): hint.versions for hint in self.disk.entries("hints", Hint)}
        self.hints = {where: versions for where, versions in hints.items() if versions}
        # A writer's count must never be used twice, so each incarnation of a server is a writer of its own.
        life = await self.incarnation()
        self.writer = f"{self.address}.{life if self.safeguards.new_writer_each_life else 0}"
        self.written = 0
        self.latest = 0  # time of the last version
        if self.anti_entropy and self.expanding:
            self.every(self.anti_entropy, self.compare_with_another)
            self.every(self.anti_entropy / 4, self.hand_off)

    def homes(self, key: str) -> list[str]:
        """The servers responsible for a key (section 4.3)."""
        return self.ring.walk(key)[: self.n]

    # -- coordinating reads and writes (section 4.5) ---------------------------------------------------------

    @rpc
    async def get(self, key: str) -> Versions:
        """Read from R servers: their versions, except those that are superseded."""
        if self.address not in self.homes(key):
            try:
                found: Versions = await self.forward(key, lambda home: home.get(key))
                return found
            except Failure:
                if not self.sloppy:
                    raise
        replies: list[tuple[str, Versions]] = []
        spare = self.spare(key) if self.sloppy else iter(())

        async def ask(home: str) -> None:
            for server in chain((home,), spare):
                try:
                    versions = await self.at(server, timeout=self.patience).load(key)
                except Failure:
                    continue
                replies.append((server, versions))
                return
            raise Refused("no server answered")

        await self.quorum(self.r, self.chosen(key, self.r), ask)
        latest = reconcile([v for _, versions in replies for v in versions], self.policy)
        if self.read_repair and self.expanding:
            self.after(2 * self.patience, self.repair, key, replies)
        return latest

    @rpc
    async def put(self, key: str, value: str | int, context: Vector) -> None:
        """Write to W servers. ``context``: the versions that the writer has read, which this write
        replaces."""
        if self.address not in self.homes(key):
            try:
                await self.forward(key, lambda home: home.put(key, value, context))
                return
            except Failure:
                if not self.sloppy:
                    raise
        self.written += 1
        self.latest = max(self.latest + 1, int(self.now * 1e9))
        version = Version(value, self.latest, self.writer, advance(context, self.writer, self.written))
        spare = self.spare(key)

        async def give(home: str) -> None:
            try:
                return await self.at(home, timeout=self.patience).store(key, (version,))
            except Failure as failure:
                missed = failure
            for server in spare if self.expanding else ():
                try:
                    await self.at(server, timeout=self.patience).store_for(home, key, (version,))
                except Failure:
                    continue
                if self.sloppy:
                    return
                break
            raise missed

        await self.quorum(self.w, self.chosen(key, self.w), give)

    def chosen(self, key: str, quorum: int) -> list[str]:
        """The homes to ask: all; in the model of Bailis et al. only as many as are needed, at random."""
        homes = self.homes(key)
        return homes if self.expanding else self.random.sample(homes, quorum)

    def spare(self, key: str) -> Iterator[str]:
        """Servers that may stand in for homes, each once."""
        return iter(self.ring.walk(key)[self.n :])

    async def quorum(self, needed: int, homes: list[str], ask: Callable[[str], Awaitable[None]]) -> None:
        try:
            await first(needed if self.safeguards.quorums_meet else 1, *map(ask, homes))
        except Failure as failure:
            raise TooFew(f"{needed} of {self.n} servers are needed: {failure}") from None

    async def forward(self, key: str, send: Callable[[Any], Awaitable[Any]]) -> Any:
        """Forward to a home, which coordinates, because this server is none."""
        homes = self.homes(key)
        for home in self.random.sample(homes, len(homes)):
            try:
                return await send(self.at(home, timeout=2.5 * self.patience))
            except Unreachable as refusal:
                last = refusal
        raise last

    async def repair(self, key: str, replies: list[tuple[str, Versions]]) -> None:
        """Read repair: send the latest versions to the homes whose answer was out of date (section 5)."""
        latest = reconcile([v for _, versions in replies for v in versions], self.policy)
        homes = self.homes(key)
        stale = [server for server, versions in replies if versions != latest and server in homes]
        await settle(*(self.at(server).store(key, latest) for server in stale))

    # -- storing versions (section 4.4) ----------------------------------------------------------------------

    @rpc(timeout=0.15)
    async def store(self, key: str, versions: Versions) -> None:
        """Merge these versions with the stored ones."""
        had = self.data.get(key, ())
        self.data[key] = reconcile((*had, *versions), self.policy)
        if self.data[key] != had:
            self.disk.append("data", Stored(key, self.data[key]))
        if self.safeguards.sync_before_answer:
            await self.disk.sync()

    @rpc(timeout=0.15)
    async def load(self, key: str) -> Versions:
        """The versions of a key, including those held for other servers."""
        held = [v for (_, k), versions in self.hints.items() if k == key for v in versions]
        return reconcile((*self.data.get(key, ()), *held), self.policy) if held else self.data.get(key, ())

    # -- hinted handoff (section 4.6) ------------------------------------------------------------------------

    @rpc(timeout=0.15)
    async def store_for(self, home: str, key: str, versions: Versions) -> None:
        """Keep versions for a home that does not answer."""
        kept = reconcile((*self.hints.get((home, key), ()), *versions), self.policy)
        self.hints[home, key] = kept
        self.disk.append("hints", Hint(home, key, kept))
        await self.disk.sync()

    async def hand_off(self) -> None:
        """Send writes that are held for other servers to them when they are back."""
        for (home, key), versions in list(self.hints.items()):
            try:
                await self.at(home).store(key, versions)
            except Failure:
                continue
            if self.hints.get((home, key)) == versions:
                del self.hints[home, key]
                self.disk.append("hints", Hint(home, key, ()))

    # -- anti-entropy (section 4.7) --------------------------------------------------------------------------

    async def compare_with_another(self) -> None:
        """Follow the digests that differ down to the keys, and exchange these."""
        if len(self.servers) == 1:
            return
        peer = self.at(self.random.choice([s for s in self.servers if s != self.address]))
        mine = Merkle(self.shared_with(peer.address)).digests
        nodes: tuple[int, ...] = (1,)
        try:
            while nodes:
                theirs = await peer.digests(self.address, nodes)
                differ = [node for node, digest in zip(nodes, theirs) if digest != mine[node]]
                leaves = tuple(node for node in differ if is_leaf(node))
                nodes = tuple(c for node in differ if not is_leaf(node) for c in (2 * node, 2 * node + 1))
                if leaves:
                    await self.exchange(peer, leaves)
        except Failure:
            return  # the next comparison continues

    async def exchange(self, peer: Any, leaves: tuple[int, ...]) -> None:
        theirs = {stored.key: stored.versions for stored in await peer.contents(self.address, leaves)}
        for key, versions in theirs.items():
            await self.store(key, versions)
        for key, versions in self.shared_with(peer.address).items():
            if leaf_of(key) in leaves and versions != theirs.get(key):
                await peer.store(key, versions)

    def shared_with(self, peer: str) -> dict[str, Versions]:
        """The keys whose homes include both servers."""
        both = {self.address, peer}
        return {key: versions for key, versions in self.data.items() if both <= set(self.homes(key))}

    @rpc
    async def digests(self, peer: str, nodes: tuple[int, ...]) -> tuple[int, ...]:
        tree = Merkle(self.shared_with(peer)).digests
        return tuple(tree[node] for node in nodes)

    @rpc
    async def contents(self, peer: str, leaves: tuple[int, ...]) -> tuple[Stored, ...]:
        shared = self.shared_with(peer).items()
        return tuple(Stored(key, versions) for key, versions in shared if leaf_of(key) in leaves)

    @rpc
    def holdings(self) -> Holdings:
        mine = [Stored(k, v) for k, v in sorted(self.data.items()) if self.address in self.homes(k)]
        return Holdings(len(self.hints), tuple(mine))


class QuorumClient(KeyValue):
    """Reads before it writes, to inform the store which versions a write replaces (section 4.1, context)."""

    servers: tuple[str, ...]
    n: int
    policy: Policy
    sloppy: bool
    routing: Literal["client", "server"]
    attempts: int = 8

    async def start(self) -> None:
        self.ring = Ring(self.servers)
        self.shunned_until = dict.fromkeys(self.servers, 0.0)

    @rpc
    async def get(self, key: str) -> Value:
        return self.value(await self.read(key))

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        # With last writer wins, a write replaces everything older.
        seen = await self.read(key) if self.policy == "vectors" else ()
        await self.write(key, value, seen)

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        seen = await self.read(key)
        if self.value(seen) != expected:
            return False
        await self.write(key, value, seen)
        return True

    def value(self, versions: Versions) -> Value:
        """The newest of the siblings is the value."""
        latest = newest(versions)
        return None if latest is None else latest.value

    async def read(self, key: str) -> Versions:
        try:
            versions: Versions = await self.ask(key, lambda server: server.get(key), again=True)
            return versions
        except Failure as failure:
            raise Refused(f"{key} could not be read: {failure}") from None

    async def write(self, key: str, value: str | int, seen: Versions) -> None:
        """A write that may have happened is not sent again: the copy would be another version, and the first
        could return after the copy was replaced. Sloppy quorums do not promise that anyway."""
        context = join(*(version.vector for version in seen))
        await self.ask(key, lambda server: server.put(key, value, context), again=self.sloppy)

    async def ask(self, key: str, send: Callable[[Any], Awaitable[Any]], *, again: bool) -> Any:
        """Call any home of the key (client-driven), or any server, which forwards to one (server-driven: one
        more step, section 6.4). If it cannot be reached, try another one; if it does not answer, only if
        ``again``."""
        servers = list(self.ring.walk(key))
        some = len(servers) if self.routing == "server" else self.n
        servers[:some] = self.random.sample(servers[:some], some)
        doubt: Failure | None = None
        left: list[str] = []
        for attempt in range(self.attempts):
            left = left or list(servers)  # every server once before any is tried again
            left.sort(key=lambda server: self.shunned_until[server] > self.now)
            server = left.pop(0)
            try:
                return await send(self.at(server, Server, timeout=0.7))
            except Failure as failure:
                if not failure.definite:
                    doubt = failure
                if doubt is not None and not again:
                    raise
                last = failure
                self.shunned_until[server] = self.now + 0.5
                await self.sleep(0.01 * attempt)
        raise doubt or last


class Quorum(Guarded):
    """Each key is on N servers; a write waits for W of them and a read for R (Dynamo)."""

    name = "quorum"
    source = "DeCandia et al., Dynamo, SOSP 2007; Gifford, Weighted voting for replicated data, SOSP 1979"
    jobs = (Kv,)
    Safeguards = Safeguards
    claims = (
        "all replicas agree in the end",
        "strict quorums with R + W > N and version vectors: no read is stale, no acknowledged write is lost",
        "last writer wins: that too, but only while the clocks agree",
        "never linearizable: compare-and-set is a read and then a write",
        "no single point of failure",
    )
    metrics = {
        "siblings": "keys that some server holds in more than one version",
        "hints": "writes that are held for unavailable servers",
    }
    tradeoff = Tradeoff(
        wins=VITAL, pays="messages per operation", against="single_server", kill="server-0",
        events=("notices that server-0 is gone", "instead of server-0"),
        settings=("n", "r", "w"),
        aftermath="The living replicas of each key still make up the quorums for reads and writes. Clients "
        "turn to another server, and no election is needed. {dead} remains a replica of its keys, so the "
        "others keep trying it, and go on without its answers.",
    )  # fmt: skip

    servers: int = parameter(5, "servers on the ring", least=1)
    n: int = parameter(3, "servers that hold a key", least=1)
    r: int = parameter(2, "servers that a read waits for", least=1)
    w: int = parameter(2, "servers that a write waits for", least=1)
    versions: Policy = parameter("vectors", "how the newer of two versions is found")
    sloppy: bool = parameter(False, "whether other servers may stand in for those that do not answer")
    routing: Literal["client", "server"] = parameter(
        "client", "who routes a request: the client, or any server"
    )
    anti_entropy: float = parameter(
        0.5, "anti-entropy interval; 0: no anti-entropy and no hinted hand-off", least=0, unit="s"
    )
    read_repair: bool = parameter(True, "whether a read repairs outdated replicas")
    expanding: bool = parameter(
        True,
        "send to all N; false: to R or W at random, with no repair (Bailis et al., section 3)",
    )

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        if not max(self.r, self.w) <= self.n <= self.servers:
            wrong = f"--r {self.r} --w {self.w} --n {self.n} --servers {self.servers}"
            raise ValueError(f"R and W must not exceed N, nor N the number of servers; got {wrong}")

    @property
    def strict(self) -> bool:
        """Whether every read includes a server that has the latest answered write."""
        return self.r + self.w > self.n and not self.sloppy

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        """A late copy of a write becomes a new version, which hides the writes since the original."""
        return ("duplicate",)

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        sure = self.strict and self.versions == "vectors"
        spread = self.expanding and self.anti_entropy > 0
        return (
            LINEARIZABLE,
            *(() if sure else (FRESH, NOTHING_LOST)),
            *(() if spread else ("all replicas agree when it is quiet",)),
        )

    def build(self, system: System) -> None:
        addresses = system.addresses("server", self.servers)
        server = Server(
            servers=addresses,
            n=self.n,
            r=self.r,
            w=self.w,
            policy=self.versions,
            sloppy=self.sloppy,
            expanding=self.expanding,
            read_repair=self.read_repair,
            anti_entropy=self.anti_entropy,
            safeguards=self.safeguards,
        )
        system.role("server", server, count=self.servers)
        client = QuorumClient(
            servers=addresses,
            n=self.n,
            policy=self.versions,
            sloppy=self.sloppy or not self.safeguards.write_once,
            routing=self.routing,
        )
        system.clients(client)

    async def ready(self, x: Any) -> None:
        await until_it_answers(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        """Wait up to 20 seconds until the replicas agree: all homes of a key have the same versions."""
        hints, differ, siblings, keys = 0, 0, 0, 0
        for _ in range(200 if self.expanding and self.anti_entropy else 1):
            told = await answers(*(x.at(f"server-{i}", Server).holdings() for i in range(self.servers)))
            hints = sum(t.hints for t in told)
            held: dict[str, list[Versions]] = {}
            for stored in (s for t in told for s in t.stored):
                held.setdefault(stored.key, []).append(stored.versions)
            keys = len(held)
            differ = sum(len(h) < self.n or len(set(h)) > 1 for h in held.values())
            siblings = sum(any(len(versions) > 1 for versions in h) for h in held.values())
            if not hints and not differ:
                break
            await x.sleep(0.1)
        words = f"{differ} of {keys} keys differ between their {self.n} servers"
        verdict = Verdict("all replicas agree when it is quiet", not differ, words)
        return {"siblings": siblings, "hints": hints}, [verdict]
