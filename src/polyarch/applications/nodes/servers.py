"""The nodes that perform the steps of requests: servers, services, functions and consumers of a queue."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from functools import partial
from urllib.parse import quote

from msgspec.structs import replace

from polyarch.applications.description import Application, RequestKind, Step
from polyarch.applications.keys import keys_of, miss_chance
from polyarch.applications.nodes.base import Health, Host
from polyarch.applications.nodes.stores import Cache, Database, ReadReplica, Shards
from polyarch.blocks.ports.queue import Delivery, Queue
from polyarch.core import Broken, Failure, Http, Record, Request, Response
from polyarch.core.http import failure_of, failure_response
from polyarch.core.retry import backoff, retry
from polyarch.jobs.workload.durations import Durations

_OK = Response(200, b"{}")
_TOPIC = "later"


def request_for(kind: RequestKind, step: int = 0) -> Request:
    """The HTTP request that performs the steps from this one on."""
    changes = kind.later or kind.does("write", "wait")  # a wait may be a payment
    return Request("POST" if changes else "GET", f"/{quote(kind.name)}/{step or ''}")


class Server(Host, Http):
    """Performs a request's steps.  At a module that runs elsewhere, it hands over the remaining ones."""

    application: Application
    services: dict[str, tuple[str, ...]] = {}
    """The machines of the modules that it calls."""
    databases: Shards = ()
    """The primaries and their standbys.  Without them and without replicas, the data is on this machine."""
    readers: Shards = ()
    """The standbys and replicas in its region."""
    primary_share: float = 0.0
    """The fraction of the stale reads that go to the primary."""
    caches: tuple[str, ...] = ()
    cached: dict[str, float] = {}
    """By data, the reads per second at each cache."""
    is_function: bool = False

    async def start(self) -> None:
        self.health = Health(self, self.application.machine.failover, asks_first=self.is_function)
        self.limit = self.application.timeout
        self.primaries = [list(members) for members in self.databases]
        """The members of each shard, beginning with the last one that answered as its primary."""
        self.keys = {name: keys_of(data) for name, data in self.application.data.items()}
        self.routes = {
            request_for(kind, at).target: (kind, at)
            for kind in self.application.requests
            for at in range(len(kind.steps) or 1)
        }

    async def http(self, request: Request) -> Response:
        if request.target not in self.routes:
            return Response(404, b'{"error": "unknown-method", "detail": "unknown request"}')
        kind, first = self.routes[request.target]
        try:
            await self.perform(kind, kind.steps, self.application.overheads.request, first)
        except Failure as failure:  # earlier steps may have had an effect
            return failure_response(failure if request.method == "GET" else Broken(failure.detail))
        if kind.later and not first:
            self.spawn(self.defer(kind))
        return _OK

    async def defer(self, kind: RequestKind) -> None:
        """See to the steps that follow the answer."""
        steps: Sequence[Step] = kind.later
        if self.is_function:  # another invocation computes them, so they leave this instance's core free
            steps = [replace(step, action="wait") if step.action == "compute" else step for step in steps]
        await self.perform(kind, steps, 0.0, moves=False)

    async def perform(
        self, kind: RequestKind, steps: Sequence[Step], due: float, first: int = 0, *, moves: bool = True
    ) -> None:
        """``due``: processor time that has yet to be spent.  A request keeps its core until it must wait."""
        call = self.application.overheads.call
        for at in range(first, len(steps)):
            step = steps[at]
            seconds = Durations(step.mean, step.distribution).draw(self.random)
            if step.action == "compute":
                if moves and step.subject in self.services:
                    await self.compute(due + call)
                    return await self.forward(step.subject, request_for(kind, at))
                due += seconds
                continue
            if due := due + call * (step.action != "wait"):
                await self.compute(due)
            due = 0.0
            await (self.sleep(seconds) if step.action == "wait" else self.query(step, seconds, kind.stale))
        if due:
            await self.compute(due)

    async def forward(self, module: str, request: Request) -> None:
        """Call another service."""
        response = await self.health.call(
            self.health.shuffled(self.services[module]),
            lambda address: self.at(address, Http, timeout=self.limit).http(request),
            safe=False,
        )
        if response.status != 200:
            raise failure_of(response)

    async def query(self, step: Step, seconds: float, stale: float) -> None:
        """Read or write a key."""
        if not self.readers:
            await self.compute(seconds)
            if step.action == "write":
                self.disk.put("written", self.now)
                await self.disk.sync()
            return
        key, chance = self.keys[step.subject].draw(self.random)
        shard = key % len(self.readers)
        if step.action == "write" or not stale:
            await self.ask_primary(shard, seconds, writes=step.action == "write")
        elif caches := self.health.usable(self.caches):
            misses = miss_chance(chance * stale * self.cached[step.subject])
            cache, partition = self.random.choice(caches), f"{step.subject}/{shard}"
            to = self.at(cache, Cache, timeout=self.limit / 4)
            with contextlib.suppress(Failure):
                if await self.health.call([cache], lambda _: to.get(partition, stale, misses), safe=True):
                    return
            await self.compute(self.application.overheads.call)
            await self.ask_any(shard, seconds)
            to.put(partition)
        else:
            await self.ask_any(shard, seconds)

    async def ask_primary(self, shard: int, seconds: float, *, writes: bool) -> None:
        """Find a shard's primary, and query it."""
        members = self.primaries[shard]

        async def send(address: str) -> None:
            to = self.at(address, Database, timeout=self.limit)
            await (to.update(seconds) if writes else to.select(seconds, True))
            if address != members[0]:
                members.sort(key=address.__ne__)

        await self.health.call(members, send, safe=False)

    async def ask_any(self, shard: int, seconds: float) -> None:
        """Read from any copy of a shard in this region."""
        primary = self.databases[shard][:1] if self.databases else ()
        others = self.health.shuffled(self.readers[shard])
        await self.health.call(
            (*primary, *others) if self.random.chance(self.primary_share) else (*others, *primary),
            lambda address: self.at(address, ReadReplica, timeout=self.limit).select(seconds, False),
            safe=True,
        )


class Deferred(Record):
    """A request whose later steps are still to be done."""

    target: str


class Publisher(Server):
    """Leaves the later steps to the consumers of a queue.  While the queue is down, it keeps them."""

    queue: Queue

    async def defer(self, kind: RequestKind) -> None:
        await self.compute(self.application.overheads.call)
        publish = partial(
            self.queue.publish, _TOPIC, Deferred(request_for(kind).target), id=self.secret(12).hex()
        )
        await retry(self, publish, Failure, pauses=backoff(self.health.period, 10 * self.health.period))


class Consumer(Server):
    """Takes later steps from the queue whenever it has a free core."""

    queue: Queue
    poll: float
    """Seconds that it waits for a message before it asks again."""

    async def start(self) -> None:
        await super().start()
        self.spawn(self.consume())

    async def consume(self) -> None:
        """Take messages for ever."""
        while True:
            try:
                for delivery in await self.queue.take(_TOPIC, "consumers", Deferred, wait=self.poll):
                    self.spawn(self.finish(delivery))
                await self.work(0.0)
            except Failure:
                await self.sleep(self.poll)

    async def finish(self, delivery: Delivery[Deferred]) -> None:
        """Perform a message's steps; if they fail, it is delivered again."""
        kind, _ = self.routes[delivery.message.target]
        await self.perform(kind, kind.later, self.application.overheads.call, moves=False)
        await delivery.ack()
