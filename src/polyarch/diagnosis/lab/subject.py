"""The system under examination: a trial of a user's own system, with its sandbox."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Coroutine
from typing import Any, TypeVar, cast

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.diagnosis.oracle.parts import Parts
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.model import Service, is_dashboard, possible_fronts
from polyarch.own_systems.instruments.interface import Sandbox
from polyarch.own_systems.instruments.operations import Connection, Operations
from polyarch.own_systems.products.known import product_of
from polyarch.own_systems.readers.detect import is_compose_file
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.setup import repeat
from polyarch.own_systems.system import OwnSystem, RunningProgram
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.local.session import LocalSession

T = TypeVar("T")


class _Services(dict[str, Service]):
    """An outside host appears on the wires like a service."""

    def __missing__(self, name: str) -> Service:
        return Service(name=name, command=(name,), folder="/")


class Subject(Parts):
    """The parts of a trial, with the types that they have for a user's own system."""

    def __init__(self, trial: Trial) -> None:
        self.system = cast("OwnSystem", trial.question.architecture)
        self.job = cast("Requests", trial.question.job)
        self.session = cast("LocalSession", trial.session)
        self.sandbox: Sandbox = self.session.wires
        self.operations = None if trial.question.runtime == "cluster" else cast("Operations", self.sandbox)
        started = cast("dict[str, RunningProgram]", self.session.components)
        self.system.recognised |= {
            service_of(process): program.recognised
            for process, program in started.items()
            if program.recognised
        }
        self.programs = {
            process: program
            for process, program in started.items()
            if not (
                service_of(process) in self.system.recognised and program.declared.service.is_spare(process)
            )
        }
        """By process.  The spare of a service that has turned out to be a store is never started."""
        self.epoch = self.session.process.epoch * 1e-9
        """The monotonic time at which the history's clock was 0."""
        self.description = self.system.description
        self.services = _Services({service.name: service for service in self.description.services})
        self.parts = [
            name
            for name, service in self.services.items()
            if not service.completes and not self.programs[f"{name}-0"].started.completed
        ]
        self.inspections = self.system.inspections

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

    async def restart(self, x: Experimenter, services: Collection[str]) -> None:
        """Kill the processes of these services, and start them again."""
        for process in (name for name in self.programs if service_of(name) in services):
            if self.is_resting(process):
                continue
            with contextlib.suppress(ComponentError):
                await x.control.crash(process)
                await x.control.restart(process)

    async def set_up_again(self, x: Experimenter) -> None:
        """Repeat the users' setup, because a restart may have ended their sessions."""
        with contextlib.suppress(Failure):
            await repeat(self.job.setup, x.client)

    def wait(self, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Call the sandbox between two experiments."""
        return self.session.outside(call())


async def awaited(call: Coroutine[Any, Any, T]) -> T:
    """Call the sandbox during an experiment."""
    task = asyncio.ensure_future(call)
    task.add_done_callback(_take_note_of_its_end)
    return await task


def _take_note_of_its_end(task: asyncio.Future[Any]) -> None:
    """Ctrl-C abandons an experiment, and then stops its servers.  asyncio would print the errors of the calls
    that nobody awaits any more."""
    if not task.cancelled():
        task.exception()
