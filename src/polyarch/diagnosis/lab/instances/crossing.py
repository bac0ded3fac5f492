"""Sends the two requests of a race to two instances."""

from __future__ import annotations

from polyarch.core import Done, Operation
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.instances.instances import Instances
from polyarch.diagnosis.lab.instances.steps import FIRST, SECOND
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.observation import Observation


class Crossing(Rewound):
    """The second request of a plan goes to the second instance, in the serial orders too."""

    def __init__(self, watcher: Watcher, instances: Instances) -> None:
        super().__init__(watcher)
        self.instances, self.second, self._sent = instances, SECOND, 0

    async def attempt(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        self._sent = 0
        await awaited(self.instances.steer(FIRST))
        return await super().attempt(x, plan, patience)

    async def _send(self, x: Experimenter, request: Request, operation: Operation) -> Done:
        self._sent += 1
        await awaited(self.instances.steer(self.second if self._sent == 2 else FIRST))
        return await super()._send(x, request, operation)
