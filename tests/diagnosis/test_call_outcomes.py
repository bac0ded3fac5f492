"""Names of calls, and the targets that depend on their outcomes."""

from types import SimpleNamespace

import pytest

import polyarch as pa
from polyarch.diagnosis.copy.observing.stores import loss_of
from polyarch.diagnosis.findings.baseline import judged, unmeasured, weaker_than
from polyarch.diagnosis.oracle.aims import Call, parse_call
from polyarch.diagnosis.oracle.call_records import CallResult, Calls, RequestCalls, Struck
from polyarch.diagnosis.outages.runner.caches import has_refilled
from polyarch.own_systems.products.product import Contents
from polyarch.runtimes.links.call_faults import REQUEST, Conversation, Orders, Point, Watch
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.protocols.names import SESSION, may_write

POSTGRESQL = b"\0\0\0\x08\x04\xd2\x16\x2f"


def packet(kind, body):
    return kind + (len(body) + 4).to_bytes(4) + body


@pytest.mark.parametrize(
    ("opening", "data", "name", "writes"),
    [
        (b"", b"POST /v1/pay/17/ada@example.org?token=x HTTP/1.1\r\n", "POST /v1/pay/*/*", True),
        (b"", b"*2\r\n$3\r\nGET\r\n$9\r\nuser:anna\r\n", "GET user:*", False),
        (b"", b"*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$3\r\na:7\r\n", "INCR a:*", True),
        (b"", b"*2\r\n$5\r\nGETEX\r\n$1\r\na\r\n", "GETEX a", True),
        (b"", b"*2\r\n$6\r\nHGETEX\r\n$1\r\na\r\n", "HGETEX a", True),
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


def test_a_commit_is_not_named_after_a_write_before_its_transaction():
    namer = Namer(POSTGRESQL)
    statements = b"UPDATE seen SET n = 1", b"BEGIN READ WRITE", b"SELECT n FROM seen", b"COMMIT"
    assert [namer.request(packet(b"Q", one + b"\0"), new_turn=True) for one in statements][-1] == "COMMIT"


def test_a_fault_waits_for_the_poll_that_brings_work_and_strikes_once():
    poll, talk = ("worker", "redis", "SMEMBERS jobs"), Conversation(Namer(b""))
    idle, faults = frozenset({(*poll, REQUEST), (*poll, 3)}), ((Point(*poll, True, 1), "drop"),)
    watch, actions = Watch(Orders(services={"w": "worker", "r": "redis"}, idle=idle, faults=faults)), []
    for reply in b"*0\r\n", b"*1\r\n$1\r\na\r\n", b"*1\r\n$1\r\na\r\n":
        watch.passing(talk, 1, ("w", "r"), b"SMEMBERS jobs\r\n", False, 0.0)
        actions.append(watch.passing(talk, 1, ("w", "r"), reply, True, 0.0))
    assert actions == [None, "drop", None]


def test_work_that_stays_queued_passes_neither_targets_nor_a_baseline_that_saw_it_done():
    def record(outcome, fault="mute"):
        struck = Struck(fault=fault, outcome=outcome, confirmed=True)
        call = CallResult(call=Call("POST /", "a", "b", "XACK"), begin_ms=0, end_ms=1, struck=(struck,))
        request = RequestCalls(request="POST /", calls=(call,), effect={})
        calls = Calls(requests=(request,), judged=1, unjudged=("POST /",) * (outcome == "late"))
        return SimpleNamespace(reached=None, calls=calls, parts=(), writes_checked=1, moves=())

    late = record("late")
    targets = judged(["lost=0", "twice=0", "partial=0"], [], unmeasured(late), late.calls)
    assert [one.met for one in targets] == [True, None, None]
    assert "POST /" in targets[1].reason
    assert [len(weaker_than(late, old)) for old in (record("once"), late, record("once", "crash"))] == [
        1,
        0,
        0,
    ]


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
