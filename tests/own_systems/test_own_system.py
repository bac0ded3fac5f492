"""A system of the user's own is run, measured and broken like any architecture."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest

import polyarch as pa
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.experiment.recording.format import load_recording
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.system import front_of
from polyarch.runtimes.base import SessionError

pytestmark = pytest.mark.local

SHOP = """
import json, urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Shop(BaseHTTPRequestHandler):
    def do_GET(self):
        with urllib.request.urlopen("http://localhost:7001" + self.path) as answer:
            body = answer.read()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_): pass

ThreadingHTTPServer(("127.0.0.1", 7000), Shop).serve_forever()
"""
USERS = """
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Users(BaseHTTPRequestHandler):
    def do_GET(self):  # the end of the connection ends the answer
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"user " + self.path.rpartition("/")[2].encode())

    def log_message(self, *_): pass

ThreadingHTTPServer(("127.0.0.1", 7001), Users).serve_forever()
"""


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    """Two services that find each other on localhost, as in a tutorial."""
    (tmp_path / "shop.py").write_text(SHOP)
    (tmp_path / "users.py").write_text(USERS)
    procfile = tmp_path / "Procfile"
    procfile.write_text(f"web: {sys.executable} shop.py\nusers: {sys.executable} users.py\n")
    return procfile


@pytest.mark.slow
def test_each_part_is_killed_and_the_worst_is_named(shop: Path):
    found = pa.run(shop, ask="GET /user/{1-9}", quick=True)
    assert isinstance(found, Diagnosis)
    assert (found.front, found.exit_code, found.lost) == ("web", 0, 0)
    (cost,) = found.requests
    assert cost.round_trips == 2
    assert [(step.target, step.depth) for step in cost.steps] == [("web", 0), ("users", 1)]
    assert {card.role: card.stopped for card in found.failures} == {
        "web": ("GET /user/{1-9}",),
        "users": ("GET /user/{1-9}",),
    }
    assert "the site is down for" in found.sentences[0]
    assert [(one.kind, one.fault) for one in found.findings] == [("down", "crash")] * 2
    assert found.findings[0].command.endswith("--ask 'GET /user/{1-9}' --parts web --fault-kinds crash")
    assert len(found.findings[0].repeat) <= 80
    assert [part["exercised"] for part in found.to_dict()["parts"]] == [True, True]
    assert sorted(path.name for path in shop.parent.iterdir()) == ["Procfile", "shop.py", "users.py"]


@pytest.mark.usefixtures("namespaces")
def test_a_recording_shows_the_requests_between_services(shop: Path, tmp_path: Path):
    pa.run(shop, ask="GET /user/{1-9}", duration=1, record=tmp_path / "shop.json")
    (made,) = load_recording(tmp_path / "shop.json").runs
    assert made.command == f"polyarch run {shop} requests --duration 1 --ask 'GET /user/{{1-9}}'"
    m, names = made.messages, [part.name for part in made.parts]
    hops = {(names[a], names[b]) for a, b, took in zip(m.source, m.target, m.took) if took >= 0}
    assert hops == {("client", "web-0"), ("web-0", "users-0"), ("users-0", "web-0"), ("web-0", "client")}
    assert all(made.names[name] == "http" for name in m.name)


@pytest.mark.slow
def test_faults_of_the_command_line_happen_between_services(shop: Path):
    calm = pa.run(shop, ask="GET /user/{1-9}", duration=1)
    assert (calm.lost, calm.exit_code) == (0, 0)
    muted = pa.run(shop, ask="GET /user/{1-9}", duration=2, faults=["mute:users@0.5-1.5"])
    assert 0 < muted.lost < muted.operations.attempted
    late = pa.run(shop, ask="GET /user/{1-9}", duration=1, faults=["delay:50ms:web>users@0-1"])
    assert late.latency_ms.p50 > calm.latency_ms.p50 + 50


@pytest.mark.slow
def test_a_service_can_be_tried_in_another_region(shop: Path):
    run = pa.run(shop, ask="GET /user/{1-9}", duration=1, place="users=frankfurt")
    assert run.latency_ms.p50 > 123  # the round trip between Dallas, where the others are, and Frankfurt
    assert run.regions == {"client": ("Dallas",), "web": ("Dallas",), "users": ("Frankfurt",)}


def test_a_service_that_does_not_start_says_why(tmp_path: Path):
    (tmp_path / "Procfile").write_text(f"web: {sys.executable} -c 'raise SystemExit(\"no such database\")'\n")
    with pytest.raises(SessionError, match="no such database"):
        pa.run(tmp_path / "Procfile")


@pytest.mark.slow
def test_services_run_as_functions_and_the_requests_that_wait_for_a_start_are_told_apart(shop: Path):
    run = pa.run(shop, setup="functions", keep=0.3, ask="GET /user/{1-9}", rate=0.125, duration=17)
    assert run.lost == 0
    assert run.nodes == {"web": 4, "users": 4}
    assert run.latency_ms.max > 50, "each request starts both services"
    assert run.metrics["cold_share"] == 1, "the two requests are 8 s apart"
    assert 0 < run.metrics["break_even_rate"] < 20


@pytest.mark.slow
def test_a_function_in_steady_use_is_not_stopped_although_each_connection_is_closed(shop: Path):
    run = pa.run(shop, setup="functions", keep=3, ask="GET /user/{1-9}", rate=2, duration=5)
    assert (run.lost, run.metrics["cold_share"]) == (0, 0)


@pytest.mark.slow
def test_a_request_between_services_that_takes_too_long_is_given_up(shop: Path):
    patient = pa.run(shop, ask="GET /user/{1-9}", duration=2, faults=["pause:users@0-2"])
    assert patient.lost == 0
    hasty = pa.run(shop, setup="timeout", ask="GET /user/{1-9}", duration=2, faults=["pause:users@0-2"])
    assert hasty.lost > 0


@pytest.mark.parametrize(
    ("services", "front"),
    [
        ({"db": ("Redis", [6379], []), "web": ("", [5000], []), "lb": ("nginx", [80], ["web"])}, "lb"),
        ({"db": ("PostgreSQL", [5432], []), "api": ("", [8000], ["db"])}, "api"),
        ({"db": ("PostgreSQL", [5432], []), "worker": ("", [], []), "web": ("", [], [])}, "web"),
        ({"dashboard": ("nginx", [80], ["api"]), "api": ("", [8000], [])}, "api"),
        ({"orders": ("", [8001], []), "api-gateway": ("", [8000], [])}, "api-gateway"),
        ({"frontend": ("nginx", [80], ["gateway"]), "gateway": ("", [8000], [])}, "gateway"),
        ({"gateway": ("", [8000], []), "nginx": ("nginx", [80], ["gateway"])}, "nginx"),
        ({"gateway": ("", [8001], []), "shop": ("", [8000], ["gateway"])}, "shop"),
    ],
)
def test_users_talk_to_no_database(services: dict[str, Any], front: str):
    made = tuple(
        Service(
            name=n,
            command=("x",),
            folder="/",
            what=what,
            published=tuple(ports),
            needs=dict.fromkeys(of, "started"),
        )
        for n, (what, ports, of) in services.items()
    )
    assert front_of(Description(name="shop", file="compose.yaml", root="/", services=made)) == front


@pytest.mark.slow
def test_a_system_that_never_answers_is_not_broken_any_further(tmp_path: Path):
    (tmp_path / "users.py").write_text(USERS.replace("send_response(200)", "send_error(500, 'no table')"))
    (tmp_path / "Procfile").write_text(f"web: {sys.executable} users.py\n")
    found = pa.run(tmp_path / "Procfile", ask="GET /user/1")
    assert isinstance(found, Diagnosis)
    assert (found.exit_code, found.failures) == (1, ())
    assert "No request succeeded" in found.sentences[0]
    assert any("GET /user/1 fails even without faults" in one for one in found.sentences)
    assert "GET /user/1 always fails: http-500" in found.remarks[0]


IMPATIENT = """
import os, socket, threading
line = socket.create_connection(("localhost", 7001))  # fails if the other one is not ready yet

