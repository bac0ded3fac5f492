"""One copy of the system, on which the steps of an upgrade are performed."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import dataclasses
import time
from collections.abc import Iterator, Sequence
from typing import Any, cast

from polyarch.core import Failure
from polyarch.diagnosis.checks.architectures.examination import MoveExamination
from polyarch.diagnosis.checks.writes.examination import Source, WriteExamination, fresh_copy
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.lab.instances import version_steps as steps
from polyarch.diagnosis.lab.instances.version_stage import VersionStage
from polyarch.diagnosis.lab.journeys.locating import with_hooks
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.changes import Inventory, Unreadable
from polyarch.diagnosis.lab.steps import Step
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description import Description
from polyarch.own_systems.system import OwnSystem
from polyarch.own_systems.workload.recording.substitutes import with_substitutes
from polyarch.own_systems.workload.setup import STARTING
from polyarch.own_systems.workload.visits import Script

_PAUSE = 0.25
"""Seconds between two tries while a system starts again after its installer."""


class VersionCopy(MoveExamination):
    """It has no verdicts of its own, since a stage may span two copies."""

    stage: VersionStage

    def __init__(self, shown: WriteExamination, tokens: set[str], doing: str) -> None:
        super().__init__(shown, ())
        self.stage, self.doing = VersionStage(shown.visits, tokens), doing

    def take_stock(self) -> Inventory:
        """See ``TakeStock``."""
        self.subject.wait(self.visitor.find_stores)
        return self.subject.wait(self.visitor.changes.inventory)

    def perform(self, step: Step[Any]) -> object:
        self.check_the_time()
        stage, perform, wait = self.stage, self.trial.perform, self.subject.wait
        match step:
            case steps.Deploy():
                return perform(lambda x: stage.deploy(x, step))
            case steps.Mark():
                return perform(lambda _: stage.origin.state())
            case steps.TakeStock():
                return self.take_stock()
            case steps.RunTask():
                self.trial.phase(f"{self.doing}: {step.task}")
                return perform(lambda x: stage.run_task(x, step))
            case steps.Relieve():
                return perform(lambda x: stage.relieve(x, step))
            case steps.ReadLogs():
                return wait(stage.read_logs)
            case steps.Locate():
                return perform(lambda x: stage.locate(x, step))
        return super().perform(step)


@dataclasses.dataclass(frozen=True, kw_only=True)
class OldInstallation:
    """What it takes to install the old version as the new one was."""

    description: Description
    setup: Script
    tasks: Sequence[str]
    """The services of the new version that end by themselves."""
    prepared: Sequence[Shown]
    """The requests of the new version's setup, whose answers may have tokens."""
    installer: Sequence[Shown]
    """The first steps of the journey, if they install the application, with the page that follows."""


@contextlib.contextmanager
def old_copy(
    first: VersionCopy, old: OldInstallation, question: Question, scope: Scope
) -> Iterator[VersionCopy]:
    """A copy that the old version has installed."""
    system = copy.copy(cast("OwnSystem", question.architecture))
    system.old_version, system.tasks = old.description, tuple(old.tasks)
    question = with_hooks(dataclasses.replace(question, architecture=system))
    given = first.shown.source

    async def people(watcher: Watcher) -> None:
        await _install(found, old, watcher)

    is_shown = given.people or given.journey
    source = Source(people=people if is_shown else None, visits=())
    with fresh_copy(question, source, scope) as shown:
        found = VersionCopy(shown, first.stage.tokens, "the old version")
        shown.subject.job.setup = old.setup
        shown.show(found.stage.instances.note_files)
        if not is_shown:
            shown.subject.wait(lambda: people(shown.watcher))
        shown.visitor.idle |= first.visitor.idle
        if reasons := [*shown.visitor.changes.shared.values()]:
            raise Unreadable(
                f"no migration is tried, because the data may not be the run's own: {reasons[0]}"
            )
        yield found


async def _install(copy: VersionCopy, old: OldInstallation, watcher: Watcher) -> None:
    origin, stage = copy.stage.origin, copy.stage
    await watcher.until_ready()
    for theirs, ours in zip(old.prepared, watcher.journey.shown):
        origin.substitutes |= stage.substitutes(theirs.response, ours.response)
    for step in old.installer:
        until = time.monotonic() + STARTING
        while True:
            with contextlib.suppress(Failure):
                sent = with_substitutes(step.sent, origin.substitutes, step.renewed)
                response = await origin.exchange(step, sent)
                origin.substitutes |= stage.substitutes(step.response, response)
                if response.status == step.response.status or step is not old.installer[-1]:
                    break
            if not step.is_read or time.monotonic() > until:
                raise Unreadable(f"the old version's installer fails at {step.name}")
            await asyncio.sleep(_PAUSE)
