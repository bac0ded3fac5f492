"""OpenAPI documents give requests that satisfy them; recordings and logs give what they recorded."""

from __future__ import annotations

import base64
import gzip
import json
from pathlib import Path

import jsonschema
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from polyarch.core.log_lines import logged
from polyarch.core.randomness import Random
from polyarch.own_systems.requests.formats.openapi import from_openapi
from polyarch.own_systems.requests.formats.sources import requests
from polyarch.own_systems.requests.sending.sessions import Session

SPANS = st.tuples(st.integers(-200, 200), st.integers(0, 150))
LENGTHS = st.tuples(st.integers(0, 40), st.integers(0, 20))
PATTERNS = [
    r"^[A-Z]{2}-\d{3,5}$",
    r"^(red|green)_\w+$",
    r"^\+?[1-9]\d{1,14}$",
    r"[^a-z]+\.txt",
    r"^[a-f0-9]{24}$",
]
LEAVES = st.one_of(
    SPANS.map(lambda s: {"type": "integer", "minimum": s[0], "maximum": sum(s)}),
    SPANS.map(lambda s: {"type": "integer", "exclusiveMinimum": s[0], "multipleOf": s[1] + 1}),
    SPANS.map(lambda s: {"exclusiveMinimum": s[0] / 8, "exclusiveMaximum": (sum(s) + 1) / 8}),
    SPANS.map(lambda s: {"allOf": [{"type": "number", "maximum": sum(s)}, {"minimum": s[0]}]}),
    LENGTHS.map(lambda s: {"type": "string", "minLength": s[0], "maxLength": sum(s)}),
    st.integers(0, 30).map(lambda n: {"pattern": "^[a-z]+[0-9]*$", "minLength": n, "maxLength": n + 1}),
    st.sampled_from(PATTERNS).map(lambda pattern: {"type": "string", "pattern": pattern}),
    st.sampled_from(["email", "uuid", "date", "ipv4"]).map(lambda name: {"type": "string", "format": name}),
    st.lists(st.sampled_from(["a", "b c", "{1-5}", "NO", 1, None]), min_size=1).map(lambda e: {"enum": e}),
    st.sampled_from([{"type": "boolean"}, {"type": ["null", "string"]}, {"const": "{a,b}"}, {}]),
    st.integers(2, 5).flatmap(lambda n: st.sampled_from(["integer", "string"]).map(
        lambda kind: {"type": "array", "items": {"type": kind}, "minItems": n, "uniqueItems": True})),
)  # fmt: skip


def combined(inner):
    def objects(names):
        fields = st.dictionaries(st.sampled_from(names), inner, max_size=3)
        return st.builds(
            lambda p, n: {"type": "object", "properties": p, "required": list(p)[:n]},
            fields,
            st.integers(0, 3),
        )

    return st.one_of(
        objects(["id", "email", "code", "name"]),
        st.builds(lambda a, b: {"allOf": [a], **b}, objects(["a", "b"]), objects(["c", "userId"])),
        st.builds(
            lambda s, n: {"type": "array", "items": s, "minItems": n, "maxItems": n}, inner, st.integers(0, 2)
        ),
        st.lists(inner, min_size=1, max_size=2).map(lambda options: {"anyOf": options}),
    )


def posting(schema, **schemas):
    body = {"content": {"application/json": {"schema": schema}}}
    return {"paths": {"/a": {"post": {"requestBody": body}}}, "components": {"schemas": schemas}}


def ref(name):
    return {"$ref": f"#/components/schemas/{name}"}


@settings(max_examples=150, derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))
@given(st.recursive(LEAVES, combined, max_leaves=6))
def test_every_body_satisfies_its_schema(schema) -> None:
    notes = []
    made = from_openapi(posting(schema), notes)
    assert not notes
    validator = jsonschema.Draft202012Validator(schema, format_checker=jsonschema.FormatChecker())
    for seed in range(3):
        validator.validate(json.loads(made[0].concrete(Random(seed), "load").body))


