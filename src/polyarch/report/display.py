"""The display of records on a terminal, as text, and as pages."""

from __future__ import annotations

from collections.abc import Iterable
from functools import singledispatch
from pathlib import Path
from typing import Any

from rich.console import RenderableType

from polyarch.choosing.studies.placement import Placed
from polyarch.choosing.studies.scale import Scale
from polyarch.choosing.studies.sweep import Sweep
from polyarch.choosing.studies.transparency import Transparency
from polyarch.diagnosis.findings.record import Costs, Diagnosis
from polyarch.experiment.results.base import ResultRecord, page, parts, write
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.results.profile import Profile
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.experiment.results.traced import Traced
from polyarch.report.checking import checks, histories, stores, transactions  # noqa: F401  (their displays)
from polyarch.report.choice import terminal  # noqa: F401  (its display)
from polyarch.report.choice.choosing import choice_document
from polyarch.report.choice.placing import placed_document
from polyarch.report.comparison import comparison_document, environment, run_document
from polyarch.report.deploy.plan import Exported
from polyarch.report.document import Document
from polyarch.report.exporting import exported_document
from polyarch.report.own_system.diagnosis import costs_document, diagnosis_document, diagnosis_lines
from polyarch.report.own_system.page import diagnosis_elements, page_title
from polyarch.report.own_system.writes import writes_lines
from polyarch.report.page import elements, framed, write_page
from polyarch.report.predicting import profile_document, traced_document
from polyarch.report.scale import scale_document
from polyarch.report.sweep import sweep_document
from polyarch.report.table import Command, shown
from polyarch.report.transparency import transparency_document

_Command = Command
"""Its name in ``programs.py``."""


@singledispatch
def document(record: Any) -> Document:
    """The document for a result."""
    raise TypeError(f"{type(record).__name__} has no display function")


document.register(RunRecord, run_document)
document.register(Comparison, comparison_document)
document.register(Choice, choice_document)
document.register(Costs, costs_document)
document.register(Diagnosis, diagnosis_document)
document.register(Sweep, sweep_document)
document.register(Scale, scale_document)
document.register(Placed, placed_document)
document.register(Transparency, transparency_document)
document.register(Exported, exported_document)
document.register(Traced, traced_document)
document.register(Profile, profile_document)


@parts.register
def _(record: ResultRecord, width: int, full: bool = False) -> Iterable[RenderableType]:
    return shown(document(record), width, full=full)


@parts.register
def _(record: Diagnosis, width: int, full: bool = False) -> Iterable[RenderableType]:
    if record.only_writes:
        return writes_lines(record, width, full=full)
    return diagnosis_lines(record, width, full=full)


@write.register
def _(record: Diagnosis, folder: Path) -> Path:
    return write_page(Document(title=page_title(record)), record, folder, content=diagnosis_elements(record))


@page.register
def _(record: Diagnosis) -> str:
    return framed(diagnosis_elements(record))


@write.register
def _(record: ResultRecord, folder: Path) -> Path:
    runs = getattr(record, "runs", ()) or [
        run for p in getattr(record, "points", ()) for run in getattr(p, "runs", ())
    ]
    return write_page(document(record), record, folder, environment(runs))


@page.register
def _(record: ResultRecord) -> str:
    return framed(elements(document(record)))
