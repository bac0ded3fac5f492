"""Names of calls, the change in the stores, and its judgement."""

import json
from collections import Counter
from types import SimpleNamespace

import pytest

import polyarch as pa
from polyarch.components.call_faults import REQUEST, Conversation, Orders, Point, Watch
from polyarch.components.call_names import SESSION, Namer, may_write
from polyarch.diagnosis.baseline import judged, unmeasured, weaker_than
from polyarch.diagnosis.caches import has_refilled
from polyarch.diagnosis.calls.aims import Call, parse_call
from polyarch.diagnosis.calls.coverage import unseen_updates
from polyarch.diagnosis.calls.figures import Figure, change_between
from polyarch.diagnosis.calls.outcomes import Effect
from polyarch.diagnosis.calls.record import CallResult, Calls, RequestCalls, Struck
from polyarch.diagnosis.rows import EXPIRING, Row
from polyarch.diagnosis.stores import Contents, loss_of

POSTGRESQL = b"\0\0\0\x08\x04\xd2\x16\x2f"


def packet(kind, body):
    return kind + (len(body) + 4).to_bytes(4) + body


@pytest.mark.parametrize(
    ("opening", "data", "name", "writes"),
    [
        (b"", b"POST /v1/pay/17/ada@example.org?token=x HTTP/1.1\r\n", "POST /v1/pay/*/*", True),
        (b"", b"*2\r\n$3\r\nGET\r\n$9\r\nuser:anna\r\n", "GET user:*", False),
        (b"", b"*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$3\r\na:7\r\n", "INCR a:*", True),
        (b"", b"*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n", SESSION, True),
        (POSTGRESQL, packet(b"Q", b'SELECT a FROM "stock" FOR UPDATE\0'), "SELECT FROM stock", False),
        (POSTGRESQL, packet(b"Q", b"update stock set n = 1\0"), "UPDATE stock", True),
        (POSTGRESQL, packet(b"p", b"secret\0"), SESSION, True),
        (b"AMQP", b"\x01\0\x01\0\0\0\x0d\0\x3c\0\x50", "basic.ack", True),
        (b"\x16\x03\x01", b"\x17\x03\x03abc", "TLS message", True),
    ],
)
def test_a_call_is_named_without_its_values(opening, data, name, writes):
    assert Namer(opening or data).request(data, new_turn=True) == name
    assert may_write(name) == writes


def test_prepared_statements_and_commits_are_named_by_their_text():
    namer = Namer(POSTGRESQL)
    namer.prepare(packet(b"P", b"s1\0INSERT INTO orders VALUES ($1)\0\0\0"))
    assert namer.request(packet(b"B", b"\0s1\0\0\0"), new_turn=True) == "INSERT INTO orders"
    assert namer.request(packet(b"Q", b"COMMIT\0"), new_turn=True) == "COMMIT of INSERT INTO orders"


def test_a_fault_waits_for_the_poll_that_brings_work_and_strikes_once():
    poll, talk = ("worker", "redis", "SMEMBERS jobs"), Conversation(Namer(b""))
    idle, faults = frozenset({(*poll, REQUEST), (*poll, 3)}), ((Point(*poll, True, 1), "drop"),)
    watch, actions = Watch(Orders(services={"w": "worker", "r": "redis"}, idle=idle, faults=faults)), []
    for reply in b"*0\r\n", b"*1\r\n$1\r\na\r\n", b"*1\r\n$1\r\na\r\n":
        watch.passing(talk, 1, ("w", "r"), b"SMEMBERS jobs\r\n", False, 0.0)
        actions.append(watch.passing(talk, 1, ("w", "r"), reply, True, 0.0))
    assert actions == [None, "drop", None]


def row(table, **columns):
    return Row(table, "row", json.dumps(columns).encode())


def change(*rows, credit=100):
    before, after = [row("users", id=1, credit=100)], [row("users", id=1, credit=credit), *rows]
    return change_between(*(Counter(("db", one) for one in rows) for rows in (before, after)))


