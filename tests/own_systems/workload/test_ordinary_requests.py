"""Requests as people have them (curl, Postman, HAR, OpenAPI, source code), and the shapes of answers."""

import asyncio
import gzip
import json
from types import SimpleNamespace

import pytest

from polyarch.core import Request, Response
from polyarch.core.redaction import redacted
from polyarch.diagnosis.lab.load.guessing import way_out
from polyarch.diagnosis.outages.traffic import _Connection
from polyarch.own_systems.description import Description, Project, Service, Volume
from polyarch.own_systems.workload.formats.sources import requests, template
from polyarch.own_systems.workload.guessing.discovery import Discovery
from polyarch.own_systems.workload.guessing.draft import draft
from polyarch.own_systems.workload.guessing.proxies import mounts_of, through
from polyarch.own_systems.workload.guessing.routes import guessed_writes
from polyarch.own_systems.workload.job import Requests
from polyarch.own_systems.workload.sending.connections import Door
from polyarch.own_systems.workload.shapes import Shapes, shape_of
from polyarch.own_systems.workload.statuses import Statuses
from polyarch.own_systems.workload.visits import label, scripts_of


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
    ("what", "text", "outer"),
    [
        (
            "nginx",
            "upstream all { server api:80; } location /shop/ { proxy_pass http://all/v1/; }",
            "/shop/cups",
        ),
        ("nginx", "location /a { rewrite ^/a/(.*)$ /$1 break; proxy_pass http://api; }", "/a/v1/cups"),
        ("nginx", "# location / { proxy_pass http://api; }\nlocation /v2 { proxy_pass http://api; }", ""),
        ("Caddy", ":80 { handle_path /a/* { reverse_proxy api:80 } }", "/a/v1/cups"),
        ("Traefik", "", "/t/v1/cups"),
    ],
)
def test_the_prefixes_of_a_proxy_are_followed(what, text, outer):
    labels = {"traefik.a.rule": "PathPrefix(`/t`)", "traefik.b.stripprefix.prefixes": "/t"}
    proxy = Service(
        name="proxy",
        command=(),
        folder="",
        what=what,
        volumes=(Volume(source="", target="/c", content=text),),
    )
    api = Service(name="api", command=(), folder="", container={"labels": labels})
    mounts = mounts_of(proxy, Description(name="", file="", root="", services=(proxy, api)))
    assert through(mounts, "api", "/v1/cups") == outer


def test_a_draft_has_writes_with_bodies_and_read_backs(project):
    project.file("app.py", """
class Cup(BaseModel):
    name: str
    sizes: list[int]
@app.post("/cups")
def add(cup: Cup): ...
@app.get("/cups/<cup_id>")
def read(cup_id: str): ...
@app.route("/votes", methods=["POST"])
def vote(): return int(request.form["stars"])
@app.post("/cups/delete")
def remove(): ...
""")  # fmt: skip
    text = draft(project.read("web: sh app.py", "Procfile"))
    before, _, writes = text.partition("# visits:")
    project.file("polyarch.yaml", before + "visits:" + writes.partition("\n\n")[0].replace("# ", ""))
    job = Requests(file=str(project.folder / "Procfile"))
    assert job.kinds == [
        "GET /cups/{1-100}",
        'POST /cups {"name": "{unique}", "sizes": [1]}',
        "POST /votes stars=1",
    ]
    assert job.scripts[1].steps[0].read_back.target == "/cups/{id}"


def test_resources_have_writes_and_complaints_name_their_fields(project):
    project.file("app.py", """
class Cups:
    def post(self): return request.json["name"]
api.add_resource(Cups, "/cups")
router.register("mugs", MugViewSet)
""")  # fmt: skip
    cups, mugs = guessed_writes(project.read("web: sh app.py", "Procfile"))
    mugs = mugs.repaired('{"price":["This field is required."]}').repaired("Title can not be empty!")
    assert label(cups.template()) == 'POST /cups {"name": "{unique}"}'
    assert label(mugs.template()) == 'POST /mugs/ {"price": 1, "title": "{unique}"}'


def test_the_body_of_a_write_is_found_in_its_controller(project):
    project.file("app.js", "app.use('/api', guard, require('./routes'))")
    project.file(
        "routes.js", "const cups = require('./cups')\nrouter.route('/cups').get(cups.all).post(cups.add)"
    )
    project.file(
        "cups.js", "exports.add = (req) => { const {name, price} = req.body }\nexports.b = req.body.x"
    )
    (write,) = guessed_writes(project.read("web: node app.js", "Procfile"))
    assert label(write.template()) == 'POST /api/cups {"name": "{unique}", "price": 1}'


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
def test_writes_are_guessed_only_if_nothing_outside_can_be_reached(mode, more, is_closed):
    description = Description(name="", file="", root="", services=(), **more)
    assert (not way_out(SimpleNamespace(description=description, mode=mode))) == is_closed


def test_a_guessed_write_follows_the_creation_of_what_it_names(project):
    project.file("app.py", """
@app.post("/checkout/<order_id>")
def pay(order_id): ...
@app.post("/orders")
def order(): return request.json["customerId"]
@app.post("/customers")
def join(): ...
""")  # fmt: skip

    async def send(operation):
        return Response(201, b'{"id": 7}') if operation.arguments[0] == "POST" else Response(404)

    found = Discovery(project.read("web: sh app.py", "Procfile"), send, asyncio.sleep)
    asyncio.run(found.run("web", writes=True, logs_in=True))
    assert [[label(step.request) for step in visit.steps] for visit in found.writes] == [
        ["POST /customers {}", 'POST /orders {"customerId": {customer_id}}', "POST /checkout/{order_id} {}"]
    ]


def test_the_answers_to_the_users_own_tool_are_judged_alike():
    made = []
    connection = _Connection(
        SimpleNamespace(now=0.0, waiting=set(), note=made.append, statuses=Statuses(), shapes=Shapes())
    )
    for status, body in (200, b'{"data": 1}'), (200, gzip.compress(b'{"errors": ["down"]}')), (429, b""):
        connection.requests.feed(b"GET / HTTP/1.1\r\n\r\n")
        connection._hear(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%b" % (status, len(body), body))
    assert [done.code for done in made] == ["", "error-answer", "http-429"]
