"""What a check plans, and how that can end."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import NamedTuple

from polyarch.diagnosis.copy.scenario import Steps

WORKS = "works"
"""The one column of the tables of architectures and of upgrades."""


class Cell(NamedTuple):
    """A place in the table of the answer."""

    row: str
    """A request, an architecture, or a stage of an upgrade."""
    column: str = WORKS


@dataclasses.dataclass(frozen=True)
class Finished:
    """The experiment has reported whatever was wrong or unclear in its observations."""

    summary: str = ""
    """The clause that stands in the table unless there is an error, a gap or a condition."""


@dataclasses.dataclass(frozen=True)
class NotApplicable:
    """The experiment clears nothing, and withholds nothing."""

    reason: str = ""


Conclusion = Finished | NotApplicable


@dataclasses.dataclass(frozen=True, kw_only=True)
class Experiment:
    """One question, such as a fault at one call, a race of two requests, or an architecture."""

    key: str
    """Its name in every copy of the system."""
    run: Callable[[], Steps[Conclusion]]
    decides: tuple[Cell, ...] = ()
    """The cells that stay open until it has ended."""
    label: str = ""
    """What the user is told while it runs."""
    kind: str = ""
    """The name of all such experiments, in the plural."""
    part: str = ""
    """The service that it breaks."""
    fault: str = ""
    phase: int = 0
    turn: tuple[int, ...] = ()
    """Lower phases come first, and within a phase, lower turns."""
    series: str = ""
    """The name of the experiments that give way to others together, once they have taken long.  Each of their
    observations must begin by putting the stores back."""
    group: str = ""
    """If any copy of the system may take it: the name of the experiments that must run on the same one."""
    uses_up_its_copy: bool = False
    """Whether it leaves a state that cannot be put back, as a migration does."""
    is_extra: bool = False
    """Whether it goes beyond a plain ``break``, so that its cells can pass without it."""
