"""A chunk store: a master knows where each chunk is, and R servers hold it.

Ghemawat, Gobioff and Leung: "The Google file system", SOSP 2003, reduced to its skeleton: values instead of
files, and chunks that never change. Placement of replicas: Cidon et al., "Copysets", USENIX ATC 2013
(``placement.py``).

To write, a client asks the master for a location, writes a new chunk to all its servers, and then assigns the
chunk to the key at the master: at this moment the write takes effect. To read, it asks the master for the
key's chunk, and any of the chunk's servers for the content. Data does not pass through the master.

Effect of a crash: the master is a single point of failure; its metadata is on its disk. Any R - 1 servers may
fail. If all R servers of a chunk lose their disks together, its data is lost. The placement determines how
often that happens when a power failure destroys some percent of all servers."""

from __future__ import annotations

from collections import Counter
from typing import Any

from polyarch.catalogue.architectures.data.chunk_store.placement import Placement, Policy
from polyarch.catalogue.blocks.stores.replicas import until_it_answers
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    answers,
    gather,
    parameter,
    rpc,
)
from polyarch.jobs.kv import KeyValue, Kv, Value

TRIES = 8


class Chunk(Record, array_like=True):
    """The id of a value that never changes, and the servers that hold it."""

    id: int
    servers: tuple[int, ...]


class Unavailable(Refused, code="chunk-unavailable"):
    """No server of the chunk answers."""


class ChunkServer(Node):
    """Holds chunks."""

    @rpc
    async def write(self, id: int, value: str | int) -> None:
        """Keep a chunk."""
        self.disk.put(f"chunk {id}", value)
        await self.disk.sync()

    @rpc
    async def read(self, id: int) -> str | int:
        """Read a chunk; refused if it is not here."""
        value = self.disk.get(f"chunk {id}", str | int | None, None)  # type: ignore[arg-type]
        if value is None:
            raise Refused(f"{self.address} has no chunk {id}")
        return value


class Master(Node):
    """Knows each key's chunk, and the servers of the chunks."""

    servers: tuple[str, ...]
    replicas: int = 3
    policy: Policy = "random"
    scatter_width: int = 2
    sync_before_answer: bool = True

    async def start(self) -> None:
        log = list(self.disk.entries("keys", tuple[str, Chunk]))
        self.keys: dict[str, Chunk] = dict(log)
        self.assigned = {(key, chunk.id) for key, chunk in log}
        self.life = await self.incarnation()
        self.next_id = self.life << 40
        self.placement = Placement(
            self.policy, len(self.servers), self.replicas, self.random.fork("placement"),
            scatter_width=self.scatter_width,
        )  # fmt: skip

    @rpc
    async def allot(self, count: int) -> tuple[Chunk, ...]:
        """Choose servers for new chunks."""
        first, self.next_id = self.next_id, self.next_id + count
        return tuple(Chunk(first + i, self.placement.choose()) for i in range(count))

    @rpc
    async def locate(self, key: str) -> Chunk | None:
        """The chunk of a key."""
        chunk = self.keys.get(key)
        await self.durable()
        return chunk

    @rpc
    async def assign(self, key: str, chunk: Chunk, replaces: int | None) -> bool:
        """Assign a chunk to a key; with ``replaces``, only if that is the key's current chunk (0: none)."""
        now = self.keys.get(key)
        repeated = (key, chunk.id) in self.assigned  # a late copy must not undo newer writes
        fits = repeated or replaces in (None, now.id if now else 0)
        if fits and not repeated:
            self.keys[key] = chunk
            self.assigned.add((key, chunk.id))
            self.disk.append("keys", (key, chunk))
        await self.durable()
        return fits

    @rpc
    def fullest(self) -> float:
        """The share of the keys whose chunk is on the fullest server; 0 without keys."""
        held = Counter(server for chunk in self.keys.values() for server in chunk.servers)
        return max(held.values(), default=0) / max(1, len(self.keys))

    async def durable(self) -> None:
        """Wait until all assignments so far are on disk."""
        if self.sync_before_answer:
            await self.disk.durable()


