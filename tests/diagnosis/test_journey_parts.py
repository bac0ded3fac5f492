"""What ``break`` decides without a process: people, tokens, ids, overlaps, repeats and saved findings."""

import json

import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.core import Request, Response
from polyarch.diagnosis.checks.writes.calls.pairs import first_writes
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.races import judge_race
from polyarch.diagnosis.oracle.checkers.repeats import is_repaired_by_a_retry, judge_repeat
from polyarch.diagnosis.oracle.checkers.verdicts import verdict_on
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.background import pauses_in
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.recording.people import People
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes
from polyarch.runtimes.links.call_faults import REQUEST, Message, Point
from polyarch.runtimes.links.protocols.names import may_write
from polyarch.runtimes.links.protocols.sql import form_of, statement_name


def row(table, before=None, **after):
    old = before and json.dumps({**after, **before})
    return Change("db", table, "row", str(after["id"]), old, json.dumps(after))


def seen(statuses, *changes, **more):
    answers = (Answer("POST /x", "accepted" if one < "400" else "error", one) for one in statuses.split())
    return Observation(answers=tuple(answers), changes=changes, rewound=True, **more)


def usual(observation):
    return Usual(Context(feeds=("db",)), [observation] * 2)


def test_people_are_told_apart_by_their_cookies_and_tokens():
    people, requests = People(), [
        ({}, "sid=a"), ({}, "sid=b"), ({"cookie": "other=1; sid=a"}, "sid=c"), ({"cookie": "sid=c"}, ""),
        ({"authorization": "Bearer x"}, ""), ({"authorization": "Bearer y"}, ""), ({"cookie": "sid=b"}, ""),
    ]  # fmt: skip
    senders = [people.sender("/", sent, Response(200, cookies=tuple(got.split()))) for sent, got in requests]
    assert "".join(one.name[-1] for one in senders) == "1211342"


def test_later_requests_get_the_tokens_of_the_new_answers():
    old, new = (
        Response(200, f'<input name="csrf" value="{token}">'.encode(), cookies=(f"sid={sid}; Path=/",))
        for token, sid in (("aa/bb+cc1234==", "first-session"), ("ddee/ff/5678==", "other-session"))
    )
    sent = Request("POST", "/notes/1", b"csrf=aa%2Fbb%2Bcc1234%3D%3D&n=1", {"cookie": "sid=first-session"})
    assert with_substitutes(sent, substitutes(old, new)) == Request(
        "POST", "/notes/1", b"csrf=ddee%2Fff%2F5678%3D%3D&n=1", {"cookie": "sid=other-session"}
    )


def test_an_id_that_a_rollback_has_skipped_is_no_difference():
    def order(number, owner):
        return seen("200", row("orders", id=number, url=f"/o/{number}"), row("lines", id=1, order_id=owner))

    assert judge(usual(order(5, 5)), order(6, 6)).outcome == "once"
    assert judge(usual(order(5, 5)), order(6, None)).outcome == "partial"


def test_a_count_is_not_taken_for_a_swapped_id():
    def votes(first, second, total):
        rows = row("votes", id=first, by="ada"), row("votes", id=second, by="bob")
        return seen("200 200", *rows, row("tallies", id=1, total=total))

    assert judge_race([usual(votes(1, 2, 2))], (), votes(2, 1, 2)).outcome == "serial"
    assert judge_race([usual(votes(1, 2, 2))], (), votes(2, 1, 1)).outcome == "race"


@pytest.mark.parametrize(
    ("statuses", "is_double_click", "outcome"),
    [
        ("200 200", False, "race"), ("200 200", True, "serial"), ("500 200", True, "race"),
        ("timeout 200", False, "race"), ("409 200", False, "serial"),
    ],
)  # fmt: skip
def test_answers_are_judged_where_the_data_is_right(statuses, is_double_click, outcome):
    taken = row("seats", {"state": "free"}, id=1, state="taken")
    overlap = seen(statuses, taken, is_double_click=is_double_click)
    assert judge_race([usual(seen("200 409", taken))], (), overlap).outcome == outcome


def test_a_gap_gives_no_verdict():
    whole = seen("200", row("orders", id=1))
    unread = replace(whole, gap="db could not be read")
    assert judge(usual(whole), unread).outcome == judge_race([usual(whole)], (), unread).outcome == "missed"


def test_a_reader_must_not_get_the_words_of_the_other():
    def pages(*words):
        return Observation(answers=tuple(Answer("GET /", "accepted", words=frozenset(one)) for one in words))

    serial = [usual(pages({0, 1}, {0, 2}))]
    assert judge_race(serial, (), pages({0, 2}, {0, 2})).is_mixed_up
    assert judge_race(serial, (), pages({0, 9}, {0, 2})).outcome == "serial"


