"""Compares the values that two versions store for the same writes, whether or not a page shows them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures.unchanged import is_work
from polyarch.diagnosis.copy.scenario import Outcome
from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.observation import Context
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.recording.links import leaves_of

_LONGEST = 12
"""Characters of an amount or of a choice.  A longer value may be a token, which differs in any two runs."""


class Value(NamedTuple):
    """A value that is not empty, in its column or key."""

    table: str
    column: str
    text: str

    @property
    def name(self) -> str:
        """``patients.allergy``"""
        return f"{self.table}.{self.column}" if self.column else self.table


def stored_by(writes: Iterable[Outcome], context: Context) -> set[Value]:
    """Without caches, files, and what the user ignores."""
    values = set[Value]()
    for write in writes:
        usual = Usual(context, [write.seen])
        places = {fact.kind.place for fact in usual.facts(write.seen) if is_work(usual, fact)}
        for change in write.seen.changes:
            if place_of(change) in places and not change.expires:
                own = _values_in(change, change.after)
                values.update(value for value in own if not _is_ignored(place_of(change), value, context))
    return values


def converted(old: Outcome, new: Outcome, context: Context) -> set[str]:
    """Both forms of the values that a user sends, and that only one version stores as they are."""
    typed = {text for _, text in new.step.form.fields if len(text) <= _LONGEST}
    before, after = (_by_column(stored_by([write], context)) for write in (old, new))
    found = set[str]()
    for name in before.keys() & after.keys():
        differing = before[name] ^ after[name]
        if differing & typed and not hints.REFERENCE.search(name):
            found |= differing
    return found


def lost(old: set[Value], new: set[Value], typed: set[str], migration: Sequence[Change]) -> list[Value]:
    """The values of the old version that the migration has removed, although the new one stores them too.
    So one that it converts is not lost, and neither is one that it moves."""
    removed = Counter(value for change in migration for value in _values_in(change, change.before))
    added = Counter(value for change in migration for value in _values_in(change, change.after))
    arrived = {value.text for value in added - removed}
    refilled = {value.name for value in added - removed}
    expected_elsewhere = {value.text for value in new - old}
    found = []
    for value in sorted(old.intersection(removed - added)):
        if value.text in typed:
            is_lost = value.text not in arrived and (value in new or value.text in expected_elsewhere)
        else:  # a timer may have changed a state meanwhile
            is_lost = value in new and value.name not in refilled
        if is_lost:
            found.append(value)
    return found


def _values_in(change: Change, row: str | None) -> Iterator[Value]:
    for path, value in leaves_of((row or "").encode(errors="replace")):
        if value not in (None, ""):
            yield Value(place_of(change).table, path.partition(".")[0], str(value).removesuffix(".0"))


def _is_ignored(place: Place, value: Value, context: Context) -> bool:
    return any(place.matches(pattern, value.column) for pattern in context.ignored)


def _by_column(values: Iterable[Value]) -> dict[str, set[str]]:
    texts = defaultdict[str, set[str]](set)
    for value in values:
        texts[value.name].add(value.text)
    return texts
