"""Tasks: authors' coroutines, driven directly by the runtime's events.

A coroutine that awaits yields one of two things:

* a tuple ``(reference, method, arguments)``: a remote call; the runtime sends it and resumes the task
  with the answer (``Task.resume``) or a failure (``Task.throw``);
* a ``Suspension`` (a sleep, a future, a sync): its ``suspend(task)`` arranges the resumption.

Both runtimes use this file, so awaiting means the same on both.  There is no event loop here: an event
resumes a task, which runs on that event's stack up to its next await.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Generator, Sequence
from functools import partial
from types import CoroutineType
from typing import Any, Generic, TypeVar

from polyarch.core.errors import Broken, Failure, Timeout, in_words

T = TypeVar("T")


class Suspension:
    """Something a coroutine can wait for.  (No abstract base class: ``isinstance`` is slow for those.)"""

    __slots__ = ()

    def suspend(self, task: Task) -> None:
        """Arrange that ``task`` is resumed (or thrown into) later."""
        raise NotImplementedError

    def __await__(self) -> Generator[Any, Any, Any]:
        return (yield self)


class Task:
    """One running coroutine of one incarnation of a node."""

    __slots__ = (
        "caller",
        "caller_token",
        "copied",
        "coroutine",
        "depth",
        "done",
        "env",
        "error",
        "guard",
        "operation",
        "result",
        "token",
        "watchers",
    )

    def __init__(self, env: Any, coroutine: Any, operation: int = 0, depth: int = 0) -> None:
        self.env = env
        self.coroutine = coroutine
        self.token = 0
        """Counts this task's calls, so that late answers to earlier calls are recognised."""
        self.copied = -1
        """The token of its last call that the network has duplicated."""
        self.caller: Any = None
        """The caller to answer if this task handles a request; only the runtime knows its meaning."""
        self.caller_token: Any = None
        self.guard: Any = None
        self.operation = operation
        """The number of the operation that caused this task, whose messages are counted; 0: none."""
        self.depth = depth
        """Length of the longest causal chain of messages since the start of the operation."""
        self.done = False
        self.result: Any = None
        self.error: BaseException | None = None
        self.watchers: Any = None

    def resume(self, value: Any = None) -> None:
        """Continue the coroutine up to its next await or its end."""
        env = self.env
        if not env.up or self.done:
            return
        env.current = self
        try:
            waiting = self.coroutine.send(value)
        except StopIteration as stop:
            self.finish(stop.value)
        except Exception as error:
            self.fail(error)
        else:
            if type(waiting) is tuple:
                reference, method, arguments = waiting
                env.call(self, reference, method, arguments)
            else:
                self.follow(waiting)

    def throw(self, error: BaseException) -> None:
        """Raise ``error`` in the coroutine, at its await."""
        env = self.env
        if not env.up or self.done:
            return
        env.current = self
        try:
            waiting = self.coroutine.throw(error)
        except StopIteration as stop:
            self.finish(stop.value)
        except Exception as raised:
            self.fail(raised)
            if raised is error:  # ``fail`` has released it
                return
        else:
            self.follow(waiting)
        env.release(error)

    def follow(self, waiting: Any) -> None:
        """Wait for the object that the coroutine yielded."""
        while type(waiting) is _Self:  # in a loop: a thousand awaits may return without waiting
            try:
                waiting = self.coroutine.send(self)
            except StopIteration as stop:
                return self.finish(stop.value)
            except Exception as error:
                return self.fail(error)
        if type(waiting) is tuple:
            reference, method, arguments = waiting
            self.env.call(self, reference, method, arguments)
        elif isinstance(waiting, Suspension):
            waiting.suspend(self)
        else:
            self.env.wait_foreign(self, waiting)

    def finish(self, value: Any) -> None:
        """The coroutine returned."""
        self.done = True
        self.coroutine = None  # what it held is freed, even if there are still references to the task
        self.result = value
        if self.caller is not None:
            self.env.answer(self, value)
        if self.watchers is not None:
            self._tell()

    def fail(self, error: BaseException) -> None:
        """The coroutine raised an exception.  A ``Failure`` is a valid answer; anything else is a bug in the
        node, which the caller sees as ``Broken``: part of the work may have happened."""
        self.done = True
        self.coroutine = None
        if not isinstance(error, Failure):
            self.env.bug(error)
            broken = Broken(in_words(error))
            broken.__cause__ = error
            error = broken
        self.env.release(error)
        self.error = error
        if self.caller is not None:
            self.env.answer_failure(self, error)
        if self.watchers is not None:
            self._tell()

    def cancel(self) -> None:
        """Stop it at its current await.  Its ``finally`` blocks run, and must not await."""
        if not self.done:
            self.done = True
            self.error = Timeout("cancelled")
            self.coroutine.close()
            if self.watchers is not None:
                self._tell()

    def watch(self, told: Callable[[Task], None]) -> None:
        """Call ``told(task)`` when done (at once if it is)."""
        if self.done:
            told(self)
        elif self.watchers is None:
            self.watchers = [told]
        else:
            self.watchers.append(told)

    def _tell(self) -> None:
        watchers, self.watchers = self.watchers, None
        for told in watchers:
            told(self)

    def __await__(self) -> Generator[Any, Any, Any]:
        """Its result, or its failure."""
        if not self.done:
            return (yield _Joined(self))
        # Return at once, without the runtime: otherwise a task that awaits a thousand finished ones would be
        # resumed from within a thousand nested resumptions.
        current = self.env.current
        if current is not None:
            current.depth = max(current.depth, self.depth)
        if self.error is not None:
            raise self.error
        return self.result


