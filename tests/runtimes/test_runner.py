"""Ctrl-C at any moment of a live session leaves its event loop usable."""

import asyncio
import itertools
import signal
import sys
import time

import pytest

from polyarch.runtimes.local.process import loop_factory
from polyarch.runtimes.local.runner import Runner


@pytest.fixture(params=[None, loop_factory()], ids=["asyncio", "uvloop"])
def runner(request):
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    with Runner(request.param) as runner:
        yield runner
        assert runner.run(asyncio.sleep(0, "usable")) == "usable"
    assert signal.signal(signal.SIGINT, before) is signal.default_int_handler


def press():
    signal.raise_signal(signal.SIGINT)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_an_interrupt_at_any_call_is_raised_and_spares_the_loop(runner):
    def is_pressed_at(number):
        calls = itertools.count()

        def watch(frame, event, argument):
            if event == "call" and next(calls) == number:
                press()

        async def nothing():
            pass

        try:
            sys.setprofile(watch)
            runner.run(nothing())
        except KeyboardInterrupt:
            return True
        finally:
            sys.setprofile(None)
        assert next(calls) <= number, "the interrupt was lost"
        return False

    runner.get_loop()
    number = 0
    while is_pressed_at(number):
        assert runner.run(asyncio.sleep(0, "usable")) == "usable"
        number += 1
    assert number > 10


def test_an_interrupt_cancels_the_coroutine(runner):
    cleaned = []

    async def wait():
        asyncio.get_running_loop().call_soon(press)
        try:
            await asyncio.sleep(60)
        finally:
            await asyncio.sleep(0)
            cleaned.append(True)

    with pytest.raises(KeyboardInterrupt):
        runner.run(wait())
    assert cleaned


def test_an_interrupt_just_after_the_end_is_not_lost(runner):
    async def end():
        asyncio.get_running_loop().call_soon(press)

    with pytest.raises(KeyboardInterrupt):
        runner.run(end())


def test_a_second_interrupt_ends_a_coroutine_that_blocks(runner):
    async def block():
        press()
        press()
        time.sleep(60)
        pytest.fail("it was not interrupted")

    with pytest.raises(KeyboardInterrupt):
        runner.run(block())
