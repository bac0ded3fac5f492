"""The rows of a finding before and after its experiment.  Records are shared, so most values are hidden."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence

from polyarch.core.redaction import redacted_field
from polyarch.diagnosis.findings.record import ChangedRow
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.checkers.wording import name_of, shown
from polyarch.diagnosis.oracle.key_names import queue_name
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.instruments.feeds.feed import Change, net

_TABLES, _ROWS, _COLUMNS = 4, 3, 6
"""Enough to recognise the damage, and few enough for one screen."""
_LARGEST = 100_000
"""A larger number may be a telephone number or an account."""
_HIDDEN = "…"


def changed_rows(changes: Iterable[Change], items: Sequence[Item]) -> tuple[ChangedRow, ...]:
    """The first few in each table that a finding is about."""
    rows, found = net(changes), list[ChangedRow]()
    tables = {one.kind.place: one.kind for one in items if one.kind.unit not in ("call", "message")}
    for place, kind in [*tables.items()][:_TABLES]:
        name, own = name_of(kind._replace(column="")), [one for one in rows if place_of(one) == place]
        found += [_row(name, one) for one in own[:_ROWS]] or [ChangedRow(name, "", "unchanged")]
        if own[_ROWS:]:
            found.append(ChangedRow(name, "", f"and {len(own) - _ROWS} more"))
    return tuple(found)


def _row(name: str, change: Change) -> ChangedRow:
    """A changed row shows the cells that differ.  One that came or went shows only its numbers."""
    before, after = _cells(change.before), _cells(change.after)
    is_update, has_columns = None not in (change.before, change.after), change.unit in ("row", "document")
    columns = [one for one in before | after if before.get(one) != after.get(one)]

    def value(column: str, cell: object) -> str:
        if cell is None or isinstance(cell, bool):
            return json.dumps(cell)
        if not has_columns and is_update and isinstance(cell, str) and cell.removeprefix("-").isdecimal():
            cell = float(cell)  # a counter
        if not has_columns and (not is_update or redacted_field(name, str(cell)) != str(cell)):
            return _HIDDEN
        if isinstance(cell, int | float) and abs(cell) < _LARGEST:
            return shown(column, float(cell)) or _HIDDEN
        return (shown(column, cell) if is_update and isinstance(cell, str) else "") or _HIDDEN

    def text(row: str | None, cells: dict[str, object]) -> str:
        if row is None:
            return f"no {change.unit}"
        label = str if change.unit == "row" else queue_name  # the fields of other units may be users' ids
        said = [f"{label(one)} = {value(one, cells.get(one))}".removeprefix(" = ") for one in columns]
        listed = ", ".join([*said[:_COLUMNS], _HIDDEN] if said[_COLUMNS:] else said)
        return f"1 {change.unit}" if listed in ("", _HIDDEN) and not is_update else listed

    return ChangedRow(name, text(change.before, before), text(change.after, after))


def _cells(row: str | None) -> dict[str, object]:
    try:
        value = json.loads(row or "{}")
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {"": value}
