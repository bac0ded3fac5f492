"""What only an engine offers, and what it must not touch."""

from __future__ import annotations

import json
import signal
import time
import urllib.request

import pytest
from running import MOUNTED, PROBE, ROOT, Running, compose, on_the_engine, polyarch, project, started

from polyarch.own_systems.readers.engine import connect, find_engine
from polyarch.runtimes.links.rules import Rule

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

PAIR = f"services:\n  a: {{{MOUNTED}, ports: ['8000']}}\n  b: {{{MOUNTED}, expose: ['8000']}}\n"
CALL = ("--ask", "GET /call/b:8000/")


def test_the_network_is_as_the_file_describes_it(tmp_path):
    text = f"""
services:
  a: {{{MOUNTED}, networks: [front, back], links: ["b:linked"], hostname: alpha}}
  b:
    {{{MOUNTED}, container_name: famous, environment: [PLAIN_BIND=1], mem_limit: 64m,
     networks: {{back: {{ipv4_address: 10.88.77.7, aliases: [other]}}}}}}
  twins: {{{MOUNTED}, deploy: {{replicas: 2}}, networks: [front]}}
  optional: {{image: 127.0.0.1:5000/absent, profiles: [tools]}}
networks:
  front:
  back: {{ipam: {{config: [{{subnet: 10.88.77.0/24}}]}}}}
"""
    override = "services: {b: {environment: {FROM: 'override $$5'}}}"
    with Running(project(tmp_path, text, compose_override_yaml=override), engine=True) as system:
        ask = system.ask
        assert {ask("a", f"/resolve/{name}") for name in ("b", "famous", "other", "linked")} == {"10.88.77.7"}
        assert ask("b", "/env/FROM") == "override $5"
        assert {s.name: s for s in system.description.services}["b"].environment["FROM"] == "override $5"
        assert ask("twins", "/connect/b:8000").startswith("failed")  # they share no network
        # A service that announces its address, as Redis replicas and Kafka brokers do, is reached there.
        assert ask("a", f"/call/{ask('b', '/resolve/')}:8000/peer") in ask("b", "/resolve/alpha").split()
        assert ("a-0", "b-0") in {(one.source, one.target) for one in system.wait(system.sandbox.exchanges())}
        # The engine's machine is at the gateway, with whatever else listens there.
        assert ask("b", "/connect/10.88.77.1:5000") == "failed: ConnectionRefusedError"
        assert ask("a", "/udp/b") == "echo"
        system.wait(system.sandbox.disturb([Rule(sources=("a-0",), targets=("b-0",), loss=1.0)]))
        assert ask("a", "/udp/b") == "failed: TimeoutError"
        system.wait(system.sandbox.disturb([Rule(sources=("a-0",), targets=("b-0",), loss=0.5)]))
        asked = [system.loop.create_task(system.asking("a", "/udp/b")) for _ in range(24)]
        assert {system.wait(one) for one in asked} >= {"echo", "failed: TimeoutError"}
        system.wait(system.sandbox.disturb([]))
        assert ask("a", "/udp/b") == "echo"

        assert len(ask("a", "/resolve/twins").split()) == 2
        system.wait(system.sandbox.kill("twins-1"))
        assert len(ask("a", "/resolve/twins").split()) == 1
        assert {ask("twins", "/") for _ in range(4)} == {"ok"}
        system.wait(system.sandbox.kill("b-0"))
        assert ask("a", "/resolve/b") == "failed: gaierror"
        system.wait(system.sandbox.start("b-0"))  # its old connections do not keep the port
        assert ask("a", "/call/10.88.77.7:8000/") == "ok"
        assert system.wait(system.sandbox.containers["b-0"].inspect())["HostConfig"]["Memory"] == 64 << 20


