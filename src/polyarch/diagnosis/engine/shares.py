"""Starts further copies in forks, and lets each take the next experiment that no other has."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from multiprocessing.connection import Connection
from typing import Any, NamedTuple

import psutil

from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.lab.project_lock import locking
from polyarch.experiment.workers.background import forked
from polyarch.experiment.workers.pool import cores

MOST = 16
_LOOK, _STOPPING = 0.1, 20.0
"""Seconds between two looks at the others, and for them to end after Ctrl-C."""
_BUSY = 0.9
"""The share of the cores that the steady loads of all copies may take.  They seldom all run at once."""
_OWN_MB = 250.0
"""The memory of Polyarch's own processes for a copy."""


class Start(NamedTuple):
    """What the first copy has proved, and the others must find too."""

    copies: int
    rate: float
    requests: Sequence[str]
    logs: str


class Contribution(NamedTuple):
    """The result of a further copy."""

    record: Diagnosis
    done: Sequence[tuple[str, ...]]
    """The key of each experiment that it has finished."""


class Share:
    """A copy's view of the others.  They agree through a file to which all append."""

    def __init__(
        self, file: int = -1, number: int = 0, forks: Sequence[Connection] = (), *, fixed: bool = False
    ) -> None:
        """``fixed``: the user has chosen the number of copies."""
        self.file, self.number, self.forks, self.fixed = file, number, [*forks], fixed
        self.contributions: list[Contribution] = []
        self.failures: list[str] = []

    def _say(self, topic: str, value: object) -> None:
        os.write(self.file, json.dumps([topic, value]).encode() + b"\n")

    def _said(self, topic: str) -> list[Any]:
        lines = os.pread(self.file, os.fstat(self.file).st_size, 0).split(b"\n")[:-1]
        return [value for about, value in map(json.loads, lines) if about == topic]

    def start(self, start: Start) -> None:
        """Let so many copies run, including this one."""
        if self.forks:
            self._say("start", start)
            self.forks = self.forks[: start.copies - 1]

    @property
    def copies(self) -> int:
        """How many were told to run."""
        return int(said[0][0]) if self.file >= 0 and (said := self._said("start")) else 1

    def started(self) -> Start | None:
        """In a fork: wait for the first copy.  None if this one is not needed."""
        parent = os.getppid()
        self._say("process", os.getpid())
        while not (said := self._said("start")) and os.getppid() == parent:
            time.sleep(_LOOK)
        return Start(*said[0]) if said and self.number < said[0][0] else None

    def offered(self, groups: Sequence[str]) -> set[str]:
        """The groups of experiments that the first copy has planned."""
        if self.copies == 1:
            return set()
        if not self.number:
            self._say("offered", [*filter(None, dict.fromkeys(groups))])
        parent = os.getppid()
        while not (said := self._said("offered")) and os.getppid() == parent:
            time.sleep(_LOOK)
        return {group for one in said for group in one}

    def takes(self, name: str) -> bool:
        """Whether this copy was the first to ask for a group of experiments."""
        self._say(name, self.number)
        return bool(self._said(name)[0] == self.number)

    def wait(self, idle: Callable[[], None]) -> None:
        """Collect the results of the others."""
        while self.forks:
            if not self.forks[0].poll():
                idle()
                continue
            try:
                _, result = self.forks[0].recv()
            except (EOFError, OSError):
                result = "its process has died"
            del self.forks[0]
            if isinstance(result, Contribution):
                self.contributions.append(result)
            elif result is not None and not isinstance(result, KeyboardInterrupt):
                self.failures.append(" ".join(str(result).split()))

    def interrupt(self) -> None:
        """Pass Ctrl-C on, and collect what the others have so far."""
        until = time.monotonic() + _STOPPING

        def idle() -> None:
            time.sleep(_LOOK)
            if time.monotonic() > until:
                self.forks.clear()

        for process in self._said("process") if self.forks else ():  # none of them is reaped yet
            os.kill(process, signal.SIGINT)
        self.wait(idle)


@contextlib.contextmanager
def shared(copies: int | None, work: Callable[[Share, Start], Contribution | None]) -> Iterator[Share]:
    """The share of the first copy.  The others are forked at once, before any thread runs."""
    if copies == 1:
        yield Share()
        return
    with contextlib.ExitStack() as stack:
        file = stack.enter_context(tempfile.TemporaryFile("a+b")).fileno()
        stack.enter_context(locking(file))

        def copy(number: int) -> Callable[[object], Contribution | None]:
            def run(_: object) -> Contribution | None:
                os.setpgid(0, 0)  # it gets Ctrl-C once, from the first copy
                with open(os.devnull, "w") as quiet, contextlib.redirect_stderr(quiet):
                    start = (share := Share(file, number)).started()
                    return work(share, start) if start else None

            return run

        numbers = range(1, copies or min(3 * cores(), MOST // 2))
        forks = [stack.enter_context(forked(copy(number), tells=False)) for number in numbers]
        yield Share(file, 0, forks, fixed=copies is not None)


def affordable(work_s: float, start_s: float, busy: float, memory_mb: float) -> int:
    """The number of copies that pay off and fit.  ``work_s``: the experiments that can be shared.  ``busy``:
    the share of all cores that is in use with one copy."""
    by_memory = 1 + psutil.virtual_memory().available / 2e6 / (memory_mb + _OWN_MB)
    return max(1, int(min(1 + work_s / (1.5 * start_s), _BUSY / max(busy, 0.01), by_memory)))
