"""Fills the sentence of a question with measured figures, directions and winners.

    {hops}               the figure of the first architecture at the last varied value, with its unit
    {1.hops@0}           of the second architecture, at the first value
    {hops:rises}         ``rises from 1.2 to 3.4``, or ``falls``, or ``stays at``; ``rise`` for a plural
    {hops@0:best}        the architectures with the best figure; of one architecture, the best varied values
    {1.hops:times}       ``3.5 times``: the ratio to the first architecture, or of the first to the second;
                         of one architecture, the ratio to its first value
    {spare}, {vital}     the parts whose loss stops nothing, and those whose loss stops everything
    {limit}              what is saturated at the maximum throughput

A sentence has at most three measured numbers.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from polyarch.choosing.studies.sweep import Sweep
from polyarch.evidence.answers.spec import Shown
from polyarch.experiment.results.run import Comparison, RunRecord, Spread
from polyarch.experiment.results.utilisation import FULL, fullest, in_words
from polyarch.report.complexity import complexity
from polyarch.report.effects import distinct, weighed
from polyarch.report.figures import CORES, PER_CORE, Figure, figures_of, latency_of_kind, number, several
from polyarch.report.names import SHARES, unit_of
from polyarch.report.sweep import figures_of_sweep, labels_of
from polyarch.report.tradeoffs import declared_figures

FIELD = re.compile(r"\{(?:(?P<who>\d)\.)?(?P<name>[\w ]+)(?:@(?P<at>\d))?(?::(?P<how>[a-z]+))?\}")
_SHARE = "share"
"""The unit of a figure between 0 and 1, which is written in percent."""
_ALIKE = 1.05
"""Figures that differ by less than this factor count as equal."""


class Row(NamedTuple):
    """One figure of all architectures at all varied values."""

    unit: str
    high_is_better: bool
    cells: Sequence[Sequence[Spread | None]]

    def written(self, spread: Spread) -> str:
        """The median with its unit."""
        if self.unit == _SHARE:
            return _amount(100 * spread.median, "%")
        if self.unit == "bytes" and spread.median == 1:
            return "1 byte"
        return _amount(spread.median, self.unit.replace("us", "µs"))


class Table(NamedTuple):
    """What a sentence can refer to."""

    architectures: Sequence[str]
    values: Sequence[str]
    rows: Mapping[str, Row]
    phrases: Mapping[str, Sequence[str]]
    """For each architecture."""


def table_of(result: Sweep | Comparison, shown: Shown | None = None) -> Table:
    """The figures of a comparison."""
    names = shown.names if shown else ()

    def row(figure: Figure, cells: Sequence[Sequence[Spread | None]]) -> Row:
        return Row(_SHARE if figure.name in SHARES else unit_of(figure), figure.better == "high", cells)

    if isinstance(result, Sweep):
        points = [result.of(name) for name in result.architectures]
        rows = {
            figure.name: row(figure, [[point.figures.get(figure.name) for point in one] for one in points])
            for figure in figures_of_sweep(result)
        }
        return Table(names or labels_of(result.architectures), distinct(result.axis.values), rows, {})
    runs = result.runs
    kinds = [latency_of_kind(kind) for kind in runs[0].latency_by_operation_ms or {}]
    figures = (*figures_of(result), *weighed(result), *kinds, CORES, PER_CORE, *complexity(result))
    rows = {
        figure.name: row(figure, [[None if v is None else Spread.of([v])] for v in map(figure.value, runs)])
        for figure in (*declared_figures(result), *figures)
    }
    of_kills = ("spare", "vital") if result.blast_radius else ()
    phrases = {name: [_parts(result, at, name) for at in range(len(runs))] for name in of_kills}
    if any(run.saturation_utilisation for run in runs):
        phrases["limit"] = [_limit(run) for run in runs]
    return Table(names or [run.architecture for run in runs], [""], rows, phrases)


def _limit(run: RunRecord) -> str:
    full = fullest(run.saturation_utilisation)
    if full is None or full.share < FULL:
        return "waiting, not a busy processor"
    return in_words(full.role, full.part, run.nodes)


def _parts(result: Comparison, at: int, which: str) -> str:
    """``the front or any one server``: the parts whose loss stops no operation, or every operation."""
    run = result.runs[at]
    cards = [c for c in result.blast_radius if c.architecture == run.architecture and c.way == "crash"]
    if which == "spare":
        roles = [card.role for card in cards if card.working and not card.stopped]
    else:
        roles = [card.role for card in cards if card.stops_everything]
    if len(roles) == len(cards) > 1:
        return "any one process"
    named = [f"{'any one' if run.nodes.get(role, 1) > 1 else 'the'} {role}" for role in roles]
    return several(named, "or") if named else "no process"


def filled(template: str, table: Table) -> str:
    """The sentence; empty if one of its figures was not measured."""
    try:
        return FIELD.sub(lambda field: _field(field, table), template)
    except LookupError, ZeroDivisionError:
        return ""


def _field(field: re.Match[str], table: Table) -> str:
    name, how = field["name"], field["how"] or ""
    who, at = int(field["who"] or 0), int(field["at"] or -1)
    if name in table.phrases:
        return table.phrases[name][who]
    row = table.rows[name]
    if how == "best":
        if len(table.architectures) == 1:
            return _best(row, dict(zip(table.values, row.cells[0])))
        return _best(row, {label: cells[at] for label, cells in zip(table.architectures, row.cells)})
    last = _measured(row.cells[who][at])
    if how == "times":
        base = row.cells[0 if who else 1][at] if len(row.cells) > 1 else row.cells[0][0]
        ratio = float(f"{last.median / _measured(base).median:.2g}")
        return f"{ratio:.1f} times" if 1 <= ratio < 10 else f"{ratio:,g} times"
    if not how:
        return row.written(last)
    first, s = _measured(row.cells[who][0]), "s" * how.startswith("rises")
    if row.written(first) == row.written(last):
        return f"stay{s} at {row.written(last)}"
    sure = len(last.runs) == 1 or first.differs(last)
    verb = ("rise" if last.median > first.median else "fall") + s if sure else "goes" if s else "go"
    return f"{verb} from {row.written(first)} to {row.written(last)}"


def _measured(spread: Spread | None) -> Spread:
    if spread is None:
        raise LookupError
    return spread


def _best(row: Row, cells: Mapping[str, Spread | None]) -> str:
    """The best, and those that are as good."""
    medians = {name: _measured(spread).median for name, spread in cells.items()}
    top = (max if row.high_is_better else min)(medians.values())
    return several([name for name, one in medians.items() if max(one, top) <= _ALIKE * min(one, top)], "or")


def _amount(value: float, unit: str) -> str:
    """``2.5 s``, ``40 ms``, ``1,138/s``"""
    if unit == "ms" and value >= 1000:
        value, unit = value / 1000, "s"
    elif unit == "s" and 0 < value < 1:
        value, unit = value * 1000, "ms"
    text = re.sub(r"\.0+$|(?<=\.\d)0$", "", number(value))
    return f"{text}{'' if unit.startswith('/') else ' '}{unit}".rstrip()
