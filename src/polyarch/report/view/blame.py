"""Decides which fault has caused which harm to the operations of a recording.

A fault answers for what happens from its beginning on.  If the system works again by the time of a later
fault, the later one takes over, even if the first is never healed.
"""

from __future__ import annotations

import bisect
import dataclasses
import itertools
import math
from collections.abc import Sequence

from polyarch.experiment.recording.format import Disturbance, Run
from polyarch.experiment.trial.aggregate import silence

_ONGOING = 1_000_000
"""Failures are taken to go on for at least this many microseconds after the last one."""
_LATELY = 250_000
"""The least time before a fault, in microseconds, by which the system's health is judged."""


@dataclasses.dataclass
class Incident:
    """Faults that began together."""

    kind: str
    who: tuple[int, ...]
    to: tuple[int, ...]
    start: int
    end: int | None
    amount: float
    led: bool = False
    """Whether the leader was affected."""
    name: str = ""
    """The affected processes, in words."""
    both_ways: bool = False


class Blame:
    """The effects of a run's incidents, which must be in the order of their beginning."""

    def __init__(self, run: Run, incidents: list[Incident]) -> None:
        self.run = run
        self.incidents = incidents
        o = run.operations
        self.took = [end - begin for begin, end in zip(o.begin, o.end)]
        self.good = [i for i, outcome in enumerate(o.outcome) if outcome == 0]
        self.bad = [i for i, outcome in enumerate(o.outcome) if outcome != 0]
        first = min((incident.start for incident in incidents), default=run.duration)
        calm = sorted(self.took[i] for i in self.good if o.end[i] < first)
        usual = calm or sorted(self.took[i] for i in self.good) or [0]
        self.median = usual[len(usual) // 2]
        self.slow = max(5 * self.median, (calm[-1] if calm else 0) * 1.5)
        """Duration that operations do not exceed without faults."""
        successes = sorted((o.end[i], o.begin[i]) for i in self.good)
        self.ends = [end for end, _ in successes]
        self._begins = [begin for _, begin in successes]
        self._failures = sorted(o.end[i] for i in self.bad)
        before = [end for end in self.ends if end < first]
        since = min(o.begin, default=0)
        self.pause = max((b - a for a, b in itertools.pairwise([since, *before])), default=0)
        """The longest time without a success while there were no faults."""

    def gap(self, incident: Incident) -> tuple[int, int] | None:
        """The longest time after a fault began in which operations were due and none succeeded; None if it is
        not unusually long."""
        o, load_end = self.run.operations, self.run.duration
        takeover = self._takeover(incident)
        last = load_end if takeover is None else takeover  # nobody asks after the load
        ends = [end for end in self.ends if end <= last]
        found = silence(ends, zip(o.begin, o.end), incident.start, min(self.until(incident), last))
        if found is None or found[1] - found[0] <= 2 * self.pause + self.median:
            return None
        return int(found[0]), int(found[1])

    def until(self, incident: Incident) -> int:
        """The latest end of its effects: the beginning of a later fault, or the end of the load."""
        later = [other.start for other in self.incidents if other.start > (incident.end or self.run.duration)]
        if (takeover := self._takeover(incident)) is not None:
            later.append(takeover)
        return min([*later, max(self.run.duration, *self.ends[-1:], 0)])

    def hit(self, incident: Incident) -> list[int]:
        """Operations that ended after it began, and started before its effects were over."""
        o = self.run.operations
        until = self.run.duration if incident.end is None else incident.end
        takeover = self._takeover(incident)
        return [
            i
            for i, end in enumerate(o.end)
            if end > incident.start
            and o.begin[i] < until
            and o.client[i] >= 0
            and (takeover is None or end <= takeover or o.begin[i] < takeover - self._lately)
        ]

    def goes_on(self, incident: Incident, failed: Sequence[int]) -> bool:
        """Whether a fault lasts, and the time since its last failure is no longer than earlier pauses."""
        if incident.end is not None or len(failed) < 2:
            return False
        usual = (max(failed) - min(failed)) / (len(failed) - 1)
        return self.run.duration - max(failed) <= max(_ONGOING, 5 * usual)

    def already_dead(self, incident: Incident) -> list[int]:
        """The processes that were dead when a fault stopped the system until the next repair.
        Their deaths may share the blame, as when a majority is lost."""
        earlier = [
            other
            for other in self.incidents
            if other.kind == "crash" and other.start < incident.start < (other.end or self.run.duration)
        ]
        repair = min(other.end or self.run.duration for other in (*earlier, incident))
        successes = zip(self._begins, self.ends)
        if any(begin >= incident.start and end < repair for begin, end in successes):
            return []
        return [process for other in earlier for process in other.who]

    def worst(self, *, latest: bool) -> Incident | None:
        """The incident that did most harm.  ``latest``: of those that no later one has taken over from."""

        def damage(incident: Incident) -> tuple[int, int]:
            gap = self.gap(incident)
            lost = sum(self.run.operations.outcome[i] != 0 for i in self.hit(incident))
            return lost, gap[1] - gap[0] if gap else 0

        candidates = self.incidents
        if latest and candidates:
            *earlier, last = candidates
            lasting = [other for other in earlier if other.end is None or other.end > last.start]
            candidates = [other for other in lasting if self._takeover(other) is None][-3:]
            candidates = [*filter(lambda other: any(damage(other)), candidates), last]
        return max(candidates, key=damage, default=None)

    @property
    def _lately(self) -> int:
        return max(_LATELY, 2 * self.pause)

    def _takeover(self, incident: Incident) -> int | None:
        """The beginning of the first later fault that struck a system which worked despite this one."""
        later = (other.start for other in self.incidents if other.start > incident.start)
        return next((start for start in later if self._worked(incident, start)), None)

    def _worked(self, incident: Incident, at: int) -> bool:
        """Whether nothing failed just before a time, and an operation that began after a fault succeeded."""
        since = at - self._lately
        if bisect.bisect_left(self._failures, since) < bisect.bisect_left(self._failures, at):
            return False
        recent = slice(bisect.bisect_left(self.ends, since), bisect.bisect_right(self.ends, at))
        return any(begin >= incident.start for begin in self._begins[recent])


def median_between(values: Sequence[int]) -> tuple[int, int] | None:
    """A range that contains the median with about 95 % confidence: by the ranks of sorted values.  None: too
    few values."""
    n = len(values)
    if n < 8:
        return None
    low = math.floor(n / 2 - 0.98 * math.sqrt(n))
    return values[max(0, low)], values[min(n - 1, n - 1 - low)]


def is_alike(incident: Incident, d: Disturbance) -> bool:
    """Whether a disturbance repeats an incident for other processes, or in the other direction."""
    same = not d.to or set(d.who) == set(incident.to) or set(d.who) == set(incident.who)
    return same and d.kind != "load"
