"""Volunteer computing: the participating computers come and go, are slow, or return wrong results.

Anderson, "BOINC: a system for public-resource computing and storage", GRID 2004; Sarmenta,
"Sabotage-tolerance mechanisms for volunteer computing systems", FGCS 18(4), 2002.

    project    <--have you work for me?--    volunteer
               --a piece of a text-->                       it runs the project's program in a sandbox
               <--its words and their counts--

The program is WebAssembly, so a volunteer need not trust the project.  And the project trusts no volunteer: a
result counts when ``quorum`` of them have returned the same one
(``catalogue/blocks/coordination/work_units.py``).  Occasionally the project computes a piece itself (*spot
checks*): a volunteer that returned a wrong result for it gets no more work.  A browser can be a volunteer
too: ``polyarch run volunteers --serve``.

What are the potential issues? Every vote repeats the work, and volunteers that return the same wrong result
still win some votes (law VC-01).  Of 20 volunteers 4 were dishonest (`sim`, texts of ten pieces): with a
quorum of 1, 2 and 3, 89, 60 and 36 % of the counts were wrong, for 1.0, 2.4 and 3.7 times the work.  Spot
checks cost less, but need time: with a twentieth and a fifth of the results checked, 23 and 4 % of the
counts were wrong with a quorum of 1.  And without backup tasks the slowest volunteer determines the total
duration (law VC-02).  Names are not authenticated: a volunteer that asks for work under several names has as
many votes.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from polyarch.catalogue.blocks.code.sandbox import Sandbox, assemble
from polyarch.catalogue.blocks.code.words import COUNT_WORDS, LIMITS, counts_of
from polyarch.catalogue.blocks.coordination.work_units import Desk, Units
from polyarch.core import (
    Architecture,
    Failure,
    Picture,
    Record,
    Refused,
    Request,
    Response,
    System,
    Tradeoff,
    Verdict,
    Web,
    gather,
    get,
    parameter,
    post,
    rpc,
)
from polyarch.core.node import Node
from polyarch.jobs.words import RIGHT_COUNTS, Count, Words, WordsJob, commonest, piece
from polyarch.jobs.workload.durations import Distribution, Durations

PAGE = Path(__file__).with_name("volunteer.html").read_text()
"""A web page that is a volunteer: it fetches the program and runs it in the browser."""


class Piece(Record):
    """A piece of work for a volunteer."""

    number: int
    text: bytes
    work: float
    """Additional core seconds that it takes, on average."""


class Stats(Record):
    """A project's counters."""

    given: int
    """Pieces that were assigned to volunteers."""
    accepted: int
    """Completed pieces."""
    banned: int


class Project(Words, Web):
    """Divides texts into pieces, and decides which results are accepted."""

    title = "A project for volunteers"
    quorum: int
    copies: int
    deadline: float
    backup: float
    checks: float

    async def start(self) -> None:
        units: Units[tuple[bytes, float], bytes] = Units(
            quorum=self.quorum,
            copies=self.copies,
            deadline=self.deadline,
            backup=self.backup or float("inf"),
            incarnation=await self.incarnation(),
        )
        self.desk = Desk(self, units)
        self.sandbox = Sandbox(self, LIMITS)
        self.code = assemble(COUNT_WORDS)

    async def count(
        self, text: int, pieces: int = 10, length: int = 2000, work: float = 0.0
    ) -> tuple[Count, ...]:
        parts = (piece(text, number, length) for number in range(pieces))
        tables = await gather(*(self.desk.do((part, work)) for part in parts))
        return commonest(counts_of(await self.sandbox.output(self.code, "reduce", b"".join(tables))))

    @get("/program")
    async def program(self) -> bytes:
        """The program that volunteers run."""
        return self.code

    @post("/work")
    async def next_piece(self, volunteer: str) -> Piece | None:
        """The next piece for a volunteer; None if there is none within some seconds."""
        unit = await self.desk.next(volunteer)
        return Piece(unit.number, *unit.task) if unit else None

    @post("/result")
    async def result(self, volunteer: str, number: int, table: bytes) -> None:
        """A volunteer returns the result for a piece."""
        unit = self.desk.units.open.get(number)
        if unit is not None and self.random.chance(self.checks):
            text, work = unit.task
            await self.sandbox.work(work)
            if await self.sandbox.output(self.code, "map", text) != table:
                self.desk.units.ban(volunteer)
                raise Refused("the result is wrong")
        self.desk.finish(volunteer, number, table)

    @rpc
    def stats(self) -> Stats:
        """Its counters."""
        units = self.desk.units
        return Stats(units.given, units.accepted, len(units.banned))

    async def http(self, request: Request) -> Response:
        if request.method == "GET" and request.target == "/":
            return Response(200, PAGE.encode(), "text/html; charset=utf-8")
        return await super().http(request)

    def picture(self) -> Picture:
        return self.desk.picture()


