"""The machines of a distributed run, as seen from the session, and from the machines themselves."""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, get_type_hints

import msgspec
import psutil

from polyarch.core import Architecture, Record, System
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.cluster.code import Source, check_project, write
from polyarch.runtimes.cluster.tunnel import Peer, Tunnel
from polyarch.runtimes.component import ComponentError, Place
from polyarch.runtimes.loading import ImportPath
from polyarch.runtimes.local.child import ChildSpec
from polyarch.runtimes.local.definitions import Program
from polyarch.runtimes.local.machine import Machine
from polyarch.runtimes.supervise.guardian import Janitor

_HEADER = 4
_SAMPLES = 30
"""Number of requests for comparing clocks; the one with the shortest round trip counts."""


class Station(Machine):
    """A machine that is connected to others by a tunnel."""

    tunnel: Tunnel

    async def lead(self, machine: str, there: Place, here: Place = 0) -> Place:
        if machine == self.name and here in (0, there):
            return there
        return await self.tunnel.lead(machine, there, here)


class Opening(Record):
    """The first message to a machine."""

    name: str
    peers: dict[str, Peer]
    """The tunnels of the other machines, by name."""
    sources: list[Source]
    program: Program | None
    """Definitions of the running program that node processes need."""
    text: bytes
    """The content of its file."""
    architecture: ImportPath | None
    """None: a user's own system, which has no nodes."""
    per_process: int
    disturbed: bool
    isolation: str


def _here(program: Program, folder: Path) -> Program:
    """The same program, with its file in a folder of this machine."""
    return msgspec.structs.replace(program, path=str(folder / Path(program.path).name))


class Outpost(Station):
    """A machine of a remote session, seen from its own process."""

    _own: Path
    """The folder of the user's files."""
    _lab: Lab
    _services: frozenset[str] = frozenset()
    """The processes that its laboratory has started."""

    @classmethod
    def opened(cls, opening: Opening, tunnel: Tunnel, folder: Path, ended: Any) -> Outpost:
        """Create the machine for this session.  As on the session's own machine, only those of the user's
        files are executed that are referred to."""
        own = folder / "own"
        write(opening.sources, own)
        sys.path.insert(0, str(own))
        if opening.program is not None:
            program = _here(opening.program, folder)
            Path(program.path).write_bytes(opening.text)
            program.load()
        system = System(per_process=opening.per_process)
        if opening.architecture is not None:
            opening.architecture.load().make(Architecture).build(system)  # type: ignore[type-abstract]
        self = cls(system, ended)
        self.name, self.tunnel, self._own = opening.name, tunnel, own
        return self

    def _written(self, spec: ChildSpec) -> Path:
        path, program = [str(self._own)], spec.program
        if program is not None:
            program = _here(program, self.folder)
        return super()._written(msgspec.structs.replace(spec, path=path, program=program))

    async def open_lab(self, described: Any, files: dict[str, str]) -> tuple[str, tuple[str, ...]]:
        """Open a laboratory for a user's own system; returns its folder and its limitations."""
        description = msgspec.convert(described, Description)
        check_project(description.root, files)
        self._lab = await Lab.open(self.janitor, self.folder / "laboratory", description)
        return str(self._lab.folder), self._lab.limits

    async def lab(self, do: str, arguments: dict[str, Any]) -> Any:
        """Pass a command to its laboratory."""
        if do == "start":
            self._services |= {arguments["process"]}
        return await (self._lab.used() if do == "used" else self._lab.ask(do, **arguments))

    def _pids(self) -> dict[str, list[int]]:
        pids = super()._pids()
        for name in self._services:
            with contextlib.suppress(psutil.Error):
                if first := self._lab.first(name):
                    pids[name] = [child.pid for child in first.children(recursive=True)]
        return pids


