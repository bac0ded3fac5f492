"""The figures that architectures declare to be about (``Architecture.tradeoff``), in tables and sentences."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from polyarch.core import VITAL, Measure, Tradeoff
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.report.complexity import complexity
from polyarch.report.figures import (
    CORES,
    FIGURES,
    MESSAGES,
    PER_CORE,
    Figure,
    latency_of_kind,
    measured,
    number,
    several,
)
from polyarch.report.names import SHARES, label, unit_of

_STRIKING = 2.0
"""The factor from which a difference is told before the winner."""
_PRICE = 1.2
"""The factor from which a winner's disadvantage is told."""
_OF_KIND = "mean latency of "
_PREDICATES = {
    VITAL: "has fewer|more single points of failure",
    "bytes per operation": "sends fewer|more bytes per operation",
    "call_us": "takes less|more time for a call",
    "copies_per_delivery": "sends each peer fewer|more copies of a message",
    "cores": "needs fewer|more cores",
    "cost_ratio": "costs less|more than a server at this load",
    "detection_s": "takes less|more time to declare a crashed member dead",
    "failed": "lets fewer|more operations fail after a crash",
    "first_client_s": "gets the file to the first client sooner|later",
    "fullest_share": "keeps less|more of the data on its fullest server",
    "hops": "needs fewer|more hops per lookup",
    "imbalance": "spreads the load more|less evenly over its nodes",
    "last_client_s": "gets the file to the last client sooner|later",
    "latency p50": "has a lower|higher median latency",
    "latency p90": "has a lower|higher p90 latency",
    "links": "stores fewer|more addresses on each peer",
    "load_imbalance": "spreads the load more|less evenly over its servers",
    "longest_time_without_s": "spends less|more time without a leader",
    "lost_files": "loses fewer|more files",
    "mean latency of put": "takes less|more time for a write",
    "mean_wait_s": "has a shorter|longer wait for entry",
    "messages per operation": "sends fewer|more messages per operation",
    "messages_per_change": "sends fewer|more messages per election",
    "messages_per_delivery": "sends fewer|more messages per delivery",
    "messages_per_entry": "sends fewer|more messages per entry",
    "messages_per_hit": "sends fewer|more messages per successful search",
    "missing": "loses fewer|more events",
    "modules that restart together": "restarts fewer|more modules for an update",
    "outdated": "gives fewer|more outdated answers",
    "payload": "sends fewer|more bytes per survey",
    "refused_share": "refuses fewer|more requests",
    "saturation throughput": "has a higher|lower maximum throughput",
    "seconds_to_last": "reaches the last member sooner|later",
    "sessions_lost": "loses fewer|more sessions in a crash",
    "sum_s": "takes less|more time for a sum",
    "unknown": "lets fewer|more operations time out",
    "upkeep": "needs less|more upkeep from each peer",
    "wasted": "does less|more redundant work",
    "wrong": "returns fewer|more wrong results",
    "wrong_totals": "shows readers fewer|more wrong totals",
    "wrongly_dead": "declares fewer|more living members dead",
}
"""By figure: what an architecture does that is better|worse than its rival."""


class Gap(NamedTuple):
    """The values of one figure, by contestant."""

    figure: Figure
    values: Mapping[str, float]
    where: str = ""
    """In a sweep: `` at nodes = 256``."""

    @property
    def best(self) -> str:
        """The contestant with the best value.  Of a cost without a stated direction, less is better."""
        return (max if self.figure.better == "high" else min)(self.values, key=self.values.__getitem__)

    def factor(self, names: Iterable[str] = ()) -> float:
        """How far apart the values of all or some contestants are.  A ratio to 0 depends on the unit, so such
        a difference only just counts as striking."""
        values = [self.values[name] for name in names or self.values]
        positive = [value for value in values if value > 0] or [1.0]
        ratio = max(positive) / min(positive)
        if min(values) <= 0 and max(values) >= 1:
            return max(ratio, _STRIKING)
        return ratio

    def written(self, name: str) -> str:
        """A value with its unit."""
        if self.figure.name in SHARES:
            return f"{number(100 * self.values[name])} %"
        unit = unit_of(self.figure)
        return f"{number(self.values[name])}{'' if unit.startswith('/') else ' '}{unit}".rstrip()


