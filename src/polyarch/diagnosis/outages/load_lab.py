"""A copy of a system under a steady load, in which whole parts can be broken."""

from __future__ import annotations

import dataclasses
from typing import cast

from polyarch.diagnosis.copy.durations import BRIEF
from polyarch.diagnosis.copy.invariants import Invariants
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.scenario import Step
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.outages.plans import LoadPlan
from polyarch.diagnosis.outages.runner.audits import Auditor
from polyarch.diagnosis.outages.runner.perform import Runner


@dataclasses.dataclass(frozen=True)
class Break(Step[Observed]):
    """Break a whole part under the load."""

    is_new_work = False  # a finding that may be chance must be repeated
    plan: LoadPlan


@dataclasses.dataclass(frozen=True)
class Audit(Step[None]):
    """Look for the confirmed writes after an outage."""

    is_new_work = False
    seen: Observed


class LoadLab:
    """Nothing is rewound in it, since the audits must find all that the load has written."""

    def __init__(self, runner: Runner, invariants: Invariants, auditor: Auditor) -> None:
        self.invariants, self.doing = invariants, ""
        self.runner, self.auditor = runner, auditor

    @property
    def obstacle(self) -> str:
        return "" if self.runner.load.usual else "no request works any more"

    def perform[T](self, step: Step[T]) -> T:
        """Take one step."""
        if isinstance(step, Audit):
            self.auditor.look_for_work(step.seen)
            return cast("T", None)
        assert isinstance(step, Break)
        seen = self.runner.perform(step.plan).outage
        self.auditor.check_machines()
        return cast("T", seen)

    def rest(self) -> None:
        """Its experiments add nothing to the system."""

    def wait(self, why: str) -> None:
        """Let the system run on for a moment."""
        self.runner.trial.phase(why)
        self.runner.visitor.subject.wait(lambda: pause(BRIEF))