class ChunkClient(KeyValue):
    """Gets locations from the master, and content from the chunk servers."""

    master: Master
    servers: tuple[str, ...]

    @rpc
    async def get(self, key: str) -> Value:
        return (await self.look(key))[1]

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        await self.master.assign(key, await self.store(value), None)

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        while True:
            chunk, now = await self.look(key)
            if now != expected:
                return False
            if await self.master.assign(key, await self.store(value), chunk.id if chunk else 0):
                return True  # no other client was faster

    async def look(self, key: str) -> tuple[Chunk | None, Value]:
        """The chunk of a key, and its content. Reads change nothing, so every failure is a refusal."""
        try:
            chunk = await self.master.locate(key)
        except Failure as failure:
            raise Refused(f"the master: {failure}") from failure
        if chunk is None:
            return None, None
        for i in self.random.sample(chunk.servers, len(chunk.servers)):
            try:
                return chunk, await self.at(self.servers[i], ChunkServer).read(chunk.id)
            except Failure:
                continue
        raise Unavailable(f"{key}: no server of {', '.join(self.servers[i] for i in chunk.servers)} answers")

    async def store(self, value: str | int) -> Chunk:
        """Write a new chunk to all its servers; if one does not answer, to another set of servers."""
        for _ in range(TRIES):
            try:
                (chunk,) = await self.master.allot(1)
                asked = (self.at(self.servers[i], ChunkServer).write(chunk.id, value) for i in chunk.servers)
                await gather(*asked)
                return chunk
            except Failure as failure:
                last = failure
        raise Refused(f"no servers for a chunk: {last}")


class ChunkStore(Architecture):
    """A master places chunks on servers, R replicas each, at random or in copysets."""

    source = "Ghemawat et al., The Google file system, SOSP 2003; Cidon et al., Copysets, ATC 2013"
    jobs = (Kv,)
    claims = ("linearizable", "the master is a single point of failure", "any R - 1 servers may fail")
    metrics = {"fullest_share": "share of the current chunks that the fullest server holds"}
    tradeoff = Tradeoff(
        wins="fullest_share", pays="cores", against="chunk_store:nodes=3", kill="server-1",
        events=("notices that server-1 is gone", "instead of server-1"),
        settings=("replicas",),
        variants={
            "placement random": "any servers may share a chunk",
            "placement copysets": "a chunk's replicas are on one of a few fixed groups of servers",
        },
        aftermath="Each chunk has replicas on other servers, so a client that finds {dead} gone reads "
        "another replica. The master does not learn of the death, and still chooses {dead} for new chunks. "
        "Such a write fails, and its client asks for other servers, so some operations take longer. Nobody "
        "replaces the lost replicas.",
    )  # fmt: skip

    nodes: int = parameter(9, "servers", least=1)
    replicas: int = parameter(3, "servers that hold each chunk", least=1)
    placement: Policy = parameter("copysets", "how servers are chosen for a chunk")
    scatter_width: int = parameter(
        2, "copysets: number of other servers with which a server shares chunks", least=1
    )

    def build(self, system: System) -> None:
        if self.replicas > self.nodes:
            raise ValueError(f"--replicas {self.replicas} must not exceed --nodes {self.nodes}")
        servers = system.addresses("server", self.nodes)
        master = Master(
            servers=servers, replicas=self.replicas, policy=self.placement, scatter_width=self.scatter_width
        )
        system.role("master", master)
        system.role("server", ChunkServer(), count=self.nodes)
        system.clients(ChunkClient(master=master, servers=servers))

    async def ready(self, x: Any) -> None:
        await until_it_answers(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        (share,) = await answers(x.at("master-0", Master).fullest()) or (0.0,)
        return {"fullest_share": share} if share else {}, []
