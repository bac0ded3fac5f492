"""The winner of ``choose`` starts with Compose, and serves its journey through the balancer."""

import contextlib
import shlex
import sqlite3
import subprocess
import time

import pytest
from exported_plans import surviving_choice
from running import compose_program
from test_standby_in_a_container import APP

import polyarch as pa
from polyarch.own_systems.readers.engine import connect, find_engine

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

COMPOSE = """
services:
  web:
    build: .
    container_name: the-only-one
    environment: {DB: db, REPLICA: db}
    command: python3 /code/app.py
    volumes: [".:/code", "./uploads:/uploads"]
    ports: ["127.0.0.1::8000"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:17
    command: postgres -c config_file=/etc/own.conf -c max_worker_processes=12
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes:
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
      - ./own.conf:/etc/own.conf
      - ./rows:/var/lib/postgresql/data
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s, retries: 60}
"""
SETTINGS = """listen_addresses = '*'
unix_socket_directories = '/tmp, /var/run/postgresql'
max_connections = 200
"""
ASK = """import sys, urllib.request as r
print(r.urlopen(r.Request("http://web-balancer:8000/notes", method=sys.argv[1]), timeout=20).status)
"""


def test_it_serves_without_one_replica_and_its_standby_can_be_promoted(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "Dockerfile").write_text('FROM python:3-slim\nCOPY app.py /\nCMD ["python3", "/app.py"]\n')
    (tmp_path / "compose.yaml").write_text(COMPOSE)
    (tmp_path / "schema.sql").write_text("CREATE TABLE notes (word text)")
    (tmp_path / "own.conf").write_text(SETTINGS)
    (tmp_path / "rows").mkdir()
    (tmp_path / "rows/real").write_text("real")
    with contextlib.closing(sqlite3.connect("real [1].db")) as database:
        database.execute("CREATE TABLE notes (word)")
    surviving_choice().save("plan.json")
    [start] = pa.export("compose.yaml", measured="plan.json").start
    command = [*compose_program(), *shlex.split(start)[2:-2]]

    def compose(*words):
        done = subprocess.run([*command, *words], capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stderr + subprocess.getoutput(shlex.join([*command, "logs"]))
        return done.stdout.strip()

    def ask(method):
        return compose("exec", "--index", "2", "web", "python3", "-c", ASK, method)

    def on_the_standby(query):
        return compose("exec", "db-standby", "psql", "-h", "127.0.0.1", "-U", "postgres", "-Atc", query)

    try:
        compose("up", "--build", "--wait")
        assert len(compose("ps", "--quiet", "web").split()) == 2
        assert compose("port", "web-balancer", "8000").startswith("127.0.0.1:")
        assert [ask("POST"), ask("GET")] == ["200", "200"]
        seen = compose("exec", "web", "sh", "-c", "touch /code/new /uploads/new; find /code")
        assert "/code/app.py" in seen
        assert "real" not in seen
        assert not (tmp_path / "new").exists()
        assert [file.name for file in (tmp_path / "rows").iterdir()] == ["real"]
        first = next(
            name for name in compose("ps", "--format", "{{.Name}}", "web").split() if "web-1" in name
        )
        with connect(find_engine()) as client:
            client.kill(first)
        assert [ask("GET") for _ in range(3)] == ["200"] * 3
        deadline = time.monotonic() + 30
        while on_the_standby("SELECT word FROM notes") != "milk":
            assert time.monotonic() < deadline
        compose("kill", "db")
        compose("restart", "--no-deps", "db-standby")
        compose("up", "--no-deps", "--wait", "db-standby")
        assert on_the_standby("SELECT pg_promote()") == "t"
        assert on_the_standby("INSERT INTO notes VALUES ('tea')") == "INSERT 0 1"
    finally:
        compose("down", "--volumes", "--timeout", "0", "--rmi", "local")
