"""The journey waits for migrations that go on after the start."""

import asyncio
from types import SimpleNamespace as Fake

import pytest

from polyarch.diagnosis.lab.journeys import watching
from polyarch.own_systems.instruments.feeds.feed import Change


@pytest.mark.parametrize(("seconds", "tables", "waits"), [(9.0, 3, True), (0.5, 170, True), (0.5, 3, False)])
def test_a_slow_start_or_a_large_schema_is_awaited(monkeypatch, seconds, tables, waits):
    queued, told = [Change("db", "updates", "row", "1", before="{}")], []

    async def read():
        return [queued.pop()] if queued else []

    subject = Fake(
        parts=["web"],
        services={"web": Fake(what="")},
        programs={"web-0": Fake(started=Fake(seconds=seconds))},
    )
    visitor = Fake(subject=subject, changes=Fake(tables=[None] * tables, read=read))
    monkeypatch.setattr(watching, "_BATCH", 0.001)
    asyncio.run(watching.Watcher.until_migrated(Fake(visitor=visitor), told.append))
    assert told == ["waiting until the system has worked off updates"] * waits
