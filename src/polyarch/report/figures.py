"""The figures in comparisons, and the common rules for writing and ranking them.

Tables, verdicts and charts all use this list, so they agree on which value is better, which are equal, and
the number of digits.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from polyarch.core import Measure, Verdict
from polyarch.experiment.measure.rounds import leading
from polyarch.experiment.results.backlog import Backlog, grows
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.run import BlastRadius, Churned, Comparison, Cost, RunRecord, Spread
from polyarch.experiment.results.utilisation import MACHINE
from polyarch.runtimes.base import Host
from polyarch.runtimes.processors import BUSY


@dataclass(frozen=True, slots=True)
class Figure:
    """One figure of a run: how to find it, its unit, and which direction is better, if any."""

    name: str
    unit: str
    better: Literal["high", "low"] | None
    value: Callable[[RunRecord], float | None]
    """``None`` if it was not measured."""
    spread: Callable[[RunRecord], Spread | None] = lambda _run: None
    sampled: bool = False
    """Whether it describes only successful operations: then values without a variation cannot be compared,
    nor can those of a system that performs less of the job."""


def _latency(percentile: str) -> Figure:
    def value(run: RunRecord) -> float | None:
        latency: Latency | None = run.latency_ms
        return None if latency is None else getattr(latency, percentile)

    def spread(run: RunRecord) -> Spread | None:
        return (run.latency_rounds_ms or {}).get(percentile)

    # The maximum is a single operation, which does not show which architecture is faster.
    better: Literal["low"] | None = None if percentile == "max" else "low"
    return Figure(f"latency {percentile}", "ms", better, value, spread, sampled=True)


def latency_of_kind(kind: str) -> Figure:
    """The latency of one kind of operation: the mean, which even a short round has."""

    def value(run: RunRecord) -> float | None:
        return getattr((run.latency_by_operation_ms or {}).get(kind), "mean", None)

    def spread(run: RunRecord) -> Spread | None:
        return run.latency_rounds_by_operation_ms.get(kind)

    return Figure(f"mean latency of {kind}", "ms", "low", value, spread, sampled=True)


def main_kinds(runs: Sequence[RunRecord]) -> list[str]:
    """The most frequent kind of operation, and the slowest that is not rare: usually a read and a write.  A
    median of all operations shows only the first."""
    each = [run.latency_by_operation_ms for run in runs if run.latency_by_operation_ms]
    common = [kind for kind in (each[0] if each else ()) if all(kind in kinds for kinds in each)]
    counts = {kind: sum(kinds[kind].count for kinds in each) for kind in common}
    if not counts:
        return []
    usual = max(counts, key=counts.__getitem__)
    others = [kind for kind in counts if kind != usual and counts[kind] >= _RARE * sum(counts.values())]
    return [usual, *sorted(others, key=lambda kind: -sum(kinds[kind].mean for kinds in each))[:1]]


_RARE = 0.03


def _cost(part: str, name: str = "") -> Figure:
    def value(run: RunRecord) -> float | None:
        cost: Cost | None = run.cost_per_operation
        return None if cost is None else getattr(cost, part)

    return Figure(f"{name or part} per operation", "", "low", value)


def _present(field: str) -> Callable[[RunRecord], float | None]:
    """A figure of the first churn, if there are several."""
    return lambda run: getattr(run.churn[0], field) if run.churn else None


def measured(measure: Measure) -> Figure:
    """A job's own figure."""

    def value(run: RunRecord) -> float | None:
        metric = run.metrics.get(measure.name)
        return measure.factor * metric if isinstance(metric, int | float) else None

    return Figure(measure.name, measure.unit, measure.better, value)


def plain_name(figure: Figure) -> str:
    """``last client`` for ``last_client_s``"""
    return figure.name.removesuffix(f"_{figure.unit}").replace("_", " ")


def _processor(run: RunRecord) -> float | None:
    """Of all processes except the load generator's, under the highest measured load."""
    for busy, throughput in (
        (run.saturation_utilisation, _saturation(run)),
        (run.utilisation, run.throughput_per_s),
    ):
        if MACHINE in busy and throughput:
            share = busy[MACHINE]["cores"] - busy.get("client", {}).get("cores", 0.0)
            return round(1e3 * share * run.environment.cpus / throughput, 3)
    return None


def _saturation(run: RunRecord) -> float | None:
    spread = run.saturation_throughput_per_s
    return None if spread is None else spread.median


def _unsuccessful(run: RunRecord) -> float | None:
    done = run.saturation_operations
    return 100 * (done.failed + done.unknown) / done.attempted if done and done.attempted else None


def _piles_up(backlog: Backlog | None) -> float | None:
    return None if backlog is None else round(100 * backlog.growth)


