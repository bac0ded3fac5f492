"""Commands that explore: what they save, what they say, and what they keep the explorer from."""

import asyncio
import base64
import shutil
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from msgspec.structs import replace

import polyarch as pa
from polyarch.api.exploring import Exploring
from polyarch.api.showing import Showing
from polyarch.core import Response
from polyarch.diagnosis.copy.recording.exploring import explore_the_copy
from polyarch.diagnosis.findings.baseline import weaker_than
from polyarch.experiment.errors import BadUse
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.journeys.exploring.values import PASSWORD
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem
from polyarch.report.own_system.reach import reach_sentences, unreached_sentences


def project(folder, settings=""):
    shutil.copy(Path(__file__).with_name("reading_club.py"), folder)
    web = {
        "image": "python:3", "working_dir": "/app", "volumes": [".:/app", "data:/data"],
        "command": [sys.executable, "reading_club.py"], "ports": ["8000:8000"],
    }  # fmt: skip
    (folder / "compose.yaml").write_text(yaml.safe_dump({"services": {"web": web}, "volumes": {"data": {}}}))
    (folder / "polyarch.yaml").write_text(settings)
    return str(folder / "compose.yaml")


def question(file, **values):
    return Question(architecture=OwnSystem(file=file, **values), job=Requests(file=file), runtime="local")


@pytest.mark.slow
@pytest.mark.local
@pytest.mark.usefixtures("namespaces")
def test_the_saved_journey_replays_elsewhere_and_the_answer_says_what_it_reached(tmp_path):
    file, shown = project(tmp_path), tmp_path / ".polyarch/polyarch.yaml"
    shown.parent.mkdir()
    shown.write_text("an earlier recording")
    found = pa.break_(file, on="local", fault_kinds="race", time_limit=0.1)
    assert shown.read_text() == "an earlier recording"
    assert {table for table, writes in found.reached.tables.items() if not writes} == {"fines"}
    assert f"of 5 tables. Not reached: {next(iter(found.reached.missed))}" in reach_sentences(found)[0]
    assert ", as well as fines." in reach_sentences(found)[0]
    assert "Not reached: /books/*/like (only a script sends it)." in unreached_sentences(found)

    shutil.move(tmp_path / ".polyarch/explored.yaml", tmp_path / "polyarch.yaml")
    shutil.rmtree(tmp_path / ".polyarch")
    again = pa.break_(file, on="local", time_limit=0.1)
    assert (again.reached.writes, again.dropped, again.reached.requests) == (found.reached.writes, {}, 0)
    assert again.reached.missed.keys() == found.reached.missed.keys()
    assert not [gap for gap in again.calls.gaps if "of the journey" in gap.reason]

    fewer = replace(again, reached=replace(again.reached, tables=again.reached.tables | {"loans": ()}))
    assert "the baseline's journey changed loans, and this one does not" in weaker_than(fewer, found)
    assert not [reason for reason in weaker_than(again, found) if "journey changed" in reason]


@pytest.mark.slow
@pytest.mark.local
@pytest.mark.usefixtures("namespaces")
def test_it_goes_on_in_the_session_of_a_journey(tmp_path):
    login = "username=ada&password=sunflower"
    journey = [
        f"POST /signup {login}&email=ada@example.com",
        {"ask": "GET /.polyarch/mail/ada@example.com", "capture": {"token": r"regex:confirm/(\w+)"}},
        "GET /confirm/{token}",
        f"POST /login {login}",
    ]
    found = pa.break_(
        project(tmp_path, yaml.safe_dump({"journey": journey})), explore=True, on="local", time_limit=0.1
    )
    saved = (tmp_path / ".polyarch/explored.yaml").read_text()
    steps = yaml.safe_load(saved)["journey"]
    first_book = next(step for step in steps if step["ask"].startswith("POST /books/new"))
    assert (steps[0]["user"], "username=ada" in steps[0]["ask"]) == (first_book["user"], True)
    assert found.reached.writes[0] == "POST /signup"
    assert found.reached.tables["loans"]
    assert "sunflower" not in saved


