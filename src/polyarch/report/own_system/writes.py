"""The answer about writes: a table like a test runner's, and the reasons for its question marks."""

from __future__ import annotations

import dataclasses
import functools
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from rich.console import RenderableType
from rich.text import Text

from polyarch.diagnosis.findings.record import OF_WRITES, Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import AT_A_CALL, AT_CALLS
from polyarch.diagnosis.oracle.call_records import Calls, Gap, ignoring
from polyarch.diagnosis.oracle.outages import counted
from polyarch.report.document import Cell, Grid, Row
from polyarch.report.own_system.brevity import Room, room_for
from polyarch.report.own_system.calls import call_grids, coverage_sentences
from polyarch.report.own_system.closing import closing, closing_lines
from polyarch.report.own_system.findings import findings_lines, indented, shortened_to, subject_of, title_of
from polyarch.report.own_system.moves import limit_sentences, moves_lines
from polyarch.report.own_system.reach import reach_sentences, unreached_sentences
from polyarch.report.own_system.services import service_sentences
from polyarch.report.table import Command, grid_lines

_CELLS = {
    "ok": Cell("ok", "good"),
    "found": Cell("FOUND", "bad"),
    "warning": Cell("warn"),
    "again": Cell("again"),
    "open": Cell("?"),
    "untried": Cell("-", "quiet"),
}
_OTHER_RISKS = {"repeated-mail": "twice", "half-repeat": "twice", "crash-at-call": "stuck"}
"""By cause, the kinds of the risks at a call that are not about half-done work."""
_WORST_FIRST = ("found", "warning", "open")
COLUMN_KEY = (
    "race: wrong after an overlap; twice: done twice; partial: half done; lost: confirmed but missing"
)


class _Parts(NamedTuple):
    """Those of an answer that take long to work out for a large application."""

    grid: Grid
    reasons: list[str]
    closing: list[str]


class _Note(NamedTuple):
    text: str
    style: str


def requests_grid(found: Diagnosis) -> Grid:
    """What has become of each kind of write, the worst first."""
    writes = found.calls.kinds_of_write if found.calls else []
    cells = {write.request: [_cell(found, write.request, kind) for kind in OF_WRITES] for write in writes}
    requests = sorted(cells, key=lambda request: [word not in cells[request] for word in _WORST_FIRST])
    rows: list[Row] = [[request, *(_CELLS[word] for word in cells[request])] for request in requests]
    return Grid(
        "What races and faults at single calls do", ["request", *OF_WRITES], rows, words=True, folds=True
    )


def _cell(found: Diagnosis, request: str, kind: str) -> str:
    verdict = found.verdict(request, kind)
    about_it = (one for one in found.findings or () if request in (one.request, one.other))
    own = [finding for finding in about_it if column_of(finding) == kind]
    are_mild = all(finding.severity == "warning" or finding.kind == "risk" for finding in own)
    if verdict in ("found", "ok") and own and are_mild:
        return "warning"
    return verdict


def column_of(finding: Finding) -> str:
    """A risk at a call is a milder form of damage, such as half-done work that a retry completes."""
    if finding.kind == "risk" and finding.call:
        return _OTHER_RISKS.get(finding.cause, "partial")
    return finding.kind


def repair_sentences(found: Diagnosis) -> list[str]:
    """The findings of the baseline that are gone.  Under load, one may also be missing by chance."""
    said = (
        f"Repaired: {one.kind} in {one.request}."
        if one.call and not one.move
        else f"No longer seen: {title_of(one)} ({subject_of(one)})."
        for one in found.repaired
    )
    return [*dict.fromkeys(said)]


def limits_beside_gaps(found: Diagnosis) -> list[str]:
    """What the faults at calls have covered, without the reasons that ``gap_sentences`` gives."""
    if found.moves:
        return []
    reasons = tuple(gap.reason for gap in found.calls.gaps) if found.calls else ()
    return [one for one in coverage_sentences(found.calls) if not one.startswith(reasons)]


def gap_sentences(found: Diagnosis) -> list[str]:
    """Each reason for a question mark once, with the requests that have it and with its cure."""
    groups: dict[object, list[Gap]] = {}
    races = set[str]()
    for gap in found.calls.gaps if found.calls else ():
        is_open = any(found.verdict(gap.request, kind) == "open" for kind in gap.kinds)
        if is_open and gap.reason not in races:
            if gap.kinds == ("race",) and gap.request in gap.reason:
                races.add(gap.reason)  # its partner has the same sentence
            is_about_data = gap.ignore and gap.ignore != (gap.request,)
            groups.setdefault(
                gap.ignore if is_about_data else gap.reason.replace(gap.request, ""), []
            ).append(gap)
    said = [f"{name} was not tested: {reason.rstrip('.')}." for name, reason in found.dropped.items()]
    for gaps in groups.values():
        first, others = gaps[0], [*dict.fromkeys(one.request for one in gaps)][1:]
        also = f" The same goes for {others[0] if len(others) == 1 else f'{len(others)} other requests'}."
        if "The same goes for" in first.reason:
            also = also.replace("The same goes for", "It also holds for")
        entries = [entry for one in gaps for entry in one.ignore if entry != found.front]
        said.append(f"{first.reason}{also if others else ''}{ignoring(entries)}")
    return said