PILES_UP = Figure("backlog growth at saturation", "%", None, lambda run: _piles_up(run.saturation_backlog))
SATURATION = Figure(
    "saturation throughput", "/s", "high", _saturation, lambda run: run.saturation_throughput_per_s
)
PER_CORE = Figure(
    "throughput per core", "/s", "high",
    lambda run: run.saturation_per_core_per_s.median if run.saturation_per_core_per_s else None,
    lambda run: run.saturation_per_core_per_s,
)  # fmt: skip
CLIENTS = Figure(
    "throughput of the clients", "/s", "high",
    lambda run: run.throughput_per_s if run.clients is not None else None,
)  # fmt: skip
"""Only for a closed loop: an open loop determines the throughput itself."""
MESSAGES = _cost("messages")
CORES = Figure("cores", "", "low", lambda run: run.cores)
PROCESSOR = Figure("processor time per operation", "ms", "low", _processor)
PERCENTILES = (_latency("p99"), _latency("p90"), _latency("p50"))
"""Latency figures, the most meaningful first."""
FIGURES: tuple[Figure, ...] = (
    SATURATION,
    Figure("failed at saturation", "%", None, _unsuccessful),
    PILES_UP,
    CLIENTS,
    Figure("offered rate", "/s", None, lambda run: run.rate_per_s),
    Figure("throughput", "/s", None, lambda run: run.throughput_per_s if run.clients is None else None),
    *reversed(PERCENTILES),
    _latency("max"),
    Figure("latencies measured", "", None, lambda run: run.latency_ms.count if run.latency_ms else None),
    Figure("operations", "", None, lambda run: run.operations.attempted),
    Figure("failed", "", "low", lambda run: run.operations.failed),
    Figure("unknown", "", "low", lambda run: run.operations.unknown),
    Figure("backlog growth", "%", None, lambda run: _piles_up(run.backlog)),
    MESSAGES,
    _cost("bytes"),
    _cost("hops", "message delays"),  # "hops" are those of an overlay: peers that forward a lookup
    PROCESSOR,
    Figure("processes", "", None, lambda run: run.processes),
    Figure("memory", "MB", "low", lambda run: run.memory_mb),
    Figure("processors used by others", "%", None, lambda run: run.other_programs_percent),
)


CHURN: tuple[Figure, ...] = (
    Figure("online under churn", "peers", None, _present("present_mean")),
    Figure("fewest online", "peers", None, _present("present_least")),
)
"""Number of peers online during churn: a Poisson process may remove all of a small group."""


def figures_of(comparison: Comparison) -> tuple[Figure, ...]:
    """The figures of a comparison: its job's own, and the common ones."""
    return (*map(measured, comparison.measures), *CHURN, *FIGURES)


def _decimals(*values: float) -> int:
    """Number of decimals for the first value, used for the others too."""
    size = abs(values[0])
    if size >= 100 or all(float(value).is_integer() for value in values):
        return 0
    return 1 if size >= 10 else 2 if size >= 1 else max(3, 1 - math.floor(math.log10(size))) if size else 3


def number(value: float) -> str:
    """About three digits, thousands marked: ``3,950``, ``12.4``, ``0.82``; whole numbers are exact."""
    text = f"{value:,.{_decimals(value)}f}"
    return text.rstrip("0").rstrip(".") if abs(value) < 1 and "." in text else text


def write(figure: Figure, run: RunRecord) -> str:
    """``3,950 ± 120``: the figure with its variation and without its unit; empty if it was not measured.  A
    single round has no variation."""
    value = figure.value(run)
    if value is None:
        return ""
    spread = figure.spread(run)
    if spread is None or len(spread.runs) < 2:
        return number(value)
    decimals = _decimals(value, spread.plus_minus)
    return f"{value:,.{decimals}f} ± {spread.plus_minus:,.{decimals}f}"


def percentiles(latency: Latency) -> str:
    """``p50 3.1, p90 7.2, max 25 ms, of 169 answers``: the percentiles that this number of answers
    supports."""
    known = {name: getattr(latency, name) for name in ("p50", "p90", "p99", "max")}
    words = ", ".join(f"{name} {number(value)}" for name, value in known.items() if value is not None)
    return f"{words} ms, of {counted(latency.count, 'answer')}"


def counted(n: int, noun: str) -> str:
    """``1 round``, ``3 rounds``"""
    return f"{n:,} {noun}{'' if n == 1 else 's'}"


def singular(text: str) -> str:
    """``over 1 hop`` for ``over 1 hops``, which a figure was written into; ``1 total was wrong``."""
    text = re.sub(r"(?<![\d,.])1 (?!times\b)(\w{2,}?)((?<=[cs]h)e)?s\b", r"1 \1", text)
    return re.sub(r"(?<![\d,.])(1 \w+) were\b", r"\1 was", text)


