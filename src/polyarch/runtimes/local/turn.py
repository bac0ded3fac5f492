"""The turns of a live process: each event (a read, a timer, a future) is processed to completion.

Handlers run directly on the stack of the event that delivers their message, as in the simulator, and not in
asyncio tasks.  At the end of an event, all functions that it made ready in this process run; then its frames
are sent.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import TYPE_CHECKING, Any

from polyarch.runtimes.base import describe_bug
from polyarch.runtimes.local.counters import Counter, counters
from polyarch.runtimes.local.timers import Timers

if TYPE_CHECKING:
    from polyarch.runtimes.local.observing import Observer

_MOST = 1000  # bugs and complaints that are stored


class Shares:
    """Divides the time of a process's main thread between its nodes' work and its sockets.

    The sockets are polled between two pieces of work.  But a flood of requests, each of which is quickly
    refused, would leave no time for accepted ones (the livelock of Mogul and Ramakrishnan, "Eliminating
    receive livelock in an interrupt-driven kernel", USENIX 1996).  So waiting work gets as much time as the
    sockets took.
    """

    __slots__ = ("_until", "_used")

    MOST = 0.010
    """Maximum time in seconds between two polls of the sockets."""

    def __init__(self) -> None:
        self._used = time.thread_time()
        """This thread's processor time at the end of the last piece of work."""
        self._until = 0.0

    def looked(self) -> None:
        """The sockets were polled, and a piece of work begins."""
        took = min(self.MOST, time.thread_time() - self._used)
        self._until = time.monotonic() + took

    def worked(self) -> None:
        """A piece of work has ended."""
        self._used = time.thread_time()

    def due(self) -> bool:
        """Whether the next piece of work takes precedence over the sockets."""
        return time.monotonic() < self._until


class Turns:
    """Processes events one after another, by the process's own clock."""

    def __init__(self, name: str, epoch: int, folder: Path) -> None:
        """``epoch``: the beginning of the session in ns of the machine's monotonic clock, which all its
        processes share; ``folder``: the session's."""
        self.name = name
        self.loop = asyncio.get_running_loop()
        self.epoch = epoch
        self.unix_epoch = time.time() - (time.monotonic_ns() - epoch) * 1e-9
        self.offset = 0.0
        self.drift = 1.0
        self.folder = folder
        self.counted = counters(folder, name)
        """By ``Counter``."""
        self.bugs: list[str] = []
        self.complaints: list[str] = []
        self.ready: deque[tuple[Callable[..., Any], tuple[Any, ...]]] = deque()
        """Functions that are still to run in this turn."""
        self.dirty: list[Callable[[], None]] = []
        """For each connection with pending frames, the function that sends them."""
        self.observer: Observer | None = None
        """Records this process's messages; None if the run is not recorded."""
        self.shares = Shares()
        self._inside = 0
        self.timers = Timers(self.event)
        self._kept: set[asyncio.Task[Any]] = set()

    def enter(self) -> None:
        self._inside += 1

    def leave(self) -> None:
        """End an event: run the functions that it made ready, then send its frames."""
        if self._inside == 1:
            ready = self.ready
            while ready:
                function, arguments = ready.popleft()
                try:
                    function(*arguments)
                except Exception as error:  # must not prevent the other connections from sending
                    self.bug(self.name, error)
            self.flush()
        self._inside -= 1

    def flush(self) -> None:
        """Send the frames that were created so far."""
        observer = self.observer
        if observer is not None:
            observer.note_leader()
        dirty, self.dirty = self.dirty, []
        for leave in dirty:
            leave()
        if observer is not None:
            observer.flush()

    def event(self, function: Callable[..., Any], *arguments: Any) -> None:
        """Run a function as a separate event.  An exception is recorded as a bug, and affects nothing
        else."""
        self.enter()
        try:
            function(*arguments)
        except Exception as error:
            self.bug(self.name, error)
        finally:
            self.leave()

    def later(self, seconds: float, function: Callable[..., Any], *arguments: Any) -> None:
        """Call a function after the given time by this process's clock."""
        delay = round(max(0.0, seconds) * 1e9 / self.drift)
        self.timers.at(time.monotonic_ns() + delay, function, *arguments)

    def now(self) -> float:
        """Seconds since the session began, by this process's clock."""
        return (time.monotonic_ns() - self.epoch) * 1e-9 * self.drift + self.offset

    def keep(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Run a coroutine as a task of the loop, and keep a reference to it."""
        self.hold(self.loop.create_task(coroutine))

    def hold(self, task: asyncio.Task[Any]) -> None:
        """Keep a task until it is done or the process stops: the loop refers to it only weakly."""
        self._kept.add(task)
        task.add_done_callback(self._kept.discard)

    def bug(self, where: str, error: BaseException) -> None:
        """Record an exception of a node that is not a Failure."""
        if len(self.bugs) < _MOST:
            self.bugs.append(describe_bug(where, error))

    def complain(self, text: str) -> None:
        """Record invalid input that was dropped."""
        if len(self.complaints) < _MOST:
            self.complaints.append(text)

    def spend(self, part: str, duration: int) -> None:
        """Add ns to the busy time of a part."""
        self.counted[Counter[part.upper()]] += duration

    def stop(self) -> None:
        """Cancel background tasks, and stop counting."""
        for task in list(self._kept):
            task.cancel()
        self.counted = memoryview(bytearray(self.counted)).cast("Q")  # and the file is closed
