"""Walks through a project's own files."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator

_OF_TOOLS = (".git", ".hg", "node_modules", "site-packages", "__pycache__", ".mypy_cache")
_MOST = 20_000
"""Entries.  It bounds the delay of a start if the project is a whole home folder."""


def entries_below(folder: str) -> Iterator[os.DirEntry[str]]:
    """Files and folders, the outer ones first.  Links and installed packages are not entered."""
    waiting, count = [folder], 0
    for current in waiting:  # grows meanwhile
        with contextlib.suppress(OSError), os.scandir(current) as entries:
            for entry in entries:
                if (count := count + 1) > _MOST:
                    return
                if entry.is_dir(follow_symlinks=False) and entry.name not in _OF_TOOLS:
                    waiting.append(entry.path)
                yield entry
