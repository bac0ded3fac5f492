"""A written journey does on a fresh copy what was done when it was shown."""

import json
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from polyarch.api.showing import _with_effects
from polyarch.core import Response
from polyarch.diagnosis.copy.recording.playing import Played, Playing
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.journey import WrittenJourney
from polyarch.own_systems.journeys.recording.relay import Relay
from polyarch.own_systems.requests.secrets import secrets_for, store
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.visits import step_of


def asked(line, text="", status=200, to="", cookies=(), **more):
    method, target, body = f"{line} ".split(" ", 2)
    kind = "application/json" if text.startswith("{") else "text/html"
    response = Response(status, text.encode(), kind, {"location": to} if to else {}, cookies)
    headers = {"content-type": "application/x-www-form-urlencoded"} if re.match(r"\w+=", body) else {}
    return Exchange(method, target, headers, body.strip().encode(), response, **more)


def journey(*exchanges):
    return WrittenJourney(exchanges, (), {}, Path())


def sent_after(steps, answer):
    """The second of two steps, if the first gets this answer."""
    user, names = Session(), set()
    first, second = (step_of(one, names, Path()) for one in steps)
    assert user.capture(first.capture, Response(200, answer.encode())) == ""
    request = user.request("POST", second.request.target, second.request.headers, second.request.body)
    return f"{request.target} {request.body.decode()}".strip()


def rows(*links):
    return "".join(f'<li>{"<i></i>" * 20}<a href="{link}">Drop</a>' for link in links)


@pytest.mark.parametrize("order", [1, -1])
def test_a_token_is_found_by_the_number_of_its_row(order):
    page = rows(*["/drop?row=5&proof=a1b2c3d4", "/drop?row=8&proof=e5f6a7b8"][::order])
    steps = journey(asked("GET /", page), asked("GET /drop?row=8&proof=e5f6a7b8")).steps
    again = rows(*["/drop?row=8&proof=right", "/drop?row=5&proof=wrong"][::order])
    assert sent_after(steps, again) == "/drop?row=8&proof=right"


@pytest.mark.parametrize(("owners", "sent"), [((1, 2), "/users/2/edit"), ((2, 2), "/users/{user_id}/edit")])
def test_a_small_number_is_not_taken_from_a_list_whose_order_may_change(owners, sent):
    issues = json.dumps({"issues": [{"user": {"id": owner}} for owner in owners]})
    steps = journey(asked("GET /issues", issues), asked("POST /users/2/edit")).steps
    assert steps[1]["ask"] == f"POST {sent}"


def test_a_row_without_a_number_is_found_by_its_place():
    page = rows("/drop/a1b2c3d4", "/drop/e5f6a7b8", "/drop/c9d0e1f2")
    steps = journey(asked("GET /", page), asked("POST /drop/c9d0e1f2")).steps
    assert sent_after(steps, rows("/drop/a", "/drop/b", "/drop/c")) == "/drop/c"


@pytest.mark.parametrize(
    ("body", "old"),
    [
        ('{"query": "mutation { pay(id: \\"@\\") }"}', "a1b2c3d4"),
        ('{"lock": "@"}', "2027-01-02 10:11:12 UTC"),
    ],
)
def test_quoted_ids_and_times_are_captured(body, old):
    steps = journey(asked("POST /a", f'{{"id": "{old}"}}'), asked(f"POST /b {body.replace('@', old)}")).steps
    assert sent_after(steps, '{"id": "new"}') == f"/b {body.replace('@', 'new')}"


def test_the_page_after_a_write_is_not_fetched_twice():
    steps = journey(
        asked("POST /keys", status=303, to="/keys"),
        asked("GET /keys", "<input name=code value=a1b2c3d4>"),
        asked("POST /use code=a1b2c3d4"),
    ).steps
    assert sent_after(steps, "<input name=code value=new>") == "/use code=new"


def test_a_beacon_is_a_step_only_if_it_writes():
    beacons = asked("POST /seen"), asked("POST /unlock", has_effect=True)
    for one in beacons:
        one.headers["sec-fetch-mode"] = "no-cors"
    assert [step["ask"] for step in journey(*beacons).steps] == ["POST /unlock"]


def test_steps_expect_what_was_recorded_but_not_a_system_that_is_starting():
    steps = journey(
        asked("GET /", status=404),
        asked("POST /news", '{"success": false}'),
        asked("GET /close", status=302, to="/never-fetched", changes_data=True),
    ).steps
    assert [(step["status"], "writes" in step) for step in steps] == [(200, False), (302, True)]


def test_polling_becomes_waiting():
    looks = [asked("GET /job", f'{{"status": "{word}"}}') for word in ("new", "running", "done")]
    _, wait, _ = journey(asked("POST /job"), *looks, asked("POST /publish")).steps
    assert step_of(wait, set(), Path()).expected.eventually == {"json:status": "done"}


