"""What an experiment can ask of the lab.  ``seen = yield from Observe(plan)`` takes a step.

These steps are about single requests.  Those in ``instances/`` act on the programs."""

from __future__ import annotations

import dataclasses
from collections.abc import Generator, Sequence
from typing import Any, ClassVar, Generic, TypeAlias, TypeVar

from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel, no_patience, no_sequel
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.pages import PageDifference, Readings
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual

T = TypeVar("T")


class Step(Generic[T]):
    """An order, whose result has the type ``T``."""

    is_new_work: ClassVar[bool] = True
    """Whether it must not begin after the time limit.  Other steps complete what has been observed."""

    def __iter__(self) -> Generator[Step[Any], T, T]:
        return (yield self)


Steps: TypeAlias = Generator[Step[Any], Any, T]


@dataclasses.dataclass(frozen=True)
class Control(Step[bool]):
    """Make sure that a write of the journey does its work again after a rewind, and say whether it does."""

    write: Shown
    may_restart: bool = False
    """Whether the programs may be restarted for it, and the journey be replayed."""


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
class ComparePages(Step[list[PageDifference] | None]):
    """Give the differences from the nearest of these undisturbed plans, or None if they are unknown."""

    is_new_work = False
    references: Sequence[Plan]
    later: Sequence[Request]
    """The first steps with which ``seen`` has gone on."""
    seen: Observation


@dataclasses.dataclass(frozen=True)
class ReadAround(Step[Readings | None]):
    """Read a page before a write, after it, and after a restart.  None if that cannot be done."""

    write: Shown
    page: Shown


@dataclasses.dataclass(frozen=True)
class SendAfterClosing(Step[int | None]):
    """Close the idle connections on the link of a call, and send a step.  Gives its status if it fails."""

    step: Shown
    call: Call


@dataclasses.dataclass(frozen=True)
class CheckInvariants(Step[None]):
    """Evaluate the user's invariants in the state that the latest plan has left."""

    is_new_work = False
    premise: Finding


@dataclasses.dataclass(frozen=True)
class LearnMore(Step[None]):
    """Before an odd result counts: a rare timer may have been missed."""

    is_new_work = False
    request: Request
    seen: Observation


@dataclasses.dataclass(frozen=True)
class WaitedInVain(Step[None]):
    """Give something less patience from now on."""

    is_new_work = False
    awaited: object


@dataclasses.dataclass(frozen=True)
class Suspects(Step[list[Plan]]):
    """Make sure that a request still works after its faults.  Gives those that may have wedged the system."""

    request: Request
