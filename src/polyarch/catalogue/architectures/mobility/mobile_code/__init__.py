"""Move the data to the code, or the code to the data: four ways to query many sites.

Fuggetta, Picco and Vigna, "Understanding code mobility", IEEE TSE 24(5), 1998; van Steen and Tanenbaum, 4th
ed., section 3.5.  The *home* knows how to find the best offer, and each site has records:

    client-server       home  --record 1, 2, …?-->  each site        the records move to the code
    remote-evaluation   home  --the code-->         each site        which runs it there
    code-on-demand      home  --do F!-->            each site  --F?-->  home     which caches F
    mobile-agent        home  --the code-->  site 0  --with its answers-->  site 1  --> …  -->  home

An agent can move *weakly*: its code and its answers travel, and it starts again at each site.  Or *strongly*:
it moves in the middle of its loop, with its memory and its call stack. The program is WebAssembly
(``survey.wat``), and a site runs it in a sandbox (``catalogue/blocks/code/sandbox.py``).

When is moving the code cheaper? What are the challenges of code mobility? A program of C bytes with an answer
of r bytes replaces Q requests of I bytes and their records of R bytes: it is cheaper from Q = (C + r) / (I +
R) on (law CM-01), which is 10 records for a program of 10 KB.  For ten sites with 50 records, requests moved
550 KB and took 51 ms over links of 1 ms; the code moved 102 KB and took 3.4 ms; an agent moved 121 KB, only
22 of them over its home's link, and took 21 ms; with its call stack it moved 2 KB more.  An agent visits one
site after another, and is lost with the first one that fails.  And a site has to run unknown code: an endless
program occupies it until its instruction limit is reached (``--hostile``, ``--instructions``).
"""

from __future__ import annotations

from itertools import cycle
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.catalogue.architectures.mobility.mobile_code.hostile import HOSTILE
from polyarch.catalogue.blocks.code.sandbox import MB, Image, Limits, Ran, Sandbox, assemble, padded
from polyarch.core import (
    Architecture,
    Failure,
    Future,
    Node,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Verdict,
    Web,
    answers,
    gather,
    parameter,
    rpc,
)
from polyarch.core.bulk import digest
from polyarch.core.retry import retry
from polyarch.jobs.survey import Offer, SurveyJob, Surveys, price_and_grade, records_of

Paradigm = Literal["client-server", "remote-evaluation", "code-on-demand", "mobile-agent"]
Mobility = Literal["weak", "strong"]

PROGRAMS = {
    "weak": Path(__file__).with_name("survey.wat").read_text(),
    "strong": Path(__file__).with_name("survey.moving.wat").read_text(),
}
"""The program as written, and as processed by ``make programs`` so that it can move while it runs."""


class Halted(Refused, code="program-halted"):
    """The program violated the site's rules, or was invalid."""


class Question(Record, array_like=True):
    """The query for a site's records."""

    grade: int
    records: int
    size: int
    """Size of a record in bytes."""
    answer: int
    """Size of an answer in bytes: the number of the best record, and the beginning of that record."""

    @property
    def packed(self) -> bytes:
        """The query in the program's input format."""
        return self.grade.to_bytes(4, "little") + self.answer.to_bytes(4, "little")


class Agent(Record):
    """A travelling program."""

    number: int
    """Identifies the agent at its home."""
    code: bytes
    question: Question
    ahead: tuple[str, ...]
    """The remaining sites; then it returns home."""
    found: bytes = b""
    """Its answers so far, if it moves weakly."""
    image: Image | None = None
    """Its memory and its call stack, if it moves strongly."""
    stranded: str = ""
    """Why it returns early."""

    @property
    def weight(self) -> int:
        """Bytes to transfer."""
        return len(self.code) + len(self.found) + (self.image.weight if self.image else 0)


class Site(Node):
    """Has records, which others can read one by one, or process with programs that run here."""

    timeout = 10.0
    home: str
    limits: Limits

    async def start(self) -> None:
        self.sandbox = Sandbox(self, self.limits)
        self.programs: dict[bytes, bytes] = {}
        """The programs that it has fetched, by digest."""
        self.moved = 0

    @rpc
    async def record(self, number: int, question: Question, headers: bytes) -> bytes:
        """Read a record."""
        return self.records(question)[number]

    @rpc
    async def evaluate(self, code: bytes, question: Question) -> bytes:
        """Run a program that was sent with the query, and return its answer."""
        return checked(await self.sandbox.run(code, "visit", question.packed, self.records(question))).output

    @rpc
    async def perform(self, program: bytes, question: Question, headers: bytes) -> bytes:
        """Run the program with this digest, and fetch it first if necessary."""
        if program not in self.programs:
            code = await self.at(self.home, Home).program(program)
            if digest(code) != program:
                raise Refused("the program does not match its digest")
            self.programs[program] = code
        return await self.evaluate(self.programs[program], question)

    @rpc
    async def arrive(self, agent: Agent) -> None:
        """An agent arrives, and will move on by itself."""
        self.spawn(self.host(agent))

    async def host(self, agent: Agent) -> None:
        """Run an agent, and send it on."""
        question, sandbox = agent.question, self.sandbox
        records = self.records(question)
        try:
            if agent.image is None:
                ran = checked(await sandbox.run(agent.code, "visit", question.packed, records))
                agent = msgspec.structs.replace(agent, found=agent.found + ran.output)
            else:
                ran = checked(await sandbox.run(agent.code, "tour", b"", records, agent.image, True))
                agent = msgspec.structs.replace(agent, image=ran.image)
            if agent.ahead:
                await send_on(self, agent)
                self.moved += agent.weight
                return
        except Failure as failure:  # a survey changes nothing, so this is a refusal
            agent = msgspec.structs.replace(agent, stranded=f"{self.address}: {failure}")
        await retry(self, lambda: self.at(self.home, Home).welcome(agent), Timeout, until=self.now + 5.0)

    def records(self, question: Question) -> tuple[bytes, ...]:
        """This site's records."""
        return records_of(self.address, question.records, question.size)

    @rpc
    def weight_sent(self) -> int:
        """Bytes of agents that it has sent to other sites."""
        return self.moved


