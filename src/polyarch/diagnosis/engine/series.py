"""The interface between a diagnosis and its kinds of experiment."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from typing import NamedTuple

from polyarch.diagnosis.findings.record import Diagnosis, Finding

_FAULTS = 6
"""Faults in each turn after the first.  A race takes as long, with its serial orders and its points."""


class Experiment(NamedTuple):
    """One step of a diagnosis.  It begins and ends with a working system and without any load."""

    part: str
    way: str
    run: Callable[[], None]
    group: str = ""
    """If any copy of the system may run it: the name of the experiments that must run on the same one."""
    call: str = ""
    request: str = ""
    """The request whose calls it disturbs."""
    queue: str = ""
    """A request's experiments in one queue keep their order."""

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

    def hand_over(self, experiment: Experiment) -> None:
        """Note that another copy of the system answers for an experiment."""

    def findings(self) -> Sequence[Finding]:
        """What it has found so far.  The diagnosis compares these with the baseline."""
        return ()

    def recorded(self, found: Diagnosis) -> Diagnosis:
        """The record with this series' own fields.  The system may no longer run."""
        return found


def in_turns(experiments: Sequence[Experiment]) -> list[Experiment]:
    """Every request gets the first experiment of each queue before any gets a second."""
    counts, turns = Counter[tuple[str, str]](), []
    per_turn = {experiment.queue: _FAULTS for experiment in experiments if experiment.call}
    for experiment in experiments:
        queue = experiment.request, experiment.queue
        turns.append(math.ceil(counts[queue] / per_turn.get(experiment.queue, 1)))
        counts[queue] += 1
    return [one for _, one in sorted(zip(turns, experiments), key=lambda pair: pair[0])]
