"""Performs the steps of experiments, on one copy of a system."""

from __future__ import annotations

import asyncio
from typing import Any, TypeVar, cast

from polyarch.diagnosis.lab import steps
from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.journeys.idle_connections import send_after_closing
from polyarch.diagnosis.lab.journeys.memories import read_around
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import Plan
from polyarch.diagnosis.lab.runner.references import References
from polyarch.diagnosis.lab.runner.sqlite_holds import SqliteHolds
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.oracle.aims import AT_A_CALL
from polyarch.experiment.trial.trial import Trial

T = TypeVar("T")
_MOMENT = 0.05
"""Seconds for which the system runs on while its copy has nothing to do."""


class Lab:
    """One running copy.  A subclass has the steps of a journey, or those of a load."""

    def __init__(self, trial: Trial, visitor: Visitor, invariants: Invariants) -> None:
        self.trial, self.visitor, self.subject = trial, visitor, visitor.subject
        self.invariants = invariants
        self.doing = "the unchanged system"
        """What the user is told that the steps are for."""

    @property
    def obstacle(self) -> str:
        """Why this copy can make no further experiment; empty if it can."""
        return self.visitor.stopped.stranded

    def perform(self, step: steps.Step[T]) -> T:
        """Take one step."""
        return cast("T", self._result_of(step))

    def _result_of(self, step: steps.Step[Any]) -> object:
        raise TypeError(f"{type(self).__name__} cannot perform {step}")

    def rest(self) -> None:
        """Remove what an experiment has added to the system."""

    def wait(self, why: str) -> None:
        """Let the system run on for a moment."""
        self.trial.phase(why)
        self.subject.wait(lambda: asyncio.sleep(_MOMENT))


class RequestLab(Lab):
    """Performs the steps about single requests."""

    def __init__(self, runner: VisitRunner, invariants: Invariants) -> None:
        super().__init__(runner.trial, runner.visitor, invariants)
        self.use(runner)

    def use(self, runner: VisitRunner) -> None:
        """Send further plans in another way.  The undisturbed runs so far say nothing about those."""
        self.runner, self.references = runner, References(runner, self.invariants)
        self._sqlite = SqliteHolds(runner, self.references.usual, self.invariants.excuse)

    def _result_of(self, step: steps.Step[Any]) -> object:
        runner = self.runner
        match step:
            case steps.Observe(plan, patience, sequel):
                self.trial.phase(_phase(plan))
                return (self._sqlite if plan.aims else self.references).perform(plan, patience, sequel)
            case steps.Reference(plan, samples, sequel):
                return self.references.usual(plan, samples, sequel)
            case steps.ComparePages(plans, later, seen):
                return self.references.page_differences(plans, later, seen)
            case steps.ReadAround(write, page):
                self.trial.phase(f"reading {page.name} after {write.name}")
                return self.trial.perform(lambda x: read_around(x, runner.origin, write, page))
            case steps.SendAfterClosing(shown, call):
                self.trial.phase(f"closing the idle connections to {call.callee}")
                return self.trial.perform(lambda x: send_after_closing(x, runner.origin, shown, call))
            case steps.CheckInvariants(premise):
                self.invariants.look(premise)
            case steps.LearnMore(request, seen):
                runner.learn_more(request, seen)
            case steps.WaitedInVain(awaited):
                runner.in_vain.add(awaited)
            case steps.Suspects(request):
                return self.trial.perform(lambda x: runner.origin.suspects(x, request))
            case _:
                return super()._result_of(step)
        return None


def _phase(plan: Plan) -> str:
    names = " and ".join(sent.request.name for sent in plan.sent[:2])
    if not plan.aims:
        return f"sending {names}"
    aim = plan.aims[0]
    return f"{aim.label} at {aim.call}" if aim.way in AT_A_CALL else f"{names} in a race"
