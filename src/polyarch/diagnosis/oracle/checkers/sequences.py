"""Judges requests that arrive in another order than the journey's, or that rest on an outdated page.

No serial order can be the standard here, because the bug is in one of them.  The standard is what the
application itself did or showed during the journey."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Iterable, Iterator, Set
from typing import Any, NamedTuple

from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Kind, Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.requests.markup import Tag, tags_of

Row = tuple[str, str, str]
"""A store, a table and a key."""


class Edit(NamedTuple):
    """A cell that a request has changed."""

    row: Row
    kind: Kind
    old: Any
    new: Any


def row_of(change: Change) -> Row:
    """What all changes of one row have in common."""
    return change.store, change.table, change.key


def edits_of(usual: Usual, seen: Observation) -> list[Edit]:
    """Without clocks, caches and what the user has ignored."""
    firm = {(one.kind.place, one.kind.column) for one in usual.facts(seen) if not usual.is_doubtful(one)}
    found = []
    for change in (one for one in seen.changes if one.before and one.after):
        place, old = place_of(change), _cells(change.before)
        for column, new in _cells(change.after).items():
            if old.get(column) != new and (place, column) in firm:
                found.append(
                    Edit(row_of(change), Kind(place, "set", column, change.unit), old.get(column), new)
                )
    return found


def is_applied(edit: Edit, seen: Observation) -> bool:
    """Whether all requests have succeeded, and the cell has its new value."""
    return _ends_as(edit, edit.new, seen)


def is_dropped(edit: Edit, seen: Observation) -> bool:
    """Whether all requests have succeeded, and yet the cell has its old value."""
    return _ends_as(edit, edit.old, seen)


def _ends_as(edit: Edit, value: Any, seen: Observation) -> bool:
    if seen.gap or not seen.hit or not all(one.accepted for one in seen.answers):
        return False
    rows = (_cells(one.after) for one in seen.changes if row_of(one) == edit.row and one.after)
    return any(row.get(edit.kind.column) == value for row in rows)


def stored_values(seen: Observation, place: Place | None = None) -> set[str]:
    """Those of the rows that were written, as a request would send them."""
    written = [one for one in seen.changes if one.after and (place is None or place_of(one) == place)]
    values = {str(value) for one in written for _, value in _leaves(_parsed(one.after))}
    return values | {one.key for one in written}


def shows(page: bytes, value: str) -> bool:
    """Whether a page has this value, and not merely as a part of another."""
    text = page.decode(errors="replace")
    if (data := _parsed(text)) is not None:
        return any(str(leaf) == value for _, leaf in _leaves(data))
    return bool(re.search(rf"""[>"']\s*{re.escape(value)}\s*[<"']""", html.unescape(text)))


def offers(page: bytes) -> set[str]:
    """The values among which a page lets its reader choose: those in lists, or in the controls of a form."""
    if (data := _parsed(page.decode(errors="replace"))) is not None:
        return {str(value) for is_listed, value in _leaves(data) if is_listed}
    return offers_in(tags_of(page))


def offers_in(tags: Iterable[Tag]) -> set[str]:
    """The values of the controls that a reader can see and use."""
    found = set()
    for tag in tags:
        if tag.name in ("option", "button", "input") and tag.get("value"):
            is_hidden = tag.get("type").lower() == "hidden" or "hidden" in tag.attributes
            if not is_hidden and "disabled" not in tag.attributes:
                found.add(tag.get("value"))
    return found


def withdrawn(before: Set[str], after: Set[str]) -> set[str]:
    """What a page no longer offers.  If it has new values too, it has counted or scrolled instead."""
    return {*before - after} if after < before else set()


def _parsed(text: str | None) -> Any:
    try:
        return json.loads(text or "null")
    except ValueError, RecursionError:
        return None


def _cells(row: str | None) -> dict[str, Any]:
    value = _parsed(row)
    return value if isinstance(value, dict) else {}


def _leaves(data: Any) -> Iterator[tuple[bool, Any]]:
    """Each value, after whether it lies in a list."""
    waiting = [(False, data)]
    while waiting:
        is_listed, value = waiting.pop()
        if isinstance(value, dict):
            waiting += ((is_listed, one) for one in value.values())
        elif isinstance(value, list):
            waiting += ((True, one) for one in value)
        elif value is not None:
            yield is_listed, value
