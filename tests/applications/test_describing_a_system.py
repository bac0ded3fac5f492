"""From the measurements of a running system to its description."""

import os
import subprocess
import sys

import msgspec
import pytest

from polyarch.applications.reader import read
from polyarch.components.ledger import Exchange
from polyarch.diagnosis.calibrate import _span, _ways
from polyarch.diagnosis.describe import check_describable, write_description
from polyarch.experiment.results.profile import Learned, Profile
from polyarch.experiment.results.run import environment
from polyarch.runtimes.local.usage import measured
from polyarch.runtimes.sim.calibrated import Machine


def sample(server):
    calls = [("client", "front-0", "GET /"), ("front-0", server, "GET /"), (server, "db-0", "INCR hits")]
    return 0.003, [
        Exchange(source, target, 80, what, 1 + depth / 2e3, 1.003 - depth / 2e3, 1, 1, 0, "", "", 0)
        for depth, (source, target, what) in enumerate(calls)
    ]


def test_the_servers_behind_a_balancer_are_alternatives(tmp_path):
    processor = {"front": 0.5, "a": 3.0, "wait": 1.0, "db": 0.2}
    ways = _ways("GET /", [sample("a-0")] * 3 + [sample("wait-0")], processor)
    (_, usual), *others = ((share, _span(cost, set(), ["db"])) for share, cost in ways)
    span = msgspec.structs.replace(usual, alternatives=tuple(others))
    assert {name: 1e3 * work for name, work, _ in span.parts()} == pytest.approx(processor)
    profile = Profile(
        architecture="Procfile", job="requests", parameters={}, nodes={}, checked=(), date="2026-12-24",
        machine=Machine(cores=2, latency=0, flush=0, roles={}), environment=environment(),
        requests=(Learned(request="GET /", weight=1, span=span),),
    )  # fmt: skip
    write_description(profile, file := tmp_path / "app.yaml")
    assert "get: {share: 75, steps: [front 0.5ms, a 4ms, write db 0.2ms]}" in file.read_text()
    assert [(kind.share, kind.steps[1].subject) for kind in read(file).requests] == [
        (0.75, "a"),
        (0.25, "the-wait"),
    ]
    with pytest.raises(ValueError, match="already exists"):
        check_describable(file, is_own=True)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports the children of another process")
def test_children_that_have_ended_are_counted():
    before = measured([os.getpid()])["cpu_s"]
    subprocess.run([sys.executable, "-c", "import time\nwhile time.process_time() < 0.2: pass"], check=True)
    assert measured([os.getpid()])["cpu_s"] - before >= 0.17
