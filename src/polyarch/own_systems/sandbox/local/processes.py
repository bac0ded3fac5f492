"""The processes of services: starting, readiness, and termination."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
import signal
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

import msgspec
import psutil

from polyarch.own_systems.description.logs import cause_in, complains, has_given_up, lacking_program
from polyarch.own_systems.description.model import Service
from polyarch.own_systems.instruments.messages import Ended, State
from polyarch.own_systems.sandbox.allowance import Allowance
from polyarch.own_systems.sandbox.local.obstacles import keep_log_files
from polyarch.own_systems.sandbox.networks import Ports
from polyarch.own_systems.sandbox.polling import Routine, does_one_thing, requests_of
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.wires import Wires
from polyarch.runtimes.supervise.enter import ENTER
from polyarch.runtimes.supervise.guardian import Janitor, Process
from polyarch.runtimes.supervise.janitor import descendants

BINDS = "binds"
"""A socket in the laboratory's folder, at which processes report the ports that they bind."""
_HEALTH = "health.log"
_MISSING_PACKAGE = re.compile(r"No module named|Cannot find (module|package) '[^./]")
KEPT = 1 << 20
"""Bytes that are kept of the beginning and of the end of a log."""
LOOK = 0.01
SETTLED = 0.05
"""Seconds without a new port after which a service is assumed to have opened its ports."""
MORE_PORTS = 0.5
"""Seconds in which a service must listen on the remaining expected ports, after it listens on the first."""
QUIET, ALONE = 2.0, 12.0
"""Seconds of inactivity after which a process without a port is considered a waiting worker: with a
connection to another service, and without."""
UNUSED_PORT = 10.0
"""The same, for one with such a connection that has not opened its declared port.  Workers often inherit
``ports`` from a web service, and a server that is starting hardly rests so long."""
CRASHES = 5
"""Ends in a row after which a service that was never ready is given up, although it is restarted."""
LOADING = 10.0
"""Seconds for which the forked workers of a server are awaited at its first start, while they compute."""
_FORKING = 0.5
"""The same for the server itself: before it forks them, and after they have loaded or died."""
_BUSY = (psutil.STATUS_RUNNING, psutil.STATUS_DISK_SLEEP, psutil.STATUS_ZOMBIE)
_STOP_SIGNALS = {"PostgreSQL": "SIGINT", "nginx": "SIGQUIT"}
"""Those that the products' images set."""
TICKS = os.sysconf("SC_CLK_TCK")


class Place(Protocol):
    """The network of a process."""

    address: str

    def listening(self) -> Ports: ...

    def datagrams(self) -> tuple[int, ...]: ...

    def is_connected(self) -> bool: ...

    def socket(self, family: int = ...) -> socket.socket: ...


def _programs_below(parent: psutil.Process) -> list[psutil.Process]:
    """Its children; in place of a shell that only runs a command line, the programs of that line."""
    found = []
    for child in parent.children():
        words = child.cmdline()
        is_wrapper = words[1:2] == ["-c"] and words[0].endswith("sh") and "trap " not in " ".join(words)
        found += (is_wrapper and _programs_below(child)) or [child]
    return found


def _busy_below(pid: int) -> list[psutil.Process]:
    """The descendants that compute, or that have just died."""
    found = []
    with contextlib.suppress(psutil.Error):
        for process in psutil.Process(pid).children(recursive=True):
            with contextlib.suppress(psutil.Error):
                if process.status() in _BUSY:
                    found.append(process)
    return found


def _is_a_forked_worker(process: psutil.Process) -> bool:
    with contextlib.suppress(psutil.Error):
        parent = process.parent()
        return parent is not None and process.cmdline() == parent.cmdline()
    return False


