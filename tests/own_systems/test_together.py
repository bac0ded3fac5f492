"""Several services in one process."""

from __future__ import annotations

import json
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from polyarch.own_systems.readers import monolith_main as together
from polyarch.runtimes.supervise.ports import free_port

SERVER = """
from wsgiref.simple_server import WSGIRequestHandler, make_server

class Handler(WSGIRequestHandler):
    def log_message(self, *_): pass

def run_simple(host, port, application, **_):
    server = make_server(host, port, application, handler_class=Handler)
    print("serves", port, flush=True)
    server.serve_forever()
"""
"""In place of Flask's."""
USERS = """
import os
from common import greeting
from werkzeug.serving import run_simple

def users(environ, start_response):
    start_response("200 OK", [("Content-Type", "text/plain")])
    size = int(environ["CONTENT_LENGTH"] or 0)
    body = environ["wsgi.input"].read(size)
    yield f"{greeting} {environ['PATH_INFO']} {body} {os.environ['NAME']}".encode()

if __name__ == "__main__":
    run_simple("0.0.0.0", 8000, users)
"""
SHOP = """
import os, sys, urllib.request
from common import greeting
from werkzeug.serving import run_simple

def shop(environ, start_response):
    with urllib.request.urlopen("http://users:8000" + environ["PATH_INFO"], b"x:1") as answer:
        body = answer.read()
    start_response("200 OK", [])
    return [greeting.encode(), b" ", os.environ["NAME"].encode(), b": ", body]

run_simple("127.0.0.1", int(sys.argv[1]), shop)
"""


def test_a_service_calls_the_others_without_a_connection(tmp_path: Path) -> None:
    """Each keeps its modules and its variables; only the last one listens."""
    (tmp_path / "werkzeug").mkdir()
    (tmp_path / "werkzeug" / "__init__.py").touch()  # an installed package would win over a mere folder
    (tmp_path / "werkzeug" / "serving.py").write_text(SERVER)
    port, told = free_port(), []
    for name, text, *words in ("users", USERS), ("shop", SHOP, str(port)):
        folder = tmp_path / name
        folder.mkdir()
        (folder / "main.py").write_text(text)
        (folder / "common.py").write_text(f"greeting = 'I am {name}'")
        told.append({"names": [name], "words": ["main.py", *words], "folder": str(folder),
                     "environment": {"NAME": name.upper()}})  # fmt: skip
    command = [sys.executable, together.__file__, json.dumps(told)]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, text=True, env={"PYTHONPATH": str(tmp_path)}
    ) as program:
        assert program.stdout is not None
        try:
            assert program.stdout.readline() == f"serves {port}\n"
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/7", timeout=5) as answer:
                assert answer.read() == b"I am shop SHOP: I am users /7 b'x:1' USERS"
        finally:
            program.kill()


@pytest.mark.parametrize("fails", [False, True])
def test_an_asgi_application_is_started_and_asked(fails: bool, capfd: pytest.CaptureFixture[str]) -> None:
    async def application(scope, receive, send):  # type: ignore[no-untyped-def]
        message = await receive()
        if scope["type"] == "lifespan":
            scope["state"]["began"] = message["type"]
            await send({"type": "lifespan.startup.complete"})
            return
        if fails:
            raise LookupError("no such user")
        await send({"type": "http.response.start", "status": 201, "headers": [(b"x-a", b"b")]})
        await send({"type": "http.response.body", "body": scope["state"]["began"].encode() + message["body"]})

    service = together.Service(["users"], [], "/", {})
    service.application = application
    answer = service.answer("POST", "/users?a=1", [("Host", "users")], b"!")
    service.loop.call_soon_threadsafe(service.loop.stop)
    assert answer[0] == (500 if fails else 201)
    assert fails or answer[1:] == ([("x-a", "b")], b"lifespan.startup!")
    assert ("no such user" in capfd.readouterr().err) is fails
