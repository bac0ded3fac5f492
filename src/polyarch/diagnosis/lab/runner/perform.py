"""Turns a plan into an observation."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import Learner, Request, name_of
from polyarch.diagnosis.lab.runner.origins import Origin
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import SAMPLES
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.workload.visits import Script
from polyarch.runtimes.links.call_names import may_write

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
        self.writes: Sequence[Request] = ()
        """The requests that are tested."""
        self.is_disturbed = False
        """Whether a load has run since the latest single visit."""
        self.performed = 0
        """The number of plans with a fault or a race."""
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

    def resume(self) -> None:
        """Wait until the visits that write work, after experiments of another kind."""

        async def wait(x: Experimenter) -> None:
            await awaited(self.visitor.find_stores())
            for route, request in {request.route: request for request in self.writes}.items():
                route.works = route.works and await self.origin.recoverer.works(x, request)

        self.is_disturbed = False
        self.guarded(wait)

    def abandon(self, request: Request) -> None:
        """Stop using a visit that keeps failing."""
        request.route.works, self.is_disturbed = False, True
        self.trial.perform(self.give_up)

    async def give_up(self, x: Experimenter) -> None:
        """Keep later faults from being blamed for the requests that fail already."""
