"""Jobs that proceed step by step, each in its own fork: simulations that are continued only if the results
of others require it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from functools import partial
from typing import Any

from polyarch.experiment.workers.pool import Pipe, forks, hear, reply

Job = Callable[[], Generator[Any]]
"""A generator function that yields the result of each step."""


class Steps(contextlib.ExitStack):
    """Performs the steps that were asked for, ``workers`` at a time; with one worker, in this process.  The
    jobs end with the context."""

    def __init__(self, workers: int) -> None:
        super().__init__()
        self.workers = workers
        self._jobs: list[Iterator[Any]] = []
        self._pipes: list[Pipe] = []
        self._asked: dict[int, Callable[[Any], None]] = {}
        self._running: dict[Pipe, int] = {}

    def add(self, job: Job) -> int:
        """Make a job ready for its first step, and return its number.  With several workers it sees this
        process as it is now, and what it changes stays in its fork."""
        begun = self.enter_context(contextlib.closing(job()))
        self._jobs.append(begun)

        def serve(pipe: Pipe) -> None:
            while True:
                reply(pipe, pipe.recv(), partial(next, begun))

        if self.workers > 1:
            self._pipes += self.enter_context(forks(1, serve))
        return len(self._jobs) - 1

    def ask(self, job: int, then: Callable[[Any], None]) -> None:
        """Order a job's next step; ``then`` is called with its result, during a ``wait``."""
        self._asked[job] = then

    def begin(self) -> None:
        """Begin steps on all workers but one, whose core this process goes on using."""
        self._start(self._asked, self.workers - 1)

    def wait(self, jobs: Collection[int]) -> None:
        """Wait for the steps of these jobs.  Workers that would be idle begin those of others."""
        while wanted := [job for job in jobs if job in self._asked]:
            if not self._pipes:
                self._asked.pop(wanted[0])(next(self._jobs[wanted[0]]))
                continue
            self._start((*wanted, *self._asked), self.workers)
            for pipe, (job, result, failure) in hear(self._running):
                if failure is not None:
                    raise failure
                del self._running[pipe]
                self._asked.pop(job)(result)

    def spread_out(self, function: Callable[[Any], Any], jobs: Iterable[Any]) -> Iterable[tuple[int, Any]]:
        """As ``pool.spread_out``, on these workers: jobs of a single step."""

        def once(job: Any) -> Generator[Any]:
            yield function(job)

        results: dict[int, Any] = {}
        added = [self.add(partial(once, job)) for job in jobs]
        for at, job in enumerate(added):
            self.ask(job, partial(results.__setitem__, at))
        self.wait(added)
        return results.items()

    def _start(self, jobs: Iterable[int], most: int) -> None:
        for job in jobs:
            if len(self._running) < most and self._pipes[job] not in self._running:
                self._running[self._pipes[job]] = job
                self._pipes[job].send(job)