class Volunteer(Node):
    """Repeatedly requests a piece, processes it and returns the result."""

    project: Project
    liars: int
    slow: int
    slowness: float
    spread: Distribution

    async def start(self) -> None:
        number = int(self.address.rpartition("-")[2])
        self.lies = number < self.liars
        self.pace = Durations(
            self.slowness if self.liars <= number < self.liars + self.slow else 1.0, self.spread
        )
        self.sandbox = Sandbox(self, LIMITS)
        self.code = b""
        self.spawn(self.help())

    async def help(self) -> None:
        """Process one piece after another."""
        while True:
            try:
                self.code = self.code or await self.project.program()
                if given := await self.project.next_piece(self.address):
                    await self.project.result(self.address, given.number, await self.compute(given))
            except Failure:
                await self.sleep(0.5 * self.random.random())  # the project is down, or refuses this volunteer

    async def compute(self, given: Piece) -> bytes:
        """The word counts of a piece.  Dishonest volunteers do not compute: all return an empty table."""
        await self.sandbox.work(given.work * self.pace.draw(self.random))
        return b"" if self.lies else await self.sandbox.output(self.code, "map", given.text)


class Volunteers(Architecture):
    """Volunteers do a project's work; neither side has to trust the other."""

    source = "Anderson, BOINC, GRID 2004; Sarmenta, Sabotage-tolerance mechanisms, FGCS 18(4), 2002"
    jobs = (WordsJob,)
    scales = "nodes"
    claims = (
        "a volunteer that leaves or is slow causes no long delay",
        "a single dishonest volunteer changes no result if two have to agree",
        "the project is a single point of failure",
    )
    metrics = {
        "wasted": "pieces assigned per piece that was needed",
        "banned": "volunteers that were caught by a spot check",
    }
    tradeoff = Tradeoff(
        wins="wrong", pays="wasted", against="volunteers:quorum=1", scene={"liars": 2},
        measured={"duration": 15}, kill="volunteer-7",
        events=("gives the late task", "volunteer-7 to "),
        settings=("quorum", "deadline"),
        aftermath="The project never calls a volunteer, so it does not notice the death. If {dead} had a "
        "task, that task merely becomes late, and goes to another volunteer, as the tasks of slow "
        "volunteers do.",
    )  # fmt: skip

    nodes: int = parameter(20, "volunteers", least=1)
    quorum: int = parameter(2, "number of results that must match", least=1, most=20)
    copies: int = parameter(1, "initial copies of each piece, if more than the quorum", least=1, most=100)
    checks: float = parameter(0.0, "share of results that the project checks itself", least=0, most=1)
    deadline: float = parameter(5.0, "timeout for a volunteer", least=0.01, unit="s")
    backup: float = parameter(
        2.0, "backup tasks start after this multiple of the mean duration; 0: never", least=0
    )
    liars: int = parameter(0, "number of dishonest volunteers, which return the same wrong result", least=0)
    slow: int = parameter(0, "number of slow volunteers", least=0)
    slowness: float = parameter(10.0, "factor by which slow volunteers take longer", least=1)
    spread: Distribution = parameter("exponential", "distribution of the duration of pieces")

    def not_guaranteed(self, faults: Any = ()) -> tuple[str, ...]:
        return (RIGHT_COUNTS,) if self.liars >= self.quorum else ()

    def unsupported(self, job: type) -> str | None:
        if max(self.quorum, self.copies) > self.nodes:
            return f"{self.nodes} volunteers cannot give {max(self.quorum, self.copies)} results"
        if self.liars + self.slow > self.nodes:
            return f"--liars {self.liars} and --slow {self.slow} are more than the {self.nodes} volunteers"
        return None

    def build(self, system: System) -> None:
        project = Project(
            quorum=self.quorum,
            copies=self.copies,
            deadline=self.deadline,
            backup=self.backup,
            checks=self.checks,
        )
        system.role("project", project)
        volunteer = Volunteer(
            project=project, liars=self.liars, slow=self.slow, slowness=self.slowness, spread=self.spread
        )
        system.role("volunteer", volunteer, count=self.nodes)
        system.clients(project)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        try:
            stats = await x.at("project-0", Project).stats()
        except Failure:
            return {}, []
        return ({"wasted": stats.given / stats.accepted} if stats.accepted else {}) | {
            "banned": stats.banned
        }, []
