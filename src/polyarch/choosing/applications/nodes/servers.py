"""The nodes that perform the steps of requests: servers, services, functions and consumers of a queue."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import cached_property, lru_cache, partial
from string import digits
from typing import NamedTuple
from urllib.parse import quote

from msgspec.structs import replace

from polyarch.catalogue.blocks.ports.queue import Delivery, Queue
from polyarch.catalogue.blocks.traffic.slots import Slots
from polyarch.choosing.applications.description import YEAR, Application, RequestKind, Step, first_module
from polyarch.choosing.applications.keys import keys_of
from polyarch.choosing.applications.nodes.base import Health, Host
from polyarch.choosing.applications.nodes.stores import Cache, Database, ReadReplica, Shards
from polyarch.choosing.applications.nodes.witness import Witness
from polyarch.core import Broken, Failure, Future, Http, Record, Request, Response, gather, rpc
from polyarch.core.http import failure_of, failure_response
from polyarch.core.retry import backoff, retry
from polyarch.jobs.workload.durations import Durations

_OK = Response(200, b"{}")
_TOPIC = "later"
_BATCH = 16
"""The most messages that a consumer takes at once, as is the queue's default."""
_PROMPT = 0.01
"""A queue with messages answers well within this time, so a paced consumer takes enough for that long."""

_durations = lru_cache(4096)(Durations)


def _topic(paced: Sequence[str], kind: str) -> str:
    return f"{_TOPIC}{paced.index(kind)}" if kind in paced else _TOPIC


def _as_waits(steps: Sequence[Step]) -> tuple[Step, ...]:
    return tuple(
        replace(step, action="wait")
        if step.action == "compute"
        else replace(step, branches=tuple(map(_as_waits, step.branches)))
        for step in steps
    )


def request_for(kind: RequestKind, step: str = "") -> Request:
    """The HTTP request for the steps from this one on.  ``1.0.2`` is step 2 in branch 0 of step 1."""
    changes = kind.later or kind.does("write", "put", "push", "wait")  # a wait may be a payment
    return Request("POST" if changes else "GET", f"/{quote(kind.name)}/{step}")


class Position(NamedTuple):
    """A place in the steps of a request."""

    kind: RequestKind
    steps: Sequence[Step]
    first: int = 0
    branch: str = ""
    """The path of its branch, such as ``1.0.``."""
    moves: bool = True
    """Whether other services compute their own modules."""
    pace: float = 1.0
    """The factor of its times.  Computing never gets faster, since it is measured under saturation."""
    locked: Mapping[str, int] | None = None
    """Within a transaction, its key of each data set that it writes."""

    def branches(self, at: int) -> Iterator[Position]:
        """The beginnings of a step's branches."""
        for number, steps in enumerate(self.steps[at].branches):
            yield self._replace(steps=steps, first=0, branch=f"{self.branch}{at}.{number}.")

    def onward(self) -> Iterator[Position]:
        """The places of all its steps, also within branches."""
        for at in range(len(self.steps)):
            yield self._replace(first=at)
            for branch in self.branches(at):
                yield from branch.onward()


