"""Drops the appended data that the file system has never written: ``extents.py watch|drop FOLDER...``.

It runs beside a paused container, with the same volumes, and imports the standard library only.  ext4 and XFS
give a new block its place on the disk only when they write it, and FIEMAP shows which blocks have none.  That
is true however a program syncs, but it does not show a block that was overwritten.  So ``watch`` turns the
end of each file into new blocks again, including the zeros with which a database reserves space for its log.
"""

from __future__ import annotations

import ctypes
import fcntl
import json
import os
import stat
import struct
import sys
import tempfile
from collections.abc import Iterator, Sequence

_FIEMAP, _AT_ONCE, _DELAYED_OR_UNWRITTEN = 0xC020660B, 256, 0x4 | 0x800
_PUNCH_HOLE = 1 | 2
_STEP = 1 << 16

Sizes = dict[str, tuple[int, int]]
"""By file: the offset after its last byte that is not zero, and its size."""


def _unwritten(descriptor: int) -> list[tuple[int, int]]:
    """The ranges of a file that have never reached the disk."""
    found, at, count = list[tuple[int, int]](), 0, _AT_ONCE
    while count == _AT_ONCE:
        answer = bytearray(struct.pack("=QQIIII", at, 1 << 62, 0, 0, _AT_ONCE, 0)) + bytes(56 * _AT_ONCE)
        fcntl.ioctl(descriptor, _FIEMAP, answer)
        (count,) = struct.unpack_from("=I", answer, 20)
        for number in range(count):
            start, _, length, _, _, flags = struct.unpack_from("=5QI", answer, 32 + 56 * number)
            at = start + length
            if flags & _DELAYED_OR_UNWRITTEN:
                found.append((found.pop()[0] if found and found[-1][1] == start else start, at))
    return found


def _punch(descriptor: int, start: int, end: int) -> None:
    span = ctypes.c_int64(start), ctypes.c_int64(end - start)
    if ctypes.CDLL(None, use_errno=True).fallocate(descriptor, _PUNCH_HOLE, *span):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def is_suitable(folder: str) -> bool:
    """Whether new blocks look unwritten, and overwritten ones do not, as they do on Btrfs."""
    try:
        with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
            file.write(b"1" * _STEP)
            is_delayed = bool(_unwritten(file.fileno()))
            os.fsync(file)
            os.pwrite(file.fileno(), b"2" * _STEP, 0)
            return is_delayed and not _unwritten(file.fileno())
    except OSError:
        return False


def _files(folders: Sequence[str]) -> Iterator[tuple[str, int, os.stat_result]]:
    """The identity, a descriptor and the status of each regular file."""
    for folder in folders:
        for _, _, names, at in os.fwalk(folder):
            for name in names:
                if stat.S_ISREG((found := os.lstat(name, dir_fd=at)).st_mode) and found.st_size:
                    try:
                        descriptor = os.open(name, os.O_RDWR | os.O_NOFOLLOW, dir_fd=at)
                    except OSError:  # a running program
                        continue
                    yield f"{found.st_dev} {found.st_ino}", descriptor, found
                    os.close(descriptor)


def watch(folders: Sequence[str]) -> Sizes:
    """Count what the files hold as durable.  Their contents and times stay the same."""
    sizes = {}
    for key, descriptor, found in _files(folders):
        start, tail = found.st_size + -found.st_size % _STEP, b""
        while start and not tail:
            start -= _STEP
            data = os.pread(descriptor, _STEP, start)
            tail = data.rstrip(b"\0") if data != bytes(len(data)) else b""
        end = start + len(tail)
        sizes[key], block = (end, found.st_size), max(start, end - end % found.st_blksize)
        _punch(descriptor, block, found.st_size + _STEP)
        os.pwrite(descriptor, tail[block - start :], block)
        os.utime(descriptor, ns=(found.st_atime_ns, found.st_mtime_ns))
    return sizes


def drop(folders: Sequence[str], sizes: Sizes) -> int:
    """Remove the unwritten data that was appended since ``watch``; returns its bytes."""
    dropped = 0
    for key, descriptor, found in _files(folders):
        (durable, least), size = sizes.get(key, (0, 0)), found.st_size
        for start, end in reversed(_unwritten(descriptor)):
            if end >= size > (shorter := max(start, least)):
                dropped, size = dropped + size - shorter, shorter
                os.ftruncate(descriptor, size)
            for at in range(max(start, durable), min(end, size), _STEP):
                data = os.pread(descriptor, min(_STEP, end - at), at)
                if data != bytes(len(data)):
                    dropped += len(data) - data.count(0)
                    os.pwrite(descriptor, bytes(len(data)), at)
    return dropped


def main(action: str, state: str, *folders: str) -> int | str:
    """The dropped bytes, or why none could be dropped.  The file ``state`` is on the volumes' disk, so it
    also shows whether somebody else has synced that."""
    folders = tuple(filter(os.path.isdir, folders))
    if action == "watch":
        if not all(map(is_suitable, folders)):
            return "the engine's volumes are neither on ext4 nor on XFS"
        if os.path.exists(state):
            os.unlink(state)  # ext4 would write a truncated file at once
        with open(state, "x") as file:
            json.dump(watch(folders), file)
        return 0
    with open(state) as file:
        since = os.stat(state).st_mtime
        if not [key for key, _, found in _files(folders) if found.st_mtime >= since]:
            return "it wrote nothing to a volume of its own, and an engine allows no other cut"
        dropped = drop(folders, json.load(file))
        return (
            dropped
            if dropped or _unwritten(file.fileno())
            else "the engine's machine had just synced its disk"
        )


if __name__ == "__main__":
    print(json.dumps(main(*sys.argv[1:])))
