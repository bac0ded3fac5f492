"""Lets the copies take turns at the user's commands, which all run in the real project folder."""

from __future__ import annotations

import contextlib
import fcntl
from collections.abc import AsyncIterator, Iterator

from polyarch.diagnosis.copy.durations import BRIEF
from polyarch.diagnosis.copy.polling import pause

_files: list[int] = []
"""Forks inherit it.  A lock of ``lockf`` belongs to one process, and ends with it."""


@contextlib.contextmanager
def locking(file: int) -> Iterator[None]:
    """This process and its forks take their turns by locking an open file."""
    _files.append(file)
    try:
        yield
    finally:
        _files.remove(file)


@contextlib.asynccontextmanager
async def turn() -> AsyncIterator[None]:
    """Keep the other copies waiting, if there are any."""
    with contextlib.ExitStack() as stack:
        if _files:
            while not _try_lock(_files[-1]):
                await pause(BRIEF)  # a blocking wait would stop the event loop, which serves this copy
            stack.callback(fcntl.lockf, _files[-1], fcntl.LOCK_UN)
        yield


def _try_lock(file: int) -> bool:
    try:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError, PermissionError:
        return False
    return True