def gap_lines(found: Diagnosis, reasons: Sequence[str], width: int, room: Room | None) -> list[Text]:
    """The ``gap_sentences``, and the repairs."""
    gaps, repairs = [*reasons], shortened_to(" ".join(repair_sentences(found)), room)
    if room and gaps[room.reasons :]:
        gaps[room.reasons :] = [f"--full gives {counted(len(gaps) - room.reasons, 'further reason')}."]
    gaps = [shortened_to(gap, room) for gap in gaps]
    lines = [Text(indented(one, width, "? ")) for one in gaps]
    return [*lines, Text(repairs, style="green")] if repairs else lines


def reach_lines(found: Diagnosis, *, full: bool) -> list[Text]:
    """How much was reached."""
    details = unreached_sentences(found) if full else []
    return [*map(Text, reach_sentences(found)), *(Text(sentence, style="dim") for sentence in details)]


def repeat_sentences(found: Diagnosis) -> list[str]:
    """What ``again`` means, if the table has it."""
    every = found.calls.done_again if found.calls else ()
    if not any(found.verdict(name, "twice") == "again" for name in every):
        return []
    return [
        '"again" marks the requests that do their work twice if they are sent twice. That is right for a new '
        "post. If it is a bug, as for a refund, list the request under once in polyarch.yaml."
    ]


def kinds_sentences(found: Diagnosis) -> list[str]:
    """Which kinds of experiment were made.  Records before 0.5.0 do not say."""
    calls = found.calls or Calls()
    if not calls.made and not calls.not_made:
        return []
    struck = (fault for request in calls.requests for call in request.calls for fault in call.struck)
    ways = {fault.fault for fault in struck if fault.outcome != "missed"}
    made = [way.plural for name, way in AT_A_CALL.items() if name in ways]
    made += [name for name in calls.made if name != AT_CALLS]
    if found.experiments:
        made.append("outages")
    return [*calls.timers, f"Experiments made: {', '.join(made) or 'none'}."]


def _table(grid: Grid, width: int) -> Iterator[Text]:
    """A long request loses its middle, so that each write keeps one line."""
    styles, room = {"good": "green", "bad": "bold red", "quiet": "dim"}, max(20, width - 31)
    size = min(room, max(len(str(row[0])) for row in (grid.names, *grid.rows)))
    for name, *cells in grid.names, *grid.rows:
        text = str(name)
        line = Text(
            text.ljust(size) if len(text) <= size else f"{text[: size // 2]}…{text[size // 2 + 1 - size :]}"
        )
        for title, cell in zip(grid.names[1:], cells):
            word, tone = (cell, "") if isinstance(cell, str) else cell
            line.append(f"  {word:{max(5, len(title))}}", styles.get(tone, ""))
        line.rstrip()
        yield line


def writes_lines(found: Diagnosis, width: int, *, full: bool) -> Iterator[RenderableType]:
    """The whole answer of ``break`` in a terminal."""
    answer = functools.partial(
        _answer, found, _Parts(requests_grid(found), gap_sentences(found), [*closing(found)])
    )
    return answer(None if full else room_for(answer), width)


def _answer(found: Diagnosis, parts: _Parts, room: Room | None, width: int) -> Iterator[RenderableType]:
    yield from findings_lines(found, width, room)
    for wrong in () if room else (True, False):
        for timeline in call_grids(found.calls, wrong=wrong):
            yield from (*grid_lines(timeline, width), "")
    if found.moves:
        yield from moves_lines(found, width)
    if parts.grid.rows:
        yield from _table_of_writes(parts.grid, width, room)
    notes = gap_lines(found, parts.reasons, width, room)
    if notes := [*notes, *_notes(found, width, room), *reach_lines(found, full=room is None)]:
        yield from notes
        yield ""
    if found.offer:
        words, _, command = found.offer.partition(": ")
        yield from (Text(f"{words}:"), Command(f"  {command}"), "")
    yield from closing_lines(
        [s if s.startswith("ignore: [") else shortened_to(s, room) for s in parts.closing]
    )


def _table_of_writes(grid: Grid, width: int, room: Room | None) -> Iterator[RenderableType]:
    shown = grid.rows[: room.rows] if room else grid.rows
    yield from _table(dataclasses.replace(grid, rows=shown), width)
    if others := grid.rows[len(shown) :]:
        counts = [(sum(_CELLS[word] in row for row in others), _CELLS[word].text) for word in _WORST_FIRST]
        which = ", ".join(f"{number} with {text}" for number, text in counts if number) or "nothing found"
        yield Text(f"… and {counted(len(others), 'more kind')} of write ({which})")
    yield Text(indented(COLUMN_KEY, width, ""), style="dim")
    if any(re.search(r" \(\d+\)$", str(row[0])) for row in shown):
        yield Text("(2) is a later request to the same address that did something else.", style="dim")
    yield ""


def _notes(found: Diagnosis, width: int, room: Room | None) -> list[Text]:
    """What the verdicts leave open or depend on, the most important first."""
    notes = [_Note(f"note: {remark}", "yellow") for remark in (found.fallback, *found.remarks) if remark]
    sentences = *limit_sentences(found), *repeat_sentences(found), *service_sentences(found, full=not room)
    notes += [_Note(f"! {sentence}", "") for sentence in sentences]
    details = kinds_sentences(found)
    if room is None:
        details += [*limits_beside_gaps(found), *found.notes, f"The logs are in {found.logs}"]
    notes += [_Note(sentence, "dim") for sentence in details]
    if room and notes[room.notes + 1 :]:
        notes[room.notes :] = [
            _Note(f"--full has {counted(len(notes) - room.notes, 'further note')}.", "dim")
        ]
    return [Text(indented(shortened_to(note.text, room), width, ""), style=note.style) for note in notes]