def test_a_running_copy_and_the_users_files_are_not_touched(tmp_path):
    text = f"""
name: mine
services:
  a:
    {{{PROBE}, container_name: mine-a, ports: ["127.0.0.1:8123:8000"], stop_grace_period: 0s, volumes:
     ["./probe.py:/app/probe.py", "./data.txt:/app/data.txt", "kept:/app/kept", "bound:/app/bound"]}}
volumes:
  kept: {{name: precious}}
  bound: {{driver_opts: {{type: none, o: bind, device: "{tmp_path}/probes/bound"}}}}
networks:
  default: {{name: mine-network}}
"""
    file = project(tmp_path, text, polyarch_yaml="services: {a: {volumes: ['./absent:/absent:ro']}}")
    file.with_name("bound").mkdir()
    files = sorted(file.parent.rglob("*"))
    compose(file, "up", "--detach")
    try:
        compose(file, "exec", "a", "sh", "-c", "echo -n mine > kept/file")
        before = compose(file, "ps", "--quiet")
        with Running(file, engine=True) as system:
            assert system.ask("a", "/read/kept/file") == "failed: FileNotFoundError"
            for name in ("kept/file", "bound/file", "data.txt"):
                assert system.ask("a", f"/write/{name}") == "ok"
            system.wait(system.sandbox.kill("a-0"))
        assert compose(file, "ps", "--quiet") == before
        assert compose(file, "exec", "a", "cat", "kept/file", "data.txt") == "mineoriginal"
        assert sorted(file.parent.rglob("*")) == files
    finally:
        compose(file, "down", "--volumes")


def test_every_obstacle_before_the_start_is_listed_with_its_line(tmp_path):
    text = f"""services:
  absent:
    image: 127.0.0.1:5000/absent
  unbuilt:
    build: .
  powerful:
    image: busybox
    privileged: true
    volumes: ["{tmp_path}/elsewhere:/elsewhere"]
"""
    file = project(tmp_path, text, Dockerfile="FROM busybox\nRUN echo 'error: no compiler'; false")
    code, _, err = polyarch("run", file, "--on", "docker", "--logs", tmp_path / "logs")
    items = err.split("\n  - ")[1:]
    assert code == 2
    assert [item.split("compose.yaml:")[1].split(":")[0] for item in items] == ["8", "9", "3", "5"]
    for item, words in zip(
        items, ("--allow privileged", "--allow mounts", "cannot be pulled", "cannot be built")
    ):
        assert words in item
    assert "no compiler" in (tmp_path / "logs/unbuilt-build.txt").read_text()
    assert not (tmp_path / "elsewhere").exists()


def test_every_service_that_does_not_start_is_listed_and_its_logs_are_kept(tmp_path):
    text = f"""services:
  crashing:
    image: busybox
    command: sh -c 'echo the cause > /tmp/error.log; echo "FATAL - see error.log"; exit 4'
  waiting: {{image: busybox, command: sleep 999, depends_on: {{sick: {{condition: service_healthy}}}}}}
  sick:
    image: busybox
    command: sleep 999
    healthcheck: {{test: "echo no database; false", interval: 1s, retries: 2}}
  hidden: {{{MOUNTED}, ports: ["8000"], environment: [BIND=127.0.0.1]}}
"""
    code, _, err = polyarch("run", project(tmp_path, text), "--on", "docker", "--logs", tmp_path / "logs")
    crashing, sick, hidden = err.split("\n  - ")[1:]
    assert code == 2
    assert "compose.yaml:2: crashing ended with status 4 (FATAL - see error.log)" in crashing
    assert "compose.yaml:9: sick is unhealthy (no database)" in sick
    assert "compose.yaml:10: hidden listens on port 8000 of its own localhost only" in hidden
    assert f"the logs are in {tmp_path / 'logs'}" in err
    assert (tmp_path / "logs/crashing-0-files/tmp_error.log").read_text() == "the cause\n"


FORKING = """import os, socket, sys, time
server = socket.create_server(("", 8000))
if os.fork():
    os.wait()
    sys.exit(3)
until = time.monotonic() + 1.5
while time.monotonic() < until:
    pass
import shop
"""


