"""The slices in which sleepers wait."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import time

import pytest

from polyarch.own_systems.instruments.clock import keeper as module
from polyarch.own_systems.instruments.clock.build import library
from polyarch.own_systems.instruments.clock.dials import CALM, Dial
from polyarch.own_systems.instruments.clock.keeper import Keeper
from polyarch.own_systems.instruments.clock.services import FOLDER, clock_variables


async def is_quiet() -> bool:
    return True


def slices_after(tmp_path, monkeypatch, *orders: str) -> list[int]:
    """Those that are set by these orders, and by the timers that they leave."""
    keeper, slices = Keeper(tmp_path / "clock", b"", ["web-0"], [], is_quiet), []
    monkeypatch.setattr(module, "_DROWSY_SECONDS", 0.0)
    monkeypatch.setattr(Dial, "set_slice", lambda _, length: slices.append(length))

    async def run() -> None:
        for order in orders:
            await getattr(keeper, order)()
        await asyncio.sleep(0.01)

    asyncio.run(run())
    return slices


def test_sleepers_calm_down_in_two_steps(tmp_path, monkeypatch):
    brisk, drowsy, calm = slices_after(tmp_path, monkeypatch, "begin", "end")
    assert brisk < drowsy < calm == CALM


def test_sleepers_do_not_calm_down_while_time_passes_again(tmp_path, monkeypatch):
    """They would look frozen, and a leap would not wait for their timers."""
    slices = slices_after(tmp_path, monkeypatch, "begin", "end", "end", "begin")
    assert slices[-1] == slices[0]


@pytest.mark.skipif(sys.platform != "linux", reason="the clock needs Linux")
def test_waits_that_are_too_brief_for_a_slot_are_reported_while_they_go_on(tmp_path):
    keeper = Keeper(tmp_path / FOLDER, library().read_bytes(), ["web-0"], [], is_quiet)
    naps = "import select, time\nwhile not select.select([0], [], [], 0.005)[0]: pass\ntime.sleep(999)"
    environment = os.environ | clock_variables(str(tmp_path / FOLDER), "web-0", {})

    def until_napping_is(wanted: bool) -> None:
        until = time.monotonic() + 60
        while asyncio.run(keeper.read()).is_napping != wanted:
            assert time.monotonic() < until
            time.sleep(0.01)

    with subprocess.Popen([sys.executable, "-c", naps], env=environment, stdin=subprocess.PIPE) as program:
        try:
            until_napping_is(True)
            program.stdin.close()
            until_napping_is(False)
        finally:
            program.kill()