@pytest.mark.parametrize(
    ("new", "sent", "is_certain"),
    [({"cents": 9900}, "", True), ({"event": "paid"}, "", False), ({"text": "Hello"}, "text=Hello", None)],
)
def test_a_half_recognised_repeat_is_told_from_another_object(new, sent, is_certain):
    once = row("bookings", {"state": "open"}, id=7, state="paid"), row("others", id=1, **new)
    twice = seen("200 200", *once, row("others", id=2, **new))
    found = judge_repeat(usual(seen("200", *once)), usual(twice), f"/x {sent}", has_key=False)
    assert (found and found.is_certain) is is_certain


def test_a_function_may_write_and_two_queries_of_a_table_differ():
    for text in b"SELECT * FROM charge($1)", b"COPY lines FROM STDIN":
        assert may_write(statement_name(text))
    assert may_write("ZREMRANGEBYRANK top")
    assert form_of(b"SELECT a FROM t WHERE b = 'x'") == form_of(b"SELECT a FROM t WHERE b = 'y'")
    assert form_of(b"SELECT a FROM t") != form_of(b"SELECT count(*) FROM t")


@pytest.mark.parametrize(
    ("changed", "words"),
    [
        ({"system": "$ touch ran"}, "must be the name of a Compose file"),
        ({"system": "../compose.yaml"}, "must be the name of a Compose file"),
        ({"journey": [{"service": "web", "command": "touch ran"}]}, "a step is a request"),
        ({"journey": ["POST / -F file=@../Procfile"]}, "which is not in"),
        ({"system": "/compose.yaml"}, "must be the name of a Compose file"),
        ({"options": {"ask": "other.har"}}, "must not set ask"),
        ({"polyarch": "finding 9"}, "upgrade Polyarch"),
    ],
)
def test_a_saved_finding_names_no_command_and_no_other_file(tmp_path, changed, words):
    (tmp_path / "Procfile").write_text("web: sleep 1")
    (tmp_path / ".polyarch").mkdir()
    saved = {"polyarch": "finding 1", "system": "Procfile", "on": "local", "kind": "race", "fault": "race"}
    (file := tmp_path / ".polyarch/race.json").write_text(json.dumps(saved | {"request": "POST /"} | changed))
    with pytest.raises(pa.BadUse, match=words):
        pa.replay(file)


def test_a_retry_repairs_half_done_work_unless_it_doubles_something():
    def login(token, *more):
        return [row("sessions", id=token), row("users", {"state": "new"}, id=1, state="seen"), *more]

    once = Usual(Context(feeds=("db",)), [seen("200", *login(token)) for token in "ab"])
    assert is_repaired_by_a_retry(once, seen("500 200", *login("c", row("sessions", id="d"))))
    assert not is_repaired_by_a_retry(once, seen("500 409", row("sessions", id="d")))
    orders = [row("orders", id=number, item="tea") for number in (1, 2)]
    assert not is_repaired_by_a_retry(usual(seen("200", orders[0])), seen("500 200", *orders))


def test_a_sentence_counts_all_rows_of_its_table():
    rows = [row("lines", id=number, item=item) for number, item in enumerate("abcc", 1)]
    (wrong,) = judge(usual(seen("200", *rows[:3])), seen("200", *rows)).wrong
    assert wrong.clause == "lines gains 4 rows instead of 3"


def test_a_refusal_in_the_log_does_not_make_a_double_click_a_race():
    gone = Change("db", "sessions", "row", "1", '{"id": 1}', None)
    logged = Change("web", "/app/logs/errors", "line", "1", None, '"invalid session"')
    both = seen("200 200", gone, is_double_click=True)
    assert judge_race([usual(seen("200 400", gone, logged))], (), both).outcome == "serial"


@pytest.mark.parametrize(("seconds", "outcome"), [(0.1, "race"), (4.0, "missed")])
def test_a_slow_request_that_was_held_does_not_hang(seconds, outcome):
    serial = seen("200 409", row("users", id=1))
    serial = replace(serial, answers=tuple(replace(one, seconds=seconds) for one in serial.answers))
    raced = replace(serial, answers=(Answer("POST /x", "none", "timeout", 10.0), serial.answers[0]))
    assert judge_race([usual(serial)], (), raced).outcome == outcome


