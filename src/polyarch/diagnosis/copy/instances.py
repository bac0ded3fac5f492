"""Starts, ends and chooses among the instances of the user's programs, in one version or in two."""

import asyncio
import contextlib
import os
import signal
from collections import Counter
from collections.abc import Collection, Coroutine, Iterable, Mapping, Sequence
from itertools import batched
from typing import Any

from polyarch.core.redaction import redacted_data
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.client import Client
from polyarch.diagnosis.copy.observing.logs import gained, logs_of
from polyarch.diagnosis.copy.polling import pause
from polyarch.diagnosis.copy.scenario import FIRST, NoStart, Unreadable
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.description.logs import LONGEST_CAUSE, cause_in, complains
from polyarch.own_systems.description.outside import is_about_the_seal
from polyarch.own_systems.instruments.feeds.folders import NO_DATA
from polyarch.own_systems.sandbox.spares import programs_in
from polyarch.runtimes.component import ComponentError

_ANY = -1
"""While this instance is chosen, none is avoided."""
_CRASHES = 3
"""Ends in a row after which a start has failed, although a restart policy would go on trying."""
_BATCH = 500
"""Paths that fit a command line."""


def instance_of(process: str) -> int:
    """The number in a name such as ``web-1``."""
    return int(process.rpartition("-")[2])


