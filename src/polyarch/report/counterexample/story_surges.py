"""Shortens a story: the middle of a surge becomes one line, apart from the rare messages in it."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence

from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.script import Surge
from polyarch.core import Done
from polyarch.report.counterexample.story_lines import Event
from polyarch.report.counterexample.story_watcher import Message
from polyarch.report.figures import counted

_EDGE = 2  # operations that are shown at each end, and around each fault or suspect operation
_LEAST = 10  # operations that are worth a line
_RARE = 6  # messages of one kind

Period = tuple[float, float]


def sentence(surge: Surge) -> str:
    """For the lines above a diagram."""
    operations = counted(surge.operations, "operation")
    return f"burst at {surge.since:.4f} s: client {surge.client} makes {operations} in a row"


def middles(result: Result, conflict: Sequence[Done]) -> list[Period]:
    """The periods in which there are only the operations of surges, none of which is suspect."""
    suspects = {(done.client, done.start) for done in conflict}
    times = [(at, False) for fault in result.schedule.faults for at in (fault.start, fault.end or math.inf)]
    for done in result.history:
        surges = any(s.client == done.client and s.since <= done.start < s.until for s in result.surges)
        dull = surges and done.outcome == "ok" and (done.client, done.start) not in suspects
        times += [(done.start, dull), *[(done.end, False)] * (not dull)]
    periods, run = [], list[float]()
    for at, dull in sorted([*times, (math.inf, False)]):
        if dull:
            run.append(at)
            continue
        if len(run) > _LEAST + 2 * _EDGE:
            periods.append((run[_EDGE], run[-_EDGE]))
        run = []
    return periods


def shown(history: Sequence[Done], periods: Sequence[Period]) -> list[Done]:
    """The operations that begin outside these periods."""
    return [done for done in history if not _within(done.start, periods)]


def outside(messages: Sequence[Message], periods: Sequence[Period]) -> list[Message]:
    """Drop the frequent messages of these periods.  An answer is placed by the time of its call."""
    inside = {m for m in messages if _within((m.request or m).time, periods)}
    counts = Counter(m.method for m in inside if m.asks)
    return [m for m in messages if m not in inside or counts[m.method] <= _RARE or m.faults]


def lines(history: Sequence[Done], periods: Sequence[Period]) -> Iterator[Event]:
    """One for each period, which counts its operations."""
    for since, until in periods:
        names = Counter(done.name for done in history if since <= done.start < until)
        counts = ", ".join(f"{count:,} {name}" for name, count in names.most_common())
        yield Event(until - 1e-9, "several", f"… the burst since {since:.4f}: {counts}", count=names.total())


def _within(time: float, periods: Sequence[Period]) -> bool:
    return any(since - 1e-9 <= time < until - 1e-9 for since, until in periods)
