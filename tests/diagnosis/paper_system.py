"""An application in a dictionary, on which the real engine, kinds and rewinding run without any process."""

import asyncio
import copy
import json
from collections import Counter
from unittest import mock

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.writes.breadth_first import BreadthFirst
from polyarch.diagnosis.checks.writes.check import WriteCheck
from polyarch.diagnosis.checks.writes.results import Results
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import OF_WRITES, Diagnosis
from polyarch.diagnosis.lab.journey_lab import JourneyLab
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.selection import writes_of
from polyarch.diagnosis.lab.journeys.shown import Journey, Shown, State
from polyarch.diagnosis.lab.lab import RequestLab
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.visits import answer_of
from polyarch.diagnosis.oracle.aims import LOST_REPLY, LOST_REQUEST, Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.own_systems.instruments.feeds.feed import Change


class PaperSystem:
    """``serve(system, path, fields)`` returns a status or a body.  Requests never really overlap."""

    def __init__(self, serve, **context):
        self.serve, self.rows, self.memory, self.states, self.now = serve, {}, {}, [], 0.0
        self.aims, self.calls, self.name, self.plans, self.restarts = {}, [], "", [], 0
        visitor = self.visitor = mock.AsyncMock(ended=[], left_down={}, services={"web-0": "web"})
        visitor.skipped = visitor.poll_interval = 0.0
        visitor.now, visitor.waits = lambda x: x.now, None
        visitor.context = Context(feeds=("db",), **context)
        visitor.subject.services, visitor.subject.system.front_service = {}, "web"
        visitor.changes.configure_mock(rewind=self._rewind, shared={}, brokers=())
        visitor.stopped.stranded = visitor.stopped_gap.return_value = ""
        self.journey = Journey(visitor)
        self.watcher = mock.Mock(
            visitor=visitor, journey=self.journey, exchange=self._exchange, state=self._state, unwatched=0
        )
        self.origin = Rewound(self.watcher)
        self.origin.stage.observe, self.origin.restart = self._observe, self._restart
        self.trial = mock.Mock(perform=lambda work: asyncio.run(work(self)), stopped=False)

    # -- for the application --

    def table(self, name):
        return [row for (table, _), row in self.rows.items() if table == name]

    def write(self, table, key=None, form=0, **cells):
        name = f"UPDATE {table}" if (table, key) in self.rows else f"INSERT INTO {table}"
        call = Call(self.name, "web", "db", name, 1 + Counter(t.call.name for t in self.calls)[name])
        way, at = self.aims.get(call), len(self.calls) / 1000
        self.calls.append(Timed(call, at, at, struck=bool(way), arrived=way != LOST_REQUEST, form=form))
        if way != LOST_REQUEST:
            self.rows[table, key or str(len(self.table(table)) + 1)] = cells
        if way in (LOST_REPLY, LOST_REQUEST):
            raise ConnectionError

    # -- for the test --

    def show(self, line, fields=None, **headers):
        body = json.dumps(fields).encode() if fields else b""
        shown = Shown(self.journey, "web", Request(*line.split(), body, headers), asyncio.run(self._state()))
        self.calls, before = [], dict(self.rows)
        shown.response = asyncio.run(self._exchange("web", shown.sent))
        status = shown.response.status
        answer = Answer("", "accepted" if status < 400 else "error", str(status), 1.0)
        shown.note(self._with_work(Observation(answers=(answer,), rewound=True), before))
        self.journey.add(shown)
        return shown

    def plan(self, *kinds, has_controls=False, **chosen):
        """Without controls, each write is known to do again what it did."""
        scope, writes = Scope(**{"quick": True, "races": True, **chosen}), writes_of(self.journey)
        self.visitor.subject.parts, self.visitor.subject.wait = ["web"], mock.Mock(return_value=[])
        lab = self.lab = JourneyLab.__new__(JourneyLab)
        invariants = mock.Mock(written=set(), states=[], findings=list)
        RequestLab.__init__(lab, VisitRunner(self.trial, self.origin), invariants)
        lab.playing, lab.hints, lab.workers = mock.Mock(watcher=self.watcher, problems=dict), [], []
        lab.origin, lab.journey, lab.ended, lab.rest = self.origin, self.journey, 0.0, lambda: None
        if has_controls:
            lab.prepare_controls(writes)
        else:
            lab.controls = mock.Mock(is_steady=mock.AsyncMock(return_value=True))
            for write in writes:
                write.learn([write.seen] * 2)
        self.engine, self.check = Engine(is_thorough=scope.is_thorough), WriteCheck(lab.runner, scope, kinds)
        self.breadth = BreadthFirst(self.check, writes)
        self.results = Results(lab, self.engine, self.breadth, writes)
        self.engine.plan(self.breadth.experiments())
        return self

    def run(self):
        self.engine.run(self.lab)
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

    spawn = staticmethod(asyncio.ensure_future)

    async def sleep(self, seconds):
        self.now += seconds

    async def _state(self):
        self.states.append(copy.deepcopy(self.rows))
        return State(len(self.states) - 1, 0)

    async def _rewind(self, mark):
        self.rows = copy.deepcopy(self.states[mark])
        return {}

    async def _restart(self, x):
        self.memory.clear()
        self.restarts += 1

    async def _exchange(self, service, request):
        self.now += 1
        try:
            answer = self.serve(self, request.target, {**request.headers, **json.loads(request.body or "{}")})
        except ConnectionError:
            answer = 500
        return (
            Response(answer) if isinstance(answer, int) else Response(200, json.dumps(answer or {}).encode())
        )

    async def _observe(self, x, plan, seen, steps, probes, patience):
        self.plans.append(plan)
        self.aims, self.calls, self.name, before = dict(plan.aims), [], steps[0][0].name, dict(self.rows)
        answers = [answer_of(step[0].name, await self.origin._send(x, *step)) for step in steps]
        has_hit, self.aims = sum(timed.struck for timed in self.calls) == len(plan.aims), {}
        return self._with_work(replace(seen, answers=tuple(answers), hit=has_hit), before)

    def _with_work(self, seen, before):
        changes = (
            Change(
                *(("db", table, "row") if key else ("web", table, "file")),
                key,
                old and json.dumps(old),
                None if row is None else json.dumps(row),
            )
            for table, key in {**self.rows, **before}
            if (old := before.get((table, key))) != (row := self.rows.get((table, key)))
        )
        return replace(seen, calls=tuple(self.calls), changes=tuple(changes))
