"""The running services of a user's system, and how a copy starts them."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterator, Mapping
from typing import Any, Protocol, cast

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.oracle.parts import Parts
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.model import Service, is_dashboard, possible_fronts
from polyarch.own_systems.instruments.interface import Sandbox
from polyarch.own_systems.instruments.operations import Connection, Operations
from polyarch.own_systems.products.known import product_of
from polyarch.own_systems.readers.detect import is_compose_file
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem, RunningProgram
from polyarch.runtimes import require_linux
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.local.process import loop_factory
from polyarch.runtimes.local.runner import Runner, hear_interrupts
from polyarch.runtimes.local.transport import allow_more_files
from polyarch.runtimes.supervise.guardian import Janitor


class Loop(Protocol):
    """Runs a coroutine on the event loop that serves a system."""

    def __call__[T](self, coroutine: Coroutine[Any, Any, T], /) -> T: ...


class _Services(dict[str, Service]):
    """An outside host appears on the wires like a service."""

    def __missing__(self, name: str) -> Service:
        return Service(name=name, command=(name,), folder="/")


class Subject(Parts):
    """The system under examination, with its sandbox."""

    def __init__(
        self,
        question: Question,
        sandbox: Sandbox,
        started: Mapping[str, RunningProgram],
        janitor: Janitor,
        loop: Loop,
    ) -> None:
        self.question, self.janitor, self._loop = question, janitor, loop
        self.system = cast("OwnSystem", question.architecture)
        self.job = cast("Requests", question.job)
        self.sandbox = sandbox
        self.operations = None if question.runtime == "cluster" else cast("Operations", self.sandbox)
        stores = {
            service_of(process): program.recognised
            for process, program in started.items()
            if program.recognised
        }
        self.system.recognised |= stores
        self.programs = {
            process: program
            for process, program in started.items()
            if not (
                service_of(process) in self.system.recognised and program.declared.service.is_spare(process)
            )
        }
        """By process.  The spare of a service that has turned out to be a store is never started."""
        self.description = self.system.description
        self.services = _Services({service.name: service for service in self.description.services})
        self.parts = [
            name
            for name, service in self.services.items()
            if not service.completes and not self.programs[f"{name}-0"].started.completed
        ]
        self.inspections = self.system.inspections

    @property
    def local(self) -> Operations:
        """The operations of a sandbox that is known to be on this machine, as that of a copy is."""
        assert self.operations is not None
        return self.operations

    @property
    def workers(self) -> list[str]:
        """The services that listen on no port."""
        return [name for name in self.parts if not self.programs[f"{name}-0"].started.ports]

    @property
    def open_to_users(self) -> list[str]:
        """The services that users may talk to.  All ports of a Procfile's processes are the machine's."""
        if is_compose_file(self.description.file):
            return possible_fronts(self.description)
        listening = (name for name in self.parts if self.programs[f"{name}-0"].port)
        return [
            name
            for name in listening
            if not is_dashboard(self.services[name]) and not product_of("", self.services[name].command)
        ]

    async def connections(self) -> list[Connection]:
        """The open connections, if the sandbox can list them."""
        return await self.operations.connections() if self.operations else []

    def is_resting(self, process: str) -> bool:
        """Whether it is one of two instances, and is meant to be down."""
        return self.services[service_of(process)].has_spare and not self.programs[process].running

    def phase(self, name: str) -> None:
        """Tell the user what happens now."""
        self.question.progress(f"{self.question.called}: {name}", 0.0, None)

    def wait[T](self, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Call a coroutine function from synchronous code."""
        return self._loop(call())


@contextlib.contextmanager
def running(question: Question) -> Iterator[Subject]:
    """A system whose services have started.  ``SessionError`` says why one has not."""
    require_linux(question.runtime)
    declared = cast("OwnSystem", question.architecture).programs()
    programs = {
        f"{name}-{number}": RunningProgram(program)
        for name, program in declared.items()
        for number in range(program.service.replicas)
    }
    question.progress(f"{question.called}: starting", 0.0, None)
    hear_interrupts()
    allow_more_files()
    with Runner(loop_factory()) as runner:
        janitor = runner.run(Janitor.start())
        try:
            runner.run(_start(programs, janitor))
            sandbox = next(iter(programs.values())).wires
            yield Subject(question, sandbox, programs, janitor, runner.run)
        finally:
            runner.get_loop().set_exception_handler(lambda *_: None)  # open calls fail with their servers
            with contextlib.suppress(RuntimeError):
                runner.run(janitor.stop(durations.STOPPING))


async def _start(programs: Mapping[str, RunningProgram], janitor: Janitor) -> None:
    starts = (program.start(janitor, janitor.folder / process) for process, program in programs.items())
    try:
        await asyncio.gather(*starts)
    except ComponentError as error:
        raise SessionError(str(error)) from None
