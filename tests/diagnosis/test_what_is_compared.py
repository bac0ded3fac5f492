"""Many rows, tiny amounts, lifetimes, caches and timers, on observations that are written out here."""

import asyncio
import json
import runpy
from pathlib import Path
from random import Random
from unittest.mock import AsyncMock, MagicMock

import pytest
from msgspec.structs import replace

from polyarch.core import Response
from polyarch.diagnosis.copy.recording import recorder as watching
from polyarch.diagnosis.copy.recording.selection import writes_of
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.accounting import account
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.caches import Use, caches_in
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.row_index import RowIndex
from polyarch.diagnosis.oracle.usual.timers import timers_in
from polyarch.own_systems.instruments.feeds.feed import FAILED, LIFETIME, RESULT, Change
from polyarch.own_systems.journeys.recording.exchanges import Exchange

IMPORTS = runpy.run_path(str(Path(__file__).parents[2] / "benchmarks/many_rows.py"))


def row(table, number=1, **cells):
    return Change("db", table, "row", str(number), None, json.dumps({"id": number, **cells}))


def key(name, before=None, after='"x"', *, expires=True):
    return Change("kv", name, "key", "", before, after, expires)


def call(name, at=0.0, caller="web"):
    store = "db" if name.startswith(("INSERT", "SELECT", "DELETE")) else "kv"
    return Timed(Call("POST /", caller, store, name, 1), at, at)


def seen(*parts, told="accepted"):
    return Observation(
        answers=(Answer("POST /", told, seconds=0.1),),
        changes=tuple(part for part in parts if isinstance(part, Change)),
        calls=tuple(part for part in parts if isinstance(part, Timed)),
        rewound=True,
    )


def usual(*parts, **context):
    return Usual(Context(feeds=("db", "kv"), **context), [seen(*parts)] * 2)


def test_the_index_finds_what_a_search_of_all_rows_finds():
    random = Random(1)

    def draw(columns):
        return frozenset((name, float(random.randrange(3))) for name in random.sample("abcdef", columns))

    rows = [*dict.fromkeys(draw(random.randrange(7)) for _ in range(600))]
    index = RowIndex(rows)
    for cells in (draw(6) for _ in range(200)):
        fitting = [at for at, other in enumerate(rows) if other <= cells]
        assert sorted(index.within(cells)) == fitting
        assert index.largest_within(cells) == max(fitting, key=lambda at: len(rows[at]))


@pytest.mark.parametrize("shape", IMPORTS["SHAPES"])
def test_each_row_of_an_import_is_judged_beside_a_few_others(shape):
    observe, rows = IMPORTS["observe"], [*range(700)]
    learned = Usual(Context(feeds=("db",)), [observe(shape, run, rows) for run in (0, 1)])
    results = observe(shape, 2, rows[:-1]), observe(shape, 3, rows, 8), observe(shape, 4, rows * 2)
    assert [judge(learned, result).outcome for result in results] == ["partial", "once", "twice"]
    assert max(len(learned.effect.near(fact)) for fact in learned.facts(results[2])) < 20


@pytest.mark.parametrize(
    "amounts",
    [
        "1.0 0.99999999 0.99999998",
        "0 1e-08 2e-08",
        "0.5 0.5000006 0.5000012",
        "1.000000000000000000 1.000000000000000001 1.000000000000000002",
    ],
)
def test_a_tiny_amount_is_work(amounts):
    before, *later = (f'{{"coins": {amount}}}' for amount in amounts.split())
    once, twice = (Change("db", "wallets", "row", "1", before, after) for after in later)
    outcomes = [judge(usual(once), result).outcome for result in (seen(), seen(once), seen(twice))]
    assert outcomes == ["lost", "once", "twice"]


def test_the_rounding_error_of_a_refund_is_no_change():
    refunded = Change("db", "wallets", "row", "1", "0.1", str(0.1 + 0.2 - 0.2))
    assert usual(refunded).effect.patterns == []


