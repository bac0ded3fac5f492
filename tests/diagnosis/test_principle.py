"""Each exception has a scenario, in which it turns a failure into a question and never into a pass."""

import pytest
from msgspec.structs import replace
from test_checkers import debit, new, order, order_with_its_line, seen, usual

from polyarch.diagnosis.oracle.call_records import WRONG
from polyarch.diagnosis.oracle.checkers import exceptions, principle
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer
from polyarch.own_systems.instruments.feeds.feed import WAITING, Change


def page(*changes):
    return replace(seen(*changes), answers=(Answer("GET /", "accepted", "200", 1.0),))


SCENARIOS = {
    "compensated": (usual(), seen(new("refunds", id=1, amount=5), debit(), told="error")),
    "cancelled with its parts": (
        usual(lambda _: order_with_its_line("paid", debit())),
        order_with_its_line("cancelled", told="error"),
    ),
    "turned back": (usual(), seen(order("paid"))),
    "still queued": (usual(), seen(order("paid"), Change("db", "jobs", WAITING, after="{}"))),
    "only a page": (usual(lambda _: page(debit())), page()),
    "noted the fault": (usual(), seen(order("pending"), debit())),
}


@pytest.mark.parametrize("excuse", exceptions.EXCEPTIONS, ids=lambda excuse: excuse.name)
def test_an_exception_turns_a_failure_into_a_question(excuse, monkeypatch):
    monkeypatch.setattr(exceptions, "has_turned_back", lambda *_: excuse.name == "turned back")
    monkeypatch.setattr(principle, "EXCEPTIONS", ())
    assert judge(*SCENARIOS[excuse.name]).outcome in WRONG
    monkeypatch.setattr(principle, "EXCEPTIONS", (excuse,))
    found = judge(*SCENARIOS[excuse.name])
    assert found.outcome in ("unclear", "late")
    assert found.unknown
