"""The time for which a system's threads have waited for a core, which other programs on this machine cause.

Only Linux counts it, and only for threads that still exist."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping
from pathlib import Path

Delays = dict[str, dict[Path, float]]
"""By process of a service, the seconds of each thread."""
_MOST = 5.0
"""Times the processor time.  A longer delay is taken for that of a thread beside the request."""


def delays(pids: Mapping[str, Iterable[int]]) -> Delays:
    """The counters of these processes."""
    found: Delays = {name: {} for name in pids}
    for name, own in pids.items():
        for pid in own:
            with contextlib.suppress(OSError):  # it has ended
                for file in Path(f"/proc/{pid}/task").glob("*/schedstat"):
                    found[name][file] = int(file.read_text().split()[1]) / 1e9
    return found


def delay_between(before: Delays, after: Delays, core_seconds: float) -> float:
    """That of one request, which is taken to pass through the most delayed thread of each process."""
    longest = (
        max((seconds - before[name].get(thread, 0.0) for thread, seconds in threads.items()), default=0.0)
        for name, threads in after.items()
    )
    return min(sum(longest), _MOST * core_seconds)
