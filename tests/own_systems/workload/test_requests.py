"""What users ask for: templates, and what they are taken from."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from polyarch.core.randomness import Random
from polyarch.own_systems.description.model import Note
from polyarch.own_systems.requests.formats.har_and_logs import arrivals
from polyarch.own_systems.requests.formats.sources import requests, template


def made(text: str, seed: int = 1, load: str = "a") -> str:
    """A request of a template, on one line."""
    request = template(text).concrete(Random(seed), load)
    return f"{request.method} {request.target} {request.body.decode()}".strip()


def test_placeholders_are_replaced_and_other_braces_survive() -> None:
    text = 'POST /o/{1-3}/{a,b}?q={word} {"id": {7-7}, "x": {"y": []}, "z": "{8-8}", "e": {}, "f": "{ }"}'
    path, body = made(text).removeprefix("POST /o/").split(" ", 1)
    number, choice = path.split("?q=")[0].split("/")
    assert 1 <= int(number) <= 3
    assert choice in "ab"
    assert json.loads(body) == {"id": 7, "x": {"y": []}, "z": "8", "e": {}, "f": "{ }"}


def test_a_range_gives_all_of_its_numbers() -> None:
    random, kind = Random(4), template("/{08-11}")
    assert {kind.concrete(random, "").target for _ in range(100)} == {"/08", "/09", "/10", "/11"}


def test_the_same_seed_gives_the_same_requests_but_unique_values_never_come_again() -> None:
    ordinary, unique = "/{1-1000000}/{uuid}/{email}/{date}", "/{unique}"
    assert made(ordinary) == made(ordinary, load="b") != made(ordinary, seed=2)
    assert made(unique) == made(unique)
    assert made(unique) != made(unique, load="b")
    kind = template('POST /{unique} {"id": {unique}}')
    random = Random(1)
    asked = [kind.concrete(random, load) for load in "ab" for _ in range(1000)]
    assert len({request.unique for request in asked}) == 2000
    assert all(request.target == f"/{request.unique}" for request in asked)
    assert json.loads(asked[0].body) == {"id": int(asked[0].unique)}


def test_headers_are_written_as_with_curl() -> None:
    found = template("""PUT /x -H 'A: 1' {"text": "-H 'no: header'"} -H "B: {2-2}" """)
    assert found.headers == {"a": "1", "b": "{2-2}", "content-type": "application/json"}
    assert found.body == """{"text": "-H 'no: header'"}"""
    assert found.concrete(Random(1), "").headers["b"] == "2"


@pytest.mark.parametrize(
    ("text", "complaint"),
    [("orders", "METHOD PATH"), ("get /x", "METHOD PATH"), ("GET /users/{id}", "unknown placeholder {id}"),
     ("GET / -H 'x'", "Name: value"), ("shop.json", "no such file")],
)  # fmt: skip
def test_what_is_no_request_is_refused(tmp_path: Path, text: str, complaint: str) -> None:
    with pytest.raises(ValueError) as error:
        requests(text, tmp_path)
    assert complaint in str(error.value)


def test_a_file_can_hold_templates_with_shares(tmp_path: Path) -> None:
    (tmp_path / "ask.txt").write_text("# users\n70% GET /a\n30% POST /b {}\n")
    assert [(t.method, t.target, t.weight) for t in requests("ask.txt", tmp_path)] == [
        ("GET", "/a", 0.7),
        ("POST", "/b", 0.3),
    ]


OPENAPI = """
openapi: 3.0.3
servers: [{url: "https://shop.example.com/{v}", variables: {v: {default: v1}}}]
paths:
  /products/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: integer, maximum: 50}}]
    get:
      parameters:
        - {name: size, in: query, required: true, schema: {enum: [s, m]}}
        - {name: page, in: query, schema: {type: integer}}
    delete: {}
  /orders:
    post:
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/Order'}}}}
  /files:
    post: {requestBody: {content: {multipart/form-data: {schema: {type: object}}}}}
components:
  schemas:
    Order:
      type: object
      required: [product, lines, mail, when]
      properties:
        product: {type: integer}
        mail: {type: string, format: email}
        lines: {type: array, items: {$ref: '#/components/schemas/Line'}}
        when: {type: string, example: now}
        note: {type: string}
    Line: {type: object, required: [count, parent], properties: {count: {type: number, minimum: 2},
           parent: {nullable: true, allOf: [{$ref: '#/components/schemas/Line'}]}}}
