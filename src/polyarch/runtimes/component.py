"""The common base of real components: start, health check, address, stop, kill, restart."""

from __future__ import annotations

import abc
import asyncio
import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any, ClassVar

import msgspec

from polyarch.core.records import Record
from polyarch.runtimes.supervise.guardian import Janitor, Process
from polyarch.runtimes.supervise.ports import HOST, free_port, port_is_free, port_trouble


class ComponentError(Exception):
    """A component cannot be started; the message gives the reason in one line."""


_OLDEST = {"nats-server": (2, 11), "caddy": (2, 9)}
"""The programs that also come in third parties' wheels, and their oldest suitable versions."""
_BESIDE = (os.path.dirname(sys.executable), sysconfig.get_path("scripts"))


def find_program(name: str, how: str) -> Path:
    """The program beside this interpreter or on the PATH; ``how``: how to install it."""
    if found := best_on(os.pathsep.join([*_BESIDE, *os.get_exec_path()]), name):
        return found
    raise ComponentError(f"{name} is not installed: {how}")


def best_on(path: str, name: str) -> Path | None:
    """The first program of this name.  One from a wheel comes after those that are suitable, but before
    those that are too old."""
    found = [Path(one) for folder in path.split(os.pathsep) if (one := shutil.which(name, path=folder))]
    if name in _OLDEST:
        found.sort(
            key=lambda one: 1 if str(one.parent) in _BESIDE else 0 if _version(one) >= _OLDEST[name] else 2
        )
    return next(iter(found), None)


@functools.cache
def _version(program: Path) -> tuple[int, ...]:
    """Empty if the program does not tell it."""
    try:
        said = subprocess.run([program, "--version"], capture_output=True, timeout=5).stdout
    except OSError, subprocess.TimeoutExpired:
        return ()
    found = re.search(rb"(\d+)\.(\d+)", said)
    return tuple(map(int, found.groups())) if found else ()


def installed_postgresql(path: str | None = None, oldest: int = 0) -> tuple[Path, int] | None:
    """The folder of the newest installed PostgreSQL and its version; None if it is too old.  ``path``: the
    PATH to search, by default this process's."""
    servers = {Path(os.path.realpath(found)) for found in [shutil.which("postgres", path=path)] if found}
    servers |= set(Path("/usr/lib/postgresql").glob("*/bin/postgres"))  # Debian's are not on the path
    servers |= set(Path("/usr").glob("pgsql-*/bin/postgres"))  # nor are those for Red Hat
    found = []
    for server in servers:
        if (server.parent / "initdb").is_file():
            done = subprocess.run([server, "--version"], capture_output=True, text=True, check=False)
            if told := re.search(r"\) (\d+)", done.stdout):
                found.append((int(told[1]), server.parent))
    version, programs = max(found, default=(0, Path()))
    return (programs, version) if version >= max(1, oldest) else None


Place = int | str
"""A port of the loopback address, or the path of a Unix socket."""


class Entrance(Record):
    """Where clients connect to a component."""

    place: Place
    address: str
    """The address that they get: ``host:port``, the folder of the socket, or a settings file."""
    settings: dict[str, Any] = {}
    """The content of that file."""

    async def through(self, lead: Callable[[Place, Place], Awaitable[Place]], folder: Path) -> Entrance:
        """The component's entrance behind a proxy: ``lead`` is called with the component's address and the
        wanted one (0: any port).  ``folder`` is created for files that clients read."""
        folder.mkdir(mode=0o700, parents=True)
        if isinstance(self.place, str):
            return Entrance(await lead(self.place, str(folder / Path(self.place).name)), str(folder))
        port = await lead(self.place, 0)
        settings, file = {**self.settings, "listen": f"{HOST}:{port}"}, folder / "settings.json"
        file.touch(0o600)
        file.write_bytes(msgspec.json.encode(settings))
        return Entrance(port, str(file), settings)


