"""MapReduce: workers map pieces and reduce the results, and backup tasks compensate for slow workers.

Dean and Ghemawat, "MapReduce: simplified data processing on large clusters", OSDI 2004.

    worker  --map: piece 3-->    reads the piece, counts its words, keeps a table for each reducer
    worker  --reduce: part 1-->  fetches table 1 of each piece from the workers that have it, and adds them up

Workers ask the master for work, as in Hadoop.  The results of their map tasks exist only on the workers
themselves: if one dies, its pieces are mapped again.  When no other tasks are left, a task that takes
unusually long is also given to a second worker (*backup tasks*, section 3.6), and the first result counts.
Unlike in the paper, pieces have no location: any worker generates any piece, so locality is not modelled.

What is the problem with this? The reduce phase begins only when all pieces are mapped, so the slowest task
determines the duration: with ten tasks of exponentially distributed length it is 2.9 times the mean (law
VC-02).  When 4 of 10 workers were ten times slower (`sim`), half of the jobs took longer than 0.81 s, and
0.46 s with backup tasks, for a tenth more work.  Only the master knows the location of all results: when it
dies, the job must be restarted.
"""

from __future__ import annotations

from math import inf
from typing import Any
from zlib import crc32

from polyarch.catalogue.blocks.code.sandbox import Sandbox, assemble
from polyarch.catalogue.blocks.code.words import COUNT_WORDS, LIMITS, counts_of, entries
from polyarch.catalogue.blocks.coordination.work_units import Desk, Units
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Picture,
    Record,
    Refused,
    System,
    Task,
    Tradeoff,
    Verdict,
    gather,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.words import Count, Words, WordsJob, commonest, piece
from polyarch.jobs.workload.durations import Distribution, Durations

KEPT = 10_000
"""Number of tables that a worker keeps; the oldest are deleted first."""


class Map(Record, array_like=True, tag=True):
    """Count the words of a piece, which workers can read themselves."""

    job: int
    piece: int
    text: int
    length: int
    work: float
    """Additional core seconds that it takes, on average."""


class Reduce(Record, array_like=True, tag=True):
    """Merge the tables for one part of all words."""

    job: int
    part: int
    where: tuple[str, ...]
    """The worker that has the tables of each piece."""


class Assignment(Record, array_like=True):
    """A task for a worker."""

    number: int
    code: bytes
    task: Map | Reduce


class Outcome(Record, array_like=True):
    """The result of a task."""

    worker: str
    table: bytes = b""
    lost: tuple[int, ...] = ()
    """Pieces whose tables could not be fetched."""


class Master(Words):
    """Divides the work into tasks, and tracks the locations of results."""

    reducers: int
    deadline: float
    backup: float

    async def start(self) -> None:
        incarnation = await self.incarnation()
        units: Units[Map | Reduce, Outcome] = Units(
            deadline=self.deadline, backup=self.backup or inf, incarnation=incarnation
        )
        self.desk = Desk(self, units)
        self.code = assemble(COUNT_WORDS)
        self.jobs = incarnation << 32

    async def count(
        self, text: int, pieces: int = 10, length: int = 2000, work: float = 0.0
    ) -> tuple[Count, ...]:
        self.jobs += 1
        tasks = [Map(self.jobs, number, text, length, work) for number in range(pieces)]
        maps = [self.spawn(self.desk.do(task)) for task in tasks]
        tables = await gather(*(self.reduce(part, tasks, maps) for part in range(self.reducers)))
        counts: dict[str, int] = {}
        for table in tables:
            counts |= counts_of(table)
        return commonest(counts)

    async def reduce(self, part: int, tasks: list[Map], maps: list[Task]) -> bytes:
        """Compute a part of the result.  Pieces that a dead worker had mapped are mapped again, once for all
        parts."""
        while True:
            where = tuple([(await done).worker for done in maps])
            outcome = await self.desk.do(Reduce(tasks[0].job, part, where))
            if not outcome.lost:
                return outcome.table
            for number in outcome.lost:
                if maps[number].done and maps[number].result.worker == where[number]:
                    self.desk.units.news = f"assigns the lost map tasks of {where[number]} to other workers"
                    maps[number] = self.spawn(self.desk.do(tasks[number]))

    @rpc(timeout=10.0)
    async def next_task(self, worker: str) -> Assignment | None:
        """The next task for a worker; None if there is none within some seconds."""
        unit = await self.desk.next(worker)
        return Assignment(unit.number, self.code, unit.task) if unit else None

    @rpc
    async def finished(self, number: int, outcome: Outcome) -> None:
        """A worker has finished a task."""
        self.desk.finish(outcome.worker, number, outcome)

    @rpc
    def executions(self) -> tuple[int, int]:
        """The number of assigned tasks, and of completed ones."""
        return self.desk.units.given, self.desk.units.accepted

    def picture(self) -> Picture:
        return self.desk.picture()


