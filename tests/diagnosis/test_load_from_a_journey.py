"""The load of the outages repeats those steps of a journey that can be repeated."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from polyarch.core import Done
from polyarch.diagnosis.outages.load.from_a_journey import adopt_the_journey, rehearse, with_unique
from polyarch.own_systems.requests.job import Requests

STEPS = [
    "POST /login",
    "GET /recipes/1",
    "GET /recipes/2",
    "POST /vouchers",
    "POST /basket",
    "POST /orders",
    "DELETE /orders/1",
    {"ask": "GET /admin", "status": 403},
    "POST /logout",
]


class Shop:
    """A voucher works once, and an order empties the basket."""

    def __init__(self):
        self.history, self.scripts, self.sent = [], [], []

    async def visit(self, x, script, user=""):
        made = []
        for target in (step.request.target for step in script.steps):
            is_used = target == "/vouchers" and target in self.sent
            status = 409 if is_used or (target == "/orders" and self.sent[-1] != "/basket") else 200
            self.sent.append(target)
            answer = {"status": status, "body": ""}
            made.append(Done(0, target, ("", target, {}, "", {}), 0, 0, 0, "ok", answer, "", ""))
        return made


def test_each_kind_of_step_becomes_the_shortest_visit_that_works():
    job, shop = Requests(), Shop()
    x = SimpleNamespace(client=AsyncMock(), spawn=asyncio.ensure_future)
    journey = job.journey_of(STEPS, Path())
    remarks = asyncio.run(adopt_the_journey(x, SimpleNamespace(job=job), shop, journey))
    visits = [[step.request.target for step in script.steps] for script in shop.scripts]
    assert visits == [["/recipes/1"], ["/basket"], ["/basket", "/orders"]]
    assert remarks == ["the load of the outages does not repeat POST /vouchers, DELETE /orders/*"]
    assert not {"/orders/1", "/admin", "/logout"} & {*shop.sent}
    assert [step.request.target for step in job.setup.steps] == ["/login"]
    assert not job.is_guessed


@pytest.mark.parametrize(
    ("recorded", "repeated"),
    [
        ("title=Green+tea&amount=2", "title=Green+tea{unique}&amount=2"),
        (
            '{"text": "Buy more tea!", "email": "ada@example.com"}',
            '{"text": "Buy more tea{unique}!", "email": "ada{unique}@example.com"}',
        ),
        ("code=heronsomi&token={token}", "code=heronsomi{unique}&token={token}"),
        ("name={env:NAME}&id=7", "name={env:NAME}&id=7"),
    ],
)
def test_chosen_texts_are_new_in_each_visit(recorded, repeated):
    assert with_unique(recorded) == repeated


class Tasks:
    """Its answers name a new task each time, or always the first of the list."""

    def __init__(self, names_the_new_one, shows_the_latest=False):
        self.history, self.scripts, self.created, self.latest = [], [], 0, ""
        self.names_the_new_one, self.shows_the_latest = names_the_new_one, shows_the_latest

    async def visit(self, x, script, user=""):
        made, self.user = [], None if script.new_user else user
        for step in script.steps:
            if step.request.target == "/tasks" and step.request.method == "POST":
                self.created += 1
                self.latest = f"name-{self.created:04}"
            answer = {"status": 200, "body": self.latest if self.shows_the_latest else ""}
            arguments = "", step.request.target, {}, "", {"unique": self.latest}
            made.append(Done(0, step.request.target, arguments, 0, 0, 0, "ok", answer, "", ""))
        return made

    async def end_session(self, user):
        assert user == self.user
        return dict.fromkeys(["task", "own"], str(self.created if self.names_the_new_one else 1))


def rehearsed(steps, tasks):
    x = SimpleNamespace(client=AsyncMock(end_session=tasks.end_session))
    return asyncio.run(rehearse(x, tasks, Requests().journey_of(steps, Path()), at_once=False))


@pytest.mark.parametrize("is_own", [True, False])
def test_a_write_without_a_text_meets_the_row_of_its_own_visit_or_is_left_out(is_own):
    steps = [{"ask": "POST /tasks title=Tea", "capture": {"task": "json:id"}}, "POST /tasks/{task}/finish"]
    found = rehearsed(steps, Tasks(names_the_new_one=is_own))
    assert [list(visit.steps) for visit in found.visits] == ([[0], [0, 1]] if is_own else [[0]])
    assert found.left_out == ("" if is_own else "POST /tasks/*/finish")


@pytest.mark.parametrize("is_own", [True, False])
def test_a_page_that_each_visit_overwrites_is_no_read_back(is_own):
    (visit,) = rehearsed(["POST /tasks title=Tea"], Tasks(is_own, shows_the_latest=True)).visits
    assert (bool(visit.own_page), visit.overwrites) == (is_own, not is_own)
