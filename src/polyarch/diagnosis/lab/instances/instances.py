"""Starts, freezes and ends the instances of the user's programs.  Its methods run in tasks of asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import signal
from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from polyarch.diagnosis.lab.instances.steps import BOTH, FIRST, NoStart
from polyarch.diagnosis.lab.subject import Subject
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.sandbox.spares import programs_in
from polyarch.runtimes.component import ComponentError

NO_DATA = re.compile(r"/__pycache__(/|$)|/node_modules/|\.(log|pid|sock)$|/hsperfdata_")
_CRASHES = 3
"""Ends in a row after which a start has failed, although a restart policy would go on trying."""
_NOTICED = 0.005
"""Seconds within which a client sees that its idle connection was closed."""
_BATCH = 500
"""Paths that fit a command line."""


class Instances:
    """Those of one copy of a system."""

    def __init__(self, subject: Subject) -> None:
        assert subject.operations is not None
        self.subject, self.operations = subject, subject.operations
        programs = programs_in(subject.description, subject.system.front_service)
        self.processes = [
            name for name in subject.programs if service_of(name) in {*programs} & {*subject.parts}
        ]
        self.doubled = [name for name in subject.parts if subject.services[name].has_spare]
        self._installed: dict[str, set[str]] = {}
        """By process, the files that are not the journey's."""
        self.left_over: list[str] = []
        """The files that could not be removed, as in an image without ``rm``."""
        self._avoided: list[str] | None = None

    async def steer(self, instance: int, *, anew: bool = False, keeps_streams: bool = False) -> None:
        """Send all further requests to this instance of each program.  Streams that are to be kept must have
        been opened just after steering ``anew``."""
        if (others := self.avoided_for(instance)) != self._avoided or anew:
            self._avoided = others
            if await self.operations.steer(others, keeps_streams=keeps_streams):
                await asyncio.sleep(_NOTICED)

    def avoided_for(self, instance: int) -> list[str]:
        """The processes that get no requests while this instance is chosen."""
        return [f"{name}-{number}" for name in self.doubled for number in BOTH if number != instance]

    async def freeze(self, services: Collection[str]) -> None:
        """Until they are ended."""
        wanted = (name for name in self.running() if service_of(name) in services)
        await asyncio.gather(*(self.subject.sandbox.kill(name, signal.SIGSTOP) for name in wanted))

    async def end(self, *, keeps_files: bool) -> None:
        """Kill all of them, and remove what they have written outside their volumes."""
        await asyncio.gather(*(self.subject.programs[name].kill() for name in self.running()))
        for process in self._installed:
            if not (keeps_files and process.endswith(f"-{FIRST}")):
                await self.clean(process)

    async def start(self, instances: Sequence[int]) -> None:
        """These instances of all programs."""
        await self.steer(instances[0])
        await self.start_processes(
            [
                name
                for name in self.processes
                if service_of(name) not in self.doubled or int(name.rpartition("-")[2]) in instances
            ]
        )

    async def start_processes(self, waiting: list[str]) -> None:
        """``NoStart`` names one that fails.  A program starts after those that it needs."""
        while waiting:
            services = {*map(service_of, waiting)}
            ready = [
                name for name in waiting if services.isdisjoint(self.subject.services[service_of(name)].needs)
            ]
            await self._start_at_once(ready or waiting)
            waiting = [name for name in waiting if ready and name not in ready]
        if self.subject.description.project is not None:  # it has resolved their names at its own start
            for name, program in self.subject.programs.items():
                if self.subject.services[service_of(name)].what == "nginx" and program.running:
                    await program.kill()
                    await self._start_at_once([name])
        await self.note_files([name for name in self.running() if name not in self._installed])

    async def _start_at_once(self, processes: Sequence[str]) -> None:
        programs, ends = self.subject.programs, Counter[str]()
        await self.subject.sandbox.ended()
        starts = {name: asyncio.ensure_future(programs[name].restart()) for name in processes}
        try:
            while (await asyncio.wait(starts.values(), timeout=0.2))[1]:
                for end in await self.subject.sandbox.ended():
                    ends[end.process] += 1
                    if ends[end.process] >= _CRASHES:
                        raise NoStart(service_of(end.process), end.cause)
            for name, start in starts.items():
                if isinstance(error := start.exception(), ComponentError):
                    raise NoStart(service_of(name), " ".join(str(error).split()))
                start.result()
        except NoStart:
            for name, start in starts.items():
                start.cancel()
                await programs[name].kill()
            raise
        finally:
            await self.subject.sandbox.ended()

    def running(self) -> list[str]:
        """The processes that should be up."""
        return [name for name in self.processes if self.subject.programs[name].running]

    # -- their own files ----------------------------------------------------------------------------------

    async def note_files(self, processes: Sequence[str] | None = None) -> None:
        """What they have written so far belongs to their installation."""
        for process in self.running() if processes is None else processes:
            self._installed[process] = {*await self.operations.own_files(process)}

    async def files_of_the_first(self) -> list[str]:
        """The files of all programs.  If no request has written any, those of their first start."""
        processes = [f"{name}-{FIRST}" for name in self.doubled]
        new = [path for process in processes for path in await self.files_of(process)]
        installed = self._data_among(path for process in processes for path in self._installed[process])
        return new or sorted(filter(_is_made_by_a_program, installed))

    async def files_of(self, process: str) -> list[str]:
        """The files that a process has written since its installation."""
        files = await self.operations.own_files(process)
        return self._data_among(path for path in files if path not in self._installed[process])

    def _data_among(self, files: Iterable[str]) -> list[str]:
        """Rewinding deals with the folder of the project."""
        elsewhere = f"{self.subject.description.root}/"
        return [path for path in files if not path.startswith(elsewhere) and not NO_DATA.search(path)]

    async def clean(self, process: str) -> None:
        """Remove what an ended process has written outside its volumes."""
        if process not in self._installed or not (files := await self.files_of(process)):
            return
        if self.subject.description.project is not None:  # an engine runs commands only in a live container
            await self.operations.launch(process)
        status = 1
        with contextlib.suppress(ComponentError):
            batches = (files[at : at + _BATCH] for at in range(0, len(files), _BATCH))
            status = max(
                [
                    await self.operations.execute(process, ["rm", "-f", *batch], os.devnull)
                    for batch in batches
                ]
            )
        await self.subject.programs[process].kill()
        if status:
            self.left_over += [path for path in await self.files_of(process) if path in files]
            self._installed[process] |= {*self.left_over}


def _is_made_by_a_program(path: str) -> bool:
    """A service also gets files of this machine, and some of Polyarch's."""
    return not os.path.exists(path) and "/.polyarch" not in path
