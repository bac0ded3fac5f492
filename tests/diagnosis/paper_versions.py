"""Performs the steps of ``--since`` on two versions of an application, each of which is one function."""

import copy
import json
from collections import Counter
from types import SimpleNamespace
from urllib.parse import parse_qsl

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.architectures.rows import unjudged
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.checks.upgrades import order, stages
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.checks.upgrades.tasks import Installation
from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.copy.journey import Journey, Shown, Snapshot
from polyarch.diagnosis.copy.observing.visible import page_of
from polyarch.diagnosis.copy.scenario import Column, Inventory
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.passages import Moment, Passage
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD
from polyarch.own_systems.sandbox.versions.migration import Task

CONTEXT = Context(products={"web": "", "worker": "", "db": "PostgreSQL", "cache": "Redis"}, feeds=("db",))


class Version(SimpleNamespace):
    """``handle`` gets a request with ``rows``, ``cache``, ``jobs``, ``memory`` and ``fields``, and returns a
    status, JSON or HTML.  ``tasks`` get the rows.  ``work`` gets them and a job, which may wait."""

    def __init__(self, handle, *, tasks=(), work=None, start=lambda rows, others: None, timer=None):
        super().__init__(handle=handle, tasks={task.__name__: task for task in tasks}, work=work, start=start)
        self.timer = timer or (lambda rows, locks: None)


class Copy:
    """Rows are dictionaries by key.  The one under ``schema`` has the columns."""

    def __init__(self, versions):
        self.versions, self.states, self.logs = versions, [], {}
        self.rows, self.cache, self.jobs, self.stock = {}, {}, [], {}
        self.memory = {process: {} for process in ("web-0", *(["worker-0"] if versions[0].work else []))}
        for task in versions[0].tasks.values():
            task(self.rows)

    def state(self):
        self.states.append(copy.deepcopy((self.rows, self.cache, self.jobs)))
        return Snapshot(len(self.states) - 1, 0)

    def perform(self, step):
        match step:
            case steps.Restart(state, (instance,)):
                every = [f"{name.partition('-')[0]}-{instance}" for name in self.memory]
                self.perform(steps.Deploy(state, every, every))
            case steps.Deploy(state, processes, anew):
                self.memory = {p: kept for p, kept in self.memory.items() if p in processes and p not in anew}
                if state:
                    self.perform(steps.Restore(state))
                for process in (name for name in processes if name not in self.memory):
                    if cause := self.versions[int(process[-1])].start(self.rows, [*self.memory]):
                        raise steps.NoStart(process[:-2], cause)
                    self.memory[process] = {}
            case steps.Restore(state):
                self.rows, self.cache, self.jobs = copy.deepcopy(self.states[state.stores])
            case steps.Send():
                return self.send(step)
            case steps.Advance():
                before, locks = copy.deepcopy(self.rows), set()
                for process in self.memory:
                    self.versions[int(process[-1])].timer(self.rows, locks)
                call = Timed(Call("", "web", "db", "INSERT INTO fees"), 0, 0)
                return Passage([Moment(60, (call,), changes(before, self.rows))])
            case steps.Mark():
                return self.state()
            case steps.TakeStock():
                columns = frozenset(Column("rows", name, "") for name in self.rows.get("schema", ()))
                counts = Counter(key.split()[0] for key in self.rows if key != "schema")
                before, self.stock = self.stock, copy.deepcopy(self.rows)
                return Inventory(columns, (), counts, changes(before, self.rows))
            case steps.RunTask(task, instance):
                before = copy.deepcopy(self.rows)
                error = self.versions[instance].tasks[task.service](self.rows)
                return steps.Ran(error or "", changes(before, self.rows))
            case steps.Relieve(outcome, processes):
                before = copy.deepcopy(self.rows)
                self.work(processes)
                seen = replace(outcome.seen, changes=(*outcome.seen.changes, *changes(before, self.rows)))
                return outcome._replace(seen=seen)
            case steps.ReadLogs():
                logs, self.logs = self.logs, {}
                return logs
            case steps.Locate():
                return ()

    def work(self, processes):
        for process in (name for name in processes if name.startswith("worker")):
            for job in [*self.jobs]:
                try:
                    if self.versions[int(process[-1])].work(self.rows, job) == "waits":
                        continue
                except Exception as error:
                    self.logs[process] = f"{type(error).__name__}: {error}"
                self.jobs.remove(job)

    def send(self, order):
        step, before, rows = order.request, self.state(), copy.deepcopy(self.rows)
        process = f"web-{order.instance}"
        sent = order.message or step.sent
        request = SimpleNamespace(
            line=f"{sent.method} {sent.target}",
            fields=json.loads(sent.body) if b"{" in sent.body else dict(parse_qsl(sent.body.decode())),
            rows=self.rows, cache=self.cache, jobs=self.jobs, memory=self.memory[process], calls=[],
            refusals=[], gap="",
        )  # fmt: skip
        cache = dict(self.cache)
        try:
            result = self.versions[order.instance].handle(request)
        except Exception as error:
            result, self.logs[process] = 500, f"{type(error).__name__}: {error}"
        status, body = (result, {}) if isinstance(result, int) else (200, result or {})
        response = Response(status, json.dumps(body).encode(), "application/json")
        calls = [
            Timed(Call(step.name, "web", "cache" if "page" in name else "db", name), 0, 0)
            for name in request.calls
        ]
        if isinstance(body, str):
            response = Response(status, body.encode(), "text/html")
        if cache != self.cache:
            calls.append(Timed(Call(step.name, "web", "cache", "SET page"), 0, 0))
        if self.jobs:
            calls.append(Timed(Call(step.name, "worker", "db", "INSERT INTO rows"), 2, 2))
            self.work(self.memory)
        outcome = "accepted" if step.accepts(response) else "error"
        seen = Observation(
            answers=(Answer(step.name, outcome, str(status), 1.0),), calls=tuple(calls),
            changes=changes(rows, self.rows), rewound=True, gap=request.gap,
        )  # fmt: skip
        page = replace(page_of(step.name, "", response), is_accepted=outcome == "accepted")
        refusals = tuple((Call(step.name, "web", "db", "SELECT"), text) for text in request.refusals)
        return steps.Outcome(step, before, step.sent, response, page, seen, refusals)


