"""Every sandbox does what ``sandbox/interface.py`` says."""

from __future__ import annotations

import asyncio
import http.server
import signal
import threading
import time
from pathlib import Path

import pytest
from running import MOUNTED, Running, project

from polyarch.own_systems.sandbox.containers import hub_client
from polyarch.runtimes.links.rules import Rule
from rewinding import require

SANDBOXES = [
    pytest.param("local", marks=pytest.mark.local),
    pytest.param("engine", marks=pytest.mark.docker),
    pytest.param("engine in another kernel", marks=pytest.mark.docker),
]
WITHOUT_NFT_SOCKET = """
from polyarch.own_systems.sandbox.containers import firewall
firewall._LISTENS = firewall._expression("absent")
"""


class External(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"external")


@pytest.fixture(scope="module", params=SANDBOXES)
def system(request, tmp_path_factory):
    if request.param == "local":
        request.getfixturevalue("namespaces")
    with (
        http.server.ThreadingHTTPServer(("127.0.0.1", 0), External) as server,
        pytest.MonkeyPatch.context() as patch,
    ):
        threading.Thread(target=server.serve_forever, daemon=True).start()
        external = f"host.docker.internal:{server.server_port}"
        if request.param == "engine in another kernel":
            patch.setattr(hub_client, "PROBE", "unreachable")
            patch.setattr(hub_client, "HUB", (*hub_client.HUB[:-1], WITHOUT_NFT_SOCKET + hub_client.HUB[-1]))
        file = project(tmp_path_factory.mktemp("project"), polyarch_yaml=f"outside: ['{external}']")
        with Running(file, engine=request.param != "local", resend=True) as running:
            running.external = external
            yield running
        server.shutdown()


def disturbed(system, *rules):
    system.wait(system.sandbox.disturb(rules))


def waits_until(system, repair, path):
    """The answer to a request that must not arrive before the repair."""

    async def scenario():
        request = asyncio.ensure_future(system.asking("a", path))
        await asyncio.sleep(0.7)
        assert not request.done()
        await repair()
        return await request

    return system.wait(scenario())


def test_services_start_and_show_their_ports(system):
    assert {name: one.ports for name, one in system.started.items()} == {
        "a-0": (8000,), "b-0": (8000,), "returning-0": (8000,), "task-0": (),
    }  # fmt: skip


def test_round_trips_are_recorded_on_this_machines_clock(system):
    system.wait(system.sandbox.exchanges())
    began = time.monotonic()
    assert system.ask("a", "/call/b:8000/hello") == "ok"
    ended = time.monotonic()
    outer, inner = system.wait(system.sandbox.exchanges())
    assert (outer.source, outer.target, outer.what) == ("client", "a-0", "GET /call/b:8000/hello")
    assert (inner.source, inner.target, inner.what, inner.status) == ("a-0", "b-0", "GET /hello", 200)
    assert began - 0.05 < outer.start < inner.start < inner.end <= outer.end < ended + 0.05


def test_a_port_without_a_listener_is_refused(system):
    assert system.ask("a", "/connect/b:8001") == "failed: ConnectionRefusedError"


def test_a_killed_service_fails_until_it_is_started_and_has_lost_its_memory(system):
    assert int(system.ask("b", "/count")) < int(system.ask("b", "/count"))
    system.wait(system.sandbox.kill("b-0"))
    assert system.ask("a", "/connect/b:8000").startswith("failed")
    assert system.ask("b", "/count") == ""
    system.wait(system.sandbox.start("b-0"))
    system.until(lambda: system.ask("a", "/connect/b:8000") == "ok")  # Podman's DNS follows a moment later
    assert system.ask("a", "/call/b:8000/count") == "1"
    assert system.wait(system.sandbox.ended()) == []


def test_a_paused_service_answers_when_it_resumes(system):
    system.wait(system.sandbox.kill("b-0", signal.SIGSTOP))
    assert waits_until(system, lambda: system.sandbox.kill("b-0", signal.SIGCONT), "/call/b:8000/") == "ok"


