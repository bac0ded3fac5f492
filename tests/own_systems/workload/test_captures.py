"""A value that an earlier answer held becomes a capture, and drafts keep what a user has written."""

import json

import pytest
import yaml

from polyarch.core import Response
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.journeys.recording.text import merged
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.statuses import Statuses
from polyarch.own_systems.requests.templates import template
from polyarch.own_systems.requests.visits import scripts_in, scripts_of


def entry(line, text="", headers=()):
    asked = template(line)
    request = {
        "method": asked.method,
        "url": f"http://shop{asked.target}",
        "postData": {"text": asked.body, "mimeType": "application/x-www-form-urlencoded"},
    }
    request["headers"] = [{"name": name, "value": value} for name, value in asked.headers.items()]
    lines = [{"name": name, "value": value} for name, value in headers]
    return {"request": request, "response": {"status": 200, "headers": lines, "content": {"text": text}}}


def recorded(folder, *entries):
    (folder / "a.har").write_text(json.dumps({"log": {"entries": entries}}))
    return scripts_of("a.har", folder)[0].steps


@pytest.mark.parametrize(
    ("first", "answer", "second", "old", "new"),
    [
        ("GET /new", "<input name=csrf value=@>", "POST /a csrf=@&n=1", "abcdef", "ghijkl"),
        ("GET /", "<meta name=t content='@'>", "POST /a -H 'X-T: @'", "a1b2c3d4", "e5f6a7b8"),
        ("GET /", "<script>go(17, '@')</script>", "POST /a?k=@", "a1b2c3d4", "e5f6a7b8"),
        ("POST /in", '{"a": {"jwt": "@"}}', "GET /a -H 'Authorization: Bearer @'", "x.y.z", "u.v.w"),
        ("GET /", "set-cookie: XSRF=@%3D", "POST /a -H 'X-Xsrf: @='", "a1b2c3d4", "e5f6a7b8"),
        ("GET /a", 'etag: "@"', "PUT /a -H 'If-Match: \"@\"'", "1", "2"),
        ("POST /make", "location: /shops/1/orders/@", "GET /orders/@", "1", "28"),
        ("POST /orders", '{"user_id": 1, "id": @}', 'POST /pay {"orderId": @, "count": 1}', "1", "28"),
        ("POST /orders", '{"id": @}', 'POST /pay {"order": @}', "1", "28"),
        ("POST /checkout", '{"order": @}', "GET /orders/@", "1", "28"),
        ("POST /add", '{"id": @}', "GET /show?id=@&page=1", "1", "28"),
        ("POST /orders", '{"order": "@"}', "POST /orders/@/pay", "o-1", "o-28"),
        ("POST /links", '{"short": "@"}', "GET /@", "xKq3", "pLm9"),
        ("POST /notes", "@", "GET /notes/@", "1", "28"),
        ("POST /posts title=Big+news", '{"url": "/posts/@"}', "GET /posts/@", "big-news", "big-news-2"),
        ("POST /posts title=Big+news", "location: /2027/@/", "GET /2027/@/", "big-news", "big-news-2"),
    ],
)
def test_a_recording_sends_the_value_of_the_new_answer(tmp_path, first, answer, second, old, new):
    def answered(value):
        text = answer.replace("@", value)
        return ("", [tuple(text.split(": "))]) if answer[0].isalpha() else (text, [])

    one, two = recorded(tmp_path, entry(first, *answered(old)), entry(second.replace("@", old)))
    (text, headers), user = answered(new), Session()
    response = Response(
        200, text.encode(), "", dict(headers), tuple(v for n, v in headers if n == "set-cookie")
    )
    user.keep_cookies(response)
    assert user.capture(one.capture, response) == ""
    sent, wanted = (
        user.request(t.method, t.target, t.headers, t.body)
        for t in (two.request, template(second.replace("@", new)))
    )
    assert sent == wanted


def test_a_damaged_answer_still_gives_its_values(tmp_path):
    page = entry("GET /", "<input name=csrf value=abcdef>", [(None, "a")])
    page["response"]["status"] = None
    assert recorded(tmp_path, page, entry("POST / csrf=abcdef"))[0].capture == {"csrf": "field:csrf"}


def test_chance_and_what_the_user_has_typed_are_not_captured(tmp_path):
    steps = recorded(
        tmp_path,
        entry("POST /orders coupon=a1b2c3d4", '{"id": 2, "coupon": "a1b2c3d4", "count": 3, "state": "open"}'),
        entry("POST /open?page=2 coupon=a1b2c3d4&count=3&size=2"),
    )
    assert steps[0].capture == {}


@pytest.mark.parametrize(
    "old",
    [
        "setup:\n- GET /a  # mine\n\n# then\nvisits:\n    mine:\n      - GET /b\nfront: web",
        "setup:\r\n  -\r\n    ask: GET /a\r\nfront: web\r\nvisits: {mine: [GET /b]}\r\n",
        "setup: [GET /a]  # mine\nvisits:\n- GET /b\nfront: web",
        "---\nsetup: GET /a\nvisits: [{name: mine, steps: [GET /b]}]\nfront: web\n...\n",
        '{"setup": ["GET /a"], "visits": [["GET /b"]], "front": "web"}',
    ],
)
def test_existing_settings_are_carried_over(tmp_path, old):
    text = merged(old, {"setup": ["GET /$c"], "visits": {"new": ["GET /d"]}})
    (tmp_path / "polyarch.yaml").write_text(text)
    setup, visits = scripts_in(read_settings(tmp_path / "compose.yaml", {}))
    assert [[step.request.target for step in one.steps] for one in (setup, *visits)] == [
        ["/a", "/$c"],
        ["/b"],
        ["/d"],
    ]
    assert (yaml.safe_load(text)["front"], text.count("#")) == ("web", old.count("#"))


def test_a_cookie_is_sent_only_within_its_path():
    (user := Session()).keep_cookies(Response(200, cookies=("id=site; Path=/", "id=staff; Path=/admin/")))
    sent = [user.request("GET", path, {}, "").headers["cookie"] for path in ("/admin/a?b", "/administer")]
    assert sent == ["id=staff; id=site", "id=site"]


def test_a_form_that_is_shown_again_confirms_nothing():
    statuses = Statuses(learning=True)
    statuses.is_unusual("POST /notes", 303, "/notes/N")
    statuses.learning = False
    assert statuses.is_unusual("POST /notes", 200)


@pytest.mark.parametrize(
    ("attributes", "date", "is_kept"),
    [
        ("Expires=Mon, 03 Mar 2025 09:00:00 GMT", "", False),
        ("expires=Mon, 03-Mar-2025 10:00:00 -0000", "Mon, 03 Mar 2025 10:00:00 GMT", False),
        ("Expires=Mon, 03 Mar 2025 11:00:00 GMT", "Mon, 03 Mar 2025 10:00:00 GMT", True),
        ("Max-Age=60; Expires=Thu, 01 Jan 1970 00:00:00 GMT", "", True),
        ("Expires=Fri, 01 Jan 2999 00:00:00 GMT; Max-Age=0", "", False),
        ("Max-Age=soon; Expires=Thu, 01 Jan 1970 00:00:00 GMT", "", False),
        ("Expires=never", "", True),
    ],
)
def test_a_cookie_expires_as_in_a_browser(attributes, date, is_kept):
    user = Session({"id": "old"})
    user.keep_cookies(Response(200, headers={"date": date}, cookies=(f"id=new; {attributes}",)))
    assert user.cookies == ({"id": "new"} if is_kept else {})
