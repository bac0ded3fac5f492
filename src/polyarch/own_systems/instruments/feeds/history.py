"""The states that a store has been in, as a tree of differences.  It needs only the standard library."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Generic, TypeVar

T = TypeVar("T", bound=Hashable)

LOCK_SECONDS = 1
"""How long a rewind waits for a lock.  A poller's transaction ends sooner, and MySQL accepts no fraction."""
BLOCKED = "an open transaction holds a lock on its data"


class NotRewound(Exception):
    """A store cannot be put back.  The message tells the user why."""


class History(Generic[T]):
    """A state is a multiset of items.  Each rewind starts a branch, so earlier experiments do not lengthen
    the path between two states."""

    def __init__(self) -> None:
        self._states: list[tuple[int, dict[T, int]]] = []
        """The parent of each state, which has a lower number, and the difference from it."""
        self._head = 0
        self._pending: dict[T, int] = {}

    def record(self, difference: Mapping[T, int]) -> None:
        """Add items to the current state.  A negative count removes them."""
        if self._states:  # nothing before the first mark is ever restored
            _add(self._pending, difference, 1)

    def mark(self) -> int:
        """The number of the current state."""
        if self._pending or not self._states:
            self._states.append((self._head, self._pending))
            self._head, self._pending = len(self._states) - 1, {}
        return self._head

    def difference_to(self, state: int) -> dict[T, int]:
        """What must be added and removed to reach a state."""
        found: dict[T, int] = {}
        _add(found, self._pending, -1)
        here = self._head
        while here != state:
            if here > state:
                here, step = self._states[here]
                _add(found, step, -1)
            else:
                state, step = self._states[state]
                _add(found, step, 1)
        return found

    def branch_from(self, state: int) -> None:
        """Describe the current state by its difference from another."""
        self._pending = {item: -count for item, count in self.difference_to(state).items()}
        self._head = state


def _add(total: dict[T, int], difference: Mapping[T, int], sign: int) -> None:
    for item, count in difference.items():
        if result := total.pop(item, 0) + sign * count:
            total[item] = result
