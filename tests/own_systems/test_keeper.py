"""The slices in which sleepers wait."""

from __future__ import annotations

import asyncio

from polyarch.own_systems.clock import keeper as module
from polyarch.own_systems.clock.dials import CALM, Dial
from polyarch.own_systems.clock.keeper import Keeper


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
