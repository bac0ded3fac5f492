"""A stale read of the final state is not a lost write."""

import pytest

import polyarch as pa
from polyarch.jobs.kv import FRESH, NOTHING_LOST, KeyValue, Kv


class Late(KeyValue):
    """Shows each write after half a second."""

    delay = 0.5

    async def start(self):
        self.values = {}

    @pa.rpc
    async def get(self, key: str) -> str | int | None:
        return self.values.get(key)

    @pa.rpc
    async def put(self, key: str, value: str | int) -> None:
        self.spawn(self.apply(key, value))

    @pa.rpc
    async def compare_and_set(self, key: str, expected: str | int | None, value: str | int) -> bool:
        return False

    async def apply(self, key, value):
        await self.sleep(self.delay)
        self.values[key] = value


class Never(Late):
    delay = 1e6


class LateStore(pa.OneServer):
    jobs = (Kv,)
    server = Late


class LosingStore(LateStore):
    server = Never


def holds(record):
    return {verdict.name: verdict.holds for verdict in record.verdicts}


@pytest.mark.parametrize(("store", "is_kept"), [(LateStore, True), (LosingStore, False)])
def test_a_write_is_lost_only_if_it_never_appears(store, is_kept):
    record = pa.run(store, duration=2, swaps=0)
    assert holds(record)[FRESH] is False
    assert holds(record)[NOTHING_LOST] is is_kept
    assert (record.metrics["lost_keys"] == 0) is is_kept


def test_a_cache_that_outlives_the_load_loses_nothing_under_faults_either():
    record = pa.run("service_mapping", mapping="cache", keep=60, duration=2, faults="crash:cache-0@0.5-1")
    assert record.metrics["stale_reads"] > 0
    assert record.metrics["lost_keys"] == 0
