"""A GET that changes a row is a rival of the other writes to that row, and its late work is its own."""

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]

COMPOSE = """
services:
  web: {image: "python:3", working_dir: /app, volumes: [".:/app"], command: python web.py, ports: [8000]}
  db: {image: "redis:7"}
"""
WEB = """
import flask, redis
app, db = flask.Flask("web"), redis.Redis("db", retry=None, decode_responses=True)

@app.post("/message")
def write():
    db.hset("message:1", mapping={"seen": "no", "answered": "no"})
    return "sent"

@app.get("/message")
def read():
    db.hset("message:1", "seen", "yes")
    return "At noon?"

@app.post("/reply")
def reply():
    message = db.hgetall("message:1")
    db.hset("message:1", mapping=%s | {"answered": "yes"})
    return "sent"

app.run("0.0.0.0", 8000)
"""
USE = """
import os, urllib.request

for path, body in ("message", b""), ("message", None), ("reply", b""):
    urllib.request.urlopen(f"{os.environ['POLYARCH_URL']}/{path}", body).read()
"""


@pytest.mark.parametrize(("saved", "loses_the_reading"), [("message", True), ("{}", False)])
def test_a_reply_that_undoes_the_reading_is_found(tmp_path, monkeypatch, saved, loses_the_reading):
    monkeypatch.chdir(tmp_path)
    for name, text in ("compose.yaml", COMPOSE), ("web.py", WEB % saved), ("use.py", USE):
        (tmp_path / name).write_text(text)
    found = pa.break_(on="local", tests="python use.py")
    races = {(one.request, one.other) for one in found.findings if one.kind == "race"}
    assert (("POST /reply", "GET /message") in races) == loses_the_reading, found.text()


COUNTING_WEB = """
import threading, time
import flask, redis
app, db = flask.Flask("web"), redis.Redis("db", retry=None)

def count(page):
    while time.thread_time() < 0.4:  # as when a library is loaded at its first use
        pass
    db.rpush("views", page)

@app.get("/<page>")
def show(page):
    if page != "imprint":
        threading.Thread(target=count, args=[page]).start()
    return "Manual"

app.run("0.0.0.0", 8000)
"""
READING = """
import os, urllib.request

for page in "install", "usage", "imprint":
    urllib.request.urlopen(f"{os.environ['POLYARCH_URL']}/{page}").read()
"""


def test_late_work_belongs_to_its_page_even_if_it_computes_before_its_first_call(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in ("compose.yaml", COMPOSE), ("web.py", COUNTING_WEB), ("use.py", READING):
        (tmp_path / name).write_text(text)
    found = pa.break_(on="local", tests="python use.py", as_="functions")
    causes = {one.cause: sorted(one.pages) for one in found.findings}
    assert causes == {"work-after-the-answer": ["GET /install", "GET /usage"]}, found.text()
