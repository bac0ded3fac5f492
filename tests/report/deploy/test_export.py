"""``polyarch export``: what is written runs, and fits together."""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Any

import msgspec
import pytest
import yaml

import polyarch as pa
from polyarch.experiment import catalogue
from polyarch.experiment.results.run import BlastRadius, Comparison, RunRecord
from polyarch.experiment.settings import resolve
from polyarch.report.deploy.architectures import Manifests, Target

STORE = Path(__file__).parents[3] / "examples" / "store.py"


def files_of(
    name: str, to: Target, tolerates: Mapping[str, bool] = MappingProxyType({}), **parameters: Any
) -> dict[str, str | bytes]:
    kind = catalogue.architecture(name)
    architecture = kind(**parameters)
    roles = [*architecture.system().roles, "api"]
    requests = {role: {"cpu": "50m", "memory": "30M"} for role in roles}
    job = resolve.job_of(kind).make({})
    return Manifests(architecture, job, kind.name, requests, tolerates).files(to)


@pytest.fixture
def up(tmp_path: Path) -> Iterator[Callable[[dict[str, str | bytes]], str]]:
    """Runs the services of a Compose file, each at a loopback address of its own; gives the clients' URL."""
    running = []

    def start(files: dict[str, str | bytes]) -> str:
        for name, content in files.items():
            path = tmp_path / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
        services = yaml.safe_load(files["compose.yaml"])["services"]
        network = f"127.{random.SystemRandom().randrange(2, 250)}.{random.SystemRandom().randrange(250)}"
        hosts = {name: f"{network}.{i}" for i, name in enumerate(services, start=1)}
        system = json.loads(files["image/system.json"])
        assert system["hosts"] == {name: name for name in services}
        (tmp_path / "image/system.json").write_text(json.dumps({**system, "hosts": hosts}))
        token = (tmp_path / services["api"]["env_file"]).read_text().split()[-1].partition("=")[2]
        for name, service in services.items():
            (tmp_path / "data" / name).mkdir(parents=True)
            data = str(tmp_path / "data" / name)
            environment = {"PATH": os.environ["PATH"], "POLYARCH_TOKEN": token, "POLYARCH_DATA": data}
            command = [sys.executable, *service["command"][1:]]
            running.append(subprocess.Popen(command, cwd=tmp_path / "image", env=environment))
        for _ in range(600):
            try:
                urllib.request.urlopen(f"http://{hosts['api']}:7001/").close()
                break
            except OSError:  # it does not listen, or its nodes do not run yet
                time.sleep(0.05)
        return f"http://{hosts['api']}:8000"

    yield start
    for process in running:
        process.terminate()
    assert [process.wait(10) for process in running] == [0] * len(running)


def ask(url: str, **arguments: Any) -> Any:
    with urllib.request.urlopen(url, json.dumps(arguments).encode()) as answer:
        return json.load(answer)


@pytest.mark.slow
def test_the_processes_of_a_compose_file_form_the_system_and_answer(up: Any) -> None:
    url = up(files_of("chain", "compose", servers=2))
    ask(f"{url}/put", key="a", value=7)
    assert ask(f"{url}/get", key="a") == 7


@pytest.mark.slow
def test_the_export_of_a_description_starts_and_answers(up: Any, tmp_path: Path) -> None:
    file, folder = tmp_path / "app.yaml", tmp_path / "out"
    file.write_text("application: app\nrate: 10\nrequests: {buy: {steps: [web 1ms, write orders 1ms]}}")
    pa.export("tiers", file, output=folder)
    file.unlink()
    url = up({str(f.relative_to(folder)): f.read_bytes() for f in folder.rglob("*") if f.is_file()})
    assert ask(f"{url}/ask", kind="buy") is None


def test_a_users_own_file_is_exported_with_the_file_that_it_imports(up: Any, tmp_path: Path) -> None:
    own = tmp_path / "own"
    own.mkdir()
    (own / "beside.py").write_text("GREETING = 'hello'\n")
    (own / "my_store.py").write_text(
        f"import beside\n{STORE.read_text()}".replace("from __future__ import annotations\n", "")
    )
    sys.path.insert(0, str(own))
    try:
        files = files_of(str(own / "my_store.py"), "compose")
    finally:
        sys.path.remove(str(own))
    assert {"image/my_store.py", "image/beside.py"} <= set(files)
    url = up(files)
    ask(f"{url}/put", key="a", value=7)
    assert ask(f"{url}/get", key="a") == 7


