"""Tasks of the event loop that live nodes wait for."""

from __future__ import annotations

import asyncio
import gc
import weakref

import pytest

from polyarch.catalogue.architectures.client_server.event_loop import EventLoop
from polyarch.core.control import Experimenter
from polyarch.runtimes import open_session


@pytest.mark.slow
@pytest.mark.local
def test_a_task_that_a_node_waits_for_is_not_collected_as_garbage() -> None:
    tasks = weakref.WeakSet[asyncio.Future[bytes]]()

    async def read() -> None:
        task = asyncio.ensure_future(asyncio.StreamReader().read())  # sockets refer to readers only weakly
        tasks.add(task)
        await task

    async def experiment(x: Experimenter) -> int:
        x.spawn(read())
        await x.sleep(0.01)
        await x.client.increment(1)
        gc.collect()
        return len(tasks)

    with open_session("local", EventLoop()) as session:
        assert session.perform(experiment) == 1


@pytest.mark.slow
@pytest.mark.local
def test_an_interrupt_ends_an_experiment_that_awaits_its_clean_up() -> None:
    async def experiment(x: Experimenter) -> None:
        try:
            session.interrupt()
            await x.sleep(10)
        finally:
            await x.sleep(10)

    with open_session("local", EventLoop()) as session, pytest.raises(asyncio.CancelledError):
        session.perform(experiment)
