"""An application in a dictionary.  Only its sandbox is made of paper: the engine, the checks and the whole
copy are the real ones."""

import asyncio
import copy
import json
from collections import Counter, defaultdict
from types import SimpleNamespace

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.writes.breadth_first import BreadthFirst
from polyarch.diagnosis.checks.writes.check import WriteCheck
from polyarch.diagnosis.checks.writes.results import Results
from polyarch.diagnosis.copy.controls import Controls
from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.health import Health
from polyarch.diagnosis.copy.journey import Journey, Shown
from polyarch.diagnosis.copy.later_pages import with_later_pages
from polyarch.diagnosis.copy.observing.sqlite_calls import Holding
from polyarch.diagnosis.copy.recording.selection import writes_of
from polyarch.diagnosis.copy.restore import Restorer
from polyarch.diagnosis.copy.samples import Samples
from polyarch.diagnosis.copy.scenario import Trace
from polyarch.diagnosis.copy.send import Sender
from polyarch.diagnosis.copy.settle import Settler
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import OF_WRITES, Diagnosis
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.runtimes.links.call_faults import Hit


def returning(value=None):
    async def call(*_, **__):
        return value

    return call


class PaperObserver:
    """The rows and the calls of the application.  A held call strikes, but nothing overlaps it."""

    is_joining, joined, idle, ahead, now, active, refusals = False, -1e9, frozenset(), 0.0, 0.0, 0.0, ()
    look = release = rest = returning(False)
    stopped_gap = returning("")

    def __init__(self, context):
        self.context, self.services, self.endings = context, {"web-0": "web"}, []
        self.rows, self.states, self.read_rows = {}, [], {}
        self.faults, self.hits, self.messages = {}, [], []
        self.changes = SimpleNamespace(
            mark=self._mark,
            rewind=self._rewind,
            read=self.read,
            hasten=returning(),
            shared={},
            brokers=(),
            remarks=(),
        )
        self.sqlite = SimpleNamespace(has_missed=False, holding=Holding(), obstacles={})
        self.stopped = SimpleNamespace(stranded="")
        self.subject = SimpleNamespace(
            services=defaultdict(lambda: SimpleNamespace(what="")),
            parts=["web"],
            workers=[],
            programs={"web-0": SimpleNamespace(kill=returning(), restart=returning())},
            operations=None,
            local=SimpleNamespace(mark_stand_ins=returning(0), rewind_stand_ins=returning()),
            sandbox=SimpleNamespace(outside_hosts=returning([])),
            system=SimpleNamespace(front_service="web"),
            description=SimpleNamespace(old_tree=""),
            phase=lambda name: None,
            wait=lambda call: asyncio.run(call()),
        )

    async def watch(self, mark="", faults=(), **_):
        self.faults, self.hits, self.messages = dict(faults), [], []

    def calls(self, request=""):
        return tuple(replace(timed, call=replace(timed.call, request=request)) for timed in self.messages)

    async def completed(self, seen):
        return replace(
            seen, calls=self.calls(seen.answers[0].request), changes=(*seen.changes, *await self.read())
        )

    async def read(self):
        before, self.read_rows = self.read_rows, copy.deepcopy(self.rows)
        return [
            Change(
                *(("db", table, "row") if key else ("web", table, "file")),
                key,
                old and json.dumps(old),
                None if row is None else json.dumps(row),
            )
            for table, key in {**self.rows, **before}
            if (old := before.get((table, key))) != (row := self.rows.get((table, key)))
        ]

    def _mark(self):
        self.states.append(copy.deepcopy(self.rows))
        return len(self.states) - 1

    async def _rewind(self, mark):
        self.rows, self.read_rows = (copy.deepcopy(self.states[mark]) for _ in range(2))
        return {}


class PaperSettler(Settler):
    """Nothing happens after an answer, so a wait only moves the time."""

    async def wait(self, silence=float("inf"), *, at_most=None, until=lambda: False, wake=(), **_):
        await asyncio.gather(*wake)
        if not until():
            self.observer.now += min(silence, at_most or silence) + 1e-6


