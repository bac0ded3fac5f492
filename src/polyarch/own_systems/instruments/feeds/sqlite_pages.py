"""Narrows the comparison of two versions of a SQLite database to the rows on the pages that differ."""

from __future__ import annotations

import itertools
import os
import sqlite3
import struct
from collections.abc import Iterator

from polyarch.own_systems.instruments.feeds.contents import CHUNK, Chunks
from polyarch.own_systems.instruments.feeds.folders import opened

_TABLE_LEAF, _TABLE_INTERIOR = 13, 5
"""The first byte of such a page (https://sqlite.org/fileformat.html)."""


def changed_rows(
    database: sqlite3.Connection, old: tuple[str, Chunks | None], new: tuple[str, Chunks | None]
) -> dict[str, set[int] | None] | None:
    """By table, the rowids that may have changed.  None stands for all rows, or for all tables.  ``old`` and
    ``new`` are the paths and contents of the schemas ``old`` and ``main``."""
    size, other = (database.execute(f"PRAGMA {one}.page_size").fetchone()[0] for one in ("old", "main"))
    if not old[1] or not new[1] or size != other:
        return None
    try:
        before, after = (
            set(database.execute("SELECT pageno, name, pagetype = 'overflow' FROM dbstat(?)", [schema]))
            for schema in ("old", "main")
        )
    except sqlite3.Error:  # this build of SQLite lacks dbstat
        return None
    found: dict[str, set[int] | None] = {}
    with opened(old[0]) as old_file, opened(new[0]) as new_file:
        changed = {number for number, _, _ in before ^ after} | {
            offset // size + 1
            for at, (one, another) in enumerate(itertools.zip_longest(old[1], new[1]))
            if one != another
            for offset in range(at * CHUNK, (at + 1) * CHUNK, size)
            if os.pread(old_file, size, offset) != os.pread(new_file, size, offset)
        }
        for file, pages in (old_file, before), (new_file, after):
            for number, table, is_overflow in (one for one in pages if one[0] in changed):
                page = os.pread(file, size, (number - 1) * size)
                if is_overflow or page[0] not in (_TABLE_LEAF, _TABLE_INTERIOR):
                    found[table] = None
                elif page[0] == _TABLE_LEAF and (rowids := found.setdefault(table, set())) is not None:
                    rowids.update(_rowids(page))
    return found


def _rowids(leaf: bytes) -> Iterator[int]:
    """Each cell begins with the length of its row, and the rowid."""
    (cells,) = struct.unpack_from(">H", leaf, 3)
    for start in struct.unpack_from(f">{cells}H", leaf, 8):
        yield _varint(leaf, _varint(leaf, start)[1])[0]


def _varint(page: bytes, start: int) -> tuple[int, int]:
    """A number, and the offset after it."""
    value = 0
    for at in range(start, start + 8):
        value = value << 7 | page[at] & 0x7F
        if page[at] < 0x80:
            return value, at + 1
    return int.from_bytes((value << 8 | page[start + 8]).to_bytes(8), signed=True), start + 9
