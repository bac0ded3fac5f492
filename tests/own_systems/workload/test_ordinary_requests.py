"""Requests as people have them (curl, Postman, HAR, OpenAPI, source code), and the shapes of answers."""

import asyncio
import gzip
import json
from types import SimpleNamespace

import pytest

from polyarch.core import Request, Response
from polyarch.core.redaction import redacted
from polyarch.diagnosis.copy.recording.safety import way_out
from polyarch.diagnosis.outages.traffic import _Connection
from polyarch.own_systems.description.model import Description, Project
from polyarch.own_systems.requests.formats.sources import requests, template
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.sending.connections import Door
from polyarch.own_systems.requests.shapes import Shapes, shape_of
from polyarch.own_systems.requests.statuses import Statuses
from polyarch.own_systems.requests.visits import label, scripts_of


@pytest.mark.parametrize(
    ("line", "meant"),
    [
        ("POST /a -d x=1 --data-urlencode 'y=a b' -kL", "POST /a x=1&y=a+b"),
        ("GET /a -u ada:tea -b id=1", "GET /a -H 'authorization: Basic YWRhOnRlYQ==' -H 'cookie: id=1'"),
        ('PUT /a "ls -l" 3 -2 --header X:y', "PUT /a \"ls -l\" 3 -2 -H 'x: y'"),
        (
            "curl -XPUT 'localhost:80/a?b' \\\n --json '[1]'",
            "PUT /a?b [1] -H 'content-type: application/json'",
        ),
    ],
)
def test_options_of_curl_are_understood(line, meant):
    assert str(template(line)) == meant


@pytest.mark.parametrize(
    ("rest", "complaint"),
    [
        ('{"a": 1} --retry 3', "unknown option --retry; choose from -H"),
        ("-T file", "unknown option -T"),
        ("-F a=@missing.png", "no such file"),
        ("-H 'X: y", "closing quote"),
        ("-d a=1 -F b=2", "one body"),
    ],
)
def test_no_option_is_sent_as_text(rest, complaint):
    with pytest.raises(ValueError, match=complaint):
        template(f"POST /a {rest}")


def test_passwords_in_options_are_masked():
    assert redacted("GET /a -u ada:hunter2 -b 'id=s3cr3t'") == "GET /a -u ada:*** -b '***'"


def test_a_postman_collection_with_captures_is_one_visit(tmp_path):
    script = {"exec": ["var got = pm.response.json();", "pm.environment.set('jwt', got.user.token);"]}
    form = {
        "mode": "urlencoded",
        "urlencoded": [{"key": "name", "value": "{{who}}"}, {"key": "x", "disabled": True}],
    }
    login = {"method": "POST", "url": "{{base}}/login", "auth": {"type": "noauth"}, "body": form}
    file = {"mode": "formdata", "formdata": [{"key": "f", "type": "file", "src": __file__}]}
    items = [
        {"request": login, "event": [{"listen": "test", "script": script}]},
        {
            "item": [
                {"request": {"url": {"raw": "{{base}}/cups/:id", "variable": [{"key": "id", "value": 7}]}}}
            ]
        },
        {"request": {"method": "POST", "url": "/files", "body": file}},
        {"name": "Other", "request": "{{base}}/{{unset}}"},
    ]
    auth = {"type": "bearer", "bearer": [{"key": "token", "value": "{{jwt}}"}]}
    collection = {"info": {}, "item": items, "auth": auth, "variable": [{"key": "who", "value": "a b"}]}
    (tmp_path / "shop.json").write_text(json.dumps(collection))
    ((first, second, third),) = (script.steps for script in scripts_of("shop.json", tmp_path))
    assert (label(first.request), first.capture) == ("POST /login name=a+b", {"jwt": "json:user.token"})
    assert str(second.request) == "GET /cups/7 -H 'authorization: Bearer {jwt}'"
    assert third.request.form[0].file == ""  # it is outside the collection's folder
    requests("shop.json", tmp_path, notes := [])
    assert notes[-1].text == "Other is left out: the collection has no value for {{unset}}"


@pytest.mark.parametrize(
    ("urls", "steps"),
    [
        ("http://shop/ https://www.shop/a https://www.shop/b", [("/a", ()), ("/b", ())]),
        ("http://shop/ https://shop/", [("/", ())]),
        ("http://shop/ http://shop/a", [("/", (301,)), ("/a", ())]),
        ("http://shop/ https://sso/ http://shop/a", [("/", (301,)), ("/a", ())]),
    ],
)
def test_the_first_redirect_of_a_recording_to_another_origin_is_not_expected(tmp_path, urls, steps):
    entries = [{"request": {"method": "GET", "url": url}} for url in urls.split()]
    entries[0]["response"] = {"status": 301}
    (tmp_path / "a.har").write_text(json.dumps({"log": {"entries": entries}}))
    assert [(step.request.target, step.status) for step in scripts_of("a.har", tmp_path)[0].steps] == steps


def test_examples_for_strings_are_sent_as_written(tmp_path):
    (tmp_path / "api.yaml").write_text("""
text: {type: string}
paths:
  /a:
    post:
      parameters:
        - {name: zip, in: query, required: true, schema: {type: string, example: 01234}}
        - {name: v, in: query, required: true, example: 1.10, schema: {$ref: '#/text'}}
      requestBody:
        content:
          application/json:
            schema: {properties: {a: {type: string}, b: {type: integer}}, example: {a: 007, b: 007}}
""")
    assert label(requests("api.yaml", tmp_path)[0]) == 'POST /a?zip=01234&v=1.10 {"a":"007","b":7}'


