"""Keeps recent results, because the checkers look at one observation many times."""

from __future__ import annotations

import gc
from collections.abc import Callable
from typing import Generic, TypeVar

T = TypeVar("T")

_RESULTS, _ROWS = 32, 600_000
"""Enough for the samples of a race and its result.  A row's facts take up to a kilobyte."""


class Recent(Generic[T]):
    """A cache that is limited by rows.  Its keys are compared, which is faster than hashing all rows."""

    def __init__(self) -> None:
        self._entries: list[tuple[object, int, T]] = []

    def get(self, key: object, rows: int, compute: Callable[[], T]) -> T:
        """The result for a key.  Callers must not change it."""
        known = next((entry for entry in self._entries if entry[0] == key), None)
        result = known[2] if known else _without_collections(compute)
        entries = [(key, rows, result), *(entry for entry in self._entries if entry is not known)][:_RESULTS]
        while entries[1:] and sum(entry[1] for entry in entries) > _ROWS:
            entries.pop()
        self._entries = entries
        return result


def _without_collections(compute: Callable[[], T]) -> T:
    """Facts have no cycles, and the garbage collector would scan them again and again as they grow."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        return compute()
    finally:
        if was_enabled:
            gc.enable()
