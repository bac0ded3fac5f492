"""Turns a plan into an observation."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import Learner, Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes.links.protocols.names import may_write

_RARE_TIMER = 6.0
"""Seconds for which the idle system is watched after a write of an unknown caller.  Many poll every five."""


class VisitRunner:
    """Performs the experiments with single requests on one copy of a system."""

    def __init__(self, trial: Trial, origin: Rewound) -> None:
        self.trial, self.origin, self.visitor = trial, origin, origin.visitor
        self.in_vain: set[object] = set()
        """What was waited for without success, and gets less patience from then on."""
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

    def learn_more(self, request: Request, odd: Observation) -> None:
        """Watch the idle system once more, if a rare timer may have been missed."""
        writers = {timed.call.caller for timed in odd.calls if may_write(timed.call.name)}
        if writers - {call.caller for call in request.calls} and not self._has_rested:
            self._has_rested = True
            self.guarded(lambda x: Learner(self.visitor, has_workers=False).idle(x, _RARE_TIMER))

    def perform(
        self, plan: Plan, patience: Patience = no_patience, sequel: Sequel = no_sequel
    ) -> Observation:
        """It begins and ends with a working system."""
        self.performed += bool(plan.aims)
        return self.trial.perform(lambda x: self.origin.observe(x, plan, patience, sequel))