def test_recursive_schemas_give_a_request_or_a_note() -> None:
    pet = {"oneOf": [ref("Cat")], "discriminator": {"propertyName": "kind"}}
    cat = {"allOf": [ref("Pet"), {"required": ["id"], "properties": {"id": {"readOnly": True}}}]}
    assert from_openapi(posting(ref("Pet"), Pet=pet, Cat=cat), [])[0].body == '{"kind":"Cat"}'
    names, notes = [f"p{number}" for number in range(40)], []
    wide = {"required": names, "properties": dict.fromkeys(names, ref("A"))}
    assert from_openapi(posting(ref("A"), A=wide), notes) == []
    assert "POST /a is left out" in notes[0].text


def test_openapi_is_yaml_1_2_and_spans_files(tmp_path: Path) -> None:
    (tmp_path / "parts").mkdir()
    (tmp_path / "parts/all.yaml").write_text(
        "At: {name: at, in: query, required: true, schema: {$ref: 'time.yaml'}}\n"
        "Tags: {name: t, in: query, required: true, explode: false, schema: {$ref: '#/List'}}\n"
        "List: {example: [a b, 010, 1:30]}\n"
    )
    (tmp_path / "parts/time.yaml").write_text("example: 2025-03-04T10:00:00Z")
    (tmp_path / "api.yaml").write_text("""
paths:
  /prices/{country}:
    get:
      parameters:
        - {name: country, in: path, schema: {enum: [NO]}}
        - $ref: parts/all.yaml#/At
        - $ref: parts/all.yaml#/Tags
        - {name: X-Name, in: header, required: true, example: a b}
""")
    assert list(map(str, requests("api.yaml", tmp_path))) == [
        "GET /prices/NO?at=2025-03-04T10%3A00%3A00Z&t=a%20b,10,1%3A30 -H 'x-name: a b'"
    ]


def test_a_recording_gives_decoded_bodies_and_counts_the_rest(tmp_path: Path) -> None:
    def entry(url, body=b""):
        posted = {
            "mimeType": "application/json",
            "encoding": "base64",
            "text": base64.b64encode(body).decode(),
        }
        headers = [{"name": "Idempotency-Key", "value": "1"}, {"name": ":path", "value": "/"}]
        return {"request": {"method": "POST", "url": url, "postData": posted, "headers": headers}}

    entries = [
        entry("data:,x"),
        entry("http://a/é", b'{"a":1}'),
        entry("http://a/", b"\xff"),
        entry("ws://a/"),
    ]
    (tmp_path / "a.har").write_text(json.dumps({"log": {"entries": entries}}), "utf-16")
    notes = []
    (made,) = requests("a.har", tmp_path, notes)
    assert (made.target, made.body) == ("/%C3%A9", '{"a":1}')
    assert made.headers == {"idempotency-key": "1", "content-type": "application/json"}
    assert sum(int(note.text.split()[0]) for note in notes) == 3


def test_a_log_gives_only_requests_that_it_holds(tmp_path: Path, capsys) -> None:
    targets = {"/news/2025/03/a", "/news/2024/12/a", "/day/08", "/day/09", "/day/10", "/u/007", "/u/5000"}
    lines = [
        f'h - - [04/Mar/2025:10:00:00 +0000] "GET {target} HTTP/1.1" 200 5' for target in sorted(targets)
    ]
    lines.append(
        'h2 2025-03-04T10:00:01.1Z app/a 1:1 2:2 0.1 0.1 0.0 200 200 1 9 "GET https://a:443/alb HTTP/2.0"'
    )
    (tmp_path / "access.log.gz").write_bytes(gzip.compress("\r\n".join([*lines, "noise"]).encode()))
    made = requests("access.log.gz", tmp_path) + requests("access.log.gz", tmp_path)
    assert {one.concrete(Random(seed), "").target for one in made for seed in range(30)} == {*targets, "/alb"}
    assert capsys.readouterr().err.count("access.log.gz: 1 lines are left out") == 1


