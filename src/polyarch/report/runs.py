"""The terminal's display of runs and comparisons, which needs none of the modules of other records."""

from __future__ import annotations

from collections.abc import Iterable

from rich.console import RenderableType

from polyarch.experiment.results.base import parts
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.report.comparison import comparison_document, run_document
from polyarch.report.table import shown


@parts.register
def _(record: RunRecord, width: int, full: bool = False) -> Iterable[RenderableType]:
    return shown(run_document(record), width, full=full)


@parts.register
def _(record: Comparison, width: int, full: bool = False) -> Iterable[RenderableType]:
    return shown(comparison_document(record), width, full=full)