def test_a_repeated_read_that_gives_a_cookie_remains():
    looks = [asked("GET /proof", "{}", cookies=("proof=1",), sender=name) for name in "abb"]
    assert [step["user"] for step in journey(*looks).steps] == ["a", "b"]


def test_only_new_passwords_are_made_up_and_their_refusal_is_noticed():
    written = journey(
        asked("POST /install db_password=Of-the-store-1"),
        asked("POST /login password=Of-the-staff-2"),
        asked("POST /auth/join password=Chosen-now-3", cookies=("id=1",)),
    )
    written.make_up_passwords("Of-the-store-1")
    assert [*written.writer.made_up] == ["Chosen-now-3"]
    assert [written.refusal(one, Response(200)) for one in written.exchanges] == ["", "", "gets no cookie"]


def test_a_link_that_no_longer_writes_is_a_gap():
    seen = SimpleNamespace(answers=[SimpleNamespace(accepted=False)], gap="")
    shown = SimpleNamespace(name="GET /drop", person="", is_read=True, response=Response(403), seen=seen)
    played = Played(step_of({"ask": "GET /drop", "writes": True}, set(), Path()), [shown], "gets 403")
    assert Playing.problems(SimpleNamespace(steps=[played], kept_back={})) == {
        "GET /drop": "step 1 of the journey gets 403"
    }


def test_pages_and_refusals_remain_but_a_poll_does_only_once_between_writes():
    lines = ["POST /a", "GET /list", "GET /list", "GET /list", "POST /b", "GET /list"]
    steps = journey(*(asked(line, "{}") for line in lines), asked("GET /staff", status=403)).steps
    assert [step["ask"] for step in steps] == ["POST /a", "GET /list", "POST /b", "GET /list", "GET /staff"]
    assert steps[-1]["status"] == 403


def test_a_page_keeps_the_headers_on_which_it_depends():
    plain, varying = asked("GET /a"), asked("GET /b")
    plain.headers = varying.headers = {"accept-language": "de", "user-agent": "Phone"}
    varying.response.headers["vary"] = "Cookie, User-Agent"
    sent = [step_of(step, set(), Path()).request.headers for step in journey(plain, varying).steps]
    assert sent == [{"accept-language": "de"}, varying.headers]


FIELD = b'--x\r\nContent-Disposition: form-data; name="password"\r\n\r\n%b\r\n--x--\r\n'


@pytest.mark.parametrize(
    ("kind", "body", "secret"),
    [
        ("application/msgpack", b"%b", b"\x81\xa2pw\xa6marmot"),
        ("application/octet-stream", b"%b", b"\x0a\x03ada\x12\x06marmot"),
        ("application/json", b'{"password": "%b"}', b"marmot\xe4"),
        ("application/x-www-form-urlencoded", b"name=J%%F6rg&password=%b", b"marmot%E4%26"),
        ("multipart/form-data; boundary=x", FIELD, b"marmot\xe4"),
    ],
)
def test_a_secret_that_is_not_utf_8_text_is_sent_again_but_not_committed(tmp_path, kind, body, secret):
    login = Exchange("POST", "/login", {"content-type": kind}, body % secret, Response(200))
    written = WrittenJourney([login], (), {}, uploads := tmp_path / "uploads")
    (step,) = written.steps
    store(written.writer.secrets, tmp_path)
    assert "marmot" not in step["ask"]
    for file in uploads.glob("[0-9]*"):
        assert f"/{file.name}" in (uploads / ".gitignore").read_text().split()
    user, request = (
        Session(values=secrets_for([step["ask"]], tmp_path)),
        step_of(step, set(), tmp_path).request,
    )
    sent = user.request("POST", request.target, request.headers, request.body, request.form)
    assert secret in sent.body
    assert b"filename" not in sent.body


def test_a_token_is_still_captured_long_after_its_first_page():
    token = "a1b2c3d4e5f6a7b8"
    page, write = f'<input name=csrf value="{token}">', f"POST /notes csrf={token}"
    exchanges = [
        one for _ in range(110) for one in (asked("GET /form", page), asked(write, changes_data=True))
    ]
    assert "env:" not in journey(*exchanges).steps[-1]["ask"]


def test_the_last_write_of_a_long_suite_is_saved():
    relay = Relay({})
    for number in range(2500):
        relay.keep(asked(f"POST /notes/{number}/read", changes_data=True))
    relay.keep(asked("POST /orders", '{"id": "f3a9c1d27b"}', changes_data=True))
    relay.keep(asked("POST /orders/f3a9c1d27b/pay", changes_data=True))
    steps = journey(*_with_effects(relay.exchanges, {})).steps
    assert (len(steps), relay.is_full) == (2502, False)
    assert (steps[-2]["capture"], steps[-1]["ask"]) == (
        {"order_id": "json:id"},
        "POST /orders/{order_id}/pay",
    )
