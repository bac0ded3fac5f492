"""Estimates of latency.  They decide the sizes, which a simulation then confirms.

A request takes the time of its steps on idle machines, plus a delay with the mean and the variance that its
queues add.  Shared cores delay a long request more than a short one.
"""

from __future__ import annotations

import itertools
import math
from collections import defaultdict
from collections.abc import Mapping
from typing import NamedTuple

from polyarch.choosing.applications.layout import Layout
from polyarch.choosing.applications.model.demands import Fork, Path, Resource
from polyarch.choosing.applications.model.functions import cold_share
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.queues import Queue
from polyarch.choosing.applications.model.samples import Sample, sample_of
from polyarch.choosing.applications.places import EDGE
from polyarch.choosing.applications.targets import is_deadline, kind_of
from polyarch.experiment.results.targets import Target, percent_of

_BOUNDS = [(at / 8) ** 2 for at in range(33)]
_EXPONENTIAL = [((a + b) / 2, math.exp(-a) - math.exp(-b)) for a, b in itertools.pairwise(_BOUNDS)]
"""Values of an exponential distribution with a mean of 1, and their probabilities."""


class Delay(NamedTuple):
    """What queues add to a path."""

    mean: float
    variance: float
    slope: float
    """The fraction by which it grows for each second that the steps take longer than on average."""

    def above(self, steps: Sample, seconds: float) -> float:
        """The probability that the steps and the delay together take longer.  The delay is exponential: with
        a constant part if it varies little, and only at times if it varies much."""
        if self.mean < 1e-12:
            return steps.above(seconds)
        chance = min(1.0, 2 / (1 + self.variance / self.mean**2))
        scale = self.mean / chance if chance < 1 else math.sqrt(self.variance)
        least, slope = self.mean - chance * scale, min(self.slope, 1 / (steps.mean or 1.0))
        fixed, late = 1 - slope * steps.mean, 0.0
        for value, weight in _EXPONENTIAL:
            delay = least + scale * value
            late += weight * steps.above((seconds - delay * fixed) / (1 + delay * slope))
        return chance * late + (1 - chance) * steps.above(seconds)


class _Way(NamedTuple):
    share: float
    fixed: float
    steps: Sample
    delay: Delay


def allowed_share(target: Target) -> float:
    """The fraction of the requests that may be slower than a target's bound; 0 if it bounds the mean."""
    return 0.0 if target.path.endswith(".mean") else 1 - (percent_of(target.path) or 99.99) / 100


def fork_delay(fork: Fork, cores: int) -> float:
    """What a request's own branches add, because there are fewer cores than branches."""
    return fork.excess * max(0.0, fork.branches / cores - 1) / (fork.branches - 1)


class Estimate:
    """The latency of a target's requests; without ``queues``, on idle machines.  ``nearby``: without the
    users' distance.  ``cautious``: with a margin for chance, which is largest in busy queues."""

    def __init__(
        self, model: Model, layout: Layout, target: Target, queues: Mapping[Resource, Queue] = {},
        *, nearby: bool = False, cautious: bool = False,
    ) -> None:  # fmt: skip
        self._model, self._layout, self._target = model, layout, target
        self._queues, self._cautious = queues, cautious
        demands, kind, provider = model.demands(layout), kind_of(target), model.application.functions
        flows = [flow for flow in demands.flows if kind in ("", flow.kind.name)]
        total = sum(flow.share for flow in flows)
        self.shares: defaultdict[Path, float] = defaultdict(float)
        self._ways: list[_Way] = []
        self.mean, self._at_edge = 0.0, 0.0
        paths = demands.done if is_deadline(target) else demands.paths
        for flow in flows:
            path, misses = (
                paths[flow.kind.name, flow.site],
                demands.edge_misses.get((flow.kind.name, flow.users)),
            )
            share, away = flow.share / total, 0.0 if nearby else flow.distance
            if misses is not None:
                self._at_edge += share * (1 - misses)
                share, away = share * misses, away + EDGE
            self.shares[path] += share
            if path.sample is None:
                path.sample = sample_of(path.steps, path.chances, model.draws)
                model.effort += len(path.chances) * model.draws // 200
            cold = 0.0
            if layout.style == "functions" and not nearby:
                cold = cold_share(model, layout, flow.site)
            delay = self._delay(path)
            starts = [((1 - cold) / len(path.waits), wait) for wait in path.waits]
            for part, start in *starts, (cold, provider.start):
                if part > 1e-9:
                    self._ways.append(_Way(share * part, away + start + path.overhead, path.sample, delay))
                    self.mean += share * part * (away + start + path.mean + delay.mean)
        self.mean += self._at_edge * EDGE

    def _delay(self, path: Path) -> Delay:
        self._model.effort += 1 + len(path.uses) // 5
        mean = variance = covariance = scatter = 0.0
        uses = dict(path.uses)
        for fork in path.forks:
            if Resource(fork.tier) in self._queues or not fork.tier.is_rented:
                mean += (added := fork_delay(fork, self._model.cores(self._layout, fork.tier)))
                uses[Resource(fork.tier)] += added
                scatter += added**2 / fork.branches * min(1.0, path.variance / path.mean**2)
        for resource, amount in uses.items():
            if (queue := self._queues.get(resource)) is None or not queue.mean or not amount:
                continue
            margin = 1.05 + 0.04 / max(0.05, 1 - queue.busy) if self._cautious else 1.0
            each, varying = margin * queue.mean, margin**2 * queue.variance
            mean += amount * each
            if resource.kind == "cores":  # a long computation sees the queue grow and shrink
                varying /= 1 + (amount + path.spread[resource] / amount) * (1 + each) / (
                    queue.relaxation or 1
                )
                variance += amount**2 * varying
                covariance += path.spread[resource] * each
                scatter += path.spread[resource] * (varying + each**2)
            else:
                variance += amount * max(1.0, amount) * varying + amount * max(0.0, 1 - amount) * each**2
        slope = covariance / (path.variance * mean) if path.variance * mean else 0.0
        explained = slope**2 * path.variance
        return Delay(
            mean, variance + max(0.0, scatter - explained * (variance + mean**2)) / (1 + explained), slope
        )

    def above(self, seconds: float) -> float:
        """The fraction of the requests that take longer."""
        self._model.effort += 2 * len(self._ways)
        late = sum(way.share * way.delay.above(way.steps, seconds - way.fixed) for way in self._ways)
        return late + self._at_edge * (seconds < EDGE)

    def misses(self, bound_ms: float) -> bool:
        """Whether the target's figure reaches this bound."""
        allowed = allowed_share(self._target)
        return self.above(bound_ms / 1e3) > allowed if allowed else 1e3 * self.mean >= bound_ms

    def figure(self, rounds: int = 14) -> float:
        """The target's figure in ms."""
        if not allowed_share(self._target):
            return 1e3 * self.mean
        low, high = 0.0, 2e3 * self.mean + 1e-6
        while self.misses(high):
            low, high = high, 2 * high
        for _ in range(rounds):
            middle = (low + high) / 2
            low, high = (middle, high) if self.misses(middle) else (low, middle)
        return high


def unloaded(model: Model, layout: Layout, target: Target, *, nearby: bool = False) -> float:
    """A target's figure in ms if no request queues."""
    return Estimate(model, layout, target, nearby=nearby).figure()
