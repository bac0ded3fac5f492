"""Keeps an overlay writable where files belong to other users or groups.

Before its first write to a file, an overlay copies that file and its folders to its upper layer, with their
owners.  An ordinary user's namespace knows only that user and one group, so any other owner makes the write
fail with EOVERFLOW.  Such files and folders are therefore copied beforehand, as the user's own."""

from __future__ import annotations

import contextlib
import os
import shutil
import stat
from collections.abc import Iterable
from pathlib import Path

from polyarch.own_systems.description.project_files import entries_below

_COPIED = 256 << 20
"""Bytes.  Each process of a service has overlays of its own, so more would delay the start."""


def copy_up(lower: str, upper: Path, projects: Iterable[str]) -> None:
    """Prepare writes to the projects, and to the usual other places, as far as they lie in ``lower``."""
    if Path("/proc/self/uid_map").read_text().split()[2:] != ["1"]:  # root keeps all users
        return
    places, files = [Path(os.path.realpath(os.path.expanduser("~"))), Path("/var/tmp")], []
    for project in map(Path, projects):
        top = Path(lower) if Path(lower).is_relative_to(project) else project
        places.append(top)
        for entry in entries_below(str(top)) if top.is_relative_to(lower) else ():
            with contextlib.suppress(OSError):
                found = entry.stat(follow_symlinks=False)
                if _is_foreign(found) and stat.S_ISDIR(found.st_mode):
                    places.append(Path(entry))
                elif _is_foreign(found) and stat.S_ISREG(found.st_mode):
                    files.append((found.st_size, Path(entry)))
    room = _COPIED
    for size, file in sorted(files):
        if (room := room - size) >= 0:
            places.append(file)
    for place in places:
        if place.is_relative_to(lower):
            with contextlib.suppress(OSError):  # it is hidden, or the user may not read it
                _copy(Path(lower), upper, place.relative_to(lower))


def _is_foreign(found: os.stat_result) -> bool:
    return (found.st_uid, found.st_gid) != (os.geteuid(), os.getegid())


def _copy(lower: Path, upper: Path, inner: Path) -> None:
    for part in (*reversed(inner.parents), inner):
        if os.path.lexists(upper / part):
            continue
        mode = (lower / part).lstat().st_mode
        if stat.S_ISDIR(mode):
            (upper / part).mkdir()
            (upper / part).chmod(stat.S_IMODE(mode) | stat.S_IRWXU)
        else:
            shutil.copy2(lower / part, upper / part, follow_symlinks=False)
