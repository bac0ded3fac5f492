"""Superpeers: the most capable peers of a cluster answer for the others, and are replaced when they die."""

from __future__ import annotations

from typing import Any

import pytest

from polyarch.catalogue.architectures.hybrid.superpeers import Peer, Superpeers, capable
from polyarch.core import settle
from polyarch.core.control import Experimenter
from polyarch.jobs.lookup import Holder, Lookup, NotFound, holders, place_of
from polyarch.runtimes import open_session
from polyarch.runtimes.sim.session import SimSession

KEYS = tuple(f"key-{i}" for i in range(100))


def started(**parameters: Any) -> tuple[Superpeers, SimSession]:
    architecture = Superpeers(**parameters)
    session = SimSession(architecture, seed=4)

    async def fill(x: Experimenter) -> None:
        await architecture.ready(x)
        await Lookup(keys=len(KEYS)).prepare(x.client)

    session.perform(fill)
    return architecture, session


async def ask_all(x: Experimenter) -> list[Any]:
    return await settle(*(x.client.lookup(key) for key in KEYS))


@pytest.mark.parametrize("mode", ["index", "broker"])
def test_every_key_is_found_in_one_hop_or_through_another_cluster_in_two(mode: str) -> None:
    architecture, session = started(nodes=16, copies=1, mode=mode)
    for key, answer in zip(KEYS, session.perform(ask_all)):
        assert isinstance(answer, Holder)
        assert [answer.address] == holders(place_of(key, 32), architecture.peers, 1)
        assert answer.hops in (1, 2)
    with pytest.raises(NotFound):
        session.perform(lambda x: x.client.lookup("nobody has this"))


def test_the_most_capable_lead_and_the_next_one_replaces_a_dead_one_until_it_is_back() -> None:
    architecture, session = started(nodes=12, clusters=2, redundancy=2)
    order = sorted(architecture.peers[::2], key=capable)

    async def leading(x: Experimenter) -> set[tuple[str, ...]]:
        states = await architecture.states(x)
        return {states[a].superpeers for a in order if a in states}

    async def experiment(x: Experimenter) -> list[set[tuple[str, ...]]]:
        seen = [await leading(x)]
        await x.control.crash(order[0])
        await x.sleep(5)
        seen.append(await leading(x))
        await x.control.restart(order[0])
        await x.sleep(5)
        return [*seen, await leading(x)]

    assert session.perform(experiment) == [
        {(order[0], order[1])},
        {(order[1], order[2])},
        {(order[0], order[1])},
    ]


def test_a_former_superpeer_that_still_has_registrations_is_not_the_leader() -> None:
    architecture, session = started(nodes=8, clusters=1)
    best, heir = sorted(architecture.peers, key=capable)[:2]

    async def experiment(x: Experimenter) -> set[str | None]:
        await x.control.crash(best)
        await x.sleep(5)
        await x.control.restart(best)
        named = set()
        for _ in range(100):
            await x.sleep(0.05)
            if (await architecture.states(x))[heir].superpeers == (best,):
                named.add(await x.control.leader())
        return named

    assert session.perform(experiment) == {best}


def test_two_groups_that_a_partition_has_made_of_a_cluster_become_one_again() -> None:
    architecture, session = started(nodes=8, clusters=1)
    some, others = architecture.peers[:4], architecture.peers[4:]

    async def experiment(x: Experimenter) -> tuple[int, bool]:
        await x.control.disturb(some, others, loss=1.0)
        await x.control.disturb(others, some, loss=1.0)
        await x.sleep(20)
        leading = {state.superpeers for state in (await architecture.states(x)).values()}
        await x.control.heal()
        await x.sleep(10)
        return len(leading), bool((await architecture.are_known(x)).holds)

    assert session.perform(experiment) == (2, True)


def test_a_peer_that_leaves_is_named_no_more() -> None:
    architecture, session = started(nodes=9, copies=1)
    leaf = max(architecture.peers[::3], key=capable)

    async def experiment(x: Experimenter) -> list[Any]:
        await x.at(leaf, Peer).leave()
        await x.sleep(0.1)
        return await ask_all(x)

    for key, answer in zip(KEYS, session.perform(experiment)):
        gone = holders(place_of(key, 32), architecture.peers, 1) == [leaf]
        assert isinstance(answer, NotFound) == gone


@pytest.mark.local
def test_live_leaves_find_another_superpeer() -> None:
    architecture = Superpeers(nodes=4, clusters=1, refresh=0.2)
    with open_session("local", architecture, seed=1) as session:

        async def experiment(x: Experimenter) -> tuple[str | None, str | None, int]:
            await architecture.ready(x)
            await Lookup(keys=len(KEYS)).prepare(x.client)
            first = await x.control.leader()
            await x.control.crash(str(first))
            second = first
            for _ in range(100):  # another one may lead first, if the most capable one is late
                second = await x.control.leader()
                if second == sorted(architecture.peers, key=capable)[1]:
                    break
                await x.sleep(0.1)
            await x.sleep(0.5)
            return first, second, sum(isinstance(a, Holder) for a in await ask_all(x))

        first, second, found = session.perform(experiment)
    assert [first, second] == sorted(architecture.peers, key=capable)[:2]
    assert found == len(KEYS)  # three copies of each
