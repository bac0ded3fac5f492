"""Calls and operations are known by their statements."""

import random
import string
import struct

import pytest
from paper_system import PaperSystem

from polyarch.diagnosis.copy.observing.wire_log import calls_in
from polyarch.diagnosis.copy.recording.selection import writes_of
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.statements import numbered_like, statement_of
from polyarch.runtimes.links.call_faults import Conversation, Orders, Watch
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.protocols.names import without_values

SEEN, NAME, CREDIT = (f"UPDATE users SET {column} = 1" for column in ("seen", "name", "credit"))
SECOND = Call("POST /", "web", "db", "UPDATE users", 2)


def on_the_wire(texts, **orders):
    watch, talk = Watch(Orders(services={"web": "web"}, **orders)), Conversation(Namer(b"\0\0\0\x08\0\3\0\0"))
    struck = []
    for at, text in enumerate(texts):
        query = b"Q" + struct.pack("!i", len(text) + 5) + text.encode() + b"\0"
        for data, is_reply in (query, False), (b"Z\0\0\0\5I", True):
            if watch.passing(talk, 0, ("web", "db"), data, is_reply, at):
                struck.append(text)
    return Observation(calls=calls_in("POST /", watch.messages, {}, {}, 99)), struck


@pytest.mark.parametrize("reply", [False, True])
def test_a_further_statement_misdirects_no_fault_and_shifts_no_number(reply):
    control, point = on_the_wire([NAME, CREDIT])[0], SECOND.point(reply=reply)
    aimed = (point, *statement_of(SECOND, [control]))
    seen, struck = on_the_wire([SEEN, NAME, CREDIT], faults=((point, "drop"),), statements=(aimed,))
    assert struck == [CREDIT]
    assert [timed.call.occurrence for timed in numbered_like(control.calls, seen.calls)] == [3, 1, 2]


def test_a_statement_that_varies_goes_by_its_number():
    assert statement_of(SECOND, [on_the_wire([NAME, last])[0] for last in (CREDIT, SEEN)]) is None


def names(*requests, shows_statements=True):
    def serve(system, path, fields):
        table = fields.get("table", "wallets")
        system.write(table, "1", fields.get("form", 0), cents=system.rows[table, "1"]["cents"] + 5)
        if not shows_statements:
            system.calls.clear()

    system = PaperSystem(serve)
    system.rows = {(table, "1"): {"cents": 1} for table in ("wallets", "Tips2")}
    for fields in requests:
        system.show(f"POST {fields.pop('path', '/api')}", fields)
    return [write.name.removeprefix("POST ") for write in writes_of(system.journey)]


@pytest.mark.parametrize(
    ("first", "second", "name"),
    [
        ({"form": -3}, {"form": -4}, "/api (2)"),
        ({"method": "wallet.add"}, {"method": "wallet.deposit"}, "/api (wallet.deposit)"),
        ({"query": "mutation { add(n: 1) }"}, {"query": "mutation { w: deposit(n: 1) }"}, "/api (deposit)"),
        ({}, {"path": "/trpc/wallet.depositIntoSavingsAccount"}, "/trpc/wallet.depositIntoSavingsAccount"),
        ({}, {"path": "/internationalization"}, "/internationalization"),
    ],
)
def test_two_operations_on_the_same_data_are_both_tested(first, second, name):
    assert names(first, second) == ["/api", name]


@pytest.mark.parametrize("second", [{"was": "einzahlen"}, {"table": "Tips2"}])
def test_without_statements_words_and_data_tell_operations_apart(second):
    assert names({}, second, shows_statements=False) == ["/api", "/api (2)"]


def test_other_values_make_no_other_operation():
    assert names(
        {"query": 'mutation { add(n: 1, s: "a") }'}, {"query": 'mutation { add(n: 20, s: "b") }'}
    ) == ["/api"]


def test_a_further_operation_leaves_the_released_names_alone():
    assert names({}, {"form": -3}, {"table": "Tips2"}) == ["/api", "/api (3)", "/api (2)"]
    scope = Scope(call="POST /trpc/*: web>db UPDATE * #2")
    assert scope.is_the_call(
        "POST /trpc/org.inviteAnotherAdministrator: web>db UPDATE OrganizationMembership #2"
    )
    assert not scope.is_the_call("POST /trpc/org.invite: web>db UPDATE users #2")


def test_random_letters_are_still_an_id():
    dice = random.Random(0)
    tokens = ("".join(dice.choices(string.ascii_letters + string.digits, k=24)) for _ in range(5000))
    assert {*map(without_values, tokens)} == {"*"}