@pytest.mark.parametrize(
    ("name", "replicas", "secret_of"),
    [
        ("raft", {"server": 5, "api": 1}, {"server": "POLYARCH_TOKEN"}),
        ("three_tier", {"data": 1, "logic": 1, "front": 1, "api": 1}, {"data": "POSTGRES_PASSWORD"}),
    ],
)
def test_the_objects_for_kubernetes_refer_to_each_other(
    name: str, replicas: dict[str, int], secret_of: dict[str, str]
) -> None:
    files = files_of(name, "kubernetes")
    objects = {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(files["kubernetes.yaml"])}
    sets = {name: o["spec"] for (kind, name), o in objects.items() if kind == "StatefulSet"}
    assert {name: spec["replicas"] for name, spec in sets.items()} == replicas
    pods = set()
    for name, spec in sets.items():
        service = objects["Service", spec["serviceName"]]["spec"]
        assert service["clusterIP"] == "None"
        labels = spec["template"]["metadata"]["labels"]
        assert service["selector"] == spec["selector"]["matchLabels"] == labels
        pods |= {f"{name}-{i}.{spec['serviceName']}" for i in range(spec["replicas"])}
    assert set(json.loads(files["image/system.json"])["hosts"].values()) == pods
    (secret,) = yaml.safe_load_all(files["secret.yaml"])
    ((role, variable),) = secret_of.items()
    variables = sets[role]["template"]["spec"]["containers"][0]["env"]
    wanted = next(v["valueFrom"]["secretKeyRef"] for v in variables if v["name"] == variable)
    assert wanted["name"] == secret["metadata"]["name"]
    assert wanted["key"] in secret["stringData"]


@pytest.fixture
def compared(tmp_path: Path) -> Path:
    """A comparison as if it had been live: the server used half of a core and 30 MB, and was missed."""
    run = pa.run("single_server", duration=0.1, on="sim")
    assert isinstance(run, RunRecord)
    cores = 0.5 / run.environment.cpus
    live = msgspec.structs.replace(
        run,
        runtime="local",
        memory_mb=29.5,
        memory_by_role_mb={"server": 29.5, "client": 12},
        processes=1,
        utilisation={"server": {"cores": cores}},
    )
    killed = BlastRadius(
        architecture="single_server", role="server", process="server-0", runtime="local", attempted=10,
        lost=10, unknown=0, recovery_s=1.0, single_point_of_failure=True,
    )  # fmt: skip
    record = Comparison(job=run.job, runtime="local", runs=(live,), blast_radius=(killed,))
    (tmp_path / "record.json").write_bytes(msgspec.json.encode(record))
    (tmp_path / "simulated.json").write_bytes(msgspec.json.encode(run))
    return tmp_path / "record.json"


def test_requests_and_disruption_budgets_are_those_of_the_record(compared: Path, tmp_path: Path) -> None:
    made = pa.export("single_server", to="kubernetes", output=tmp_path / "k", measured=compared)
    assert made.requests["server"] == {"cpu": "500m", "memory": "30M"}
    assert made.requests["api"]["memory"] == "12M"
    objects = list(yaml.safe_load_all((tmp_path / "k" / "kubernetes.yaml").read_text()))
    (budget,) = (o for o in objects if o["kind"] == "PodDisruptionBudget")
    assert budget["spec"]["maxUnavailable"] == 0


def test_what_cannot_be_exported_is_said_in_one_line(compared: Path, tmp_path: Path) -> None:
    def refusal(name: str, **options: Any) -> str:
        with pytest.raises(ValueError) as refused:
            pa.export(name, **{"to": "compose", "output": tmp_path / "new", **options})
        assert not (tmp_path / "new").exists()
        assert "\n" not in str(refused.value)
        return str(refused.value)

    assert "it needs NodeJs" in refusal("service_oriented")
    assert "force replaces" in refusal("single_server", output=tmp_path)
    assert "compose or kubernetes" in refusal("single_server", to="swarm")
    simulated = tmp_path / "simulated.json"
    assert "on sim, which measures no memory" in refusal("single_server", measured=simulated)
    assert "not raft" in refusal("raft", measured=compared)
