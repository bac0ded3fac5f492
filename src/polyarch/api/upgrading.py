"""Finds the old version that ``--since`` names."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import cast

from polyarch.api.examining import system_in
from polyarch.core.printable import printable
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.sandbox.spares import programs_in
from polyarch.own_systems.sandbox.versions.migration import migration_in
from polyarch.own_systems.sandbox.versions.older import Older, older_version
from polyarch.own_systems.sandbox.versions.sameness import doubts
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.hints import say


@contextlib.contextmanager
def old_version_of(question: Question, since: str | Path | None) -> Iterator[Older | None]:
    """Its files exist until the end of the block.  None without ``since``."""
    if since is None:
        yield None
        return
    if not str(since).strip() or not str(since).isprintable():
        raise BadUse("--since takes a Git revision such as origin/main, a folder, or a Compose file")
    system = cast("OwnSystem", question.architecture)
    with one_line():
        migration_in(system.description)
    with contextlib.ExitStack() as stack:
        try:
            older = stack.enter_context(
                older_version(str(since), system.description, system.overrides.splitlines(), system_in)
            )
        except ValueError as error:
            raise BadUse(f"--since {printable(str(since))[:80]}: {error}") from None
        if older.description:
            programs = programs_in(system.description, system.front_service)
            for doubt in doubts(older, system.description, programs)[:1]:
                say(f"this run cannot clear the change: {older.in_words(doubt)}")
        yield older
