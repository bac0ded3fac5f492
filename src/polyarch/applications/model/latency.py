"""Estimates of latency.  They decide which layouts are worth simulating; reported figures are simulated."""

from __future__ import annotations

import functools
from array import array
from bisect import bisect_right
from collections.abc import Sequence

from polyarch.applications.description import Step
from polyarch.applications.layout import Layout, Tier
from polyarch.applications.model.demands import Model
from polyarch.applications.targets import kind_of
from polyarch.core import Random
from polyarch.experiment.results.targets import Target
from polyarch.jobs.workload.durations import Distribution, Durations

_DRAWS = 8000
_QUANTILES = {"p50": 0.5, "p90": 0.9, "p99": 0.99, "max": 0.999}


def unloaded(model: Model, layout: Layout, target: Target, *, nearby: bool = False) -> float:
    """A target's figure in ms if no request waits for a core.  ``nearby``: without the users' distance."""
    demands, figure = model.demands(layout), target.path.rpartition(".")[2]
    flows = [flow for flow in demands.flows if kind_of(target) in ("", flow.kind.name)]
    total = sum(flow.share for flow in flows)
    ways = [(f.share / total, f.distance * (not nearby), demands.paths[f.kind.name, f.site]) for f in flows]
    if figure == "mean":
        return 1e3 * sum(share * (away + path.mean) for share, away, path in ways)
    parts = [
        (share, away + path.overhead, _durations(path.kind.steps, tuple(map(_rounded, path.chances))))
        for share, away, path in ways
    ]
    low, high = 0.0, max(fixed + drawn[-1] for _, fixed, drawn in parts)
    for _ in range(24):
        middle = (low + high) / 2
        below = sum(share * bisect_right(drawn, middle - fixed) for share, fixed, drawn in parts) / _DRAWS
        low, high = (middle, high) if below < _QUANTILES[figure] else (low, middle)
    return 1e3 * high


def _rounded(chance: float) -> float:
    return float(f"{chance:.2g}")


@functools.lru_cache(512)
def _durations(steps: tuple[Step, ...], chances: tuple[float, ...]) -> Sequence[float]:
    """A sorted sample of the steps' total time."""
    totals = [0.0] * _DRAWS
    for at, (step, chance) in enumerate(zip(steps, chances)):
        drawn = zip(totals, *_draws(at, step.distribution))
        totals = [total + step.mean * time * (luck < chance) for total, time, luck in drawn]
    return array("d", sorted(totals))


@functools.cache
def _draws(seed: int, distribution: Distribution) -> tuple[Sequence[float], Sequence[float]]:
    """Durations with a mean of 1, and as many uniform numbers."""
    random, durations = Random(seed), Durations(1.0, distribution)
    times = array("d", (durations.draw(random) for _ in range(_DRAWS)))
    return times, array("d", (random.random() for _ in range(_DRAWS)))


def waiting(model: Model, layout: Layout, target: Target) -> dict[Tier, float]:
    """The mean time in ms that a target's requests wait at each role, with each machine as an M/G/c queue."""
    demands, cores = model.demands(layout), model.application.machine.cores
    paths = [path for path in demands.paths.values() if kind_of(target) in ("", path.kind.name)]
    total = sum(path.share for path in paths)
    found = {}
    for tier, busy in model.utilisation(layout).items():
        if 0 < busy < 1 and (visits := sum(path.share * path.visits.get(tier, 0.0) for path in paths)):
            residual = demands.work[tier].squares / (2 * demands.work[tier].cores)
            found[tier] = 1e3 * visits / total * _erlang_c(cores, busy) * residual / (cores * (1 - busy))
    return found


def _erlang_c(cores: int, busy: float) -> float:
    """The probability that all cores are taken."""
    blocked = 1.0
    for n in range(1, cores + 1):
        blocked = cores * busy * blocked / (n + cores * busy * blocked)
    return blocked / (1 - busy * (1 - blocked))
