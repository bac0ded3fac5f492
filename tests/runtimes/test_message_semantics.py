"""A message is what it was when it was sent, links keep the order, and a crashed node does nothing."""

from __future__ import annotations

from typing import Any

import pytest

from polyarch.core import Failure, Node, Record, Timeout, oneway, rpc, settle
from polyarch.runtimes.base import Rates, Rule
from polyarch.runtimes.sim.kernel import Kernel
from polyarch.runtimes.sim.network import Constant, Network


class Box(Record):
    items: list[int]


class Peer(Node):
    async def start(self):
        self.got = []
        self.state = {"x": 1}

    @oneway
    def take(self, counts: dict[str, int], numbers: tuple[int, ...], box: Box) -> None:
        self.got.append((dict(counts), numbers, list(box.items)))
        counts["x"] = 99

    @rpc
    def total(self, numbers: tuple[int, ...]) -> int:
        return sum(numbers)

    @rpc
    def read(self) -> dict[str, int]:
        return self.state

    @oneway
    def note(self, number: int, data: bytes = b"") -> None:
        self.got.append(number)

    @rpc
    def download(self, size: int) -> bytes:
        return bytes(size)

    @rpc
    async def wait(self, seconds: float) -> None:
        await self.sleep(seconds)


def pair(other: Node | None = None, rates: Rates = Rates(), **options: Any):
    kernel = Kernel(network=Network(latency=Constant(0.001)), **options)
    kernel.add_process("a", [("a", Peer())], rates=rates)
    kernel.add_process("b", [("b", other or Peer())], rates=rates)
    kernel.boot()
    a = kernel.directory["a"].node
    return kernel, a, a.at("b", Peer)


def rule(**how):
    return Rule(frozenset("a"), frozenset("b"), **how)


def got(kernel):
    kernel.run()
    assert not kernel.bugs
    return kernel.directory["b"].node.got


@pytest.mark.parametrize("options", [{}, {"links": True}, {"detailed": True}], ids=str)
def test_changes_after_sending_do_not_reach_the_receiver(options):
    kernel, a, b = pair(**options)
    counts, numbers, box = {"x": 1}, [1], Box([1])

    async def ask():
        return await b.total(numbers)

    b.take(counts, numbers, box)
    asked = a.spawn(ask())
    counts["x"] = numbers[0] = box.items[0] = 2
    assert got(kernel) == [({"x": 1}, (1,), [1])]
    assert (asked.result, counts) == (1, {"x": 2})


def test_each_duplicate_is_a_copy_of_its_own():
    kernel, _, b = pair(links=True)
    kernel.disturb([rule(duplicate=1.0)])
    b.take({"x": 1}, (), Box([]))
    assert got(kernel) == 2 * [({"x": 1}, (), [])]


def test_an_observer_keeps_what_was_sent():
    kernel, a, b = pair(links=True)
    seen = []
    kernel.observer = lambda kind, time, sender, target, method, value, arrivals: seen.append(value)

    async def talk():
        counts, box = {"x": 1}, Box([1])
        b.take(counts, (), box)
        counts["x"] = box.items[0] = 2
        (await b.read())["x"] = 3

    a.spawn(talk())
    kernel.run()
    assert seen == [({"x": 1}, (), Box([1])), (), {"x": 1}]


def test_a_message_does_not_overtake_one_that_a_fault_has_delayed():
    kernel, _, b = pair(links=True)
    kernel.disturb([rule(delay=0.2)])
    b.note(1)
    kernel.disturb([])
    b.note(2)
    assert got(kernel) == [1, 2]


def test_small_messages_do_not_overtake_large_ones():
    kernel, _, b = pair(rates=Rates(1e6), detailed=True)
    for number, size in enumerate((500_000, 1, 20_000, 1)):
        b.note(number, bytes(size))
    assert got(kernel) == [0, 1, 2, 3]
    assert kernel.now == pytest.approx(0.521e9, rel=0.01)
    assert not kernel.transfers.connections


