"""A mistake in a scenario gets its line and its cause, before anything starts."""

import json
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.diagnosis.findings.scenario_files import read_scenario

RACE = "send: POST /pay\nhold: UPDATE cards\nmeanwhile: POST /refund\n"
MISTAKES = {
    "hold: any\n": "1: the scenario lacks its request",
    "send: POST /pay\n": "1: the scenario needs a call under one of hold, ",
    "send: POST /pay\nholds: any\n": "2: unknown field 'holds'; did you mean hold?",
    "send: POST /pay\nhold:\n": "2: hold takes the name of a call",
    "send: [POST /pay]\nhold: any\n": "1: send takes the name of a request",
    "send: POST /pay\nhold: any\nrefuse: any\n": "3: a scenario has one fault",
    "send: POST /pay\nrefuse: any\nmeanwhile: GET /\n": "3: meanwhile needs hold in place of refuse",
    "send: POST /pay\nrefuse: UPDATE cards #2\n": "2: put the call in quotes",
    f"{RACE}send: GET /\n": "4: send is a duplicate key",
    f"{RACE}system: ../Procfile\n": "4: system takes a name such as compose.yaml",
    f"{RACE}on: cluster\n": "4: on takes local or docker",
    f"{RACE}polyarch: scenario 2\n": "4: this release reads the format 'scenario 1'",
    f"{RACE}---\n{RACE}": "5: a file holds one scenario",
    f"{RACE}journey:\n  - {{service: web, command: rm x}}\n": "5: a command can only be a step of the setup",
    f"{RACE}journey:\n  - {{ask: GET /, status: fine}}\n": "5: status takes a number",
    RACE: " needs a journey, of its own or in polyarch.yaml",
}


@pytest.fixture(autouse=True)
def _in_a_project(tmp_path, monkeypatch):
    (tmp_path / "shop/tests").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "shop")
    Path("Procfile").write_text("web: python web.py\n")
    monkeypatch.setattr("polyarch.api.own_system.require_local_sandbox", lambda: None)


@pytest.mark.parametrize(("text", "cause"), MISTAKES.items(), ids=MISTAKES.values())
def test_a_mistake_gets_its_line(text, cause):
    Path("tests/pay.yaml").write_text(text)
    with pytest.raises(pa.BadUse) as refusal:
        pa.replay("tests/pay.yaml")
    assert refusal.value.line.removeprefix("tests/pay.yaml").removeprefix(":").startswith(cause)


def test_a_mistake_in_an_edited_finding_gets_its_line():
    scenario = {"send": "POST /pay", "holt": "any"}
    finding = {"polyarch": "finding 3", "system": "", "on": "local", "kind": "race", "scenario": scenario}
    Path("race.json").write_text(json.dumps(finding, indent=2))
    with pytest.raises(pa.BadUse, match=r"race\.json:8: unknown field 'holt'"):
        pa.replay("race.json", "Procfile")


def test_a_system_above_the_project_is_not_started(monkeypatch):
    monkeypatch.chdir("tests")
    Path("pay.yaml").write_text(RACE)
    with pytest.raises(pa.BadUse, match="lies in no project with a Compose file or a Procfile"):
        pa.replay("pay.yaml")
    Path("../.git").mkdir()
    with pytest.raises(pa.BadUse, match="needs a journey"):
        pa.replay("pay.yaml")


@pytest.mark.parametrize(
    ("written", "call", "is_meant"),
    [
        ("UPDATE cards", "POST /pay/*: web>db UPDATE cards", True),
        ("web>db UPDATE cards", "POST /pay/*: web>db UPDATE cards", True),
        ("worker>db UPDATE cards", "POST /pay/*: web>db UPDATE cards", False),
        ("UPDATE cards", "POST /pay/*: web>db UPDATE cards #2", False),
        ("'UPDATE cards #2'", "POST /pay/*: web>db UPDATE cards #2", True),
        ("any", "POST /pay/*: web>db COMMIT", True),
        ("any", "POST /refund: web>db COMMIT", False),
    ],
)
def test_a_call_is_named_with_or_without_its_services(written, call, is_meant):
    Path("pay.yaml").write_text(f"send: POST /pay/{{card}}\nrefuse: {written}\n")
    assert read_scenario(Path("pay.yaml")).written.names(call) is is_meant


@pytest.mark.parametrize("end", ["\r\n", "\r"])
def test_any_ending_of_lines_is_read(end):
    Path("pay.yaml").write_bytes(RACE.replace("\n", end).encode("utf-8-sig"))
    assert read_scenario(Path("pay.yaml")).written.call == "UPDATE cards"