@pytest.mark.parametrize(
    ("times", "pause"), [([(0, 0.01), (1.01, 1.02)], 1.0), ([(0, 1), (1, 2)], 0.0), ([(1, 1.01)], 2.2)]
)
def test_a_poller_pauses_and_a_blocking_read_does_not(times, pause):
    messages = []
    for number, (asked, answered) in enumerate(times, 1):
        messages.append(Message(Point("worker", "db", "poll", False, number), asked, REQUEST, 0))
        messages.append(Message(Point("worker", "db", "poll", True, number), answered, 5, number))
    assert pauses_in(messages, 2.2) == (("worker", "db", "poll", pause),)


def test_a_breach_outranks_a_gap_and_a_promise_needs_evidence():
    assert verdict_on("p", breaches=["lost"], gaps=["hidden"], evidence=["3 writes"]).broken
    assert verdict_on("p", gaps=["", "hidden"], evidence=["3 writes"]).holds is None
    assert verdict_on("p", gaps=[""], evidence=["3 writes"]).holds
    assert verdict_on("p").holds is None


def test_the_pause_between_two_requests_does_not_make_the_second_late():
    last = Timed(Call("POST /x", "web", "db", "DELETE FROM lockers"), 0.04, 0.05)
    order = usual(seen("200 200", calls=(last,), span=0.06))
    assert judge_race([order], (), seen("200 200", row("lockers", id=1))).outcome == "race"


@pytest.mark.parametrize(("statement", "is_struck"), [("UPDATE notes", False), ("SELECT FROM notes", True)])
def test_a_plain_commit_is_struck_only_if_a_query_may_have_written(statement, is_struck):
    calls = [Call("POST /x", "web", "db", name) for name in (statement, "COMMIT")]
    once = seen("200", row("notes", id=1), calls=tuple(Timed(one, 0, 0) for one in calls))
    assert usual(once).may_write(calls[1]) is is_struck


@pytest.mark.parametrize(("status", "is_partial"), [("302", True), ("200", False)])
def test_a_link_that_acts_must_not_fail_half_way(status, is_partial):
    def fetched(outcome, status, *changes):
        return Observation(answers=(Answer("GET /accept", outcome, status),), changes=changes, rewound=True)

    closed, noted = row("tickets", {"state": "open"}, id=1, state="closed"), row("notes", id=1)
    found = judge(usual(fetched("accepted", status, closed, noted)), fetched("error", "500", closed))
    assert (found.outcome == "partial") is is_partial


@pytest.mark.parametrize(("column", "outcome"), [("post_count", "race"), ("last_post_id", "unclear")])
def test_a_count_that_equals_the_new_id_is_still_compared(column, outcome):
    def posted(value):
        forum = row("forums", {column: 2}, id=1, **{column: value})
        return seen("200 200", row("posts", id=3), row("posts", id=4), forum)

    assert judge_race([usual(posted(4))], (), posted(3)).outcome == outcome


def test_a_transaction_is_held_before_it_takes_its_first_lock():
    names = "UPDATE visits", "BEGIN", "SELECT FROM forums", "UPDATE users", "UPDATE forums", "COMMIT"
    calls = [Call("POST /x", "web", "db", name) for name in names]
    writes = [one for one in calls if one.name.startswith("UPDATE")]
    assert first_writes(calls, writes, [calls[0], calls[4]]) == [calls[3]]


@pytest.mark.parametrize(("second", "outcome"), [("a_Qrstu.csv", "serial"), (None, "race")])
def test_two_uploads_may_swap_their_ids_although_one_gets_a_random_name(second, outcome):
    def uploaded(*names):
        rows = (row("files", id=number, name=name) for number, name in enumerate(names, 1) if name)
        return Observation(
            answers=(Answer("POST /", "accepted", "200"),) * 2, changes=tuple(rows), rewound=True
        )

    order = Usual(Context(feeds=("db",)), [uploaded("a.csv", name) for name in ("a_Xyz.csv", "a_Klm.csv")])
    assert judge_race([order], (), uploaded(second, "a.csv")).outcome == outcome


@pytest.mark.parametrize(
    ("values", "renewed", "sent"),
    [
        ({"of-the-page": "new-session"}, "of-an-image", "new-session"),
        ({}, "of-an-image", "of-an-image"),
        ({"of-the-page": "new-session", "of-an-image": "newer-session"}, "of-an-image", "newer-session"),
        ({"of-the-page": "new-session"}, "1", "1"),
    ],
)
def test_a_cookie_that_an_asset_has_renewed_gets_the_substitute_of_its_origin(values, renewed, sent):
    request = Request("GET", "/", headers={"cookie": f"session={renewed}"})
    assert with_substitutes(request, values, {renewed: "of-the-page"}).headers["cookie"] == f"session={sent}"
