"""Performs the steps of ``--as`` on an application that is one function."""

import copy
import json
from types import SimpleNamespace
from unittest import mock

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.architectures import plays, rows
from polyarch.diagnosis.checks.architectures.crossing import Crossed
from polyarch.diagnosis.checks.architectures.kinds import replicas
from polyarch.diagnosis.checks.architectures.move import all_moves
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.copy.journey import Journey, Shown, Snapshot
from polyarch.diagnosis.copy.observing.visible import page_of
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.passages import Moment, Passage
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes

CONTEXT = Context(products={"web": "", "db": "PostgreSQL"}, feeds=("db",))


class PaperMoves:
    """``handle`` gets a request with ``rows``, ``mounted``, ``memory``, ``files`` and ``headers``.  It
    returns a status or a text, and may fill ``out`` and ``cookies``.  ``job`` and ``timer`` give rows."""

    gap = obstacle = doing = ""
    unmoved = ()
    crossed = Crossed(0, (), ())

    def __init__(self, handle, *lines, job=lambda rows: [], timer=lambda instance: []):
        self.handle, self.job, self.timer = handle, job, timer
        self.rows, self.mounted, self.states, self.tokens = [], {}, [], {}
        self.memory, self.files = {0: {}}, [{}, {}]
        journey, jar = Journey(SimpleNamespace(context=CONTEXT, ahead=0.0)), {}
        for line in lines:
            step = Shown(journey, "web", Request(*line.split(), b"", dict(jar)), self.state())
            outcome = self.send(steps.Send(step, is_aside=True))
            step.response = outcome.response
            step.note(replace(outcome.seen, answers=(self.answer(step, step.response),)))
            journey.add(step)
            jar |= dict(zip(["cookie"], step.response.cookies))
        self.known = Unchanged(
            context=CONTEXT, steps=journey.shown, start=journey.shown[0].before, end=self.state(),
            programs=["web"], servers=["web"], mounts={"/app": True, "/data": False},
            idle=self.perform(steps.Advance()),
        )  # fmt: skip
        Engine().follow(self, plays.learn(self.known))

    def verdict(self, name, *, includes=False):
        def race_across(*_):
            yield from ()
            return self.crossed

        with mock.patch.object(replicas, "race_across", race_across):
            return verdict_of(name, self.known, self, includes=includes)

    def rest(self):
        pass

    def state(self):
        self.states.append(copy.deepcopy((self.rows, self.mounted)))
        return Snapshot(len(self.states) - 1, 0, dict(self.tokens))

    def perform(self, step):
        match step:
            case steps.Restart(state, instances, keeps_files):
                self.memory = {instance: {} for instance in instances}
                self.files = [self.files[0] if keeps_files else {}, {}]
                self.perform(steps.Restore(state))
            case steps.Restore(state, ""):
                self.rows, self.mounted = copy.deepcopy(self.states[state.stores])
                self.tokens = dict(state.tokens)
            case steps.Restore(_, folder):
                self.mounted = {path: text for path, text in self.mounted.items() if folder not in path}
            case steps.Send():
                return self.send(step)
            case steps.NewFiles():
                return []
            case steps.OwnFiles():
                return [*self.files[0]]
            case steps.Advance(frozen=frozen):
                new = [] if frozen else [row for instance in self.memory for row in self.timer(instance)]
                return Passage([Moment(60, (), inserted(new))], self.unmoved)
            case steps.Skew():
                return not self.unmoved
            case steps.StartAnew():
                return self.together

    def answer(self, step, response):
        return Answer(step.name, "accepted" if step.accepts(response) else "error", str(response.status), 1.0)

    def send(self, order):
        step, before, count, paths = order.request, self.state(), len(self.rows), {*self.mounted}
        sent = with_substitutes(step.sent, self.tokens)
        sent = sent if order.headers is None else replace(sent, headers=order.headers)
        request = SimpleNamespace(
            line=f"{sent.method} {sent.target}",
            headers=sent.headers,
            instance=order.instance,
            rows=self.rows,
            mounted=self.mounted,
            memory=self.memory[order.instance],
            files=self.files[order.instance],
            everywhere=self.memory.values(),
            out={"cache-control": "no-store"},
            cookies=[],
        )
        result = self.handle(request)
        status, body = (result, "") if isinstance(result, int) else (200, result or "done")
        response = Response(status, body.encode(), "text/html", request.out, tuple(request.cookies))
        late = [] if order.frozen else self.job(self.rows) * (len(self.memory) if order.faults else 1)
        self.rows += late
        calls = (
            Timed(Call(step.name, "web", "db", "INSERT INTO rows", n), 2, 2) for n, _ in enumerate(late, 1)
        )
        files = (Change("web", path, "file", after='"x"') for path in self.mounted.keys() - paths)
        seen = Observation(
            answers=(self.answer(step, response),), calls=tuple(calls), rewound=True, gap=self.gap,
            changes=(*inserted(self.rows[count:]), *files),
        )  # fmt: skip
        if not order.is_aside:
            self.tokens |= substitutes(step.response, response)
        page = replace(page_of(step.name, "", response), is_accepted=seen.answers[0].accepted)
        return steps.Outcome(step, before, sent, response, page, seen)


def verdict_of(name, known, lab, *, includes=False):
    move, engine = all_moves()[name], Engine()
    move = move if includes else move._replace(includes="")
    engine.plan(rows.experiments_for([move], known))
    engine.run(lab)
    return SimpleNamespace(
        record=rows.row_of(move, engine.ledger), findings=rows.findings_of(move, engine.ledger)
    )


def inserted(rows):
    return tuple(
        Change("db", "rows", "row", f"k{n}", None, json.dumps({"text": r})) for n, r in enumerate(rows)
    )
