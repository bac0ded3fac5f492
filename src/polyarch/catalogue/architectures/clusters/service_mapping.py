"""One service on several servers: partitioned, replicated, or cached; and on one server, for comparison.

Coulouris et al. name the ways to map a service to servers: its objects can be partitioned among them, each
server can have copies of all, or copies of recently requested objects are cached closer to the clients.  The
service stores values under keys; its clients mostly read.

* **one**: a single server has everything.  It can be scaled *up*: given more ``cores``.
* **partition**: each server has a part of the keys, chosen by hash.
* **replicate**: each server has all keys and answers reads.  Writes go to the first, which answers when all
others have written them
  too (read one, write all).
* **cache**: the first server has everything; the others cache what they have read for a while (``keep``), and
clients use them
  instead.

What is the problem with this?  Let r be the share of reads, and w the work of each read or write.  Then n
partitioned servers handle n/w operations per second.  Replicated ones handle n / (w (r + n (1 - r))), which
never exceeds 1 / (w (1 - r)), however many there are. Caches are limited by the operations that reach the
first server: 1 / (w (1 - r h)), if h is their hit rate (laws SV-A, SV-B). Replication follows Amdahl's law,
with the writes as the serial part: at r = 0.9 `polyarch scale` finds a contention of 0.124 (0.085 to 0.133)
in it (sim).

*Up or out?*  Up, as long as a large enough machine is available.  At 6,400/s of 1 ms, 95 % of them reads, one
server with 8 cores answers half of the reads within 2.0 ms and 99 % within 3.2 ms; 8 partitions take 3.3 and
14.7 ms, because some requests wait while other servers are idle (and 8 replicas handle only 5,900/s).  But if
that one machine is down, everything is.  With 4 servers, 500 requests/s and a crash of 2 s, `one` fails 1,014
requests; a partition 251 to 267; replicas 286 if the first one crashes (the writes, and the reads that were
sent there), otherwise 236, while writes wait for it; caches 1,001 if the first server crashes, because little
was cached at this rate, otherwise 358.  (Sim; these clients keep calling a dead server, which a switch would
not.)
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, ClassVar, Literal

from polyarch.catalogue.blocks.stores.values import Values
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Record,
    System,
    Timeout,
    Tradeoff,
    gather,
    parameter,
    rpc,
)
from polyarch.jobs.kv import FRESH, LINEARIZABLE, NOTHING_LOST, KeyValue, Kv, Value
from polyarch.jobs.lookup import identifier

Mapping = Literal["one", "partition", "replicate", "cache"]


class Entry(Record):
    """A value, and the number of writes of its key."""

    value: Value
    version: int


class Server(KeyValue):
    """Has all entries, or some of them, on its disk."""

    timeout = 5.0
    seconds: float
    """Core seconds of work for each read or write."""

    async def start(self) -> None:
        self.entries = Values(self.disk)

    def entry(self, key: str) -> Entry:
        version = self.entries.data.get(f"version of {key}")
        return Entry(self.entries.data.get(key), version if isinstance(version, int) else 0)

    async def write(self, key: str, value: str | int) -> None:
        """Write a value here, and to all servers that must have it."""
        entry = Entry(value, self.entry(key).version + 1)
        self.set(key, entry)
        await self.entries.durable()

    def set(self, key: str, entry: Entry) -> None:
        self.entries.change({key: entry.value, f"version of {key}": entry.version})

    @rpc
    async def get(self, key: str) -> Value:
        await self.work(self.seconds)
        value = self.entry(key).value
        await self.entries.durable()  # a crash must not undo values that have been read
        return value

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        await self.work(self.seconds)
        await self.write(key, value)

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        await self.work(self.seconds)
        if self.entry(key).value != expected:
            await self.entries.durable()
            return False
        await self.write(key, value)
        return True


class Replica(Server):
    """Has all entries; the first replica gets all writes and forwards them to the others."""

    others: tuple[str, ...]
    """All replicas except the first."""

    PATIENCE: ClassVar[float] = 5.0

    async def write(self, key: str, value: str | int) -> None:
        # On its own disk first: after a crash, no other version may have the same number.
        await super().write(key, value)
        entry = self.entry(key)
        await gather(*(self.see_to(other, key, entry) for other in self.others))

    async def see_to(self, other: str, key: str, entry: Entry) -> None:
        """Have another replica write an entry, and retry while a client waits for it."""
        deadline = self.now + self.PATIENCE
        while True:
            try:
                return await self.at(other, Replica).copy(key, entry)
            except Failure as failure:
                if self.now >= deadline:  # the entry is written here
                    raise Timeout(f"{other} has no copy yet") from failure
            await self.sleep(0.05)

    @rpc
    async def copy(self, key: str, entry: Entry) -> None:
        """An entry from the first replica; older ones may arrive late."""
        await self.work(self.seconds)
        if entry.version > self.entry(key).version:
            self.set(key, entry)
        await self.entries.durable()


class Cache(KeyValue):
    """Caches what it has read for a while; forwards everything else to the server with the data."""

    timeout = 5.0
    origin: Server
    seconds: float
    keep: float

    async def start(self) -> None:
        self.kept: dict[str, tuple[float, Value]] = {}
        self.asked = self.found = 0

    @rpc
    async def get(self, key: str) -> Value:
        await self.work(self.seconds)
        self.asked += 1
        until, value = self.kept.get(key, (0.0, None))
        if self.now < until:
            self.found += 1
            return value
        value = await self.origin.get(key)
        self.kept[key] = (self.now + self.keep, value)
        return value

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        await self.origin.put(key, value)
        self.kept.pop(key, None)

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        try:
            return await self.origin.compare_and_set(key, expected, value)
        finally:
            self.kept.pop(key, None)

    @rpc
    async def shares(self) -> tuple[int, int]:
        """The number of reads, and of cache hits."""
        return self.asked, self.found


class Client(KeyValue):
    """Knows which server to call."""

    mapping: Mapping
    servers: tuple[str, ...]

    def reading(self, key: str) -> KeyValue:
        """The server to read a key from."""
        if self.mapping == "replicate":
            return self.at(self.random.choice(self.servers), Server)
        return self.writing(key)

    def writing(self, key: str) -> KeyValue:
        """The server that writes a key."""
        if self.mapping == "cache":
            return self.at(self.random.choice(self.servers), Cache)
        if self.mapping == "partition":
            return self.at(self.servers[identifier(key, 32) % len(self.servers)], Server)
        return self.at(self.servers[0], Server)

    @rpc
    async def get(self, key: str) -> Value:
        return await self.reading(key).get(key)

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        await self.writing(key).put(key, value)

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        return await self.writing(key).compare_and_set(key, expected, value)


class ServiceMapping(Architecture):
    """A key-value service on several servers: partitioned, replicated or cached; or on one larger server."""

    name = "service_mapping"
    source = "Coulouris et al., Distributed Systems, 5th ed., section 2.3.1 (placement)"
    jobs = (Kv,)
    claims = (
        "linearizable on one server, and partitioned",
        "replicated: no read misses an acknowledged write",
    )
    metrics = {"found_share": "cache hit rate of reads"}
    tradeoff = Tradeoff(
        wins="saturation throughput", pays="cores", against="service_mapping:mapping=one", kill="server-1",
        events=("notices that server-1 is gone", "failed"), service="degrades",
        variants={
            "mapping one": "a single server has all keys",
            "mapping partition": "each server has a part of the keys",
            "mapping replicate": "each server has all keys",
            "mapping cache": "the first server has all keys, and the others cache them",
        },
        aftermath="Each key is on one server only. Requests for the keys of {dead} fail until it is "
        "revived, and all others succeed.",
    )  # fmt: skip

    mapping: Mapping = parameter("partition", "how the service is mapped to its servers")
    servers: int = parameter(4, "servers; with caches, the first has the data", least=1, most=1000)
    cores: int = parameter(1, "cores per server (sim only)", least=1, most=1000)
    work: float = parameter(1e-3, "CPU time per read or write", least=0, most=10, unit="s")
    keep: float = parameter(1.0, "how long a cache keeps a value", least=0, unit="s")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        if self.mapping == "replicate":
            return (LINEARIZABLE,)  # of two reads during a write, the second may use an older copy
        return (LINEARIZABLE, FRESH, NOTHING_LOST) if self.mapping == "cache" else ()

    @property
    def time_scales(self) -> tuple[float, ...]:
        return (self.keep,) if self.mapping == "cache" and self.keep else ()

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        return ("duplicate",)  # a write that is delivered twice is executed twice

    def build(self, system: System) -> None:
        if self.mapping == "cache" and self.servers < 2:
            raise ValueError("--mapping cache needs at least 2 --servers: one with the data, and a cache")
        if self.mapping in ("replicate", "partition"):
            names = system.addresses("server", self.servers)
            others = names[1:] if self.mapping == "replicate" else ()
            servers: Node = Replica(seconds=self.work, others=others)
            system.role("server", servers, count=self.servers, cores=self.cores)
        else:
            origin = Server(seconds=self.work)
            system.role("server", origin, cores=self.cores)
            names = ("server-0",)
            if self.mapping == "cache":
                cache = Cache(origin=origin, seconds=self.work, keep=self.keep)
                system.role("cache", cache, count=self.servers - 1, cores=self.cores)
                names = system.addresses("cache")
        system.clients(Client(mapping=self.mapping, servers=names))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Any]]:
        if self.mapping != "cache":
            return {}, []
        told = await gather(*(x.at(f"cache-{i}", Cache).shares() for i in range(self.servers - 1)))
        asked = sum(asked for asked, _ in told)
        return {"found_share": sum(found for _, found in told) / asked} if asked else {}, []
