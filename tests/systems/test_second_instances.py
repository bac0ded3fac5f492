"""``break --as replicas``, and ``choose`` for a system that it blocks."""

import re
import shutil
from pathlib import Path

import pytest
import yaml

import polyarch as pa
from instances import check_replicas

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]

BUSY = """
import http.server, os, socketserver, sys, time

class Handler(http.server.BaseHTTPRequestHandler):
    is_loaded = False

    def do_GET(self):
        seconds = (0.06 if self.path.endswith("slow") else 0.003) + (0 if Handler.is_loaded else 0.3)
        Handler.is_loaded, end = True, time.thread_time() + seconds
        while time.thread_time() < end:
            pass
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"ok")

server = socketserver.ForkingTCPServer if "forks" in sys.argv else socketserver.ThreadingTCPServer
server.allow_reuse_address = True
server(("", int(os.environ["PORT"])), Handler).serve_forever()
"""


def test_each_cause_is_found_behind_a_front_that_keeps_its_connections(tmp_path):
    check_replicas(tmp_path, "local", seeds=True)


@pytest.mark.further
def test_choose_says_what_must_change_first(tmp_path):
    project = shutil.copytree(Path(__file__).parents[2] / "examples/gallery", tmp_path / "gallery")
    choice = pa.choose(project, "replicated", on="local", rate=50, survive="any", expect="p99<1s")
    replays = [remark for remark in choice.remarks if "polyarch replay" in remark]
    assert replays
    assert not any("--rate" in remark for remark in replays)
    (again,) = (remark for remark in choice.remarks if "polyarch choose" in remark)
    assert again.endswith(".polyarch/application.yaml --survive any --expect 'p99<1s'")
    assert choice.obstacles == ("logins live in one process; files lie in /app/media",)
    assert choice.exit_code == 1
    assert "only simulated, because the application must change first" in " ".join(choice.answer)
    assert "failover" not in choice.checked
    assert choice.commands[-1].endswith(".polyarch/plan.json")
    assert "logins live in one process" in (project / ".polyarch/plan.json").read_text()
    assert "get-photos-heron" in (project / ".polyarch/application.yaml").read_text()
    assert not (project / "media").exists()


@pytest.mark.further
def test_choose_finds_the_cost_of_each_request_and_the_one_core_of_python(tmp_path):
    (tmp_path / "app.py").write_text(BUSY)
    (tmp_path / "Procfile").write_text("web: python3 app.py\n")
    (tmp_path / "polyarch.yaml").write_text(
        "visits: {use: [GET /a/long/path/to/the/api/of/slow, GET /quick, GET /quick, GET /quick, GET /quick]}"
    )
    choice = pa.choose(tmp_path, "one_server", on="local", rate=40)
    described = yaml.safe_load((tmp_path / ".polyarch/application.yaml").read_text())["requests"]
    times = {name: float(re.search(r"([\d.]+)ms", kind["steps"][0])[1]) for name, kind in described.items()}
    assert 60 < times["get-path-to-the-api-of-slow"] < 70
    assert 3 < times["get-quick"] < 9
    assert 45 < choice.one_process_per_s["web"] < 70
    assert any("twice as many GET /a/long" in remark for remark in choice.remarks)
    assert "web: {cores: 1}" in (tmp_path / ".polyarch/application.yaml").read_text()


@pytest.mark.further
def test_choose_says_what_its_time_limit_has_left_unmeasured(tmp_path):
    (tmp_path / "app.py").write_text(BUSY)
    (tmp_path / "Procfile").write_text("web: python3 app.py\n")
    (tmp_path / "polyarch.yaml").write_text("visits: {use: [GET /slow]}")
    choice = pa.choose(tmp_path, on="local", rate=1, time_limit="1ms")
    assert choice.best
    assert choice.exit_code == 3
    assert "the processor time of GET /slow" in " ".join(choice.answer)


@pytest.mark.further
def test_choose_does_not_blame_one_core_on_a_server_that_forks(tmp_path):
    (tmp_path / "app.py").write_text(BUSY.replace("is_loaded = False", "is_loaded = True"))
    (tmp_path / "Procfile").write_text("web: python3 app.py forks\n")
    (tmp_path / "polyarch.yaml").write_text("visits: {use: [GET /slow]}")
    choice = pa.choose(tmp_path, "one_server", on="local", rate=10)
    assert choice.best
    assert choice.one_process_per_s == {}
