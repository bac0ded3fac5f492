"""Starts a copy of the system that the old version installs."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Iterator, Sequence
from copy import copy as shallow_copy
from typing import cast

from polyarch.diagnosis.copy.copy import Copy, Source, fresh_copy
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.requests.visits import Script
from polyarch.own_systems.system import OwnSystem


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
def old_copy(first: Copy, old: OldInstallation, question: Question) -> Iterator[Copy]:
    """A copy that the old version has installed."""
    system = shallow_copy(cast("OwnSystem", question.architecture))
    system.old_version, system.tasks = old.description, tuple(old.tasks)
    question = dataclasses.replace(question, architecture=system)

    async def install(_: object = None) -> None:
        await copy.versions.install([*zip(old.prepared, copy.journey.shown)], old.installer)

    is_shown = first.source.people or first.source.journey
    source = Source(people=install if is_shown else None, visits=())
    with fresh_copy(question, source, first.invariants.repeat, finds_lines=True) as copy:
        copy.follow_the_versions(first)
        copy.subject.job.setup = old.setup
        copy.show(copy.instances.note_files)
        if not is_shown:
            copy.subject.wait(install)
        if reasons := [*copy.observer.changes.shared.values()]:
            raise Unreadable(
                f"no migration is tried, because the data may not be the run's own: {reasons[0]}"
            )
        yield copy
