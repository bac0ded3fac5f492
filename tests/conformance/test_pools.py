"""Processes that nodes start and stop while the system runs: they mean the same on every runtime."""

from __future__ import annotations

from collections.abc import Iterator

import psutil
import pytest

from polyarch.core import (
    Architecture,
    Broken,
    Failure,
    Job,
    Node,
    Overloaded,
    Pool,
    Refused,
    System,
    Unreachable,
    gather,
    rpc,
    settle,
)
from polyarch.core.control import Experimenter
from polyarch.runtimes import open_session
from polyarch.runtimes.base import Session
from polyarch.runtimes.local.session import LocalSession


class Hand(Node):
    """Keeps a number on its disk."""

    async def start(self) -> None:
        self.kept = self.disk.get("kept", int, 0)

    @rpc
    async def keep(self, number: int) -> tuple[int, bool]:
        """What it has kept until now, and whether it has run before."""
        before, self.kept = self.kept, number
        self.disk.put("kept", number)
        await self.disk.sync()
        return before, self.restarted


class Master(Node):
    """Starts and stops others when asked to."""

    timeout = 60.0
    hands: Pool
    forked: Pool

    @rpc
    async def hire(self, forked: bool = False) -> str:
        return await (self.forked if forked else self.hands).start()

    @rpc
    async def dismiss(self, address: str) -> None:
        await self.hands.stop(address)


class Workshop(Architecture):
    """Two masters who share two hands."""

    name = "workshop"
    jobs: tuple[type[Job], ...] = ()

    def build(self, system: System) -> None:
        hands = system.pool("hand", Hand(), most=2)
        forked = system.pool("forked", Hand(), most=2, forked=True)
        system.role("master", Master(hands=hands, forked=forked), count=2)
        system.clients(Node())


@pytest.fixture(scope="module", params=["sim", pytest.param("local", marks=pytest.mark.local)])
def workshop(request: pytest.FixtureRequest) -> Iterator[Session]:
    with open_session(request.param, Workshop(), seed=3) as session:
        yield session


def test_a_process_runs_from_its_start_to_its_stop_and_is_new_each_time(workshop: Session) -> None:
    async def experiment(x: Experimenter) -> None:
        master = x.at("master-0", Master)
        for number in (1, 2):
            with pytest.raises(Unreachable):
                await x.at("hand-0", Hand).keep(0)
            began = x.now
            address = await master.hire()
            assert address == "hand-0"
            assert x.now > began, "a start takes time"
            assert await x.at(address, Hand).keep(number) == (0, False)
            assert "hand-0" in await x.control.resources()
            await master.dismiss(address)

    workshop.perform(experiment)


def test_there_are_no_more_than_declared_and_each_has_one_owner(workshop: Session) -> None:
    async def experiment(x: Experimenter) -> None:
        a, b = x.at("master-0", Master), x.at("master-1", Master)
        hired = await gather(a.hire(), b.hire())
        assert sorted(hired) == ["hand-0", "hand-1"]
        with pytest.raises(Overloaded):
            await a.hire()
        with pytest.raises(Refused, match="has not started"):
            await a.dismiss(hired[1])
        await a.dismiss(hired[0])
        await b.dismiss(hired[1])

    workshop.perform(experiment)


def test_a_process_ends_with_the_one_that_has_started_it(workshop: Session) -> None:
    async def experiment(x: Experimenter) -> None:
        address = await x.at("master-0", Master).hire(True)
        await x.control.crash("master-0")
        for _ in range(100):
            (found,) = await settle(x.at(address, Hand).keep(1))
            if isinstance(found, Failure):
                break
            await x.sleep(0.01)
        assert isinstance(found, Unreachable | Broken)
        await x.control.restart("master-0")
        assert await x.at("master-0", Master).hire(True) == address, "its place is free"

    workshop.perform(experiment)


def test_one_that_a_fault_has_killed_stays_down_until_that_is_over(workshop: Session) -> None:
    async def experiment(x: Experimenter) -> None:
        master = x.at("master-0", Master)
        address = await master.hire()
        await x.control.crash("hand-0")
        await master.dismiss(address)
        assert await master.hire() == "hand-1"
        with pytest.raises(Overloaded):
            await master.hire()
        await x.control.restart("hand-0")
        with pytest.raises(Failure):
            await x.at("hand-0", Hand).keep(1)
        assert await master.hire() == "hand-0"

    workshop.perform(experiment)


@pytest.mark.local
def test_a_forked_process_has_not_loaded_the_code_itself() -> None:
    with LocalSession(Workshop()) as session:

        async def experiment(x: Experimenter) -> None:
            for forked in (False, True):
                await x.at("master-0", Master).hire(forked)

        session.perform(experiment)
        programs = {
            name: psutil.Process(session.home.processes[name].pid).cmdline() for name in session.alive()
        }
    assert "polyarch.runtimes.local.child" in programs["hand-0"]
    assert "polyarch.runtimes.local.template" in programs["forked-0"]
    assert not any(psutil.pid_exists(child.pid) for child in session.home.processes.values())
