"""Scenarios in files: ``replay`` judges them, and pytest collects them."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.api.scenarios import judge_together
from polyarch.diagnosis.checks.writes import examination

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

JOURNEY = """\
journey:
  - {user: ada, ask: 'POST /members {"name": "ada"}'}
  - {user: ada, ask: POST /locker}
  - {user: bob, ask: 'POST /members {"name": "bob"}'}
  - {user: bob, ask: POST /locker, status: 409}
  - {user: ada, ask: DELETE /members/me}
"""
BANK = """\
import flask, redis
app, db = flask.Flask("bank"), redis.Redis("db")
@app.post("/<any(fee, deposit):kind>")
def book(kind):
    who = flask.request.form["who"]
    db.set(who, int(db.get(who) or 100) + (30 if kind == "deposit" else -10))
    return {}
app.run("0.0.0.0", 8000)
"""
SCENARIOS = {
    "locker": "send: POST /locker\nhold: any\nmeanwhile: POST /locker\n",
    "leaving": "send: DELETE /members/me\nlose_request: any\n",
    "joining": "send: POST /members\nhold: SET member:ada\nmeanwhile: POST /members\n",
    "typo": "send: POST /locker\nhold: SET lockers\nmeanwhile: POST /locker\n",
}


@pytest.fixture(autouse=True)
def _in_the_project(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "club", tmp_path / "club"))
    Path("polyarch.yaml").write_text(JOURNEY)
    Path("tests").mkdir()


def saved(name, text):
    file = Path(f"tests/{name}.scenario.yaml")
    file.write_text(f"on: local\n{text}")
    return file


def test_scenarios_share_one_copy_and_keep_their_own_verdicts(monkeypatch):
    starts, start = [], examination.fresh_copy
    monkeypatch.setattr(examination, "fresh_copy", lambda *a, **k: starts.append(1) or start(*a, **k))
    files = [saved(name, text) for name, text in SCENARIOS.items()]
    locker, leaving, joining, typo = judge_together(files).values()
    assert len(starts) == 1
    assert {finding.kind for finding in locker.findings} == {"race"}
    assert {finding.kind for finding in leaving.findings} == {"partial"}
    assert (locker.exit_code, leaving.exit_code, joining.exit_code) == (1, 1, 0), joining.text()
    assert "The scenario passes." in joining.sentences
    assert "tests/typo.scenario.yaml:3: POST /locker makes no call SET lockers, but " in str(typo)


def test_a_system_that_does_not_start_fails_each_of_its_scenarios():
    Path("web.py").write_text("raise SystemExit('no such setting')")
    outcomes = judge_together([saved(name, SCENARIOS[name]) for name in ("locker", "leaving")])
    assert ["no such setting" in str(outcome) for outcome in outcomes.values()] == [True, True]


def test_a_race_is_made_although_break_would_not_think_of_it():
    file = saved("odd", "send: POST /members\nhold: any\nmeanwhile: POST /locker\n")
    found = pa.replay(file)
    assert found.calls.raced, found.text()


@pytest.mark.parametrize("scenario", ["POST /deposit|POST /fee", "POST /fee|POST /deposit"])
def test_each_step_with_the_name_is_tried(scenario):
    """Only Ada's fee races with her deposit, and it is neither the first nor the nearest."""
    Path("web.py").write_text(BANK)
    steps = "/fee bob", "/fee ada", "/fee cy", "/deposit ada", "/fee bob"
    journey = "".join(f"  - POST {step.replace(' ', ' who=')}\n" for step in steps)
    send, meanwhile = scenario.split("|")
    found = pa.replay(saved("fee", f"journey:\n{journey}send: {send}\nhold: any\nmeanwhile: {meanwhile}\n"))
    assert {finding.kind for finding in found.findings} == {"race"}, found.text()


def test_a_request_that_the_journey_lacks_gets_its_line():
    file = saved("lacking", "send: POST /locker\nhold: any\nmeanwhile: POST /lockers\n")
    with pytest.raises(pa.BadUse, match=r"yaml:4: POST /lockers is not the name of a request; .* /members"):
        pa.replay(file)


def test_a_fault_that_cannot_strike_is_no_pass():
    Path("polyarch.yaml").write_text(f"{JOURNEY}  - {{user: bob, ask: GET /nothing, status: 404}}\n")
    found = pa.replay(saved("idle", "send: GET /nothing\nlose_reply: any\n"))
    assert found.exit_code == 3, found.text()


def test_a_saved_finding_can_be_edited_and_stays_in_the_suite_after_its_repair(monkeypatch):
    pa.break_(on="local")
    finding = json.loads(Path(".polyarch/race-locker.json").read_text())
    assert [*finding["scenario"].values()] == ["POST /locker", "web>db SET locker", "POST /locker"]
    shutil.copy(".polyarch/race-locker.json", "tests/found.scenario.json")
    edited = finding | {"scenario": {"send": "DELETE /members/me", "lose_request": "DEL locker"}}
    Path("tests/edited.scenario.json").write_text(json.dumps(edited))
    saved("locker", SCENARIOS["locker"])

    def suite():
        command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "tests"]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    broken = suite()
    assert "3 failed" in broken, broken
    assert "partial  " in broken
    monkeypatch.setenv("SOUND", "1")
    repaired = suite()
    assert "3 passed" in repaired, repaired
