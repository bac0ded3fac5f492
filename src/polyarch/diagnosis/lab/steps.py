"""What a kind of experiment can ask of the loop.  ``seen = yield from Observe(plan)`` takes a step."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Generator, Sequence
from typing import Any, Generic, TypeAlias, TypeVar

from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.oracle.checkers.pages import PageDifference
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual

T = TypeVar("T")


class Step(Generic[T]):
    """An order to the loop, whose result has the type ``T``."""

    def __iter__(self) -> Generator[Step[Any], T, T]:
        return (yield self)


Steps: TypeAlias = Generator[Step[Any], Any, T]


@dataclasses.dataclass(frozen=True)
class Observe(Step[Observation]):
    """Perform a plan."""

    plan: Plan
    patience: Patience = no_patience
    sequel: Sequel = no_sequel


@dataclasses.dataclass(frozen=True)
class Reference(Step[Usual | None]):
    """Give what an undisturbed plan does, or None if it cannot be observed.  All kinds share its samples."""

    plan: Plan
    samples: int
    """At least so many."""
    sequel: Sequel = no_sequel


@dataclasses.dataclass(frozen=True)
class Confirm(Step[Finding | None]):
    """Repeat a plan whose result was wrong.  What ``judge`` finds in the repetition is reported."""

    plan: Plan
    judge: Callable[[Observation], Steps[Finding | None]]
    otherwise: Sequence[Gap]
    """What stays open if it finds nothing."""
    patience: Patience = no_patience
    references: Sequence[Plan] = ()
    """The undisturbed plans with which the later pages are compared."""
    later: Sequence[Request] | None = None
    """The steps with which the journey goes on, if ``judge`` compares their pages itself."""


@dataclasses.dataclass(frozen=True)
class ComparePages(Step[list[PageDifference] | None]):
    """Give the differences from the nearest of these undisturbed plans, or None if they are unknown."""

    references: Sequence[Plan]
    later: Sequence[Request]
    """The first steps with which ``seen`` has gone on."""
    seen: Observation


@dataclasses.dataclass(frozen=True)
class Doubt(Step[None]):
    """Withhold ``ok``."""

    gaps: Sequence[Gap]


@dataclasses.dataclass(frozen=True)
class Note(Step[None]):
    """Keep a value for ``Notes.of``."""

    value: object


@dataclasses.dataclass(frozen=True)
class CheckInvariants(Step[None]):
    """Evaluate the user's invariants in the state that the latest plan has left."""

    premise: Finding
    number: int = 0


@dataclasses.dataclass(frozen=True)
class LearnMore(Step[None]):
    """Before an odd result counts: a value may have been steady by chance, or a rare timer was missed."""

    request: Request
    seen: Observation


@dataclasses.dataclass(frozen=True)
class WaitedInVain(Step[None]):
    """Give something less patience from now on."""

    awaited: object


@dataclasses.dataclass(frozen=True)
class Suspects(Step[list[Plan]]):
    """Make sure that a request still works after its faults.  Gives those that may have wedged the system."""

    request: Request


@dataclasses.dataclass(frozen=True)
class Abandon(Step[None]):
    """Give up a visit that an experiment has broken for good.  Its finding cannot be repeated."""

    request: Request
    finding: Finding | None
