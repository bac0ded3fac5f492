"""The examples in the README of the first release still run."""

import runpy
import shlex
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.checking.loop import search
from polyarch.cli.main import performed
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes import open_session

FIRST = Path(__file__).with_name("stored") / "first"
LOADS = [
    line
    for line in (FIRST / "commands.txt").read_text().splitlines()
    if line.startswith(("run", "compare", "scale", "check")) and "traefik" not in line and ".csv" not in line
]


class Begun(BaseException):
    """All options were accepted."""


@pytest.mark.parametrize("line", LOADS)
def test_a_command_is_accepted(line, monkeypatch, tmp_path):
    def begin(*_, **__):
        raise Begun

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Trial, "__init__", begin)
    monkeypatch.setattr(search, "check", begin)
    here = [] if line.startswith("run") or "compare shop --report" in line else ["--workers", "1"]
    with pytest.raises(Begun):
        performed([*shlex.split(line.replace("100000", "1000")), *here])


def test_its_node_counts():
    counter = runpy.run_path(str(FIRST / "counter.py"))["Counter"]

    class Counting(pa.OneServer):
        server = counter

    async def twice(x):
        return [await x.client.increment(), await x.client.increment()]

    with open_session("sim", Counting(), seed=0) as session:
        assert session.perform(twice) == [1, 2]


def test_a_simulated_scaling_takes_a_duration():
    def figures(duration):
        found = pa.scale("sharded", nodes=[1, 2, 3], rounds=1, clients=2, duration=duration, workers=1)
        return found.rows()

    assert figures(0.02) != figures(0.05)