class RemoteMachine(Machine):
    """A machine that is reached through the tunnels."""

    _writer: asyncio.StreamWriter
    date = 0
    """How far its system time is ahead, in ns."""

    def __init__(
        self, name: str, host: str, system: System, ended: Any, lost: Callable[[RemoteMachine], None]
    ) -> None:
        """``lost`` is called when the machine no longer answers."""
        super().__init__(system, ended)
        self.name = name
        self.host = host
        self._told_lost = lost
        self._asked = 0
        self._waiting: dict[int, asyncio.Future[Any]] = {}
        self._closing = False

    async def connect(self, control: Place, opening: Opening) -> None:
        """Begin the session there.  ``control``: the local address of its control connection."""
        reader, self._writer = await asyncio.open_unix_connection(str(control))
        self._listening = asyncio.get_running_loop().create_task(self._listen(reader))
        await self.ask("open", (opening,))

    async def compare_clocks(self) -> None:
        """Measure how far its clock is ahead; the error is half a round trip."""
        found = []
        for _ in range(_SAMPLES):
            before, date = time.monotonic_ns(), time.time_ns()
            there = await self.ask("clock", ())
            error = (time.monotonic_ns() - before) // 2
            found.append((error, there[0] - before - error, there[1] - date - error))
        self.clock_error, self.clock, self.date = min(found)

    async def close(self) -> None:
        self._closing = True
        if "_listening" in vars(self) and not self.lost:
            self._writer.close()  # whereupon it cleans up, even if this process fails
            await asyncio.wait({self._listening}, timeout=3.0)

    async def ask(self, method: str, arguments: tuple[Any, ...]) -> Any:
        """Call a method of its ``Outpost``; ``ConnectionError`` if it is lost."""
        if self.lost:
            raise ConnectionError
        self._asked += 1
        number = self._asked
        answer = self._waiting[number] = asyncio.get_running_loop().create_future()
        _send(self._writer, [number, method, arguments])
        return await answer

    async def _listen(self, reader: asyncio.StreamReader) -> None:
        try:
            while True:
                number, outcome, value = await _receive(reader)
                if number == 0:
                    self._ended(*value)
                elif not (waiting := self._waiting.pop(number)).done():
                    if outcome == "done":
                        waiting.set_result(value)
                    else:
                        waiting.set_exception(ComponentError(f"{value} (on {self.host})"))
        except OSError, asyncio.IncompleteReadError:
            pass
        self._writer.close()
        self.lost = True
        for waiting in self._waiting.values():
            if not waiting.done():
                waiting.set_exception(ConnectionError())
        if not self._closing:
            self._told_lost(self)


_NEEDED: Any = object()
_CALLS: dict[str, Any] = {
    "lead": _NEEDED, "spawn": _NEEDED, "load_template": _NEEDED, "start_component": _NEEDED,
    "entrance": _NEEDED, "address": _NEEDED, "signal": None, "forget": None, "restart_component": None,
    "can_disturb": True, "disturb": None, "resources": {}, "used": {}, "counted": {},
    "observed": ([], {}), "hint": "",
}  # fmt: skip
"""Methods that a session calls on a machine, with the result for a lost machine; none: the session fails."""


def _asked(method: str, otherwise: Any) -> Any:
    returned = get_type_hints(getattr(Machine, method))["return"]

    async def ask(self: RemoteMachine, *arguments: Any) -> Any:
        try:
            return msgspec.convert(await self.ask(method, arguments), returned)
        except ConnectionError:
            if otherwise is _NEEDED:
                raise SessionError(f"the machine {self.host} was lost") from None
            return otherwise

    return ask


for _name, _otherwise in _CALLS.items():
    setattr(RemoteMachine, _name, _asked(_name, _otherwise))


def _send(writer: asyncio.StreamWriter, message: list[Any]) -> None:
    data = msgspec.msgpack.encode(message)
    writer.write(len(data).to_bytes(_HEADER, "big") + data)


async def _receive(reader: asyncio.StreamReader) -> list[Any]:
    size = int.from_bytes(await reader.readexactly(_HEADER), "big")
    message: list[Any] = msgspec.msgpack.decode(await reader.readexactly(size))
    return message


async def serve(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, tunnel: Tunnel, janitor: Janitor
) -> None:
    """Execute the commands of one session on this machine, until its connection ends."""
    machine: Outpost | None = None
    tasks: set[asyncio.Task[None]] = set()

    async def obey(number: int, method: str, arguments: list[Any]) -> None:
        nonlocal machine
        outcome: str = "done"
        value: Any = None
        try:
            if method == "clock":
                value = time.monotonic_ns(), time.time_ns()
            elif method == "open":
                opening = msgspec.convert(arguments[0], Opening)
                for name, peer in opening.peers.items():
                    await tunnel.know(name, peer)
                ended = lambda *what: _send(writer, [0, "ended", what])  # noqa: E731
                machine = Outpost.opened(opening, tunnel, janitor.folder, ended)
                await machine.open(disturbed=opening.disturbed, isolation=opening.isolation, janitor=janitor)
            elif method in ("open_lab", "lab"):
                value = await getattr(machine, method)(*arguments)
            elif method in _CALLS:
                kinds = get_type_hints(getattr(Machine, method)).values()
                converted = [msgspec.convert(value, kind) for value, kind in zip(arguments, kinds)]
                value = await getattr(machine, method)(*converted)
        except Exception as error:  # any exception of a component or of the user's files
            outcome, value = "failed", str(error) or type(error).__name__
        _send(writer, [number, outcome, value])

    try:
        while True:
            task = asyncio.create_task(obey(*await _receive(reader)))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
    except OSError, asyncio.IncompleteReadError:
        pass