def changes(before, after):
    def text(rows, key):
        return json.dumps(rows[key]) if key in rows else None

    keys = sorted(key for key in {*before, *after} - {"schema"} if before.get(key) != after.get(key))
    return tuple(
        Change("db", key.split()[0], "row", key, text(before, key), text(after, key)) for key in keys
    )


def upgrade(old, new, *lines, named=None, builders=(), unseen=()):
    """The rows of the table by stage, and the findings."""
    first, journey = Copy([new, new]), Journey(SimpleNamespace(context=CONTEXT, ahead=0.0))
    for line in lines:
        method, target, *body = line.split(" ", 2)
        kind = "x-www-form-urlencoded" if "=" in line else "json"
        sent = Request(method, target, "".join(body).encode(), {"content-type": f"application/{kind}"})
        step = Shown(journey, "web", sent, first.state())
        step.response = first.send(steps.Send(step)).response
        first.perform(steps.Restore(step.before))
        step.note(first.send(steps.Send(step)).seen)
        journey.add(step)
    start, programs = journey.shown[0].before, ["web", *(["worker"] if new.work else [])]
    unchanged = Unchanged(context=CONTEXT, steps=journey.shown, start=start, end=first.state())
    known = Versions(
        new=unchanged, programs={OLD: programs, NEW: programs}, workers={"worker"}, start=start, full=start,
        fresh_schema=first.perform(steps.TakeStock()).columns,
    )  # fmt: skip
    tasks, engine = [*map(Task, new.tasks)], Engine()
    added = [task for task in tasks if task.service not in old.tasks]
    installation = Installation(tasks, named, [*map(Task, builders)], [*map(Task, unseen)], added)

    def has_ended(experiment, lab=None):
        if lab is None:
            lab = Copy([old, new, new])
            known.start = lab.state()
        lab.obstacle, lab.doing, lab.rest = "", "", lambda: None
        engine.plan([experiment])
        engine.run(lab)
        return engine.ledger.by_key[experiment.key].conclusion is not None

    ledger = engine.ledger
    has_worked = has_ended(order.new_version_alone(known, installation), first) and has_ended(
        order.with_the_rows(known)
    )
    if has_worked and not ledger.findings_in(stages.MIGRATION):
        has_ended(order.without_the_rows(known, ledger))
    gaps = [*unjudged(known.new)] if known.new.runs else []
    return SimpleNamespace(rows=stages.rows_of(ledger, gaps), findings=stages.distinct_findings(ledger))