def test_answers_keep_their_order_and_go_on_after_one_is_given_up():
    kernel, a, _ = pair(rates=Rates(1e6), detailed=True)
    ended = []

    async def download(size, timeout):
        (data,) = await settle(a.at("b", Peer, timeout=timeout).download(size))
        ended.append(None if isinstance(data, Failure) else len(data))

    for size, timeout in (900_000, 0.1), (200_000, 5.0), (1, 5.0):
        a.spawn(download(size, timeout))
    kernel.run()
    assert ended == [None, 200_000, 1]


def test_messages_that_wait_for_a_core_stay_ahead_during_a_pause():
    kernel, _, b = pair(detailed=True, handler_cost=0.1)
    b.note(1)
    kernel.run(0.01)
    kernel.pause("b")
    b.note(2)
    kernel.run(1.0)
    kernel.resume("b")
    assert got(kernel) == [1, 2]


def test_a_call_within_a_process_does_not_overtake_a_one_way_message():
    kernel, a, _ = pair(detailed=True, handler_cost=0.1)

    async def ask():
        a.at("a", Peer).note(1)
        await a.at("a", Peer).read()
        return list(a.got)

    task = a.spawn(ask())
    kernel.run()
    assert task.result == [1]


def test_messages_that_wait_for_the_start_stay_ahead():
    class Slow(Peer):
        async def start(self):
            await super().start()
            await self.sleep(0.002)

    kernel, _, b = pair(Slow())
    b.note(1)
    kernel.run(0.001)
    b.note(2)  # arrives at the moment when the start ends
    assert got(kernel) == [1, 2]


def test_a_late_duplicate_does_not_take_the_timeout_of_the_next_call():
    kernel, a, b = pair(links=True)

    async def twice():
        kernel.disturb([rule(duplicate=1.0, delay=0.02)])
        await b.wait(0.001)
        kernel.disturb([])
        began = a.now
        try:
            await b.wait(5.0)
        except Failure:
            return a.now - began

    task = a.spawn(twice())
    kernel.run()
    assert task.result == pytest.approx(1.0)


class Tidy(Peer):
    """Cleans up in a ``finally`` block, with everything that a node can touch."""

    @rpc
    async def hold(self, tidy: bool) -> None:
        disk, random, thread, occupy = self.disk, self.random, self.thread(), self.work
        try:
            await self.sleep(1.0)
        finally:
            if tidy:
                disk.put("tidy", True)
                random.random()
                thread.end()
                occupy(5.0)
                self.after(5.0, print)
                self.at("a", Peer).note(1)

    @rpc
    async def state_(self) -> tuple[bool, float, float]:
        await self.work(0.1)
        return self.disk.get("tidy", bool, False), self.random.random(), self.now


def test_finally_blocks_of_a_crashed_node_have_no_effect():
    def after_a_crash(tidy):
        kernel, a, _ = pair(Tidy(), detailed=True)
        b = a.at("b", Tidy, timeout=10.0)

        async def ask():
            await settle(b.hold(tidy))
            await a.sleep(2.0)
            return await b.state_()

        task = a.spawn(ask())
        kernel.run(0.5)
        kernel.crash("b")
        kernel.restart("b")
        kernel.run()
        return task.result, a.got, kernel.events, kernel.processes["b"].used()

    assert after_a_crash(True) == after_a_crash(False)
    assert after_a_crash(True)[0][0] is False


@pytest.mark.parametrize("options", [{}, {"links": True}, {"detailed": True}], ids=str)
def test_a_request_that_is_still_on_its_way_times_out_at_its_deadline_and_is_handled_later(options):
    class Keeper(Node):
        async def start(self):
            self.got = []

        @rpc
        def keep(self) -> None:
            self.got.append(self.now)

    kernel, a, _ = pair(Keeper(), **options)
    ends = []

    async def ask():
        with pytest.raises(Timeout):
            await a.at("b", Keeper, timeout=0.0004).keep()
        ends.append(a.now)

    a.spawn(ask())
    assert got(kernel) == [pytest.approx(0.001)]
    assert ends == [pytest.approx(0.0004)]


def test_a_request_that_waits_for_a_core_times_out_at_its_deadline():
    kernel, a, _ = pair(detailed=True, handler_cost=1.0)

    async def ask():
        (outcome,) = await settle(a.at("b", Peer, timeout=0.1).download(1))
        return outcome.code, a.now

    task = a.spawn(ask())
    kernel.run()
    assert task.result == ("timeout", pytest.approx(0.1))
