"""Tells a cache from other keys by how a journey has used it, whatever its store is called.

Sessions, holds and one-time tokens expire too, so an expiry alone says nothing."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.own_systems.instruments.feeds.feed import LIFETIME


class Use(NamedTuple):
    """A request of a journey."""

    seen: Observation
    is_read: bool
    cookies: str = ""
    """Those that it has sent or received."""


def caches_in(journey: Sequence[Use]) -> set[Place]:
    """The families of keys that pages miss and then fill, and that writes never edit; and their versions."""
    filled, edited = set[Place](), set[Place]()
    for use in journey:
        for key in (change for change in use.seen.changes if change.unit == "key" and change.after):
            place = place_of(key)
            is_session = any(word in use.cookies for word in re.findall(r"[A-Za-z0-9]{8,}", key.table))
            is_fill = key.before is None and _looks_up(use.seen, place)
            if is_session or not key.expires or not (is_fill or use.is_read or key.key == LIFETIME):
                edited.add(place)
            elif is_fill and use.is_read:
                filled.add(place)
    caches = filled - edited
    return caches | {*_versions(journey, caches)}


def _looks_up(seen: Observation, place: Place) -> bool:
    """Whether its first call to a place only reads."""
    first = next((timed for timed in seen.calls if place.is_named_by(timed.call)), None)
    return first is not None and not is_write(first)


def _versions(journey: Sequence[Use], caches: set[Place]) -> Iterator[Place]:
    """The keys after whose change a page reads them, and fills the same entry under their new value."""
    values: dict[Place, str] = {}
    earlier: dict[tuple[str, ...], str] = {}
    for use in journey:
        for key in (change for change in use.seen.changes if change.unit == "key" and change.after):
            if place_of(key) not in caches:
                if not use.is_read:
                    values[place_of(key)] = str(key.after).strip('"')
            elif use.is_read:
                for word in re.finditer(r"[0-9a-f]{8,}|\d+", key.table):
                    rest = key.store, key.table[: word.start()], key.table[word.end() :]
                    if earlier.setdefault(rest, word[0]) != word[0]:
                        named = (place for place, value in values.items() if value == word[0])
                        yield from (place for place in named if _looks_up(use.seen, place))
