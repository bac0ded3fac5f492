"""Without an engine a Compose file runs on local programs, and the command says so."""

import subprocess
import sys
from pathlib import Path

import pytest

PROJECT = Path(__file__).parents[1] / "engine/projects/probes/compose.yaml"


def run(*words):
    command = [sys.executable, "-m", "polyarch", "run", *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


@pytest.mark.slow
@pytest.mark.local
def test_one_line_says_that_no_engine_answers():
    done = run(PROJECT, "--duration", 0.2)
    assert done.returncode == 0, done.stderr
    assert done.stderr.count("running on local programs, not in containers: no container engine answers") == 1


@pytest.mark.parametrize(
    ("target", "reason"), [(PROJECT, "no container engine answers"), ("raft", "runs a Compose file")]
)
def test_on_docker_is_refused_with_the_reason(target, reason):
    done = run(target, "--on", "docker")
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert reason in done.stderr