class _Joined(Suspension):
    __slots__ = ("task",)

    def __init__(self, task: Task) -> None:
        self.task = task

    def suspend(self, task: Task) -> None:
        def told(done: Task) -> None:
            task.depth = max(task.depth, done.depth)
            if done.error is None:
                task.resume(done.result)
            else:
                task.throw(done.error)

        self.task.watch(told)


class Future(Suspension, Generic[T]):
    """A value that is set later; any number of tasks may await it.

    ``await future`` gives the value; ``await future.within(seconds)`` raises ``Timeout`` after that.
    """

    __slots__ = ("_env", "_setter", "_waiting", "done", "error", "value")

    def __init__(self, env: Any) -> None:
        self._env = env
        self.done = False
        self.value: T | None = None
        self.error: BaseException | None = None
        self._setter = (0, 0)  # the operation for which it was set, and its depth
        self._waiting: list[Callable[[], None]] = []

    def set(self, value: T) -> None:
        """Set the value; later calls have no effect."""
        if not self.done:
            self.done = True
            self.value = value
            self._wake()

    def fail(self, error: Failure) -> None:
        """Set a failure instead of a value."""
        if not self.done:
            self.done = True
            self.error = error
            self._wake()

    def _wake(self) -> None:
        current = self._env.current
        if current is not None:
            self._setter = (current.operation, current.depth)
        waiting, self._waiting = self._waiting, []
        for wake in waiting:
            self._env.soon(wake)

    def suspend(self, task: Task) -> None:
        wake = partial(self._resume, task)
        if self.done:
            self._env.soon(wake)
        else:
            self._waiting.append(wake)

    def _resume(self, task: Task) -> None:
        operation, depth = self._setter
        # Work done for this same operation is on its path.  Work for another operation, in whose batch it
        # ran, has a path of its own, whose length does not count here.
        if operation and operation == task.operation and depth > task.depth:
            task.depth = depth
        if self.error is None:
            task.resume(self.value)
        else:
            task.throw(self.error)

    def _copy_to(self, other: Future[T]) -> None:
        if self.error is None:
            other.set(self.value)  # type: ignore[arg-type]
        else:
            other.fail(self.error)  # type: ignore[arg-type]

    def __await__(self) -> Generator[Any, Any, T]:
        return (yield self)  # type: ignore[no-any-return]

    async def within(self, seconds: float) -> T:
        """The value, or ``Timeout`` after ``seconds``."""
        if not self.done:
            mine: Future[T] = Future(self._env)
            copy = partial(self._copy_to, mine)
            self._waiting.append(copy)
            timer = self._env.after(seconds, mine.fail, (Timeout(f"nothing within {seconds} s"),))
            try:
                return await mine
            finally:
                timer.cancel()
                if copy in self._waiting:
                    self._waiting.remove(copy)
        return await self