def claim(tradeoff: Tradeoff, gain: str = "", cost: str = "", *, rival: str = "") -> str:
    """What an architecture declares.  ``gain``, ``cost``: texts that follow the names of its figures.
    ``rival``: words in place of the rival's name."""
    unmeasured = tradeoff.unmeasured + (" (not measured here)" if gain or cost else "")
    if not tradeoff.against:
        wins = f"its strength is its {label(tradeoff.wins)}{gain}" if tradeoff.wins else f"it {unmeasured}"
        pays = f"the price is the {label(tradeoff.pays)}{cost}" if tradeoff.pays else f"it {unmeasured}"
        if tradeoff.wins in _PREDICATES:
            wins = f"it {_predicate(tradeoff.wins, better=True)}{gain}"
        return f"I{wins[1:]}, but {pays}."
    wins = _predicate(tradeoff.wins, better=True) + gain if tradeoff.wins else unmeasured
    pays = _predicate(tradeoff.pays, better=False) + cost if tradeoff.pays else unmeasured
    return f"Compared with {rival or tradeoff.against}, it {wins}, but {pays}."


def _predicate(figure: str, *, better: bool) -> str:
    """``sends fewer messages per operation``"""
    words = _PREDICATES.get(figure) or f"has a better|worse figure for {label(figure)}"
    return re.sub(r"(\w+)\|(\w+)", r"\1" if better else r"\2", words)


def declared(runs: Iterable[RunRecord]) -> list[str]:
    """The names of the figures that these architectures are about."""
    return list(dict.fromkeys(name for run in runs for name in run.tradeoff))


def declared_figures(comparison: Comparison) -> list[Figure]:
    """The figures that the architectures of a comparison are about."""

    def vital(run: RunRecord) -> int | None:
        cards = [c for c in comparison.blast_radius if (c.architecture, c.way) == (run.architecture, "crash")]
        return sum(card.stops_everything for card in cards) if cards else None

    known = (*map(measured, comparison.measures), *FIGURES, CORES, PER_CORE, Figure(VITAL, "", "low", vital))
    named = {figure.name: figure for figure in (*known, *complexity(comparison))}
    return [named.get(name) or _other(name) for name in declared(comparison.runs)]


def _other(name: str) -> Figure:
    """The latency of one kind of operation, or an architecture's own metric."""
    if name.startswith(_OF_KIND):
        return latency_of_kind(name.removeprefix(_OF_KIND))

    def value(run: RunRecord) -> float | None:
        metric = run.metrics.get(name)
        return metric if isinstance(metric, int | float) else None

    return Figure(name, "", None, value)


def message_count(measures: Sequence[Measure]) -> list[Figure]:
    """The messages of an operation, unless the job counts them itself, with those that follow the answer."""
    return [] if any(measure.name.startswith("messages_per_") for measure in measures) else [MESSAGES]


def gaps_of(comparison: Comparison) -> list[Gap]:
    """The declared figures that a comparison's other sentences leave out, if two correct systems have them.
    Where no price per core was measured, messages are the price."""
    told = (VITAL, CORES.name, MESSAGES.name, *(figure.name for figure in complexity(comparison)))
    figures = [one for one in declared_figures(comparison) if one.name not in told]
    if declared(comparison.runs) and not any(map(PER_CORE.value, comparison.runs)):
        figures += message_count(comparison.measures)
    runs = [run for run in comparison.runs if run.correct]
    gaps = [
        Gap(figure, {run.architecture: value for run in runs if (value := figure.value(run)) is not None})
        for figure in figures
    ]
    return [gap for gap in gaps if len(gap.values) > 1]


def widest(gaps: Sequence[Gap]) -> Gap | None:
    """The figure that differs most, if that is striking."""
    return max((gap for gap in gaps if gap.factor() >= _STRIKING), key=Gap.factor, default=None)


def contrast(gap: Gap) -> str:
    """``The largest difference is in messages per operation: 10.7 for chord and 782 for flooding.``"""
    first, *_, last = sorted([*gap.values] * 2, key=gap.values.__getitem__)
    ends = [f"{gap.written(name)} for {name}" for name in (first, last)]
    values = several(ends) if len(gap.values) == 2 else f"from {ends[0]} to {ends[1]}"
    return f"The largest difference{gap.where} is in {label(gap.figure.name)}: {values}."


def price(winner: str, gaps: Sequence[Gap], told: Gap | None) -> str:
    """The figure in which a winner is farthest behind; empty if there is none.  ``told``: one whose values
    need not be repeated."""

    def behind(gap: Gap) -> float:
        return gap.factor([winner, gap.best]) if winner in gap.values else 1.0

    gap = max(gaps, key=behind, default=None)
    if gap is None or behind(gap) < _PRICE:
        return ""
    paid = f"For its lead, {winner} pays with {label(gap.figure.name)}"
    if gap is told:
        return f"{paid}."
    return f"{paid}{gap.where}: {gap.written(winner)}, against {gap.written(gap.best)} for {gap.best}."
