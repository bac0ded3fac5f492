"""Performs plans on a system that also gets a steady load."""

from __future__ import annotations

import functools
import itertools
from typing import cast

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.runner.learning import Learner, name_of, names_a_write
from polyarch.diagnosis.lab.runner.origins import Fresh
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import LoadPlan, Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.ways import EVENTS
from polyarch.diagnosis.outages.runner.caches import forget_refilled
from polyarch.diagnosis.outages.runner.events import event
from polyarch.diagnosis.outages.runner.holding import brief_fault, lasting_fault
from polyarch.diagnosis.outages.runner.loads import Loads
from polyarch.diagnosis.outages.runner.schedules import scheduled_faults
from polyarch.diagnosis.outages.runner.steady import Action, SteadyLoad
from polyarch.own_systems.sandbox.messages import CLIENT
from polyarch.own_systems.workload.visits import Script, label

_CONTROL = 3.0
"""Seconds of load without any fault."""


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
