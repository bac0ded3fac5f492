"""Results: records that can display themselves, and that other tools can read.

``report/display.py`` registers the display functions ``parts``, ``page`` and ``write`` for each kind of
record.  It is imported when a record is first displayed, unless the record names a smaller module.
"""

from __future__ import annotations

import io
import shutil
import sys
from collections.abc import Iterable, Mapping, Sequence
from functools import singledispatch
from importlib import import_module
from pathlib import Path
from typing import Any, ClassVar, Literal, TypeVar

import msgspec

from polyarch.core.printable import printable
from polyarch.core.records import Record
from polyarch.core.redaction import without_secrets
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import is_ours, write_file
from polyarch.experiment.results.stored import PROFILE, RECORD, Format

T = TypeVar("T")


class ResultRecord(Record):
    """The result of an experiment: a prompt shows its answer, a notebook also its charts."""

    stored_as: ClassVar[Format] = RECORD
    shown_by: ClassVar[str] = "display"
    """The module of ``polyarch.report`` that is tried first for its display."""

    def to_dict(self) -> dict[str, Any]:
        """The record as dictionaries, lists and plain values, as in its JSON file."""
        return _document(self)

    def rows(self) -> list[dict[str, Any]]:
        """Flat rows for ``pandas.DataFrame`` or ``polars.DataFrame``: one for each run, with a column for
        each figure, named like its attribute (``latency_ms.p99``).  Figures that were not measured are
        None."""
        rows = [flat(part) for part in without_secrets(self)._rows()]
        return [{name: row.get(name) for name in dict.fromkeys(n for r in rows for n in r)} for row in rows]

    def _rows(self) -> Iterable[Any]:
        return [self]

    def save(self, file: str | Path) -> None:
        """Write the record as JSON."""
        save(self, file)

    def report(self, folder: str | Path) -> Path | None:
        """Write a page with charts into a folder; returns the file to open, or None if there is nothing to
        report."""
        return write_report(self, Path(folder))

    def text(self, *, full: bool = False) -> str:
        """The output of the command line; ``full``: with all figures."""
        from polyarch.experiment.results.console import SafeConsole

        written = io.StringIO()
        width = shutil.get_terminal_size((100, 24)).columns
        # Force plain text, whatever rich detects about a notebook and the environment.
        console = SafeConsole(file=written, width=width, force_jupyter=False, color_system=None)
        console.print(*parts(shown(self), width, full), sep="\n", crop=False)
        return "\n".join(line.rstrip() for line in written.getvalue().splitlines()).strip("\n")

    def __repr__(self) -> str:
        try:
            return self.text()
        except Exception:  # for example a schedule whose file was deleted: show something anyway
            return super().__repr__()

    def _repr_html_(self) -> str:
        return page(shown(self))


def shown(record: T) -> T:
    """The record as it may be displayed: without secrets, and without characters that control a terminal."""
    return without_secrets(record, printable)


def flat(values: Any, above: str = "") -> dict[str, Any]:
    """Flatten nested records and dictionaries.  Lists of strings are joined; each verdict has its own
    column."""
    row: dict[str, Any] = {}
    named = values if isinstance(values, Mapping) else msgspec.structs.asdict(values)
    for name, value in named.items():
        if isinstance(value, Mapping | msgspec.Struct):
            row |= flat(value, f"{above}{name}.")
        elif not isinstance(value, Sequence) or isinstance(value, str):
            row[above + name] = value
        elif name == "verdicts":
            row |= {f"{above}{name}.{verdict.name}": verdict.outcome for verdict in value}
        elif all(isinstance(one, str) for one in value):
            row[above + name] = ", ".join(value)
    return row


def _registered(display: Any, record: object) -> bool:
    """Whether there is a function for this kind of record, once its module has been imported."""
    for module in getattr(record, "shown_by", "display"), "display":
        import_module(f"polyarch.report.{module}")
        if display.dispatch(type(record)) is not display.dispatch(object):
            return True
    return False


@singledispatch
def parts(record: object, width: int, full: bool = False) -> Iterable[Any]:
    """The parts of a record's display, from top to bottom, as rich objects with lines of at most ``width``
    characters; ``full``: with all figures."""
    if _registered(parts, record):
        return parts(record, width, full)
    raise TypeError(f"{type(record).__name__} has no display function")


@singledispatch
def page(record: object) -> str:
    """The display as HTML, with charts."""
    return page(record) if _registered(page, record) else as_text(record)


def as_text(record: object) -> str:
    """The terminal's output as HTML."""
    from polyarch.experiment.results.console import SafeConsole

    console = SafeConsole(file=io.StringIO(), force_jupyter=False, record=True, width=100)
    console.print(*parts(record, 100), sep="\n", crop=False)
    return console.export_html(inline_styles=True, code_format="<pre>{code}</pre>")


@singledispatch
def write(record: object, folder: Path) -> Path | None:
    """Write a page with charts into a folder; returns the file to open, or None if there is nothing to
    report."""
    return write(record, folder) if _registered(write, record) else None


def write_report(record: object, folder: Path) -> Path | None:
    """Like ``write``, without secrets.  If there is nothing to report, an earlier run's page is removed."""
    written = write(shown(record), folder)
    if written is None and is_ours(earlier := folder / "index.html", outputs.PAGE):
        earlier.unlink()
    return written


def _document(record: Record, order: Literal["deterministic"] | None = None) -> dict[str, Any]:
    """The content of a record's file: without secrets, and with the version of its format."""
    document: dict[str, Any] = msgspec.to_builtins(without_secrets(record), order=order)
    return {**document, "polyarch": record.stored_as.mark} if isinstance(record, ResultRecord) else document


def dumps(record: Record) -> str:
    """The record as indented JSON with a stable order of keys and a newline at the end."""
    compact = msgspec.json.encode(_document(record, "deterministic"))
    return msgspec.json.format(compact, indent=2).decode() + "\n"


def save(record: Record, file: str | Path) -> None:
    """Write ``record`` to ``file``, or to standard output if it is ``-``.  Creates missing folders."""
    is_profile = isinstance(record, ResultRecord) and record.stored_as is PROFILE
    write_text(file, dumps(record), outputs.PROFILE if is_profile else outputs.RECORD)


def write_text(file: str | Path, text: str, output: outputs.Output) -> None:
    """Write to a file, or to standard output if it is ``-``."""
    if str(file) == "-":
        sys.stdout.write(text)
        sys.stdout.flush()
        return
    write_file(file, text, output)