@pytest.mark.slow
@pytest.mark.local
@pytest.mark.usefixtures("namespaces")
def test_a_refused_login_is_the_reason_why_later_steps_fail(tmp_path):
    journey = [
        "POST /login username=ada&password=outdated",
        {"ask": "GET /books/new", "capture": {"year": "regex:name=(published)"}},
        {"ask": "POST /books/new title=Herons&published=1999", "writes": True},
    ]
    found = pa.break_(project(tmp_path, yaml.safe_dump({"journey": journey})), on="local")
    reason = "the login in step 1 of the journey was refused; check its user and its password"
    assert (found.exit_code, found.dropped["GET /books/new"]) == (3, reason)
    assert [gap for gap in found.calls.gaps if gap.request == "POST /books/new" and reason in gap.reason]


def test_steps_name_the_users_own_variable_for_a_password(tmp_path, monkeypatch):
    monkeypatch.setenv("STAFF_PASSWORD", "sunflower")
    exploring = Exploring(question(project(tmp_path, 'login: {user: ada, password: "{env:STAFF_PASSWORD}"}')))
    headers = {"content-type": "application/x-www-form-urlencoded"}
    exploring.exploration.steps = [
        Exchange("POST", "/login", headers, b"user=ada&password=sunflower", Response(200))
    ]
    assert exploring.keep()[0]["ask"] == "POST /login user=ada&password={env:STAFF_PASSWORD}"
    assert not (tmp_path / ".polyarch/secrets.env").exists()


def test_outside_hosts_stay_sealed_with_resend(tmp_path):
    asked = question(project(tmp_path, "outside: [api.example.com:443]"), resend=True)
    assert not asked.architecture.description.sealed
    assert Exploring(asked).question.architecture.description.sealed


@pytest.mark.parametrize(("mode", "shared"), [("", {}), ("namespaces", {"db": "it is forwarded"})])
def test_nothing_is_sent_where_real_data_may_be(tmp_path, mode, shared):
    sandbox = SimpleNamespace(description=OwnSystem(file=project(tmp_path)).description, mode=mode)
    observer = SimpleNamespace(changes=SimpleNamespace(shared=shared))
    recorder = SimpleNamespace(subject=SimpleNamespace(sandbox=sandbox), observer=observer, client=None)
    found = asyncio.run(explore_the_copy(recorder, [], {}))
    assert (found.requests, found.obstacle.startswith("nothing was explored")) == (0, True)


def test_a_journey_that_ends_at_the_login_is_not_offered(tmp_path):
    exploring = Exploring(question(project(tmp_path)))
    exploring.exploration.steps.append(Exchange("POST", "/newsletter", {}, b"", Response(200)))
    assert exploring.is_worth_keeping
    exploring.exploration.obstacle = "the explorer could not log in"
    assert not exploring.is_worth_keeping


@pytest.mark.parametrize("login", ["ada", "{user: ada}", "[{user: ada, password: [1]}]"])
def test_a_malformed_login_names_its_line(tmp_path, login):
    with pytest.raises(BadUse, match=r"polyarch\.yaml:2: login takes a user and a password"):
        Exploring(question(project(tmp_path, f"front: web\nlogin: {login}")))


def test_a_journey_needs_no_variable_for_the_explorers_own_account(tmp_path):
    exploring, login = (
        Exploring(question(project(tmp_path))),
        base64.b64encode(f"heronrabu:{PASSWORD}".encode()),
    )
    headers = {"authorization": f"Basic {login.decode()}", "content-type": "application/json"}
    exploring.exploration.steps = [
        Exchange("POST", "/keys", headers, b'{"secret": "heronsomi"}', Response(201))
    ]
    assert exploring.keep()[0]["ask"] == f"""POST /keys {{"secret": "heronsomi"}} -u 'heronrabu:{PASSWORD}'"""


def test_an_empty_use_is_neither_saved_nor_offered(tmp_path):
    showing = Showing(question(project(tmp_path)), "true", "--tests")
    assert (showing.keep(), showing.offer()) == ([], "")
    assert not (tmp_path / ".polyarch/polyarch.yaml").exists()