def test_a_start_that_fails_behind_a_port_or_a_watcher_is_reported_without_waiting_for_others(tmp_path):
    text = f"""services:
  web: {{{MOUNTED.replace("probe.py", "forking.py")}, ports: ["8000"]}}
  watched:
    image: busybox
    command: [sh, -c, "echo 'Error: no module'; echo app crashed - waiting for file changes; sleep 999"]
    ports: ["3000"]
  patient: {{image: busybox, command: sleep 999, ports: ["4000"]}}
"""
    code, _, err = polyarch("run", project(tmp_path, text, forking_py=FORKING), "--on", "docker")
    web, watched = err.split("\n  - ")[1:]  # the third would be given up only after a minute
    assert code == 2
    assert "web ended with status 3 (ModuleNotFoundError: No module named 'shop')" in web
    assert "watched has crashed, and waits for an edit (Error: no module)" in watched


def test_what_compose_would_leave_running_is_examined_with_notes(tmp_path):
    text = """x-asking: &asking {command: sh -c 'nc slow 80 -e true && exec httpd -f'}
services:
  slow:
    image: busybox
    command: sh -c 'sleep 4; exec httpd -f -p 80'
    expose: ["80"]
    healthcheck: {test: curl localhost, interval: 1s, retries: 1}
  hasty: {image: busybox, <<: *asking, expose: ["80"], depends_on: [slow]}
  retrying: {image: busybox, <<: *asking, expose: ["80"], restart: always}
  once: {image: busybox, command: "true"}
"""
    with Running(project(tmp_path, text), engine=True) as system:
        assert [name for name, one in system.started.items() if one.completed] == ["once-0"]
        unhealthy, raced = system.sandbox.limits
        assert "compose.yaml:7: slow runs, but its health check has not succeeded" in unhealthy
        assert "hasty ended at its first start, before slow was ready" in raced
        assert system.wait(system.sandbox.ended()) == []


def test_an_image_is_built_again_only_when_its_files_or_its_base_have_changed(tmp_path, capsys):
    text = "services: {a: {build: ., image: mine, command: httpd -f, expose: ['80']}}"
    file = project(tmp_path, text, Dockerfile="FROM base\nCOPY data.txt /")

    def is_built():
        with Running(file, engine=True):
            return "building a" in capsys.readouterr().err

    with connect(find_engine()) as client:
        client.tag("busybox", "base")
        assert (is_built(), is_built()) == (True, False)
        file.with_name("data.txt").write_text("newer")
        assert is_built()
        client.tag("nginx:alpine", "base")
        assert is_built()
        assert not client.images("mine")


def test_an_image_is_pulled_and_consent_is_honoured(tmp_path):
    with connect(find_engine()) as client:
        client.tag("busybox", "127.0.0.1:5000/pulled")
        assert "error" not in client.push("127.0.0.1:5000/pulled", "latest", auth_config={})
        client.remove_image("127.0.0.1:5000/pulled")
    (tmp_path / "elsewhere").mkdir()
    text = f"""services:
  web:
    image: 127.0.0.1:5000/pulled
    command: sh -c 'echo hello > /elsewhere/index.html; exec httpd -f -p 80 -h /elsewhere'
    ports: ["80", "443"]
    volumes: ["{tmp_path}/elsewhere:/elsewhere"]
"""
    code, out, err = polyarch("run", project(tmp_path, text), "--allow", "mounts", "--quick", "--json", "-")
    record = json.loads(out)
    assert (code, record["runtime"], record["run"]["runtime"]) == (0, "docker", "docker")
    assert "pulling 127.0.0.1:5000/pulled" in err
    assert any("web does not listen on port 443" in note for note in record["notes"])
    assert (tmp_path / "elsewhere/index.html").read_text() == "hello\n"


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"compose_override_yaml": "services: {b: {privileged: true}}"}, "--allow privileged"),
        ({"compose_override_yaml": "services: {b: {image: '127.0.0.1:5000/python'}}"}, "cannot be pulled"),
    ],
)
def test_what_the_engine_cannot_run_is_an_error(tmp_path, change, reason):
    code, _, err = polyarch("run", project(tmp_path, PAIR, **change), "--duration", 0.5)
    assert code == 2
    assert reason in err
    assert "running on local" not in err