def percent(share: float, digits: int = 0) -> str:
    """``12 %``"""
    return f"{100 * share:.{digits}f} %"


def several(words: Iterable[str], last: str = "and") -> str:
    """``front, logic and data``"""
    *others, final = words
    return f"{', '.join(others)} {last} {final}" if others else final


def differ(figure: Figure, one: RunRecord, other: RunRecord) -> bool | None:
    """Whether two measured figures differ; None if undecided."""
    spread, others = figure.spread(one), figure.spread(other)
    if spread is not None and others is not None:
        return spread.differs_in_pairs(others)
    return None if figure.sampled else write(figure, one) != write(figure, other)


_LATE = 0.2
"""The share of the mean latency that the load generator itself may cause."""
_FULL = 0.9
"""Utilisation above which a thread is the limit."""
_FEW = 0.01
"""Difference in the share of failed operations above which a system is not ranked by its speed."""


def _failed(run: RunRecord) -> float:
    done = run.operations
    return (done.failed + done.unknown) / done.attempted if done.attempted else 0.0


def failed_share(runs: Sequence[RunRecord]) -> float:
    """The largest share of operations that one of these rounds lost."""
    return max(map(_failed, runs), default=0.0)


def reliable(shares: Mapping[int, float]) -> set[int]:
    """Those that lose hardly more operations than the one that loses fewest."""
    return {at for at, share in shares.items() if share <= min(shares.values()) + _FEW}


def losses(runs: Sequence[RunRecord]) -> list[str]:
    """A sentence about the systems that lost many operations, which their latencies do not show."""
    names = dict.fromkeys(run.architecture for run in runs if _failed(run) > _FEW)
    most = "up to " * (len(runs) > len({run.architecture for run in runs}))
    shares = {name: failed_share([run for run in runs if run.architecture == name]) for name in names}
    told = several(f"{name} lost {most}{percent(share)}" for name, share in shares.items()) if shares else ""
    return [f"Of the operations, {told}."] if told else []


def best(figure: Figure, runs: Sequence[RunRecord]) -> frozenset[int]:
    """The indices of the best runs by this figure: one, or several that are indistinguishable; empty if there
    is no difference, or if neither direction is better.  A system with wrong results is never the best, and
    one that fails more often than others is not the fastest."""
    sound = reliable({at: _failed(run) for at, run in enumerate(runs) if run.correct})
    measured = [
        (value, at)
        for at, run in enumerate(runs)
        if run.correct and (value := figure.value(run)) is not None
        if not figure.sampled or at in sound
    ]
    if figure.better is None or len(measured) < 2:
        return frozenset()
    values = {at: value for value, at in measured}
    return leading(values, lambda a, b: differ(figure, runs[a], runs[b]), high=figure.better == "high")


def checks(verdicts: Collection[Verdict]) -> str:
    """``5 of 5 hold``, of the promises that could be tested; empty if there were none."""
    tested = [verdict for verdict in verdicts if verdict.promised and verdict.holds is not None]
    unknown = sum(verdict.promised for verdict in verdicts) - len(tested)
    if not tested:
        return "not tested" if unknown else ""
    return f"{sum(verdict.holds is True for verdict in tested)} of {len(tested)} hold"


def outcome(verdict: Verdict) -> str:
    """``holds``, ``VIOLATED``, ``not tested``, ``undecided``; and whether the architecture guarantees it."""
    words = "VIOLATED" if verdict.broken else verdict.outcome
    return words if verdict.promised or verdict.holds else f"{words} (not promised)"


def places(run: RunRecord) -> str:
    """``client in all 10 regions; data, front, logic in Dallas``"""
    by_place: dict[tuple[str, ...], list[str]] = {}
    for role, regions in run.regions.items():
        by_place.setdefault(regions, []).append(role)
    everywhere = run.regions.get("client", ())

    def named(there: tuple[str, ...]) -> str:
        return f"all {len(there)} regions" if there == everywhere and len(there) > 1 else ", ".join(there)

    return "; ".join(f"{', '.join(roles)} in {named(there)}" for there, roles in by_place.items())


def machine(host: Host) -> str:
    """``logic-0, data-0; its clock is 0.21 ms ahead (± 0.05 ms)``"""
    clock, error = number(abs(host.clock_ahead_ms)), number(host.clock_error_ms)
    side = "ahead" if host.clock_ahead_ms >= 0 else "behind"
    lost = f"; lost {number(host.lost_s)} s after the start" if host.lost_s is not None else ""
    return f"{', '.join(host.processes) or 'nothing'}; its clock is {clock} ms {side} (± {error} ms){lost}"


