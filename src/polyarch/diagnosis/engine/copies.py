"""Further private copies of a system.  Each runs in a fork, and takes the experiments that no other has.

The copies talk through a file to which all append, so that nobody waits for a reader.  Results go to the
first copy through a pipe."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import signal
import struct
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from multiprocessing.connection import Connection
from typing import Any, Generic, NamedTuple, TypeVar

import msgspec
import psutil

from polyarch.diagnosis.copy.project_lock import locking
from polyarch.diagnosis.engine.ledger import Entry
from polyarch.diagnosis.findings.record import Finding
from polyarch.experiment.workers.background import Tell, forked

T = TypeVar("T")
MOST = 16
LOOK = 0.05
"""Seconds between two looks at the others."""
_STOPPING = 20.0
"""Seconds for them to end after Ctrl-C."""
_BUSY = 0.9
"""The share of the cores that the steady loads of all copies may take.  They seldom all run at once."""
_OWN_MB = 250.0
"""The memory of Polyarch's own processes for a copy."""
_HEAD = struct.Struct("16pQ")
"""The topic of a message, and its length."""


@dataclasses.dataclass(frozen=True)
class Topic(Generic[T]):
    """A kind of message between the copies."""

    name: str
    form: type[T]


_PROCESS = Topic("process", tuple[int, int])
"""The number of a further copy that starts its system, and the id of its process."""
_READY, _OFFERED = Topic("ready", int), Topic("offered", set[str])
_CLAIM = Topic("claim", tuple[str, int])
"""A group of experiments, and the number of a copy that asks for it."""


class Contribution(NamedTuple):
    """The work of a further copy."""

    entries: Sequence[Entry]
    result: Any
    """What its check adds to the record."""


