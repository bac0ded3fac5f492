"""A program without the tracer.  The network is still simulated, but keeps pace with the wall clock."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from polyarch.checking.foreign.program import Program, Step, ending

_POLL = 2_000_000  # nanoseconds between two looks at a process's output
_LAG = 0.02  # seconds that a simulation may make up for; more would shorten the program's timeouts


class Pace:
    """Keeps a simulation from running ahead of the wall clock."""

    def __init__(self) -> None:
        self._zero = time.monotonic()

    def wait_until(self, seconds: float) -> None:
        """Sleep until this time of the simulation."""
        ahead = self._zero + seconds - time.monotonic()
        if ahead > 0:
            time.sleep(ahead)
        elif ahead < -_LAG:
            self._zero -= ahead + _LAG


def _prepare(announce: Callable[[int], None]) -> None:
    """In the new process.  A fork starts the timer of the hints, whose signal would kill the program."""
    signal.setitimer(signal.ITIMER_REAL, 0)
    announce(os.getpid())


class Untraced:
    """A process in real time, in a process group of its own."""

    def __init__(self, program: Program, folder: Path, announce: Callable[[int], None]) -> None:
        """The new process calls ``announce`` with its group before it becomes the program."""
        pipe = subprocess.PIPE
        self._process = process = subprocess.Popen(
            program.words, stdin=pipe, stdout=pipe, stderr=pipe, cwd=folder, env=program.environment(folder),
            start_new_session=True, preexec_fn=lambda: _prepare(announce),
        )  # fmt: skip
        self.group = process.pid
        self._pipes = [file for file in (process.stdin, process.stdout, process.stderr) if file is not None]
        self._unwritten = b""
        for file in self._pipes:
            os.set_blocking(file.fileno(), False)

    def step(self, now: int, wall: int, data: bytes) -> Step:
        """See ``Process``."""
        self._unwritten += data
        with contextlib.suppress(BlockingIOError, BrokenPipeError):
            if self._unwritten:
                self._unwritten = self._unwritten[os.write(self._pipes[0].fileno(), self._unwritten) :]
        status = self._process.poll()
        output, errors = self._read(1), self._read(2)
        ended = "" if status is None or (status == 0 and output is None) else ending(status)
        return Step(output or b"", errors or b"", now + _POLL, ended)

    def _read(self, pipe: int) -> bytes | None:
        """None: a process still holds the pipe, and has written nothing."""
        try:
            return os.read(self._pipes[pipe].fileno(), 1 << 16)
        except BlockingIOError:
            return None

    def close(self) -> None:
        """See ``Process``."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.group, signal.SIGKILL)
        self._process.wait()
        for file in self._pipes:
            file.close()
