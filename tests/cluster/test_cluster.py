"""Systems on the machines of a Ray cluster: faults, components, and a machine that is lost."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any

import psutil
import pytest

import polyarch as pa
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.cluster import labs

pytestmark = pytest.mark.cluster

STORE = Path(__file__).parents[2] / "examples" / "store.py"
SERVER = Path(__file__).parents[1] / "own_systems" / "server.py"


def outposts() -> list[int]:
    """The programs that Ray has started for runs, and all that these have started."""
    found = []
    for process in psutil.process_iter(["cmdline"]):
        if "polyarch.runtimes.cluster.outpost" in (process.info["cmdline"] or ()):
            found += [process.pid, *(child.pid for child in process.children(recursive=True))]
    return found


def all_ended(seconds: float = 30.0) -> bool:
    """Whether none of them is left after some seconds at most."""
    deadline = time.monotonic() + seconds
    while (left := outposts()) and time.monotonic() < deadline:
        time.sleep(0.1)
    return not left


def losing_a_machine(ray_nodes: Any, *what: Any, **settings: Any) -> Any:
    """A run in which the second Ray node is killed after a second of load."""
    begun = threading.Event()

    def progress(phase: str, done: float, total: float | None) -> None:
        if phase.endswith("load") and done > 1:
            begun.set()

    def kill() -> None:
        begun.wait()
        ray_nodes.kill()

    killer = threading.Thread(target=kill)
    killer.start()
    try:
        return pa.run(*what, on="cluster", rate=20, progress=progress, **settings)
    finally:
        begun.set()
        killer.join()
        ray_nodes.add()


def test_the_ray_nodes_of_these_tests_address_nothing_outside(ray_nodes: Any) -> None:
    assert ray_nodes.attempts_to_leave() == [0, 0]


def test_nodes_of_one_zone_stand_on_one_machine_and_nothing_is_left(ray_nodes: Any) -> None:
    place = "logic=dallas,data=dallas,front=dallas:2,client=dallas"
    run = pa.run("three_tier", "shop", on="cluster", duration=2, rate=20, place=place)
    assert run.exit_code in (0, 3), run
    assert sorted(sorted(host.processes) for host in run.machines) == [["data-0", "logic-0"], ["front-0"]]
    assert all(host.clock_error_ms > 0 and abs(host.clock_ahead_ms) < 1000 for host in run.machines)
    assert all_ended()


@pytest.mark.parametrize(
    ("architecture", "job", "settings"),
    [
        ("raft", "kv", {"servers": 3, "faults": ["pause:server-0@4-5"]}),
        ("chord", "lookup", {"nodes": 6, "faults": ["crash:peer-2@4-6"]}),
        (
            "microservices",
            "shop",
            {
                "data": "shared",
                "place": "fulfilment=dallas:2,client=dallas",
                "faults": ["pause:payments@4-5"],
            },
        ),
    ],
)
def test_a_system_keeps_its_promises_when_a_machine_is_lost_and_the_run_says_so(
    ray_nodes: Any, architecture: str, job: str, settings: dict[str, Any]
) -> None:
    run = losing_a_machine(ray_nodes, architecture, job, duration=10, **settings)
    (lost,) = (host for host in run.machines if host.lost_s is not None)
    assert lost.processes
    assert {f"crash:{name}" for name in lost.processes} <= {fault.partition("@")[0] for fault in run.faults}
    assert run.exit_code in (0, 3), run  # 3: some promise could not be tested in so short a time
    assert all_ended()


def test_the_link_to_a_database_on_another_machine_can_be_slowed(ray_nodes: Any) -> None:
    place = "logic=dallas,data=dallas:2,front=dallas,client=dallas"
    slow = ["delay:150ms:logic|data@0-2"]
    run = pa.run("three_tier", "shop", on="cluster", duration=2, rate=3, place=place, faults=slow)
    assert run.latency_ms.mean > 200


def test_name_servers_answer_other_machines_also_after_a_restart(ray_nodes: Any) -> None:
    small = {"servers": 1, "domains": 1, "ttl": 0}  # each request asks the name server
    run = pa.run("dns_round_robin", on="cluster", duration=8, rate=10, faults=["crash:names@1-1.5"], **small)
    assert 0 < run.lost < 60, run


def compose(folder: Path, web: dict[str, Any], **others: dict[str, Any]) -> Path:
    """A Compose file whose services are test servers, with these further settings."""
    shutil.copy(SERVER, folder)
    each = {
        "image": "python", "working_dir": "/app", "volumes": [".:/app"], "expose": [8000],
        "command": [sys.executable, "server.py", "0.0.0.0", "8000"], "environment": {"USERS": "users:8000"},
    }  # fmt: skip
    services = {name: each | own for name, own in {"web": web, **others}.items()}
    (folder / "compose.yaml").write_text(json.dumps({"services": services}))
    return folder / "compose.yaml"


def test_an_own_system_is_diagnosed_across_machines(ray_nodes: Any, tmp_path: Path) -> None:
    file = compose(tmp_path, {"depends_on": ["users"]}, users={})
    found = pa.run(file, on="cluster", ask="GET /ask/$USERS/", quick=True)
    assert sorted(host.processes for host in found.run.machines) == [("users-0",), ("web-0",)]
    (cost,) = found.requests
    assert [(step.target, step.depth) for step in cost.steps] == [("web", 0), ("users", 1)]
    assert [bool(card.stopped and card.recovery_s) for card in found.failures] == [True, True]
    assert all(part.memory_mb for part in found.parts)
    assert (found.lost, found.exit_code) == (0, 0)
    assert all_ended()


def test_a_delay_between_services_is_applied_once(ray_nodes: Any, tmp_path: Path) -> None:
    file, slow = compose(tmp_path, {}, users={}), ["delay:150ms:web|users@0-2"]
    run = pa.run(file, on="cluster", ask="GET /ask/$USERS/", duration=2, rate=3, faults=slow)
    assert 600 <= run.latency_ms.max < 1200  # two round trips: the handshake and the request


def test_replicas_of_a_service_outlive_a_machine(ray_nodes: Any, tmp_path: Path) -> None:
    run = losing_a_machine(ray_nodes, compose(tmp_path, {"deploy": {"replicas": 2}}), ask="GET /", duration=6)
    assert [host.processes for host in run.machines if host.lost_s is not None] == [("web-1",)]
    assert run.lost < run.operations.attempted / 5
    assert all_ended()


def test_a_diagnosis_blames_no_service_for_a_lost_machine(ray_nodes: Any, tmp_path: Path) -> None:
    file = compose(tmp_path, {}, users={})
    with pytest.raises(SessionError, match="a machine of the cluster was lost"):
        pa.run(file, on="cluster", ask="GET /ask/$USERS/", quick=True, early=lambda _: ray_nodes.kill())
    ray_nodes.add()


def test_services_that_share_a_volume_share_a_machine(ray_nodes: Any, tmp_path: Path) -> None:
    shared = {"volumes": [".:/app", "uploads:/uploads"]}
    run = pa.run(compose(tmp_path, shared, users=shared), on="cluster", ask="GET /ask/$USERS/", duration=1)
    assert sorted(host.processes for host in run.machines) == [(), ("web-0", "users-0")]
    assert (run.lost, run.exit_code) == (0, 0)


def test_a_machine_with_another_copy_of_the_project_refuses(
    ray_nodes: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = compose(tmp_path, {})
    ours = labs.fingerprints(str(tmp_path))
    monkeypatch.setattr(labs, "fingerprints", lambda _: ours)
    (tmp_path / "server.py").write_text("# an older version")
    with pytest.raises(SessionError, match=r"same path, but .*/server.py differs \(on 10.77.0.[12]\)"):
        pa.run(file, on="cluster", ask="GET /", duration=1)


def test_a_script_defines_what_runs_with_modules_of_its_own(ray_nodes: Any, tmp_path: Path) -> None:
    (tmp_path / "own_module.py").write_text("RATE = 10")
    script = tmp_path / "script.py"
    script.write_text(
        STORE.read_text()
        + "import polyarch as pa\n"
        + "from own_module import RATE\n"
        + "print(pa.run(MyStore(), 'kv', on='cluster', duration=1, rate=RATE).operations.ok)\n"
    )
    done = subprocess.run([sys.executable, script], capture_output=True, text=True)
    assert int(done.stdout) == 10, done.stderr


@pytest.mark.parametrize(
    ("address", "says"),
    [("127.0.0.1:1", "no Ray cluster can be reached at 127.0.0.1:1"), ("here", "expected HOST:PORT")],
)
def test_a_wrong_address_is_one_line(address: str, says: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "polyarch", "run", "raft", "kv", "--on", "cluster"],
        env={**os.environ, "RAY_ADDRESS": address}, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 2
    assert says in done.stderr
    assert done.stderr.count("\n") == 1
