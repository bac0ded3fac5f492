"""What a run takes from the engine's inspection, and what it says when the images did not run."""

import json
from xml.etree import ElementTree

import pytest
import yaml
from running import polyarch, project

pytestmark = pytest.mark.docker

WEB = """
import http.server, socket

class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with socket.create_connection(("db", 6379), 1) as db:
            db.sendall(b"AUTH plum-7-orchard\\r\\nINCR sold\\r\\nQUIT\\r\\n")
            self.send_response(200 if b":" in db.makefile("rb").read() else 500)
        self.end_headers()

http.server.ThreadingHTTPServer(("", 8000), Web).serve_forever()
"""
COMPOSE = """
services:
  web: {image: python:3-slim, command: python3 /app/web.py, volumes: ['.:/app:ro'], ports: ['8000']}
  db: {build: ., volumes: ['kept:/srv']}
volumes: {kept: }
"""
REDIS = """FROM redis:7
COPY redis.conf /etc/own/redis.conf
VOLUME /srv/redis
CMD ["redis-server", "/etc/own/redis.conf"]
"""
BRIEFLY = ("--fault-kinds", "crash", "--parts", "db", "--ask", "GET /", "--json", "-")


def test_the_remedies_keep_the_images_command_and_name_its_volume(tmp_path):
    settings = "requirepass plum-7-orchard\ndir /srv/redis\n"
    file = project(tmp_path, COMPOSE, web_py=WEB, Dockerfile=REDIS, redis_conf=settings)
    code, out, err = polyarch("run", file, "--on", "docker", "--fix", *BRIEFLY)
    assert code == 1, err  # Redis loses the count
    fix = json.loads(out)["fix"]
    assert yaml.safe_load(fix["override"])["services"]["db"] == {
        "command": "redis-server /etc/own/redis.conf --appendonly yes",
        "volumes": ["db-data:/srv/redis"],
    }
    assert [one["kind"] for one in fix["after"]] == ["down"]


def test_a_failed_build_is_an_error_and_no_reason_for_local_programs(tmp_path):
    file, junit = (
        project(tmp_path, COMPOSE, web_py=WEB, Dockerfile="FROM redis:7\nRUN false\n"),
        tmp_path / "j.xml",
    )
    code, _, error = polyarch("run", file, "--junit", junit, *BRIEFLY)
    assert code == 2
    assert "db-build.txt" in error
    assert "running on local" not in error
    assert "db" in ElementTree.parse(junit).find(".//error").text
