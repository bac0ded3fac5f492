"""A command imports only what it needs."""

import subprocess
import sys

import pytest

from polyarch.cli import remembered
from polyarch.experiment import catalogue

PROGRAM = """
import sys
from polyarch.cli.main import main
try:
    main()
finally:
    print(*sys.modules, file=sys.stderr)
"""
NEVER = (
    "polyarch.evidence.laws",
    "polyarch.evidence",
    "polyarch.report.charts",
    "polyarch.checking.foreign",
    "polyarch.report.deploy",
    "importlib.metadata",
    "rich.progress",
    "cyclopts.completion.install",
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "unneeded"),
    [
        ("--help", ("asyncio", "polyarch.catalogue.architectures.", "polyarch.cli.running")),
        ("list", ("asyncio", "polyarch.catalogue.architectures.")),
        ("show raft", ("asyncio", "polyarch.catalogue.architectures.peer_to_peer")),
        ("verify history.jsonl", ("asyncio", "polyarch.catalogue.architectures.", "polyarch.jobs.")),
    ],
)
def test_a_quick_command_imports_little(command, unneeded, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    write = '{"client": 0, "name": "put", "arguments": ["k", 3], "start": 1, "end": 2, "outcome": "ok"}'
    (tmp_path / "history.jsonl").write_text(write)
    words = [sys.executable, "-c", PROGRAM, *command.split()]
    first, second = (
        subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=True) for _ in range(2)
    )
    assert first.stdout.partition(" step")[0] == second.stdout.partition(" step")[0]
    imported = [one for one in second.stderr.split() if not one.startswith("polyarch.jobs.consistency")]
    assert not [module for module in imported if module.startswith((*NEVER, *unneeded))]


FORGETFUL = """
import polyarch as pa
from polyarch.jobs.kv import KeyValue, Kv, Value

class Server(KeyValue):
    async def get(self, key: str) -> Value: return None
    async def put(self, key: str, value: str | int) -> None: pass
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool: return False

class Forgetful(pa.Architecture):
    jobs = (Kv,)
    servers: int = pa.parameter(1, "how many")

    def build(self, system):
        system.role("server", Server(), count=self.servers)
        system.clients(Server())
"""
NOT_FOR_SIMULATIONS = (
    "asyncio",
    "psutil",
    "yaml",
    "polyarch.report.deploy",
    "polyarch.diagnosis",
    "polyarch.evidence.laws",
    "polyarch.own_systems.system",
    "polyarch.report.display",
    "polyarch.experiment.recording.steering",
    "polyarch.checking.stores",
    "polyarch.catalogue.architectures.peer_to_peer",
    "polyarch.jobs.shop",
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "said", "unneeded"),
    [
        (
            "check mine.py kv --servers 2",
            "To see it again",
            ("polyarch.catalogue.architectures.", "polyarch.api.running"),
        ),
        ("check raft kv --seeds 1", "No violation", ("importlib.metadata", "polyarch.report.charts")),
        ("run raft kv --duration 1", "answered all", ("polyarch.checking.loop.search",)),
    ],
)
def test_a_simulation_imports_only_what_it_uses(command, said, unneeded, tmp_path):
    (tmp_path / "mine.py").write_text(FORGETFUL)
    words = [sys.executable, "-c", PROGRAM, *command.split()]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert said in done.stdout, done.stderr
    assert not [name for name in done.stderr.split() if name.startswith((*NOT_FOR_SIMULATIONS, *unneeded))]


def test_what_is_remembered_is_found_again_after_a_change_or_damage(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    assert [remembered.remembered("x", lambda n=n: n) for n in (1, 2)] == [1, 1]
    monkeypatch.setattr(remembered, "_stamp", lambda: 0)
    assert remembered.remembered("x", lambda: 3) == 3
    next(tmp_path.rglob("x-*.json")).write_bytes(b"[0, \xff")
    assert remembered.remembered("x", lambda: 4) == 4


def test_an_architecture_in_its_own_file_is_that_of_the_catalogue():
    assert {
        name: catalogue.architecture(name) for name in catalogue.architectures()
    } == catalogue.architectures()
    assert {name: catalogue.job(name) for name in catalogue.jobs()} == catalogue.jobs()
