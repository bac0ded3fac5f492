"""Each bug between two calls is found, and its correct twin raises no alarm."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.diagnosis.calls.series import CallFaults

pytestmark = [pytest.mark.systems, pytest.mark.slow]

PROJECT = Path(__file__).with_name("projects") / "calls"
BUGS = json.loads((PROJECT / "bugs.json").read_text())


@pytest.fixture
def diagnosed(namespaces, tmp_path, monkeypatch):
    """One system serves all bugs.  Each gets only the fault that shows it, on the link that has it."""
    every = CallFaults.aims

    def is_aimed(aim):
        _, way, call = BUGS[aim.call.request.split("/")[1]]
        return aim.way == way and call.startswith(f"{aim.call.caller}>{aim.call.callee}")

    def run(sound):
        monkeypatch.setenv("SOUND", sound)
        monkeypatch.setattr(CallFaults, "aims", lambda self: [one for one in every(self) if is_aimed(one[1])])
        file = shutil.copytree(PROJECT, tmp_path / "calls") / "compose.yaml"
        ask = [f"POST /{bug}/{{unique}}" for bug in BUGS]
        return pa.run(file, on="local", ask=ask, call="POST /: every>aimed call")

    monkeypatch.setattr(
        CallFaults, "_is_wanted", lambda self, request, aim: aim.way in request.calls[aim.call].ways
    )
    return run


def test_each_bug_is_found_at_its_call(diagnosed):
    found = diagnosed("")
    assert {(one.kind, one.fault, one.call) for one in found.findings} == {
        (kind, way, f"POST /{bug}/{{unique}}: {call}") for bug, (kind, way, call) in BUGS.items()
    }
    said = " ".join(one.evidence for one in found.findings)
    assert "credit rises by 10 instead of 5" in said
    assert "account:ada falls by 5, while account:bob does not rise" in said
    assert "the key lock in redis stays without an expiry" in said


def test_the_twins_raise_no_alarm(diagnosed):
    found = diagnosed("1")
    assert not found.findings
    assert len(found.calls.requests) == len(BUGS)
    for request in found.calls.requests:
        outcomes = {one.outcome for call in request.calls for one in call.struck}
        assert set() < outcomes <= {"nothing", "once"}, request
