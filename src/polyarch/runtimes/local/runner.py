"""Runs coroutines on one event loop, which survives Ctrl-C."""

from __future__ import annotations

import asyncio
import signal
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")


class Runner:
    """Like ``asyncio.Runner``: Ctrl-C cancels the coroutine, and a second one interrupts whatever runs.

    That class raises at once if the coroutine has just ended.  A loop that is interrupted while it stops
    believes for ever that it runs, so nothing could be cleaned up on it."""

    def __init__(self, loop_factory: Callable[[], asyncio.AbstractEventLoop] | None = None) -> None:
        self._runner = asyncio.Runner(loop_factory=loop_factory)
        self._task: asyncio.Task[Any] | None = None
        self._is_interrupted = False

    def __enter__(self) -> Runner:
        return self

    def __exit__(self, *raised: object) -> None:
        self.close()

    def get_loop(self) -> asyncio.AbstractEventLoop:
        return self._runner.get_loop()

    def close(self) -> None:
        self._runner.close()

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        is_main = threading.current_thread() is threading.main_thread()
        if not is_main or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
            return self._runner.run(coroutine)
        self._is_interrupted = False
        signal.signal(signal.SIGINT, self._interrupt)
        try:
            result = self._runner.run(self._as_the_task(coroutine))
        except asyncio.CancelledError:
            if self._is_interrupted:
                raise KeyboardInterrupt from None
            raise
        finally:
            was_cancelled = self._task is not None and self._task.cancelling()
            self._task = None
            if signal.getsignal(signal.SIGINT) == self._interrupt:
                signal.signal(signal.SIGINT, signal.default_int_handler)
        if self._is_interrupted and not was_cancelled:  # otherwise the coroutine has dealt with it
            raise KeyboardInterrupt
        return result

    async def _as_the_task(self, coroutine: Coroutine[Any, Any, T]) -> T:
        self._task = asyncio.current_task()
        if self._is_interrupted:
            coroutine.close()
            raise asyncio.CancelledError
        return await coroutine

    def _interrupt(self, signum: int, frame: object) -> None:
        is_repeated, self._is_interrupted = self._is_interrupted, True
        if self._task is None or self._task.done():
            return
        if is_repeated:
            raise KeyboardInterrupt
        self._task.cancel()
        self.get_loop().call_soon_threadsafe(lambda: None)  # it may be waiting for its sockets


def hear_interrupts() -> None:
    """Restore the handler for interrupts: a shell without job control makes background processes ignore
    them."""
    ignored = signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    if ignored and threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGINT, signal.default_int_handler)
