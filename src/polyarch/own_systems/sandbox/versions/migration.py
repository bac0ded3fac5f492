"""``migration`` in ``polyarch.yaml``: the tasks that an upgrade runs."""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from typing import NamedTuple

from polyarch.core.redaction import redacted
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.requests.visits import command_of

AT_START = "start"
_NAMED = 60
"""Characters of a command in a sentence."""


class Task(NamedTuple):
    """A one-off service, or a command in a service."""

    service: str
    words: tuple[str, ...] = ()

    def __str__(self) -> str:
        if not self.words:
            return f"the service {self.service}"
        line = " ".join(redacted(shlex.join(self.words)).split())
        return f"the command {line if len(line) <= _NAMED else line[: _NAMED - 2].rpartition(' ')[0] + ' …'}"


def migration_in(description: Description) -> list[Task] | None:
    """None if the settings do not name it; empty if the programs migrate at their start.  ``ValueError``
    names the line of a mistake."""
    if not os.path.isfile(description.file):
        return None
    settings = read_settings(Path(description.file), os.environ)
    if not (given := settings.get("migration")):
        return None
    names, tasks = [service.name for service in description.services if not service.what], []
    for entry in given if isinstance(given, list) else [given]:
        if isinstance(entry, Map):
            command = command_of(entry, 0)
            tasks.append(Task(command.service, command.words))
        elif entry != AT_START or entry in names:
            tasks.append(Task(str(entry)))
    every = [service.name for service in description.services]
    for task in tasks:
        if task.service not in every:
            raise ValueError(
                f"{settings.at('migration')}: migration takes the name of a one-off service, "
                f"{AT_START}, or {{service: NAME, command: …}}; unknown service {task.service[:40]!r}"
            )
    return tasks
