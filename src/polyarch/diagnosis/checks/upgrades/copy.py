"""Starts a copy of the system that the old version installs."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import dataclasses
import time
from collections.abc import Iterator, Sequence
from typing import cast

from polyarch.core import Failure
from polyarch.diagnosis.lab.instances.version_stage import VersionStage
from polyarch.diagnosis.lab.journey_lab import JourneyLab, Source, fresh_copy
from polyarch.diagnosis.lab.journeys.locating import with_hooks
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.journeys.recording.substitutes import with_substitutes
from polyarch.own_systems.requests.setup import STARTING
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.system import OwnSystem

_PAUSE = 0.25
"""Seconds between two tries while a system starts again after its installer."""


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
def old_copy(first: JourneyLab, old: OldInstallation, question: Question) -> Iterator[JourneyLab]:
    """A copy that the old version has installed."""
    system = copy.copy(cast("OwnSystem", question.architecture))
    system.old_version, system.tasks = old.description, tuple(old.tasks)
    question = with_hooks(dataclasses.replace(question, architecture=system))
    given = first.source

    async def people(watcher: Watcher) -> None:
        await _install(lab, old, watcher)

    is_shown = given.people or given.journey
    source = Source(people=people if is_shown else None, visits=())
    with fresh_copy(question, source, first.invariants.repeat) as lab:
        lab.stage = VersionStage(lab.origin, first.versions.tokens)
        lab.subject.job.setup = old.setup
        lab.show(lab.stage.instances.note_files)
        if not is_shown:
            lab.subject.wait(lambda: people(lab.watcher))
        lab.visitor.idle |= first.visitor.idle
        if reasons := [*lab.visitor.changes.shared.values()]:
            raise Unreadable(
                f"no migration is tried, because the data may not be the run's own: {reasons[0]}"
            )
        yield lab


async def _install(lab: JourneyLab, old: OldInstallation, watcher: Watcher) -> None:
    origin, stage = lab.origin, lab.stage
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
