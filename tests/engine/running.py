"""What the tests of sandboxes share: a running system, and the command line."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import uvloop

from polyarch.own_systems.readers.detect import described
from polyarch.own_systems.readers.engine import compose_program, connect, find_engine
from polyarch.own_systems.system import OwnSystem, laboratory
from polyarch.runtimes.supervise.guardian import Janitor

ROOT = Path(__file__).parents[2]
PROBE = "image: python:3-slim, command: python probe.py, working_dir: /app"
MOUNTED = f"{PROBE}, volumes: ['.:/app:ro']"


def project(folder, compose=None, **files):
    """A copy of the probes' project, perhaps with another Compose file; returns that file."""
    folder = shutil.copytree(Path(__file__).with_name("projects") / "probes", folder / "probes")
    for name, text in {**({"compose_yaml": compose} if compose else {}), **files}.items():
        (folder / name.replace("_", ".")).write_text(text)
    return folder / "compose.yaml"


class Running:
    """A system in a sandbox, with an event loop of its own."""

    def __init__(self, file, *, engine, **values):
        described.cache_clear()
        self.folder, self.loop = file.parent, uvloop.new_event_loop()
        self.description = OwnSystem(file=str(file), engine=engine, **values).description
        self.janitor = self.wait(Janitor.start())

    def wait(self, awaitable):
        return self.loop.run_until_complete(asyncio.wait_for(awaitable, 300))

    def __enter__(self):
        async def start():
            self.sandbox = await laboratory(self.janitor, self.description)
            names = [f"{s.name}-{at}" for s in self.description.services for at in range(s.replicas)]
            self.started = dict(zip(names, await asyncio.gather(*map(self.sandbox.start, names))))

        try:
            self.wait(start())
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.wait(self.janitor.stop())
        self.loop.close()

    async def asking(self, service, path):
        reader, writer = await asyncio.open_unix_connection(await self.sandbox.door(service, 8000))
        try:
            writer.write(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
            return (await reader.read()).decode().partition("\r\n\r\n")[2]
        except ConnectionError:
            return ""
        finally:
            writer.close()

    def ask(self, service, path):
        """The answer of a probe; empty if there is none."""
        return self.wait(self.asking(service, path))

    def until(self, look):
        """The first true result of ``look``."""
        deadline = time.monotonic() + 60
        while not (found := look()):
            assert time.monotonic() < deadline
            self.wait(asyncio.sleep(0.1))
        return found


def started(*words, **variables):
    environment = {**os.environ, "NO_COLOR": "1", "COLUMNS": "200", **variables}
    command = [sys.executable, "-m", "polyarch", *map(str, words)]
    return subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment
    )


def polyarch(*words, **variables):
    """Exit code, standard output and standard error."""
    with started(*words, **variables) as process:
        try:
            out, err = process.communicate(timeout=900)
        finally:
            process.kill()
    return process.returncode, out, err


def compose(file, *words):
    done = subprocess.run(
        [*compose_program(), "-f", file, *words], capture_output=True, text=True, timeout=600
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def on_the_engine():
    """The names of all containers, networks and volumes."""
    with connect(find_engine()) as client:
        containers = [one["Names"][0] for one in client.containers(all=True)]
        others = [*client.networks(), *(client.volumes()["Volumes"] or ())]
        return {*containers, *(one["Name"] for one in others)}
