"""Addresses and session ids in the names of keys reach no report."""

import pytest

from polyarch.diagnosis.copy.observing.stores import loss_of
from polyarch.own_systems.products.product import Contents


def told(name, **more):
    before = Contents("key", {f"0 {name}": 3}, forgets={"": "no-append-only-file"}, **more)
    return loss_of(before, Contents("key"), ()).words


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        ("cart:alice", "cart:*"),
        ("alice.smith@example.org", "*"),
        ("reset_alice%40example.org:tries", "*:tries"),
        ("sess_qwertzuiop", "sess_*"),
        ("kqzjvhxwplmnbtrdfgs", "*"),
        ("aXbQzKpw", "*"),
        ("fe80::abcd:ef", "*"),
        (":1:django.contrib.sessions.cachekqzjvhxwplmnbtrd", ":*:django.contrib.sessions.*"),
        ("pageViews", "pageViews"),
    ],
)
def test_a_key_is_shown_by_its_prefix(name, shown):
    assert told(name) == f"1 of 1 key is gone ({shown})"


@pytest.mark.parametrize(
    ("name", "shown"), [("rq:queue:default",) * 2, ("inbox:bob@example.org:new", "inbox:*:new")]
)
def test_a_queue_keeps_its_name_but_no_address(name, shown):
    assert told(name, queues={f"0 {name}"}) == f"the list {shown} has 0 of 3 entries"
