"""What the tests of laboratories share."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Coroutine
from pathlib import Path
from typing import Any, TypeVar

import uvloop

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.supervise.guardian import Janitor

T = TypeVar("T")
SERVER = Path(__file__).with_name("server.py")


def service(name: str, *ports: int, host: str = "0.0.0.0", **more: Any) -> Service:
    """A service that runs ``server.py``."""
    command = (sys.executable, "-S", str(SERVER), host, *map(str, ports))
    environment = {"NAME": name, **more.pop("environment", {})}
    return Service(name=name, command=command, folder=str(SERVER.parent), environment=environment, **more)


def script(name: str, text: str, *ports: int, **more: Any) -> Service:
    """A service that runs some lines, and then ``server.py``."""
    run = f"import runpy, sys; sys.argv[1:] = ['0.0.0.0', *{list(map(str, ports))}]\n"
    last = f"\nrunpy.run_path({str(SERVER)!r}, run_name='__main__')" if ports else ""
    command = (sys.executable, "-S", "-c", run + text + last)
    return Service(name=name, command=command, folder="/", environment={"NAME": name}, **more)


def description(
    *services: Service, file: str = "compose.yaml", root: Path = SERVER.parent, **more: Any
) -> Description:
    return Description(name="test", file=file, root=str(root), services=services, **more)


async def ask(door: str | int, path: str, seconds: float = 10.0) -> str:
    """The answer to a GET; empty if the connection ends without one."""
    async with asyncio.timeout(seconds):
        if isinstance(door, str):
            reader, writer = await asyncio.open_unix_connection(door)
        else:
            reader, writer = await asyncio.open_connection("127.0.0.1", door)
        try:
            writer.write(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
            return (await reader.read()).decode().partition("\r\n\r\n")[2]
        except ConnectionError:
            return ""
        finally:
            writer.close()


class Here:
    """An event loop, a janitor, and laboratories."""

    def __init__(self) -> None:
        self.loop = uvloop.new_event_loop()
        self.janitor = self.run(Janitor.start())

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return self.loop.run_until_complete(asyncio.wait_for(coroutine, 60))

    def open(self, name: str, *services: Service, mode: tuple[str, ...] = (), **more: Any) -> Lab:
        system = description(*services, **more)
        return self.run(Lab.open(self.janitor, self.janitor.folder / name, system, *mode))

    def close(self) -> None:
        self.run(self.janitor.stop())
        self.loop.close()
