"""Links with rates: large messages share them, small ones pass, and who is cut off hears of it."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

import pytest

from polyarch.core import Broken, Bulk, Node, Random, System, Timeout, gather, rpc
from polyarch.core.control import Experimenter
from polyarch.runtimes.base import Rates
from polyarch.runtimes.sim.agenda import Agenda
from polyarch.runtimes.sim.network import Constant, Network
from polyarch.runtimes.sim.options import parse_bandwidth
from polyarch.runtimes.sim.session import SimSession
from polyarch.runtimes.sim.transfers import Transfer, Transfers

MB = 10**6


class Store(Node):
    """Has as much data as anybody wants."""

    @rpc(timeout=1000.0)
    def get(self, size: int) -> Bulk:
        return self.bulk("x", size)

    @rpc(timeout=1000.0)
    def put(self, data: Bulk) -> None:
        pass

    @rpc(timeout=1000.0)
    async def fetch(self, source: str, size: int, patience: float) -> float:
        """Get data from another store: the seconds that it took."""
        begin = self.now
        await self.at(source, timeout=patience).get(size)
        return self.now - begin

    @rpc
    def small(self) -> int:
        return 1


def perform(experiment: Callable[[Experimenter], Coroutine[Any, Any, Any]], bandwidth: Any = "1/4") -> Any:
    """In a network of four stores without latency."""
    system = System()
    system.role("store", Store(), count=4)
    system.clients(Store())
    network = Network(Constant(0.0), bandwidth=parse_bandwidth(bandwidth))
    with SimSession(system, network=network) as session:
        return session.perform(experiment)


def fetched(x: Experimenter, to: int, source: int, size: int, patience: float = 900.0) -> Any:
    return x.at(f"store-{to}", Store).fetch(f"store-{source}", size, patience)


def test_messages_share_the_link_of_their_sender_and_those_that_are_left_are_faster() -> None:
    async def experiment(x: Experimenter) -> list[float]:
        return await gather(fetched(x, 1, 0, 2 * MB), fetched(x, 2, 0, MB))

    assert perform(experiment) == pytest.approx([3.0, 2.0], rel=1e-3)


def test_a_message_that_its_receiver_slows_down_leaves_its_senders_link_to_others() -> None:
    async def experiment(x: Experimenter) -> list[float]:
        return await gather(fetched(x, 1, 0, MB), fetched(x, 1, 2, MB), fetched(x, 3, 0, 3 * MB))

    # Into store-1 come 0.4 MB/s, half of it from each; so store-0 has 0.8 left for store-3.
    times = perform(experiment, "1/0.4,store=1/0.4")
    assert times == pytest.approx([5.0, 5.0, 7.5], rel=1e-3)


def test_a_small_message_does_not_wait_for_a_large_one() -> None:
    async def experiment(x: Experimenter) -> float:
        large = x.spawn(fetched(x, 1, 0, 10 * MB))
        await x.sleep(1.0)
        begin = x.now
        await x.at("store-0", Store).small()
        took = x.now - begin
        await large
        return took

    assert perform(experiment) < 0.01


def test_who_waits_for_a_process_that_dies_while_it_sends_hears_of_it_at_once() -> None:
    async def experiment(x: Experimenter) -> float:
        waiting = x.spawn(fetched(x, 1, 0, 10 * MB))
        await x.sleep(1.0)
        await x.control.crash("store-0")
        with pytest.raises(Broken, match="died"):
            await waiting
        return x.now

    assert perform(experiment) == pytest.approx(1.0, abs=0.1)


def test_a_caller_that_gives_up_frees_the_link() -> None:
    async def experiment(x: Experimenter) -> float:
        impatient = x.spawn(fetched(x, 1, 0, 10 * MB, 2.0))
        other = x.spawn(fetched(x, 2, 0, 3 * MB))
        with pytest.raises(Timeout):
            await impatient
        return await other

    assert perform(experiment) == pytest.approx(4.0, rel=1e-3)  # half of the link for two seconds, then all


def test_data_takes_its_size_and_no_more_than_a_message_can_hold() -> None:
    async def experiment(x: Experimenter) -> tuple[int, int]:
        before = (await x.control.traffic()).bytes
        await fetched(x, 1, 0, 3 * MB)
        return (await x.control.traffic()).bytes - before, len((await x.at("store-0", Store).get(9)).data)

    size, real = perform(experiment)
    assert 3 * MB < size < 3 * MB + 1000
    assert real == 0


class _Host:
    def __init__(self, up: Any, down: Any) -> None:
        self.uplink, self.downlink = up, down

    def usage(self) -> _Host:
        return self


@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("oscillating", [False, True])
def test_the_rates_are_max_min_fair_in_any_network(
    seed: int, oscillating: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    from polyarch.runtimes.sim.transfers import Link

    if oscillating:  # as the offers do in the swarm of the law BT-03
        monkeypatch.setattr("polyarch.runtimes.sim.transfers._UPDATES", 0)
    random = Random(seed)
    hosts = [_Host(Link(random.between(1, 9)), Link(random.between(1, 9))) for _ in range(8)]
    agenda = Agenda()
    transfers = Transfers(agenda)
    for _ in range(40):
        if transfers.under_way and random.chance(0.3):
            transfers.end(random.choice(list(transfers.under_way)))
        source, target = random.sample(hosts, 2)
        transfers.begin(Transfer(source, target, MB, (), (), 1 << 62, None))
    links = [link for host in hosts for link in (host.uplink, host.downlink)]
    used = {id(link): sum(t.rate for t in link.transfers) * 1e9 for link in links}
    assert all(used[id(link)] <= link.rate * 1.02 for link in links)
    for transfer in transfers.under_way:  # each has a full link on which none is faster
        assert any(
            used[id(link)] >= 0.98 * link.rate and transfer.rate >= 0.98 * max(t.rate for t in link.transfers)
            for link in transfer.links
        )


def test_bandwidth_is_given_for_all_or_by_role() -> None:
    assert parse_bandwidth("10") == {"": Rates(10e6)}
    assert parse_bandwidth("2, peer=1/8") == {"": Rates(2e6), "peer": Rates(1e6, 8e6)}
    for wrong in ("-1", "0", "peer", "1/", "a=1,a=2", "nan", "peer=1/8/9"):
        with pytest.raises(ValueError, match="--bandwidth"):
            parse_bandwidth(wrong)