class Timer:
    """A scheduled call; ``cancel`` prevents it."""

    __slots__ = ("arguments", "cancelled", "function", "handle", "interval", "jitter")

    def __init__(self, function: Callable[..., Any], arguments: tuple[Any, ...]) -> None:
        self.function = function
        self.arguments = arguments
        self.cancelled = False
        self.interval = 0.0
        """Seconds between repetitions; 0: once."""
        self.jitter = 0.0
        self.handle: Any = None

    def cancel(self) -> None:
        """Prevent all further calls."""
        self.cancelled = True


class _Self(Suspension):
    __slots__ = ()

    def suspend(self, task: Task) -> None:
        task.resume(task)


def running_task() -> Awaitable[Task]:
    """The current task."""
    return _Self()


async def _run(awaitable: Awaitable[T]) -> T:
    return await awaitable


async def _children(awaitables: Sequence[Awaitable[Any]]) -> tuple[Task, list[Task]]:
    if len(awaitables) == 1 and not inspect.isawaitable(awaitables[0]):
        raise TypeError("pass each call as a separate argument, as in pa.gather(*calls)")
    me = await running_task()
    coroutines = [a if type(a) is CoroutineType else _run(a) for a in awaitables]
    return me, [Task(me.env, coroutine, me.operation, me.depth) for coroutine in coroutines]


async def settle(*awaitables: Awaitable[T]) -> list[T | Failure]:
    """Run all concurrently and wait until all have ended; returns each one's result or failure, in the order
    given."""
    me, children = await _children(awaitables)
    for child in children:
        child.resume()
    for child in children:
        if not child.done:
            try:
                await child
            except Failure:
                pass
            except GeneratorExit:
                # The collector may close this frame before its callers.  Freeing the task now would close
                # them from within it, which Python reports as an error.
                if not me.done:
                    me.result = me
                raise
        me.depth = max(me.depth, child.depth)
        if child.error is not None:
            child.error.__traceback__ = None  # also in an experiment, which may make a million calls
    return [c.result if c.error is None else c.error for c in children]  # type: ignore[misc]


async def answers(*awaitables: Awaitable[T]) -> list[T]:
    """Run all concurrently and wait until all have ended; returns the results of the successful ones, in the
    order given."""
    return [result for result in await settle(*awaitables) if not isinstance(result, Failure)]


async def gather(*awaitables: Awaitable[T]) -> list[T]:
    """Run all concurrently and return all results, in the order given.  The first failure (in that order) is
    raised when all have ended."""
    outcomes = await settle(*awaitables)
    for outcome in outcomes:
        if isinstance(outcome, Failure):
            try:
                raise outcome
            finally:
                del outcome, outcomes  # its traceback refers to this frame
    return outcomes  # type: ignore[return-value]


async def first(count: int, *awaitables: Awaitable[T]) -> list[T]:
    """Run all concurrently and return the first ``count`` results: a quorum.  Raises the last failure when
    too few can still succeed.  The others continue in the background."""
    me, children = await _children(awaitables)
    if count > len(children):
        raise ValueError(f"first({count}) of {len(children)}")
    quorum = _Quorum(me, count, len(children))
    for child in children:
        child.watch(quorum.count)
        child.resume()
    await quorum.decided
    return quorum.results


class _Quorum:
    """Counts results and failures.  (Compiled, a closure in ``first`` would be a reference cycle.)"""

    def __init__(self, parent: Task, needed: int, asked: int) -> None:
        self.parent = parent
        self.needed = needed
        self.possible = asked
        self.results: list[Any] = []
        self.decided: Future[None] = Future(parent.env)
        if needed == 0:
            self.decided.set(None)

    def count(self, child: Task) -> None:
        if isinstance(child.error, Failure):
            self.possible -= 1
            if self.possible < self.needed:
                self.decided.fail(child.error)
        elif not self.decided.done:
            self.results.append(child.result)
            self.parent.depth = max(self.parent.depth, child.depth)
            if len(self.results) == self.needed:
                self.decided.set(None)
