"""Forked worker processes on all cores, for the many simulations of a check or of a law.

Each has its own pipe and ends when the pipe is closed, also if its parent is killed.  (The workers of a
``multiprocessing.Pool`` outlive their parent, and share locks: when one is killed, the pool waits for ever.)
"""

from __future__ import annotations

import contextlib
import multiprocessing
import multiprocessing.connection
import os
import signal
import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextvars import ContextVar
from functools import partial
from typing import Any, TypeVar

from polyarch.runtimes.base import SessionError
from polyarch.runtimes.loading import users_line

J = TypeVar("J")
R = TypeVar("R")

Pipe = Any
"""One end of a ``multiprocessing.Pipe``: a socket or a named pipe, depending on the platform."""


def cores() -> int:
    """The number of processes that can compute in parallel."""
    return os.process_cpu_count() or 1


def can_fork() -> bool:
    """Whether this platform supports fork."""
    return "fork" in multiprocessing.get_all_start_methods()


@contextlib.contextmanager
def forks(count: int, serve: Callable[[Pipe], None]) -> Iterator[list[Pipe]]:
    """Fork ``count`` processes that each call ``serve`` with their end of a pipe; yields the other ends.  The
    processes end with the context, whatever they are doing."""
    context = multiprocessing.get_context("fork")
    processes: dict[Pipe, Any] = {}
    try:
        for _ in range(count):
            ours, theirs = context.Pipe()
            inherited = [*processes, ours]
            processes[ours] = context.Process(target=_run, args=(serve, theirs, inherited), daemon=True)
            signal.pthread_sigmask(
                signal.SIG_BLOCK, {signal.SIGINT}
            )  # Python may lose the signal during a fork
            try:
                processes[ours].start()
            finally:
                signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})
            theirs.close()
        yield list(processes)
    finally:
        begun = [process for process in processes.values() if process.pid is not None]
        for process in begun:  # a process interrupted during its start ends with its pipe
            process.terminate()
        for pipe in processes:
            pipe.close()
        for process in begun:
            process.join()


def hear(pipes: Iterable[Pipe]) -> Iterator[tuple[Pipe, Any]]:
    """Wait for messages from these forks, and yield them with their pipes.  ``RuntimeError``: a fork has
    died."""
    ready: list[Any] = list(multiprocessing.connection.wait(list(pipes)))
    for pipe in ready:
        try:
            told = pipe.recv()
        except EOFError, ConnectionError:
            raise RuntimeError("a forked process has died") from None
        yield pipe, told


def _alone(function: Callable[[J], R], job: J) -> R:
    """Do a job on the one processor that the cluster has given it."""
    with spread_over(1):
        return function(job)


@contextlib.contextmanager
def _cluster(address: str, function: Callable[[Any], Any], jobs: Sequence[Any]) -> Iterator[tuple[Pipe, int]]:
    """The pipe to the workers on a Ray cluster, and the number of jobs that it takes concurrently."""
    from polyarch.experiment.workers.ray import serve  # rarely needed

    with forks(1, serve(address, partial(_alone, function), jobs)) as (pipe,):
        ((_, count),) = hear([pipe])
        if isinstance(count, Exception):
            raise SessionError(str(count))
        yield pipe, count


_workers: ContextVar[int | str | None] = ContextVar("workers", default=None)


@contextlib.contextmanager
def spread_over(workers: int | str | None) -> Iterator[None]:
    """Inside this context, ``spread_out`` uses this number of processes, or the processors of a Ray cluster:
    the one at an address (``ray://HOST:PORT``), or the one that this machine belongs to (``ray``).  None: all
    cores."""
    before = _workers.set(workers)
    try:
        yield
    finally:
        _workers.reset(before)


def forks_allowed() -> int:
    """The number of forks that may compute at a time; 1 in a worker, whose siblings use the other cores."""
    workers = _workers.get()
    if not can_fork() or multiprocessing.current_process().daemon:
        return 1
    return workers if isinstance(workers, int) and workers else cores()


def spread_out(
    function: Callable[[J], R],
    jobs: Sequence[J],
    *,
    workers: int | str | None = None,
    more: Callable[[], bool] = lambda: True,
    begun: Callable[[int], None] = lambda workers: None,
    ordered: bool = False,
) -> Iterator[tuple[int, R]]:
    """Compute the function for these jobs on ``workers`` (as for ``spread_over``), and yield each job's
    number and result as soon as it exists.  Jobs are started in order, as long as ``more`` returns true.  A
    job's exception is raised here.  ``begun`` is called with the number of parallel workers.
    ``ordered``: results and exceptions wait for those of all earlier jobs."""
    workers = workers or _workers.get()
    if isinstance(workers, str):
        with _cluster("" if workers == "ray" else workers, function, jobs) as (pipe, count):
            begun(count // 2)
            yield from _handed_out([pipe] * count, len(jobs), more, ordered)
        return
    count = min(workers or cores(), len(jobs))
    begun(count)
    if count <= 1 or not can_fork():
        for at, job in enumerate(jobs):
            if not more():
                return
            yield at, function(job)
        return

    def serve(pipe: Pipe) -> None:
        while True:
            at = pipe.recv()
            reply(pipe, at, partial(function, jobs[at]))

    with forks(count, serve) as pipes:
        yield from _handed_out(pipes, len(jobs), more, ordered)


def reply(pipe: Pipe, at: int, work: Callable[[], Any]) -> None:
    """In a fork: do a job, and send its number, its result and its exception."""
    told: tuple[Any, BaseException | None]
    try:
        told = work(), None
    except (Exception, SystemExit) as error:
        where = traceback.extract_tb(error.__traceback__)[-1]
        place = users_line(error) or f"{where.filename}:{where.lineno}"
        error.add_note(f"in a forked process, {place}")
        told = None, error
    try:
        pipe.send((at, *told))
    except OSError:
        raise
    except Exception as error:  # it cannot be pickled
        pipe.send((at, None, RuntimeError(f"{told[1] or type(error).__name__}: {error}")))


def _handed_out(
    pipes: list[Pipe], jobs: int, more: Callable[[], bool], ordered: bool
) -> Iterator[tuple[int, Any]]:
    """The results of ``jobs`` jobs.  Each pipe gets as many concurrently as it occurs in ``pipes``."""
    waiting = iter(range(jobs))
    busy = turn = 0
    early: dict[int, tuple[int, Any, BaseException | None]] = {}
    for pipe, at in zip(pipes, waiting):
        pipe.send(at)
        busy += 1
    while busy:
        for pipe, told in hear(dict.fromkeys(pipes)):
            early[told[0] if ordered else turn] = told
            while turn in early:
                at, result, failure = early.pop(turn)
                if failure is not None:
                    raise failure
                turn += 1
                yield at, result
            following = next(waiting, None) if more() else None
            if following is None:
                busy -= 1
            else:
                pipe.send(following)


def _run(serve: Callable[[Pipe], None], pipe: Pipe, inherited: list[Pipe]) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent handles Ctrl-C, and ends this process
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    for other in inherited:  # otherwise the processes at their other ends would never see them close
        other.close()
    with contextlib.suppress(EOFError, OSError):
        serve(pipe)
    os._exit(0)