"""


def test_an_openapi_document_gives_a_request_for_each_operation(tmp_path: Path) -> None:
    (tmp_path / "api.yaml").write_text(OPENAPI)
    notes: list[Note] = []
    product, order = requests("api.yaml", tmp_path, notes)
    assert product.target == "/v1/products/{1-50}?size={s,m}"
    assert order.body.startswith('{"product":{1-100},"lines":[{"count":{2-100},"parent":{')
    body = json.loads(order.concrete(Random(1), "x").body)
    assert body["when"] == "now"
    assert "note" not in body
    assert "@example.com" in body["mail"]
    assert ["delete" in note.text or "multipart" in note.text for note in notes] == [True, True]


def test_swagger_2_is_read_too(tmp_path: Path) -> None:
    document = {
        "swagger": "2.0",
        "basePath": "/api",
        "definitions": {"User": {"properties": {"name": {"type": "string", "example": "Ada"}}}},
        "paths": {
            "/users/{user_id}": {
                "get": {"parameters": [{"name": "user_id", "in": "path", "type": "integer"}]}
            },
            "/users": {
                "post": {
                    "parameters": [{"name": "b", "in": "body", "schema": {"$ref": "#/definitions/User"}}]
                }
            },
        },
    }
    (tmp_path / "api.json").write_text(json.dumps(document, indent=1))
    assert [str(t) for t in requests("api.json", tmp_path)] == [
        "GET /api/users/{1-100}",
        """POST /api/users {"name":"Ada"} -H 'content-type: application/json'""",
    ]


def test_a_browsers_recording_gives_the_systems_own_requests(tmp_path: Path) -> None:
    def entry(url: str, method: str = "GET", text: str = "") -> dict[str, object]:
        headers = [
            {"name": "Cookie", "value": "a"},
            {"name": "X-Shop", "value": "1"},
            {"name": "Host", "value": "h"},
        ]
        return {"request": {"method": method, "url": url, "headers": headers, "postData": {"text": text}}}

    entries = [
        entry("http://localhost:8000/?a={1-2}"),
        entry("https://fonts.example.com/x"),
        entry("http://localhost:8000/o", "POST", '{"q":"{a,b}"}'),
        entry("http://localhost:8000/?a={1-2}"),
    ]
    (tmp_path / "visit.har").write_text(json.dumps({"log": {"entries": entries}}))
    notes: list[Note] = []
    page, order = requests("visit.har", tmp_path, notes)
    assert page.concrete(Random(1), "").target == "/?a={1-2}"
    assert order.concrete(Random(1), "").body == b'{"q":"{a,b}"}'
    assert order.headers == {"x-shop": "1"}
    assert (page.weight, order.weight) == (2 / 3, 1 / 3)
    assert "fonts.example.com" in notes[0].text


LOG = """\
1.1.1.1 - - [10/Oct/2026:13:55:36 +0000] "GET /products/7 HTTP/1.1" 200 23 "-" "curl"
1.1.1.1 - - [10/Oct/2026:13:55:36 +0000] "GET /products/12?page=2 HTTP/1.1" 200 23 "-" "curl"
1.1.1.1 - - [10/Oct/2026:13:55:38 +0000] "POST /orders HTTP/1.1" 201 2 "-" "curl"
1.1.1.1 - - [10/Oct/2026:13:55:38 +0000] "GET /products/9 HTTP/2.0" 200 23
1.1.1.1 - - [10/Oct/2026:13:55:39 +0000] "GET /wp-login.php HTTP/1.1" 404 23
nonsense
"""


def test_an_access_log_gives_shapes_with_their_share(tmp_path: Path) -> None:
    (tmp_path / "access.log").write_text(LOG)
    notes: list[Note] = []
    found = requests("access.log", tmp_path, notes)
    assert [(t.target, round(t.weight, 2)) for t in found] == [
        ("/products/{7,9}", 0.67),
        ("/products/12?page=2", 0.33),
    ]
    assert [note.text.split()[0] for note in notes] == ["1", "1", "1"]
    assert "does not tell the body" in notes[0].text


def test_an_access_log_can_be_replayed_with_its_times(tmp_path: Path) -> None:
    (tmp_path / "access.log").write_text(LOG)
    assert [(seconds, request.target) for seconds, request in arrivals(tmp_path / "access.log")] == [
        (0.0, "/products/7"),
        (0.5, "/products/12?page=2"),
        (2.0, "/products/9"),
        (3.0, "/wp-login.php"),
    ]


@pytest.mark.parametrize(
    "line",
    [
        '{"ts":1791640536.25,"request":{"method":"GET","uri":"/a/1"},"status":200}',  # Caddy
        '{"StartUTC":"2026-10-10T13:55:36.25Z","RequestMethod":"GET","RequestPath":"/a/1"}',  # Traefik
        '{"time_iso8601":"2026-10-10T13:55:36.25+00:00","request":"GET /a/1 HTTP/1.1"}',  # nginx
    ],
)
def test_logs_in_json_are_read(tmp_path: Path, line: str) -> None:
    (tmp_path / "access.json").write_text(f"{line}\n{line.replace('36.25', '37.5')}\n")
    assert [t.target for t in requests("access.json", tmp_path)] == ["/a/1"]
    assert [seconds for seconds, _ in arrivals(tmp_path / "access.json")] == [0.0, 1.25]
