"""Aggregates the results of several rounds: latencies, throughput, costs and outcomes of operations."""

from __future__ import annotations

import itertools
import math
from collections.abc import Collection, Iterable, Mapping, Sequence

from polyarch.core.control import Caused
from polyarch.core.outcomes import Done
from polyarch.experiment.load.generator import LoadResult
from polyarch.experiment.measure.histogram import Histogram
from polyarch.experiment.results.backlog import Backlog
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.run import Cost, Operations


def latency_of(results: Sequence[LoadResult]) -> tuple[Latency | None, dict[str, Latency]]:
    """Percentiles of merged histograms in ms: of all operations, and of each kind."""
    kinds: dict[str, Histogram] = {}
    for result in results:
        for name, data in result.latency.items():
            kinds.setdefault(name, Histogram()).merge(Histogram.from_dict(data))
    total = Histogram()
    for histogram in kinds.values():
        total.merge(histogram)
    whole = Latency.of(total, kinds.values()) if total.count else None
    return whole, {name: Latency.of(h) for name, h in sorted(kinds.items())}


def throughput_of(results: Sequence[LoadResult]) -> float | None:
    """Successful operations per second; None if each took longer than the load, so that the figure has no
    meaning."""
    seconds, in_time = sum(r.seconds for r in results), sum(r.in_time for r in results)
    if not seconds or (not in_time and any(r.ok for r in results)):
        return None
    return round(in_time / seconds, 3)


def cost_of(results: Sequence[LoadResult], caused: Sequence[Caused]) -> Cost | None:
    """Mean cost of an operation, from these results and the messages that the trials have caused."""
    n, reached = sum(r.accounted for r in results), sum(r.reached for r in results)
    if not n:
        return None
    known = not any(c.unmeasured for c in caused)
    return Cost(
        messages=round(sum(c.messages for c in caused) / n, 3),
        bytes=round(sum(c.bytes for c in caused) / n, 1) if known else None,
        hops=round(sum(r.hops for r in results) / reached, 3) if reached else None,
    )


def backlog_in(results: Sequence[LoadResult]) -> Backlog | None:
    """The backlog that grows least among those measured, because a single one may be chance."""
    return min((r.backlog for r in results if r.backlog), key=lambda backlog: backlog.growth, default=None)


def failures_of(history: Sequence[Done]) -> dict[str, int]:
    """The number of failures by code."""
    codes: dict[str, int] = {}
    for done in history:
        if done.outcome != "ok":
            codes[done.code] = codes.get(done.code, 0) + 1
    return dict(sorted(codes.items()))


def never_done(
    history: Sequence[Done], expected: Collection[str] = (), patience: float | None = None
) -> dict[str, str]:
    """The kinds of operation that never succeeded, with their latest failure, preferably one that is not a
    timeout.  ``expected``: codes of refusals that are correct results.  ``patience``: the job's."""
    kinds = {done.name: done for done in history}
    kinds |= {done.name: done for done in history if done.code not in _TOO_LATE}
    for done in history:
        if done.outcome == "ok" or done.code in expected:
            kinds.pop(done.name, None)

    def why(done: Done) -> str:
        if patience and done.code == "timeout" and done.end - done.start > 0.99 * patience:
            return f"it was given up after {patience:g} s, the job's patience"
        return done.detail if done.detail and done.code in _SAID else f"{done.code} {done.detail}".rstrip()

    return {kind: why(done) for kind, done in kinds.items()}


_TOO_LATE = ("timeout", "overloaded")
"""Failures that say little about their cause."""
_SAID = ("broken", *_TOO_LATE)
"""Codes that add no information to their message."""


def outcomes_of(results: Sequence[LoadResult], expected: Collection[str]) -> Operations:
    """The outcomes of loads' operations, without their history.  ``expected``: codes of refusals that are
    correct results."""
    refused = sum(result.codes.get(code, 0) for result in results for code in expected)
    return Operations(
        attempted=sum(r.attempted for r in results),
        ok=sum(r.ok for r in results),
        failed=sum(r.failed for r in results) - refused,
        unknown=sum(r.unknown for r in results),
        expected_refusals=refused,
    )


def part_of(history: Sequence[Done], results: Sequence[LoadResult]) -> list[Done]:
    """The operations of these consecutive loads."""
    return [done for r in results for done in history[r.first : r.first + r.attempted]]


def silence(
    ends: Sequence[float], operations: Iterable[tuple[float, float]], start: float, until: float
) -> tuple[float, float] | None:
    """The longest time after ``start`` during which operations waited and none succeeded; None if fewer than
    three did.  ``ends``: of successful operations, in order; ``operations``: start and end of each."""
    later = [end for end in ends if end > start]
    first = next((end for end in later if end >= until), until)
    moments = [start, *(end for end in later if end < until), first]
    begin, end = max(itertools.pairwise(moments), key=lambda pair: pair[1] - pair[0])
    return (begin, end) if sum(b < end and e > begin for b, e in operations) >= 3 else None


def outage_of(history: Sequence[Done], fault: float, load_end: float = math.inf) -> float | None:
    """Seconds without a success after the start of a fault; None if that is not unusually long.
    Nobody asks after ``load_end``, so that time does not count."""
    until = min(load_end, max((done.end for done in history), default=0.0))
    good = sorted((d for d in history if d.outcome == "ok" and d.end <= until), key=lambda done: done.end)
    all_ = [(done.intended, done.end) for done in history]
    if (found := silence([done.end for done in good], all_, fault, until)) is None:
        return None
    usual = [done for done in good if done.end < fault] or [d for d in good if d.intended >= found[1]]
    pause = max((b.end - a.end for a, b in itertools.pairwise(usual)), default=0.0)
    took = sorted(done.end - done.intended for done in usual)
    if not usual or found[1] - found[0] <= 2 * pause + took[len(took) // 2]:
        return None
    return round(found[1] - found[0], 6)


def is_unended(history: Sequence[Done], outage: float | None, load_end: float = math.inf) -> bool:
    """Whether an outage of so many seconds lasted until the end of the load."""
    until = min(load_end, max((done.end for done in history), default=0.0))
    last = max((done.end for done in history if done.outcome == "ok" and done.end <= until), default=0.0)
    return outage is not None and until - last > outage - 1e-5


def lost_with(losses: Mapping[str, tuple[float, Sequence[str]]], begin: float, seconds: float) -> list[str]:
    """The processes that were lost together with their machines during a load, as faults.  ``losses``: by
    machine, the time of the loss and the processes."""
    return [
        f"crash:{process}@{at - begin:.3f}"
        for at, processes in losses.values()
        for process in processes
        if 0 <= at - begin < seconds
    ]