def checked(ran: Ran) -> Ran:
    """The result of a program, if it obeyed the rules; ``Halted`` otherwise."""
    if ran.stopped:
        raise Halted(ran.stopped)
    return ran


async def send_on(node: Node, agent: Agent) -> None:
    """Send an agent to its next site, and retry without an answer.  If two copies continue, its home accepts
    the first that returns."""
    there, *ahead = agent.ahead
    leaving = msgspec.structs.replace(agent, ahead=tuple(ahead))
    await retry(
        node, lambda: node.at(there, Site, timeout=1.0).arrive(leaving), Timeout, until=node.now + 5.0
    )


class Moved(Record):
    """The traffic on the home's link."""

    surveys: int
    """Number of surveys answered."""
    bytes: int


class Home(Surveys, Web):
    """Queries the sites for the best offer."""

    title = "Surveys"
    paradigm: Paradigm
    mobility: Mobility
    places: tuple[str, ...]
    """The sites."""
    code: int
    request: int
    answer: int
    limits: Limits

    async def start(self) -> None:
        self.surveys = self.moved = 0
        self.sandbox = Sandbox(self, self.limits)
        self.away: dict[int, Future[Agent]] = {}
        """Agents that are travelling, by number."""
        self.survey = padded(assemble(PROGRAMS[self.mobility]), self.code)
        self.headers = bytes(self.request)

    async def sites(self) -> tuple[str, ...]:
        return self.places

    async def cheapest(self, grade: int, records: int = 50, size: int = 1000) -> tuple[Offer, ...]:
        question = Question(grade, records, size, self.answer)
        if self.paradigm == "mobile-agent":
            found = await self.send_agent(question)
        else:
            ask = {
                "client-server": self.ask_for_records,
                "remote-evaluation": self.send_code,
                "code-on-demand": self.name_code,
            }[self.paradigm]
            found = await gather(*(ask(site, question) for site in self.places))
        self.surveys += 1
        return tuple(self.offer(site, answer) for site, answer in zip(self.places, found))

    def offer(self, site: str, answer: bytes) -> Offer:
        """Decode an answer."""
        number = int.from_bytes(answer[:4], "little", signed=True)
        return Offer(site, number, price_and_grade(answer[4:])[0] if number >= 0 else 0)

    async def ask_for_records(self, site: str, question: Question) -> bytes:
        """Client-server: read one record after another, and remember the best."""
        best, price = b"\xff\xff\xff\xff", 1 << 32
        for number in range(question.records):
            record = await self.at(site, Site).record(number, question, self.headers)
            self.moved += self.request + len(record)
            there, grade = price_and_grade(record)
            if grade >= question.grade and there < price:
                best, price = number.to_bytes(4, "little") + record, there
        return best

    async def send_code(self, site: str, question: Question) -> bytes:
        """Remote evaluation."""
        answer = await self.at(site, Site).evaluate(self.survey, question)
        self.moved += len(self.survey) + len(answer)
        return answer

    async def name_code(self, site: str, question: Question) -> bytes:
        """Code on demand."""
        answer = await self.at(site, Site).perform(digest(self.survey), question, self.headers)
        self.moved += self.request + len(answer)
        return answer

    @rpc
    async def program(self, wanted: bytes) -> bytes:
        """The program with this digest."""
        if wanted != digest(self.survey):
            raise Refused("no such program")
        self.moved += len(self.survey)
        return self.survey

    async def send_agent(self, question: Question) -> list[bytes]:
        """Mobile agent: one agent for all sites."""
        agent = Agent(self.random.bits64() >> 1, self.survey, question, self.places)
        if self.mobility == "strong":
            ran = checked(await self.sandbox.run(agent.code, "tour", question.packed))
            agent = msgspec.structs.replace(agent, image=ran.image)
        returned = self.away[agent.number] = self.future()
        try:
            await send_on(self, agent)
            self.moved += agent.weight
            agent = await returned.within(self.timeout or 10.0)
        finally:
            del self.away[agent.number]
        self.moved += agent.weight
        if agent.stranded:
            raise Refused(agent.stranded)
        found = agent.found
        if agent.image is not None:
            found = checked(await self.sandbox.run(agent.code, "tour", image=agent.image)).output
        return [found[at : at + self.answer] for at in range(0, len(found), self.answer)]

    @rpc
    async def welcome(self, agent: Agent) -> None:
        """An agent has returned."""
        if agent.number in self.away:
            self.away[agent.number].set(agent)

    @rpc
    def traffic(self) -> Moved:
        """The traffic that it has sent and received."""
        return Moved(self.surveys, self.moved)