@pytest.mark.parametrize(
    ("usual", "now", "fails"),
    [
        ('{"data": {"a": 1}}', '{"data": null, "errors": [{"message": "down"}]}', True),
        ('{"data": {"add": {"errors": []}}}', '{"data": {"add": {"errors": ["no"]}}}', True),
        ('[{"jsonrpc": "2.0", "result": 1}]', '[{"jsonrpc": "2.0", "error": {"code": -1}}]', True),
        ('{"success": true}', '{"success": false}', True),
        ('{"code": 0, "data": 1}', '{"code": 500, "msg": "busy"}', True),
        ('{"code": 0, "msg": "ok"}', '{"code": 50001, "msg": "system busy"}', True),
        ('{"code": 1, "data": 5}', '{"code": 0, "data": null}', True),
        ('{"errno": 0, "errmsg": ""}', '{"errno": 1, "errmsg": "redis down"}', True),
        ('{"isSuccess": true}', '{"isSuccess": false}', True),
        ('{"code": 200, "msg": "known"}', '{"code": 201, "msg": "created"}', False),
        ('{"id": 1, "status": 0, "message": "a"}', '{"id": 1, "status": 1, "message": "a"}', False),
        ("[1]", '{"message": "try later"}', True),
        ("[1]", "<html>Back soon</html>", True),
        ("7 visits", "Error: connection refused", True),
        ('{"errors": 0}', '{"errors": 3}', False),
        ('{"a": 1}', '{"a": 2, "error": null}', False),
        ("[]", '[{"status": "failed", "error": "of a job"}]', False),
        ("<h1>Error codes</h1>1", "<h1>Error codes</h1>2", False),
    ],
)
def test_an_answer_that_turns_into_an_error_has_failed(usual, now, fails):
    shapes = Shapes(learning=True)
    shapes.error("kind", shape_of(Response(200, usual.encode())))
    shapes.learning = False
    assert bool(shapes.error("kind", shape_of(Response(200, now.encode())))) == fails


@pytest.mark.parametrize(
    ("line", "why"), [("POST /a => /a", "with its method"), ("GET /a -H 'Authorization: ***'", "is masked")]
)
def test_what_cannot_be_meant_literally_is_not_sent(line, why):
    with pytest.raises(ValueError, match=why):
        scripts_of(line, ".")


@pytest.mark.parametrize("connection", [b"close", b"keep-alive"])
def test_bytes_beyond_the_stated_length_do_not_fail_the_request(connection):
    async def answer(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nConnection: %b\r\nContent-Length: 2\r\n\r\nokay" % connection)
        writer.close()

    async def ask_twice():
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            door = Door(server.sockets[0].getsockname()[1])
            bodies = [(await door.exchange(Request("GET", "/"), None)).body for _ in range(2)]
            await door.close()
            return bodies

    assert asyncio.run(ask_twice()) == [b"ok", b"ok"]


def test_a_file_of_requests_may_have_read_backs(tmp_path):
    lines = ["POST /notes -d id={unique} => GET /notes/{unique}", "GET /notes"]
    (tmp_path / "asks.txt").write_text("\r\n".join(["# notes", *lines, ""]), encoding="utf-8-sig")
    assert scripts_of("asks.txt", tmp_path) == [one for line in lines for one in scripts_of(line, tmp_path)]


@pytest.mark.parametrize("settings", ["", "# nothing yet\n", "---\n"])
def test_empty_settings_are_valid(project, settings):
    project.file("polyarch.yaml", settings)
    assert project.service("command: node app.js").name == "web"
    assert Requests(file=str(project.file("Procfile", "web: sh app.sh"))).kinds == ["GET /"]


@pytest.mark.parametrize(
    ("mode", "more", "is_closed"),
    [
        ("namespaces", {}, True),
        ("ports", {}, True),
        ("", {}, False),
        ("ports", {"allow": ("network",)}, False),
        ("namespaces", {"outside": ("db.invalid:5432",)}, True),
        ("namespaces", {"outside": ("db.invalid:5432",), "resend": True}, False),
        ("", {"project": Project(resources={})}, True),
        ("", {"project": Project(resources={}, allow=("mounts",))}, False),
    ],
)
def test_a_system_is_explored_only_if_nothing_outside_can_be_reached(mode, more, is_closed):
    description = Description(name="", file="", root="", services=(), **more)
    assert (not way_out(SimpleNamespace(description=description, mode=mode))) == is_closed


def test_the_answers_to_the_users_own_tool_are_judged_alike():
    made = []
    connection = _Connection(
        SimpleNamespace(now=0.0, waiting=set(), note=made.append, statuses=Statuses(), shapes=Shapes())
    )
    for status, body in (200, b'{"data": 1}'), (200, gzip.compress(b'{"errors": ["down"]}')), (429, b""):
        connection.requests.feed(b"GET / HTTP/1.1\r\n\r\n")
        connection._hear(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%b" % (status, len(body), body))
    assert [done.code for done in made] == ["", "error-answer", "http-429"]
