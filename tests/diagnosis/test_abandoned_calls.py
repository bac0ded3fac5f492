"""A call of an experiment that Ctrl-C has abandoned."""

import asyncio
import gc

import pytest

from polyarch.diagnosis.outages.subject import awaited


async def fail():
    raise ConnectionResetError


def test_its_error_is_not_printed():
    reported = []

    async def abandon():
        asyncio.get_running_loop().set_exception_handler(lambda _, context: reported.append(context))
        experiment = awaited(fail())
        experiment.send(None)
        experiment.close()
        await asyncio.sleep(0.01)
        gc.collect()

    asyncio.run(abandon())
    assert not reported


def test_a_caller_that_waits_gets_the_error():
    with pytest.raises(ConnectionResetError):
        asyncio.run(awaited(fail()))