class Attempts(Record):
    """The outcomes of its programs."""

    halted: int
    done: int


class Intruder(Node):
    """Sends hostile programs, one after another, to random sites."""

    sites: tuple[str, ...]
    rate: float

    async def start(self) -> None:
        self.halted = self.done = 0
        self.programs = cycle([assemble(text) for text in HOSTILE.values()])
        self.every(1 / self.rate, self.attack)

    async def attack(self) -> None:
        """Send the next program."""
        site = self.at(self.random.choice(self.sites), Site)
        try:
            await site.evaluate(next(self.programs), Question(0, 0, 8, 12))
            self.done += 1
        except Halted:
            self.halted += 1
        except Failure:
            pass  # the site is down or overloaded

    @rpc
    def attempts(self) -> Attempts:
        """The outcomes so far."""
        return Attempts(self.halted, self.done)


class MobileCode(Architecture):
    """Query many sites for their best offer: by requests, or by a program that moves to them."""

    source = "Fuggetta, Picco and Vigna, Understanding code mobility, IEEE TSE 24(5), 1998"
    jobs = (SurveyJob,)
    scales = "sites"
    claims = (
        "a foreign program can access only what the site offers",
        "a survey is complete, or fails",
    )
    metrics = {
        "payload": "bytes of questions, records, code and answers for each survey",
        "home_payload": "the part of them that crossed the home's link",
        "intruders_halted": "hostile programs that the sites stopped",
        "intruders_done": "hostile programs that ended by themselves",
    }
    tradeoff = Tradeoff(
        wins="payload", unmeasured="makes each site run foreign code",
        against="mobile_code:paradigm=client-server", kill="site-3",
        events=("notices that site-3 is gone", "failed"), service="stops",
        variants={
            "paradigm client-server": "the home fetches the records from each site",
            "paradigm remote-evaluation": "the home sends the code to each site, which runs it",
            "paradigm code-on-demand": "each site fetches the code from the home, and runs it",
            "paradigm mobile-agent": "the code travels from site to site with its answers",
        },
        aftermath="A survey must visit every site, so all surveys fail while {dead} is down. The program "
        "does not return a partial result.",
    )  # fmt: skip

    paradigm: Paradigm = parameter("remote-evaluation", "what moves")
    mobility: Mobility = parameter(
        "weak", "how agents move: they restart at each site, or continue in the middle of a loop"
    )
    sites: int = parameter(10, "sites", least=1, most=100)
    code: int = parameter(10_000, "program size, padded if necessary", least=0, most=MB // 4, unit="bytes")
    request: int = parameter(100, "size of a request to a site", least=0, most=MB, unit="bytes")
    answer: int = parameter(200, "size of a program's answer for one site", least=12, most=1000, unit="bytes")
    instructions: int = parameter(100, "resource limit for a program at each site", least=1, unit="millions")
    hostile: float = parameter(0.0, "hostile programs that arrive per second", least=0, most=1000)

    def unsupported(self, job: type) -> str | None:
        if self.mobility == "strong" and self.paradigm != "mobile-agent":
            return "only agents move while they run: --mobility strong needs --paradigm mobile-agent"
        return None

    def build(self, system: System) -> None:
        limits = Limits(self.instructions * 10**6)
        site = Site(home="home-0", limits=limits)
        system.role("site", site, count=self.sites)
        places = system.addresses(site)
        home = Home(
            paradigm=self.paradigm, mobility=self.mobility, places=places, limits=limits,
            code=self.code, request=self.request, answer=self.answer,
        )  # fmt: skip
        system.role("home", home)
        if self.hostile:
            system.role("intruder", Intruder(sites=places, rate=self.hostile))
        system.clients(home)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        try:
            home = await x.at("home-0", Home).traffic()
        except Failure:
            return {}, []
        between = await answers(*(x.at(f"site-{i}", Site).weight_sent() for i in range(self.sites)))
        found: dict[str, Any] = {}
        if home.surveys:
            found["payload"] = (home.bytes + sum(between)) / home.surveys
            found["home_payload"] = home.bytes / home.surveys
        if self.hostile:
            attempts = await x.at("intruder-0", Intruder).attempts()
            found |= {"intruders_halted": attempts.halted, "intruders_done": attempts.done}
        return found, []
