"""What a runtime gives to a node: the environment behind ``self``."""

from __future__ import annotations

import abc
import inspect
from collections.abc import Callable, Coroutine, Sequence
from types import CoroutineType
from typing import Any

from polyarch.core.bulk import Bulk, digest_of
from polyarch.core.disk import Disk
from polyarch.core.errors import Failure
from polyarch.core.messages import Method, Reference
from polyarch.core.randomness import Random
from polyarch.core.tasks import Suspension, Task, Timer
from polyarch.core.threads import Thread


def _is_coroutine(result: Any) -> bool:
    """Whether it does nothing until it is run: a coroutine, or a remote call, which may be a generator."""
    if type(result) is CoroutineType:  # much faster than the test for the abstract class
        return True
    return isinstance(result, Coroutine) or (inspect.isgenerator(result) and inspect.isawaitable(result))


class Env(abc.ABC):
    """The environment of one incarnation of a node, which each runtime implements.  Authors use it through
    ``Node``, where the methods are documented; times are seconds of the node's own clock."""

    __slots__ = ("address", "current", "up")

    address: str
    up: bool
    """False from the moment of a crash: everything that belongs to this incarnation stops."""
    current: Any
    """The task (or the request) that is running."""

    @property
    @abc.abstractmethod
    def restarted(self) -> bool: ...
    @property
    @abc.abstractmethod
    def random(self) -> Random: ...
    @abc.abstractmethod
    def secret(self, size: int) -> bytes: ...
    @abc.abstractmethod
    def region_of(self, address: str) -> str: ...

    def endpoint_of(self, address: str) -> str:
        return ""

    @property
    @abc.abstractmethod
    def disk(self) -> Disk: ...
    @abc.abstractmethod
    def now(self) -> float: ...
    @abc.abstractmethod
    def unix_time(self) -> float: ...

    @abc.abstractmethod
    def call(self, task: Task, reference: Reference, method: Method, arguments: tuple[Any, ...]) -> None:
        """Send a request; resume the task with the answer, or a Failure, at its timeout at the latest."""

    @abc.abstractmethod
    def send(self, reference: Reference, method: Method, arguments: tuple[Any, ...]) -> None:
        """Send a one-way message."""

    @abc.abstractmethod
    def answer(self, task: Task, value: Any) -> None:
        """Reply to the caller of a suspended handler that has now returned."""

    @abc.abstractmethod
    def answer_failure(self, task: Task, error: Failure) -> None:
        """Reply to the caller of a suspended handler that has now failed."""

    @abc.abstractmethod
    def start_timer(self, seconds: float, timer: Timer) -> None:
        """Call ``fire(timer)`` after ``seconds``, unless the timer is cancelled or the node crashes."""

    @abc.abstractmethod
    def sleep(self, seconds: float) -> Suspension: ...
    @abc.abstractmethod
    def work(self, seconds: float) -> Suspension: ...
    @abc.abstractmethod
    def blocking_call(self, seconds: float) -> Suspension: ...
    @abc.abstractmethod
    def thread(self) -> Thread: ...

    @abc.abstractmethod
    async def start_process(self, role: str) -> str:
        """Start a process of a pool and return the address of its first node.  See ``Pool``."""

    @abc.abstractmethod
    async def stop_process(self, address: str) -> None:
        """End the process of a pool that contains the node at ``address``."""

    @abc.abstractmethod
    def soon(self, function: Callable[[], None]) -> None:
        """Call it as a separate event at the current time."""

    @abc.abstractmethod
    def bug(self, error: BaseException) -> None:
        """Record an exception other than a ``Failure``: a bug in the node."""

    @abc.abstractmethod
    def wait_foreign(self, task: Task, waiting: Any) -> None:
        """A task awaits a foreign object (an asyncio future): resume it later, or throw a ``TypeError``."""

    def release(self, error: BaseException) -> None:  # noqa: B027
        """A task has caught an exception, or has ended with it."""

    def peek(self, addresses: Sequence[str], method: Method) -> list[Any]:
        """The answers of nodes to a question that changes nothing, as far as this runtime can get them
        without a message; ``NotImplemented`` for each node that has to be called."""
        return [NotImplemented] * len(addresses)

    def bulk(self, name: str, size: int, make: Callable[[], bytes] | None = None) -> Bulk:
        return Bulk(size, digest_of(name, size) if make is None else b"")

    def after(self, seconds: float, function: Callable[..., Any], arguments: tuple[Any, ...]) -> Timer:
        timer = Timer(function, arguments)
        self.start_timer(seconds, timer)
        return timer

    def every(
        self, seconds: float, function: Callable[..., Any], arguments: tuple[Any, ...], jitter: float
    ) -> Timer:
        if seconds <= 0:
            raise ValueError(f"every({seconds}): the period must be positive")
        timer = Timer(function, arguments)
        timer.interval = seconds
        timer.jitter = jitter
        self.start_timer(seconds * self.random.random(), timer)
        return timer

    def fire(self, timer: Timer) -> None:
        """Run a timer that is due."""
        if timer.interval:
            period = timer.interval
            if timer.jitter:
                period *= 1.0 + timer.jitter * (2.0 * self.random.random() - 1.0)
            self.start_timer(period, timer)
        self.run_callback(timer.function, timer.arguments)

    def spawn(self, coroutine: Coroutine[Any, Any, Any]) -> Task:
        """Run a coroutine of this node concurrently with the current one."""
        current = self.current
        if current is None:
            task = Task(self, coroutine)
        else:
            task = Task(self, coroutine, current.operation, current.depth)
        task.resume()
        self.current = current
        return task

    def run_accounted(
        self, function: Callable[..., Any], arguments: tuple[Any, ...], operation: int, depth: int
    ) -> None:
        """Run a one-way message's handler on behalf of an operation whose messages are counted."""

        async def handle() -> None:
            result = function(*arguments)
            if _is_coroutine(result):
                await result

        Task(self, handle(), operation, depth).resume()

    def run_callback(self, function: Callable[..., Any], arguments: tuple[Any, ...]) -> None:
        """A timer fired: call a plain function, or run a coroutine function as a task."""
        if self.up:
            self.current = None
            try:
                result = function(*arguments)
            except Exception as error:
                if not isinstance(error, Failure):
                    self.bug(error)
                return
            if result is not None and _is_coroutine(result):
                Task(self, result).resume()
