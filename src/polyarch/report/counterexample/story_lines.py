"""The explanation of a schedule as data: ``story.py`` collects it, and ``space_time.py`` draws it."""

from __future__ import annotations

import dataclasses

from polyarch.checking.simulated.result import Result
from polyarch.report.counterexample import folding


@dataclasses.dataclass
class Event:
    """One line of the story.  Times are seconds since the start of the load."""

    time: float
    kind: str
    """``message``, ``operation``, ``answer``, ``fault``, ``healed``, ``several``, ``arrival``,
    ``exception`` or ``violation``."""
    text: str
    source: str = ""
    """The process in whose column it is shown."""
    target: str = ""
    arrival: float | None = None
    """For a message: its arrival time; None: never."""
    contradicts: bool = False
    count: int = 1
    moment: folding.Moment | None = None
    """For a message or a fault: what decides which messages are repeats."""
    stragglers: tuple[Event, ...] = ()
    """For a message: the lines for its arrivals that are late or out of order."""
    futile: bool = False
    """For a message: whether it is a failed call of the final audit that is retried, or its failure."""
    loss: str = ""
    """For a message: why it never arrived, if a crash is the cause."""
    waited: float = 0.0
    """For an arrival: the seconds that the message has waited at a paused process."""
    spare: bool = False
    """For a message: whether it belongs to a part of the final audit that does not show the violation."""


@dataclasses.dataclass
class Story:
    """The explanation of one schedule."""

    title: str
    summary: list[str]
    columns: list[str]
    """The processes that appear, clients first."""
    events: list[Event]
    result: Result
    exact: bool
    """Whether the run was identical to the saved one: the same trace and violation."""
