"""What a file in ``kinds/`` declares."""

from __future__ import annotations

import enum
import functools
import importlib
import pkgutil
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.writes import kinds
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.steps import Steps
from polyarch.diagnosis.oracle.aims import Aim
from polyarch.diagnosis.oracle.call_records import Calls


class Ending(enum.Enum):
    """What the steps of an inquiry return."""

    JUDGED = enum.auto()
    """Whatever was wrong or unclear in its observations has been reported."""
    NEEDLESS = enum.auto()
    """It does not apply to this request, and clears nothing."""


class Inquiry(NamedTuple):
    """One question about a request, such as a fault at one call, or a race with one partner."""

    request: Request
    steps: Callable[[], Steps[Ending]]
    aim: Aim | None = None
    """Its fault, if any copy of the system may take it."""


class ExperimentKind(NamedTuple):
    """All of its functions are pure."""

    name: str
    """For the answer, in the plural."""
    decides: tuple[str, ...]
    """The columns of the table that stay open until its inquiries are judged."""
    is_wanted: Callable[[Scope], bool]
    inquiries: Callable[[Notes], Iterable[Inquiry]]
    """For each request, the likeliest comes first."""
    way: str
    """The name of its experiments in an agenda, unless they have a fault."""
    rank: int = 100
    """Within a turn, lower ranks come first."""
    follows: str = ""
    """The name of the kind that must have finished with a request first."""
    is_essential: bool = False
    """Whether a write to which it does not apply is not cleared."""
    findings: Callable[[Notes, Sequence[Finding]], Sequence[Finding]] = lambda _, confirmed: confirmed
    """Chooses those for the record."""
    coverage: Callable[[Notes, Calls], Calls] = lambda _, calls: calls
    """Adds its own fields to the record."""


@functools.cache
def all_kinds() -> tuple[ExperimentKind, ...]:
    """The ``KIND`` of each file in ``kinds/``."""
    names = (f"{kinds.__name__}.{file.name}" for file in pkgutil.iter_modules(kinds.__path__))
    found = (importlib.import_module(name).KIND for name in names)
    return tuple(sorted(found, key=lambda kind: (kind.rank, kind.name)))