class Server(Host, Http):
    """Performs a request's steps.  At a module that runs elsewhere, it hands over the remaining ones."""

    application: Application
    services: dict[str, tuple[str, ...]] = {}
    """The machines of the modules that it calls."""
    databases: Shards = ()
    """The primaries and their standbys.  Without them and without replicas, the data is on this machine."""
    readers: Shards = ()
    """The replicas in its region."""
    primary_share: float = 0.0
    """The fraction of the stale reads that go to the primary."""
    caches: tuple[str, ...] = ()
    cached: dict[str, float] = {}
    """By data, the reads per second at each cache."""
    evicted: float = YEAR
    """The age at which a cache evicts an entry for lack of memory."""
    is_function: bool = False
    cores: int = 1
    uncached: tuple[str, ...] = ()
    """The requests whose responses an edge server keeps; a second cache would double their age."""
    connected: tuple[tuple[float, tuple[str, ...]], ...] = ()
    """For each role that holds open connections, its share of them and its machines."""
    from_home: float = 0.0
    """The round trip to the region of the primaries."""
    disk_reads: dict[str, float] = {}
    """By data, the mean number of pages that a query does not find in the database's memory."""
    pooling: float = 0.0
    """The processor time that a pooler adds to a query."""
    outbox_lease: float = 0.0
    """The time after which a job in the outbox is started again; 0 without an outbox."""
    witness: str = ""
    """The address of the ``Witness``, if lost work is counted."""

    async def start(self) -> None:
        await super().start()
        self.limited: dict[tuple[str, str], Slots] = {}
        machine, modules = self.application.machine, self.application.modules
        self.may_have_limits = not self.is_function and bool(machine.workers or machine.pool or modules)
        self.loops = Slots(self, self.cores)
        self.processes = {name: Slots(self, 1) for name, module in modules.items() if module.cores}
        self.health = Health(self, self.application.machine.failover, asks_first=self.is_function)
        self.limit, self.query_limit = self.application.timeout, self.application.query_timeout
        self.primaries = [list(members) for members in self.databases]
        """The members of each shard, beginning with the last one that answered as its primary."""
        self.keys = {name: keys_of(data) for name, data in self.application.data.items()}
        self.semaphores = {name: Slots(self, one.slots) for name, one in self.application.semaphores.items()}
        self.turns = dict.fromkeys(self.services, 0)
        tracks = self.outbox_lease or self.witness
        self.tracked = {kind.name for kind in self.application.requests if tracks and kind.leaves_work}
        if self.outbox_lease:
            self.every(max(self.limit, machine.failover), self.relay)

    @cached_property
    def routes(self) -> dict[str, Position]:
        """By the target of an HTTP request, where it begins."""
        routes = {}
        for kind in self.application.requests:
            routes[request_for(kind).target] = start = Position(kind, kind.steps)
            routes |= {request_for(kind, f"{p.branch}{p.first}").target: p for p in start.onward()}
        return routes

    def slots(self, name: str, module: str) -> Slots | None:
        """The ``workers`` or the ``pool`` of a module, if they are limited."""
        if not self.may_have_limits:
            return None
        owner, count = self.application.limit(name, module)
        if count and (name, owner) not in self.limited:
            self.limited[name, owner] = Slots(self, count, self.limit)
        return self.limited.get((name, owner))

    async def http(self, request: Request) -> Response:
        if request.target not in self.routes:
            return Response(404, b'{"error": "unknown-method", "detail": "unknown request"}')
        position, due = self.routes[request.target], self.application.overheads.request
        kind, enters = position.kind, request.target.endswith("/")
        job = f"{request.target}{self.random.below(2**52)}" if enters and kind.name in self.tracked else ""
        try:
            if enters:
                await self.serve(position, kind.entry, due, job, is_open=True)
            else:  # back in its first module, a request still has its worker
                module = position.steps[position.first].subject
                held = self.slots("workers", module) if module == kind.entry else None
                await self.perform(position, module, due, (held,))
        except Failure as failure:  # earlier steps may have had an effect
            return failure_response(failure if request.method == "GET" else Broken(failure.detail))
        if kind.later and enters:
            if job and self.witness:
                self.at(self.witness, Witness).confirmed(job)
            self.spawn(self.defer(kind, job))
        return _OK

    async def defer(self, kind: RequestKind, job: str = "") -> None:
        """See to the steps that follow the answer.  ``job``: the request's target and a unique number."""
        await self.serve_later(kind, 0.0, job)

    async def relay(self) -> None:
        """Take over the jobs of the outbox that were lost with a machine, or have failed."""

        async def claim(primary: Database) -> None:
            for job in await primary.overdue(self.outbox_lease):
                self.spawn(self.serve_later(self.routes[job.rstrip(digits)].kind, 0.0, job))

        for shard in range(len(self.primaries)):
            with contextlib.suppress(Failure):
                await self.at_primary(shard, claim)

    async def record(self, module: str, job: str, is_open: bool) -> None:
        """Insert a job into the outbox, or delete it."""
        overheads, shard = self.application.overheads, int(job.rpartition("/")[2]) % len(self.primaries)
        await self.compute_in(module, overheads.call)
        if pool := self.slots("pool", module):
            await pool.acquire()
        try:
            await self.at_primary(shard, lambda to: to.record(overheads.outbox + self.pooling, job, is_open))
        finally:
            if pool:
                pool.release()

    async def serve_later(self, kind: RequestKind, due: float, job: str = "") -> None:
        """Perform the steps that follow the answer on this machine."""
        steps: Sequence[Step] = kind.later
        if self.is_function:  # another invocation computes them, so they leave this instance's core free
            steps = _as_waits(steps)
        await self.serve(Position(kind, steps, moves=False), first_module(steps, kind.entry), due, job)

    async def serve(
        self, position: Position, module: str, due: float, job: str = "", *, is_open: bool = False
    ) -> None:
        """Perform steps, and hold a worker of their first module throughout.  ``is_open``: whether the job
        has further steps after these."""
        if workers := self.slots("workers", module):
            await workers.acquire()
        try:
            await self.perform(position, module, due, (workers,))
            if job and self.witness and not is_open:
                self.at(self.witness, Witness).finished(job)
            if job and self.outbox_lease:
                await self.record(module, job, is_open)
        finally:
            if workers:
                workers.release()

    async def perform(
        self, position: Position, module: str, due: float, held: tuple[Slots | None, ...]
    ) -> None:
        """``due``: processor time that has yet to be spent.  ``held``: the workers that the request has
        already.  It holds any other until it goes on to the next module."""
        application, kind, own = self.application, position.kind, None
        call = application.overheads.call
        try:
            for at in range(position.first, len(position.steps)):
                step = position.steps[at]
                seconds = _durations(step.mean, step.distribution).draw(self.random)
                if step.action == "compute":
                    leaves = position.moves and step.subject in self.services
                    workers = None if leaves else self.slots("workers", step.subject)
                    if leaves or (step.subject != module and application.modules):
                        await self.compute_in(module, due + call * leaves)
                        due = 0.0
                    if own and own is not workers:
                        own.release()
                        own = None
                    if leaves:
                        return await self.forward(step.subject, request_for(kind, f"{position.branch}{at}"))
                    if workers and not own and workers not in held:
                        await workers.acquire()
                        own = workers
                    module, due = step.subject, due + seconds * max(1.0, position.pace)
                    continue
                await self.compute_in(module, due + call * (step.action in ("read", "write", "get", "put")))
                due = 0.0
                if step.action in ("parallel", "repeat", "transaction"):
                    await self.perform_group(step, list(position.branches(at)), module, (*held, own))
                elif step.action in ("wait", "get", "put"):
                    await self.sleep(seconds * position.pace)
                elif step.action == "push":
                    self.push(step)
                elif step.action == "call":
                    await self.call(step, position.pace)
                elif step.action == "acquire":
                    await self.semaphores[step.subject].acquire()
                elif step.action == "release":
                    self.semaphores[step.subject].release()
                elif position.locked is not None:
                    await self.query_in_transaction(step, position.locked, seconds + self.pooling)
                else:
                    await self.query(kind, module, step, seconds + self.pooling)
            await self.compute_in(module, due)
        finally:
            if own:
                own.release()

    def push(self, step: Step) -> None:
        """Hand a message to the machines of its receivers."""
        for share, addresses in self.connected:
            receivers = share * step.receivers
            reached = self.random.sample(addresses, min(len(addresses), math.ceil(receivers)))
            for address in reached:
                self.at(address, Host).deliver(receivers / len(reached) * self.application.overheads.push)

    async def perform_group(
        self, step: Step, branches: Sequence[Position], module: str, held: tuple[Slots | None, ...]
    ) -> None:
        """Perform the branches of a step: at once, repeatedly, or as a transaction."""
        if step.action == "parallel":
            await gather(*(self.perform(branch, module, 0.0, held) for branch in branches))
        elif step.action == "repeat":
            for _ in range(int(step.times + self.random.random())):
                await self.perform(branches[0], module, 0.0, held)
        else:
            keys = {name: self.key(name, is_new=name not in step.updated)[0] for name in step.locked}
            inner = branches[0]._replace(moves=False, locked=keys)
            await self.transact(module, keys, partial(self.perform, inner, module, 0.0, held))

    def key(self, data: str, *, is_new: bool) -> tuple[int, float]:
        """A key, and its probability.  No other request has that of a new row."""
        return (self.random.below(2**52), 0.0) if is_new else self.keys[data].draw(self.random)

    async def transact(
        self, module: str, keys: Mapping[str, int], steps: Callable[[], Awaitable[None]]
    ) -> None:
        """Hold a connection and the locks of these keys during the steps, and commit."""
        number = self.random.below(2**52)

        async def lock(name: str) -> None:
            await self.at_owner(keys[name], lambda to: to.lock(f"{name}/{keys[name]}", number, self.limit))

        async def unlock(name: str, commits: bool) -> None:
            await self.at_owner(keys[name], lambda to: to.unlock(f"{name}/{keys[name]}", number, commits))

        if pool := self.slots("pool", module):
            await pool.acquire()
        try:
            for name in keys:
                await lock(name)
            await steps()
            await gather(*(unlock(name, True) for name in keys))
        except Failure:
            for name in keys:
                self.spawn(unlock(name, False))
            raise
        finally:
            if pool:
                pool.release()

    async def at_owner(self, key: int, ask: Callable[[Host], Awaitable[None]]) -> None:
        """Call the machine that accepts the writes to a key, which may be this one."""
        await (self.at_primary(key % len(self.readers), ask) if self.readers else ask(self))

    async def query_in_transaction(self, step: Step, locked: Mapping[str, int], seconds: float) -> None:
        """Query the primary over the transaction's connection."""
        await self.seek(step)
        if not self.readers:
            return await self.compute(seconds)
        key = locked[step.subject] if step.subject in locked else self.keys[step.subject].draw(self.random)[0]
        await self.at_primary(
            key % len(self.readers),
            lambda to: to.update(seconds, "") if step.action == "write" else to.select(seconds, True),
        )

    async def compute_in(self, module: str, seconds: float) -> None:
        """Compute as a module does.  One that can use N cores takes turns for one Nth of its time."""
        turns = self.processes.get(module) or (self.loops if self.application.is_event_loop(module) else None)
        if seconds and turns:
            alone = seconds / (self.application.most_cores(module) or 1.0)
            await turns.acquire()
            try:
                await self.compute(alone)
            finally:
                turns.release()
            seconds -= alone
        if seconds:
            await self.compute(seconds)

    async def call(self, step: Step, pace: float) -> None:
        """Call the processes of a module in turn.  The first one keeps the semaphores that they share."""
        (steps,), addresses, known = step.branches, self.services[step.subject], self.application.semaphores
        self.turns[step.subject] += bool(steps)  # a call without steps only opens a connection
        is_shared = any(known[one.subject].is_shared for one in steps if one.subject in known)
        address = addresses[0 if is_shared else self.turns[step.subject] % len(addresses)]
        await self.at(address, Server, timeout=math.inf).answer(step.subject, steps, pace)

    @rpc
    async def answer(self, module: str, steps: tuple[Step, ...], pace: float) -> None:
        """Perform the steps of a call."""
        position = Position(RequestKind(module, 1.0, steps), steps, moves=False, pace=pace)
        await self.perform(position, module, 0.0, ())

    async def forward(self, module: str, request: Request) -> None:
        """Call another service."""
        response = await self.health.call(
            self.health.shuffled(self.services[module]),
            lambda address: self.at(address, Http, timeout=self.limit).http(request),
            safe=False,
        )
        if response.status != 200:
            raise failure_of(response)

    async def query(self, kind: RequestKind, module: str, step: Step, seconds: float) -> None:
        """Read or write a key, through a cache if that is allowed."""
        key, chance = self.key(step.subject, is_new=step.is_insert)
        stale = kind.stale if step.action == "read" else 0.0
        if not stale or kind.name in self.uncached or not (caches := self.health.usable(self.caches)):
            return await self.ask_database(module, step, key, seconds, stale)
        cache, partition = self.random.choice(caches), f"{step.subject}/{key % len(self.readers)}"
        to, reads = self.at(cache, Cache, timeout=self.query_limit / 4), chance * self.cached[step.subject]
        reads *= min(1.0, self.evicted / stale)
        with contextlib.suppress(Failure):
            if await self.health.call([cache], lambda _: to.get(partition, stale, reads), safe=True):
                return
        await self.compute_in(module, self.application.overheads.call)
        await self.ask_database(module, step, key, seconds, stale)
        to.put(partition)

    async def ask_database(self, module: str, step: Step, key: int, seconds: float, stale: float) -> None:
        """Hold a connection for the time of one query."""
        written = f"{step.subject}/{key}" if step.action == "write" else ""
        if pool := self.slots("pool", module):
            await pool.acquire()
        try:
            await self.seek(step)
            if not self.readers:
                await (self.write_key(written, seconds) if written else self.compute(seconds))
            elif stale:
                await self.ask_any(key % len(self.readers), seconds)
            else:
                await self.ask_primary(key % len(self.readers), seconds, written)
        finally:
            if pool:
                pool.release()

    async def seek(self, step: Step) -> None:
        """Wait while the database reads a page of the index, and one of the table, unless it has them."""
        for _ in range(2 if step.subject in self.disk_reads and not step.is_insert else 0):
            if self.random.chance(self.disk_reads[step.subject] / 2):
                await self.sleep(self.application.machine.seek)

    async def ask_primary(self, shard: int, seconds: float, written: str) -> None:
        """Find a shard's primary, and query it.  ``written``: the key, if it is a write."""
        await self.at_primary(
            shard, lambda to: to.update(seconds, written) if written else to.select(seconds, True)
        )

    async def at_primary(self, shard: int, ask: Callable[[Database], Awaitable[None]]) -> None:
        """Call a shard's members until one answers as its primary."""
        members = self.primaries[shard]
        if self.from_home:
            await self.sleep(self.from_home)

        async def send(address: str) -> None:
            await ask(self.at(address, Database, timeout=self.query_limit))
            if address != members[0]:
                members.sort(key=address.__ne__)

        await self.health.call(members, send, safe=False)

    async def ask_any(self, shard: int, seconds: float) -> None:
        """Read from a shard's primary or a replica in this region.  A standby only takes over."""
        primary = self.databases[shard] if self.databases and not self.from_home else ()
        others = self.health.shuffled(self.readers[shard])
        await self.health.call(
            (*primary, *others) if self.random.chance(self.primary_share) else (*others, *primary),
            lambda address: self.at(address, ReadReplica, timeout=self.query_limit).select(seconds, False),
            safe=True,
        )


