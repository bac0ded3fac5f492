"""Fills the sentence of a question with measured figures, directions and winners.

    {hops}               the figure of the first architecture at the last varied value, with its unit
    {1.hops@0}           of the second architecture, at the first value
    {hops:rises}         ``rises from 1.2 to 3.4``, or ``falls``, or ``stays at``; ``rise`` for a plural
    {hops@0:best}        the architectures with the best figure; of one architecture, the best varied values
    {forks:%}            a share in percent; also ``rises%``
    {pro}, {con}         what works without a part, and what stops, if parts were killed

A sentence has at most three measured numbers.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from polyarch.experiment.results.run import Comparison, Spread
from polyarch.experiment.studies.sweep import Sweep
from polyarch.report.effects import distinct, failures, unit_of, weighed
from polyarch.report.figures import number, several
from polyarch.report.sweep import figures_of_sweep, labels_of

FIELD = re.compile(r"\{(?:(?P<who>\d)\.)?(?P<name>[\w ]+)(?:@(?P<at>\d))?(?::(?P<how>[a-z]*%?))?\}")
_ALIKE = 1.05
"""Figures that differ by less than this factor count as equal."""


class Row(NamedTuple):
    """One figure of all architectures at all varied values."""

    unit: str
    high_is_better: bool
    cells: Sequence[Sequence[Spread | None]]


class Table(NamedTuple):
    """What a sentence can refer to."""

    architectures: Sequence[str]
    values: Sequence[str]
    rows: Mapping[str, Row]
    phrases: Mapping[str, str]


def table_of(result: Sweep | Comparison) -> Table:
    """The figures of a comparison."""
    if isinstance(result, Comparison):
        rows = {}
        for figure in weighed(result):
            values = [figure.value(run) for run in result.runs]
            cells = [[None if value is None else Spread.of([value])] for value in values]
            rows[figure.name] = Row(unit_of(figure), figure.better == "high", cells)
        phrases = {name: lines[0] for name, lines in zip(("pro", "con"), failures(result)) if lines}
        return Table([run.architecture for run in result.runs], [""], rows, phrases)
    rows = {
        figure.name: Row(
            unit_of(figure),
            figure.better == "high",
            [[point.figures.get(figure.name) for point in result.of(name)] for name in result.architectures],
        )
        for figure in figures_of_sweep(result)
    }
    return Table(labels_of(result.architectures), distinct(result.axis.values), rows, {})


def filled(template: str, table: Table) -> str:
    """The sentence; empty if one of its figures was not measured."""
    try:
        return FIELD.sub(lambda field: _field(field, table), template)
    except LookupError:
        return ""


def _field(field: re.Match[str], table: Table) -> str:
    name, how = field["name"], field["how"] or ""
    if name in table.phrases:
        return table.phrases[name].partition(" (")[0]
    row, who, at = table.rows[name], int(field["who"] or 0), int(field["at"] or -1)
    if how == "best":
        if len(table.architectures) == 1:
            return _best(row, dict(zip(table.values, row.cells[0])))
        return _best(row, {label: cells[at] for label, cells in zip(table.architectures, row.cells)})

    def amount(spread: Spread) -> str:
        return _amount(100 * spread.median, "%") if "%" in how else _amount(spread.median, row.unit)

    last = _measured(row.cells[who][at])
    if not how.startswith("rise"):
        return amount(last)
    first, s = _measured(row.cells[who][0]), "s" * how.startswith("rises")
    if amount(first) == amount(last):
        return f"stay{s} at {amount(last)}"
    sure = len(last.runs) == 1 or first.differs(last)
    verb = ("rise" if last.median > first.median else "fall") + s if sure else "goes" if s else "go"
    return f"{verb} from {amount(first)} to {amount(last)}"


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
