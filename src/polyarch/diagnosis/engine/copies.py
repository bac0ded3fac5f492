"""Further private copies of a system.  Each runs in a fork, and takes the experiments that no other has.

The copies talk through a file to which all append, so that nobody waits for a reader."""

from __future__ import annotations

import contextlib
import os
import pickle
import signal
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from multiprocessing.connection import Connection
from typing import Any, NamedTuple

import psutil

from polyarch.diagnosis.engine.ledger import Entry
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.project_lock import locking
from polyarch.experiment.workers.background import forked

MOST = 16
LOOK = 0.05
"""Seconds between two looks at the others."""
_STOPPING = 20.0
"""Seconds for them to end after Ctrl-C."""
_BUSY = 0.9
"""The share of the cores that the steady loads of all copies may take.  They seldom all run at once."""
_OWN_MB = 250.0
"""The memory of Polyarch's own processes for a copy."""
_HEAD = 8
"""Bytes for the length of a message."""


class Contribution(NamedTuple):
    """The work of a further copy."""

    entries: Sequence[Entry]
    result: Any
    """What its check adds to the record."""


class Share:
    """A copy's view of the others.  The first copy has the number 0."""

    def __init__(
        self, file: int = -1, number: int = 0, forks: Sequence[Connection] = (), *, fixed: bool = False
    ) -> None:
        """``fixed``: the user has chosen the number of copies."""
        self.file, self.number, self.fixed = file, number, fixed
        self.forks = dict(enumerate(forks, 1))
        """In the first copy, those that have not ended, by their numbers."""
        self.is_alone = file < 0
        self.contributions: list[Contribution] = []
        self.failures: list[str] = []
        self._offset, self._heard = 0, defaultdict[str, list[Any]](list)
        self._stopped: set[int] = set()
        self._parent = os.getppid()

    # -- messages -----------------------------------------------------------------------------------------

    def say(self, topic: str, value: object) -> None:
        """Tell all copies."""
        if not self.is_alone:
            data = pickle.dumps((topic, value))
            os.write(self.file, len(data).to_bytes(_HEAD) + data)

    def heard(self, topic: str) -> list[Any]:
        """All that any copy has said about a topic so far."""
        while not self.is_alone and len(head := os.pread(self.file, _HEAD, self._offset)) == _HEAD:
            size = int.from_bytes(head)
            if len(data := os.pread(self.file, size, self._offset + _HEAD)) < size:
                break
            self._offset += _HEAD + size
            about, value = pickle.loads(data)
            if self.number or about != "step":  # the first copy has its journey already
                self._heard[about].append(value)
        return self._heard[topic]

    def awaited(self, topic: str) -> Any:
        """In a further copy: wait until the first has said something about a topic."""
        while not self.heard(topic):
            self.pause()
        return self.heard(topic)[0]

    def pause(self) -> None:
        """In a further copy: wait before the next look.  It ends if the first copy has died."""
        time.sleep(LOOK)
        if os.getppid() != self._parent:
            raise KeyboardInterrupt

    def announce(self, finding: Finding) -> None:
        """Let the first copy tell the user of a finding."""
        self.say("finding", finding)

    def findings(self) -> list[Finding]:
        """Those that the further copies have announced."""
        return self.heard("finding")

    # -- the work -----------------------------------------------------------------------------------------

    def join(self) -> None:
        """In a further copy: say that it begins to start its system."""
        self.say("process", (self.number, os.getpid()))

    def stay_alone(self) -> None:
        """In the first copy, before any other has been told to start: do without them."""
        self.is_alone = True

    def offered(self, groups: Sequence[str]) -> Collection[str]:
        """The groups of experiments that the first copy has planned."""
        if self.number:
            self.say("ready", self.number)
            offered: set[str] = self.awaited("offered")
        else:
            offered = {*groups} - {""}
            self.say("offered", offered)
        return offered

    def until_all_are_ready(self, idle: Callable[[], None], deadline: float) -> None:
        """In the first copy: wait until the others can take experiments, or have ended."""
        while self._running() - {*self.heard("ready")} and time.monotonic() < deadline:
            idle()

    def takes(self, group: str) -> bool:
        """Whether this copy was the first to ask for a group of experiments."""
        if group not in self._owners():
            self.say("claim", (group, self.number))
        return self._owners()[group] == self.number

    def _owners(self) -> dict[str, int]:
        return dict(reversed(self.heard("claim")))

    def contribute(self, entries: Sequence[Entry], result: object) -> None:
        """In a further copy: hand its work to the first."""
        if self.number in self._owners().values():
            self.say("contribution", (self.number, Contribution(entries, result)))

    # -- the end ------------------------------------------------------------------------------------------

    def wait(self, idle: Callable[[], None], unclaimed: Collection[str] = ()) -> None:
        """Collect the work of the others.  A copy that has taken nothing is awaited only while it might still
        take one of the ``unclaimed`` groups."""
        while True:
            running, owners = self._running(), self._owners()
            contributions = dict(self.heard("contribution"))
            awaited = running & {*owners.values()} if owners.keys() >= {*unclaimed} else running
            if not awaited - contributions.keys():
                break
            idle()
        self.contributions = [contributions[number] for number in sorted(contributions)]
        self._stop()

    def interrupt(self) -> None:
        """Pass Ctrl-C on, and collect what the others have so far."""
        until = time.monotonic() + _STOPPING

        def idle() -> None:
            time.sleep(LOOK)
            if time.monotonic() > until:
                self.forks.clear()

        self._stop()
        self.wait(idle)

    def close(self) -> None:
        """Wait until the others have removed their systems, which a further signal would interrupt."""
        until = time.monotonic() + _STOPPING
        self._stop()
        while self._running() & self._stopped and time.monotonic() < until:
            time.sleep(LOOK)

    def _stop(self) -> None:
        running, contributed = self._running(), dict(self.heard("contribution"))
        for number, process in self.heard("process"):
            if number in running - self._stopped and number not in contributed:
                os.kill(process, signal.SIGINT)  # it is not reaped yet
            self._stopped.add(number)

    def _running(self) -> set[int]:
        """The numbers of the further copies that have not ended."""
        for number, pipe in [*self.forks.items()]:
            if not pipe.poll():
                continue
            try:
                _, error = pipe.recv()
            except (EOFError, OSError):
                error = "its process has died"
            del self.forks[number]
            if error is not None and not isinstance(error, KeyboardInterrupt):
                self.failures.append(" ".join(str(error).split()))
        return set() if self.is_alone else {*self.forks}


