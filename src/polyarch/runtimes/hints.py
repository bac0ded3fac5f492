"""Prints hints on standard error when something takes unexpectedly long.

An endless loop in a node blocks its process, and no code there can detect it.  So a timer signal inspects the
stack every two seconds: if the same call into the user's code was there the last time, it has not returned
since.  It also checks the progress of a simulation.
"""

from __future__ import annotations

import math
import mmap
import os
import signal
import sys
import sysconfig
import threading
import time
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import NamedTuple

from polyarch.core.printable import printable
from polyarch.core.redaction import redacted

_SECONDS = 2.0
"""Interval between two inspections."""
_LONG = 60.0
"""Remaining real time in seconds up to which a simulation gets no hint."""
_FOREIGN = ("<", f"{Path(__file__).parents[1]}{os.sep}", f"{sysconfig.get_path('stdlib')}{os.sep}")
"""Beginnings of the names of files that are not the user's code."""
_PACKAGES = (f"{os.sep}site-packages{os.sep}", f"{os.sep}dist-packages{os.sep}")

_SHORTER = "a shorter --duration may do"


class _Expected(NamedTuple):
    began: float
    total: float
    passed: Callable[[], float]
    advice: str
    growing: bool


_said = mmap.mmap(-1, 1)
"""Not 0 after this process, or a process forked from it, has printed a hint: one is enough."""
_watched: Watched | None = None
_simulation: _Expected | None = None
TICKS: list[Callable[[], None]] = []
"""Called at each inspection; not in forked processes."""


def say(text: str) -> None:
    """Print a line for the user."""
    sys.stderr.write(f"polyarch: {printable(redacted(text))}\n")
    sys.stderr.flush()


def takes(seconds: float, what: str, advice: str = _SHORTER) -> None:
    """Print a hint, once, if something takes long in real time."""
    if seconds > _LONG and not _said[0]:
        _said[0] = 1
        units = (("years", 31_557_600.0), ("days", 86_400.0), ("hours", 3600.0), ("minutes", 60.0))
        name, length = next(((n, s) for n, s in units if seconds >= 2 * s), ("s", 1.0))
        long = f"{float(f'{seconds / length:.2g}'):,.9g} {name}" if math.isfinite(seconds) else "much longer"
        say(f"{what} {long}; {advice}")


def expect(total: float, passed: Callable[[], float], faster: str = "", *, growing: bool = False) -> None:
    """Announce a simulation of ``total`` virtual seconds, of which ``passed()`` have elapsed.  ``faster``:
    options that would shorten it.  ``growing``: it is no load, and its work grows with time."""
    global _simulation
    advice = [f"{faster} would be faster"] * bool(faster) + [_SHORTER] * (not growing)
    _simulation = _Expected(time.monotonic(), total, passed, ", or ".join(advice), growing)


class Watched:
    """``with Watched():`` prints hints about endless loops in the code called there, and in processes forked
    from it.  It has no effect in threads other than the main one, or if the timer is already used."""

    def __init__(self, tell: Callable[[str], None] = say) -> None:
        self._tell = tell
        self._callers: list[FrameType] = []
        """The calls that led into the user's code at the last inspection, and the first call of the user's
        code itself: a million nodes that start one after another are called from the same place."""
        self._passed = 0.0

    def __enter__(self) -> None:
        global _watched
        main = threading.current_thread() is threading.main_thread()
        self._works = main and _watched is None and signal.getitimer(signal.ITIMER_REAL)[0] == 0
        if self._works:
            _watched = self
            _said[0] = 0
            self._base = sys._getframe(1)
            self._before = signal.signal(signal.SIGALRM, self._look)
            _begin()

    def __exit__(self, *_: object) -> None:
        global _watched, _simulation
        if self._works:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, self._before)
            _watched = _simulation = None

    def _look(self, signum: int, frame: FrameType | None) -> None:
        for tick in TICKS:
            tick()
        users: list[FrameType] = []
        callers: list[FrameType] = []
        while frame is not None and frame is not self._base:
            if _is_users(frame.f_code.co_filename):
                users.append(frame)
                callers = [frame]
            else:
                callers.append(frame)
            frame = frame.f_back
        same = len(callers) == len(self._callers) and all(a is b for a, b in zip(callers, self._callers))
        now = 0.0 if _simulation is None else _simulation.passed()
        same = same and now == self._passed  # otherwise a node's task has merely been resumed again
        self._callers, self._passed = callers if users else [], now
        if _said[0]:
            return
        if users and same:
            _said[0] = 1
            code, line = users[0].f_code, users[0].f_lineno
            self._tell(
                f"{code.co_name} ({Path(code.co_filename).name}:{line}) has been running for more than "
                f"{_SECONDS:g} s, and all else waits for it; is it an endless loop?"
            )
        elif (
            _simulation is not None and not users
        ):  # otherwise the next inspection shows whether that call returns
            began, total, passed, advice, growing = _simulation
            took, done = time.monotonic() - began, passed()
            far = f"after {took:.0f} s {done:,.3g} of {total:,.9g} simulated seconds have passed, so it takes"
            if took > _SECONDS / 2 and 0 < done < total:
                takes(took * (total / done - 1), f"{far} {'more than' if growing else 'about'}", advice)
            elif (
                took > _SECONDS and done <= 0 and total > 10 * _LONG
            ):  # otherwise the duration is not the cause
                takes(math.inf, far, advice)


def _begin() -> None:
    """Forked processes inherit the signal's handler, but not the timer."""
    if _watched is not None:
        signal.setitimer(signal.ITIMER_REAL, _SECONDS, _SECONDS)


os.register_at_fork(after_in_child=_begin)
os.register_at_fork(after_in_child=TICKS.clear)


def _is_users(file: str) -> bool:
    return not file.startswith(_FOREIGN) and not any(part in file for part in _PACKAGES)
