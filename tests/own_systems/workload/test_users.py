"""Users speak HTTP as real clients do, and know success from failure: visits to one running site."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.requests.job import Requests, is_confirmed
from polyarch.own_systems.requests.visits import scripts_in
from polyarch.own_systems.system import OwnSystem

pytestmark = [pytest.mark.local, pytest.mark.slow]
LOGIN = "{ask: POST /login, capture: {token: 'json:token'}}"
NOTE = (
    "\"POST /notes/{unique} -H 'Authorization: {token}' => GET /notes/{unique} -H 'Authorization: {token}'\""
)


class Site:
    def __init__(self, folder, trial):
        self.folder, self.perform, self.users = folder, trial.perform, Scripted(trial)

    def visit(self, *steps):
        """The last request of a visit whose steps are written as in polyarch.yaml."""
        lines = "".join(f"    - {step}\n" for step in steps)
        (self.folder / "polyarch.yaml").write_text(f"setup: [{LOGIN}]\nvisits:\n  one:\n{lines}")
        (script,) = scripts_in(read_settings(self.folder / "compose.yaml", {}))[1]
        return self.perform(lambda x: self.users.visit(x, script.among(["web"])))[-1]

    def json(self, step):
        done = self.visit(step)
        assert done.outcome == "ok", done
        return json.loads(done.value["body"])

    def times(self, done):
        found = self.perform(lambda x: x.client.read_back(True))
        return found.get(f"{done.arguments[4]['unique']} {done.name}")


@pytest.fixture(scope="module")
def site(tmp_path_factory, namespaces):
    if not shutil.which("openssl"):
        pytest.skip("needs openssl")
    folder = tmp_path_factory.mktemp("site")
    shutil.copy(Path(__file__).with_name("web_site.py"), folder)
    command = (
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.example -keyout site.key -out site.pem"
    )
    subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    web = {
        "image": "python:3", "working_dir": "/app", "volumes": [".:/app"],
        "command": [sys.executable, "web_site.py"], "ports": ["8000", "8001", "8443"],
    }  # fmt: skip
    (folder / "compose.yaml").write_text(yaml.safe_dump({"services": {"web": web}}))
    (folder / "polyarch.yaml").write_text(f"setup: [{LOGIN}]")
    file = str(folder / "compose.yaml")
    trial = Trial(Question(architecture=OwnSystem(file=file), job=Requests(file=file), runtime="local"))
    try:
        trial.perform(lambda x: x.client.learn(False))
        yield Site(folder, trial)
    finally:
        trial.close()


def test_https_redirects_compression_uploads_and_streams(site):
    assert site.json("GET /") == ["GET", False, {}, ""]
    for target in "https://web/", "http://web:8001/", "/secure/localhost", "/secure/shop.example":
        assert site.json(f"POST {target} tea") == ["POST", True, {}, "tea"]
    assert site.json("POST /to?place=/thanks tea") == ["GET", False, {"hop": "1"}, ""]
    for place in "/door", "http://elsewhere.invalid/away":
        done = site.visit(f"GET /to?place={place}")
        assert (done.value["status"], is_confirmed(done)) == (303, False)
    assert site.visit("{ask: 'GET /to?place=/away', status: 303}").outcome == "ok"
    assert site.json("GET /seen/away") == 0

    (site.folder / "cat.png").write_bytes(b"\x89\xff\r\n")
    assert site.json("POST /upload -F title={7-7} -F photo=@cat.png") == ["7", "cat.png", "89ff0d0a"]
    assert site.json("GET /events") == {"n": 1}
    assert site.json("{ask: GET /events, expect: {json:n: 2}}") == {"n": 2}
    assert site.visit("GET /events/ended").code == "broken"
    assert [site.visit(line).value["body"] for line in ("WS /chat hi", "wss://web/chat hi")] == ["HI", "HI"]
    assert site.visit("WS /chat bye").code == "broken"


def test_only_a_read_is_repeated_when_its_reused_connection_is_lost(site):
    assert site.visit("GET /", "POST /hang-up").outcome == "info"
    assert site.visit("GET /raise").code == "http-500"
    assert site.json("GET /seen/hang-up") == 1
    assert site.visit("GET /", "GET /hang-up").outcome == "info"
    assert site.json("GET /seen/hang-up") == 3


def test_values_are_expected_at_once_or_eventually(site):
    order, look = "POST /orders/{unique}", "ask: 'GET /orders/{unique}'"
    early = site.visit(order, f"{{{look}, expect: {{json:status: shipped}}}}")
    assert (early.code, early.detail) == ("unexpected-value", "json:status is new, not shipped")
    for later in (
        "eventually: {json:status: shipped}",
        "expect: {json:status: shipped, json:name: {unique}}, within: 9s",
    ):
        assert site.visit(order, f"{{{look}, {later}}}").outcome == "ok"
    for said, times in ("eventually: {json:status: shipped}", 1), ("expect: {json:status: paid}", 0):
        assert site.times(site.visit(f"{{ask: '{order}', read_back: {{{look}, {said}}}}}")) == times


def test_a_login_that_expires_right_after_a_guess_is_renewed(site):
    guess = "GET", "/private", {"authorization": "{token}"}, "", {"kind": "GET /private", "user": "0"}
    site.visit("POST /expire/first")
    site.perform(lambda x: Requests(file=str(site.folder / "compose.yaml")).prepare(x.client))
    assert site.perform(lambda x: x.client.probe(*guess)).status == 200
    site.visit("POST /expire/another")
    site.perform(pause)
    assert site.perform(lambda x: x.client.ask(*guess)).status == 200
    site.perform(pause)


def test_an_expired_login_is_renewed_or_else_set_aside_and_errors_are_failures(site):
    site.perform(lambda x: x.client.learn(True))
    shared, own = site.visit(NOTE), site.visit("POST /expire/second", LOGIN, NOTE)
    assert is_confirmed(site.visit("POST /graphql"))
    site.perform(lambda x: x.client.learn(False))
    site.perform(pause)
    assert is_confirmed(site.visit("POST /expire/third", NOTE))
    site.visit("POST /expire/fourth")
    site.perform(pause)
    assert (site.times(shared), site.times(own)) == (1, 1)
    assert site.users.set_aside == []
    refused = site.visit("POST /expire/down", NOTE)
    assert (refused.code, site.users.set_aside) == ("login-expired", [refused])
    failed = site.visit("POST /graphql")
    assert (failed.outcome, failed.code, failed.detail) == ("info", "error-answer", "no store")


async def pause(x):
    await x.sleep(0.6)  # logins are not repeated at once
