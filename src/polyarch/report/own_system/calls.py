"""Faults at single calls in a report: the marked waterfall, what changed, and what was covered."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from polyarch.diagnosis.oracle.aims import Aim
from polyarch.diagnosis.oracle.call_records import (
    UNJUDGED,
    WRONG,
    CallResult,
    Calls,
    Difference,
    Race,
    RequestCalls,
    Writes,
)
from polyarch.report.document import Cell, Grid, Row
from polyarch.report.figures import counted, several

_WORK = {"lost": "undone", "twice": "done twice", "partial": "half done"}
_BAR, _NAME, _CHANGES = 10, 34, 3


def account_sentences(calls: Calls | None) -> Iterator[str]:
    """The sum of all writes, and the requests whose verdict is open."""
    if calls and calls.writes and calls.writes != Writes(0, 0, 0):
        yield f"{calls.writes.words}."
    if calls and calls.unjudged:
        kinds = [words for kind, words in _WORK.items() if calls.unknown(kind)]
        names = [*calls.unjudged[:3], *["other requests"] * bool(calls.unjudged[3:])]
        work = f"the work of {several(names, 'or')}"
        yield f"It is unknown whether a fault leaves {work} {several(kinds, 'or')}."


def coverage_sentences(calls: Calls | None) -> Iterator[str]:
    """How many calls were hit, and the limits of that."""
    if calls is None:
        return
    every = [call for request in calls.requests for call in request.calls]
    if faults := sum(one.outcome != "missed" for call in every for one in call.struck):
        yield (
            f"Requests that write make {counted(len(every), 'call')}, of which {calls.hit} "
            f"{'was' if calls.hit == 1 else 'were'} hit, with {counted(faults, 'fault')}."
        )
    if calls.raced:
        yield f"Requests were made to overlap in {counted(calls.raced, 'race')}."
    yield from calls.limits


def call_grids(calls: Calls | None, *, wrong: bool) -> Iterator[Grid]:
    """The waterfalls of the requests that went ``wrong``, or those of the others."""
    yield from map(race_grid, calls.races if calls and wrong else ())
    for request in calls.requests if calls else ():
        outcomes = {one.outcome for call in request.calls for one in call.struck}
        if outcomes and bool(outcomes & {*WRONG}) == wrong:
            yield _waterfall(request)
            yield from _changes(request)


def race_grid(race: Race) -> Grid:
    """Both requests side by side, with time running downwards."""
    held, *rest = race.after
    rows: list[Row] = [[name, ""] for name in _around(race.before, 0, 3)]
    rows += [
        [Cell("│ held" if at == 0 else "│", "quiet"), name]
        for at, name in enumerate(_around(race.during, 2, 3))
    ]
    rows += [[Cell(held, "bad"), ""], *([name, ""] for name in _around(rest, 1, 0))]
    changes = (
        f"{one.figure}: {_signed(one.observed)} instead of {_signed(one.usual)}"
        for one in race.changes[:_CHANGES]
    )
    return Grid(
        f"A race in {race.first}", [race.first, race.second], rows, words=True, note="\n".join(changes)
    )


def _around(names: Sequence[str], first: int, last: int) -> Sequence[str]:
    if (hidden := len(names) - first - last) <= 1:
        return names
    return [*names[:first], f"… {hidden} calls", *names[len(names) - last :]]


def _waterfall(request: RequestCalls) -> Grid:
    whole, rows = max(one.end_ms for one in request.calls) or 1.0, list[Row]()
    for number, one in enumerate(request.calls, 1):
        begin = min(_BAR - 1, round(_BAR * one.begin_ms / whole))
        bar = " " * begin + "━" * max(1, round(_BAR * one.end_ms / whole) - begin)
        name, result = f"{one.call.caller} → {one.call.callee}: {one.call.name}", _result(one)
        name = name if len(name) <= _NAME else name.replace(": ", ":\n", 1)
        rows.append([f"{number}{'*' * (result.tone == 'bad')}", name, Cell(bar, "bar"), result])
    return Grid(
        f"A fault at each call of {request.request}", ["", "call", "time", "outcome"], rows, words=True
    )


def _result(call: CallResult) -> Cell:
    odd = [one for one in call.struck if one.outcome in (*WRONG, *UNJUDGED)]
    text = "\n".join(dict.fromkeys(f"{Aim(call.call, one.fault).label}: {one.outcome}" for one in odd))
    if any(one.outcome in WRONG for one in odd):
        return Cell(text, "bad")
    return Cell("fine", "good") if call.struck and not odd else Cell(text or "not tried", "quiet")


def _changes(request: RequestCalls) -> Iterator[Grid]:
    """A column for each of the first different changes."""
    columns: dict[tuple[Difference, ...], str] = {}
    for number, call in enumerate(request.calls, 1):
        for one in call.struck:
            if one.outcome in WRONG and one.changes and len(columns) < _CHANGES:
                columns.setdefault(one.changes, f"call {number},\n{Aim(call.call, one.fault).label}")
    rows: list[Row] = []
    for figure, usual in {one.figure: one.usual for column in columns for one in column}.items():
        seen = [next((one.observed for one in column if one.figure == figure), None) for column in columns]
        rows.append([figure, _signed(usual), *(Cell(_signed(n), "" if n == usual else "bad") for n in seen)])
    if rows:
        yield Grid(
            f"What {request.request} changes in the stores",
            ["data", "usually", *columns.values()],
            rows,
            words=True,
        )


def _signed(change: float | None) -> str:
    return "" if change is None else f"{change:+g}" if change else "0"
