"""Simulated threads, which compute on the cores of their host, or block."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import lru_cache, partial
from typing import Any

from polyarch.core.tasks import Suspension, Task
from polyarch.core.threads import BUSY, Computed, Thread
from polyarch.runtimes.sim.events import on_function
from polyarch.runtimes.sim.host import Host


@lru_cache(maxsize=1024)
def _called(function: Callable[..., Computed], *arguments: Hashable) -> Computed:
    """The function's result, which depends only on its arguments; cached, because many simulated nodes need
    the same."""
    return function(*arguments)


class SimThread(Thread):
    """A thread of a simulated process."""

    __slots__ = ("busy", "env", "host")

    def __init__(self, host: Host, env: Any) -> None:
        self.host = host
        self.env = env
        self.busy = False
        if env.node is not None:
            host.spend("begun", 1)

    def work(self, seconds: float) -> Suspension:
        return _Doing(self, seconds, True)

    def blocking_call(self, seconds: float) -> Suspension:
        return _Doing(self, seconds, False)

    def call(self, function: Callable[..., Computed], *arguments: Hashable) -> Suspension:
        result = _called(function, *arguments)
        return _Doing(self, result.seconds, True, result)

    def end(self) -> None:
        if self.env.node is not None:
            self.host.spend("ended", 1)


class _Doing(Suspension):
    """A task waits while a thread computes or blocks."""

    __slots__ = ("computes", "result", "seconds", "thread")

    def __init__(self, thread: SimThread, seconds: float, computes: bool, result: Any = None) -> None:
        self.thread = thread
        self.seconds = seconds
        self.computes = computes
        self.result = result

    def suspend(self, task: Task) -> None:
        thread = self.thread
        if thread.busy:
            task.throw(RuntimeError(BUSY))
            return
        thread.busy = True
        agenda = thread.host.agenda
        begun = agenda.now

        def done() -> None:
            thread.host.spend("threads", agenda.now - begun)
            thread.busy = False
            task.resume(self.result)

        event = (on_function, thread.env, done)  # which is delayed while the process is paused
        duration = max(0, round(self.seconds * 1e9))
        if self.computes:
            thread.host.share(duration, partial(on_function, event))
        else:
            agenda.schedule(agenda.now + duration, event)
