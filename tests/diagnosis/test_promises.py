"""Repeats, overtaken events and outdated pages, judged without a process."""

import json

import pytest
from msgspec.structs import replace

from polyarch.diagnosis.oracle.checkers.promises import Form, is_event, judge_promise
from polyarch.diagnosis.oracle.checkers.repeats import doubled_work
from polyarch.diagnosis.oracle.checkers.sequences import (
    edits_of,
    is_applied,
    is_dropped,
    offers,
    shows,
    withdrawn,
)
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change

OK = Answer("POST /", "accepted", "200")


def row(table, key, before=None, **after):
    return Change("db", table, "row", str(key), before and json.dumps(before), json.dumps(after))


def seen(*changes, requests=1):
    return Observation(answers=(OK,) * requests, changes=changes, rewound=True)


def judged(line, fields, headers=(), table="things", besides=()):
    """A request that stores its fields in a new row each time."""
    method, path = line.split()
    form = Form(method=method, path=path, headers=headers, fields=tuple(fields.items()), known=frozenset("7"))
    first, second = (row(table, key, **fields) for key in (1, 2))
    once, twice = seen(first, *besides), seen(first, second, *besides, requests=2)
    return judge_promise(form, once, doubled_work(Usual(Context(feeds=("db",)), [once, once]), twice))


@pytest.mark.parametrize(
    ("line", "fields", "headers", "why"),
    [
        ("POST /orders", {}, ("idempotency-key",), "idempotency key"),
        ("POST /webhooks/chat", {"text": "Hi"}, (), "webhook"),
        ("POST /incoming", {}, ("stripe-signature",), "webhook"),
        ("POST /messages", {"messageId": "m-81"}, (), "messageId"),
        ("POST /orders/7/confirm", {}, (), '"confirm"'),
        ("POST /carts/7/vouchers", {"code": "SPRING"}, (), "same code"),
        ("POST /teams/7/members", {"email": "ada@example.com"}, (), "same person"),
        ("PUT /posts/7", {"tag": "birds"}, (), "PUT"),
    ],
)
def test_a_request_that_is_meant_once_must_not_work_twice(line, fields, headers, why):
    assert why in judged(line, fields, headers).why


@pytest.mark.parametrize(
    ("line", "fields", "headers"),
    [
        ("POST /posts", {"text": "Hi"}, ()),
        ("POST /products/7/buy", {}, ()),
        ("POST /tickets", {"event_id": "12"}, ()),
        ("POST /orders/7/refund", {"amount": "7"}, ()),
        ("POST /vouchers", {"code": "SPRING"}, ()),
        ("POST /posts/7/likes", {}, ()),
        ("POST /teams/7/members", {"name": "Ada"}, ()),
        ("POST /webhooks", {"url": "https://example.com/"}, ()),
        ("POST /hooks/7/test", {"event": "push"}, ("cookie",)),
    ],
)
def test_a_request_may_simply_create_another_object(line, fields, headers):
    assert judged(line, fields, headers) is None


def test_a_history_that_grows_beside_the_work_is_only_a_risk():
    paid, fields = [row("orders", 7, {"status": "new"}, status="paid")], {"status": "paid"}
    assert judged("POST /webhook", fields, table="webhook_log", besides=paid).is_certain is False
    assert judged("PUT /orders/7", fields, table="outbox", besides=paid) is None
    assert judged("POST /webhook", fields, table="tickets", besides=paid).is_certain


def test_what_a_user_sends_is_no_event():
    assert is_event(Form(path="/jobs/7/events"))
    assert not is_event(Form(path="/jobs/7/events", headers=("cookie",)))
    assert not is_event(Form(path="/events/7"))


def test_an_edit_is_dropped_only_if_everybody_was_told_of_a_success():
    shown = seen(row("jobs", 7, {"status": "running"}, status="done"))
    [edit] = edits_of(Usual(Context(), [shown]), shown)
    late = seen(row("jobs", 7, {"status": "new"}, status="running"), requests=2)
    assert (is_applied(edit, shown), is_dropped(edit, shown)) == (True, False)
    assert (is_applied(edit, late), is_dropped(edit, late)) == (False, True)
    assert not is_dropped(edit, replace(late, answers=(Answer("POST /", "error", "409"), OK)))
    assert not is_dropped(edit, replace(late, gap="db could not be read"))
    assert edits_of(Usual(Context(ignored=("jobs.status",)), [shown]), shown) == []


@pytest.mark.parametrize(
    ("before", "after", "gone"),
    [
        (b'{"free": ["10:00", "10:30"]}', b'{"free": ["10:30"]}', {"10:00"}),
        (
            b'<option value="A1"><option value="A2">',
            b'<option value="A1" disabled><option value="A2">',
            {"A1"},
        ),
        (b'<input type="hidden" value="token">', b"<p>", set()),
        (b'[{"count": 1}]', b'[{"count": 2}]', set()),
        (b'{"left": 1}', b"{}", set()),
    ],
)
def test_only_a_choice_can_be_withdrawn(before, after, gone):
    assert withdrawn(offers(before), offers(after)) == gone


def test_a_page_shows_whole_values():
    assert shows(b"<textarea>\nTom &amp; Ada</textarea>", "Tom & Ada")
    assert not shows(b'{"marks": 14}', "4")
