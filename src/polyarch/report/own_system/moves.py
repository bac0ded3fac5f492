"""The answers of ``break --as`` and ``--since``: a row for each architecture, or for each stage."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator

from msgspec.structs import replace
from rich.console import RenderableType
from rich.text import Text

from polyarch.diagnosis.findings.record import Diagnosis, Moved
from polyarch.report.document import Cell, Grid, Row
from polyarch.report.figures import several

_CELLS = {
    "yes": Cell("yes", "good"),
    "if": Cell("if"),
    "no": Cell("NO", "bad"),
    "unknown": Cell("?"),
    "untried": Cell("-", "quiet"),
}
_STYLES = {"yes": "green", "if": "yellow", "no": "bold red", "unknown": "yellow", "untried": "dim"}
_STAGES = {"old-code": "old code, new schema", "both-versions": "both versions"}


def _names(found: Diagnosis) -> tuple[str, str, str]:
    return "stage" if found.since else "architecture", "works", "because"


def _rows(found: Diagnosis) -> Iterator[Moved]:
    """As they are shown.  All stages often have one obstacle."""
    for before, row in zip((None, *found.moves), found.moves):
        is_repeated = found.since and before and before.because == row.because
        yield replace(
            row, name=_STAGES.get(row.name, row.name), because="the same" if is_repeated else row.because
        )


def moves_grid(found: Diagnosis) -> Grid:
    """It has no rows without ``--as``."""
    rows: list[Row] = [[row.name, _CELLS[row.works], row.because] for row in _rows(found)]
    title = f"The upgrade from {found.since}" if found.since else "Where it works"
    return Grid(title, [*_names(found)], rows, words=True, folds=True)


def limit_sentences(found: Diagnosis) -> list[str]:
    """What the verdicts leave open or depend on, each once."""
    names: dict[str, list[str]] = {}
    for row in found.moves:
        in_the_table = [other.because for other in found.moves] if found.since else [row.because]
        gaps = (f"Not tested: {gap}." for gap in row.gaps if gap not in in_the_table)
        for sentence in *gaps, *row.remarks:
            names.setdefault(sentence, []).append(row.name)
    if found.since:
        return [*names]
    return [f"{', '.join(those)}: {sentence}" for sentence, those in names.items()]


def moves_lines(found: Diagnosis, width: int) -> Iterator[RenderableType]:
    """The table."""
    names, rows = _names(found), [*_rows(found)]
    size = max(len(names[0]), *(len(row.name) for row in rows)) + 2
    head = f"{names[0].ljust(size)}{names[1]}  "
    yield Text(head + names[2])
    for row in rows:
        because = textwrap.wrap(row.because, max(20, width - len(head)), break_on_hyphens=False)
        yield Text.assemble(
            row.name.ljust(size),
            (_CELLS[row.works].text.ljust(len(names[1]) + 2), _STYLES[row.works]),
            ("\n" + " " * len(head)).join(because),
        )
    yield ""


def upgrade_sentence(found: Diagnosis) -> str:
    """One of three verdicts, unless the run has shown none of them."""
    migration, old_code, both, rollback = (row.works for row in found.moves)
    if migration == "no":
        said = "The upgrade fails"
    elif "no" in (old_code, both):
        said = "The old version must stop first"
        if migration != "yes":
            said += "; whether the upgrade works then is undecided"
    elif {migration, old_code, both} != {"yes"} or found.interrupted or _has_other_doubts(found):
        said = "The upgrade is undecided"
    else:
        endings = {"yes": "", "no": ", but not rolled back"}
        said = "As far as this journey shows, the change can be rolled out"
        said += endings.get(rollback, "; the rollback is undecided")
    return f"{said} ({found.calls.seconds if found.calls else 0.0:.0f} s)."


def _has_other_doubts(found: Diagnosis) -> bool:
    return any(not reason.startswith("rollback: ") for reason in found.undecided)


def moves_sentence(found: Diagnosis) -> str:
    """``This journey breaks with replicas; it works with cdn (41 s).``"""
    verbs = {"no": "breaks with", "yes": "works with", "unknown": "is undecided with"}
    groups = {verb: [row.name for row in found.moves if row.works == works] for works, verb in verbs.items()}
    clauses = [f"{verb} {several(names)}" for verb, names in groups.items() if names]
    conditional: dict[str, list[str]] = {}
    for row in found.moves:
        if row.works == "if":
            conditional.setdefault(row.because, []).append(row.name)
    clauses += (f"works with {several(names)} if {clause}" for clause, names in conditional.items())
    seconds = found.calls.seconds if found.calls else 0.0
    about_rows = tuple(f"{row.name}: " for row in found.moves)
    is_partial = found.dropped or any(not reason.startswith(about_rows) for reason in found.undecided)
    subject = "What could be tested" if is_partial else "This journey"
    return f"{subject} {'; it '.join(clauses)} ({seconds:.0f} s)." if clauses else "Nothing could be tried."