class PaperSystem:
    """``serve(system, path, fields)`` returns a status or a body."""

    def __init__(self, serve, **context):
        self.serve, self.memory, self.scenarios, self.restarts = serve, {}, [], 0
        self.observer = PaperObserver(Context(feeds=("db",), **context))
        self.journey = Journey(self.observer)
        instances = self.instances = SimpleNamespace(
            running=["web-0"], processes=["web-0"], client=self, numbered=lambda _: ["web-0"],
            steer=returning(), clean=returning(), kill=self._kill, start_serving=self._start,
        )  # fmt: skip
        self.copy = Copy.__new__(Copy)
        settler = PaperSettler(self.observer)
        sender = Sender(settler, instances)
        self._perform, sender.perform = sender.perform, self._note_and_perform
        clock = SimpleNamespace(has_travelled=False, set_date=returning())
        health = Health(Restorer(sender, clock, 0))
        parts = {
            "subject": self.observer.subject,
            "observer": self.observer,
            "settler": settler,
            "sender": sender,
            "health": health,
            "restorer": health.restorer,
            "instances": instances,
            "samples": Samples(health, returning()),
            "journey": self.journey,
            "recorder": SimpleNamespace(unwatched=0),
            "playing": SimpleNamespace(problems=dict),
            "invariants": SimpleNamespace(
                stores=SimpleNamespace(ignored=()), look=lambda _: None, findings=list
            ),
        }
        vars(self.copy).update(parts, ended=0.0, experiments=0, doing="", is_interrupted=False, starting=0.0)
        self.copy.rest = lambda: None

    # -- for the application --

    @property
    def rows(self):
        return self.observer.rows

    @rows.setter
    def rows(self, rows):
        self.observer.rows = rows

    @property
    def now(self):
        return self.observer.now

    @now.setter
    def now(self, seconds):
        self.observer.now = seconds

    @property
    def aims(self):
        """The faults of the present scenario."""
        return self.scenarios[-1].aims if self.observer.faults else ()

    @property
    def calls(self):
        return self.observer.messages

    def go_on(self, later):
        return asyncio.run(with_later_pages(self.copy.sender, Trace(Observation()), later))

    def table(self, name):
        return [row for (table, _), row in self.rows.items() if table == name]

    def write(self, table, key=None, form=0, **cells):
        observer = self.observer
        name = f"UPDATE {table}" if (table, key) in self.rows else f"INSERT INTO {table}"
        call = Call("", "web", "db", name, 1 + Counter(timed.call.name for timed in observer.messages)[name])
        point = next((one for one in observer.faults if one == call.point(reply=one.reply)), None)
        is_dropped, at = observer.faults.get(point) == "drop", len(observer.messages) / 1000
        has_arrived = not is_dropped or point.reply
        observer.messages.append(Timed(call, at, at, struck=bool(point), arrived=has_arrived, form=form))
        if point:
            observer.hits.append(Hit(point, "web-0", 0, waiting=False))
        if has_arrived:
            self.rows[table, key or str(len(self.table(table)) + 1)] = cells
        if is_dropped:
            raise ConnectionError

    # -- for the test --

    def show(self, line, fields=None, **headers):
        body = json.dumps(fields).encode() if fields else b""
        before = asyncio.run(self.copy.restorer.snapshot())
        shown = Shown(self.journey, "web", Request(*line.split(), body, headers), before)
        asyncio.run(self.observer.watch())
        shown.response = asyncio.run(self.exchange("web", shown.sent))
        status = shown.response.status
        answer = Answer("", "accepted" if status < 400 else "error", str(status), 1.0)
        shown.note(asyncio.run(self.observer.completed(Observation(answers=(answer,), rewound=True))))
        self.journey.add(shown)
        return shown

    def plan(self, *kinds, has_controls=False, **chosen):
        """Without controls, each write is known to do again what it did."""
        scope, writes = Scope(**{"quick": True, "races": True, **chosen}), writes_of(self.journey)
        self.copy.writes = writes
        if has_controls:
            self.copy.controls = Controls(self.copy.health, writes)
        else:
            self.copy.controls = SimpleNamespace(is_steady=returning(True))
            for write in writes:
                write.learn([write.seen] * 2)
        self.engine, self.check = (
            Engine(is_thorough=scope.is_thorough),
            WriteCheck(self.journey, scope, kinds),
        )
        self.breadth = BreadthFirst(self.check, writes)
        self.results = Results(self.copy, self.engine, self.breadth, writes)
        self.engine.plan(self.breadth.experiments())
        return self

    def run(self):
        self.engine.run(self.copy)
        return self

    def test(self, *kinds, **chosen):
        return self.plan(*kinds, **chosen).run()

    @property
    def record(self):
        part = self.results.part()
        findings, calls = tuple(part.findings), self.results._calls([part])
        return Diagnosis(system="", front="", requests=(), parts=(), run=None, findings=findings, calls=calls)

    def row(self, request):
        """Its cells for race, twice, partial and lost."""
        return " ".join(self.record.verdict(request, kind) for kind in OF_WRITES)

    # -- in place of the sandbox --

    async def exchange(self, service, request):
        self.observer.now += 1
        try:
            answer = self.serve(self, request.target, {**request.headers, **json.loads(request.body or "{}")})
        except ConnectionError:
            answer = 500
        return (
            Response(answer) if isinstance(answer, int) else Response(200, json.dumps(answer or {}).encode())
        )

    async def _kill(self, processes):
        if [*processes]:
            self.instances.running = []

    async def _start(self, processes):
        self.instances.running = [*processes]
        self.memory.clear()
        self.restarts += 1

    async def _note_and_perform(self, scenario, **options):
        self.scenarios.append(scenario)
        return await self._perform(scenario, **options)