class Component(abc.ABC):
    """A server that is a third-party program, run as a process on this machine.

    ``start`` also starts it again after ``stop`` or ``kill``, with the same data and on the same port."""

    name: str
    start_seconds: ClassVar[float] = 10.0
    """Maximum seconds until it is healthy."""
    stop_signal: ClassVar[int] = signal.SIGTERM

    def __init__(self, *, port: int | None = None) -> None:
        """``port`` None: a free one is chosen at the first start, and kept; 0: it needs none."""
        self.port = 0 if port is None else port
        self._port_is_given = port is not None
        self._process: Process | None = None

    wires: Any = None
    """The proxy of its connections, if there is one: ``disturb(rules)`` replaces its fault rules."""
    public = False
    """Whether other users of this machine can use it too.  Not every component can distinguish them."""
    folder: Path
    janitor: Janitor

    async def start(self, janitor: Janitor, folder: Path) -> None:
        """Start it with its data in ``folder`` (created if necessary) and return when it is healthy.
        ``ComponentError`` if it does not become healthy."""
        if self.running:
            raise ComponentError(f"{self.name} is already running")
        self.janitor, self.folder = janitor, folder
        if self._port_is_given and (trouble := port_trouble(self.port)):
            raise ComponentError(f"{trouble}: choose another for {self.name}")
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        await self._prepare()
        for _ in range(3):
            if not self._port_is_given:
                self.port = self.port or free_port()
            if await self._run():
                self._port_is_given = True  # clients may already know its address
                return
            if port_is_free(self.port) or self._port_is_given:
                break
            self.port = 0  # another program took the port first: try another one
        raise ComponentError(f"{self.name} did not start: {self._last_words()}")

    async def restart(self) -> None:
        """Restart a stopped or killed component with the same data and port."""
        await self.start(self.janitor, self.folder)

    async def stop(self) -> None:
        """Ask it to end, and kill it after two seconds.  Does nothing if it is not running."""
        if self._process is not None and not self._process.exited:
            await self._process.kill(self.stop_signal)
            try:
                async with asyncio.timeout(2.0):
                    await self._process.wait()
            except TimeoutError:
                await self.kill()

    async def kill(self, signum: int = signal.SIGKILL) -> None:
        """Send a signal to all its processes: SIGKILL is a crash (and returns when it is over), SIGSTOP
        and SIGCONT a pause."""
        if self._process is not None:
            await self._process.kill(signum, whole=True)
            if signum == signal.SIGKILL:
                await self._process.wait()

    @property
    def running(self) -> bool:
        return self._process is not None and not self._process.exited

    @property
    def address(self) -> str:
        """Its address for clients: ``host:port``, or a file or folder that only the current user can read."""
        return f"{HOST}:{self.port}"

    @property
    def entrance(self) -> Entrance | None:
        """Where its clients connect; None: they call it over HTTP, at its port."""
        return None

    async def figures(self) -> dict[str, Any]:
        """Its own measurements: metrics of the run."""
        return {}

    async def usage(self) -> dict[str, float] | None:
        """Its ``memory_mb`` and ``cpu_s``, if they cannot be read from its ``pids``."""
        return None

    @property
    def pids(self) -> list[int]:
        """All its processes, the first one first; empty when it is not running."""
        return [] if self._process is None else self._process.family

    @property
    def log(self) -> Path:
        return self.folder / f"{self.name}.log"

    @abc.abstractmethod
    async def healthy(self) -> bool:
        """Whether it is ready."""

    @abc.abstractmethod
    def _command(self) -> list[str | Path]:
        """The program and its arguments; ``self.port`` and ``self.folder`` are set."""

    async def _prepare(self) -> None:  # noqa: B027, most need nothing
        """Create the files that it needs before it can run; the port is not chosen yet."""

    def _write(self, name: str, content: str) -> Path:
        """Write a file into the folder that only the current user can read, atomically, because the component
        may be watching it."""
        new = self.folder / f"{name}.new"
        new.touch(0o600)
        new.write_text(content)
        return new.replace(self.folder / name)

    def _environment(self) -> Mapping[str, str]:
        return {}

    def _identity(self) -> Mapping[str, Any]:
        """Its user and folder: arguments ``user`` and ``cwd`` of ``Janitor.spawn``."""
        return {"cwd": self.folder}

    async def _run(self) -> bool:
        self._process = await self.janitor.spawn(
            self._command(),
            log=self.log,
            env=self._environment(),
            stop_signal=self.stop_signal,
            part=self.name,
            **self._identity(),
        )
        deadline = time.monotonic() + self.start_seconds
        while not self._process.exited and time.monotonic() < deadline:
            if await self.healthy():
                return True
            await asyncio.sleep(0.005)
        await self.kill()
        return False

    def _last_words(self) -> str:
        with contextlib.suppress(OSError):
            lines = [line.strip() for line in self.log.read_text(errors="replace").splitlines()]
            if words := next((line for line in reversed(lines) if line), None):
                return f"{words[:300]} (see {self.log})"
        return f"it printed nothing (see {self.log})"

    async def __aenter__(self) -> Component:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()


async def accepts_connections(port: int) -> bool:
    """Whether a server listens on this port of the loopback address."""
    try:
        _, writer = await asyncio.open_connection(HOST, port)
    except OSError:
        return False
    writer.close()
    return True
