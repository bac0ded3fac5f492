"""A function of the API takes every option of its command, under the same name."""

import inspect
import json
import re
import runpy
from keyword import iskeyword
from pathlib import Path

import pytest

import polyarch as pa
from polyarch import api
from polyarch.api import stores
from polyarch.api.command_options import OUTPUTS, SPELLINGS
from polyarch.checking.stores.subject import subject_of
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem

FUNCTIONS = {name.rstrip("_"): name for name in api._HOMES if name.islower()}
OF_OWN_SYSTEMS = {*OwnSystem.parameters, *Requests.parameters, "audit"}  # it becomes the parameter final
PASSED_ON = {
    "run": {*OF_OWN_SYSTEMS, "serve", "port"},
    "replay": OF_OWN_SYSTEMS,
    "check": {*stores._OF_SANDBOXES, *stores._OF_REQUESTS, *inspect.signature(subject_of).parameters},
}
"""What a function understands among its further keywords."""


def keywords_of(name):
    own = inspect.signature(getattr(pa, name)).parameters
    spelt = (option for option, meant in SPELLINGS.get(name, {}).items() if meant in own)
    return {*own, *spelt, *OUTPUTS[name], *PASSED_ON.get(name, ())}


@pytest.mark.parametrize("command", FUNCTIONS)
def test_a_function_takes_every_option_that_the_manual_shows(command):
    reference = runpy.run_path(str(Path(__file__).parents[2] / "docs/reference.py"))
    rows = reference["rows"](dict(reference["commands"]())[command])
    options = [option for row in rows for option in re.findall(r"`--(?!no-)([\w-]+)`", row.name)]
    keywords = {option.replace("-", "_") + "_" * iskeyword(option) for option in options}
    assert keywords
    assert keywords - keywords_of(FUNCTIONS[command]) == set()


def test_a_function_saves_and_prints_as_its_command_does(tmp_path, capsys):
    file = tmp_path / "run.json"
    run = pa.run(
        "raft", "kv", duration=2, fault="crash:server-0@1-1.5", json=file, report=tmp_path, full=True
    )
    assert "crash" in str(json.loads(file.read_text())["faults"])
    assert list(tmp_path.glob("*.html"))
    assert capsys.readouterr().out == run.text(full=True) + "\n"


@pytest.mark.parametrize(
    ("call", "said"),
    [
        (lambda file: pa.run("raft", fault="crash:leader@1", faults="crash:leader@2"), "only one of fault"),
        (lambda file: pa.run("raft", json=file.parent), "Is a directory"),
        (lambda file: pa.run("raft", report=file), "report.* folder"),
        (lambda file: pa.scale("raft", fault="crash:leader@1"), "unknown option"),
        (lambda file: pa.export("raft", from_=file), "notes.txt"),
        (lambda file: pa.calibrate(output=file), "notes.txt"),
        (lambda file: pa.run("monolith", serve=True, port=70_000), "from 0 to 65535"),
    ],
)
def test_a_bad_value_is_refused_before_anything_runs(call, said, tmp_path):
    (file := tmp_path / "notes.txt").write_text("mine")
    with pytest.raises(ValueError, match=said):
        call(file)
    assert file.read_text() == "mine"


@pytest.mark.local
def test_run_serves(capsys):
    assert pa.run("monolith", serve=True, duration=0.1) == 0
    assert "at http://127.0.0.1:" in capsys.readouterr().out
