"""Tells from ``/proc`` whether programs are at work."""

from __future__ import annotations

import os
from collections.abc import Iterator

from polyarch.runtimes.supervise.janitor import descendants

_AT_WORK = b"R", b"D", b"t"
"""The states of a thread that computes, waits for the disk, or waits for Polyarch's tracer."""
_STATE, _THREADS = 0, 17
"""Positions in ``stat``, after the program's name."""
_LISTS_CHILDREN = os.path.exists("/proc/thread-self/children")
_MOST_OPEN = 256
_PAGE = 4096


class Threads:
    """Each leap of the clock takes several looks.  Opening the files is most of their cost, so they stay
    open."""

    def __init__(self) -> None:
        self._open: dict[str, int] = {}

    def are_at_work(self, root: int) -> bool:
        """Whether a thread of this process or of a descendant is at work.  One that ends during the look
        counts too, because it may have handed its work on."""
        pids = [root] if _LISTS_CHILDREN else [root, *descendants(root)]
        try:
            for pid in pids:  # grows during the iteration
                for folder, state in self._states(pid):
                    if state in _AT_WORK:
                        return True
                    if _LISTS_CHILDREN:
                        pids += self._children(folder)
        except OSError:
            self.close()  # another thread may get the same number
            return os.path.exists(f"/proc/{root}")
        return False

    def close(self) -> None:
        """Close all files.  The next look opens those that it needs."""
        while self._open:
            os.close(self._open.popitem()[1])

    def _states(self, pid: int) -> Iterator[tuple[str, bytes]]:
        """The folder and the state of each thread."""
        tasks = f"/proc/{pid}/task"
        first = self._status(f"{tasks}/{pid}")
        if first[_THREADS] == b"1":
            yield f"{tasks}/{pid}", first[_STATE]
            return
        for thread in os.listdir(tasks):
            yield f"{tasks}/{thread}", self._status(f"{tasks}/{thread}")[_STATE]

    def _status(self, folder: str) -> list[bytes]:
        return os.pread(self._file(f"{folder}/stat"), _PAGE, 0).rpartition(b") ")[2].split()

    def _children(self, folder: str) -> list[int]:
        file, listed = self._file(f"{folder}/children"), b""
        while part := os.pread(file, _PAGE, len(listed)):
            listed += part
        return [int(child) for child in listed.split()]

    def _file(self, path: str) -> int:
        if path not in self._open:
            if len(self._open) >= _MOST_OPEN:
                self.close()
            self._open[path] = os.open(path, os.O_RDONLY)
        return self._open[path]