@pytest.mark.parametrize("column", ["total", "tally", "vote_id", "vote"])
def test_no_name_clears_a_wrong_number(column):
    def inserted(total):
        return row("tallies", **{column: total})

    def updated(total):
        return replace(inserted(total), before=inserted(0).after)

    votes = row("votes", 1, by="ada"), row("votes", 2, by="bob")
    for tally in inserted, updated:
        assert judge(usual(*votes, tally(2)), seen(*votes, tally(1))).outcome in ("partial", "unclear")


def test_a_lifetime_is_data():
    learned = usual(key("hold:7"), call("SET hold:*"), call("EXPIRE hold:*"))
    endless = judge(learned, seen(key("hold:7", expires=False), call("SET hold:*"), told="error"))
    assert (endless.outcome, endless.wrong[0].clause) == ("partial", "the key hold:* never expires")
    assert judge(learned, seen(key("hold:7"), call("SET hold:*"))).unknown == {"partial"}
    assert judge(learned, learned.samples[0]).outcome == "once"
    assert judge(usual(key("seat:7", expires=False)), seen(key("seat:7"))).outcome == "partial"


@pytest.mark.parametrize(("seconds", "outcome"), [(86400.2, "partial"), (600.2, "unclear")])
def test_a_lost_renewal_is_not_cleared(seconds, outcome):
    times = (json.dumps({LIFETIME: 1.8e9 + more}) for more in (0, seconds))
    learned = usual(row("payments"), replace(key("pass:7", *times), key=LIFETIME), call("EXPIRE pass:*"))
    assert judge(learned, seen(row("payments"), told="error")).outcome == outcome


def test_a_view_that_any_statement_may_have_refreshed_is_a_gap():
    refreshed = Change("db", "sums", "row", "", '"a"', '"b"')
    learned = usual(row("sales"), refreshed, call("INSERT INTO sales"), hidden={"db sums": "it is a view"})
    assert [write.state for write in account(learned)] == ["hidden"]


def page(name, *calls):
    return Use(seen(*calls, call("GET list:*"), call("SET list:*"), key(name)), is_read=True)


def test_a_cache_and_its_version_are_known_by_their_use():
    counters = [key(name, "1", "2", expires=False) for name in ("edition", "sold")]
    journey = page("list:1"), Use(seen(*counters), is_read=False), page("list:2", call("GET edition"))
    assert caches_in(journey) == {("kv", "list:*"), ("kv", "edition")}


@pytest.mark.parametrize(
    "journey",
    [
        [page("list:1"), Use(seen(key("list:1", '"old"')), is_read=False)],
        [page("list:a1b2c3d4")._replace(cookies="sid=a1b2c3d4")],
        [Use(seen(call("SET list:*"), key("list:1")), is_read=True)],
        [page("list:1")._replace(is_read=False)],
    ],
    ids=["basket", "session", "token", "idempotency key"],
)
def test_other_keys_that_expire_are_no_cache(journey):
    assert caches_in(journey) == set()


def test_a_cache_is_work_only_for_a_request_that_has_no_other():
    eviction, cached = (key("list:1", '"x"', None), call("DEL list:*")), (("kv", "list:*"),)
    learned = usual(call("INSERT INTO notes"), row("notes"), *eviction, cached=cached)
    found = judge(learned, seen(row("notes"), told="error"))
    assert (found.outcome, found.note) == ("once", "the cache in kv may be stale until its keys expire")
    assert [*map(learned.only_caches, learned.calls)] == [False, True]
    assert judge(usual(*eviction, cached=cached), seen()).unknown == {"lost"}


