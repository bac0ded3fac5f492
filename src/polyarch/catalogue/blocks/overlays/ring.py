"""Arithmetic on a ring of identifiers: 0, 1, …, 2^bits - 1, and then 0 again (Chord, section IV).

Nodes and keys share the ring.  "Clockwise" is the direction of growing identifiers; a key belongs to its
*successor*, the first node clockwise from the key, its own place included.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence

from polyarch.jobs.lookup import identifier


def located(key: int | str, bits: int) -> tuple[float, str]:
    """The place of a key on the viewer's ring, and its identifier (``Architecture.locate``)."""
    place = identifier(key, bits) if isinstance(key, str) else key % (1 << bits)
    return place / (1 << bits), str(place)


def within(key: int, a: int, b: int) -> bool:
    """Whether ``key`` is in (a, b]: clockwise after ``a`` and not after ``b``.  (a, a] is the whole ring: a
    single node owns all keys."""
    if a < b:
        return a < key <= b
    return key > a or key <= b


def between(key: int, a: int, b: int) -> bool:
    """Whether ``key`` is in (a, b), open at both ends.  (a, a) is everything but ``a``."""
    if a < b:
        return a < key < b
    return key > a or key < b


def distance(a: int, b: int, bits: int) -> int:
    """Steps clockwise from ``a`` to ``b``."""
    return (b - a) & ((1 << bits) - 1)


def successor_index(ring: Sequence[int], key: int) -> int:
    """The index, in a sorted sequence of identifiers, of the successor of ``key``."""
    index = bisect_left(ring, key)
    return index if index < len(ring) else 0


class Ring:
    """Consistent hashing: servers on a ring, each at several places to balance their shares (Karger et al.,
    "Consistent hashing and random trees", 1997)."""

    def __init__(self, servers: Sequence[str], places: int = 16) -> None:
        marks = sorted((identifier(f"{s}/{i}", 64), s) for s in servers for i in range(places))
        self._places = [place for place, _ in marks]
        self._owners = [server for _, server in marks]
        self._known: dict[str, list[str]] = {}

    def walk(self, key: str) -> list[str]:
        """All servers, clockwise from the key."""
        if key not in self._known:
            at = successor_index(self._places, identifier(key, 64))
            self._known[key] = list(dict.fromkeys(self._owners[at:] + self._owners[:at]))
        return self._known[key]


def in_digits(identifier: int, bits: int, b: int) -> str:
    """The first digits of an identifier in base 2^b, in which routing compares prefixes."""
    digits = [f"{identifier >> shift & (1 << b) - 1:x}" for shift in range(bits - b, -1, -b)]
    return ("" if b <= 4 else ".").join(digits[:8])


def located_in_digits(key: int | str, bits: int, b: int) -> tuple[float, str]:
    """The place of a key on the viewer's ring, and its identifier in base 2^b.  A short identifier is
    followed by its number, which messages show."""
    turn, place = located(key, bits)
    digits = in_digits(int(place), bits, b)
    return turn, f"{digits} ({place})" if bits <= 12 else digits
