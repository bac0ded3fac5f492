"""Reads the steps of a transaction from SQLite's file locks.

See https://sqlite.org/lockingv3.html and https://sqlite.org/walformat.html.
"""

from __future__ import annotations

import fcntl
import re
import struct
from pathlib import Path
from typing import Literal

from polyarch.own_systems.instruments.transactions.ptrace import SystemCall

SET_LOCK = (6, 7, 37, 38)
"""F_SETLK, F_SETLKW, and their forms for open file descriptions."""
_PENDING, _RESERVED = 0x40000000, 0x40000001
_WAL_WRITER, _WAL_READERS = 120, range(123, 128)
_FLOCK = struct.Struct("=h6xqq")

Step = Literal["read", "write", "end"]
"""Every transaction begins with a read lock.  ``end`` frees the write lock."""


def step_of(call: SystemCall, path: str) -> Step | None:
    """What a lock on a database, or on the index of its WAL, stands for."""
    kind, start, length = _FLOCK.unpack(call.read(call.arguments[2], _FLOCK.size))
    is_wal = path.endswith("-shm")
    writer = _WAL_WRITER if is_wal else _RESERVED
    if kind == fcntl.F_UNLCK:
        return "end" if start <= writer and (not length or writer < start + length) else None
    if kind == fcntl.F_WRLCK:
        return "write" if start == writer and (not is_wal or _has_a_snapshot(call)) else None
    if is_wal:
        return "read" if start in _WAL_READERS else None
    return "read" if start == _PENDING and not _has_a_wal(call, path) else None


def _has_a_snapshot(call: SystemCall) -> bool:
    """Recovery and checkpoints take the write lock too, but without a read lock."""
    locks = Path(f"/proc/{call.thread}/fdinfo/{call.arguments[0]}").read_text()
    return any(int(start) in _WAL_READERS for start in re.findall(r"(?m) READ .* (\d+) \d+$", locks))


def _has_a_wal(call: SystemCall, path: str) -> bool:
    """If so, the lock on the database itself stands for a connection."""
    with open(f"/proc/{call.thread}/root{path}", "rb", 0) as file:
        return file.read(19)[18:] == b"\2"
