"""The steps that deploy versions of the programs, and that migrate their stores."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from polyarch.diagnosis.findings.record import Location
from polyarch.diagnosis.lab.instances.steps import Outcome
from polyarch.diagnosis.lab.journeys.shown import State
from polyarch.diagnosis.lab.runner.changes import Inventory
from polyarch.diagnosis.lab.runner.plans import Patience
from polyarch.diagnosis.lab.steps import Step
from polyarch.diagnosis.oracle.aims import Call
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.sandbox.versions.migration import Task


@dataclass(frozen=True)
class Deploy(Step[None]):
    """Let just these instances of the programs run.  Those that do already keep their connections."""

    state: State | None
    """None leaves the stores as they are."""
    processes: Collection[str]
    anew: Collection[str] = ()
    """Those that start again even if they run."""


@dataclass(frozen=True)
class Mark(Step[State]):
    """Name the present state."""


@dataclass(frozen=True)
class TakeStock(Step[Inventory]):
    """List the columns, files and rows.  The stores are opened again, since their schema may have changed."""

    begins_a_journal: bool = False
    """Whether the next inventory has all changes since this one."""


class Ran(NamedTuple):
    """The end of a task."""

    error: str
    changes: Sequence[Change]


@dataclass(frozen=True)
class RunTask(Step[Ran]):
    """Run a task in an instance of its service."""

    task: Task
    instance: int


@dataclass(frozen=True)
class Relieve(Step[Outcome]):
    """Start further workers for a while, which may do what the latest step has left waiting."""

    outcome: Outcome
    processes: Collection[str]
    patience: Patience


@dataclass(frozen=True)
class ReadLogs(Step[Mapping[str, str]]):
    """By process, what the programs have logged since the last time."""


@dataclass(frozen=True)
class Locate(Step[tuple[Location, ...]]):
    """Find the lines of a failure: in the log of its process, or else by holding the step at a call."""

    outcome: Outcome
    instance: int
    process: str
    log: str
    call: Call | None
