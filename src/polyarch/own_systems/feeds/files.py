"""Finds the files, the appended lines and the rows of SQLite that have changed in some folders.

It needs only the standard library, because an engine runs it as a program: each line of its input lists the
folders, and gets a line with the changes.  Databases are read in copies, so that no lock is ever taken.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import sqlite3
import stat
import sys
import zlib
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

MOST_FILES, _SMALL, _LARGE = 100_000, 1 << 18, 1 << 30
"""The files of a folder; the bytes of a file that are read; and those of a database that is copied."""
_JOURNALS = ("-wal", "-journal")
_INSTALLED = ("__pycache__", "node_modules", "site-packages")

Row = tuple[str, str, str, str | None, str | None]
"""The table, unit, key, old value and new value of a change."""


class Folder(NamedTuple):
    """A folder, or a single file, that services can write to."""

    store: str
    """The names of these services, joined by ``+``."""
    path: str
    shown: str
    """Its path for them."""
    volume: str = ""
    """Outside this path, only databases count."""


class _File(NamedTuple):
    stamp: tuple[tuple[int, int], ...]
    """The size and the time of the file, and of its journals."""
    value: str = ""
    """Empty for a database."""
    tail: bytes = b""


class Files:
    """What the folders held at the latest look."""

    def __init__(self, scratch: str) -> None:
        self.scratch = scratch
        self.stamps: dict[str, dict[str, tuple[int, int]]] = {}
        self.known: dict[str, dict[str, _File]] = {}

    def changes(self, folders: Sequence[Folder]) -> dict[str, Any]:
        """The ``changes``, each with its store first; and what is ``hidden``, with the reasons."""
        os.makedirs(self.scratch, exist_ok=True)
        found, hidden = list[tuple[object, ...]](), dict[str, str]()
        for folder in folders:
            is_first = folder.path not in self.known
            known, stamps = self.known.setdefault(folder.path, {}), _stamps(folder.path)
            if len(stamps) > MOST_FILES:
                hidden[folder.shown] = f"it has more than {MOST_FILES:,} files"
                continue
            changed = {name for name, _ in stamps.items() ^ self.stamps.get(folder.path, {}).items()}
            changed |= {name.rpartition("-")[0] for name in changed if name.endswith(_JOURNALS)}
            self.stamps[folder.path] = stamps
            for name in sorted(name for name in changed if name in known or name in stamps):
                stamp = tuple(stamps[name + end] for end in ("", *_JOURNALS) if name + end in stamps)
                is_journal = name.endswith((*_JOURNALS, "-shm")) and name.rpartition("-")[0] in stamps
                if is_journal or (name in known and known[name].stamp == stamp):
                    continue
                try:
                    rows = self._read(folder, name, known, stamp, is_first=is_first)
                    found += [(folder.store, *row) for row in rows if not is_first]
                except FileNotFoundError:
                    continue  # the next look sees that
                except (OSError, sqlite3.Error) as error:
                    hidden[folder.shown + name] = getattr(error, "strerror", None) or str(error)
        return {"changes": found, "hidden": hidden}

    def _read(
        self,
        folder: Folder,
        name: str,
        known: dict[str, _File],
        stamp: tuple[tuple[int, int], ...],
        *,
        is_first: bool,
    ) -> list[Row]:
        path, old = folder.path + name, known.get(name)
        shown = (folder.shown.rstrip("/") + name).encode(errors="replace").decode()
        counts = shown.startswith(folder.volume)
        if not stamp:
            return [(shown, "file", "", known.pop(name).value or "{}", None)] * counts
        with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            size = stamp[0][0]
            if (head := file.read(min(size, _SMALL))).startswith(b"SQLite format 3\0"):
                rows = self._of_database(path, is_first=is_first)
                known[name] = _File(stamp)
                return rows
            tail = os.pread(file.fileno(), min(size, 64), max(0, size - 64))
            new = known[name] = _File(stamp, _value(head, size), tail)
            if old and old.tail[-1:] in (b"", b"\n") and 0 < size - (end := old.stamp[0][0]) < 16 * _SMALL:
                added = os.pread(file.fileno(), size - end + len(old.tail), end - len(old.tail))
                if added.startswith(old.tail) and added.endswith(b"\n") and b"\0" not in added:
                    known[name] = new._replace(value=old.value)
                    lines = added[len(old.tail) :].decode(errors="replace").splitlines()
                    return [(shown, "line", "", None, json.dumps(line)) for line in lines if counts]
        return [(shown, "file", "", old.value or "{}" if old else None, new.value)] * counts

    def _of_database(self, path: str, *, is_first: bool) -> list[Row]:
        if os.path.getsize(path) > _LARGE:
            raise OSError(f"it is larger than {_LARGE >> 30} GB")
        old, new = f"{self.scratch}/{zlib.crc32(os.fsencode(path))}", f"{self.scratch}/new"
        _copy(path, new)
        with contextlib.closing(sqlite3.connect(new)) as database:
            database.text_factory = lambda text: text.decode(errors="replace")
            for setting in "trusted_schema = off", "synchronous = off", "journal_mode = delete":
                database.execute(f"PRAGMA {setting}")
            database.execute("ATTACH ? AS old", [old])
            rows = (
                [] if is_first else [*_only_in(database, "old", "main"), *_only_in(database, "main", "old")]
            )
        os.replace(new, old)
        return rows


def _stamps(top: str) -> dict[str, tuple[int, int]]:
    """The size and time of each regular file, by the rest of its path.  Links are not followed."""
    found, names = dict[str, tuple[int, int]](), [""]
    while names and len(found) <= MOST_FILES:
        with contextlib.suppress(OSError):
            status = os.lstat(top + (name := names.pop()))
            if stat.S_ISREG(status.st_mode):
                found[name] = status.st_size, status.st_mtime_ns
            elif stat.S_ISDIR(status.st_mode):
                names += [f"{name}/{inner}" for inner in os.listdir(top + name) if inner not in _INSTALLED]
    return found


def _value(head: bytes, size: int) -> str:
    with contextlib.suppress(ValueError, RecursionError):
        return json.dumps(json.loads(head))
    return json.dumps(f"contents {zlib.crc32(head, size):08x}" if size else "")


def _copy(database: str, copy: str) -> None:
    """Copy it with its journals, at a moment when none of them changes."""
    ends = "", *_JOURNALS
    for _ in range(20):
        before = [_stamps(database + end) for end in ends]
        with contextlib.suppress(FileNotFoundError):
            for end, exists in zip(ends, before):
                if exists:
                    shutil.copyfile(database + end, copy + end)
                elif os.path.exists(copy + end):
                    os.remove(copy + end)
            if before == [_stamps(database + end) for end in ends]:
                return
    raise OSError("it changes too often to be copied")


def _only_in(database: sqlite3.Connection, one: str, other: str) -> Iterator[Row]:
    """The rows that one version has, and the other lacks.  The tables behind a search index are left out."""
    listing = "SELECT name, sql FROM {}.sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'"
    tables, others = (dict(database.execute(listing.format(version))) for version in (one, other))
    virtual = [name for name, text in tables.items() if text.upper().startswith("CREATE VIRTUAL")]
    ends = "", "_data", "_idx", "_docsize", "_config", "_segments", "_segdir", "_stat"
    for name in sorted(tables.keys() - {name + end for name in virtual for end in ends}):
        about = database.execute(f"PRAGMA {one}.table_info({_quoted(name)})").fetchall()
        columns, key = [c[1] for c in about], [c[0] for c in about if c[5]] or [-1]
        wanted = ", ".join([f"{_quoted(c)} COLLATE BINARY" for c in columns] + ["_rowid_"] * (key == [-1]))
        text = f"SELECT {wanted} FROM {one}.{_quoted(name)}"
        if others.get(name) == tables[name]:
            text += f" EXCEPT SELECT {wanted} FROM {other}.{_quoted(name)}"
        for row in database.execute(text):
            value = json.dumps(dict(zip(columns, row)), default=lambda blob: blob.decode("latin-1"))
            before, after = (value, None) if one == "old" else (None, value)
            yield name, "row", " ".join(str(row[at]) for at in key), before, after


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


if __name__ == "__main__":
    files = Files(sys.argv[1])
    for request in sys.stdin:
        print(json.dumps(files.changes([Folder(*one) for one in json.loads(request)])), flush=True)
