"""Visits: their steps, cookies and captured values, the statuses that fail, and read-backs."""

from __future__ import annotations

import asyncio
import json

import pytest

from polyarch.api.examining import files_of_a_draft
from polyarch.core import Random, Response
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.read_back import ReadBacks
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.statuses import Statuses
from polyarch.own_systems.requests.visits import Manner, scripts_of


def job(folder, settings):
    (folder / "Procfile").write_text("web: sh serve.sh\n")
    (folder / "polyarch.yaml").write_text(settings)
    return Requests(file=str(folder / "Procfile"))


def test_a_visit_has_one_user_and_one_unique_value(tmp_path):
    steps = "[{ask: 'POST /a/{unique}', capture: {id: 'json:id'}, status: 201}, 'GET /a/{id}?of={unique}']"
    visits = job(tmp_path, f"visits: {{buy: {steps}}}").visits(Random(0))
    (first, second), (other, _) = next(visits), next(visits)
    how = first.arguments[4]
    assert second.arguments[1] == f"/a/{{id}}?of={how['unique']}"
    assert how["user"] == second.arguments[4]["user"] != other.arguments[4]["user"]
    assert (how["listed"], "listed" in second.arguments[4]) == (True, False)


@pytest.mark.parametrize(
    ("step", "complaint"),
    [
        ("GET /a/{id}", "unknown placeholder {id}"),
        ("\"GET /a -H 'X: {token}'\"", "no earlier step captures {token}"),
        ("{ask: GET /, statsu: 200}", "did you mean status"),
        ("{ask: GET /, capture: {id: id}}", "write json:PATH"),
        ('POST /a {"b": 1}', "put the request in quotes"),
    ],
)
def test_a_mistake_in_a_step_names_its_line(tmp_path, step, complaint):
    with pytest.raises(ValueError, match=f"polyarch.yaml:3: .*{complaint}"):
        _ = job(tmp_path, f"visits:\n  one:\n    - {step}\n").scripts


def test_a_session_keeps_cookies_and_escapes_captured_values():
    session = Session({"old": "1"})
    page = Response(
        200, b"<input value='a&amp;\"b' name=csrf>", cookies=("id=7; HttpOnly", "old=; Max-Age=0")
    )
    session.keep_cookies(page)
    assert session.capture({"csrf": "field:csrf"}, page) == ""
    assert session.capture({"token": "json:data.token"}, page) == "json:data.token"
    form = session.request("POST", "/{csrf}", {}, "csrf={csrf}")
    assert (form.target, form.body, form.headers["cookie"]) == ("/a%26%22b", b"csrf=a%26%22b", "id=7")
    assert json.loads(session.request("POST", "/", {}, '{"csrf": "{csrf}"}').body) == {"csrf": 'a&"b'}


def test_a_recording_keeps_its_order_and_the_cookies_that_it_began_with(tmp_path):
    def entry(path, cookie, *sets):
        request = {
            "method": "GET",
            "url": f"http://shop{path}",
            "headers": [{"name": "Cookie", "value": cookie}],
        }
        return {
            "request": request,
            "response": {"headers": [{"name": "Set-Cookie", "value": s} for s in sets]},
        }

    entries = [entry("/b", "theme=dark", "id=1"), entry("/a", "theme=dark; id=1"), entry("/b", "id=1")]
    (tmp_path / "visit.har").write_text(json.dumps({"log": {"entries": entries}}))
    (script,) = scripts_of("visit.har", tmp_path)
    assert ([step.request.target for step in script.steps], script.cookies) == (
        ["/b", "/a", "/b"],
        {"theme": "dark"},
    )


def test_a_request_that_usually_succeeds_has_failed_if_it_is_refused_or_sent_elsewhere():
    statuses = Statuses(learning=True)
    for answer in ("cart", 200), ("pay", 302, "/thanks"), ("typo", 404), ("item", 200, "", "/item/1", True):
        statuses.is_unusual(*answer)
    statuses.learning = False
    failed = [
        ("cart", 400),
        ("cart", 302, "/login"),
        ("pay", 302, "/login"),
        ("item", 404, "", "/item/1", True),
    ]
    right = [("cart", 204), ("pay", 302, "/thanks"), ("typo", 404), ("item", 404, "", "/item/2", True)]
    assert [statuses.is_unusual(*answer) for answer in failed + right] == [True] * 4 + [False] * 4


@pytest.mark.parametrize(
    ("answer", "times"),
    [
        (lambda name, n: (200, name * n) if n else (404, ""), [1, 0, 2]),
        (lambda name, n: (200, json.dumps({"query": name, "hits": [name] * n})), [1, 0, 2]),
        (lambda name, n: (200, "true" if n else "null"), [1, 0, 1]),
        (lambda name, n: (200, f"the same page, for {name[1]}{name}"), []),
        (lambda name, n: (500, ""), []),
    ],
)
def test_a_read_back_is_held_against_what_was_never_written(answer, times):
    stored = {"1000000000000001": 1, "1000000000000002": 0, "1000000000000003": 2}

    async def send(session, method, target, *_):
        status, body = answer(target[1:], stored.get(target[1:], 0))
        return Response(status, body.encode())

    writes = ReadBacks(send)
    for name in stored:
        writes.add(Manner(unique=name, read_back=("GET", f"/{name}", {}, "", "")), Session(), confirmed=True)
    assert list(asyncio.run(writes.read(Session(), everything=True)).values()) == times


def test_a_draft_replaces_nothing(tmp_path):
    job(tmp_path, "")
    with pytest.raises(ValueError, match="exists"):
        files_of_a_draft(tmp_path, None)


def test_a_rare_refusal_is_a_failure_when_nothing_else_comes():
    statuses = Statuses(learning=True)
    for status in [200] * 60 + [409] * 8:
        statuses.is_unusual("POST /", status)
    statuses.learning = False
    assert not any(statuses.is_unusual("POST /", status) for status in [409, 409, 409, 200] * 5)
    assert [statuses.is_unusual("POST /", 409) for _ in range(6)] == [False] * 4 + [True] * 2
    assert not statuses.is_unusual("POST /", 409, varies=True), "random seats may be sold out"
