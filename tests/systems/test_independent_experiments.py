"""An experiment's findings do not depend on what ran before it, so any copy may run it."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]

SHOP = Path(__file__).parents[2] / "examples/shop"


def causes(folder, *ways):
    found = pa.run(folder / "compose.yaml", on="local", parts=["web1", "web2"], fault_kinds=ways, workers=1)
    return {(one.part, one.fault, one.cause) for one in found.findings if not one.call}


@pytest.mark.further
def test_a_balancer_has_forgotten_earlier_faults_and_both_replicas_get_the_same_findings(monkeypatch):
    monkeypatch.setenv("POLYARCH_LONGEST_TIMEOUT", "2s")
    found = causes(SHOP, "crash", "pause", "partition", "deploy")
    assert found >= {
        (part, way, "timeout-fires") for part in ("web1", "web2") for way in ("crash", "partition")
    }
    assert ("web1", "deploy", "fail-timeout") in found


@pytest.mark.further
def test_the_advice_for_a_rolling_deployment_removes_its_finding(tmp_path):
    settings = shutil.copytree(SHOP, tmp_path / "shop") / "nginx.conf"
    settings.write_text(settings.read_text().replace(":8000;", ":8000 fail_timeout=1s;"))
    assert causes(settings.parent, "deploy") == {("web1", "deploy", "dropped-on-stop")}


BUSY = """
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(0.2)
        self.send_response(200)
        self.end_headers()

ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""
BALANCED = """
services:
  nginx:
    image: nginx
    ports: ["127.0.0.1:8080:80"]
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf"]
    depends_on: [web1, web2]
  web1: &web {image: python, command: python /app/web.py, volumes: [".:/app"], expose: [8000]}
  web2: *web
"""


def test_neither_a_round_robin_nor_a_request_in_progress_hides_what_a_killed_replica_does(tmp_path):
    shutil.copy(SHOP / "nginx.conf", tmp_path)
    (tmp_path / "web.py").write_text(BUSY)
    (tmp_path / "compose.yaml").write_text(BALANCED)
    (tmp_path / "polyarch.yaml").write_text("visits: {both: [GET /a, GET /b]}")
    found = pa.run(
        tmp_path / "compose.yaml", on="local", parts=["web1", "web2"], quick=True, rate=30, workers=1
    )
    assert [{*one.reaches} for one in found.proof.asked] == [{"nginx", "web1", "web2"}] * 2
    assert [(one.part, one.cause) for one in found.findings] == [
        ("web1", "timeout-fires"),
        ("web2", "timeout-fires"),
    ]
