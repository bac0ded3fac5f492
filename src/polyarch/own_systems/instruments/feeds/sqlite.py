"""Reads and restores a database of SQLite.

It is read in copies, so that no lock is taken.  It is restored page by page with SQLite's backup API, which
respects the locks of open connections, fires no trigger, and needs none of the application's extensions.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import sqlite3
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from polyarch.own_systems.instruments.feeds.contents import Chunks, Contents
from polyarch.own_systems.instruments.feeds.folders import Folder, opened, stamp_of
from polyarch.own_systems.instruments.feeds.history import BLOCKED, LOCK_SECONDS, NotRewound
from polyarch.own_systems.instruments.feeds.sqlite_pages import changed_rows

MAGIC = b"SQLite format 3\0"
JOURNALS = ("-wal", "-journal")
COMPANIONS = (*JOURNALS, "-shm")
_LARGE = 1 << 30
"""Copying a larger database would take seconds at each look."""
_BOOKKEEPING = (24, 40, 92, 96)
"""The header's offsets of the change counters and versions, which differ between equal databases."""
_CLONE_FS = 0x200

Row = tuple[str, str, str, str | None, str | None]
"""The table, unit, key, old value and new value of a change."""


class Database:
    """A copy of a database's committed state at the latest look."""

    def __init__(self, copy: str, contents: Contents) -> None:
        self.copy, self.contents = copy, contents
        self.chunks: Chunks | None = ()

    def read(self, path: str, *, is_first: bool) -> list[Row]:
        """Update the copy, and return the rows that have changed."""
        if os.path.getsize(path) > _LARGE:
            raise OSError(f"it is larger than {_LARGE >> 30} GB")
        new, rows = f"{self.copy}.new", list[Row]()
        _copy(path, new)
        with contextlib.closing(sqlite3.connect(new)) as database:
            database.executescript("PRAGMA synchronous = off; PRAGMA journal_mode = delete")
        with opened(new, os.O_RDWR) as file:
            for offset in _BOOKKEEPING:
                os.pwrite(file, b"\0\0\0\1", offset)
            chunks = self.contents.keep(file, os.fstat(file).st_size, like=self.chunks or ())
        if not is_first and (chunks is None or chunks != self.chunks):
            with contextlib.closing(sqlite3.connect(new)) as database:
                database.text_factory = lambda text: text.decode(errors="replace")
                database.execute("ATTACH ? AS old", [self.copy])
                suspects = changed_rows(database, (self.copy, self.chunks), (new, chunks))
                rows = [
                    *_only_in(database, "old", "main", suspects),
                    *_only_in(database, "main", "old", suspects),
                ]
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.copy)  # ext4 would flush a file that is renamed over another
        os.rename(new, self.copy)
        self.chunks = chunks
        return rows

    def columns(self) -> list[tuple[str, str, str]]:
        """The table, the name and the type of each."""
        text = """SELECT t.name, c.name, c.type FROM sqlite_master t, pragma_table_info(t.name) c
        WHERE t.type = 'table' AND t.name NOT GLOB 'sqlite_*' AND t.sql NOT LIKE 'CREATE VIRTUAL%'"""
        with contextlib.closing(sqlite3.connect(self.copy)) as database:
            return database.execute(text).fetchall()

    def count_rows(self) -> list[tuple[str, int]]:
        """Each table with its number of rows."""
        tables = dict.fromkeys(table for table, _, _ in self.columns())
        with contextlib.closing(sqlite3.connect(self.copy)) as database:
            return [
                (table, database.execute(f"SELECT count(*) FROM {_quoted(table)}").fetchone()[0])
                for table in tables
            ]

    def reset(self, chunks: Chunks) -> None:
        """Give the copy other contents."""
        with opened(self.copy, os.O_RDWR | os.O_CREAT) as file:
            self.contents.write(file, chunks, self.chunks or ())
        self.chunks = chunks

    def restore(self, folder: Folder, name: str, chunks: Chunks) -> None:
        """Give the application's database other contents, in one transaction."""
        before = self.chunks
        self.reset(chunks)
        try:
            with ThreadPoolExecutor(1) as thread:
                thread.submit(_back_up, self.copy, folder.root, folder.target(name)).result()
        except Exception:
            self.reset(before or ())
            raise


