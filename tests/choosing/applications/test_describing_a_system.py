"""From the measurements of a running system to its description."""

import os
import subprocess
import sys

import pytest

from polyarch.choosing.applications.reader import read
from polyarch.diagnosis.capacity.describe import check_describable, write_description
from polyarch.diagnosis.capacity.limits.survey import with_work
from polyarch.diagnosis.oracle.usual.spans import learned, tree_of
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.limits import Capacity, Limit
from polyarch.experiment.results.profile import Profile
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.local.usage import measured
from polyarch.runtimes.sim.calibrated import Machine


def sample(server):
    calls = [("client", "front-0", "GET /"), ("front-0", server, "GET /"), (server, "db-0", "INCR hits")]
    return 0.003, [
        Exchange(source, target, 80, what, 1 + depth / 2e3, 1.003 - depth / 2e3, 1, 1, 0, "", "", 0)
        for depth, (source, target, what) in enumerate(calls)
    ]


def test_the_servers_behind_a_balancer_are_alternatives(tmp_path):
    processor = {"front": 0.0005, "a": 0.0006, "wait": 0.0002, "db": 0.0002, "queue": 0.001}
    samples = [tree_of(*sample(server), set(), ["db"]) for server in ("a-0", "a-0", "a-0", "wait-0")]
    workers = Limit(service="a", kind="workers", slots=3, evidence="count")
    profile = Profile(
        architecture="Procfile", job="requests", parameters={}, nodes={}, checked=(), date="2026-12-24",
        machine=Machine(cores=2, latency=0, flush=0, roles={}), environment=environment(),
        requests=tuple(with_work([learned("GET /", 1, samples)], processor)),
        capacity=Capacity(per_s=1, clients=1, saturated=True, curve=(), limit=workers),
    )  # fmt: skip
    write_description(profile, file := tmp_path / "app.yaml")
    steps = "share: 75 steps: - front 0.5ms - a 0.8ms - write db 0.2ms - later queue 1ms"
    assert steps in " ".join(file.read_text().split())
    assert read(file).modules["a"].workers == 3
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