class Instances:
    """The processes of the user's programs in one copy."""

    def __init__(self, client: Client) -> None:
        subject = self.subject = client.subject
        self.client = client
        self.doubled = [name for name in subject.parts if subject.services[name].has_spare]
        """The services that have further instances."""
        own = {*programs_in(subject.description, client.front), *self.doubled}
        self.services = [name for name in subject.parts if name in own]
        self.processes = [name for name in subject.programs if service_of(name) in self.services]
        self.left_over: list[str] = []
        """The files that could not be removed, as in an image without ``rm``."""
        self._installed: dict[str, set[str]] = {}
        """By process, the files that are not the journey's."""
        self._avoided: list[str] = []

    @property
    def running(self) -> list[str]:
        """The processes that should be up."""
        return [name for name in self.processes if self.subject.programs[name].running]

    def numbered(self, instances: Collection[int]) -> list[str]:
        """The processes of these instances, and those of the services that have no others."""
        return [
            name
            for name in self.processes
            if service_of(name) not in self.doubled or instance_of(name) in instances
        ]

    async def steer(self, instance: int, *, anew: bool = False, keeps_streams: bool = False) -> None:
        """Send all further requests to this instance of each service that runs it.  Streams that are to be
        kept must have been opened just after steering ``anew``."""
        running = self.running
        chosen = [name for name in self.doubled if f"{name}-{instance}" in running]
        avoided = [name for name in running if service_of(name) in chosen and instance_of(name) != instance]
        if avoided != self._avoided or anew:
            self._avoided = avoided
            if await self.subject.local.steer(avoided, keeps_streams=keeps_streams):
                await pause(durations.PROMPT)  # until the client sees that its connection was closed

    async def freeze(self, services: Collection[str]) -> None:
        """Stop their processes, until they are killed."""
        wanted = (name for name in self.running if service_of(name) in services)
        await asyncio.gather(*(self.subject.sandbox.kill(name, signal.SIGSTOP) for name in wanted))

    async def kill(self, processes: Iterable[str]) -> None:
        await asyncio.gather(*(self.subject.programs[name].kill() for name in processes))

    # -- starting -------------------------------------------------------------------------------------------

    async def start(self, processes: Sequence[str]) -> None:
        """A program starts after those that it needs.  ``NoStart`` names one that fails."""
        subject, waiting = self.subject, [*processes]
        while waiting:
            services = {*map(service_of, waiting)}
            ready = [
                name for name in waiting if services.isdisjoint(subject.services[service_of(name)].needs)
            ]
            ready = ready or waiting
            await self._unless_they_end(ready, self._start_at_once(ready))
            waiting = [name for name in waiting if name not in ready]
        for name, program in subject.programs.items():  # it remembers their addresses, and their failures
            if subject.services[service_of(name)].what == "nginx" and program.running:
                await program.kill()
                await self._start_at_once([name])
        await self.note_files([name for name in self.running if name not in self._installed])

    async def start_serving(self, processes: Sequence[str]) -> None:
        """Start them, and wait until each instance answers.  ``NoStart`` leaves none of them running, and
        has its cause from the logs of this start."""
        logs = await logs_of(self.subject)
        try:
            await self.steer(_ANY)  # a program may call another while it starts
            await self.start(processes)
            for instance in sorted({*map(instance_of, processes)}, reverse=True):
                await self.steer(instance)
                if await self._unless_they_end(processes, self.client.until_ready()):
                    continue
                # Its master may keep the port open, and start a failing worker again and again.
                for service, cause in (await self._causes(processes, logs)).items():
                    if complains(cause):
                        raise NoStart(service, cause)
        except NoStart as error:
            causes = await self._causes(processes, logs)
            await self.kill(processes)
            await self.subject.sandbox.ended()
            if is_about_the_seal(error.cause):
                raise Unreadable(error.cause) from None
            raise NoStart(error.service, causes.get(error.service) or "it prints nothing") from None

    async def _start_at_once(self, processes: Sequence[str]) -> None:
        starts = (self.subject.programs[name].restart() for name in processes)
        for name, error in zip(processes, await asyncio.gather(*starts, return_exceptions=True)):
            if isinstance(error, ComponentError):
                raise NoStart(service_of(name), " ".join(str(error).split()))
            if error is not None:
                raise error

    async def _unless_they_end[T](self, processes: Collection[str], work: Coroutine[Any, Any, T]) -> T:
        """A server may open its port, and fail only while it loads the application."""
        sandbox, ends = self.subject.sandbox, Counter[str]()
        await sandbox.ended()
        task = asyncio.create_task(work)
        try:
            while (await asyncio.wait([task], timeout=durations.POLL))[1]:
                for end in await sandbox.ended():
                    ends[end.process] += 1
                    is_up = self.subject.programs[end.process].running
                    returns = self.subject.services[service_of(end.process)].returns_after(end.status)
                    if end.process in processes and (
                        (is_up and not returns) or ends[end.process] >= _CRASHES
                    ):
                        raise NoStart(service_of(end.process), end.cause)
            await sandbox.ended()
            return task.result()
        finally:
            task.cancel()

    async def _causes(self, processes: Collection[str], before: Mapping[str, str]) -> dict[str, str]:
        """By service, the most telling line that these processes have logged since."""
        logs = gained(before, await logs_of(self.subject))
        causes = [(service_of(name), cause_in(logs.get(name, ""))) for name in processes]
        causes.sort(key=lambda pair: complains(pair[1]))
        return {service: redacted_data(cause)[:LONGEST_CAUSE] for service, cause in causes}

    # -- their own files ------------------------------------------------------------------------------------

    async def note_files(self, processes: Sequence[str] | None = None) -> None:
        """What they have written so far belongs to their installation."""
        for process in self.running if processes is None else processes:
            self._installed[process] = {*await self.subject.local.own_files(process)}

    async def files_of_the_first(self) -> list[str]:
        """The files of all programs.  If no request has written any, those of their first start."""
        processes = [f"{name}-{FIRST}" for name in self.doubled]
        new = [path for process in processes for path in await self._files_of(process)]
        installed = self._data_among(path for process in processes for path in self._installed[process])
        return new or sorted(filter(_is_made_by_a_program, installed))

    async def clean(self, spared: Collection[str]) -> None:
        """Remove what the ended processes have written outside their volumes."""
        for process in self._installed.keys() - {*self.running, *spared}:
            if files := await self._files_of(process):
                await self._remove(process, files)

    async def _remove(self, process: str, files: Sequence[str]) -> None:
        operations = self.subject.local
        if self.subject.description.project is not None:  # an engine runs commands only in a live container
            await operations.launch(process)
        statuses = [1]
        with contextlib.suppress(ComponentError):
            commands = (["rm", "-f", *batch] for batch in batched(files, _BATCH, strict=False))
            statuses = [await operations.execute(process, command, os.devnull) for command in commands]
        await self.kill([process])
        if any(statuses):
            self.left_over += [path for path in await self._files_of(process) if path in files]
            self._installed[process] |= {*self.left_over}

    async def _files_of(self, process: str) -> list[str]:
        files = await self.subject.local.own_files(process)
        return self._data_among(path for path in files if path not in self._installed[process])

    def _data_among(self, files: Iterable[str]) -> list[str]:
        """Rewinding deals with the folder of the project."""
        elsewhere = f"{self.subject.description.root}/"
        return [path for path in files if not path.startswith(elsewhere) and not NO_DATA.search(path)]


def _is_made_by_a_program(path: str) -> bool:
    """A service also gets files of this machine, and some of Polyarch's."""
    return not os.path.exists(path) and "/.polyarch" not in path
