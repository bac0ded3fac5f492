"""A journey is repeated although assets have renewed the cookie of its session, as they do in Flask."""

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

COMPOSE = """
services:
  web:
    image: python:3-slim
    working_dir: /app
    volumes: [".:/app", "/data"]
    command: python3 web.py
    ports: ["8000:8000"]
"""
WEB = """
import http.server, secrets, sqlite3

class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status, session):
        self.send_response(status)
        self.send_header("Set-Cookie", f"session={session[::-1]}.{secrets.token_hex(8)}")  # opaque
        self.end_headers()
        self.wfile.write(f"token {session}".encode())

    def session(self):
        cookie = self.headers.get("cookie", "").partition("=")[2]
        return cookie.partition(".")[0][::-1] or secrets.token_hex(8)

    def do_GET(self):
        self.answer(200, self.session())

    def do_POST(self):
        if self.rfile.read(int(self.headers["content-length"])).decode() != f"token={self.session()}":
            return self.answer(403, self.session())
        with sqlite3.connect("/data/notes.db") as database:
            database.execute("INSERT INTO notes VALUES ('heron')")
        self.answer(201, self.session())

sqlite3.connect("/data/notes.db").execute("CREATE TABLE IF NOT EXISTS notes (text)")
http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""
USE = """
import os, urllib.request

browser, site = urllib.request.build_opener(urllib.request.HTTPCookieProcessor()), os.environ["POLYARCH_URL"]
token = browser.open(f"{site}/form").read().split()[1]
browser.open(f"{site}/app.js").read()
browser.open(f"{site}/style.css").read()
browser.open(f"{site}/notes", b"token=" + token).read()
"""


def test_a_write_after_two_renewals_is_repeated(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in ("compose.yaml", COMPOSE), ("web.py", WEB), ("use.py", USE):
        (tmp_path / name).write_text(text)
    found = pa.break_(on="local", tests="python use.py", as_="cdn")
    assert [move.works for move in found.moves] == ["if"], found.text()
    assert "writes: true" in (tmp_path / ".polyarch/polyarch.yaml").read_text()
