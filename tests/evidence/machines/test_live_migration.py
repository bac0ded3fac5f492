"""A virtual machine moves while it runs; one that writes more than the link carries does not arrive."""

from __future__ import annotations

import asyncio
import shutil
import struct

import pytest

from polyarch.evidence.machines import live_migration
from polyarch.evidence.machines.live_migration import LiveMigration, boot_disk, standstill


def test_the_disk_boots_and_says_how_much_is_written() -> None:
    disk = boot_disk(25, 31 << 20)
    assert len(disk) == 1_474_560
    assert disk[510:512] == b"\x55\xaa"
    assert disk[174:182] == (25).to_bytes(4, "little") + (31 << 20).to_bytes(4, "little")


@pytest.mark.parametrize("writes", ["", "1,x", "-1", "1e9"])
def test_rates_that_make_no_sense_are_refused(writes: str) -> None:
    with pytest.raises(ValueError, match="--writes takes numbers"):
        next(LiveMigration(writes=writes).measure(lambda *_: None))


@pytest.mark.parametrize("cut", range(8, 12))
def test_a_machine_may_move_in_the_middle_of_a_value(cut):
    output = struct.pack("<5I", 94, 95, 96, 97, 98)[:-1]
    assert standstill([(1.0, byte) for byte in output[:cut]], [(1.5, byte) for byte in output[cut:]]) == 0.5


def test_a_counter_that_begins_anew_is_refused():
    here, there = ([(0.0, byte) for byte in struct.pack("<2I", n, n + 1)] for n in (94, 1))
    with pytest.raises(ValueError, match="went on with 1 after 95"):
        standstill(here, there)


def test_a_stuck_machine_ends_the_measurement(monkeypatch):
    monkeypatch.setattr(live_migration, "_STUCK", -0.9)
    monkeypatch.setattr(LiveMigration, "_move", lambda self, rate: asyncio.Event().wait())
    with pytest.raises(ValueError, match="still stuck"):
        next(LiveMigration(patience=1.0).measure(lambda *_: None))


@pytest.mark.systems
@pytest.mark.skipif(shutil.which("qemu-system-x86_64") is None, reason="needs QEMU")
def test_the_same_program_goes_on_elsewhere_unless_it_writes_too_fast() -> None:
    topic = LiveMigration(writes="5,400", memory=16, patience=5.0)
    (found,) = topic.measure(lambda *_: None)
    calm, busy = found.rows
    assert calm["arrived"]
    assert calm["stood still (ms)"] > 0
    assert not busy["arrived"]
    assert busy["rounds"] > 2
