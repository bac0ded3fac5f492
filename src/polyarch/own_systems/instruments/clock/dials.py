"""The file through which Polyarch and the programs of one process share their clock.  Times are nanoseconds.

Its layout is ``struct dial`` in ``preload.c``."""

from __future__ import annotations

import enum
import mmap
import time
from pathlib import Path
from typing import NamedTuple

from polyarch.core.records import Record

SECOND = 1_000_000_000
CALM = SECOND // 10
"""The slice of a wait while the clock is left alone."""
_PASSED, _SKEW, _SLICE, _GATE, _ALARM, _TIMERFD, _SOCKET_TIMEOUT, _SLOTS = range(8)
_FIELDS, _SLOT_COUNT = 5, 256
_RENEWED = 3
_NAPPED = _SLOTS + _FIELDS * _SLOT_COUNT
_CATCHES_UP = _NAPPED + 1
_NAP = SECOND // 25
"""Twice the longest wait that gets no slot."""


class Gate(enum.IntEnum):
    """Whose timeouts may end."""

    OPEN = 0
    FORKS_ONLY = 1
    CLOSED = 2


class Sleeper(Record, frozen=True, array_like=True):
    """A thread that waits with a timeout."""

    process: str
    left: float
    """Seconds until its deadline; negative if that has passed."""
    length: float
    """Seconds of the whole wait."""
    is_fork: bool = False


class Slot(NamedTuple):
    """A sleeper, as the library has written it."""

    thread: int
    deadline: int
    length: int
    renewed: int
    """By the real monotonic clock."""
    is_fork: int


class Dial:
    """One for each process of a service.  It outlives restarts, so that monotonic time never falls."""

    def __init__(self, path: Path) -> None:
        path.write_bytes(bytes(8 * (_CATCHES_UP + 1)))
        path.chmod(0o666)  # its programs may run as any user; only the run can reach the folder
        with path.open("r+b") as file:
            self._words = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        self.set_slice(CALM)

    def set_passed(self, passed: int) -> None:
        """Set the offset of all clocks."""
        self._words[_PASSED] = passed

    def set_skew(self, skew: int) -> None:
        """Set the further offset of the date."""
        self._words[_SKEW] = skew

    def set_slice(self, length: int) -> None:
        """Set the time within which a sleeper notices a change."""
        self._words[_SLICE] = length

    def set_gate(self, gate: Gate) -> None:
        """Hold timeouts back, or let them end."""
        self._words[_GATE] = gate

    def let_loops_catch_up(self, is_wanted: bool) -> None:
        """Whether a loop that only counts its sleeps makes those that a leap has skipped."""
        self._words[_CATCHES_UP] = is_wanted

    @property
    def has_kernel_timers(self) -> bool:
        """Whether a program has a timer that keeps the real time."""
        return bool(self._words[_ALARM] or self._words[_TIMERFD])

    @property
    def has_socket_timeouts(self) -> bool:
        """Whether a program has left the timeout of a read to the kernel, which keeps the real time."""
        return bool(self._words[_SOCKET_TIMEOUT])

    @property
    def is_napping(self) -> bool:
        """Whether a program has just begun a wait that is too brief for a slot."""
        return self._words[_NAPPED] > time.monotonic_ns() - _NAP

    def slots(self, within: int) -> list[Slot]:
        """Those that were renewed within this time.  The others are of ended or frozen threads."""
        words, since = self._words, time.monotonic_ns() - within
        found = []
        for number, renewed in enumerate(words[_SLOTS + _RENEWED :: _FIELDS].tolist()):
            if renewed > since:
                at = _SLOTS + number * _FIELDS
                found.append(Slot(*words[at : at + _FIELDS].tolist()))
        return [slot for slot in found if slot.deadline]