class Deferred(Record):
    """A request whose later steps are still to be done."""

    target: str
    job: str = ""


class Publisher(Server):
    """Leaves the later steps to the consumers of a queue.  While the queue is down, it keeps them."""

    queue: Queue
    paced: tuple[str, ...] = ()
    """The kinds of request that have their own topic."""

    async def defer(self, kind: RequestKind, job: str = "") -> None:
        await self.compute(self.application.overheads.call)
        publish = partial(
            self.queue.publish,
            _topic(self.paced, kind.name),
            Deferred(request_for(kind).target, job),
            id=self.secret(12).hex(),
        )
        await retry(self, publish, Failure, pauses=backoff(self.health.period, 10 * self.health.period))


class Consumer(Server):
    """Takes later steps from the queue unless some already wait for a core or a worker."""

    queue: Queue
    poll: float
    """Seconds that it waits for a message before it asks again."""
    paces: dict[str, float] = {}
    """For each kind of request with its own topic, the most messages that it takes in a second."""
    long_jobs: bool = False
    """Whether it takes a message only for a free core."""

    async def start(self) -> None:
        await super().start()
        self.computing = 0
        self.relieved: Future[None] = self.future()
        self.spawn(self.consume())
        for kind, pace in self.paces.items():
            self.spawn(self.consume(_topic(list(self.paces), kind), pace))

    async def compute_in(self, module: str, seconds: float) -> None:
        self.computing += 1
        try:
            await super().compute_in(module, seconds)
        finally:
            self.computing -= 1
            self.relieved.set(None)

    async def consume(self, topic: str = _TOPIC, pace: float = math.inf) -> None:
        """Take messages for ever, but no more than ``pace`` in a second."""
        most = self.cores - 1 if self.long_jobs else self.cores
        due = self.now
        while True:
            try:
                batch = max(1, self.cores - self.computing) if self.long_jobs else _BATCH
                if pace < math.inf:
                    batch = math.ceil(pace * _PROMPT)
                asked = self.now
                taken = await self.queue.take(topic, "consumers", Deferred, at_most=batch, wait=self.poll)
                for delivery in taken:
                    self.spawn(self.finish(delivery))
                if len(taken) < batch or self.now - asked > _PROMPT:
                    due = self.now  # it makes up for the time that it was busy, but not for an empty queue
                if (due := due + len(taken) / pace) > self.now:
                    await self.sleep(due - self.now)
                while self.computing > most or any(one.waiting for one in self.limited.values()):
                    if self.relieved.done:
                        self.relieved = self.future()
                    await self.relieved
            except Failure:
                await self.sleep(self.poll)

    async def finish(self, delivery: Delivery[Deferred]) -> None:
        """Perform a message's steps; if they fail, it is delivered again."""
        kind = self.routes[delivery.message.target].kind
        try:
            await self.serve_later(kind, self.application.overheads.call, delivery.message.job)
        finally:
            self.relieved.set(None)
        await delivery.ack()
