"""Timers of a live process: a heap with one precise timer (timerfd: about 100 us, compared to 1 ms for
loops).

Times are nanoseconds of ``time.monotonic_ns``: CLOCK_MONOTONIC, which the event loop uses too.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
import os
import sys
import time
from collections.abc import Callable
from typing import Any, Protocol

_SECOND = 1_000_000_000


class Timers:
    """``at(when, function, …)``"""

    def __init__(self, run: Callable[..., None]) -> None:
        """``run(function, *arguments)`` is used to call a timer's function."""
        self._run = run
        self._heap: list[tuple[int, int, Callable[..., Any], tuple[Any, ...]]] = []
        self._sequence = itertools.count().__next__
        self._timer = precise_timer(self._wake)
        self._armed = 0

    def at(self, when: int, function: Callable[..., Any], *arguments: Any) -> None:
        """Call a function at a time, or soon if that time has passed."""
        heapq.heappush(self._heap, (when, self._sequence(), function, arguments))
        if self._armed == 0 or when < self._armed:  # (-1 while waking: armed at its end)
            self._armed = when
            self._timer.arm(when)

    def _wake(self) -> None:
        heap = self._heap
        self._armed = -1  # timers that the called functions create are handled below
        now = time.monotonic_ns()
        while heap and heap[0][0] <= now:
            _, _, function, arguments = heapq.heappop(heap)
            self._run(function, *arguments)
        self._armed = heap[0][0] if heap else 0
        if heap:
            self._timer.arm(self._armed)

    def close(self) -> None:
        """Cancel all timers."""
        self._heap.clear()
        self._timer.close()


class Timer(Protocol):
    """Calls back once at an absolute time, or immediately if that time has passed."""

    def arm(self, at: int) -> None:
        """Call back at `at` instead of the previously set time."""

    def close(self) -> None:
        """Never call back again."""


class LoopTimer:
    """The event loop's own timer.  It always works; its resolution is 1 ms in uvloop and asyncio."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._loop = asyncio.get_running_loop()
        self._wake = wake
        self._handle: asyncio.TimerHandle | None = None

    def arm(self, at: int) -> None:
        self.close()
        self._handle = self._loop.call_later(max(0, at - time.monotonic_ns()) / _SECOND, self._wake)

    def close(self) -> None:
        if self._handle is not None:
            self._handle.cancel()


class TimerFd:
    """A Linux timerfd watched by the event loop: wakes within some 100 µs on an idle machine.

    OSError if the system has no timerfd, or the loop cannot watch file descriptors.
    """

    def __init__(self, wake: Callable[[], None]) -> None:
        if sys.platform != "linux":
            raise OSError("timerfd is a Linux system call")
        self._loop = asyncio.get_running_loop()
        self._wake = wake
        self._fd = os.timerfd_create(time.CLOCK_MONOTONIC, flags=os.TFD_NONBLOCK | os.TFD_CLOEXEC)
        try:
            self._loop.add_reader(self._fd, self._expired)
        except NotImplementedError as error:  # a loop without descriptors
            os.close(self._fd)
            raise OSError("this event loop cannot watch a timerfd") from error

    def arm(self, at: int) -> None:
        at = max(1, at)  # zero would disarm it
        os.timerfd_settime_ns(self._fd, flags=os.TFD_TIMER_ABSTIME, initial=at)

    def close(self) -> None:
        if self._fd >= 0:
            self._loop.remove_reader(self._fd)
            os.close(self._fd)
            self._fd = -1

    def _expired(self) -> None:
        try:
            os.read(self._fd, 8)  # the number of expirations; reading resets it
        except BlockingIOError:
            return  # rearmed between the loop's poll and now: it will expire again
        self._wake()


def precise_timer(wake: Callable[[], None]) -> Timer:
    """The most precise timer that the running loop supports."""
    try:
        return TimerFd(wake)
    except OSError:
        return LoopTimer(wake)
