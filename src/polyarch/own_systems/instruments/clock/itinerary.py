"""Chooses the moments at which the clock stops while a long time passes.

A day has too many deadlines to visit each, since most programs wake every second.  A leap fires each timer
that is due once, which suits most.  But some schedulers skip a job that is late, so the clock also stops:

- at the first few deadlines of each kind of wait, and at all deadlines of long waits;
- at round times of the day, because an event loop shows only its nearest deadline.

Over weeks, it stops only at the deadlines of waits that outlast a day.  An event loop may hide those, so it
also stops after a week and after a month."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence

from polyarch.own_systems.instruments.clock.dials import Sleeper

MINUTE, HOUR = 60.0, 3600.0
DAY_AND_NIGHT = 25 * HOUR
"""It holds each time of the day, and the end of a wait of 24 hours."""
DAY = 24 * HOUR
YEAR = 367 * DAY
"""Time passes for so long only as far as deadlines are pending.  A longer wait is meant to be endless."""
_WEEK_AND_MONTH = 8 * DAY, 32 * DAY
_RUNS, _DISTANT_VISITS = 2, 8
"""The visits to each long wait, since its second run may complete the first; and to the different waits of a
process, since a scheduler shows one deadline after the other."""
_ROUND_TIMES = (5 * MINUTE, MINUTE), (30 * MINUTE, 5 * MINUTE), (math.inf, 30 * MINUTE)
"""Up to so many seconds after the beginning, the clock stops at each multiple of the second value."""
_VISITS, _LONG_VISITS = 3, 150
_SHORT, _LONG = 0.6, 10 * MINUTE
"""Seconds of a wait that is only an event loop's tick, and of one that is always visited."""
_FINEST, _JUST_AFTER = 0.1, 0.005


class Itinerary:
    """The stops between two dates, which are seconds since 1970."""

    def __init__(self, begin: float, seconds: float, close: float = 0.0) -> None:
        """``close``: the first seconds, in which no tick of a timer is skipped."""
        self.begin, self.end, self._close = begin, begin + seconds, begin + close
        self._visits = Counter[tuple[str, int]]()

    def next_stop(self, date: float, sleepers: Sequence[Sleeper]) -> float:
        """Where the next leap ends.  Without any sleeper, only the stores can notice it."""
        if date < self._close:
            nearest_tick = min((sleeper.left for sleeper in sleepers), default=math.inf)
            return min(date + max(nearest_tick, _FINEST), self._close, self.end) + _JUST_AFTER
        step = next(step for until, step in _ROUND_TIMES if date - self.begin < until)
        if not sleepers:
            step = max(step, 4 * (date - self.begin))
        stop = min((date // step + 1) * step, self.end)
        wanted = [sleeper for sleeper in sleepers if self._is_wanted(sleeper)]
        nearest = min(wanted, key=lambda sleeper: sleeper.left, default=None)
        if nearest and date + nearest.left < stop:
            self._visits[_kind_of(nearest)] += 1
            stop = date + nearest.left
        return stop + _JUST_AFTER

    def is_over(self, date: float, sleepers: Sequence[Sleeper]) -> bool:
        """Whether no further leap is needed."""
        return date >= self.end

    def _is_wanted(self, sleeper: Sleeper) -> bool:
        if sleeper.length < _SHORT:
            return False
        return self._visits[_kind_of(sleeper)] < (_LONG_VISITS if sleeper.length >= _LONG else _VISITS)


class Weeks(Itinerary):
    """The stops within more than two days."""

    def next_stop(self, date: float, sleepers: Sequence[Sleeper]) -> float:
        fixed = (self.begin + seconds for seconds in _WEEK_AND_MONTH if self.begin + seconds > date)
        stop = min([*fixed, self.end])
        nearest = min(self._pending(sleepers), key=lambda sleeper: sleeper.left, default=None)
        if nearest and date + nearest.left < stop:
            self._visits[nearest.process, round(nearest.length / HOUR)] += 1
            stop = date + nearest.left
        return stop + _JUST_AFTER

    def is_over(self, date: float, sleepers: Sequence[Sleeper]) -> bool:
        if date >= self.end or self.end < self.begin + YEAR:
            return date >= self.end
        return not sleepers or (date >= self.begin + _WEEK_AND_MONTH[-1] and not self._pending(sleepers))

    def _pending(self, sleepers: Sequence[Sleeper]) -> list[Sleeper]:
        """The long waits whose deadlines are still to be visited."""
        visits = Counter(process for process, _ in self._visits)
        return [
            sleeper
            for sleeper in sleepers
            if DAY_AND_NIGHT < sleeper.length < YEAR
            and visits[sleeper.process] < _DISTANT_VISITS
            and self._visits[sleeper.process, round(sleeper.length / HOUR)] < _RUNS
        ]


def itinerary_for(begin: float, seconds: float, close: float) -> Itinerary:
    """See ``Itinerary``."""
    return Weeks(begin, seconds) if seconds > 2 * DAY else Itinerary(begin, seconds, close)


def next_tick(sleepers: Sequence[Sleeper], silence: float) -> float:
    """The length of the next leap within a short wait, in which every deadline counts.  One that is hidden
    behind an event loop's tick comes late by at most a quarter of the seconds of ``silence`` so far."""
    timers = (sleeper.left for sleeper in sleepers if sleeper.length >= _SHORT)
    return max(0.0, min([max(2 * _FINEST, silence / 4), *timers])) + _JUST_AFTER


def next_deadline(sleepers: Sequence[Sleeper]) -> float:
    """The length of a leap that passes over no timer, not even an event loop's tick."""
    return max(0.0, min([_FINEST, *(sleeper.left for sleeper in sleepers)])) + _JUST_AFTER


def _kind_of(sleeper: Sleeper) -> tuple[str, int]:
    """Threads come and go, but their waits keep their order of magnitude."""
    return sleeper.process, round(math.log2(sleeper.length))
