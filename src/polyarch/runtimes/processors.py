"""Measures how busy other programs keep the machine during a measurement.

A live system shares the processors with all other programs.  Figures from a busy machine look normal, but may
be five times too low; therefore the processor time of other programs is measured too.

A system's own disk and network traffic also takes processor time outside its processes: in interrupts, in the
kernel's threads and, on a virtual machine, in the host (*steal time*).  That is not blamed on other programs.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar, NamedTuple

BUSY = 10.0
"""Per cent of the processors' time: if other programs use more, the figures are unreliable."""
_OWN_STEAL = 0.25
"""Steal time up to this share of our own processor time is attributed to our own traffic."""
_FRESH = 0.1
"""A period that follows another within so many seconds begins at its end, because a reading takes long."""
_FLUSH = 5.0
"""Maximum seconds to wait for the disk."""


class _Clocks(NamedTuple):
    """The processor time used until a moment."""

    at: float
    all: float
    own: float
    stolen: float
    kernel: dict[int, float]

    @classmethod
    def read(cls, at: float) -> _Clocks:
        return cls(at, _all(), _own(), _busy("steal"), _kernel_threads())


class Elsewhere:
    """Sums up, over some periods, the processor time of programs that this process has not started."""

    _last: ClassVar[_Clocks | None] = None

    def __init__(self) -> None:
        self._available = self._taken = 0.0

    @contextlib.contextmanager
    def watch(self) -> Iterator[None]:
        """One span."""
        began, last = time.monotonic(), Elsewhere._last
        before = last if last is not None and 0 <= began - last.at < _FRESH else _Clocks.read(began)
        try:
            yield
        finally:
            after = Elsewhere._last = _Clocks.read(time.monotonic())
            own = after.own - before.own
            kernel = sum(now - before.kernel.get(pid, now) for pid, now in after.kernel.items())
            # These clocks advance in ticks, so a short period may come out negative; the errors cancel.
            self._taken += after.all - before.all - own - kernel
            self._taken += max(0.0, after.stolen - before.stolen - _OWN_STEAL * own)
            self._available += (after.at - before.at) * len(processors())

    @property
    def percent(self) -> float | None:
        """Share of the processors available to this process, in per cent; None before the first
        measurement."""
        if not self._available:
            return None
        return round(min(100.0, max(0.0, 100 * self._taken / self._available)), 1)


def spent(pid: int) -> float:
    """Core seconds that a process has used, including its ended threads.  Linux reports them in ns, by the
    clock of that process; other systems in hundredths of a second."""
    with contextlib.suppress(OSError, AttributeError):
        if sys.platform == "linux":
            return time.clock_gettime(~pid << 3 | 2)
    import psutil

    times = psutil.Process(pid).cpu_times()
    return float(times.user + times.system)


@contextlib.contextmanager
def flushing_disk() -> Iterator[None]:
    """Write out all changed files during this context, whose end waits for that.  Otherwise the kernel does
    it some seconds later, and stalls the commits of whichever system is being measured."""

    def flush() -> None:
        with contextlib.suppress(OSError):
            subprocess.run(["sync", "-f", tempfile.gettempdir()], capture_output=True)

    end = time.monotonic() + _FLUSH
    (thread := threading.Thread(target=flush, daemon=True)).start()
    yield
    thread.join(end - time.monotonic())


def processors() -> list[int]:
    """The processors that this process may use."""
    affinity = getattr(os, "sched_getaffinity", None)  # not on macOS
    return sorted(affinity(0)) if affinity is not None else list(range(os.cpu_count() or 1))


def _all() -> float:
    """Seconds for which the processors have been running programs, or the kernel's threads."""
    return _busy("user", "nice", "system")


def _busy(*kinds: str) -> float:
    import psutil

    times = psutil.cpu_times(percpu=True)
    seconds = (getattr(times[at], name, 0.0) for at in processors() if at < len(times) for name in kinds)
    return float(sum(seconds))


def _kernel_threads() -> dict[int, float]:
    """Core seconds of the threads of Linux, by id; empty if they are hidden, as in a container."""
    import psutil

    found = {}
    with contextlib.suppress(OSError):
        if Path("/proc/2/comm").read_text() == "kthreadd\n":
            for pid in map(int, Path("/proc/2/task/2/children").read_text().split()):
                with contextlib.suppress(psutil.Error):
                    found[pid] = spent(pid)
    return found


def _own() -> float:
    """Core seconds of this process and all processes that it has started; those of ended ones are reported by
    their parents."""
    import psutil

    children: dict[int, list[int]] = {}
    ticks: dict[int, int] = {}
    for pid in psutil.pids():
        with contextlib.suppress(OSError, IndexError), open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            fields = file.read().rpartition(b")")[2].split()
            children.setdefault(int(fields[1]), []).append(pid)
            ticks[pid] = sum(map(int, fields[11:15]))  # user, system, and those of its children
    family = [os.getpid()]
    for pid in family:  # grows during the iteration
        family += children.pop(pid, ())
    return sum(ticks.get(pid, 0) for pid in family) / os.sysconf("SC_CLK_TCK")
