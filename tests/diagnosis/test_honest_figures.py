"""Refused requests meet no target, and ``scale`` answers early."""

import json
import subprocess
import sys

import pytest

import polyarch as pa
from polyarch.diagnosis.capacity.limits import loading, survey
from polyarch.experiment.interrupts import Interrupted

pytestmark = [pytest.mark.local, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]
ASKED = {"on": "local", "ask": ["GET /", "GET /mistyped"], "expect": "failed=0"}


@pytest.fixture
def file(tmp_path):
    command = [sys.executable, "-m", "http.server", "-b", "127.0.0.1"]
    services = {"web": {"command": command, "ports": [8000]}, "side": {"command": [*command, "81"]}}
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": services}))
    return tmp_path / "compose.yaml"


@pytest.mark.parametrize("how", [{"duration": 1}, {"quick": True, "parts": "web"}])
def test_a_mistyped_path_meets_no_target(file, how):
    found = pa.run(file, **ASKED, **how)
    assert found.exit_code == 3
    assert getattr(found, "run", found).targets[0].reason == "GET /mistyped always gets 404"


def test_an_interrupted_study_has_its_first_size_and_its_limit(file, capfd, monkeypatch):
    def interrupt(phase, *_):
        if "size 2" in phase:
            raise KeyboardInterrupt

    monkeypatch.setattr(loading, "SECONDS", 1.0)
    monkeypatch.setattr(survey, "SECONDS", 0.5)
    with pytest.raises(Interrupted) as raised:
        pa.scale(file, **ASKED, nodes="1,2", clients=2, duration=0.5, progress=interrupt)
    found = raised.value.record
    assert [point.targets[0].met for point in found.points] == [None]
    assert found.sentence.startswith("It handles")
    assert "interrupted; it was to have" in found.text()
    assert "with 1 replica, the limit is" in capfd.readouterr().err


def test_no_replicas_are_refused(file):
    words = [sys.executable, "-m", "polyarch", "run", file, "--on", "local", "--replicas", "0"]
    ended = subprocess.run(words, capture_output=True, text=True)
    assert (ended.returncode, "--replicas must be at least 1" in ended.stderr) == (2, True)