def order(status, number=9):
    return row("orders", id=number, status=status, at=1_800_000_000 + number // 5)


@pytest.mark.parametrize(
    ("observed", "confirmed", "outcome"),
    [
        (change(order("paid"), credit=95), False, "once"),
        (change(order("paid"), Row("page:1", EXPIRING), credit=95), True, "once"),
        (change(order("failed", 8), order("paid"), credit=95), True, "once"),
        (change(), False, "nothing"),
        (change(order("cancelled")), False, "nothing"),
        (change(), True, "lost"),
        (change(order("paid"), credit=90), True, "twice"),
        (change(order("pending"), credit=95), False, "partial"),
        (change(order("failed"), credit=95), False, "partial"),
        (change(row("errors", id=1), credit=95), False, "partial"),
        (change(order("pending"), row("outbox", id=1)), True, "late"),
        (change(row("refunds", id=1), credit=95), False, "unclear"),
    ],
)
def test_the_outcome_follows_from_the_change_and_the_answer(observed, confirmed, outcome):
    effect = Effect([change(order("paid", number), credit=95) for number in (1, 2, 3)])
    assert effect.outcome(observed, confirmed=confirmed) == outcome


def test_half_a_transfer_within_one_table_is_partial():
    def accounts(*balances):
        return Counter(("db", row("accounts", id=at, balance=n)) for at, n in enumerate(balances))

    effect = Effect([change_between(accounts(50, 50), accounts(45, 55))])
    assert effect.outcome(change_between(accounts(50, 50), accounts(45, 50)), confirmed=False) == "partial"


def between(before, after):
    return change_between(*(Counter(("db", one) for one in rows) for rows in (before, after)))


def test_a_replaced_text_or_date_is_work_but_a_timestamp_is_not():
    def rows(email, until, seen):
        return row("users", id=1, email=email), row("plans", id=1, until=until), row("log", id=1, at=seen)

    before = rows("a@b.org", "2027-01-01", "10:00:00")
    effect = Effect([between(before, rows("c@d.org", "2027-02-01", "10:00:01"))])
    assert [f.told(1, 0) for f in effect.usual] == [
        "plans.until does not change",
        "users.email does not change",
    ]
    half = between(before, rows("e@f.org", "2027-01-01", "10:00:02"))
    assert effect.outcome(half, confirmed=False) == "partial"
    assert effect.outcome({}, confirmed=True) == "lost"


def test_a_random_word_of_the_next_visit_is_not_late_work():
    effect = Effect([change(row("posts", id=1, tag=tag), credit=95) for tag in ("red", "green", "blue")])
    assert effect.surplus(change(row("posts", id=1, tag="pink"), credit=95)) == {}
    assert [*effect.surplus(change(row("posts", id=1, tag="pink"), credit=90)).values()] == [-5]


def test_work_that_was_undone_may_leave_a_new_tag():
    before = [row("stock", id=1, left=5, etag="a1")]
    effect = Effect([between(before, [row("stock", id=1, left=4, etag="b2")])])
    assert (
        effect.outcome(between(before, [row("stock", id=1, left=5, etag="c3")]), confirmed=False) == "nothing"
    )


@pytest.mark.parametrize(("old", "new"), [("$1,002.50", "$997.50"), ("$2.00", "-$3.00"), ("7.25", "2.25")])
def test_money_in_a_text_is_a_number(old, new):
    assert [*between([row("t", id=1, cash=old)], [row("t", id=1, cash=new)]).values()] == [-5]


@pytest.mark.parametrize(
    ("names", "ignored", "unseen"),
    [
        (["UPDATE public.plans", "UPDATE users"], [], ["plans in db"]),
        (["UPDATE plans"], ["plans"], []),
        (["UPDATE Plan"], ["Plan"], []),
        (["UPDATE plans"], ["plans.seen_at"], []),
        (["INSERT INTO jobs", "UPDATE jobs", "DELETE FROM jobs", "SETEX session:*"], [], []),
    ],
)
def test_updates_without_a_visible_effect_are_named(names, ignored, unseen):
    calls = [Call("POST /", "web", "db", name) for name in names]
    assert unseen_updates(SimpleNamespace(calls=calls, effect=Effect([change(credit=95)])), ignored) == unseen


def test_work_that_stays_queued_passes_neither_targets_nor_a_baseline_that_saw_it_done():
    def record(outcome, fault="mute"):
        struck = Struck(fault=fault, outcome=outcome, confirmed=True)
        call = CallResult(call=Call("POST /", "a", "b", "XACK"), begin_ms=0, end_ms=1, struck=(struck,))
        request = RequestCalls(request="POST /", calls=(call,), effect={})
        calls = Calls(requests=(request,), judged=1, unjudged=("POST /",) * (outcome == "late"))
        return SimpleNamespace(calls=calls, parts=(), writes_checked=1)

    late = record("late")
    targets = judged(["lost=0", "twice=0", "partial=0"], [], unmeasured(late), late.calls)
    assert [one.met for one in targets] == [True, None, None]
    assert "POST /" in targets[1].reason
    assert [len(weaker_than(late, old)) for old in (record("once"), late, record("once", "crash"))] == [
        1,
        0,
        0,
    ]


def test_ignore_names_stores_tables_columns_and_keys():
    column, key = Figure("db", "users", "sum", "views"), Figure("redis", "stats:*", "sum")
    assert all(map(column.matches, ["db", "users", "users.views", "db.users", "*.views"]))
    assert all(map(key.matches, ["stats:*", "stats:7", "stat*"]))
    assert not any(map(column.matches, ["users.credit", "user", "redis"]))


@pytest.mark.parametrize(
    ("before", "now", "refilled"),
    [
        ({"0 page:1": 1, "0 page:2": 1}, {"0 page:2": 1}, True),
        ({"0 session:1": 1}, {"0 session:2": 1}, False),
        ({"0 hits": 90}, {"0 hits": 7}, False),
        ({"0 page": 1, "0 order:1": 1}, {"0 page": 1}, False),
    ],
)
def test_only_keys_that_come_back_are_a_cache(before, now, refilled):
    assert has_refilled(Contents("key", before), Contents("key", now), named=False) == refilled


def test_keys_from_a_snapshot_do_not_make_a_store_a_cache():
    before = Contents("key", {"0 order:1": 1, "0 order:2": 1}, forgets={"": "no-append-only-file"})
    saved = Contents("key", {"0 order:1": 1})
    lost = loss_of(before, saved, ()).names
    assert not has_refilled(before, saved, named=False, lost=lost)
    assert has_refilled(before, before, named=False, lost=lost)


def test_a_call_is_read_as_it_is_written():
    call = Call("POST /a:b", "web", "db-1", "COMMIT of UPDATE stock", 2)
    assert parse_call(str(call)) == call


@pytest.mark.parametrize(
    ("settings", "call", "words"),
    [
        ("ignore: {a: b}", None, "polyarch.yaml:2: ignore takes a list"),
        ("invariants: [SELECT 1]", None, "needs PostgreSQL or MySQL"),
        ("invariants: [{run: x}]", None, "unknown field 'run' of an invariant"),
        ("invariants: [{name: x}]", None, "needs either sql or command"),
        ("", "7", "call: '7' is not a call"),
    ],
)
def test_mistakes_are_refused_before_anything_starts(tmp_path, settings, call, words):
    (tmp_path / "Procfile").write_text("web: sleep 9\n")
    (tmp_path / "polyarch.yaml").write_text(f"ask: [GET /]\n{settings}\n")
    with pytest.raises(ValueError, match=words):
        pa.run(tmp_path / "Procfile", on="local", call=call)
