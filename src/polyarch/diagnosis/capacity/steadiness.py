"""Notices that the speed of this machine changes, and then spreads a measurement over more time.

A virtual core that shares its hardware with a neighbour, or a laptop that gets hot, can need twice the
processor time for the same work, for seconds or minutes.  No counter of the kernel shows that."""

import statistics
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import NamedTuple

from polyarch.diagnosis.capacity.costs import Timing

UNSTEADY = 1.25
"""A larger ratio between the slow and the fast moments can change a plan by more than a quarter."""
_MOST_PASSES = 3
_FEWEST_READINGS = 5
_LOOP, _TRIES = 10_000, 3
"""The steps of the fixed work, and how often a reading does it.  The first try finds cold caches."""


def _fixed_work() -> float:
    """Returns the processor time, which does not include waiting for a core."""
    began = time.thread_time()
    sum(number * number for number in range(_LOOP))
    return time.thread_time() - began


class Speedometer:
    """Times the same work at different moments."""

    def __init__(self) -> None:
        self.readings: list[float] = []

    def read(self) -> None:
        """Take one reading, in about a millisecond."""
        self.readings.append(min(_fixed_work() for _ in range(_TRIES)))

    @property
    def spread(self) -> float:
        """The ratio of the 90th to the 10th percentile; 1 if the readings cannot tell."""
        if len(self.readings) < _FEWEST_READINGS or not all(self.readings):
            return 1.0
        deciles = statistics.quantiles(self.readings, n=10, method="inclusive")
        return deciles[-1] / deciles[0]


class Pass(NamedTuple):
    """Some measured rounds, and the load that has followed them."""

    samples: Mapping[str, Sequence[Timing]]
    """By kind of request."""
    waking: Mapping[str, float]
    """The share of a read's cost that the load has saved, by service."""


async def in_passes(
    one_pass: Callable[[], Awaitable[Pass]], speed: Speedometer, now: Callable[[], float], deadline: float
) -> dict[str, list[Timing]]:
    """The timings of each kind on a busy server.  A steady machine gets one pass.  A further pass must leave
    as much time as it takes, because other measurements follow."""
    passes: list[Pass] = []
    while len(passes) < _MOST_PASSES:
        began = now()
        passes.append(await one_pass())
        if speed.spread <= UNSTEADY or deadline - now() < 2 * (now() - began):
            break
    waking = _mean_waking(passes)
    return {
        kind: [timing.without_waking(waking) for one in passes for timing in one.samples[kind]]
        for kind in passes[0].samples
    }


def _mean_waking(passes: Sequence[Pass]) -> dict[str, float]:
    """A change of speed between the rounds and the load looks like a saving or a loss.  Only savings are
    applied, so the passes are averaged first."""
    services = {service for one in passes for service in one.waking}
    return {
        service: statistics.fmean(one.waking[service] for one in passes if service in one.waking)
        for service in services
    }
