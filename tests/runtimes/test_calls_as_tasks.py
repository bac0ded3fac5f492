"""A remote call can be run like a coroutine, although each kernel has another type for it."""

from __future__ import annotations

from math import inf
from typing import Any

from polyarch.core import Node, Timeout, Unreachable, rpc
from polyarch.runtimes.sim.kernel import Kernel


class Counter(Node):
    count = 0

    @rpc
    async def increment(self) -> int:
        self.count += 1
        return self.count


def booted() -> tuple[Kernel, Any]:
    kernel = Kernel()
    kernel.add_process("a", [("a", Counter())])
    kernel.boot()
    return kernel, kernel.directory["a"].node


def test_a_spawned_call_is_answered_or_fails_or_is_cancelled() -> None:
    kernel, node = booted()
    answered, failed, cancelled = (node.spawn(node.at(to).increment()) for to in ("a", "nobody", "a"))
    cancelled.cancel()
    kernel.run()
    assert (answered.result, type(failed.error), type(cancelled.error)) == (1, Unreachable, Timeout)
    assert not kernel.bugs


def test_a_timer_sends_a_call() -> None:
    kernel, node = booted()
    node.after(1.0, node.at("a").increment)
    kernel.run()
    assert node.count == 1


def test_a_call_without_a_timeout_is_answered_after_another_was_lost() -> None:
    kernel, node = booted()
    kernel.add_process("b", [("b", Counter())])
    kernel.boot("b")
    kernel.crash("b", silent=True)
    calls = []
    for address in ("b", "a"):
        calls.append(node.spawn(node.at(address, timeout=inf).increment()))
        kernel.run()
    assert (type(calls[0].error), calls[1].result) == (Timeout, 1)
