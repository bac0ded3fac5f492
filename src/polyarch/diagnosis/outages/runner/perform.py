"""Performs plans on a system that also gets a steady load."""

from __future__ import annotations

import functools
import itertools
from typing import cast

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.journey import name_of, names_a_write
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.ways import EVENTS
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.plans import LoadPlan
from polyarch.diagnosis.outages.runner.caches import forget_refilled
from polyarch.diagnosis.outages.runner.events import event
from polyarch.diagnosis.outages.runner.holding import brief_fault, lasting_fault
from polyarch.diagnosis.outages.runner.learning import Learner
from polyarch.diagnosis.outages.runner.loads import Loads
from polyarch.diagnosis.outages.runner.schedules import scheduled_faults
from polyarch.diagnosis.outages.runner.steady import Action, SteadyLoad
from polyarch.diagnosis.outages.runner.visits import Visitor
from polyarch.diagnosis.outages.subject import awaited
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.requests.visits import Script, label

_CONTROL = 3.0
"""Seconds of load without any fault."""


class Runner:
    """Breaks whole parts, and observes the stores' totals around each load."""

    def __init__(self, load: SteadyLoad) -> None:
        self.load, self.trial = load, load.trial
        users = cast("Scripted", load.users)
        self.visitor = Visitor(load.stores, users, self.trial.question.seed, load.topology.replicas)
        self.learner = Learner(self.visitor, has_workers=bool(load.reach.indirect))
        self.loads = Loads(self.learner, lambda x: load.undisturbed(x, _CONTROL))
        self.limits: list[str] | None = None
        """Sentences about what could not be learned; None if there was nothing to learn."""

    def learn(self, *, wants_calls: bool) -> None:
        """Observe the visits without any fault.  ``wants_calls``: whether reads that write matter too."""
        users = self.load.users
        is_wanted = wants_calls and any(caller != CLIENT for caller, _ in self.load.system.links)
        if not isinstance(users, Scripted) or self.trial.question.runtime == "cluster":
            if is_wanted:
                self.limits = ["Faults at single calls work neither with --tests nor on a cluster."]
        elif is_wanted or any(map(names_a_write, users.scripts)):
            self.limits = []
            self.trial.phase("learning what each request changes")
            self.trial.perform(self._learn)

    async def _learn(self, x: Experimenter) -> None:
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
        try:
            await learner.run(x, scripts)
        except Unreadable as error:
            learner.failed |= {name_of(script.steps[-1].request): str(error) for script in scripts}
        await awaited(self.visitor.rest())

    def perform(self, plan: LoadPlan) -> Observation:
        """It begins and ends with a working system."""
        users = self.load.users
        self.trial.perform(self.loads.begin)
        first, aside = len(users.history), len(users.set_aside)
        outage = self.load.around(plan, action_of(plan))
        forget_refilled(self.load.stores, outage)
        history = [*users.history[first:], *users.set_aside[aside:]]
        return self.trial.perform(lambda x: self.loads.end(x, history, outage))


def action_of(plan: LoadPlan) -> Action:
    """What happens while the load runs."""
    if plan.schedule:
        return functools.partial(scheduled_faults, schedule=plan.schedule)
    if plan.way in EVENTS:
        return functools.partial(event, chosen=plan.chosen)
    if plan.longest_timeout:
        return functools.partial(lasting_fault, longest=plan.longest_timeout)
    return brief_fault
