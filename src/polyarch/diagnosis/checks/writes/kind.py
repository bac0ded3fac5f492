"""What a file in ``kinds/`` declares."""

from __future__ import annotations

import functools
import importlib
import pkgutil
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.writes import kinds
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Steps
from polyarch.diagnosis.engine.experiment import Conclusion
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import AT_CALLS, Aim
from polyarch.diagnosis.oracle.call_records import Calls

OWN, BETWEEN, RACES, EXTRAS = "faults", "faults between services", "races", "further faults"
"""The lanes.  The inquiries of a lane build on each other's results, so one copy of the system makes them."""


class Inquiry(NamedTuple):
    """One question about a request, such as a fault at one call, or a race with one partner."""

    request: Request
    steps: Callable[[], Steps[Conclusion]]
    aim: Aim | None = None
    partner: Request | None = None
    lane: str = RACES
    is_first: bool = False
    """Whether every write gets this one before any write gets others."""
    is_extra: bool = False
    """See ``Experiment.is_extra``."""
    sums_up: bool = False
    """Whether it goes on from the results of the request's faults, and so ends each lane that has some."""


class ExperimentKind(NamedTuple):
    """All of its functions are pure."""

    name: str
    """For the answer, in the plural."""
    decides: tuple[str, ...]
    """The columns of the table that stay open until its inquiries are judged."""
    is_wanted: Callable[[Scope], bool]
    inquiries: Callable[[Notes, Request], Iterable[Inquiry]]
    """Those about one write, the likeliest first."""
    way: str
    """What its experiments are called, unless they have a fault."""
    rank: int = 100
    """Within a turn, lower ranks come first."""
    follows: str = ""
    """The name of the kind that must have finished with a request first."""
    is_essential: bool = False
    """Whether a write to which it does not apply is not cleared."""
    about_pages: Callable[[Notes], Iterable[Inquiry]] = lambda _: ()
    """The inquiries about requests that only read."""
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


def wanted_kinds(scope: Scope) -> list[ExperimentKind]:
    """The kinds of experiment that a scope asks for."""
    if scope.searches:
        return [kind for kind in all_kinds() if kind.name == AT_CALLS]
    return [kind for kind in all_kinds() if kind.is_wanted(scope)]