class Instance:
    """A process of a service, with all its descendants and its network."""

    janitor: Janitor
    wires: Wires
    network: Place
    spaces: Mapping[str, object] = {}
    """Arguments for ``enter.run``: the namespaces in which it runs, or its fence."""

    others: Mapping[str, str] = {}
    """Addresses of the other services, by name."""
    writes: Sequence[Path] = ()
    """The folders in which the files that it writes are stored."""
    tmpfs: Sequence[Path] = ()
    """Those among them that are emptied at every start."""

    def __init__(self, service: Service, index: int, folder: Path, logs: Path | None = None) -> None:
        self.service = service
        self.name = f"{service.name}-{index}"
        self.lab = folder
        self.folder = folder / "places" / self.name
        self.folder.mkdir(parents=True)
        self.log = (logs or folder) / f"{self.name}.log"
        self.logged = 0
        """The size of the log in bytes when it was last checked."""
        self.process: Process | None = None
        self.killed = False
        """Whether Polyarch has killed it; it then stays down until it is started again."""
        self.ready = False
        self.is_worker = False
        """Whether it listened on no port when it was ready."""
        self.ready_at = 0.0
        """Seconds of the monotonic clock."""
        self.status: int | None = None
        """Exit status of its last run; None: it runs, or was never started."""
        self.ports: Ports = {}
        """The ports on which it listens."""
        self.asleep: Ports = {}
        """The ports on which it would listen, if it was stopped because it was idle."""
        self.ours: set[int] = set()
        """Ports of its localhost that are forwarded to other services."""
        self.taken: set[int] = set()
        """Ports that it has bound, or tried to bind."""
        self.changed: Callable[[], None] = lambda: None
        """Called when ``ports`` changes."""
        self.on_end: Callable[[Ended], None] = lambda _: None
        """Called when it ends and Polyarch has not killed it."""
        self.remote: State | None = None
        """Its state, if it was started on another machine."""
        self.opened: set[int] = set()
        """All ports on which it has ever listened."""
        self.starting = False
        """Whether the laboratory is waiting for it to become ready."""
        self.given_up = False
        """Whether its last start has failed for good."""
        self.told: dict[str, str] = {}
        """Environment variables whose values are known only when other services run."""
        self._mark = self.folder / "prepared"
        self._first_start = 0.0
        """Seconds since the epoch."""
        self._starts = 0
        self._entered = 0
        self._routine = Routine()

    @property
    def running(self) -> bool:
        if self.remote is not None:
            return self.remote.running
        return self.process is not None and not self.process.exited

    @property
    def was_started(self) -> bool:
        return self._starts > 0 or self.remote is not None

    @property
    def failed(self) -> bool:
        """Whether it has failed and will not be restarted."""
        if self.remote is not None:
            return self.remote.failed
        ended = bool(self.status) and not (self.killed or self.starting or self.restarts)
        return self.given_up or ended

    @property
    def is_prepared(self) -> bool:
        """Whether its preparation has succeeded."""
        return not self.service.prepare or (self._mark.exists() and self._mark.stat().st_size > 0)

    @property
    def restarts(self) -> bool:
        """Whether its restart policy applies to the way in which it has ended."""
        most = self.service.on_failure
        wanted = most is None or (bool(self.status) and not 0 < most < self._starts)
        return self.service.restarts and wanted and self.is_prepared and not self.given_up

    @property
    def must_listen(self) -> bool:
        """Whether its Compose file declares ports for it."""
        return self.service.declares_ports

    @property
    def is_done(self) -> bool:
        """Whether it is a one-off task that has succeeded."""
        is_server = self.must_listen or self.service.published or self.ready_at
        return self.status == 0 and not (is_server or self.killed or self.restarts)

    # -- starting -----------------------------------------------------------------------------------------

    async def start(self) -> None:
        """Start it, unless it runs.  Its preparation is repeated only if its tmpfs mounts were emptied."""
        if self.running:
            return
        self.killed, self.given_up, self.status = False, False, None
        self._first_start = self._first_start or time.time()
        self.taken.clear()
        for path in [path for folder in self.tmpfs for path in folder.iterdir()]:
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path, ignore_errors=True)
            else:
                path.unlink()
            self._mark.unlink(missing_ok=True)
        prepare = () if self.is_prepared else self.service.prepare
        self._starts += 1
        self._routine = Routine()
        commands = [list(command) for command in (*prepare, self.service.command)]
        process = self.process = await self._enter(commands, self.log, prepared=str(self._mark))
        process.on_exit = self._ended
        if process.exited:
            self._ended(await process.wait())

    async def run_once(self) -> Ended:
        """Run it as a task.  Its restart policy does not apply."""
        await self.start()
        self.killed = True
        assert self.process is not None
        return Ended(process=self.name, status=await self.process.wait(), cause=self.last_words())

    async def _enter(self, commands: list[list[str]], log: Path, **more: str) -> Process:
        """Run commands in its namespaces."""
        environment = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
        arguments = {
            "commands": commands,
            "environment": {
                **environment,
                "LANG": "C.UTF-8",
                "PYTHONUNBUFFERED": "1",
                **self.service.environment,
                **self.told,
            },
            "folder": self.service.folder,
            "binds": str(self.lab / BINDS),
            "name": self.name,
            **self.spaces,
            **more,
        }
        self._entered += 1
        file = self.folder / f"{self._entered % 100}.json"
        file.touch(0o600)
        file.write_bytes(msgspec.json.encode(arguments))
        return await self.janitor.spawn([*ENTER, file], log=log)

    async def until_ready(self, completes: bool) -> None:
        """Wait until it is ready: it listens on a port and is healthy, or is a waiting worker, or is a task
        that has ended successfully.  ``completes``: only the last will do.  ComponentError on a timeout or
        if it ends."""
        began = time.monotonic()
        first = last = quiet_since = measured = loading = began
        seen: Ports = {}
        worked = 0
        allowance = Allowance(self.service.start_seconds)
        while (now := time.monotonic()) - began < allowance.seconds:
            if self.status is not None:
                if (completes and not self.status) or self.is_done:
                    return
                if not self.is_prepared:
                    raise self._obstacle("", "could not be prepared")
                if not self.restarts:
                    raise self.ending()
                if self._starts >= CRASHES and not self.ready_at:
                    raise self._obstacle("", "keeps exiting")
            self.look()
            if not self.ports:
                first = now
            if self.ports != seen:
                seen, last = self.ports, now
            complete = all(port in self.ports for port in self.service.ports) or now - first > MORE_PORTS
            complete = complete and not self.service.awaits_its_port(self.ports, now - first)
            listens = self.ports and complete and now - last >= SETTLED
            # gunicorn opens its port before its workers load the application, and ends if they cannot.
            busy = self._busy_at_first_start() if self.ports and now - first < LOADING else []
            if any(map(_is_a_forked_worker, busy)):
                loading = now
            if busy and now - max(first, loading) < _FORKING:
                listens = False
            if not self.ports and now - began > QUIET and now - measured > 0.25:
                measured = now
                if (ticks := self._worked()) > worked + TICKS * 0.01:
                    quiet_since = now
                worked = ticks
                if self.must_listen:
                    allowance.note(now - began, ticks / TICKS)
                self._give_up_if_stuck(is_idle=now - quiet_since > QUIET)
            waits = not self.ports and now - quiet_since > (QUIET if self._seems_a_worker() else ALONE)
            if not self.ports and not waits and now - began > (QUIET if self.is_worker else ALONE):
                waits = self.network.is_connected()  # it is already working
            if not self.ports and not waits:
                waits = self._calls_like_a_worker(seconds=now - began)
            if self.must_listen:
                has_rested = now - quiet_since > UNUSED_PORT or now - began > allowance.seconds - QUIET
                is_known = self.is_worker and now - began > QUIET
                waits = not self.ports and not self.service.what and (has_rested or is_known)
                waits = waits and self.network.is_connected()
            waits = waits and self.is_prepared and self.running
            if not completes and (listens or waits) and await self.healthy():
                self.ready, self.ready_at, self.is_worker = True, now, not self.ports
                return
            await asyncio.sleep(min(LOOK + 0.05 * (now - began), 0.1))
        late = f"after {allowance.seconds:g} s"
        if completes:
            raise self._obstacle("", f"has not finished {late}")
        if self.must_listen and not self.ports:
            raise self._obstacle("ports", f"listens on no port {late}")
        if self.service.health is not None and (self.folder / _HEALTH).exists():
            said = self._cause_in(self.folder / _HEALTH) or "the check fails and prints nothing"
            raise self._obstacle("healthcheck", f"is unhealthy {late}", said)
        raise self._obstacle("", f"is not ready {late}")

    def _give_up_if_stuck(self, *, is_idle: bool) -> None:
        log = self._end_of(self.log)
        if is_idle and has_given_up(log):
            raise self._obstacle("", "has crashed, and waits for an edit")
        if program := lacking_program(log):
            raise self._obstacle("", f"keeps calling {program}", "it is not on this machine: install it")

    def ending(self) -> ComponentError:
        """The error of a process that has ended although it should serve."""
        return self._obstacle("", f"ended with status {self.status}")

    def _obstacle(self, field: str, what: str, cause: str = "") -> ComponentError:
        """The error of a failed start.  Keeps the log files that it wrote, which may hold the cause."""
        files = keep_log_files(
            self.writes, self._first_start - 0.05, self.log.with_name(f"{self.name}-files")
        )
        said = [(self._cause_in(file), file) for file in (self.log, *files)]
        line, file = next((one for one in said if complains(one[0])), said[0])
        if _MISSING_PACKAGE.search(line):
            line += "; local programs need their packages in the project's .venv or node_modules"
        place = f"{self.service.place(field)}: " if self.service.places else ""
        return ComponentError(
            f"{place}{self.service.name} {what} ({cause or line or 'it printed nothing'}): "
            f"see {file.relative_to(self.log.parent)}"
        )

    async def healthy(self) -> bool:
        """Whether its health check succeeds."""
        health = self.service.health
        if health is None or not self.running:
            return health is None
        process = await self._enter([list(health.command)], self.folder / _HEALTH)
        try:
            async with asyncio.timeout(health.timeout):
                if not await process.wait():
                    return True
        except TimeoutError:
            await process.kill(whole=True)
        await asyncio.sleep(min(health.interval, 1.0))
        return False

    async def execute(self, command: list[str], log: str) -> int:
        """Run a command beside its program, and return the exit status."""
        return await (await self._enter([command], Path(log))).wait()

    def _busy_at_first_start(self) -> list[psutil.Process]:
        """The busy processes of one of the user's programs, which may yet fail although it listens."""
        if self.ready_at or self.service.what or self.service.idle or self.process is None:
            return []
        return _busy_below(self.process.pid)

    def _seems_a_worker(self) -> bool:
        return not self.service.ports and (self.service.health is not None or self.network.is_connected())

    def _calls_like_a_worker(self, seconds: float) -> bool:
        """Whether its latest requests show that it is ready, so many seconds after its start.  The wires see
        connections that are too brief for a look at its network."""
        requests = requests_of(self.name, self.wires, since=self._routine.noted)
        self._routine.note(requests)
        if self.is_worker:  # after a restart, it gets some time to look for abandoned jobs
            return bool(requests) and seconds > QUIET
        return self._routine.is_polling and not self.service.ports and self._does_one_thing()

    def _does_one_thing(self) -> bool:
        """Whether it consists of one program, which can do nothing beside its present work."""
        assert self.process is not None
        with contextlib.suppress(psutil.Error):
            match _programs_below(psutil.Process(self.process.pid)):
                case [program]:
                    return does_one_thing(program.pid) and not descendants(program.pid)
        return False

    def _worked(self) -> int:
        """Clock ticks of processor time that it and its descendants have used so far."""
        total = 0
        for pid in descendants(self.process.pid) if self.process is not None else ():
            with contextlib.suppress(OSError):
                stat = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                total += int(stat[11]) + int(stat[12])
        return total

    # -- running ------------------------------------------------------------------------------------------

    def reach(self, port: int) -> tuple[socket.socket, Any]:
        """A new socket, and the address at which that reaches one of its ports."""
        family, address, number = self.ports[port]
        if family == socket.AF_UNIX:
            return socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK), address
        return self.network.socket(socket.AddressFamily(family)), (address, number)

    def mirror(self, state: State) -> None:
        """Adopt its state on another machine."""
        if state.ready and not self.ready:
            self.ready_at = time.monotonic()
        self.remote, self.ready, self.status = state, state.ready, state.status
        self.ports = {port: (socket.AF_UNIX, str(self.lab / at), 0) for port, at in state.sockets.items()}
        self.changed()

    def look(self) -> None:
        """Update the ports on which it listens, and truncate its log."""
        ports = {}
        if self.running:
            ports = {port: at for port, at in self.network.listening().items() if port not in self.ours}
        if ports != self.ports:
            self.ports = ports
            self.opened.update(ports)
            self.changed()
        with contextlib.suppress(OSError):
            before, self.logged = self.logged, self.log.stat().st_size
            # Lines that are written during the truncation are lost, so wait for a pause if there is one.
            if self.logged > (4 if self.logged == before else 16) * KEPT:
                with self.log.open("rb+") as log:
                    log.seek(-KEPT, os.SEEK_END)
                    end = log.read()
                    log.truncate(KEPT)
                    log.seek(0, os.SEEK_END)
                    log.write(b"\n[...]\n" + end)

    async def rest(self) -> None:
        """Stop it until the next request."""
        self.asleep, self.killed = self.ports, True
        if self.process is not None:
            await self.process.kill(signal.SIGKILL, whole=True)
            await self.process.wait()

    async def kill(self, signum: int) -> None:
        """Send a signal to all its processes; for SIGKILL, return when they have ended."""
        self.asleep = {}
        if signum not in (signal.SIGSTOP, signal.SIGCONT):
            self.killed = True
        if self.process is not None and self.running:
            await self.process.kill(signum, whole=True)
            if signum == signal.SIGKILL:
                await self.process.wait()

    async def stop(self, seconds: float) -> bool:
        """Signal its main program, and kill it after this time.  Returns whether it has ended by itself."""
        self.killed = True
        signum = signal.Signals[self.service.stop_signal or _STOP_SIGNALS.get(self.service.what, "SIGTERM")]
        if self.process is not None and self.running:
            with contextlib.suppress(psutil.Error):
                for program in _programs_below(psutil.Process(self.process.pid)):
                    program.send_signal(signum)
            until = time.monotonic() + seconds
            while self.running and time.monotonic() < until:
                self.look()  # it gets no new connections once it has closed its port
                await asyncio.sleep(LOOK)
        ended = not self.running
        await self.kill(signal.SIGKILL)
        return ended

    def _ended(self, status: int) -> None:
        self.status = status if status <= 128 else 128 - status
        self.ready = False
        self.look()
        if not self.killed:
            self.on_end(Ended(process=self.name, status=self.status, cause=self.last_words()))

    def last_words(self) -> str:
        """The line of its log that most likely explains why it ended."""
        return self._cause_in(self.log) or "it said nothing"

    def _end_of(self, file: Path) -> str:
        with contextlib.suppress(OSError), file.open("rb") as log:
            log.seek(max(0, file.stat().st_size - KEPT))
            return log.read().decode(errors="replace")
        return ""

    def _cause_in(self, file: Path) -> str:
        said = cause_in(self._end_of(file))
        for name, address in self.others.items():  # these addresses mean nothing outside the laboratory
            said = re.sub(rf"\b{re.escape(address)}\b", name, said)
        return said[:300]
