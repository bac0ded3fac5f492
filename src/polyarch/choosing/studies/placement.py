"""Finds the regions in which a system answers its users fastest.

The users are distributed equally over all regions.  Each candidate is simulated with the same operations.
The search starts with all processes in the best single region, and then repeatedly moves the process for
which that helps most, until no move helps.
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
from collections.abc import Callable, Iterable, Iterator, Sequence

from polyarch.core.placement import Place, Placement
from polyarch.core.records import Record
from polyarch.core.regions import names
from polyarch.core.system import System
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.environment import Environment, environment
from polyarch.experiment.trial.aggregate import latency_of
from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import Trial
from polyarch.experiment.workers.pool import spread_out
from polyarch.runtimes.sim.agenda import no_collector
from polyarch.runtimes.sim.network import Network, Regional

MOST = 24
"""Maximum number of processes that are placed individually."""
_WORTH = 0.001
"""Minimum relative reduction of the latency by a move: less may be random."""

Regions = tuple[str, ...]
"""The region of each process, in the system's order."""


class Candidate(Record, frozen=True, kw_only=True):
    """A placement and its latency."""

    place: str
    """In the format of ``--place``."""
    mean_ms: float
    """Mean latency of all operations."""


class Placed(ResultRecord, frozen=True, kw_only=True):
    """The best placement found."""

    architecture: str
    job: str
    seed: int
    best: Candidate
    together: Candidate
    """The best single region for all processes."""
    usual: float
    """Mean latency in ms with the architecture's default placement."""
    steps: tuple[Candidate, ...]
    """The steps from the best single region to the best placement."""
    tried: int
    interrupted: bool = False
    """Whether Ctrl-C ended the search before nothing helped any more."""
    environment: Environment

    @property
    def exit_code(self) -> int:
        """Always 0: a placement was found."""
        return 130 if self.interrupted else 0


def search(
    count: int, cost: Callable[[Sequence[Regions]], Iterable[float]]
) -> Iterator[tuple[float, Regions]]:
    """The steps from the best single region for ``count`` processes to their best regions, with the cost of
    each; ``cost`` evaluates candidates."""
    known: dict[Regions, float] = {}
    regions = names()

    def best(candidates: list[Regions]) -> tuple[float, Regions]:
        new = [one for one in candidates if one not in known]
        known.update(zip(new, cost(new)))
        return min((known[one], at, one) for at, one in enumerate(candidates))[::2]

    now, here = best([(region,) * count for region in regions])
    yield now, here
    idle, at = 0, 0
    while idle < count:
        found, there = best([(*here[:at], region, *here[at + 1 :]) for region in regions])
        if found < now * (1 - _WORTH):
            now, here, idle = found, there, 0
            yield now, here
        idle, at = idle + 1, (at + 1) % count


def words(system: System, regions: Regions) -> str:
    """These regions in the format of ``--place``: ``edge=tokyo+london,origin=dallas``"""
    by_role: dict[str, list[str]] = {}
    for process, region in zip(system.processes(), regions):
        by_role.setdefault(process.role.name, []).append(region.lower().replace(" ", "-"))
    return ",".join(
        f"{role}={'+'.join(stands if len(set(stands)) > 1 else stands[:1])}"
        for role, stands in by_role.items()
    )


def place(question: Question) -> Placed:
    """Find the best placement of an architecture under a job's load."""
    system = question.architecture.system()
    processes = system.processes()
    if len(processes) > MOST:
        raise ValueError(f"{question.called} has {len(processes)} processes; at most {MOST} can be placed")
    tried = 0

    def mean(regions: Regions | None) -> float:
        places = {} if regions is None else {p.name: (Place(r),) for p, r in zip(processes, regions)}
        options = {
            **question.options,
            "network": Network(latency=Regional()),
            "placement": Placement(places=places),
        }
        with (
            no_collector(),
            contextlib.closing(Trial(dataclasses.replace(question, options=options))) as trial,
        ):
            latency, _ = latency_of([trial.load(load_of(question))])
        return latency.mean if latency is not None else math.inf

    def cost(candidates: Sequence[Regions]) -> list[float]:
        nonlocal tried
        found = dict(spread_out(mean, candidates))
        tried += len(candidates)
        question.progress(f"{question.called}: placements tried", tried, None)
        return [found[at] for at in range(len(candidates))]

    usual, found, interrupted = round(mean(None), 3), list[Candidate](), False
    try:
        for ms, regions in search(len(processes), cost):
            found.append(Candidate(place=words(system, regions), mean_ms=round(ms, 3)))
    except KeyboardInterrupt:
        if not found:
            raise
        interrupted = True
    placed = Placed(
        architecture=question.called,
        job=type(question.job).name,
        seed=question.seed,
        best=found[-1],
        together=found[0],
        usual=usual,
        steps=tuple(found),
        tried=tried,
        interrupted=interrupted,
        environment=environment(),
    )
    if interrupted:
        raise Interrupted(placed)
    return placed
