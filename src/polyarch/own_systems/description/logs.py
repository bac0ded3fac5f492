"""Where the services' logs are kept after a run, and which line of a log explains a failure."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from polyarch.core.listing import items_of
from polyarch.core.printable import printable

LONGEST_CAUSE = 300
"""The characters of an error that are quoted."""
_KEPT = 20
"""Number of runs whose logs stay in the cache."""
_MARK = ".polyarch-logs"
"""Lies in a chosen folder whose logs are Polyarch's."""
_REPEATS = 5
_DAY = 86_400.0
_COMPLAINT = re.compile(r"\b(\w*Error|\w*Exception|ERROR|FATAL|panic|fatal|error)\b( \[\w+\])?:")
_FRAME = re.compile(
    r"at .*[:(]|File \"|\^+$|[{}]|Emitted '|throw |\w+: (true|false|null|undefined),?$"
    r"|Node\.js v|\(Use `node |from \S+:\d+|#\d+ |goroutine \d|\S+\.go:\d+( \+0x\w+)?$|created by "
    r"|.*\] Aborting$|[\w./*()-]+\(.*\)$"
)
"""Lines of a traceback that contain a location, or a flag of an error, and not the error itself."""
_GIVEN_UP = re.compile(
    r"app crashed - waiting for file changes|Failed running '.*'"
    r"|Found [1-9]\d* errors?\. Watching for file changes"
)
"""What nodemon, ``node --watch`` and ``tsc --watch`` say when their program will not start."""


def log_folder(project: str, chosen: str = "") -> Path:
    """Create the folder for a run's logs: the chosen one, or a new one in the user's cache."""
    if chosen:
        return _own_folder(Path(chosen).absolute())
    prefix = f"{re.sub(r'[^A-Za-z0-9_-]', '', project)[:40] or 'system'}-"
    cache = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "polyarch", "logs")
    try:
        cache.mkdir(mode=0o700, parents=True, exist_ok=True)
        for changed, old in sorted((one.stat().st_mtime, one) for one in cache.iterdir())[:-_KEPT]:
            if changed < time.time() - _DAY:  # a newer one may belong to a run that has not ended
                shutil.rmtree(old, ignore_errors=True)
        return Path(tempfile.mkdtemp(prefix=prefix, dir=cache))
    except OSError:  # a user without a writable home folder
        return Path(tempfile.mkdtemp(prefix=f"logs-{prefix}"))


def _own_folder(folder: Path) -> Path:
    """The folder, or a subfolder if it has the user's own logs: programs write theirs without any check."""
    folder.mkdir(parents=True, exist_ok=True)
    if not (folder / _MARK).exists() and any(file.suffix in (".log", ".txt") for file in folder.iterdir()):
        return _own_folder(folder / "polyarch-logs")
    (folder / _MARK).touch()
    return folder


def with_logs(message: str, folder: Path | str) -> str:
    """A message about a failed start, which also says where the logs are."""
    if len(items_of(message)) == 1:
        return f"{message.removesuffix('.')}; the logs are in {folder}"
    return message.replace(":\n", f" (the logs are in {folder}):\n", 1)


def cause_in(log: str) -> str:
    """The line of a log that most likely explains why its program ended; empty if the log is."""
    lines = [line.strip() for line in _without_dumps(log) if line.strip()]
    recent = [line for line in lines if not _FRAME.match(line) and not _GIVEN_UP.search(line)][-60:]
    telling = [line for line in recent if _COMPLAINT.search(line)] or [
        line for line in recent if "error" in line.lower()
    ]
    return printable((telling or recent or lines or [""])[-1])


def _without_dumps(log: str) -> Iterator[str]:
    """The lines of a log, without the fields of an error that follow its stack.  Inner errors are kept."""
    in_dump = False
    for line in log.splitlines():
        in_dump = in_dump and line.startswith(" ")
        if not in_dump or re.match(
            r" +(\S+: )?[A-Z]?\w*Error\b[^:]*: (?!\[|null|undefined|false|true)", line
        ):
            yield line
        in_dump = in_dump or (line.endswith(" {") and line.lstrip().startswith("at "))


def has_given_up(log: str) -> bool:
    """Whether a log ends with a file watcher that has outlived its program, and waits for an edit."""
    return _GIVEN_UP.search("".join(log.rstrip().splitlines()[-1:])) is not None


def lacking_program(log: str) -> str:
    """The program that a script keeps calling in vain, as it does while it waits for a database."""
    last = log.splitlines()[-_REPEATS:]
    found = (
        len(last) == _REPEATS and len({*last}) == 1 and re.search(r"(\S+): (command )?not found$", last[0])
    )
    return printable(found[1]) if found else ""


def complains(line: str) -> bool:
    """Whether a line of a log reports an error."""
    return "error" in line.lower() or _COMPLAINT.search(line) is not None
