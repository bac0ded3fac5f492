"""What an experiment can ask of the engine.  All other steps go to the system."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import NoStart, Scenario, Step, Steps, Unreadable
from polyarch.diagnosis.engine.experiment import Experiment
from polyarch.diagnosis.engine.ledger import Entry
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.runtimes.component import ComponentError

T = TypeVar("T")
OBSTACLES = Unreadable, NoStart, ComponentError
"""A step may raise these in its experiment.  Unless that catches them, it ends without a verdict."""


@dataclasses.dataclass(frozen=True)
class Confirm(Step[Finding | None]):
    """Repeat a scenario whose result was wrong.  What ``judge`` finds in the repetition is reported."""

    scenario: Scenario
    judge: Callable[[Observation], Steps[Finding | None]]
    otherwise: Sequence[Gap]
    """What stays open if it finds nothing."""
    references: Sequence[Scenario] = ()
    """The undisturbed scenarios with which the later pages are compared."""
    later: Sequence[Request] | None = None
    """The steps with which the journey goes on, if ``judge`` compares their pages itself."""


class Booking(Step[T]):
    """A step that only changes the ledger or the queue."""


@dataclasses.dataclass(frozen=True)
class Report(Booking[None]):
    """Keep a finding that has been seen twice, or that cannot be repeated."""

    finding: Finding


@dataclasses.dataclass(frozen=True)
class Doubt(Booking[None]):
    """Keep cells of the table of writes from being ``ok``."""

    gaps: Sequence[Gap]


@dataclasses.dataclass(frozen=True)
class Withhold(Booking[None]):
    """Keep all cells of this experiment from passing."""

    reason: str
    """A clause."""


@dataclasses.dataclass(frozen=True)
class Require(Booking[None]):
    """Make the verdict ``if`` in place of ``yes``."""

    condition: str
    """A clause that follows the word "if"."""
    shared: Sequence[str] = ()
    """The volumes that instances must share, if it is about those."""


@dataclasses.dataclass(frozen=True)
class Remark(Booking[None]):
    """Tell the user of a limit."""

    sentence: str


@dataclasses.dataclass(frozen=True)
class Schedule(Booking[None]):
    """Add experiments to the queue.  Each replaces the one with its key, unless that has ended."""

    experiments: Sequence[Experiment]


@dataclasses.dataclass(frozen=True)
class Perform(Booking[Entry]):
    """Run another experiment now, in the present state."""

    experiment: Experiment


def intercepted(steps: Steps[T], replacement: Callable[[Step[Any]], Steps[object]]) -> Steps[T]:
    """The same steps, of which each is taken by other steps."""
    try:
        step = next(steps)
        while True:
            try:
                result = yield from replacement(step)
            except OBSTACLES as obstacle:
                step = steps.throw(obstacle)
            else:
                step = steps.send(result)
    except StopIteration as end:
        value: T = end.value
        return value
