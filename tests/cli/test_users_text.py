"""Secrets and terminal escapes in a user's requests, files and exceptions reach no output."""

import base64
import gzip
import re
import sys

import pytest

SERVER = r"""
import os
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        token = self.headers["authorization"].split()[1]
        body = f"\x1b]0;title\x07 [/] refused {os.environ['DB_PW']} {token}".encode()
        self.send_response(500)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""

TALKATIVE = """
import json, os
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(204)
        self.end_headers()

    def do_POST(self):
        print("logged in with", json.loads(self.rfile.read(int(self.headers["content-length"])))["password"])
        self.do_GET()

print("I know", os.environ["DB_URL"][16:-3], "and", open("/run/secrets/key").read())
HTTPServer(("", 8000), Handler).serve_forever()
"""


def unpacked(text):
    """A page with the data in it."""
    parts = [base64.b64decode(part) for part in re.findall(r"[>,]([A-Za-z0-9+/]{200,}=*)[<\"]", text)]
    return text + "".join((gzip.decompress(p) if p[:1] == b"\x1f" else p).decode("latin-1") for p in parts)


@pytest.mark.local
def test_a_run_of_an_own_system_shows_and_saves_no_secret(polyarch, tmp_path):
    (tmp_path / "web.py").write_text(SERVER)
    (tmp_path / "Procfile").write_text(f"web: {sys.executable} web.py\n")
    (tmp_path / ".env").write_text("DB_PW=LEAK-of-env\n")
    ask = 'POST /in?token=LEAK-of-url {"password": "LEAK-of-body"} -H "Authorization: Bearer LEAK0of0header"'
    files = "--json", "out/run.json", "--record", "out/recording.json", "--report", "out"
    _, out, err = polyarch("run", tmp_path / "Procfile", "--duration", 0.5, "--ask", ask, "--full", *files)
    assert r"\x1b]0;title\x07 [/] refused *** ***" in " ".join(out.split())
    for export in ("--export", "otel"), ("--export", "perfetto"), ("--no-browser",):
        assert polyarch("view", "out/recording.json", *export)[0] == 0
    written = [file for file in (tmp_path / "out").rglob("*") if file.is_file()]
    assert len(written) >= 6
    assert [file.name for file in written if "LEAK" in unpacked(file.read_text())] == []
    assert not re.search("LEAK|\x1b", out + err)


@pytest.mark.slow
@pytest.mark.local
def test_a_diagnosis_keeps_secrets_out_of_findings_files_for_ci_and_logs(polyarch, tmp_path):
    (tmp_path / "web.py").write_text(TALKATIVE)
    (tmp_path / "key.txt").write_text("LEAK-of-secret\n")
    (tmp_path / ".env").write_text("LOGIN=LEAK-of-visit\n")
    (tmp_path / "compose.yaml").write_text(
        f"services: {{web: {{command: {sys.executable} web.py, ports: [8000], secrets: [key],\n"
        "  environment: {DB_URL: 'postgres://shop:LEAK-of-url@db'}}}\nsecrets: {key: {file: key.txt}}"
    )
    (tmp_path / "polyarch.yaml").write_text("""setup: ['POST /in {"password": "${LOGIN}"}']""")
    (tmp_path / "out" / "logs").mkdir(parents=True)
    (tmp_path / "out" / "logs" / "mine.log").write_text("token=not-ours-1234")
    files = "--junit", "out/j.xml", "--summary", "out/s.md", "--json", "out/r.json", "--report", "out"
    ask = "--ask", "GET /?api_key=LEAK-of-ask", "--logs", "out/logs"
    _, out, err = polyarch("run", tmp_path / "compose.yaml", "--quick", "--full", *ask, *files)
    assert polyarch("init", "-o", "out/draft.yaml")[0] == 0
    written = {file.name: unpacked(file.read_text()) for file in (tmp_path / "out").rglob("*.*")}
    assert [name for name, text in written.items() if "LEAK" in text] == []
    assert "LEAK" not in out + err
    assert "I know *** and ***" in written["web-0.log"]
    assert "logged in with ***" in written["web-0.log"]
    assert "--ask 'GET /?api_key=***'" in written["j.xml"]
    assert written["mine.log"] == "token=not-ours-1234"


def test_an_exception_of_a_node_cannot_control_the_terminal(polyarch, store):
    raising = 'raise KeyError() if not key else OSError("\\x1b[2J [/] token=LEAK")'
    store.write_text(
        store.read_text().replace("return None if self.forgets else self.data.get(key)", raising)
    )
    for command in (
        ("run", store, "--duration", 0.2, "--keys", 1),
        ("check", store, "--seeds", 1, "--duration", 1),
    ):
        code, out, err = polyarch(*command)
        assert code == 1
        assert r"\x1b[2J [/] token=***" in " ".join(out.split())
        assert "one_store.py:" in out
        assert not re.search("LEAK|\x1b", out + err)


def test_a_history_cannot_control_the_terminal(polyarch, tmp_path):
    (tmp_path / "h.edn").write_text('{:type :ok, :f "\x1b]0;title\x07", :process 0}')
    assert r"\x1b]0;title\x07" in polyarch.complaint("verify", "h.edn")