def watch():
    line.recv(1)
    print("ConnectionError: the users have gone away", flush=True)
    os._exit(1)

threading.Thread(target=watch).start()
"""


@pytest.mark.slow
def test_a_service_that_dies_with_another_is_named_and_says_why(shop: Path):
    (shop.parent / "shop.py").write_text(IMPATIENT + SHOP)
    (shop.parent / "users.py").write_text("import time; time.sleep(1)\n" + USERS)
    found = pa.run(shop, ask="GET /user/{1-9}", quick=True)
    assert isinstance(found, Diagnosis)
    card = next(card for card in found.failures if card.role == "users")
    assert (card.recovery_s, card.consequences.stay_down) == (None, ("web",))
    assert any("web crashes when users is down, and nothing starts it again" in s for s in found.sentences)
    assert next(card for card in found.failures if card.role == "web").recovery_s is not None


FALLBACK = """
    def do_GET(self):
        try:
            with urllib.request.urlopen("http://localhost:7001" + self.path) as answer:
                body = answer.read()
        except OSError:
            body = b"nobody"
"""


@pytest.mark.slow
def test_an_answer_that_is_another_while_a_part_is_down_is_noticed(shop: Path):
    begin, _, rest = SHOP.partition("    def do_GET")
    (shop.parent / "shop.py").write_text(
        begin + FALLBACK.lstrip("\n") + rest[rest.index("        self.send") :]
    )
    found = pa.run(shop, ask="GET /user/1", quick=True)
    assert isinstance(found, Diagnosis)
    card = next(card for card in found.failures if card.role == "users")
    assert (card.lost + card.unknown, card.consequences.lasting) == (0, ())
    assert card.consequences.changed["GET /user/1"] > 0
    assert "other answers" in found.text()
    assert any("While users is down, GET /user/1 answers differently" in s for s in found.sentences)


ECHO = """
import socket
server = socket.create_server(("127.0.0.1", 7000))
while True:
    line, _ = server.accept()
    line.sendall(line.recv(1024).upper())
    line.close()
"""


@pytest.mark.slow
def test_a_plain_tcp_server_is_examined_and_an_unused_part_is_not_called_fine(shop: Path):
    (shop.parent / "shop.py").write_text(ECHO)
    found = pa.run(shop, ask="tcp: Hello", quick=True, parts="web")
    assert [(card.role, card.stopped) for card in found.failures] == [("web", ("tcp: Hello",))]
    assert "users was not exercised: no request reached it." in found.sentences
    assert found.exit_code == 3


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ({"parts": "db"}, "parts: unknown name 'db'; choose from web, users"),
        ({"fault_kinds": "fire"}, "choose from crash, pause"),
        ({"time_limit": "soon"}, "takes a duration"),
        ({"fix": True, "duration": 1}, "fix needs your own system"),
        ({"save_fix": __file__}, "it already exists"),
        ({"baseline": __file__}, "is not a Diagnosis"),
    ],
)
def test_options_are_checked_before_anything_starts(shop: Path, options, complaint):
    with pytest.raises(ValueError, match=complaint):
        pa.run(shop, **options)