@contextlib.contextmanager
def shared(copies: int, work: Callable[[Share], None], *, fixed: bool) -> Iterator[Share]:
    """The share of the first copy.  The others are forked at once, before any thread runs.  Their ``work``
    begins by waiting until they are needed."""
    if copies == 1:
        yield Share()
        return
    with contextlib.ExitStack() as stack:
        file = stack.enter_context(tempfile.TemporaryFile("a+b")).fileno()
        stack.enter_context(locking(file))

        def copy(number: int) -> Callable[[object], None]:
            def run(_: object) -> None:
                os.setpgid(0, 0)  # it gets Ctrl-C once, from the first copy
                with open(os.devnull, "w") as quiet, contextlib.redirect_stderr(quiet):
                    work(Share(file, number))

            return run

        forks = [stack.enter_context(forked(copy(number), tells=False)) for number in range(1, copies)]
        with contextlib.closing(Share(file, 0, forks, fixed=fixed)) as share:
            yield share


def affordable(work_s: float, start_s: float, busy: float, memory_mb: float) -> int:
    """The number of copies that pay off and fit.  ``work_s``: the experiments that can be shared.  ``busy``:
    the share of all cores that is in use with one copy."""
    by_memory = 1 + psutil.virtual_memory().available / 2e6 / (memory_mb + _OWN_MB)
    return max(1, int(min(1 + work_s / (1.5 * start_s), _BUSY / max(busy, 0.01), by_memory)))
