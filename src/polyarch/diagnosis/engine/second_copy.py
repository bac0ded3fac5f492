"""Lets a second copy of a system break the calls of a journey, while the first runs the races.

Faults and races take about equally long, and neither needs the other's results.  Between services, the first
also keeps the refusals and the kills.  The second copy is shown the same journey, and takes only the writes
that do the same in both.  The first keeps their experiments in its ledger until the results have arrived, and
performs them itself if the second is late, differs or fails."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from multiprocessing.connection import Connection
from typing import NamedTuple

import msgspec
import psutil

from polyarch.core.records import Record
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.series import Experiment
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.journeys.mirror import Relayed
from polyarch.diagnosis.lab.journeys.selection import work_of
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.oracle.aims import AT_CALLS, KILLED, REFUSED
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.experiment.workers.background import Tell, forked
from polyarch.own_systems.stand_ins.records import OutsideHost

_HEAVY = 6.0
"""Seconds of processor time that the first copy and its users must take before a second is started.  A system
that needs less for its start, its setup and its journey is tested before another could help."""
_ROOM = 3
"""So many times the memory of the first copy must be free, since both will grow."""
_LOOK, _STOPPING = 0.05, 5.0
"""Seconds between two looks at the other copy, and for it to end."""


class Ready(Record, frozen=True, tag=True):
    """The first copy runs, and cannot reach anything that a second could reach too."""

    logs: str
    has_several_programs: bool = False
    """Its experiments then mostly wait for workers and timeouts, so even a light system is worth a copy."""


class Ended(Record, frozen=True, tag=True):
    """The journey has ended at this monotonic time."""

    at: float


class Offer(Record, frozen=True, tag=True):
    """The ``conduct`` of each write that needs no restart."""

    writes: dict[str, list[str]]


class Taken(NamedTuple):
    """The writes whose calls the second copy will break."""

    names: frozenset[str]


class Outcome(NamedTuple):
    """What those faults have shown."""

    names: frozenset[str]
    findings: Sequence[Finding]
    calls: Calls
    hosts: Sequence[OutsideHost]
    undecided: Sequence[str]


_Message = Ready | Relayed | Ended | Offer


def conduct(write: Shown) -> list[str]:
    """What must be the same in both copies: the calls that get faults, and the kinds of work.  A file such as
    a session is rewritten whenever its time has come."""
    kinds = (work.kind for work in work_of(write) if (work.kind.unit, work.kind.verb) != ("file", "set"))
    return sorted({*map(str, write.usual.writes), *map(repr, kinds)})


def is_for_the_second(experiment: Experiment, scope: Scope) -> bool:
    """Refusals and kills take about as long as the other faults of a plain run, and need none of their
    results.  Other runs may consist of them alone."""
    is_kept = scope.quick and experiment.way in (REFUSED, KILLED)
    return experiment.queue == AT_CALLS and not is_kept


class SecondCopy:
    """As the first copy sees it.  Without a pipe, there is none."""

    def __init__(self, pipe: Connection | None = None, file: int = -1, *, is_asked_for: bool = False) -> None:
        """``is_asked_for``: the user has chosen several copies, so the first waits for the second."""
        self._is_asked_for = is_asked_for
        self._pipe, self._file, self._is_ready, self._is_stopped = pipe, file, False, False
        self._process = 0
        """Its id, once it has begun to start its system."""
        self.announce: Callable[[Finding], None] = lambda _: None
        self.taken: frozenset[str] = frozenset()
        self.outcome: Outcome | None = None

    def tell(self, message: _Message) -> None:
        """This never waits, so the people do not notice the second copy."""
        self._is_ready |= isinstance(message, Ready)
        if self._pipe and self._is_ready and not self._is_stopped:
            data = msgspec.msgpack.encode(message)
            frame = len(data).to_bytes(8) + data
            with contextlib.suppress(OSError):
                if os.write(self._file, frame) == len(frame):
                    return
            self.stop()

    @property
    def may_help(self) -> bool:
        """Whether it has started, and has not given up."""
        self.listen()
        return bool(self._pipe and self._process and not self._is_stopped)

    def listen(self, seconds: float = 0.0) -> None:
        """Take in what it has said, and wait so long for the first word."""
        while self._pipe and self._pipe.poll(seconds):
            try:
                kind, said = self._pipe.recv()
            except (EOFError, OSError):
                kind = "died"
            seconds = 0.0
            match said[0] if kind == "told" else None:
                case int(process):
                    self._process = process
                case Taken() | Outcome() if self._is_stopped:  # the first copy does without it
                    pass
                case Taken(names):
                    self.taken = names
                case Finding() as finding:
                    self.announce(finding)
                case Outcome() as outcome:
                    self.outcome = outcome
                case _:
                    self._pipe = None

    def close_the_offer(self) -> frozenset[str]:
        """The writes that it has taken.  If there are none so far, it is too late."""
        self.listen()
        while self._is_asked_for and self._pipe and not (self.taken or self._is_stopped):
            self.listen(_LOOK)
        if not (taken := self.taken):
            self.stop()
        return taken

    def wait(self) -> Outcome | None:
        """None if it has failed."""
        while self._pipe and self.taken and not self.outcome:
            self.listen(_LOOK)
        return self.outcome

    def stop(self) -> None:
        """Let it end, and collect the results that it has so far."""
        self.listen()
        if self._pipe and self._process and not (self.outcome or self._is_stopped):
            os.kill(self._process, signal.SIGINT)  # it is not reaped yet
            until = time.monotonic() + _STOPPING
            while self._pipe and self.taken and not self.outcome and time.monotonic() < until:
                self.listen(_LOOK)
        self._is_stopped = True

    def until_it_has_ended(self) -> None:
        """A signal would interrupt the removal of its files."""
        until = time.monotonic() + 4 * _STOPPING
        while self._pipe and self._process and time.monotonic() < until:
            self.listen(_LOOK)


class FirstCopy:
    """As the second copy sees it."""

    def __init__(self, file: int, tell: Tell) -> None:
        self._file, self._offset, self.tell = file, 0, tell
        self._steps: list[Relayed] = []
        self.ready: Ready | None = None
        self.ended: Ended | None = None
        self._offer: Offer | None = None

    def _listen(self) -> None:
        while len(head := os.pread(self._file, 8, self._offset)) == 8:
            size = int.from_bytes(head)
            if len(data := os.pread(self._file, size, self._offset + 8)) < size:
                return
            self._offset += 8 + size
            match message := msgspec.msgpack.decode(data, type=_Message):
                case Ready():
                    self.ready = message
                case Ended():
                    self.ended = message
                case Offer():
                    self._offer = message
                case _:
                    self._steps.append(message)

    def needs_help(self, *, is_asked_for: bool) -> bool:
        """Wait until that is known."""
        while True:
            self._listen()
            if self.ready and is_asked_for:
                return True
            if self.ended:
                return False
            if self.ready:
                seconds, memory = _used_by_the_first_copy()
                if seconds >= _HEAVY or self.ready.has_several_programs:
                    return bool(psutil.virtual_memory().available > _ROOM * memory)
            time.sleep(5 * _LOOK)

    async def steps(self) -> AsyncIterator[Relayed]:
        """Those of its journey, as they come."""
        while self._steps or not self.ended:
            if self._steps:
                yield self._steps.pop(0)
            else:
                await asyncio.sleep(_LOOK)
            self._listen()

    def offer(self) -> Offer:
        """Wait for it."""
        self._listen()
        while not self._offer:
            time.sleep(_LOOK)
            self._listen()
        return self._offer


def _used_by_the_first_copy() -> tuple[float, int]:
    """The seconds of processor time, and the bytes of memory."""
    seconds, memory = 0.0, 0
    for process in psutil.Process(os.getppid()).children(recursive=True):
        with contextlib.suppress(psutil.Error):
            if process.pid != os.getpid():
                seconds += sum(process.cpu_times()[:4])
                memory += process.memory_info().rss
    return seconds, memory


@contextlib.contextmanager
def second_copy(work: Callable[[FirstCopy], None], *, is_asked_for: bool) -> Iterator[SecondCopy]:
    """It is forked at once, before any thread runs, and does ``work`` only if that is likely to pay off."""
    with tempfile.TemporaryFile("a+b") as file:

        def run(tell: Tell | None) -> None:
            assert tell is not None
            os.setpgid(0, 0)  # it gets Ctrl-C once, from the first copy
            with open(os.devnull, "w") as quiet, contextlib.redirect_stderr(quiet):
                if (first := FirstCopy(file.fileno(), tell)).needs_help(is_asked_for=is_asked_for):
                    tell(os.getpid())
                    work(first)

        with forked(run, tells=True) as pipe:
            second = SecondCopy(pipe, file.fileno(), is_asked_for=is_asked_for)
            try:
                yield second
            finally:
                second.stop()
                second.until_it_has_ended()