def test_local_programs_that_the_settings_name_run_on_local_and_one_line_says_why(tmp_path):
    file = project(tmp_path, PAIR, polyarch_yaml="services: {b: python probe.py}")
    code, out, err = polyarch("run", file, "--duration", 0.5, "--json", "-")
    assert (code, json.loads(out)["runtime"]) == (0, "local")
    (line,) = [line for line in err.splitlines() if "running on local" in line]
    assert "names a local program for b" in line


@pytest.mark.parametrize(
    ("signum", "moment"),
    [
        (signal.SIGINT, "running"),
        (signal.SIGTERM, "starting"),
        (signal.SIGKILL, "starting"),
        (signal.SIGKILL, "running"),
    ],
)
def test_nothing_is_left_after_a_signal(tmp_path, signum, moment):
    before = on_the_engine()
    with started("run", project(tmp_path, PAIR), "--serve") as process:
        if moment == "running":
            address = process.stdout.readline().split()[-1]
            assert urllib.request.urlopen(f"{address}call/b:8000/").read() == b"ok"
        while not any("holder" in name for name in on_the_engine()):
            assert process.poll() is None
            time.sleep(0.05)
        process.send_signal(signum)
        process.wait(60)
    deadline = time.monotonic() + (60 if signum == signal.SIGKILL else 0)
    while on_the_engine() != before and time.monotonic() < deadline:
        time.sleep(0.2)
    assert on_the_engine() == before


def test_faults_are_injected_and_recorded(tmp_path):
    faults = ("--fault", "delay:200ms:a>b@0.5-1.5", "--fault", "crash:a@2-2.5")
    recording = tmp_path / "recording.json"
    code, out, _ = polyarch(
        "run", project(tmp_path, PAIR), *CALL, *faults, "--duration", 4, "--record", recording, "--json", "-"
    )
    record = json.loads(out)
    assert (code, record["runtime"]) == (0, "docker")
    assert record["latency_ms"]["max"] > 400
    assert record["operations"]["ok"] < record["operations"]["attempted"]
    assert record["memory_by_role_mb"]["b"] > 3
    assert "b-0" in recording.read_text()


def test_setups_are_compared_and_those_for_programs_are_explained(tmp_path):
    options = ("--no-saturate", "--no-kills", "--rounds", 1, "--duration", 1, "--json", "-")
    text = PAIR + "  proxy: {image: 'nginx:alpine', healthcheck: {test: 'true', interval: 1s}}\n"
    code, out, _ = polyarch("compare", project(tmp_path, text, polyarch_yaml="front: a"), *CALL, *options)
    record = json.loads(out)
    runs = {run["architecture"].partition("=")[2]: run for run in record["runs"]}
    assert (code, set(runs)) == (0, {"", "replicas", "cache", "timeout"})
    assert {run["runtime"] for run in runs.values()} == {"docker"}
    assert runs["replicas"]["nodes"]["b"] == 2
    assert "--on local" in record["gaps"]["compose.yaml:setup=functions"]


def test_a_service_is_scaled(tmp_path):
    options = ("--nodes", "b=1,2,3", "--rounds", 1, "--duration", 0.3, "--clients", 2, "--json", "-")
    _, out, err = polyarch("scale", project(tmp_path, PAIR), *CALL, *options)
    record = json.loads(out or json.dumps(err))
    assert (record["runtime"], len(record["points"])) == ("docker", 3)
    assert record["capacity"]["calls"] == [["client", "a"], ["a", "b"]]


def test_the_shop_has_the_same_weaknesses_on_both_sandboxes():
    found = {}
    for on in ("docker", "local"):
        _, out, err = polyarch(
            "run", ROOT / "examples/shop/compose.yaml", "--on", on, "--quick", "--json", "-"
        )
        assert out, err
        failures = json.loads(out)["failures"]
        single = {card["role"] for card in failures if card["single_point_of_failure"]}
        crashes = {
            card["role"]
            for card in failures
            if "worker" in (card.get("consequences") or {}).get("stay_down", ())
        }
        found[on] = single, crashes
        assert single >= {"nginx", "redis", "db"}
        assert not single & {"web1", "web2"}
        assert "redis" in crashes
    assert found["docker"] == found["local"]
