"""Keeps every version of the watched files, in chunks that are stored only once."""

from __future__ import annotations

import hashlib
import os

CHUNK = 1 << 16
"""SQLite's largest page size, so no page spans two chunks."""
_MOST_BYTES = 4 << 30
"""As much as a run may copy from a project."""

Chunks = tuple[tuple[int, int], ...]
"""The offset and length of each chunk of a file."""


class Contents:
    """A file of chunks."""

    def __init__(self, path: str, *, syncs: bool = False) -> None:
        self.path, self.size = path, 0
        self.syncs = syncs
        """Whether restored files must reach the disk.  On an engine, a power cut drops what has not."""
        self.places: dict[bytes, tuple[int, int]] = {}

    def keep(self, descriptor: int, size: int, unchanged: Chunks = (), like: Chunks = ()) -> Chunks | None:
        """Store a file whose first chunks may be known.  Returns None if there is no room.  ``like`` is an
        earlier version: comparing a chunk with it is much faster than hashing."""
        if self.size + size > _MOST_BYTES:
            return None
        chunks = [*unchanged]
        with open(self.path, "a+b") as pack:
            for offset in range(len(chunks) * CHUNK, size, CHUNK):
                data = os.pread(descriptor, min(CHUNK, size - offset), offset)
                old = like[len(chunks)] if len(chunks) < len(like) else None
                if old and os.pread(pack.fileno(), old[1], old[0]) == data:
                    chunks.append(old)
                    continue
                if (digest := hashlib.sha256(data).digest()) not in self.places:
                    pack.write(data)
                    pack.flush()
                    self.size = pack.tell()
                    self.places[digest] = self.size - len(data), len(data)
                chunks.append(self.places[digest])
        return tuple(chunks)

    def write(self, descriptor: int, chunks: Chunks, present: Chunks = ()) -> None:
        """Give these contents to a file that now holds the chunks ``present``."""
        with open(self.path, "rb") as pack, open(descriptor, "wb", closefd=False) as file:
            for at, (offset, length) in enumerate(chunks):
                if present[at : at + 1] != ((offset, length),):
                    file.seek(at * CHUNK)
                    file.write(os.pread(pack.fileno(), length, offset))
            file.truncate(sum(length for _, length in chunks))
