"""The interface of the laboratory for the rest of Polyarch: services are started, disturbed and reached
through it."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import psutil

from polyarch.core.listing import items_of, listed
from polyarch.own_systems.description.logs import with_logs
from polyarch.own_systems.description.masking import redact_logs
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import is_about_the_seal
from polyarch.own_systems.instruments.interface import require_local_sandbox
from polyarch.own_systems.instruments.messages import Ended, PowerCut, Started, Usage
from polyarch.own_systems.instruments.operations import Connection
from polyarch.own_systems.sandbox.commands import Commander, receive
from polyarch.own_systems.sandbox.fenced.memory import Claims
from polyarch.own_systems.sandbox.local.server import DESCRIPTION, DOOR, PUBLIC
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.hints import say
from polyarch.runtimes.processors import spent
from polyarch.runtimes.supervise.guardian import Janitor, Process
from polyarch.runtimes.supervise.janitor import parents
from polyarch.runtimes.supervise.permissions import remedy


class Lab(Commander):
    """A laboratory in a separate process, which ends with the janitor's run."""

    has_operations = True
    mode: str
    """``namespaces``, or ``ports`` if namespaces are not permitted."""
    restriction = ""
    """Why it has no namespaces, although they were wanted."""
    limits: tuple[str, ...]
    """The limitations of this mode, and declared ports that are not open, as sentences for the user."""
    description: Description
    folder: Path
    """The folder with the logs of all processes: ``users-0.log``."""
    _process: Process
    _ever_ready: frozenset[str] = frozenset()

    @classmethod
    async def open(cls, janitor: Janitor, folder: Path, description: Description, *mode: str) -> Lab:
        """Start a laboratory whose files are in ``folder``, which is created; ComponentError if that fails.
        ``mode``: ``ports`` avoids namespaces even if they are permitted."""
        require_local_sandbox()
        self = cls()
        self.folder, self.description = folder, description
        if description.logs:
            janitor.after_stop.append(lambda: redact_logs(description))
        folder.mkdir(mode=0o700, parents=True)
        (folder / DESCRIPTION).touch(0o600)  # it may hold passwords
        (folder / DESCRIPTION).write_bytes(msgspec.json.encode(description))
        if os.geteuid() == 0 and not all(service.root for service in description.services):
            (folder / PUBLIC).symlink_to(await janitor.open_folder(None))
        came: asyncio.Future[asyncio.StreamReader] = asyncio.get_running_loop().create_future()

        def come(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self._writer = writer
            came.set_result(reader)

        server = await asyncio.start_unix_server(come, folder / DOOR)
        try:
            log = folder / "laboratory.log"
            command: list[str | Path] = [
                sys.executable,
                "-P",
                "-m",
                "polyarch.own_systems.sandbox.local.main",
                folder,
                *mode,
            ]
            self._process = await janitor.spawn(command, log=log)
            ended: asyncio.Future[Any] = asyncio.ensure_future(self._process.wait())
            await asyncio.wait([came, ended], return_when=asyncio.FIRST_COMPLETED)
            if not came.done():
                raise ComponentError(f"the services cannot be set up: {_last_line(log)}")
            ended.cancel()
        finally:
            server.close()
        reader = came.result()
        hello = msgspec.json.decode(await receive(reader))
        self.mode, self.limits = hello["mode"], tuple(hello["limits"])
        if self.mode == "ports" and not mode:
            self.restriction = f"this machine restricts user namespaces ({remedy()})"
            say(f"{self.restriction}, so the services share its network; --on docker needs no namespaces")
        self._listening = asyncio.get_running_loop().create_task(self._listen(reader))
        return self

    async def start(self, process: str) -> Started:
        """Start or restart a process (``users-0``) after its dependencies, and return when it listens and is
        healthy.  If it fails, ComponentError lists the obstacles of all processes that were starting."""
        try:
            started = msgspec.convert(await self.ask("start", process=process), Started)
        except ComponentError as error:
            if not self.restriction or process in self._ever_ready or is_about_the_seal(str(error)):
                raise
            heading = f"{self.description.file} does not start"
            cause = f"services may not find each other, because {self.restriction}; or use --on docker"
            message, logs = listed(heading, [cause, *items_of(str(error))]), self.description.logs
            raise ComponentError(message if logs in message else with_logs(message, logs)) from None
        self._ever_ready |= {process}
        self.limits = tuple(await self.ask("limits"))
        return started

    async def kill(self, process: str, signum: int = signal.SIGKILL) -> None:
        """Send a signal to all processes of an instance.  After SIGKILL, connections to it are refused;
        SIGSTOP and SIGCONT pause and resume it."""
        await self.ask("kill", process=process, signum=int(signum))

    async def stop(self, process: str, seconds: float) -> bool:
        """Stop a process, and kill it after this time.  Returns whether it has ended by itself."""
        return bool(await self.ask("stop", process=process, seconds=seconds))

    async def launch(self, process: str) -> None:
        """Start a process again, without waiting until it is ready."""
        await self.ask("launch", process=process)

    async def execute(self, process: str, command: Sequence[str], log: str) -> int:
        """Run a command inside a process, as ``docker exec`` does.  Returns its exit status, and appends its
        output to a file."""
        return int(await self.ask("execute", process=process, command=command, log=log))

    async def withdraw(self, process: str, *, has_peers: bool = True) -> None:
        """Take a service of a Compose file off the network until its next start."""
        await self.ask("withdraw", process=process)

    async def connections(self) -> list[Connection]:
        """The open connections."""
        return msgspec.convert(await self.ask("connections"), list[Connection])

    async def steer(self, avoided: Sequence[str], *, keeps_streams: bool = False) -> bool:
        """See ``Operations.steer``."""
        return bool(await self.ask("steer", avoided=avoided, keeps_streams=keeps_streams))

    async def close_idle(self, sources: Sequence[str], target: str) -> int:
        """See ``Operations.close_idle``."""
        return int(await self.ask("close_idle", sources=sources, target=target))

    async def detour(self, name: str, target: str, port: int, sources: Sequence[str]) -> str:
        """See ``Operations.detour``."""
        await self.ask("detour", name=name, target=target, port=port, sources=sources)
        return str(self.folder / name)

    async def own_files(self, process: str) -> list[str]:
        """The files that a process has written outside its volumes."""
        return list(await self.ask("own_files", process=process))

    async def run_task(self, process: str) -> Ended:
        """Run a one-off service to its end."""
        return msgspec.convert(await self.ask("run_task", process=process), Ended)

    async def written(
        self, services: Sequence[str], stores: Sequence[str] = (), *, in_full: bool = False
    ) -> Any:
        """What has changed in the files of these services since the last call."""
        return await self.ask("written", services=services, stores=stores, in_full=in_full)

    async def rewind_files(
        self,
        state: int,
        products: Sequence[str],
        below: str = "",
        stopped: Sequence[str] = (),
        without: Sequence[str] = (),
    ) -> Any:
        """Put the files back into a state that ``written`` has named (``Files.rewind``)."""
        return await self.ask(
            "rewind_files", state=state, products=products, below=below, stopped=stopped, without=without
        )

    async def transactions(self, process: str, order: dict[str, Any]) -> Any:
        """Watch and strike a process's transactions in SQLite (``transactions/tracer.py``)."""
        return await self.ask("transactions", process=process, told=order)

    async def why_shared(self, process: str, port: int) -> str:
        """Why the data of the store at this port may not be the run's own; empty if it is."""
        return str(await self.ask("why_shared", process=process, port=port))

    async def unmoved(self, process: str) -> list[str]:
        """See ``Operations.unmoved``."""
        return list(await self.ask("unmoved", process=process))

    async def watch_disks(self, processes: Sequence[str]) -> None:
        """Prepare power cuts of these processes only.  What they have written so far counts as durable."""
        await self.ask("watch_disks", processes=processes)

    async def drop_unsynced(self, process: str) -> PowerCut:
        """Drop what a paused process has not synced.  It must then be killed, and never resumed."""
        return msgspec.convert(await self.ask("drop_unsynced", process=process), PowerCut)

    async def door(self, service: str, port: int | None = None, *, tcp: int | None = None) -> str | int:
        """The path of a Unix socket that is forwarded to a port of a service (None: the first published one);
        or, with ``tcp``, a port of this machine's loopback address (0: any free one)."""
        answer: str | int = await self.ask("door", service=service, port=port, tcp=tcp)
        return answer

    async def ports(self, process: str) -> tuple[int, ...]:
        """The ports on which a process listens now."""
        return tuple(await self.ask("ports", process=process))

    async def figures(self) -> dict[str, Any]:
        """The metrics of services that run as functions."""
        found: dict[str, Any] = await self.ask("figures")
        return found

    async def used(self) -> dict[str, Usage]:
        """The resources that each running process has used since its start.  Process ids in the laboratory
        differ from those of the machine."""
        first = await self.ask("pids")
        children: dict[int, list[int]] = {}
        for pid, parent in parents().items():
            children.setdefault(parent, []).append(pid)
        inside = {_innermost(pid): pid for pid in _below(self._process.pid, children)}
        return {
            name: _usage(inside[pid], _below(inside[pid], children))
            for name, pid in first.items()
            if pid in inside
        }

    def first(self, process: str) -> psutil.Process | None:
        """The root of the process tree of a process (``users-0``); None if it does not run."""
        found = []
        for each in psutil.Process(self._process.pid).children(recursive=True):
            with contextlib.suppress(psutil.Error):
                words = each.cmdline()  # none while it ends
                if words and f"/places/{process}/" in words[-1]:
                    found.append((each.create_time(), each.pid, each))  # later ones check its health
        return min(found)[-1] if found else None

    async def ended(self) -> list[Ended]:
        """The processes that have ended since the last call without being killed by Polyarch."""
        limits, ended = await self.ask("news")
        self.limits = tuple(limits)  # ports may have been opened since the start
        return msgspec.convert(ended, list[Ended])

    async def close(self) -> None:
        """End all processes.  Safe to repeat."""
        self._writer.close()
        await self._process.kill(whole=True)
        await self._process.wait()
        Claims(self.folder).release()
        await self._listening

    def _why_ended(self) -> str:
        return f"the laboratory has ended: {_last_line(self.folder / 'laboratory.log')}"


def _below(pid: int, children: dict[int, list[int]]) -> list[int]:
    found = [pid]
    for each in found:  # grows while it is walked
        found += children.get(each, ())
    return found[1:]


def _innermost(pid: int) -> int:
    """The id of a process in its own PID namespace."""
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{pid}/status").read_text().splitlines():
            if line.startswith("NSpid:"):
                return int(line.split()[-1])
    return 0


def _usage(first: int, pids: list[int]) -> Usage:
    """The resources used by a service's processes; the first one is Polyarch's, whose counters include ended
    children."""
    cpu = memory = 0.0
    with contextlib.suppress(psutil.Error):
        gone = psutil.Process(first).cpu_times()
        cpu = gone.children_user + gone.children_system
    for pid in pids:
        with contextlib.suppress(psutil.Error, OSError):
            cpu += spent(pid) + sum(psutil.Process(pid).cpu_times()[2:4])
            memory += _memory_mb(pid)
    return Usage(cpu_s=cpu, memory_mb=memory, pids=tuple(pids))


def _memory_mb(pid: int) -> float:
    """Proportional set size: each shared page is divided among its users."""
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith("Pss:"):
            return int(line.split()[1]) / 1024
    return 0.0


def _last_line(log: Path) -> str:
    with contextlib.suppress(OSError):
        lines = [line for line in log.read_text(errors="replace").splitlines() if line.strip()]
        if lines:
            return lines[-1].strip()[:500]
    return "it said nothing"
