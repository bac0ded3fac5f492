"""The system under a load.  It runs as a trial, whose experiments are coroutines of the simulator."""

import asyncio
import contextlib
from collections.abc import Collection, Coroutine
from typing import Any, cast

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy import system
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.setup import repeat
from polyarch.own_systems.system import RunningProgram
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.local.session import LocalSession


class Subject(system.Subject):
    """The services of a trial."""

    def __init__(self, trial: Trial) -> None:
        session = cast("LocalSession", trial.session)
        started = cast("dict[str, RunningProgram]", session.components)
        super().__init__(trial.question, session.wires, started, session.home.janitor, session.outside)
        self.epoch = session.process.epoch * 1e-9
        """The monotonic time at which the history's clock was 0."""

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


async def awaited[T](call: Coroutine[Any, Any, T]) -> T:
    """Call the sandbox during an experiment."""
    task = asyncio.ensure_future(call)
    task.add_done_callback(_take_note_of_its_end)
    return await task


def _take_note_of_its_end(task: asyncio.Future[Any]) -> None:
    """Ctrl-C abandons an experiment, and then stops its servers.  asyncio would print the errors of the calls
    that nobody awaits any more."""
    if not task.cancelled():
        task.exception()
