"""Turns a plan into an observation."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Awaitable, Callable, Sequence
from typing import cast

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import Learner, Request, name_of, names_a_write
from polyarch.diagnosis.lab.runner.origins import Fresh, Origin
from polyarch.diagnosis.lab.runner.plans import LoadPlan, Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import SAMPLES
from polyarch.diagnosis.oracle.ways import EVENTS
from polyarch.diagnosis.outages.runner.caches import forget_refilled
from polyarch.diagnosis.outages.runner.events import event
from polyarch.diagnosis.outages.runner.holding import brief_fault, lasting_fault
from polyarch.diagnosis.outages.runner.loads import Loads
from polyarch.diagnosis.outages.runner.schedules import scheduled_faults
from polyarch.diagnosis.outages.runner.steady import Action, SteadyLoad
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.sandbox.messages import CLIENT
from polyarch.own_systems.workload.visits import Script, label
from polyarch.runtimes.links.call_names import may_write

_CONTROL = 3.0
"""Seconds of load without any fault."""
_RARE_TIMER = 6.0
"""Seconds for which the idle system is watched after a write of an unknown caller.  Many poll every five."""


class VisitRunner:
    """Performs the experiments with single visits on one copy of a system."""

    obstacle = ""
    """Why there can be none."""
    has_calls = has_writes = True

    def __init__(
        self, trial: Trial, origin: Origin, learner: Learner, scripts: Sequence[Script] = ()
    ) -> None:
        self.trial, self.origin, self.visitor = trial, origin, origin.visitor
        self.learner, self.scripts = learner, scripts
        self.reached = {*self.visitor.subject.parts}
        """The services that requests may reach."""
        self.is_disturbed = False
        """Whether a load has run since the latest single visit."""
        self.performed = 0
        """The number of plans with a fault or a race."""
        self.announce: Callable[[Finding], None] = lambda _: None
        """Is told of each finding when it is confirmed."""
        self.limits: list[str] = []
        """Sentences about what could not be done between the experiments."""
        self._has_rested = False

    def guarded(self, work: Callable[[Experimenter], Awaitable[object]]) -> None:
        """Do something between two experiments."""

        async def run(x: Experimenter) -> None:
            try:
                await work(x)
            except Unreadable as error:
                self.limits.append(f"{error}.")
            await awaited(self.visitor.rest())

        self.trial.perform(run)

    async def learn(self, x: Experimenter) -> None:
        """Observe the visits without any fault."""
        try:
            await self.learner.run(x, self.scripts)
        except Unreadable as error:
            self.learner.failed |= {name_of(one.steps[-1].request): str(error) for one in self.scripts}

    def learn_more(self, request: Request, odd: Observation) -> None:
        """A value may have been steady by chance, and a rare timer may have been missed."""
        if len(request.samples) == SAMPLES and not request.route.is_rewound:
            self.guarded(lambda x: self.learner.visits(x, request.route))
        writers = {timed.call.caller for timed in odd.calls if may_write(timed.call.name)}
        if writers - {call.caller for call in request.calls} and not self._has_rested:
            self._has_rested = True
            self.guarded(lambda x: self.learner.idle(x, _RARE_TIMER))

    def perform(
        self, plan: Plan, patience: Patience = no_patience, sequel: Sequel = no_sequel
    ) -> Observation:
        """It begins and ends with a working system."""
        self.performed += bool(plan.aims)
        return self.trial.perform(lambda x: self._single(x, plan, patience, sequel))

    async def _single(self, x: Experimenter, plan: Plan, patience: Patience, sequel: Sequel) -> Observation:
        return await self.origin.observe(x, plan, patience, sequel)

    def resume(self, requests: Sequence[Request]) -> None:
        """Wait until their visits work, after experiments of another kind."""

        async def wait(x: Experimenter) -> None:
            await awaited(self.visitor.find_stores())
            for route, request in {request.route: request for request in requests}.items():
                route.works = route.works and await self.origin.recoverer.works(x, request)

        self.is_disturbed = False
        self.guarded(wait)

    def review(self, results: Sequence[Result]) -> None:
        """Withdraw the findings whose missing work has arrived since."""
        changes = self.visitor.changes
        doubted = [result for result in results if result.outcome in ("lost", "partial")]

        async def look(x: Experimenter) -> None:
            await awaited(changes.read())
            await awaited(changes.close())
            for result in doubted:
                later = (change for mark in result.seen.marks for change in changes.later.get(mark, ()))
                result.seen = replace(result.seen, later=tuple(later))
                if result.found == 0 and await self.origin.is_found_late(x, result.seen):
                    result.doubt = "its work went on much later"

        if doubted and not self.trial.stopped:
            self.guarded(look)

    def abandon(self, request: Request) -> None:
        """Stop using a visit that keeps failing."""
        request.route.works, self.is_disturbed = False, True
        self.trial.perform(self.give_up)

    async def give_up(self, x: Experimenter) -> None:
        """Keep later faults from being blamed for the requests that fail already."""


class Runner(VisitRunner):
    """Also performs those under a load."""

    def __init__(self, load: SteadyLoad) -> None:
        trial, users = load.trial, cast("Scripted", load.users)
        visitor = Visitor(load.stores, users, trial.question.seed, load.topology.replicas)
        super().__init__(trial, Fresh(visitor), Learner(visitor, has_workers=bool(load.reach.indirect)))
        self.load, self.reached = load, {*load.reach.services}
        self.loads = Loads(self.learner, lambda x: load.undisturbed(x, _CONTROL))
        self.has_calls = any(caller != CLIENT for caller, _ in load.system.links)
        if not isinstance(users, Scripted) or trial.question.runtime == "cluster":
            self.obstacle = "Faults at single calls work neither with --traffic nor on a cluster."
        else:
            self.has_writes = any(map(names_a_write, users.scripts))

    async def learn(self, x: Experimenter) -> None:
        learner, system, scripts = self.learner, self.load.system, list[Script]()
        for script in self.visitor.users.scripts:
            steps = tuple(itertools.takewhile(lambda s: label(s.request) not in system.never, script.steps))
            if any(label(step.request) in self.load.usual for step in steps):
                scripts.append(replace(script, steps=steps))
            for step in script.steps:
                if (
                    names_a_write(replace(script, steps=(step,)))
                    and label(step.request) not in self.load.usual
                ):
                    learner.failed[name_of(step.request)] = "it never succeeds"
        self.scripts = scripts
        await super().learn(x)

    async def give_up(self, x: Experimenter) -> None:
        load, users = self.load, self.visitor.users
        made = [done for script in users.scripts * 2 for done in await users.visit(x, script)]
        working = {done.name for done in made if done.outcome == "ok"}
        load.usual = {kind: took for kind, took in load.usual.items() if kind in working}

    def perform(
        self, plan: Plan | LoadPlan, patience: Patience = no_patience, sequel: Sequel = no_sequel
    ) -> Observation:
        if isinstance(plan, Plan):
            return super().perform(plan, patience, sequel)
        users, self.is_disturbed = self.load.users, True
        self.trial.perform(self.loads.begin)
        first, aside = len(users.history), len(users.set_aside)
        outage = self.load.around(plan, action_of(plan))
        forget_refilled(self.load.stores, outage)
        history = [*users.history[first:], *users.set_aside[aside:]]
        return self.trial.perform(lambda x: self.loads.end(x, history, outage))

    async def _single(self, x: Experimenter, plan: Plan, patience: Patience, sequel: Sequel) -> Observation:
        """A balancer remembers a fault at one call too, so the next load must know of it."""
        try:
            return await self.origin.observe(x, plan, patience, sequel)
        finally:
            for name in (name for aim in plan.aims for name in (aim.call.caller, aim.call.callee)):
                self.load.repaired |= dict.fromkeys(self.load.topology.twins(name), x.now)


def action_of(plan: LoadPlan) -> Action:
    """What happens while the load runs."""
    if plan.schedule:
        return functools.partial(scheduled_faults, schedule=plan.schedule)
    if plan.way in EVENTS:
        return functools.partial(event, chosen=plan.chosen)
    if plan.longest_timeout:
        return functools.partial(lasting_fault, longest=plan.longest_timeout)
    return brief_fault