@pytest.mark.slow
def test_a_cut_link_holds_requests_until_it_is_healed_and_spares_others(system):
    disturbed(system, Rule(sources=("a-0",), targets=("b-0",), loss=1.0))
    assert system.ask("returning", "/call/b:8000/") == "ok"
    assert system.ask("a", "/connect/b:8000") == "failed: TimeoutError"
    assert waits_until(system, lambda: system.sandbox.disturb([]), "/call/b:8000/") == "ok"


def test_a_delay_applies_to_the_handshake_and_to_the_request(system):
    disturbed(system, Rule(sources=("a-0",), targets=("b-0",), delay=0.3))
    began = time.monotonic()
    assert system.ask("a", "/call/b:8000/") == "ok"
    assert time.monotonic() - began >= 0.6
    disturbed(system)


def test_a_muted_service_does_the_work_and_its_answer_is_lost(system):
    before = int(system.ask("b", "/count"))
    disturbed(system, Rule(sources=("b-0",), targets=("a-0",), mute=1.0))
    assert system.ask("a", "/call/b:8000/count").startswith("failed")
    disturbed(system)
    assert int(system.ask("b", "/count")) == before + 2


def test_a_crash_is_reported_with_its_cause_and_only_a_policy_restarts(system):
    for name in ("b", "returning"):
        system.ask(name, "/crash")
        (ended,) = system.until(lambda: system.wait(system.sandbox.ended()))
        assert (ended.process, ended.status, ended.cause) == (f"{name}-0", 3, "RuntimeError: asked to crash")
    system.until(lambda: system.ask("a", "/call/returning:8000/") == "ok")
    assert system.ask("b", "/") == ""
    system.wait(system.sandbox.start("b-0"))
    assert system.ask("a", "/call/b:8000/") == "ok"


def test_processor_time_and_memory_are_measured(system):
    before = system.wait(system.sandbox.used())["a-0"]
    system.ask("a", "/compute")
    after = system.wait(system.sandbox.used())["a-0"]
    assert 0.15 < after.cpu_s - before.cpu_s < 1.0
    assert 3 < after.memory_mb < 200


def test_writes_go_to_a_copy_of_the_project(system):
    assert system.ask("a", "/write/data.txt") == "ok"
    assert system.ask("a", "/read/data.txt") == "changed"
    assert (system.folder / "data.txt").read_text() == "original"


@pytest.mark.parametrize("system", SANDBOXES[1:], indirect=True)  # test_lab.py has it for local
def test_a_listed_external_service_is_reached_and_can_be_cut_off(system):
    assert system.ask("a", f"/call/{system.external}/") == "external"
    assert system.ask("a", "/connect/host.docker.internal:8000") == "failed: ConnectionRefusedError"
    disturbed(system, Rule(sources=("a-0",), loss=1.0, targets=("host.docker.internal",)))
    assert waits_until(system, lambda: system.sandbox.disturb([]), f"/call/{system.external}/") == "external"


def test_logs_have_a_place_that_outlives_the_run(system):
    assert not Path(system.sandbox.description.logs).is_relative_to(system.janitor.folder)


@pytest.mark.parametrize("sandbox", SANDBOXES[:2])
def test_a_store_listens_before_a_program_that_connects_only_once(request, tmp_path, sandbox):
    if sandbox == "local":
        request.getfixturevalue("namespaces")
        require("redis-server")
    text = f"""services:
  web: {{{MOUNTED.replace("probe.py", "once.py")}, ports: ["8000"], depends_on: [db]}}
  db:
    image: redis:7
    command: [sh, -c, "sleep 1.5; exec redis-server --protected-mode no"]
    expose: ["6379"]
"""
    once = """import http.server, socket
error = socket.socket().connect_ex(("db", 6379))
http.server.HTTPServer(("", 8001 if error else 8000), None).serve_forever()
"""
    with Running(project(tmp_path, text, once_py=once), engine=sandbox == "engine") as system:
        assert system.started["web-0"].ports == (8000,)
