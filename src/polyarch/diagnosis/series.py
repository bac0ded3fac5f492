"""The interface between a diagnosis and its kinds of experiment."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from polyarch.diagnosis.record import Diagnosis, Finding


class Experiment(NamedTuple):
    """One step of a diagnosis.  It begins and ends with a working system and without any load."""

    part: str
    way: str
    run: Callable[[], None]
    group: str = ""
    """If any copy of the system may run it: the name of the experiments that must run on the same one."""
    call: str = ""

    @property
    def key(self) -> tuple[str, ...]:
        """What it is called in all copies."""
        return self.part, self.way, self.group, self.call


class Series:
    """Experiments of one kind, or a check that follows every experiment."""

    def planned(self) -> Sequence[Experiment]:
        """Its experiments in order.  This is asked once, after the proof and before any fault."""
        return ()

    def after(self, experiment: Experiment) -> None:
        """Look at the system after it has recovered from an experiment of any series."""

    def findings(self) -> Sequence[Finding]:
        """What it has found so far.  The diagnosis compares these with the baseline."""
        return ()

    def recorded(self, found: Diagnosis) -> Diagnosis:
        """The record with this series' own fields.  The system may no longer run."""
        return found
