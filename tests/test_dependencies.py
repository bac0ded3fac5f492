"""One command for each dependency that a simulation does not use; ``make bounds`` runs them with the lowest
versions, and on the newest Python."""

import subprocess
import sys
from pathlib import Path

import pytest

COMMANDS = {
    "cyclopts and rich": "run raft --help",
    "PostgreSQL and NATS": "run microservices shop --on local --rate 20 --duration 1",
    "Caddy": "run application_switch compute --switch caddy --on local --servers 1 --duration 0.3",
    "dnslib": "run dns_round_robin compute --on local --servers 1 --duration 0.3",
    "awslambdaric": "run functions --handler function.handler --on local --rate 10 --duration 1",
    "pynacl": "run encrypted_chord --on sim --nodes 3 --duration 0.3",
    "wasmtime": "run mobile_code --on sim --duration 1",
}


@pytest.mark.bounds
@pytest.mark.parametrize("name", COMMANDS)
def test_a_dependency_works(name):
    done = subprocess.run(
        [sys.executable, "-m", "polyarch", *COMMANDS[name].split()],
        cwd=Path(__file__).parents[1] / "examples", capture_output=True, text=True, timeout=200,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