@pytest.mark.parametrize(
    ("caller", "polled", "is_a_timer"),
    [("web", "chores", True), ("cron", "", True), ("web", "", False), ("worker", "memos", False)],
)
def test_a_timer_has_not_heard_of_any_request(caller, polled, is_a_timer):
    polls = [call(f"SELECT FROM {polled}", 1.0, caller)] if polled else []
    write = seen(call("INSERT INTO memos"), row("memos"))
    read = seen(*polls, call("INSERT INTO chores", 1.1, caller), row("chores"))
    found = timers_in([("web", write), ("web", read)], [(caller, "db", poll.call.name) for poll in polls])
    assert found == ({("db", "chores")} if is_a_timer else set())


@pytest.mark.parametrize(
    ("method", "rows", "reason"),
    [
        ("POST", 3, ""),
        ("GET", 4, "it changes 4 rows, and at most 3 are compared"),
        ("WS", 1, ""),
    ],
)
def test_a_write_that_cannot_be_tested_says_why(monkeypatch, method, rows, reason):
    monkeypatch.setattr(watching, "MOST_CHANGES", 3)
    observer = MagicMock(context=Context(), watch=AsyncMock(), look=AsyncMock(), ahead=0.0)
    observer.calls.return_value = ()
    observer.changes.read = AsyncMock(side_effect=[[], [row("notes", number) for number in range(rows)]])
    observer.stopped_gap = AsyncMock(return_value="")
    restorer = AsyncMock(observer=observer)
    restorer.sender.settler.poll_interval = 0.0
    watcher = watching.Recorder(restorer)

    async def show():
        async with watcher.relayed(Exchange(method, "/notes", {}, b"", Response(200))):
            pass
        await watcher.finish()

    asyncio.run(show())
    assert [write.untested for write in writes_of(watcher.journey)] == [reason]


def test_the_consumer_of_a_first_message_is_no_timer():
    consumed = seen(
        call("XREADGROUP", 1.0, "worker"), call("INSERT INTO crates", 1.1, "worker"), row("crates")
    )
    step = replace(consumed, answers=(Answer("REDIS /xadd/crates", "accepted"),))
    assert timers_in([("redis", step)], []) == set()


def test_a_worker_that_finishes_a_job_is_no_timer():
    work = call("INSERT INTO crates", 1.0, "worker"), call("finish ship", 1.1, "worker")
    assert timers_in([("web", seen(call("enqueue ship"), *work, row("crates")))], []) == set()


def test_a_librarys_records_of_a_job_are_work_only_if_there_is_no_other():
    result = Change("kv", "ship", RESULT, after="{}", expires=True)
    stored = dict.fromkeys(["task_id", "status", "result", "date_done", "traceback"])
    table = Change("db", "celery_taskmeta", "row", "1", after=json.dumps(stored))
    job = replace(call("delivery", 1.0, "worker"), asked=False)
    working = usual(job, call("INSERT INTO crates", 1.1, "worker"), row("crates"), result, table)
    assert working.effect.places == {("db", "crates")}
    assert judge(working, seen(row("crates"), result, result)).outcome == "once"
    failed = seen(Change("kv", "ship", FAILED, after="{}"))
    assert (judge(working, failed).outcome, bool(working.about_failed_jobs(failed))) == ("lost", True)
    assert [judge(usual(job, result), seen(*left)).outcome for left in ([], [result] * 2)] == ["lost", "once"]


def test_only_a_row_that_somebody_polls_for_is_queued():
    learned = usual(row("notes"), idle=(("worker", "db", "SELECT FROM jobs"),))
    assert [learned.has_queued(seen(row(table))) for table in ("jobs", "tags")] == [True, False]


@pytest.mark.parametrize(("name", "is_a_timer"), [("GET /health", True), ("POST /chores", False)])
def test_a_tick_may_overlap_a_page_that_makes_no_call(name, is_a_timer):
    runs = seen(), seen(call("SELECT FROM chores", 1.0)), seen(call("INSERT INTO chores"), row("chores"))
    journey = [("web", replace(run, answers=(Answer(name, "accepted", seconds=0.1),))) for run in runs]
    assert bool(timers_in(journey, [("web", "db", "SELECT FROM chores")])) == is_a_timer
