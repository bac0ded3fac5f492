"""What a diagnosis makes of requests: explored writes, rate limits, and systems that fail by themselves."""

import contextlib
import dataclasses
import sys

import pytest
import yaml

import polyarch as pa
from polyarch.diagnosis.outages.caveats import Caveats
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.runner.control import ControlRun
from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem

pytestmark = [pytest.mark.local, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]

SERVER = """
import json, os, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        status, value, *headers = answer(f"{self.command} {self.path}", body, self.headers)
        self.send_response(status)
        for header in ("content-type", "text/html"), *headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write((value if isinstance(value, str) else json.dumps(value)).encode())
    do_POST = do_GET

ThreadingHTTPServer(("127.0.0.1", 7000), Handler).serve_forever()
"""


def system(folder, **programs):
    for name, code in programs.items():
        (folder / f"{name}.py").write_text(code)
    (folder / "Procfile").write_text("".join(f"{name}: {sys.executable} {name}.py\n" for name in programs))
    return str(folder / "Procfile")


def started(file, ask=""):
    question = Question(architecture=OwnSystem(file=file), job=Requests(file=file, ask=ask), runtime="local")
    return contextlib.closing(Trial(question))


FORGETFUL = """
notes = []

def takes(*names):
    return {"post": {"requestBody": {"content": {"application/json": {"schema": {"required": names}}}}}}

def answer(request, body, headers):
    if request == "GET /openapi.json":
        account = takes("email", "password")
        paths = {"/signup": account, "/login": account, "/notes": takes("text"), "/notes/{id}": {"get": {}}}
        return 200, {"paths": paths}
    if request in ("POST /signup", "POST /login"):
        return 200, {"access_token": "opaque"}
    if headers["authorization"] != "Bearer opaque":
        return 401, "who?"
    if request == "POST /notes":
        notes.append(body)
        return 201, {"id": len(notes)}
    known = {f"GET /notes/{at}": note for at, note in enumerate(notes, 1)}
    return (200, known[request]) if request in known else (404, "")
"""


def test_an_explored_write_behind_a_login_shows_a_loss_and_fails_the_run(tmp_path):
    found = pa.run(system(tmp_path, web=FORGETFUL + SERVER), fault_kinds="crash")
    assert "POST /notes" in [one.request for one in found.proof.asked]
    assert (found.findings[0].kind, found.exit_code) == ("lost", 1)


FORMS = """
F = "<form method=post action=/%s><input type=hidden name=csrf value=0123456789abcdef><input name=t></form>"
posts = {"fatal": [], "all": [], "latest": [], "reset": []}

def answer(request, body, headers):
    method, name = request.split(" /")
    if name in ("signup", "login") and method == "POST":  # the cookie is set only once
        return (200, "") if headers["cookie"] else (200, "", ("set-cookie", "id=1"))
    if not headers["cookie"]:
        return 200, (F % "signup" + F % "login").replace("name=t", "name=t type=password")
    if name not in posts:
        return (404, "") if name else (200, "".join(F % name for name in posts))
    if method == "GET":
        return 200, posts[name][-20 * (name == "latest"):]
    if name == "fatal":
        os._exit(1)
    posts[name].append(body)
    return (303, "", ("location", "/")) if "abcdef" in body else (403, "")
"""


def test_an_explored_form_that_ends_the_server_is_left_out(tmp_path):
    found = pa.break_(system(tmp_path, web=FORMS + SERVER), time_limit=0.1)
    saved = yaml.safe_load((tmp_path / ".polyarch/explored.yaml").read_text())
    steps = str(saved["journey"])
    assert ("POST /all" in steps, "POST /latest" in steps, "POST /fatal" in steps) == (True, True, False)
    assert saved["untested"] == ["POST /fatal"]
    assert found.reached.missed["POST /fatal"] == "it got no answer"


LIMITED = """
seen = []

def answer(request, *_):
    if request == "POST /use-up":
        seen.extend([float("inf")] * 9)
    if sum(at > time.time() - 1 for at in seen) >= 8:
        return 429, "", ("retry-after", 900 if seen[-1] > time.time() else 1)
    seen.append(time.time())
    return 200, "tea"
"""


def test_users_slow_down_for_a_rate_limit_or_else_there_is_no_verdict(tmp_path):
    with started(system(tmp_path, web=LIMITED + SERVER), "GET /") as trial:
        control = ControlRun(trial, users := Scripted(trial))
        assert control.run().proof({}, ()).asked[0].statuses.keys() == {"200"}
        assert (users.rate <= 8, control.usual.unsteady) == (True, "")
        caveats = Caveats(control)
        trial.perform(lambda x: users.visit(x, *control.subject.job.scripts_for(["POST /use-up"])))
        caveats.after("web", "crash")
    assert caveats.spoilt == {("web", "crash"): "a rate limit refused requests (429)"}


def test_a_service_that_ends_after_opening_its_port_is_named_and_no_part_is_blamed(tmp_path):
    mailer = """
import os, socket, time
port = socket.create_server(("127.0.0.1", 7001))
while not os.path.exists("asked"):
    time.sleep(0.05)
import mail_templates
"""
    web = "def answer(*_): return 200, open('asked', 'w').name" + SERVER
    found = pa.run(system(tmp_path, web=web, mailer=mailer), ask="GET /", quick=True)
    assert (found.findings, found.exit_code) == ((), 3)
    assert found.undecided[0].startswith("mailer ended without any fault (ModuleNotFoundError")


def test_a_server_of_another_protocol_gets_a_hint(tmp_path):
    greeter = """
import socket
port = socket.create_server(("127.0.0.1", 7000))
while True:
    with port.accept()[0] as guest:
        guest.recv(9999) and guest.send(b"hello")
"""
    with started(system(tmp_path, web=greeter)) as trial:
        users = Scripted(trial)
        (done,) = trial.perform(lambda x: users.visit(x, users.scripts[0]))
    assert "--ask 'tcp: …'" in done.detail


def test_headers_and_cookies_are_utf_8_under_load(tmp_path):
    web = """
def answer(request, body, headers):
    spelt = "José €".encode().decode("latin-1")
    if request == "GET /login":
        return 200, "in", ("set-cookie", f"name={spelt}")
    is_right = (headers["x-name"], headers["x-city"], headers["cookie"]) == (spelt, "KÃ¶ln", f"name={spelt}")
    return 200 if is_right else 500, "tea"
"""
    file = system(tmp_path, web=web + SERVER)
    (tmp_path / "polyarch.yaml").write_text("setup: [GET /login]")
    with started(file, "GET /tea -H 'x-name: José €' -H 'x-city: Köln'") as trial:
        trial.load(load_of(dataclasses.replace(trial.question, rate=20, duration=0.5)))
        outcomes = [done.outcome for done in trial.history()]
    assert len(outcomes) > 5
    assert set(outcomes) == {"ok"}
