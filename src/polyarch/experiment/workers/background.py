"""Runs work in a separate process, for programs with an event loop: a live session needs a loop of its own,
and the program's other tasks continue meanwhile.

The process is a fork, so it has all objects that the program has defined; only the result is transferred.  If
the caller stops waiting, the process ends as after Ctrl-C, and leaves nothing behind.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import signal
import sys
import traceback
from collections.abc import Callable, Iterator
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from typing import Any, TypeVar

from polyarch.experiment.errors import BadUse

T = TypeVar("T")
Tell = Callable[..., None]
"""The callback with which the work reports its progress."""

_PR_SET_PDEATHSIG = 1
_PATIENCE = 5
"""Seconds for an orderly shutdown."""


def in_a_loop() -> bool:
    """Whether this thread runs an event loop, as a notebook does."""
    return asyncio._get_running_loop() is not None


def in_a_fork(work: Callable[[Tell | None], T], tell: Tell | None) -> T:
    """Run the work in a fork and wait for the result.  Its exceptions are raised here."""
    with forked(work, tells=tell is not None) as pipe:
        while True:
            if (done := _heard(pipe, tell)) is not None:
                return done[0]  # type: ignore[no-any-return]


async def awaited_in_a_fork(work: Callable[[Tell | None], T], tell: Tell | None) -> T:
    """Like ``in_a_fork``, while the event loop continues."""
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    with forked(work, tells=tell is not None) as pipe:
        loop.add_reader(pipe.fileno(), ready.set)
        try:
            while True:
                await ready.wait()
                ready.clear()
                if (done := _heard(pipe, tell)) is not None:
                    return done[0]  # type: ignore[no-any-return]
        finally:
            loop.remove_reader(pipe.fileno())


def _heard(pipe: Connection, tell: Tell | None) -> tuple[Any] | None:
    """The result, if the next message contains it; otherwise progress."""
    try:
        kind, value = pipe.recv()
    except EOFError:
        raise RuntimeError("the worker process has died") from None
    if kind == "raised":
        raise value
    if kind == "told" and tell is not None:
        tell(*value)
    return (value,) if kind == "done" else None


@contextlib.contextmanager
def forked(work: Callable[[Tell | None], Any], *, tells: bool) -> Iterator[Connection]:
    """Start the work in a fork, which ends with the context.  Yields the pipe on which it reports."""
    ours, theirs = Pipe()
    sys.stdout.flush()
    sys.stderr.flush()
    pid = os.fork()
    if pid == 0:
        try:
            ours.close()
            _serve(work, theirs, (lambda *now: theirs.send(("told", now))) if tells else None)
        finally:
            os._exit(0)
    theirs.close()
    try:
        yield ours
    finally:
        ours.close()
        with contextlib.suppress(ProcessLookupError, ChildProcessError):
            os.kill(pid, signal.SIGTERM)
            os.waitpid(pid, 0)


def _serve(work: Callable[[Tell | None], Any], pipe: Connection, tell: Tell | None) -> None:
    signal.set_wakeup_fd(-1)  # it would wake the program's event loop
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, _end)
    signal.setitimer(signal.ITIMER_REAL, 0)  # that of the hints
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
    try:
        outcome: tuple[str, Any] = "done", work(tell)
    except BaseException as error:
        if not isinstance(error, BadUse):
            error.add_note(f"In another process:\n{''.join(traceback.format_tb(error.__traceback__))}")
        outcome = "raised", error
    sys.stdout.flush()
    sys.stderr.flush()
    try:
        pipe.send(outcome)
    except OSError:
        pass  # the caller has stopped waiting
    except Exception:  # it cannot be pickled
        pipe.send(("raised", RuntimeError(f"{type(outcome[1]).__name__}: {outcome[1]}")))


def _end(signum: int, frame: object) -> None:
    """Act like Ctrl-C, which a live session handles in its own way."""
    signal.alarm(_PATIENCE)
    signal.raise_signal(signal.SIGINT)
