"""Names a transaction by the rows that it has changed."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Sequence

from polyarch.own_systems.instruments.feeds.contents import Contents
from polyarch.own_systems.instruments.feeds.sqlite import Database, Row
from polyarch.own_systems.instruments.transactions.records import UNCHANGED

_LARGE = 1 << 25
"""The program waits while its database is copied, which takes about 0.1 s at this size."""
_VERBS = ("INSERT INTO", "DELETE FROM", "UPDATE")
"""Updates come last, because many only follow the clock, and so do not show in every run."""


class Copies:
    """The databases as of the latest look."""

    def __init__(self, scratch: str) -> None:
        os.makedirs(scratch, exist_ok=True)
        self.scratch, self.contents = scratch, Contents(f"{scratch}/contents")
        self.databases: dict[str, Database] = {}

    def look(self, thread: int, path: str, *, is_first: bool) -> list[Row] | None:
        """The rows that have changed, or None if that is unknown.  ``path`` is as the thread sees it."""
        if path not in self.databases:
            self.databases[path] = Database(f"{self.scratch}/{len(self.databases)}", self.contents)
        source = f"/proc/{thread}/root{path}"
        try:
            if os.path.getsize(source) > _LARGE:
                return None
            return self.databases[path].read(source, is_first=is_first)
        except (OSError, sqlite3.Error):
            return None


def name_of(rows: Sequence[Row]) -> str:
    """``INSERT INTO orders``.  Of several tables, the main one tends to have the shortest name."""
    old = {(table, key) for table, _, key, before, _ in rows if before is not None}
    new = {(table, key) for table, _, key, _, after in rows if after is not None}
    for verb, keys in zip(_VERBS, (new - old, old - new, old)):
        if keys:
            return f"{verb} {min(sorted({table for table, _ in keys}), key=len)}"
    return UNCHANGED
