"""The released classes that break whole parts, as plans for ``diagnosis.runner.perform``."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from polyarch.diagnosis.outages import Observed
from polyarch.diagnosis.runner.caches import forget_refilled
from polyarch.diagnosis.runner.events import applies, can_happen
from polyarch.diagnosis.runner.perform import action_of
from polyarch.diagnosis.runner.plans import Fault, LoadPlan
from polyarch.diagnosis.runner.schedules import suspect
from polyarch.diagnosis.runner.steady import SteadyLoad
from polyarch.diagnosis.scope import Scope
from polyarch.diagnosis.series import Experiment, Series
from polyarch.diagnosis.stores import Stores
from polyarch.moved.adapters.proof import Prover

__all__ = ["Breaker", "Observed"]


class Breaker(SteadyLoad):
    """Breaks the parts of a system whose normal behaviour is known."""

    schedule: Sequence[Fault] = ()
    chosen: Collection[str] = ()
    longest = 0.0

    def __init__(self, prover: Prover, stores: Stores) -> None:
        super().__init__(prover.trial, prover.users, prover.control.usual, stores)
        self.prover = prover

    def broken(self, part: str, way: str) -> Observed:
        """Break a process of a service."""
        plan = LoadPlan(part, way, self.schedule, self.longest, self.chosen)
        return self.around(plan, action_of(plan))

    def peers(self, part: str) -> list[str]:
        """See ``Topology.peers``."""
        return self.topology.peers(part)


class Scheduler(Breaker):
    """Causes the faults of its ``schedule``."""

    def suspect(self, faults: Sequence[Fault]) -> Fault:
        """The fault that is most likely to lose data."""
        return suspect(self, faults)


class Holder(Breaker):
    """Awaits the callers' timeouts."""

    def __init__(self, prover: Prover, stores: Stores, longest: float) -> None:
        super().__init__(prover, stores)
        self.longest, self.callers, self.twins = longest, self.topology.callers, self.topology.twins


class Operator(Holder):
    """Also causes events."""

    @classmethod
    def of(cls, load: SteadyLoad, scope: Scope, prover: Prover) -> Operator:
        """One that shares the state of a running diagnosis."""
        operator = cls.__new__(cls)
        operator.__dict__ = vars(load)
        operator.longest, operator.chosen, operator.prover = scope.longest_timeout, scope.parts, prover
        operator.callers, operator.twins = load.topology.callers, load.topology.twins
        return operator

    def applies(self, part: str, way: str, *, named: bool) -> bool:
        """Whether an event can happen to a part."""
        return applies(self, part, way, self.chosen, named=named)

    def can(self, way: str) -> bool:
        """Whether it can happen in this run at all."""
        return can_happen(self, way)


class Caches(Series):
    """Withdraws the loss of keys that requests have brought back."""

    def __init__(self, stores: Stores, observed: Sequence[Observed]) -> None:
        self.stores, self.observed, self.reviewed = stores, observed, 0

    def after(self, experiment: Experiment) -> None:
        self.review()

    def review(self) -> None:
        """Look at the losses of the latest experiments."""
        for seen in self.observed[self.reviewed :]:
            forget_refilled(self.stores, seen)
        self.reviewed = len(self.observed)
