"""The setup ``cache``, with the real nginx."""

import asyncio
import os
import sys

import pytest

from polyarch.own_systems.readers.detect import read
from polyarch.own_systems.readers.setups import change
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.supervise.guardian import Janitor

pytestmark = pytest.mark.systems

APP = """
import itertools
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self, count=itertools.count(1)):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{next(count)} {self.headers['Host']} {self.headers['Cookie']}".encode())

HTTPServer(("127.0.0.1", 0), Handler).serve_forever()
"""


async def ask(door, user):
    reader, writer = await asyncio.open_unix_connection(door)
    writer.write(f"GET / HTTP/1.0\r\nHost: shop.test\r\nCookie: {user}\r\n\r\n".encode())
    answer = await reader.read()
    writer.close()
    return answer.decode().partition("\r\n\r\n")[2]


@pytest.mark.parametrize("mode", ["namespaces", "ports"])
def test_a_cache_finds_a_port_that_no_file_names_and_keeps_users_apart(project, mode):
    (project / "app.py").write_text(APP)
    (project / "Procfile").write_text(f"web: {sys.executable} app.py\n")
    description = change(read(project / "Procfile", os.environ), "cache", "web")

    async def answers():
        async with asyncio.timeout(60), await Janitor.start() as janitor:
            lab = await Lab.open(janitor, janitor.folder / "lab", description, mode)
            await asyncio.gather(lab.start("cache-0"), lab.start("web-0"))
            door = await lab.door("cache")
            found = [await ask(door, user) for user in ("ada", "bob", "ada")]
            await lab.kill("web-0")
            found.append(await ask(door, "bob"))
            await lab.close()
            return found

    assert asyncio.run(answers()) == ["1 shop.test ada", "2 shop.test bob"] * 2
