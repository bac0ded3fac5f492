"""Facts about the whole catalogue, kept in the user's cache folder: finding them imports every module.

They are found again when a file of Polyarch has changed.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar, cast
from zlib import crc32

import msgspec

T = TypeVar("T")

_SOURCE = str(Path(__file__).parent.parent)


def remembered(name: str, find: Callable[[], T]) -> T:
    """What ``find`` returns, which must consist of JSON's types."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    file = Path(cache, "polyarch", "catalogue", f"{name}-{crc32(os.fsencode(_SOURCE)):08x}.json")
    with contextlib.suppress(OSError, ValueError, TypeError, msgspec.DecodeError):
        stamp, found = msgspec.json.decode(file.read_bytes())
        if stamp == _stamp():
            return cast("T", found)
    stamp, found = _stamp(), find()
    with contextlib.suppress(OSError):  # a file that is half written fails to decode, and is written again
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(msgspec.json.encode([stamp, found]))
    return found


@functools.cache
def _stamp() -> int:
    return crc32(repr((sys.version, sorted(_files(_SOURCE)))).encode())


def _files(folder: str) -> Iterator[tuple[str, int, int]]:
    with os.scandir(folder) as entries:
        for entry in entries:
            if entry.name.endswith(".py"):
                status = entry.stat()
                yield entry.path, status.st_size, status.st_ctime_ns
            elif entry.name != "__pycache__" and entry.is_dir():
                yield from _files(entry.path)
