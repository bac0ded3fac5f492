"""A simulation does not collect reference cycles while it runs, so waiting must not create any."""

from __future__ import annotations

import contextlib
import gc
import traceback
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from polyarch.core import Failure, Node, Refused, first, gather, rpc, settle
from polyarch.runtimes.base import EXPERIMENTER
from polyarch.runtimes.sim.agenda import no_collector
from polyarch.runtimes.sim.kernel import Kernel


@pytest.fixture(scope="module")
def frozen_heap():
    """These tests need the collector as programs have it."""


class Peer(Node):
    @rpc
    async def answer(self, after: float = 0.0) -> None:
        await self.sleep(after)

    @rpc
    async def refuse(self) -> None:
        await self.sleep(0.1)
        raise Refused("no")

    def promise(self, kept: bool) -> Any:
        future = self.future()
        self.after(0.1, lambda: future.set(1) if kept else future.fail(Refused("no")))
        return future


def two_peers() -> tuple[Kernel, Peer, Peer]:
    """A simulation, one node, and its reference to the other."""
    kernel = Kernel(links=True)
    for address in "ab":
        kernel.add_process(address, [(address, Peer())])
    kernel.boot()
    node = kernel.directory["a"].node
    return kernel, node, node.at("b")


WAITS: dict[str, Callable[[Peer, Peer], Awaitable[Any]]] = {
    "refusal": lambda _, peer: peer.refuse(),
    "timeout": lambda _, peer: peer.answer(2.0),
    "unanimous quorum": lambda _, peer: first(2, peer.answer(), peer.answer()),
    "bare quorum": lambda _, peer: first(1, peer.refuse(), peer.answer(2.0), peer.answer()),
    "missed quorum": lambda _, peer: first(2, peer.refuse(), peer.refuse(), peer.answer()),
    "gather": lambda _, peer: gather(peer.refuse(), peer.answer()),
    "settle": lambda _, peer: settle(peer.refuse(), peer.answer()),
    "failed task": lambda node, peer: node.spawn(peer.refuse()),
    "failed future": lambda node, _: node.promise(kept=False),
    "timely future": lambda node, _: node.promise(kept=True).within(1.0),
    "thread": lambda node, _: node.thread().work(0.01),
    "late future": lambda node, _: node.future().within(0.1),
}


@pytest.mark.parametrize("name", WAITS)
def test_waiting_leaves_no_garbage(name: str) -> None:
    kernel, node, peer = two_peers()

    async def wait() -> None:
        with contextlib.suppress(Failure):
            await WAITS[name](node, peer)

    with no_collector():
        for _ in range(100):
            node.spawn(wait())
        kernel.run()
        assert gc.collect() < 100
    assert not kernel.bugs


class Careful(Node):
    async def ask(self) -> None:
        await self.at("b", Peer).refuse()

    async def ask_and_clean_up(self) -> None:
        try:
            await first(1, self.ask())
        finally:
            await self.sleep(0.1)


class Hasty(Careful):
    async def start(self) -> None:
        await self.ask_and_clean_up()


def test_failures_of_a_start_and_of_an_experiment_keep_their_tracebacks() -> None:
    kernel, _, _ = two_peers()
    for name, node in (("hasty", Hasty()), (EXPERIMENTER, Careful())):
        kernel.add_process(name, [(name, node)])
        kernel.boot(name)
    x = kernel.directory[EXPERIMENTER].node
    experiment = x.spawn(x.ask_and_clean_up())
    kernel.run()
    for error in (kernel.bugs[0][2], experiment.error):
        assert {"ask", "ask_and_clean_up"} <= {f.name for f in traceback.extract_tb(error.__traceback__)}


def test_much_garbage_is_collected_before_the_next_run_and_not_after_this_one() -> None:
    with no_collector():
        peer = Peer()
        peer.held = [peer, *([] for _ in range(200_000))]
        left = weakref.ref(peer)
        del peer
    assert gc.get_count()[0] < 1000
    assert left() is not None
    with no_collector():
        assert left() is None


def test_a_node_that_crashes_while_it_starts_does_not_keep_the_messages_that_waited_for_it() -> None:
    class Slow(Peer):
        async def start(self) -> None:
            await self.sleep(10.0)

    kernel = Kernel(links=True)
    kernel.add_process("a", [("a", Peer())])
    kernel.add_process("b", [("b", declared := Slow())])
    kernel.boot()
    node, watched = kernel.directory["a"].node, weakref.ref(declared)
    node.spawn(settle(node.at("b").answer()))
    kernel.run(0.1)
    kernel.crash("b")
    kernel.clear()
    del kernel, node, declared
    gc.collect()
    assert watched() is None
