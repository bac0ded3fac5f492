"""The journey waits for migrations that go on after the start."""

import asyncio
from types import SimpleNamespace as Fake
from unittest.mock import AsyncMock

import pytest

from polyarch.diagnosis.copy.recording import recorder as watching
from polyarch.own_systems.instruments.feeds.feed import Change


@pytest.mark.parametrize(("seconds", "tables", "waits"), [(9.0, 3, True), (0.5, 170, True), (0.5, 3, False)])
def test_a_slow_start_or_a_large_schema_is_awaited(seconds, tables, waits):
    queued, told = [Change("db", "updates", "row", "1", before="{}")], []

    async def read():
        return [queued.pop()] if queued else []

    subject = Fake(
        phase=told.append,
        parts=["web"],
        services={"web": Fake(what="")},
        programs={"web-0": Fake(started=Fake(seconds=seconds))},
    )
    observer = AsyncMock(now=0.0, changes=Fake(tables=[None] * tables, read=read))
    asyncio.run(
        watching.Recorder._until_migrated(Fake(subject=subject, observer=observer, settler=AsyncMock()))
    )
    assert told == ["waiting until the system has worked off updates"] * waits
