"""The GitHub Action hands its inputs to ``break`` as text."""

import gzip
import os
import subprocess
from pathlib import Path

import msgspec
import pytest
import yaml

from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.report.own_system.sarif import sarif_json

STEPS = yaml.safe_load((Path(__file__).parents[1] / "action.yml").read_text())["runs"]["steps"]
TEXT = "-a \"b\" 'c' * $(touch ran) `touch ran`;\ntouch ran"


def test_no_script_has_an_expression():
    assert not [step for step in STEPS if "${{" in step.get("run", "")]


def run_step(tmp_path, script, text=""):
    (step,) = (one for one in STEPS if one.get("id") == "break")
    (program := tmp_path / "polyarch/bin/polyarch").parent.mkdir(parents=True)
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    runner = {"RUNNER_TEMP": str(tmp_path), "GITHUB_OUTPUT": "outputs", "GITHUB_STEP_SUMMARY": "summary"}
    variables = os.environ | runner | dict.fromkeys(step["env"], text)
    return subprocess.run(
        ["bash", "-ec", step["run"]], cwd=tmp_path, env=variables, capture_output=True, text=True
    )


@pytest.mark.parametrize("changed", [{}, {"undecided": ("your tests failed",)}, {"interrupted": True}])
def test_only_a_complete_run_may_close_alerts(tmp_path, changed):
    stored = gzip.decompress((Path(__file__).parent / "report/seats.json.gz").read_bytes())
    found = msgspec.structs.replace(msgspec.json.decode(stored, type=Diagnosis), is_gate=True, **changed)
    (tmp_path / "findings.sarif").write_text(sarif := sarif_json(found, tmp_path))
    run_step(tmp_path, "cp findings.sarif results.*; exit 1")
    assert ("The run was incomplete" in sarif) == bool(changed)
    assert ("sarif=" in (tmp_path / "outputs").read_text()) == (not changed)


@pytest.mark.parametrize("text", [TEXT, ""])
def test_inputs_stay_text_and_the_exit_code_is_kept(tmp_path, text):
    done = run_step(tmp_path, "printf '%s\\0' \"$@\"\nexit 3", text)
    words = done.stdout.split("\0")
    options = ["time-limit", "baseline", "fail-on", "tests", "as", "since", "on"] if text else ["time-limit"]
    assert words[: words.index("--report")] == [
        "break",
        text and f"./{text}",
        *(f"--{one}={text}" for one in options),
    ]
    assert done.returncode == 3
    assert (tmp_path / "outputs").read_text().splitlines()[1:] == ["exit-code=3"]
    assert not (tmp_path / "ran").exists()
