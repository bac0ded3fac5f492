"""The contents that files would have after a power cut.

The kernel may write pages back at any time.  So a copy that was made at a file's last sync, or at any later
time, is a state that the disk could have.  Large files use this freedom to be copied less often.
"""

from __future__ import annotations

import errno
import os
import time

BLOCK = 1 << 14
MOST_BYTES = 1 << 30
"""The limit of all copies together, not counting blocks of zeros."""
_SMALL = 1 << 20
"""Files up to this size are copied at every sync."""
_REST = 20
"""A larger file is copied again only after this many times the processor time of its last copy."""
_ZEROS = bytes(BLOCK)

Key = tuple[int, int]


def key_of(file: int | str) -> Key:
    """The identity of a file, which a rename does not change."""
    found = os.stat(file)
    return found.st_dev, found.st_ino


def _blocks(descriptor: int, size: int) -> dict[int, bytes]:
    """The blocks that hold anything but zeros, by offset."""
    found, at = dict[int, bytes](), 0
    while at < size:
        try:
            at = os.lseek(descriptor, at, os.SEEK_DATA)
            end = min(size, os.lseek(descriptor, at, os.SEEK_HOLE))
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            break
        for start in range(at - at % BLOCK, end, BLOCK):
            if not _ZEROS.startswith(data := os.pread(descriptor, min(BLOCK, size - start), start)):
                found[start] = data
        if len(found) * BLOCK > MOST_BYTES:
            raise OSError(errno.EFBIG, f"a file holds more than {MOST_BYTES >> 30} GiB")
        at = max(end, at + 1)
    return found


def _differing(one: bytes, other: bytes) -> int:
    """The number of bytes that differ, if the shorter continues with zeros."""
    size = max(len(one), len(other))
    return size - (int.from_bytes(one, "little") ^ int.from_bytes(other, "little")).to_bytes(size).count(0)


class Snapshot:
    """The durable contents of a file, at first none.  It keeps the file open, so that no other file gets its
    inode number."""

    def __init__(self, path: str) -> None:
        self.descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
        os.posix_fadvise(self.descriptor, 0, 0, os.POSIX_FADV_RANDOM)  # reading ahead would hide its holes
        self.size, self.blocks = 0, dict[int, bytes]()
        self.outdated = False
        """Whether the file was synced after the copy."""
        self.writes_through = False
        """Whether it was opened with ``O_SYNC`` or ``O_DSYNC``, which makes each write durable."""
        self.syncers: set[str] = set()
        """The processes that have synced it."""
        self._due = 0.0

    def take(self, source: int | None = None) -> None:
        """Count its present contents as durable, or those of another file."""
        began, source = time.thread_time(), self.descriptor if source is None else source
        self.outdated, self.size = True, os.fstat(source).st_size
        self.blocks = {} if self.writes_through else _blocks(source, self.size)
        self.outdated = False
        self._due = time.monotonic() + _REST * (time.thread_time() - began) * (self.size > _SMALL)

    def synced(self) -> None:
        """Copy it now, or mark it for later."""
        self.outdated = True
        if time.monotonic() >= self._due:
            self.take()

    def unsynced(self) -> tuple[int, list[int]]:
        """The number of bytes that a power cut would change, and the offsets of their blocks."""
        if self.outdated or self.writes_through:
            return 0, []
        size = os.fstat(self.descriptor).st_size
        old, new = self.blocks, _blocks(self.descriptor, common := min(size, self.size))
        changed = [at for at in {*old, *new} if old.get(at) != new.get(at)]
        pairs = ((old.get(at, b"")[: max(0, common - at)], new.get(at, b"")) for at in changed)
        return abs(size - self.size) + sum(_differing(*pair) for pair in pairs), changed

    def restore(self, path: str, offsets: list[int]) -> None:
        """Write these blocks back to the file."""
        with open(path, "r+b") as file:
            for at in offsets:
                file.seek(at)
                file.write(self.blocks.get(at, _ZEROS))
            file.truncate(self.size)


class Snapshots(dict[Key, Snapshot]):
    """The snapshots of all files that are watched."""

    def of(self, path: str) -> Snapshot:
        """That of a regular file, which is empty if the file is new."""
        if (found := self.get(key_of(path))) is None:
            new = Snapshot(path)
            if (found := self.setdefault(key_of(new.descriptor), new)) is not new:
                os.close(new.descriptor)
        return found

    def catch_up(self) -> None:
        """Make the postponed copies that are due."""
        for one in self.values():
            if one.outdated:
                one.synced()

    def release(self, *, everything: bool = False) -> None:
        """Let go of deleted files.  ``OSError`` if the others hold too much."""
        for key in [key for key, one in self.items() if everything or not os.fstat(one.descriptor).st_nlink]:
            os.close(self.pop(key).descriptor)
        if sum(len(one.blocks) for one in self.values()) * BLOCK > MOST_BYTES:
            raise OSError(errno.EFBIG, f"the files hold more than {MOST_BYTES >> 30} GiB")