class Worker(Node):
    """Executes one task after another, and keeps the results of its map tasks."""

    master: Master
    reducers: int
    slow: int
    slowness: float
    spread: Distribution

    async def start(self) -> None:
        slow = int(self.address.rpartition("-")[2]) < self.slow
        self.pace = Durations(self.slowness if slow else 1.0, self.spread)
        self.sandbox = Sandbox(self, LIMITS)
        self.tables: dict[tuple[int, int], tuple[bytes, ...]] = {}
        """The tables of each job and piece, one for each reducer."""
        self.spawn(self.run())

    async def run(self) -> None:
        """Request tasks from the master, and execute them."""
        while True:
            try:
                if given := await self.master.next_task(self.address):
                    do = self.map if isinstance(given.task, Map) else self.reduce
                    await self.master.finished(given.number, await do(given.code, given.task))  # type: ignore
            except Failure:
                await self.sleep(0.1 * self.random.random())  # the master is down

    async def map(self, code: bytes, task: Map) -> Outcome:
        """Count the words of a piece, in separate tables for the reducers."""
        await self.sandbox.work(task.work * self.pace.draw(self.random))
        table = await self.sandbox.output(code, "map", piece(task.text, task.piece, task.length))
        parts = [bytearray() for _ in range(self.reducers)]
        for entry in entries(table):
            parts[crc32(entry[:8]) % self.reducers] += entry
        if len(self.tables) >= KEPT:
            del self.tables[next(iter(self.tables))]
        self.tables[task.job, task.piece] = tuple(map(bytes, parts))
        return Outcome(self.address)

    async def reduce(self, code: bytes, task: Reduce) -> Outcome:
        """Fetch one part of all tables, and merge them."""
        found = await settle(
            *(
                self.at(there, Worker).table(task.job, number, task.part)
                for number, there in enumerate(task.where)
            )
        )
        lost = tuple(number for number, table in enumerate(found) if isinstance(table, Failure))
        if lost:
            return Outcome(self.address, lost=lost)
        table = await self.sandbox.output(code, "reduce", b"".join(found))  # type: ignore[arg-type]
        return Outcome(self.address, table)

    @rpc
    async def table(self, job: int, number: int, part: int) -> bytes:
        """A piece's table for one reducer."""
        if (job, number) not in self.tables:
            raise Refused(f"{self.address} has not mapped piece {number}")
        return self.tables[job, number][part]


class MapReduce(Architecture):
    """A master assigns map and reduce tasks to idle workers, with backup tasks for slow ones."""

    source = "Dean and Ghemawat, MapReduce, OSDI 2004"
    jobs = (WordsJob,)
    scales = "nodes"
    claims = (
        "a slow or dead worker causes no long delay",
        "the master is a single point of failure",
    )
    metrics = {"wasted": "tasks assigned per task that was needed"}
    tradeoff = Tradeoff(
        wins="latency p50", pays="wasted", against="map_reduce:backup=0", scene={"slow": 4, "clients": 1},
        measured={"duration": 30}, kill="worker-5",
        events=("notices that worker-5 is gone", "gives up on worker-5"),
        settings=("deadline", "backup", "slowness"),
        aftermath="If {dead} had a task, or results that are still needed, other workers do that work "
        "again, which is safe. That can delay the current job, but slow workers may delay a job just as "
        "much. Later jobs run without {dead}.",
    )  # fmt: skip

    nodes: int = parameter(10, "workers", least=1)
    reducers: int = parameter(4, "parts of the result, which are reduced concurrently", least=1, most=100)
    deadline: float = parameter(5.0, "timeout for a worker", least=0.01, unit="s")
    backup: float = parameter(
        2.0, "backup tasks start after this multiple of the mean duration; 0: never", least=0
    )
    slow: int = parameter(0, "number of slow workers", least=0)
    slowness: float = parameter(10.0, "factor by which slow workers take longer", least=1)
    spread: Distribution = parameter("exponential", "distribution of the duration of pieces")

    def unsupported(self, job: type) -> str | None:
        return f"--slow {self.slow} is more than the {self.nodes} workers" if self.slow > self.nodes else None

    def build(self, system: System) -> None:
        master = Master(reducers=self.reducers, deadline=self.deadline, backup=self.backup)
        system.role("master", master)
        worker = Worker(
            master=master, reducers=self.reducers, slow=self.slow, slowness=self.slowness, spread=self.spread
        )
        system.role("worker", worker, count=self.nodes)
        system.clients(master)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        try:
            given, done = await x.at("master-0", Master).executions()
        except Failure:
            return {}, []
        return ({"wasted": given / done} if done else {}), []
