"""Reads as probes: a page after a write, and a page beside a request that waits."""

import pytest
import yaml

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("without_lines")]

APP = """
import http.server, os, threading
import psycopg

SOUND, remembered = bool(os.environ["SOUND"]), {}

def sql(statement):
    with psycopg.connect("host=db user=postgres", autocommit=True) as db:
        done = db.execute(statement)
        return done.fetchall() if done.description else None

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/folder" and (SOUND or "may" not in remembered):
            remembered["may"] = bool(sql("SELECT name FROM readers"))
        self.answer(200 if self.path != "/folder" or remembered["may"] else 403)

    def do_DELETE(self):
        sql("DELETE FROM readers")
        self.answer(200)

    def answer(self, status):
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

server = http.server.ThreadingHTTPServer if SOUND else http.server.HTTPServer
server(("", 8000), Handler).serve_forever()
"""


def lay_out(project, app, sound, journey):
    (project / "app.py").write_text(app)
    (project / "schema.sql").write_text(
        "CREATE TABLE readers (name text PRIMARY KEY); INSERT INTO readers VALUES ('bob')"
    )
    web = {
        "image": "python:3-slim", "working_dir": "/app", "volumes": [".:/app"], "command": "python3 app.py",
        "environment": {"SOUND": sound}, "ports": ["8000:8000"], "depends_on": ["db"],
    }  # fmt: skip
    db = {
        "image": "postgres:15",
        "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"},
        "volumes": ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"],
    }
    (project / "compose.yaml").write_text(yaml.safe_dump({"services": {"web": web, "db": db}}))
    (project / "polyarch.yaml").write_text(f"journey: {journey}")


@pytest.mark.parametrize("sound", ["", "1"], ids=["bugs", "twin"])
def test_a_remembered_permission_and_a_single_thread_are_found(project, sound):
    lay_out(project, APP, sound, "[GET /, GET /folder, DELETE /readers]")
    found = pa.break_(project, on="local", fault_kinds="race", workers=1)
    expected = [] if sound else [("stale-memory", "error"), ("one-at-a-time", "warning")]
    assert [(finding.cause, finding.severity) for finding in found.findings] == expected, found.text()
    assert found.exit_code == (0 if sound else 1)


POOLED = APP.replace(
    APP[APP.index("def sql") : APP.index("class Handler")],
    """
pool = []

def sql(statement):
    db = pool.pop() if pool else psycopg.connect("host=db user=postgres", autocommit=True)
    try:
        db.execute("SELECT 1") if SOUND else None
    except psycopg.OperationalError:
        return sql(statement)
    db.execute(statement)
    pool.append(db)

""",
)


@pytest.mark.parametrize("sound", ["", "1"], ids=["bug", "twin"])
@pytest.mark.further
def test_a_pool_that_hands_out_a_closed_connection_is_found(project, sound):
    lay_out(project, POOLED, sound, "[DELETE /readers]")
    found = pa.break_(project, on="local", workers=1)
    expected = [] if sound else [("closed-connection", "warning", "DELETE /readers")]
    assert [(one.cause, one.severity, one.request) for one in found.findings] == expected, found.text()
    assert found.exit_code == 0
    if not sound:
        (saved,) = project.glob(".polyarch/down-*.json")
        assert pa.replay(saved).exit_code == 1
