"""The page of ``break`` and ``run``: the table of requests, then the findings.  All else is folded."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape

from polyarch.diagnosis.findings.record import OF_WRITES, Diagnosis, Finding, Location, Moment
from polyarch.report.document import Cell, Grid
from polyarch.report.own_system.diagnosis import diagnosis_document, outcome
from polyarch.report.own_system.findings import also_seen, by_cause, is_mild, label_of, subject_of, title_of
from polyarch.report.own_system.moves import limit_sentences, moves_grid
from polyarch.report.own_system.reach import reach_sentences, unreached_sentences
from polyarch.report.own_system.sequence_diagram import sequence_diagram
from polyarch.report.own_system.service_map import map_of_calls, service_map
from polyarch.report.own_system.services import service_sentences
from polyarch.report.own_system.writes import (
    COLUMN_KEY,
    column_of,
    gap_sentences,
    kinds_sentences,
    repair_sentences,
    repeat_sentences,
    requests_grid,
)
from polyarch.report.page import folded, grid_element, picture_element, table_element

_WITHOUT_OUTAGES = "The table covers races and faults at single calls, but no outages."
_NOVELTY = {True: " NEW", False: " (accepted)", None: ""}
_OF_REQUESTS = {
    "FOUND": "an error",
    "warn": "a warning",
    "again": "sent twice, it does its work twice, which may be intended",
    "ok": "the experiments showed nothing of this kind",
    "?": "neither shown nor ruled out",
    "-": "left out by your options",
}
_OF_MOVES = {
    "yes": "the journey works there",
    "if": "it works under the condition beside it",
    "NO": "it does not work",
    "?": "neither shown nor ruled out",
    "-": "not tried",
}
_OPEN = 4
"""Findings that are unfolded at first.  Each takes about half a screen."""


def page_title(found: Diagnosis) -> str:
    """The names of Compose files are all alike, so the project's comes first."""
    return f"{found.project or found.system}: what breaks it"


def diagnosis_elements(found: Diagnosis) -> str:
    """Without any write, the map of the services takes the place of the table."""
    document, groups, requests = diagnosis_document(found), by_cause(found), requests_grid(found)
    drawing, gaps = "", _paragraphs(gap_sentences(found))
    if not found.only_writes and (services := service_map(found, outcome, groups)):
        drawing = f'<section class="opening">{picture_element(services)}</section>'
    observed = map_of_calls(found, groups) if found.only_writes else None
    file = _paragraphs([found.system] if found.project else [])
    parts = [
        f"<header><h1>{escape(page_title(found))}</h1>{file}</header>",
        _moves(found, groups) if found.moves else "",
        _requests(requests, groups) if requests.rows else drawing,
        _paragraphs([_WITHOUT_OUTAGES] if requests.rows and found.experiments else [], "quiet"),
        f'<p class="answer">{escape(" ".join(document.answer))}</p>',
        _paragraphs([found.fallback], "bad"),
        _paragraphs(repair_sentences(found), "good"),
        _paragraphs(
            [
                *reach_sentences(found),
                *repeat_sentences(found),
                *service_sentences(found, full=True),
                *kinds_sentences(found),
                *limit_sentences(found),
            ]
        ),
        picture_element(observed) if observed else "",
        *(_finding(number, group) for number, group in enumerate(groups, 1)),
        "<h2>Details</h2>",
        folded("What was not tested, and why", f'<div id="untested">{gaps}</div>' if gaps else ""),
        folded("What was not reached, and why", _paragraphs(unreached_sentences(found))),
        folded(f"Notes ({len(found.remarks)})", _paragraphs(found.remarks)),
        folded("The map of the services", drawing if requests.rows else ""),
        *(folded(one.title, table_element(one)) for one in document.brief if one != requests),
        folded("Calls and costs", "".join(grid_element(one) for one in document.details if one.rows)),
        folded("About this run", _paragraphs(document.notes)),
    ]
    return '<div class="diagnosis">' + "\n".join(filter(None, parts)) + "</div>"


def _paragraphs(texts: Iterable[str], tone: str = "plain") -> str:
    return "".join(f'<p class="{tone}">{escape(text)}</p>' for text in texts if text)


def _requests(grid: Grid, groups: Sequence[Sequence[Finding]]) -> str:
    """Each error and each warning is a link to its finding."""
    numbers: dict[tuple[object, str], int] = {}
    for number, group in enumerate(groups, 1):
        for place in ((name, column_of(one)) for one in group for name in (one.request, one.other)):
            numbers.setdefault(place, number)
    rows = []
    for request, *cells in grid.rows:
        made = f"<td>{escape(str(request)).replace('/', '<wbr>/')}</td>"
        for kind, cell in zip(OF_WRITES, cells):
            assert isinstance(cell, Cell)
            link = numbers.get((request, kind))
            text = f'<a href="#finding-{link}">{cell.text}</a>' if link else cell.text
            if cell.text == "?":
                text = '<a href="#untested">?</a>'
            made += f'<td class="{cell.tone}">{text}</td>'
        rows.append(made)
    return _table("requests", grid.names, rows) + _legend(grid, _OF_REQUESTS, f"{COLUMN_KEY}.")


