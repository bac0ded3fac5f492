"""Failures can do more than make requests fail: answers change, and work is lost or done twice."""

from __future__ import annotations

import json
from typing import Any

from polyarch.core.outcomes import Done
from polyarch.diagnosis.oracle.checkers.consequences import Answers, Work
from polyarch.own_systems.requests.job import Audit

NAMES = ("1000000000000001", "1000000000000002", "1000000000000003", "1000000000000004")


def got(body: Any, target: str = "/cart", status: int = 200) -> Done:
    """A GET that was answered."""
    text = body if isinstance(body, str) else json.dumps(body)
    value = {"status": status, "body": text, "digest": text}
    return Done(0, "GET " + target, ("GET", target, {}, ""), 0.0, 0.0, 0.1, "ok", value, "", "")


def put(name: str, outcome: Any = "ok") -> Done:
    value = {"status": 201, "body": "", "digest": ""} if outcome == "ok" else None
    arguments = ("POST", "/orders", {}, json.dumps({"name": name}), {"unique": name, "listed": True})
    return Done(0, "POST /orders", arguments, 0.0, 0.0, 0.1, outcome, value, "", "")


def test_another_answer_is_noticed_but_not_what_changes_on_its_own():
    answers = Answers()
    answers.learn([got({"items": [1, 2], "time": 1}), got({"items": [1, 2], "time": 2})])
    assert answers.changed([got({"items": [1, 2], "time": 9})]) == {}
    during = [got({"items": [], "time": 9}), got({"items": [], "time": 9}), got({"items": [1, 2], "time": 9})]
    assert answers.changed(during) == {"GET /cart": 2}
    assert answers.lasting([got({"items": [1, 2], "time": 10})]) == []


def test_an_answer_that_stays_another_is_not_blamed_on_the_next_failure():
    answers = Answers()
    answers.learn([got("full"), got("full")])
    assert answers.changed([got("full"), got("empty")]) == {"GET /cart": 1}
    assert answers.lasting([got("empty")]) == ["GET /cart"]
    assert answers.changed([got("empty")]) == {}


def test_what_was_created_meanwhile_is_no_other_answer():
    answers = Answers()
    answers.learn([got("none", status=404)])
    assert answers.changed([got("an order")]) == {}
    assert answers.changed([got("none", status=404)]) == {"GET /cart": 1}


def test_work_is_held_against_what_users_were_told():
    work = Work()
    history = [put(NAMES[0]), put(NAMES[1]), put(NAMES[2], "info"), put(NAMES[3], "fail")]
    audit = Audit(listing=f"{NAMES[1]} {NAMES[1]} {NAMES[2]}")
    work.blame(history, audit, 0)
    work.blame(history, audit, 1)  # each is blamed on the first failure only
    assert work.totals(history, audit) == {0: {"lost": 1, "twice": 1, "unreported": 1}}
    assert "lost" not in work.totals(history, Audit(listing=" ".join(NAMES)))[0], "it was only late"


def test_requests_in_the_released_form_are_judged_once():
    def sent(name, outcome):
        value = {"status": 201} if outcome == "ok" else None
        return Done(0, "POST /orders", ("POST", "/orders", {}, name), 0.0, 0.0, 0.1, outcome, value, "", "")

    work, history = Work(), [sent(NAMES[0], "ok"), sent(NAMES[1], "ok"), sent(NAMES[2], "info")]
    audit = f"{NAMES[1]} {NAMES[1]} {NAMES[2]}"
    assert work.judge(history, audit) == {"lost": 1, "twice": 1, "unreported": 1}
    assert work.judge(history, audit) == {}
