"""Finds the copies of a change on simulated disks, by a value that only this change contains."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from polyarch.core import Visit
from polyarch.core.journal import State
from polyarch.core.wire import encode

_LEAST = 128  # smaller numbers are a single byte, which would be found everywhere
_SHORTEST = 4  # characters


def _values(nested: Iterable[Any]) -> Iterator[Any]:
    for value in nested:
        if type(value) in (tuple, list):
            yield from _values(value)
        else:
            yield value


class Marks:
    """Picks from each visit of a sequence a value by which it can be recognised."""

    def __init__(self) -> None:
        self.seen: set[int | str] = set()

    def of(self, visit: Visit) -> bytes:
        """As a disk stores it: the largest of the numbers that no earlier visit has; without one, the last of
        such texts, but not the first of the visit, which is its subject.  Empty if there is neither."""
        values = list(_values(operation.arguments for operation in visit))
        numbers = sorted(value for value in values if type(value) is int and _LEAST <= value < 1 << 63)
        texts = [value for value in [v for v in values if type(v) is str][1:] if len(value) >= _SHORTEST]
        fresh: list[Any] = [value for value in (*texts, *numbers) if value not in self.seen]
        self.seen.update(fresh)
        return encode(fresh[-1]) if fresh else b""


def contains(state: State, marks: Sequence[bytes]) -> bool:
    """Whether the contents of a disk have one of the marks."""
    for stored in state.values():
        data = stored if type(stored) is bytes else b"".join(stored)
        for mark in marks:
            if mark in data:
                return True
    return False


def holders(processes: Sequence[Any], marks: Sequence[bytes]) -> list[str]:
    """The names of the processes that would still have one of the marks after a crash."""
    return [
        process.name
        for process in processes
        if any(env._disk is not None and contains(env._disk._durable, marks) for env in process.envs)
    ]
