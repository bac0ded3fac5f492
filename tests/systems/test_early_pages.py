"""A saved journey is played faster than people made it."""

import json

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]

COMPOSE = """
services:
  web: {image: "python:3", working_dir: /app, volumes: [".:/app"], command: python web.py, ports: [8000]}
  db: {image: "redis:7"}
"""
WEB = """
import threading
import flask, redis
app, db = flask.Flask("web"), redis.Redis("db", retry=None)

@app.post("/reports")
def order():
    db.set("ordered", "yes")
    threading.Timer(1, db.set, ["report", "done"]).start()
    return "ordered"

@app.get("/<name>")
def show(name):
    return db.get(name) or flask.abort(404)

app.run("0.0.0.0", 8000)
"""


def test_a_page_waits_for_the_job_that_makes_it_but_not_for_ever(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    journey = json.dumps({"journey": ["POST /reports", "GET /report", "GET /invoice"]})
    for name, text in ("compose.yaml", COMPOSE), ("web.py", WEB), ("polyarch.yaml", journey):
        (tmp_path / name).write_text(text)
    found = pa.break_(on="local", time_limit="1s")
    assert [*found.dropped] == ["GET /invoice"], found.text()
