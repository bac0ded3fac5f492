"""What never ends, or takes years, is hinted at within seconds."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from polyarch.experiment.trial import waiting
from polyarch.runtimes import hints

EARLY = Path(__file__).parent / "early.py"

STUCK = f"""
import sys, time
sys.path.insert(0, {str(EARLY.parent)!r})
from early import Architecture, Client, Kv, Store, rpc
from polyarch.runtimes import hints

hints._SECONDS = 0.1
hints._begin()
once = [time.sleep]

def busy(where):
    if where == WHERE and once:
        once.pop()(0.5)

busy("import")

class StuckStore(Store):
    @rpc
    async def put(self, key: str, value: str | int) -> None:
        busy("node")
        self.data[key] = value

class Stuck(Architecture):
    source, jobs = "nobody", (Kv,)

    def build(self, system):
        busy("build")
        system.role("store", StuckStore(others=(), pause=0.0))
        system.clients(Client(stores=("store-0",), reads_anywhere=False))
"""


@pytest.fixture
def stuck(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(hints, "_SECONDS", hints._SECONDS)  # the file shortens it, in this process

    def write(where: str) -> Path:
        file = tmp_path / f"stuck_{where}.py"
        file.write_text(STUCK.replace("WHERE", repr(where)))
        return file

    return write


@pytest.mark.slow
@pytest.mark.parametrize(
    ("where", "options"),
    [
        ("import", ["--duration", 0.1]),
        ("build", ["--duration", 0.1]),
        ("node", ["--duration", 0.2]),
        pytest.param("node", ["--duration", 1.5, "--on", "local"], marks=pytest.mark.local),
    ],
)
def test_users_code_that_does_not_return_is_named_with_its_line(
    polyarch: Any, stuck: Any, where: str, options: list[Any]
) -> None:
    _, _, err = polyarch("run", stuck(where), *options)
    assert err.count("is it an endless loop?") == 1
    assert f"busy (stuck_{where}.py:13) has been running for more than 0.1 s" in err


@pytest.mark.slow
def test_workers_of_a_check_hint_once_for_all(stuck: Any, tmp_path: Path) -> None:
    program = "from polyarch.cli.main import main; main()"
    words = ["check", stuck("node"), "--seeds", "8", "--workers", "2", "--folder", tmp_path]
    err = subprocess.run([sys.executable, "-c", program, *words], capture_output=True, text=True).stderr
    assert err.count("is it an endless loop?") == 1


def test_a_call_that_has_returned_between_two_looks_is_no_endless_loop() -> None:
    spoken: list[str] = []
    watched = hints.Watched(spoken.append)
    watched._base = sys._getframe()
    hints._said[0] = 0
    scope: dict[str, Any] = {}
    exec(compile("def start(times, look):\n    for _ in range(times): look()", "mine.py", "exec"), scope)

    def look() -> None:
        watched._look(signal.SIGALRM, sys._getframe(1))

    for _ in range(3):  # many nodes that start one after another
        scope["start"](1, look)
    assert not spoken
    scope["start"](2, look)
    assert "start (mine.py:2) has been running" in spoken[0]


def test_a_node_that_waits_is_no_endless_loop(polyarch: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hints, "_SECONDS", 0.2)
    assert polyarch("run", EARLY, "--duration", 20, "--reads-anywhere", "false")[2] == ""


@pytest.mark.parametrize(
    ("command", "says"),
    [
        (
            "run raft --clients 1 --duration 1e8",
            "of 100,000,000 simulated seconds have passed, so it takes about",
        ),
        ("compare kv raft --duration 1e7 --rate 0.9", "0 of 10,000,000 simulated seconds have passed"),
        ("check raft --duration 1e5 --workers 1", " simulated seconds have passed"),
    ],
)
def test_a_simulation_that_would_take_years_says_so(
    polyarch: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, command: str, says: str
) -> None:
    monkeypatch.setattr(hints, "_SECONDS", 0.05)

    def end(text: str) -> None:
        spoken.append(text)
        signal.raise_signal(signal.SIGINT)  # as Ctrl-C; an exception here would end a simulation in an event

    spoken: list[str] = []
    monkeypatch.setattr(hints, "say", end)
    monkeypatch.chdir(tmp_path)
    began = time.monotonic()
    assert polyarch(*command.split())[0] == 130
    assert says in spoken[0]
    assert "a shorter --duration may do" in spoken[0]
    assert time.monotonic() - began < 60


def test_a_large_overlay_says_what_would_be_faster(polyarch: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def end(text: str) -> None:
        spoken.append(text)
        signal.raise_signal(signal.SIGINT)

    spoken: list[str] = []
    monkeypatch.setattr(hints, "_SECONDS", 0.05)
    monkeypatch.setattr(hints, "say", end)
    monkeypatch.setattr(waiting, "_MANY", 1000)
    code, _, err = polyarch("run", "chord", "lookup", "--nodes", 1000, "--arrival", 10)
    assert code == 130
    assert "1,000 peers takes long to simulate; --formation converged --stabilize 0 leaves it out" in err
    assert "of 10,000 simulated seconds have passed, so it takes more than" in spoken[0]
    assert spoken[0].endswith("; --formation converged --stabilize 0 would be faster")


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ("--latency 5", "--latency 5: 5 means 5 s; write 5ms for milliseconds"),
        ("--latency 1-5", "write 1ms"),
        ("--latency exp:2", "write 2ms"),
        ("--latency lognormal:1:0.5", "write 1ms"),
        ("--disk-sync 10", "write 10ms"),
        ("--fault delay:20:client|server@0-0.05", "write 20ms"),
        ("--latency 5ms", ""),
        ("--latency 0.005", ""),
        ("--latency regions:1", ""),
        ("--latency lognormal:1ms:2", ""),
    ],
)
def test_seconds_that_were_meant_as_milliseconds_are_hinted_at(
    polyarch: Any, options: str, says: str
) -> None:
    _, _, err = polyarch("run", "single_server", "kv", "--duration", 0.1, *options.split())
    assert says in err
    assert bool(says) == ("for milliseconds" in err)
