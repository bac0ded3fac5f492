"""The time for which a request has waited for a core, which other programs on this machine cause.

Only Linux counts it, and only for threads that still exist."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

import psutil

_MOST, _TURNS = 5.0, 0.02
"""A request waits at most so many times its processor time, and so many seconds for its first turns in each
process.  A longer delay is taken for that of a thread beside the request."""
_SLICE = 0.005
"""A thread that computes for fewer seconds is hardly ever interrupted."""


class Thread(NamedTuple):
    """The seconds for which a thread has run and has waited so far."""

    ran: float = 0.0
    queued: float = 0.0


class RunQueues(NamedTuple):
    """The counters at one moment."""

    theirs: Mapping[Path, Thread]
    """The threads of the services."""
    ours: Mapping[Path, Thread]
    """The threads of Polyarch's client and relays."""
    idle: float
    """The idle seconds of all cores together."""
    reading: float = 0.0
    """The seconds for which the caller has waited for a core while it read these counters."""


def our_processes(theirs: Iterable[int]) -> set[int]:
    """The processes of Polyarch that carry the requests to these processes."""
    return {os.getpid(), *(child.pid for child in psutil.Process().children(recursive=True))} - set(theirs)


def run_queues(theirs: Iterable[int], ours: Iterable[int]) -> RunQueues:
    """The counters of these processes."""
    caller = [Path(f"/proc/{os.getpid()}/task/{threading.get_native_id()}/schedstat")]
    first = _read(caller)
    counters = _threads(theirs), _threads(ours) | first, psutil.cpu_times().idle
    return RunQueues(*counters, reading=_added(first, _read(caller)).queued)


def _threads(pids: Iterable[int]) -> dict[Path, Thread]:
    return _read(file for pid in pids for file in Path(f"/proc/{pid}/task").glob("*/schedstat"))


def _read(files: Iterable[Path]) -> dict[Path, Thread]:
    found = {}
    for file in files:
        with contextlib.suppress(OSError):  # it has ended
            ran, queued, _ = file.read_text().split()
            found[file] = Thread(int(ran) / 1e9, int(queued) / 1e9)
    return found


def delay_between(before: RunQueues, after: RunQueues, core_seconds: float, elapsed: float) -> float:
    """The delay of one request, which may pass through several threads, such as an event loop and a pool.

    Threads that have ended, such as those of a password hash, may have waited whenever no core was idle.
    That is only a guess, which for a brief thread would take away part of a real wait."""
    theirs, ours = _added(before.theirs, after.theirs), _added(before.ours, after.ours)
    crowded = max(0.0, elapsed - (after.idle - before.idle))
    unseen = min(crowded, _MOST * max(0.0, core_seconds - theirs.ran - _SLICE))
    return ours.queued - before.reading + min(theirs.queued + unseen, _MOST * core_seconds + _TURNS)


def _added(before: Mapping[Path, Thread], after: Mapping[Path, Thread]) -> Thread:
    pairs = [(before.get(file, Thread()), now) for file, now in after.items()]
    return Thread(sum(b.ran - a.ran for a, b in pairs), sum(b.queued - a.queued for a, b in pairs))
