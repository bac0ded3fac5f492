"""Turns a plan into an observation."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import cast

from polyarch.core.control import Experimenter
from polyarch.diagnosis.load.users import Scripted
from polyarch.diagnosis.observation import Observation
from polyarch.diagnosis.runner.at_calls import SingleVisits
from polyarch.diagnosis.runner.caches import forget_refilled
from polyarch.diagnosis.runner.events import event
from polyarch.diagnosis.runner.holding import brief_fault, lasting_fault
from polyarch.diagnosis.runner.learning import Learner
from polyarch.diagnosis.runner.loads import Loads
from polyarch.diagnosis.runner.plans import LoadPlan, Plan
from polyarch.diagnosis.runner.schedules import scheduled_faults
from polyarch.diagnosis.runner.steady import Action, SteadyLoad
from polyarch.diagnosis.runner.visits import Visitor
from polyarch.diagnosis.ways import EVENTS

_CONTROL = 3.0
"""Seconds of load without any fault."""


class Runner:
    """Performs all experiments on one copy of a system."""

    def __init__(self, load: SteadyLoad) -> None:
        self.load, self.trial, replicas = load, load.trial, load.topology.replicas
        self.visitor = Visitor(load.stores, cast("Scripted", load.users), self.trial.question.seed, replicas)
        self.learner = Learner(self.visitor, has_workers=bool(load.reach.indirect))
        self.visits = SingleVisits(self.visitor)
        self.loads = Loads(self.learner, lambda x: load.undisturbed(x, _CONTROL))
        self.is_disturbed = False
        """Whether a load has run since the latest single visit."""

    def perform(
        self, plan: Plan | LoadPlan, patience: Callable[[Observation], float] = lambda _: 0.0
    ) -> Observation:
        """It begins and ends with a working system.  ``patience``: the seconds of silence that single visits
        deserve, given their observation so far."""
        if isinstance(plan, Plan):
            return self.trial.perform(lambda x: self._single(x, plan, patience))
        users, self.is_disturbed = self.load.users, True
        self.trial.perform(self.loads.begin)
        first, aside = len(users.history), len(users.set_aside)
        outage = self.load.around(plan, action_of(plan))
        forget_refilled(self.load.stores, outage)
        history = [*users.history[first:], *users.set_aside[aside:]]
        return self.trial.perform(lambda x: self.loads.end(x, history, outage))

    async def _single(
        self, x: Experimenter, plan: Plan, patience: Callable[[Observation], float]
    ) -> Observation:
        """A balancer remembers a fault at one call too, so the next load must know of it."""
        try:
            return await self.visits.observe(x, plan, patience)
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