def _moves(found: Diagnosis, groups: Sequence[Sequence[Finding]]) -> str:
    """Each verdict with a finding is a link to the first one."""
    grid, rows = moves_grid(found), []
    for move, (name, cell, because) in zip(found.moves, grid.rows):
        assert isinstance(cell, Cell)
        own = (n for n, group in enumerate(groups, 1) if any(one.move == move.name for one in group))
        text = f'<a href="#finding-{link}">{cell.text}</a>' if (link := next(own, None)) else cell.text
        rows.append(
            f'<td>{escape(str(name))}</td><td class="{cell.tone}">{text}</td><td>{escape(str(because))}</td>'
        )
    return _table("moves", grid.names, rows) + _legend(grid, _OF_MOVES)


def _legend(grid: Grid, meanings: Mapping[str, str], *more: str) -> str:
    """The meanings of the words that a table has."""
    used = {cell.text for row in grid.rows for cell in row if isinstance(cell, Cell)}
    words = "; ".join(f"{word}: {meaning}" for word, meaning in meanings.items() if word in used)
    return f'<p class="legend"><small>{"<br>".join(map(escape, (*more, f"{words}.")))}</small></p>'


def _table(style: str, names: Iterable[str], rows: Iterable[str]) -> str:
    head, body = (
        "".join(f"<th>{escape(one)}</th>" for one in names),
        "".join(f"<tr>{one}</tr>" for one in rows),
    )
    return f'<table class="{style}"><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>'


def _finding(number: int, group: Sequence[Finding]) -> str:
    """The anchor is inside the fold, so that a link opens it."""
    first = group[0]
    is_open = number == 1 or (number <= _OPEN and first.surprises and first.severity == "error")
    tone = "quiet" if is_mild(first) or first.new is False else "bad"
    error = " (error)" if first.severity == "error" else ""
    summary = (
        f'{number}. <span class="{tone}">{label_of(first)}{error}{_NOVELTY[first.new]}</span> '
        f"{escape(title_of(first))} <code>{escape(subject_of(first))}</code>"
    )
    others = "".join(_paragraphs([one.evidence]) + _command(one.repeat) for one in group[1:])
    body = "".join(_explanation(first)) + folded(also_seen(group) or "Related findings", others)
    return (
        f'<details class="finding"{" open" if is_open else ""}><summary>{summary}</summary>'
        f'<div id="finding-{number}">{body}</div></details>'
    )


def _explanation(finding: Finding) -> Iterator[str]:
    yield _paragraphs([finding.afterwards], "bad")
    for label, words in ("It lacks", finding.missing_words), ("It also shows", finding.surplus_words):
        if words:
            yield f"<p>{label}: <code>{escape(' '.join(words))}</code></p>"
    yield _paragraphs([finding.evidence])
    if finding.story:
        yield _timeline(finding)
    if finding.sequence:
        yield picture_element(sequence_diagram(finding.sequence))
    if finding.rows:
        rows = (
            f'<td>{escape(one.table)}</td><td data-name="before">{escape(one.before)}</td>'
            f'<td data-name="after">{escape(one.after)}</td>'
            for one in finding.rows
        )
        yield _table("changed", ["data", "before", "after"], rows)
    yield _paragraphs([finding.advice])
    yield _command(finding.repeat)
    yield folded("Repeat it on another machine", _command(finding.command))


def _command(line: str) -> str:
    return f"<pre><code>{escape(line)}</code></pre>" if line else ""


def _timeline(finding: Finding) -> str:
    """A lane for each actor, with time running downwards."""
    names = {"first": f"first: {finding.request}", "second": f"second: {finding.other}"}
    actors = sorted(dict.fromkeys(one.actor for one in finding.story), key=lambda one: one == "second")
    shown = set[Location]()
    steps = (
        f'<li class="{"own" if one.actor == actors[0] else "other"}">'
        f"<small>{escape(names.get(one.actor, one.actor))}</small>{_moment(one, shown)}</li>"
        for one in finding.story
    )
    return f'<ol class="timeline{" lanes" if actors[1:] else ""}">{"".join(steps)}</ol>'


def _moment(moment: Moment, shown: set[Location]) -> str:
    """Each caller stands only once in a timeline."""
    locations = [*moment.locations[:1], *(one for one in moment.locations[1:] if one not in shown)]
    shown.update(locations)
    result = f" → {moment.result}" if moment.result else ""
    lines = (f"<small>{escape(str(one))}</small><code>{escape(one.source)}</code>" for one in locations)
    return f"<div><b>{escape(moment.call.name)}</b>{escape(result)}</div>{''.join(lines)}"
