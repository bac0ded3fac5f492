"""The memory, the disk reads and the connections of a database."""

from collections import OrderedDict

import pytest
from test_bytes_and_peaks import FREE, answer
from test_exact_results import mean_ms

import polyarch as pa
from polyarch.choosing.applications.description import Data
from polyarch.choosing.applications.keys import Keys
from polyarch.choosing.applications.model.buffers import Accesses, disk_reads
from polyarch.core import Random


@pytest.mark.parametrize("skew", [0, 0.8, 1.2])
def test_the_disk_reads_are_those_of_an_lru_cache_of_pages(skew):
    """73,000 keys fill 200 leaves of an index, beside 1,800 pages of rows."""
    data, random, pages, misses = Data(73_000, skew, 2000 * 8192), Random(1), OrderedDict(), 0
    keys, places = Keys(data), random.sample(range(73_000), 73_000)
    for turn in range(25_000):
        place = places[keys.draw(random)[0]]
        for page in ("leaf", place // 365), ("rows", place % 1800):
            misses += turn >= 5000 and page not in pages
            pages[page] = pages.pop(page, None)
            if len(pages) > 500:
                pages.popitem(last=False)
    (expected,) = disk_reads((Accesses(data, ((1.0, 0.0),)),), 500 * 8192)
    assert expected == pytest.approx(misses / 20_000, rel=0.06)


@pytest.mark.parametrize(
    ("data", "cores"),
    [
        ("size: 5GB", 2),
        ("size: 14GB", 4),  # with 12 GB in memory, a seventh of the reads is left
        ("size: 1TB", 8),  # 10,000 reads at 1,500 for each core
        ("size: 1TB, keys: 100M, skew: 1.2", 2),
    ],
)
@pytest.mark.parametrize(("style", "role"), [("one_server", "server"), ("tiers", "database")])
def test_the_working_set_decides_the_size(described, data, cores, style, role):
    steps = "requests: {get: {size: 1B, steps: [read a 0.05ms]}}"
    best, said = answer(described("rate: 10000", steps, f"data: {{a: {{{data}}}}}", FREE), style)
    assert (best.roles[role].machines, best.roles[role].cores) == (1, cores)
    assert ("A smaller machine's disk would be" in said) == (cores > 2)


def test_a_cache_keeps_the_rows_whose_pages_the_database_cannot(described):
    path = described(
        "rate: 20000", "requests: {get: {stale: 1day, size: 100B, steps: [read a 0.01ms]}}", FREE,
        "data: {a: {keys: 10M, size: 500GB}}",
    )  # fmt: skip
    best, said = answer(path, "tiers")
    assert (best.features, best.roles["database"].cores) == (("a cache",), 2)
    assert "Without the cache it would need" in said


def test_a_query_waits_for_its_disk_reads(described):
    """A quarter of the 24 GB is in memory."""
    lines = "requests: {get: {steps: [read a 0ms]}}", "data: {a: {size: 24GB, store: database}}"
    path = described("rate: 100", *lines, "machine: {seek: 8ms}", FREE)
    assert mean_ms(path, "tiers", 2000) == pytest.approx([6, 6], rel=0.05)


@pytest.mark.parametrize(
    ("style", "steps", "machine", "pooler", "cores"),
    [
        ("tiers", "read a 1ms", "pool: 700", 0, 2),  # 8 GB accept 840
        ("tiers", "read a 1ms", "pool: 800", 1, 2),
        ("tiers", "read a 1ms", "pool: 200, max_connections: 100", 1, 2),
        ("functions", "wait 10s constant, read a 1ms", "", 1, 2),  # 1,000 run at once
        ("tiers", "{transaction: [read a 1ms, wait 10s]}", "", 0, 4),  # 1,000 are in use
    ],
)
def test_idle_connections_need_a_pooler_and_busy_ones_memory(described, style, steps, machine, pooler, cores):
    path = described("rate: 100", f"requests: {{get: {{steps: [{steps}]}}}}", f"machine: {{{machine}}}")
    best, said = answer(path, style)
    assert (best.parameters["pooler"], best.roles["database"].cores) == (pooler, cores)
    assert ("Run a pooler" in said) == bool(pooler)


def test_no_pooler_helps_transactions_that_hold_too_many_connections(described):
    path = described("rate: 600", "requests: {get: {steps: [{transaction: [read a 1ms, wait 10s]}]}}")
    assert "even with a pooler, the database would need 6," in answer(path, "tiers", shards=1)[1]
    assert answer(path, "tiers")[0].parameters["shards"] == 2


def test_the_limit_is_an_option_too(described):
    path = described("rate: 1", "requests: {get: {steps: [read a 1ms]}}", "machine: {cores: 2, pool: 30}")
    best = pa.choose(path, "one_server", duration=1, workers=1, **{"max-connections": "20"}).best
    assert best.features == ("a connection pooler",)