class Share:
    """A copy's view of the others.  The first copy has the number 0."""

    def __init__(
        self,
        file: int = -1,
        number: int = 0,
        forks: Sequence[Connection] = (),
        *,
        fixed: bool = False,
        tell: Tell | None = None,
    ) -> None:
        """``fixed``: the user has chosen the number of copies.  ``tell`` writes to the first copy's pipe."""
        self.file, self.number, self.fixed, self._tell = file, number, fixed, tell
        self.forks = dict(enumerate(forks, 1))
        """In the first copy, those that have not ended, by their numbers."""
        self.is_alone = file < 0
        self.keeps_all = False
        """Whether the first copy offers no experiment to the others."""
        self.contributions: list[Contribution] = []
        self.failures: list[str] = []
        self._offset = 0
        self._unread = defaultdict[str, list[tuple[int, int]]](list)
        """By topic, where its messages are in the file."""
        self._heard = defaultdict[str, list[Any]](list)
        self._findings: list[Finding] = []
        self._received: dict[int, Contribution] = {}
        self._stopped: set[int] = set()
        self._parent = os.getppid()

    # -- messages -----------------------------------------------------------------------------------------

    def say(self, topic: Topic[T], value: T) -> None:
        """Tell all copies."""
        if not self.is_alone:
            data = msgspec.msgpack.encode(value)
            os.write(self.file, _HEAD.pack(topic.name.encode(), len(data)) + data)

    def heard(self, topic: Topic[T]) -> list[T]:
        """All that any copy has said about a topic so far."""
        end = 0 if self.is_alone else os.fstat(self.file).st_size
        while self._offset + _HEAD.size <= end:
            name, size = _HEAD.unpack(os.pread(self.file, _HEAD.size, self._offset))
            if self._offset + _HEAD.size + size > end:
                break
            self._unread[name.decode()].append((size, self._offset + _HEAD.size))
            self._offset += _HEAD.size + size
        for place in self._unread.pop(topic.name, ()):
            self._heard[topic.name].append(
                msgspec.msgpack.decode(os.pread(self.file, *place), type=topic.form)
            )
        return self._heard[topic.name]

    def awaited(self, topic: Topic[T]) -> T:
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
        """In a further copy: let the first tell the user of a finding."""
        assert self._tell is not None
        self._tell(finding)

    def new_findings(self) -> list[Finding]:
        """Those that the further copies have announced since the last call."""
        self._running()
        findings, self._findings = self._findings, []
        return findings

    # -- the work -----------------------------------------------------------------------------------------

    def join(self) -> None:
        """In a further copy: say that it begins to start its system."""
        self.say(_PROCESS, (self.number, os.getpid()))

    def stay_alone(self) -> None:
        """In the first copy, before any other has been told to start: do without them."""
        self.is_alone = True

    def offered(self, groups: Sequence[str]) -> Collection[str]:
        """The groups of experiments that the first copy has planned."""
        if self.number:
            self.say(_READY, self.number)
            offered = self.awaited(_OFFERED)
        else:
            offered = set() if self.keeps_all else {*groups} - {""}
            self.say(_OFFERED, offered)
        return offered

    @property
    def groups_on_offer(self) -> int | None:
        """Their number; None until the first copy has planned."""
        return next(map(len, self.heard(_OFFERED)), None)

    def until_all_are_ready(self, idle: Callable[[], None], deadline: float) -> None:
        """In the first copy: wait until the others can take experiments, or have ended."""
        while self._running() - {*self.heard(_READY)} and time.monotonic() < deadline:
            idle()

    def takes(self, group: str) -> bool:
        """Whether this copy was the first to ask for a group of experiments."""
        if group not in self._owners():
            self.say(_CLAIM, (group, self.number))
        return self._owners()[group] == self.number

    def _owners(self) -> dict[str, int]:
        return dict(reversed(self.heard(_CLAIM)))

    def contribute(self, entries: Sequence[Entry], result: object) -> None:
        """In a further copy: hand its work to the first."""
        assert self._tell is not None
        if self.number in self._owners().values():
            self._tell(Contribution(entries, result))

    # -- the end ------------------------------------------------------------------------------------------

    def wait(self, idle: Callable[[], None], unclaimed: Collection[str] = ()) -> None:
        """Collect the work of the others.  A copy that has taken nothing is awaited only while it might still
        take one of the ``unclaimed`` groups."""
        while True:
            running, owners = self._running(), self._owners()
            awaited = running & {*owners.values()} if owners.keys() >= {*unclaimed} else running
            if not awaited - self._received.keys():
                break
            idle()
        self.contributions = [self._received[number] for number in sorted(self._received)]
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
        running = self._running()
        for number, process in self.heard(_PROCESS):
            if number in running - self._stopped and number not in self._received:
                os.kill(process, signal.SIGINT)  # it is not reaped yet
            self._stopped.add(number)

    def _running(self) -> set[int]:
        """Read the pipes, and return the numbers of the further copies that have not ended."""
        for number, pipe in [*self.forks.items()]:
            while number in self.forks and pipe.poll():
                self._receive(number, pipe)
        return set() if self.is_alone else {*self.forks}

    def _receive(self, number: int, pipe: Connection) -> None:
        try:
            message = pipe.recv()
        except EOFError, OSError:
            message = "raised", "its process has died"
        match message:
            case "told", [Finding() as finding]:
                self._findings.append(finding)
            case "told", [Contribution() as contribution]:
                self._received[number] = contribution
            case _, None | KeyboardInterrupt():
                del self.forks[number]
            case _, error:
                del self.forks[number]
                self.failures.append(" ".join(str(error).split()))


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

        def copy(number: int) -> Callable[[Tell | None], None]:
            def run(tell: Tell | None) -> None:
                os.setpgid(0, 0)  # it gets Ctrl-C once, from the first copy
                with open(os.devnull, "w") as quiet, contextlib.redirect_stderr(quiet):
                    work(Share(file, number, tell=tell))

            return run

        forks = [stack.enter_context(forked(copy(number), tells=True)) for number in range(1, copies)]
        with contextlib.closing(Share(file, 0, forks, fixed=fixed)) as share:
            yield share


def affordable(work_s: float, start_s: float, busy: float, memory_mb: float) -> int:
    """The number of copies that pay off and fit.  ``work_s``: the experiments that can be shared.  ``busy``:
    the share of all cores that is in use with one copy."""
    by_memory = 1 + psutil.virtual_memory().available / 2e6 / (memory_mb + _OWN_MB)
    return max(1, int(min(1 + work_s / (1.5 * start_s), _BUSY / max(busy, 0.01), by_memory)))
