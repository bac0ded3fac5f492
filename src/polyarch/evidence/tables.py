"""The table behind an answer: its figures with plain names, written as in its sentence."""

from __future__ import annotations

import re

from polyarch.choosing.studies.sweep import Sweep
from polyarch.evidence.answers.spec import Shown
from polyarch.evidence.sentences import table_of
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.experiment.results.utilisation import fullest
from polyarch.report.document import Grid, Row
from polyarch.report.effects import case_of, in_case
from polyarch.report.figures import PILES_UP, SATURATION, percent
from polyarch.report.names import label

_USUAL = ("latency p50", "messages per operation", "saturation throughput", "cores", "throughput per core")
"""The figures of a comparison that varies nothing, unless it names others."""
_NOTABLE = 0.02
"""Relative variation of the rounds from which a maximum throughput is written with it."""


def answer_grid(shown: Shown, result: Sweep | Comparison) -> Grid:
    """A column for each varied value, or for each architecture if nothing is varied."""
    table = table_of(result, shown)
    names = [_spaced(name) for name in table.architectures]
    figures = list(shown.figures or _USUAL)
    piles = table.rows.get(PILES_UP.name)
    if SATURATION.name in figures and piles and any(one and one.median for c in piles.cells for one in c):
        figures.insert(figures.index(SATURATION.name) + 1, PILES_UP.name)
    written = {
        label(name): [[row.written(one) if one else "" for one in cells] for cells in row.cells]
        for name in figures
        if (row := table.rows.get(name)) and any(map(any, row.cells))
    }
    rows: list[Row]
    if isinstance(result, Comparison):
        # Its rounds differ, and a close rival causes further ones: another comparison has another median.
        for cell, run in zip(written.get(label(SATURATION.name), ()), result.runs):
            if (
                rounds := run.saturation_throughput_per_s
            ) and rounds.plus_minus >= _NOTABLE * rounds.median > 0:
                cell[0] += f" ± {percent(rounds.plus_minus / rounds.median)}"
        rows = [[name, *(cell for (cell,) in cells)] for name, cells in written.items()]
        rows += [[label(name), *parts] for name, parts in table.phrases.items()]
        return Grid("", ["", *names], rows, texts=1)
    several = len(names) > 1
    if not several and any(busiest := [_busiest(point.runs[0]) for point in result.points]):
        written["busiest resource"] = [busiest]
    rows = []
    for name, each in written.items():
        measured = [(who, cells) for who, cells in zip(names, each) if any(cells)]
        rows += [["" if at else name, *[who] * several, *cells] for at, (who, cells) in enumerate(measured)]
    case = shown.case or case_of(result.axis.parameter)
    columns = shown.columns or [re.sub(r"(?<=\d)(%|ms)", r" \1", in_case(case, v)) for v in table.values]
    return Grid("", ["", *["architecture"] * several, *map(_spaced, columns)], rows, texts=1 + several)


def _spaced(name: str) -> str:
    """``single server`` for ``single_server``; the path of a user's file stays as it is."""
    return name if ".py" in name else name.replace("_", " ")


def _busiest(run: RunRecord) -> str:
    """The busiest part at the maximum throughput, if that was measured."""
    full = fullest(run.saturation_utilisation or {})
    return f"{full.role} {full.part}, {percent(full.share)}" if full else ""