def remarks(comparison: Comparison) -> list[str]:
    """Assumptions behind the ranking."""
    return list(dict.fromkeys(f"{run.architecture}: {places(run)}" for run in comparison.runs if run.regions))


def unsaturated(runs: Sequence[RunRecord]) -> list[str]:
    """Why a maximum throughput is missing, although it was wanted."""
    heavy = [run.saturation_clients or 0 for run in runs if run.saturation_throughput_per_s is None]
    if not any(heavy):
        return []
    return [
        f"Maximum throughput is not compared, because it would take up to {number(max(heavy))} clients; "
        "set --clients, or a higher --handler-cost."
    ]


PILING = "requests are answered before their work is done, and that work piles up"
"""Why a system cannot sustain a throughput that was measured."""


def unsustained(runs: Sequence[RunRecord]) -> list[str]:
    """The systems that answer at a load only by putting off ever more work."""
    said = []
    for load, of in (("the stated load", "backlog"), ("its maximum throughput", "saturation_backlog")):
        behind = [run for run in runs if grows(getattr(run, of))]
        if names := list(dict.fromkeys(run.architecture for run in behind)):
            shares = sorted(_piles_up(getattr(run, of)) or 0 for run in behind)
            share = " to ".join(dict.fromkeys(map(str, (shares[0], shares[-1]))))
            load = load.replace("its", "their") if names[1:] else load
            said.append(f"{several(names)} cannot sustain {load}: {share} % of the accepted work piles up.")
    return said


def warnings(runs: Sequence[RunRecord]) -> list[str]:
    """Reasons why figures may reflect the machine or the load generator, not the architectures."""
    found = list(dict.fromkeys(run.fallback.rstrip(".") for run in runs if run.fallback))
    busy = [run.other_programs_percent or 0.0 for run in runs]
    if max(busy, default=0.0) > BUSY:
        share = " to ".join(dict.fromkeys(f"{share:.0f}" for share in (min(busy), max(busy))))
        found.append(
            f"other programs took {share} % of the processors' time, so throughput may be far too low and "
            "latency too high; repeat the measurement on a quiet machine"
        )
    late = [run for run in runs if _lateness(run) > _LATE]
    if late:
        names = ", ".join(dict.fromkeys(run.architecture for run in late))
        found.append(
            f"the load generator was late: it caused {percent(max(map(_lateness, late)))} of the mean "
            f"latency ({names})"
        )
    full = [run.architecture for run in runs if _asking(run) > _FULL]
    if full:
        found.append(f"the load generator was the limit: {several(full)} may handle more")
    for fault in dict.fromkeys(text for run in runs for text in run.metrics.get("healed_with_the_load", ())):
        found.append(f"{fault} was healed when the load ended; the final checks saw a repaired system")
    return found


def _asking(run: RunRecord) -> float:
    """Utilisation of the load generator's only thread in a closed loop."""
    closed = run.utilisation if run.clients is not None else run.saturation_utilisation
    return closed.get("client", {}).get("thread", 0.0) if run.runtime != "sim" else 0.0


def _lateness(run: RunRecord) -> float:
    """The share of the mean latency before operations were sent."""
    lateness = run.metrics.get("generator_lateness_ms")
    if not isinstance(lateness, dict) or run.latency_ms is None or not run.latency_ms.mean:
        return 0.0
    return float(lateness.get("mean", 0.0)) / run.latency_ms.mean


def churn(churned: Churned) -> str:
    """``31 joined, 25 left, 4 crashed; 57.4 online on average (52 to 61)``"""
    done = f"{churned.joined} joined, {churned.left} left, {churned.crashed} crashed"
    if churned.void:
        done += f", {churned.void} skipped"
    least, most = churned.present_least, churned.present_most
    if churned.present_mean is None:
        return f"{done}; {least} to {most} online"
    return f"{done}; {number(churned.present_mean)} online on average ({least} to {most})"


def recovery(card: BlastRadius) -> str:
    """``1.2 s``, or that it did not recover, with the duration of the observation."""
    if card.recovery_s is not None:
        return f"{number(card.recovery_s)} s"
    return "did not recover" + (f" in {number(card.window_s)} s" if card.window_s is not None else "")


def stops(card: BlastRadius) -> str:
    """Which kinds of operation stop while the process is down: ``checkout``, ``everything``, or nothing."""
    if not card.single_point_of_failure:
        return ""
    return "everything" if card.stops_everything or not card.stopped else several(card.stopped)


def affected(card: BlastRadius) -> str:
    """As ``stops``, with the kinds that fail only in part: ``checkout; some get and put requests``"""
    if card.withheld:
        return "not known"
    return "; ".join(
        filter(None, [stops(card), f"some {several(card.partly)} requests" if card.partly else ""])
    )
