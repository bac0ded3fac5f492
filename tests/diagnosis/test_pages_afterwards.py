"""After a wrong result, the journey's pages are read again unless they have worked on the same data."""

import asyncio
from unittest import mock

from polyarch.diagnosis.aims import LOST_REPLY, Aim, Call
from polyarch.diagnosis.journeys.rewinding import RewoundVisits
from polyarch.diagnosis.observation import Answer, Observation
from polyarch.diagnosis.runner.plans import plan_of
from polyarch.diagnosis.usual.facts import facts_of
from polyarch.own_systems.feeds.feed import Change

BROKEN = (Answer("GET /orders", "error", "500"),)


def test_only_data_on_which_the_pages_have_worked_is_skipped():
    visits, request, read = RewoundVisits(mock.Mock()), mock.Mock(), []
    request.usual.facts = lambda seen: facts_of(seen.changes, (), ())
    for number, state in enumerate(["new", "new", "paid", "paid"], start=1):
        failing = BROKEN if state == "paid" else ()
        visits._failing_pages = mock.AsyncMock(return_value=failing)
        plan = plan_of(request, [Aim(Call("POST /orders", "web", "db", "UPDATE orders", number), LOST_REPLY)])
        seen = Observation(changes=(Change("db", "orders", "row", "1", None, f'{{"state": "{state}"}}'),))
        assert asyncio.run(visits._harmed_pages(None, plan, seen)) == failing
        read.append(visits._failing_pages.called)
    assert read == [True, False, True, True]
