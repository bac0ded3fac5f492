"""The state of one watched folder, and its changes: files, appended lines and the rows of SQLite."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import re
import sqlite3
import stat
import time
import zlib
from typing import NamedTuple

from polyarch.own_systems.instruments.feeds.contents import Chunks, Contents
from polyarch.own_systems.instruments.feeds.folders import (
    MOST_FILES,
    Folder,
    Stamp,
    has_writer,
    hides_originals,
    opened,
    parents_of,
    stamp_of,
    stamps_in,
)
from polyarch.own_systems.instruments.feeds.history import History
from polyarch.own_systems.instruments.feeds.listing import Listing
from polyarch.own_systems.instruments.feeds.sqlite import COMPANIONS, JOURNALS, MAGIC, Database, Row

_SMALL = 1 << 18
"""The bytes of a file from which its value is computed; enough for a document in JSON."""
_LARGE = 1 << 28
"""Keeping a larger file would delay the start by seconds."""
_TICK = 10_000_000
"""Nanoseconds within which two writes can get the same time: the longest tick of Linux."""
_SERVER_FOLDERS = {"PG_VERSION": "PostgreSQL", "ibdata1": "MySQL", "WiredTiger": "MongoDB"}
_SERVER_FILES = {
    "dump.rdb": "Redis",
    "appendonly.aof": "Redis",
    "appendonlydir": "Redis",
    "mnesia": "RabbitMQ",
}


class Entry(NamedTuple):
    """A version of a file, a folder or a link."""

    mode: int
    owner: tuple[int, int]
    chunks: Chunks | None = ()
    """None if the contents were not kept."""
    link: str = ""
    is_database: bool = False
    size: int = 0
    modified: int = 0
    value: str = "{}"
    """What a change shows of it."""
    tail: bytes = b""


class Tree:
    """What a folder held at the latest look."""

    def __init__(
        self,
        folder: Folder,
        contents: Contents,
        history: History[tuple[str, str, Entry]],
        *,
        is_opaque: bool = False,
    ) -> None:
        self.folder, self.contents, self.history = folder, contents, history
        self.is_opaque = is_opaque
        """Whether it belongs to a store.  All its files are then put back, and none is compared."""
        self.listing = Listing(folder)
        self.entries: dict[str, Entry] = {}
        self.databases: dict[str, Database] = {}
        self.hidden: dict[str, str] = {}
        self.stale: set[str] = set()
        """The entries that may change without getting another stamp."""
        self.rewritten: set[str] = set()
        """The files that have changed in another way than by growing."""
        self.met: set[str] = set()
        self.opaque: set[str] = set()
        """In an overlay: the names whose originals were taken in, and those with no original left below."""
        self.is_first, self.is_too_large = True, False

    def look(self) -> list[Row]:
        """The changes since the latest look."""
        now, changed = time.time_ns(), self.listing.update() | self.stale
        stamps, rows = self.listing.stamps, []
        self.is_too_large = len(stamps) > MOST_FILES
        if self.is_too_large:
            self.hidden[self.folder.shown] = f"it has more than {MOST_FILES:,} files"
            self.stale = changed
            return []
        self.stale = {name for name in changed & stamps.keys() if stamps[name].changed > now - _TICK}
        if self.is_opaque:  # a write through a memory map leaves the stamp as it is
            files = (name for name, stamp in stamps.items() if stat.S_ISREG(stamp.mode))
            changed |= {name for name in files if has_writer(self.folder.path + name)}
        changed |= {name.rpartition("-")[0] for name in changed if name.endswith(JOURNALS)} & stamps.keys()
        for name in sorted(changed & stamps.keys()) if self.folder.lower else ():
            changed.update(self._take_originals(name))
        for name in sorted(changed):
            if not self._is_companion(name):
                with contextlib.suppress(FileNotFoundError):  # the next look sees that
                    entry, found = self._read(
                        self.folder.path, name, stamps.get(name), is_first=self.is_first
                    )
                    self.set(name, entry)
                    rows += found
        was_first, self.is_first = self.is_first, False
        return [] if was_first or self.is_opaque else rows

    def _is_companion(self, name: str) -> bool:
        database = name.rpartition("-")[0]
        return name.endswith(COMPANIONS) and (database in self.listing.stamps or database in self.databases)

    def set(self, name: str, entry: Entry | None) -> None:
        """Record the current version of an entry; None if it is gone."""
        for version, count in (self.entries.pop(name, None), -1), (entry, 1):
            if version and not self.is_first:
                self.history.record({(self.folder.path, name, version): count})
        if entry:
            self.entries[name] = entry
        if name in self.databases and not (entry and entry.is_database):
            self.databases[name].reset(())

    def counts(self, name: str) -> bool:
        """Whether an entry is the application's data even if it is not a database."""
        folder, shown = self.folder, self.folder.show(name)
        is_scratch = folder.scratch and re.match(folder.scratch, shown)
        return self.is_opaque or (shown.startswith(folder.volume) and not is_scratch)

    def server_of(self, name: str) -> str:
        """The product to whose data directory an entry belongs, if any."""
        for path in () if self.is_opaque else (name, *parents_of(name)):
            if product := _SERVER_FILES.get(path.rpartition("/")[2]):
                return product
            for marker, product in _SERVER_FOLDERS.items():
                if f"{path}/{marker}" in self.listing.stamps:
                    return product
                if self.folder.lower and os.path.lexists(f"{self.folder.lower}{path}/{marker}"):
                    return product
        return ""

    def database(self, name: str) -> Database:
        """The copy of a database."""
        if name not in self.databases:
            digest = hashlib.sha256(os.fsencode(self.folder.path + name)).hexdigest()
            self.databases[name] = Database(f"{self.contents.path}.{digest}", self.contents)
        return self.databases[name]

    def _take_originals(self, name: str) -> list[str]:
        """Read the originals that an entry of the upper layer has replaced, and return their names."""
        if not self.opaque.isdisjoint((name, *parents_of(name))):
            return []
        lower, names = self.folder.lower, [name]
        if hides_originals(self.folder.path + name, self.listing.stamps[name]):
            self.opaque.add(name)
            if not self.is_first:
                names = [name + rest for rest in stamps_in(lower + name)]
        names = sorted({*names} - self.met)
        self.met.update(names)
        for one in () if self.is_first else names:
            if not self._is_companion(one):
                entry, _ = self._read(lower, one, stamp_of(lower + one), is_first=True)
                if entry:
                    self.entries[one] = entry
        return names

    def _read(
        self, top: str, name: str, stamp: Stamp | None, *, is_first: bool
    ) -> tuple[Entry | None, list[Row]]:
        old, shown = self.entries.get(name), self.folder.show(name)
        if stamp and stat.S_ISREG(stamp.mode):
            try:
                with opened(top + name) as file:
                    if os.pread(file, len(MAGIC), 0) != MAGIC:
                        return self._read_file(file, name, stamp)
                rows = self.database(name).read(top + name, is_first=is_first)
                chunks = self.database(name).chunks
                modified = stamp.modified if chunks is None else 0
                return Entry(stamp.mode, stamp.owner, chunks, is_database=True, modified=modified), rows
            except FileNotFoundError:
                raise
            except (OSError, sqlite3.Error) as error:
                self.hidden[shown] = getattr(error, "strerror", None) or str(error)
                is_database = name in self.databases
                return Entry(
                    stamp.mode, stamp.owner, None, is_database=is_database, modified=time.time_ns()
                ), []
        rows = []
        if old and stat.S_ISREG(old.mode) and self.counts(name):
            rows.append((shown, "file", "", old.value, None))
        if stamp and stat.S_ISLNK(stamp.mode):
            return Entry(stamp.mode, stamp.owner, link=os.readlink(top + name)), rows
        if stamp and stat.S_ISDIR(stamp.mode):
            return Entry(stamp.mode, stamp.owner), rows
        return None, rows

    def _read_file(self, file: int, name: str, stamp: Stamp) -> tuple[Entry, list[Row]]:
        old, shown, size = self.entries.get(name), self.folder.show(name), stamp.size
        new = Entry(stamp.mode, stamp.owner, None if size else (), size=size, modified=stamp.modified)
        if not self.counts(name):
            return new, []
        if old and not stat.S_ISREG(old.mode):
            old = None
        head, added = os.pread(file, min(size, _SMALL), 0), _appended(file, old, size)
        if size <= _LARGE and not self.server_of(name):
            is_long_log = added and size > 16 * _SMALL and name not in self.rewritten
            unchanged = old.chunks[:-1] if old and old.chunks and is_long_log else ()
            new = new._replace(chunks=self.contents.keep(file, size, unchanged))
        new = new._replace(value=_value(head, size), tail=os.pread(file, min(size, 64), max(0, size - 64)))
        if old and new.chunks == old.chunks and (new.chunks is not None or new.modified == old.modified):
            return new._replace(value=old.value), []
        if b"\0" in head or (old and not added):
            self.rewritten.add(name)
        if old and old.tail[-1:] in (b"", b"\n") and added.endswith(b"\n") and len(added) < 16 * _SMALL:
            lines = added.decode(errors="replace").splitlines()
            return new._replace(value=old.value), [
                (shown, "line", "", None, json.dumps(one)) for one in lines
            ]
        return new, [(shown, "file", "", old.value if old else None, new.value)]


def _appended(file: int, old: Entry | None, size: int) -> bytes:
    """The start of the text by which a file has grown; empty if it has changed in another way."""
    if old is None or old.is_database or size <= old.size:
        return b""
    data = os.pread(file, min(size - old.size, 16 * _SMALL) + len(old.tail), old.size - len(old.tail))
    return data[len(old.tail) :] if data.startswith(old.tail) and b"\0" not in data else b""


def _value(head: bytes, size: int) -> str:
    with contextlib.suppress(ValueError, RecursionError):
        return json.dumps(json.loads(head))
    return json.dumps(f"contents {zlib.crc32(head, size):08x}" if size else "")
