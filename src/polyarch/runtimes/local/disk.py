"""A live disk: one journal file per node, written and fsynced at ``sync``.

Writes remain in this process's memory until then, so that a SIGKILL loses the same data as a power failure.
The journal is a sequence of records, each with its length and CRC.  A crash during a write leaves a torn last
record, which is dropped at the next start.

A failed flush, for example on a full disk, also leaves a torn record, but more records would follow it.  So
the next flush begins after the last valid record, and includes the data that was not written.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import struct
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from zlib import crc32

import msgspec

from polyarch.core.errors import Broken, Failure
from polyarch.core.journal import Change, Journal, apply
from polyarch.core.wire import encode
from polyarch.runtimes.local.turn import Turns

_HEAD = struct.Struct(">II")  # length and CRC-32 of the record that follows


@functools.cache
def _flushers() -> ThreadPoolExecutor:
    return ThreadPoolExecutor(max_workers=2, thread_name_prefix="disk")


def _end_flushers() -> None:
    """A fork would inherit the pool without its threads, and wait for them."""
    old = _flushers()
    _flushers.cache_clear()
    old.shutdown()


os.register_at_fork(before=_end_flushers)


class LocalDisk(Journal):
    """The disk of a node, stored in a file."""

    def __init__(self, process: Turns, file: Path) -> None:
        super().__init__()
        self._process = process
        self._file = file
        file.parent.mkdir(parents=True, exist_ok=True)
        self._size = self._load()
        """Size of the file's valid records in bytes; any data after them is ignored."""
        with contextlib.suppress(OSError):  # if the disk is full, keep the old file
            self._size = self._compact()
        self._fd = os.open(file, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        self._torn = os.fstat(self._fd).st_size != self._size

    def _write(self, changes: Sequence[Change], done: Callable[[Failure | None], None]) -> None:
        if self._process.observer is not None:
            done = self._process.observer.keep_cause(done)

        def written(future: asyncio.Future[None]) -> None:
            error = future.exception()
            self._process.event(done, None if error is None else Broken(f"the disk failed: {error}"))

        future = asyncio.get_running_loop().run_in_executor(_flushers(), self._append_to_file, changes)
        future.add_done_callback(written)

    def _append_to_file(self, changes: Sequence[Change]) -> None:
        if self._torn:
            os.ftruncate(self._fd, self._size)
        self._torn = True
        view = memoryview(_framed(changes))
        size = len(view)
        while view:
            view = view[os.write(self._fd, view) :]
        os.fdatasync(self._fd)
        self._size += size
        self._torn = False

    def _load(self) -> int:
        """Read the file; returns the size of its valid records in bytes."""
        data = self._file.read_bytes() if self._file.exists() else b""
        at = 0
        while at + _HEAD.size <= len(data):
            length, crc = _HEAD.unpack_from(data, at)
            record = data[at + _HEAD.size : at + _HEAD.size + length]
            if not length or len(record) < length or crc32(record) != crc:
                break  # torn (or zeros, which a power failure may leave): it was never synced
            apply(self._state, [msgspec.msgpack.decode(record)])
            at += _HEAD.size + length
        return at

    def _compact(self) -> int:
        """Replace the file by one that contains only the current state; returns its size."""
        fresh = self._file.with_suffix(".new")
        data = _framed(list(self._state.items()))
        try:
            with open(fresh, "wb") as file:
                file.write(data)
                file.flush()
                os.fsync(file.fileno())
            fresh.replace(self._file)
        finally:
            fresh.unlink(missing_ok=True)
        return len(data)

    def close(self) -> None:
        """Discard pending writes, as in a crash."""
        os.close(self._fd)


def _framed(changes: Sequence[Change]) -> bytes:
    records = map(encode, changes)
    return b"".join(_HEAD.pack(len(record), crc32(record)) + record for record in records)
