"""Asks the programs for their stacks while one of their calls is held."""

import contextlib
import os
import signal
import tempfile
from collections.abc import Collection
from pathlib import Path

from polyarch.diagnosis.copy.durations import WAKING
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.oracle.aims import SQLITE
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.stacks.asking import (
    ASK,
    PREPARE,
    WAKE_CONTAINER,
    Stack,
    ask_in,
    stacks_in,
)
from polyarch.own_systems.instruments.stacks.dumps import GO, Runtime, dump, runtime_of
from polyarch.own_systems.instruments.stacks.hooks import folder_of, has_hooks
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Hit, Point

SILENT = "no hook answers"


class Asking:
    """Asks for stacks where a race would send the second request, or a fault would kill the caller."""

    def __init__(self, observer: Observer) -> None:
        self.observer, self.subject = observer, observer.subject
        self.idle: dict[str, list[Stack]] = {}
        """By process, for those that have answered."""
        self.held: dict[Point, tuple[str, list[Stack]]] = {}
        """For each call that was held alone: its process, and the stacks."""
        self._handled = 0

    async def before(self, caller: str) -> None:
        self.held, self._handled = {}, 0
        for process, service in self.observer.services.items():
            is_the_caller = service == caller
            if is_the_caller and (stacks := await self.awake_stacks(process)) is not None:
                self.idle[process] = stacks
        if not self.idle:
            raise Unreadable(SILENT)

    async def awake_stacks(self, process: str) -> list[Stack] | None:
        """Wakes its hook if necessary.  None if that does not answer, as in a spare that is not running."""
        if not self.subject.programs[process].running:
            return None
        stacks = await self.stacks(process)
        if stacks is None and await self._wake(process):
            stacks = await self.stacks(process)
        return stacks

    async def during(self, hit: Hit) -> None:
        stacks = await self.stacks(hit.process) if hit.process in self.idle else None
        await self.observer.look()
        hits = self.observer.hits
        self._handled += 1
        is_alone = len(hits) == self._handled
        if stacks and is_alone and (hit.point.callee == SQLITE or hits[-1].waiting):
            self.held[hit.point] = hit.process, stacks
        await self.observer.release()

    async def _wake(self, process: str) -> bool:
        is_local = self.subject.description.project is None
        if await self._output(process, PREPARE if is_local else WAKE_CONTAINER) is None:
            return False
        for pid in self.subject.programs[process].pids if is_local else ():
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGURG)
        await pause(WAKING)
        return True

    async def stacks(self, process: str) -> list[Stack] | None:
        """A local program's folder can be reached without starting a shell in its namespaces."""
        is_local = self.subject.description.project is None
        for pid in self.subject.programs[process].pids if is_local else ():
            folder = f"/proc/{pid}/root{folder_of(process)}"
            if os.access(folder, os.W_OK):
                return stacks_in(await ask_in(Path(folder)))
        return stacks_in(await self._output(process, ASK) or b"")

    async def _output(self, process: str, script: str) -> bytes | None:
        """None if the script fails, or the service has no shell."""
        operations, service = self.subject.operations, self.subject.services[service_of(process)]
        if operations and has_hooks(self.subject.description, service):
            with contextlib.suppress(ComponentError, OSError), tempfile.NamedTemporaryFile() as log:
                if await operations.execute(process, ["/bin/sh", "-c", script], log.name) == 0:
                    return log.read()
        return None


class Dumping:
    """Like ``Asking``, for the local programs that print their stacks instead."""

    def __init__(self, observer: Observer, modules: Collection[str]) -> None:
        self.observer, self.subject, self.modules = observer, observer.subject, modules
        self.idle: dict[str, list[Stack]] = {}
        self.held: dict[Point, tuple[str, list[Stack]]] = {}
        self._handled = 0

    def program_of(self, process: str) -> tuple[int, Runtime] | None:
        """A build tool that runs the program is its ancestor, so the youngest counts."""
        description, service = self.subject.description, self.subject.services[service_of(process)]
        if description.project is not None or not has_hooks(description, service):
            return None
        pids = reversed(self.subject.programs[process].pids)
        return next(((pid, found) for pid in pids if (found := runtime_of(pid, self.modules))), None)

    async def before(self, caller: str) -> None:
        self.held, self._handled = {}, 0
        own = [name for name, service in self.observer.services.items() if service == caller]
        for process in (name for name in own if name not in self.idle):
            if stacks := await self._stacks(process):
                self.idle[process] = stacks
        if not any(name in self.idle for name in own):
            raise Unreadable(SILENT)

    async def during(self, hit: Hit) -> None:
        await self.observer.look()
        self._handled += 1
        is_alone = len(self.observer.hits) == self._handled and self.observer.hits[-1].waiting
        if is_alone and hit.process in self.idle and (stacks := await self._stacks(hit.process)):
            self.held[hit.point] = hit.process, stacks
        await self.observer.release()

    async def _stacks(self, process: str) -> list[Stack] | None:
        if (program := self.program_of(process)) is None:
            return None
        await self.subject.programs[process].memberships.note(self.subject.sandbox, process)
        stacks = await dump(*program)
        if program[1] is GO:
            await self.subject.programs[process].kill()
            await self.observer.release()
            await self.subject.programs[process].restart()
        return stacks
