"""Why services did not start: one message for all of them, and the log files that they wrote."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
import stat
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from pathlib import Path

from polyarch.core.listing import listed
from polyarch.own_systems.description.logs import with_logs
from polyarch.own_systems.description.model import Description, omissions
from polyarch.own_systems.description.outside import OutsideHost, sentences
from polyarch.runtimes.component import ComponentError

_LOG_FILE = re.compile(r"\.(log|err|out)$|(^|/)logs?/|_log$")
_MOST_FILES, _MOST_BYTES = 20, 1 << 20


class Blocked(ComponentError):
    """A process was not started, only because one that it needs did not start."""


class Obstacles:
    """Holds back the failure of a start until the other starts have ended too."""

    def __init__(
        self, description: Description, logs: Path, hosts: Callable[[], Iterable[OutsideHost]] = tuple
    ) -> None:
        """``hosts`` returns the outside hosts that have been asked for."""
        self.description, self.logs, self.hosts = description, logs, hosts
        self.under_way = 0
        self.found: dict[str, ComponentError] = {}
        """By service."""

    @contextlib.asynccontextmanager
    async def of(self, service: str) -> AsyncIterator[None]:
        """Around the start of a process.  Its ``ComponentError`` lists the obstacles of all services."""
        if not self.under_way:
            self.found = {}
        found = self.found
        self.under_way += 1
        try:
            yield
            return
        except ComponentError as error:
            found.setdefault(service, error)
        finally:
            self.under_way -= 1
        while self.under_way and found is self.found:
            await asyncio.sleep(0.02)
        errors = [found[one.name] for one in self.description.services if one.name in found]
        causes = [error for error in errors if not isinstance(error, Blocked)] or errors
        heading = f"{self.description.file} does not start"
        items = list(map(str, causes))
        asked = sentences([host for host in self.hosts() if host.service in found])
        items[-1] = "; ".join(filter(None, [items[-1], *asked, omissions(self.description, " ".join(items))]))
        raise ComponentError(with_logs(listed(heading, items), self.logs))


def keep_log_files(places: Iterable[Path], since: float, folder: Path) -> list[Path]:
    """Copy the ends of the log files in ``places`` that were written after a time into a folder."""
    kept: list[Path] = []
    for place in places:
        for name in _written(place, since):
            if len(kept) == _MOST_FILES:
                return kept
            with contextlib.suppress(OSError), (place / name).open("rb") as file:
                file.seek(max(0, os.fstat(file.fileno()).st_size - _MOST_BYTES))
                folder.mkdir(exist_ok=True)
                copy = folder / name.replace("/", "_")
                with copy.open("wb") as target:
                    shutil.copyfileobj(file, target)
                kept.append(copy)
    return kept


def _written(place: Path, since: float, inner: str = "") -> Iterator[str]:
    """Relative paths of log files.  Neither links nor mounts are followed."""
    with contextlib.suppress(OSError):
        device = place.stat().st_dev
        for name in sorted(os.path.join(inner, name) for name in os.listdir(place / inner)):
            found = (place / name).lstat()
            if stat.S_ISDIR(found.st_mode) and found.st_dev == device:
                yield from _written(place, since, name)
            elif stat.S_ISREG(found.st_mode) and found.st_mtime >= since and _LOG_FILE.search(name):
                yield name