def test_the_escapes_of_a_log_stand_for_the_bytes_that_were_sent(tmp_path: Path) -> None:
    (tmp_path / "a.log").write_text(
        r'h - - [04/Mar/2025:10:00:00 +0000] "GET /a\"b?q=\xC3\xA9 HTTP/1.1" 200 5'
    )
    (made,) = requests("a.log", tmp_path)
    assert made.concrete(Random(0), "").target == "/a%22b?q=%C3%A9"


@pytest.mark.parametrize(
    ("name", "text", "complaint"),
    [
        ("a.json", '{\n"openapi": "3",\n"paths": {"/a": 1 2}\n}', "a.json:3: this is not JSON"),
        ("a.json", '{"a":' + "[" * 10_000, "the limit for an OpenAPI file"),
        ("a.yaml", "paths:\n  /a: [\n b: c: d", "a.yaml:3: this is not YAML"),
        ("a.log", "2025-03-04 10:00:00 GET 200", "a.log:1: this is neither .* Common Log Format"),
        ("a.txt", "GET /a\nGET /{id}\n", "a.txt:2: .* unknown placeholder"),
        ("a.har", '{"log": {"entries": [{}]}}', "entry 1 "),
    ],
    ids=range(6),
)
def test_a_mistake_is_named_with_its_place(tmp_path: Path, name: str, text: str, complaint: str) -> None:
    (tmp_path / name).write_text(text)
    with pytest.raises(ValueError, match=complaint):
        requests(name, tmp_path)


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("line", ["GET /%s", '::1 - - [10/Oct/2024:13:55:36 +0000] "GET /%s HTTP/1.1" 200 1'])
def test_lines_may_end_in_any_way(tmp_path, line, end):
    (tmp_path / "asked").write_bytes(f"{line % 'a'}{end}{line % 'b'}{end}".encode())
    assert [(one.target, one.body) for one in requests("asked", tmp_path)] == [("/a", ""), ("/b", "")]


def test_an_invalid_operation_does_not_cost_the_others():
    def taking(place, name, **schema):
        return {"get": {"parameters": [{"name": name, "in": place, "required": True, "schema": schema}]}}

    paths = {
        "/a": taking("query", "n", type="integer", minimum="n/a"),
        "/b": taking("header", "my id"),
        "/c": {"get": {}},
    }
    (made,) = from_openapi({"paths": paths}, notes := [])
    assert made.target == "/c"
    assert [note.text for note in notes] == [
        "GET /a is left out: its schema has 'n/a' in place of a number",
        "GET /b is left out: HTTP does not allow the name of one of its headers",
    ]


def test_recorded_requests_can_be_sent_or_are_counted(tmp_path):
    def entry(name, value, **more):
        return {
            "request": {
                "method": "GET",
                "url": "http://shop/",
                "headers": [{"name": name, "value": value}],
                **more,
            }
        }

    entries = [entry("a;b", "1"), entry("X-Cost", "€", queryString=[{"name": "q", "value": "a b"}])]
    (tmp_path / "a.har").write_text(json.dumps({"log": {"entries": entries}}))
    (made,) = requests("a.har", tmp_path, notes := [])
    assert [note.text[:23] for note in notes] == ["1 requests are left out"]
    sent = Session().request(made.method, made.target, made.headers, made.body)
    assert (sent.target, sent.headers["x-cost"]) == ("/?q=a+b", "€")
    with pytest.raises(ValueError, match="a header is written"):
        requests("GET / -H 'my id: 1'", tmp_path)


def test_the_time_in_the_log_of_a_python_server_is_read():
    entry = logged('127.0.0.1 - - [02/Jan/1970 00:00:05] "GET / HTTP/1.1" 200 -')
    assert entry.seconds == 86_405