def _back_up(copy: str, root: str, path: str) -> None:
    """SQLite resolves links by itself, and would turn a path through ``root`` into that of the user's real
    file.  This function therefore changes the root of its thread."""

    def refuse_to_wait(status: int, *_: int) -> None:
        if status in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED):
            raise NotRewound(BLOCKED)

    with contextlib.closing(sqlite3.connect(f"file:{quote(copy)}?immutable=1", uri=True)) as source:
        address = f"file:{quote(os.fsencode(path))}?mode=rw"
        with (
            _inside(root) if root else contextlib.nullcontext(),
            contextlib.closing(sqlite3.connect(address, timeout=LOCK_SECONDS, uri=True)) as target,
            _same_schema_version(target),
        ):
            source.backup(target, progress=refuse_to_wait)


@contextlib.contextmanager
def _same_schema_version(database: sqlite3.Connection) -> Iterator[None]:
    """Keep the version of a schema that stays as it is.

    A backup raises that version.  Each statement that the application has prepared would then take the write
    lock once in vain, and a fault that counts transactions would strike the wrong one.
    """
    database.text_factory = bytes
    schema = "SELECT * FROM sqlite_master"
    (version,) = database.execute("PRAGMA schema_version").fetchone()
    before = database.execute(schema).fetchall()
    yield
    with database:
        database.execute("BEGIN IMMEDIATE")
        if database.execute(schema).fetchall() == before:
            database.execute(f"PRAGMA schema_version = {version}")


@contextlib.contextmanager
def _inside(root: str) -> Iterator[None]:
    """Docker forbids a thread to have a root of its own.  But there, the only other thread waits for this."""
    import ctypes

    if ctypes.CDLL(None).unshare(_CLONE_FS) and threading.active_count() > 2:
        raise NotRewound("the service's file system cannot be entered")
    with opened("/", os.O_DIRECTORY) as outside:
        os.chroot(root)
        try:
            yield
        finally:
            os.fchdir(outside)
            os.chroot(".")


def _copy(database: str, copy: str) -> None:
    """Copy it with its journals, at a moment when none of them changes."""
    ends = "", *JOURNALS
    for _ in range(20):
        before = [stamp_of(database + end) for end in ends]
        with contextlib.suppress(FileNotFoundError):
            for end, exists in zip(ends, before):
                if exists:
                    shutil.copyfile(database + end, copy + end)
                elif os.path.exists(copy + end):
                    os.remove(copy + end)
            if before == [stamp_of(database + end) for end in ends]:
                return
    raise OSError("it changes too often to be copied")


def _only_in(
    database: sqlite3.Connection, one: str, other: str, suspects: Mapping[str, set[int] | None] | None
) -> Iterator[Row]:
    """The rows that one version has, and the other lacks.  The tables behind a search index are left out."""
    listing = "SELECT name, sql FROM {}.sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'"
    tables, others = (dict(database.execute(listing.format(version))) for version in (one, other))
    virtual = [name for name, text in tables.items() if text.upper().startswith("CREATE VIRTUAL")]
    ends = "", "_data", "_idx", "_docsize", "_config", "_segments", "_segdir", "_stat"
    for name in sorted(tables.keys() - {name + end for name in virtual for end in ends}):
        is_alike, rowids = others.get(name) == tables[name], None
        if is_alike and suspects is not None:
            if name not in suspects:
                continue
            rowids = suspects[name]
        where = "" if rowids is None else f" WHERE _rowid_ IN ({', '.join(map(str, rowids))})"
        about = database.execute(f"PRAGMA {one}.table_info({_quoted(name)})").fetchall()
        columns, key = [c[1] for c in about], [c[0] for c in about if c[5]] or [-1]
        wanted = ", ".join([f"{_quoted(c)} COLLATE BINARY" for c in columns] + ["_rowid_"] * (key == [-1]))
        text = f"SELECT {wanted} FROM {one}.{_quoted(name)}{where}"
        if is_alike:
            text += f" EXCEPT SELECT {wanted} FROM {other}.{_quoted(name)}{where}"
        for row in database.execute(text):
            value = json.dumps(dict(zip(columns, row)), default=lambda blob: blob.decode("latin-1"))
            before, after = (value, None) if one == "old" else (None, value)
            yield name, "row", " ".join(str(row[at]) for at in key), before, after


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
