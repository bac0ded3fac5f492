"""Judges a job that a later request has overtaken.

That request may rightly do something else while the job is open.  So only two endings are wrong: the job
undoes what the later request has confirmed, or it keeps further jobs from being done."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from polyarch.diagnosis.oracle.checkers.sequences import Edit, Row, row_of
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Kind, Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change

EXISTS = "(exists)"
"""In place of a column: whether there is such a row at all."""


class Contest(NamedTuple):
    """A cell that the first request leaves as ``edit.old``, and both together as ``edit.new``."""

    edit: Edit
    before: str | None
    """Its row before both."""


def contests(first: Usual, in_order: Usual) -> list[Contest]:
    """The cells in the rows of a job that the later request changes, alike in every sample."""
    found = []
    for change in _lasting_changes(first):
        row, place = row_of(change), place_of(change)
        alone, together = (
            _steady([_cells_after(row, change.before, seen) for seen in usual.samples])
            for usual in (first, in_order)
        )
        differing = [name for name in alone if name in together and alone[name] != together[name]]
        for column in [EXISTS] if EXISTS in differing else differing:
            if not any(place.matches(entry, column) for entry in first.context.ignored):
                edit = Edit(row, Kind(place, "set", column, change.unit), alone[column], together[column])
                found.append(Contest(edit, change.before))
    return found


def undone(contested: Sequence[Contest], seen: Observation) -> list[Edit]:
    """The cells that end as if the later request had not been sent, although it has succeeded."""
    if not seen.is_valid or not all(answer.accepted for answer in seen.answers):
        return []
    return [
        edit
        for edit, before in contested
        if _cells_after(edit.row, before, seen).get(edit.kind.column) == edit.old
    ]


def has_a_job_waiting(each: Sequence[Usual], in_order: Usual, seen: Observation) -> bool:
    """Whether something unusual is left where the job of one of these requests waits.  In both together, the
    later request's own writes would pass for those of a worker that empties a queue."""
    if not in_order.has_queued(seen):
        return False
    return any(usual.is_queued(fact) for fact in in_order.compare(seen).strays for usual in each)


def is_addressed(contest: Contest, first: Usual, later: str) -> bool:
    """Whether the first request stores this row before its job, and the ``later`` one names its key."""
    own = (call for call in first.writes if first.is_awaited(call) and call not in first.job_writes)
    is_stored = any(contest.edit.kind.place.is_named_by(call) for call in own)
    *_, key = contest.edit.row
    return is_stored and key.strip('"') in re.findall(r"[\w.@-]+", later)


def places_of_the_next_job(without: Observation, with_it: Usual) -> set[Place]:
    """Where one more request has changed data in an undisturbed run."""
    places = {place_of(change) for change in _lasting_changes(with_it)}
    return {place for place in places if _rows_in(place, without) != _rows_in(place, with_it.samples[0])}


def lacks_the_next_job(places: set[Place], without: Observation, seen: Observation) -> bool:
    """Whether that request has succeeded, and yet nothing there differs from a run without it."""
    if not places or not seen.is_valid or not all(answer.accepted for answer in seen.answers):
        return False
    return all(_rows_in(place, seen) == _rows_in(place, without) for place in places)


def _lasting_changes(usual: Usual) -> Iterator[Change]:
    """Those in the places that workers write, without queues, caches and logs."""
    writes = usual.job_writes
    facts = usual.facts(usual.samples[0])
    firm = (fact for fact in facts if not (usual.is_doubtful(fact) or usual.is_optional(fact)))
    places = {fact.kind.place for fact in firm if fact.kind.unit in ("row", "document", "key")}
    written = {place for place in places if any(usual.may_touch(call, place) for call in writes)}
    return (change for change in usual.samples[0].changes if place_of(change) in written)


def _rows_in(place: Place, seen: Observation) -> dict[str, str | None]:
    return {change.key: change.after for change in seen.changes if place_of(change) == place}


def _cells_after(row: Row, before: str | None, seen: Observation) -> dict[str, Any]:
    text = next((change.after for change in seen.changes if row_of(change) == row), before)
    if text is None:
        return {EXISTS: False}
    value = json.loads(text)
    return {EXISTS: True, **(value if isinstance(value, dict) else {"": value})}


def _steady(rows: Sequence[dict[str, Any]]) -> dict[str, Any]:
    return {name: value for name, value in rows[0].items() if all(row.get(name) == value for row in rows)}
