"""Servers that follow the load: the curve of a day, and the cheapest autoscaler that stays ahead of it.

The autoscaler is that of Kubernetes: it keeps the servers' cores at a target, within a tolerance.  A smaller
fleet needs relatively more idle machines for the same latency, which the square-root staffing rule gives.
"""

import functools
import math
from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from polyarch.choosing.applications.description import Application

DAY = 86_400.0
REACTION = 60.0
"""The seconds until the autoscaler sees a higher load; an assumption for its metrics and its interval."""
TOLERANCE, COOLDOWN, INTERVAL = 0.1, 300.0, 15.0
"""The defaults of Kubernetes: the deviation that it ignores, its wait before it scales in, and its period."""
_LEVELS = 24
"""The loads between the base and the peak at which a fleet is priced."""


class Day(NamedTuple):
    """The load as a fraction of the peak.  It rises from its base, stays at the peak, and falls again."""

    base: float
    ramp: float
    peak: float
    period: float
    """Longer than a day if a daily peak would pass the average."""

    def at(self, seconds: float) -> float:
        """The load at a time.  The peak is in the middle of the period."""
        away = abs(seconds - self.period / 2) - self.peak / 2
        if away <= 0:
            return 1.0
        return self.base + (1 - self.base) * max(0.0, 1 - away / self.ramp) if self.ramp else self.base

    def rise(self, seconds: float) -> float:
        """The most by which the load can rise in this time."""
        return (1 - self.base) * min(1.0, seconds / self.ramp) if self.ramp else 1 - self.base


def day_of(application: Application, average: float) -> Day:
    """The curve with this average, which is below 1.  Unless the description says otherwise, a peak takes as
    long to build up as it lasts, and without a stated peak the load changes as slowly as the average
    allows."""
    peak = application.peak or 0.0
    ramp = application.ramp
    if ramp is None:
        ramp = peak or min(0.5, average) * DAY
    period = max(DAY, peak + 2 * ramp, (peak + ramp) / average)
    base = (average * period - peak - ramp) / (period - peak - ramp)
    return Day(max(0.0, base), ramp, peak, period)


class Fleet(NamedTuple):
    """The settings of one role's autoscaler."""

    least: int
    most: int
    target: float
    """The load of each machine that it aims at, as a fraction of that at the peak."""
    mean: float
    """The machines that are paid for, on average."""

    def wanted(self, load: float) -> int:
        """The machines for a load, which is a fraction of the peak."""
        return min(self.most, max(self.least, math.ceil(load * self.most / self.target)))


def survivors(count: int, zones: int) -> int:
    """The machines that are left after the loss of one, or of a zone."""
    return count - (math.ceil(count / zones) if zones > 1 else 1)


@functools.lru_cache(4096)
def fleet_for(day: Day, lag: float, most: int, needed: int, busy: float, zones: int) -> Fleet | None:
    """The cheapest autoscaler whose machines suffice all day, even after a loss; None if it would not
    save one machine.

    At the peak, ``needed`` of the ``most`` machines meet the targets, and the work would fill ``busy``.
    ``lag``: the time until a new machine serves requests."""
    idle = max(0.0, needed - busy)

    def carried(count: int) -> float:
        left = survivors(count, zones)
        return (2 * left / (idle + math.sqrt(idle**2 + 4 * busy * left))) ** 2

    fleets, least = [], max(2, zones)
    while least < most:
        counts = range(least, min(most, least + zones + 1))  # larger fleets need less headroom
        target = min((carried(n) - day.rise(lag)) * most / (n * (1 + TOLERANCE)) for n in counts)
        if target > 0:
            fleet = Fleet(least, most, min(1.0, target), 0.0)
            fleets.append(fleet._replace(mean=_mean_size(day, fleet)))
        least += 1 + least // 4
    return min((one for one in fleets if one.mean <= most - 1), key=lambda one: one.mean, default=None)


def _mean_size(day: Day, fleet: Fleet) -> float:
    loads = (day.base + (1 - day.base) * (level + 0.5) / _LEVELS for level in range(_LEVELS))
    changing = sum(map(fleet.wanted, loads)) / _LEVELS
    quiet = day.period - day.peak - 2 * day.ramp
    lingering = min(quiet, COOLDOWN)
    seconds = 2 * day.ramp * changing + (day.peak + lingering) * fleet.most
    return (seconds + (quiet - lingering) * fleet.wanted(day.base / (1 - TOLERANCE))) / day.period


def decisions(
    fleet: Fleet, load_at: Callable[[float], float], seconds: float, boot: float, busy: float
) -> Iterator[tuple[float, int, int]]:
    """At each of the autoscaler's turns: the time, the machines that serve, and those that are paid for.

    ``busy``: the machines that the peak would fill.  Full machines do not show how much more is needed."""
    serving = fleet.wanted(load_at(-REACTION))
    starting = deque[float]()
    recent = deque([serving], maxlen=round(COOLDOWN / INTERVAL))
    for turn in range(math.ceil(seconds / INTERVAL)):
        now = turn * INTERVAL
        while starting and starting[0] <= now:
            starting.popleft()
            serving += 1
        seen = min(load_at(now - REACTION + INTERVAL), serving / busy)
        is_near = abs(seen * fleet.most / fleet.target / serving - 1) <= TOLERANCE
        recent.append(serving if is_near else fleet.wanted(seen))
        starting.extend([now + boot] * (recent[-1] - serving - len(starting)))
        serving = min(serving, max(recent))
        yield now, serving, serving + len(starting)
