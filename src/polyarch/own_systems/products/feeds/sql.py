"""What the feeds of PostgreSQL and MySQL have in common.  They also run the queries of invariants."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from polyarch.own_systems.instruments.feeds.feed import MOST_ROWS, Change, Difference, Feed, Item, Place

LARGE = 1000
"""A table with more rows gets triggers, because a snapshot of it would take several milliseconds."""


class Column(NamedTuple):
    """A column of a table."""

    name: str
    quoted: str
    type: str
    is_key: bool
    is_generated: bool


class Table(NamedTuple):
    """A table of the user's, or one partition."""

    database: str
    quoted: str
    name: str
    columns: tuple[Column, ...]
    is_chunk: bool = False
    """Whether the server makes it for the first row that needs it, which changes no schema."""

    @property
    def place(self) -> Place:
        """Its key in the feed."""
        return self.database, self.quoted


class Sql(Feed):
    """A relational database."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.tables: dict[Place, Table] = {}
        self.logged: set[Place] = set()
        """The tables with triggers."""
        self.unwatched: set[Place] = set()
        """The tables with neither triggers nor a copy."""
        self.were_copied: set[Place] = set()
        """These never get triggers, or an altered table would seem to have lost its rows."""
        self.counters: dict[Place, Any] = {}
        """The values of sequences and auto-increment counters."""
        self.stamps: dict[object, object] = {}
        """The results of cheap checks.  While one stays the same, a more costly query is skipped."""

    async def databases(self) -> list[str]:
        """Those that may hold the user's tables."""
        raise NotImplementedError

    async def query(self, database: str, text: str) -> list[dict[str, Any]]:
        """Run a statement in a read-only session."""
        raise NotImplementedError

    async def _fetch(self, database: str, text: str) -> Sequence[Any]:
        """Run a statement in the feed's own session."""
        raise NotImplementedError

    async def _checksums(self, tables: Sequence[Table]) -> Sequence[object]:
        raise NotImplementedError

    async def _rows(self, table: Table) -> list[Any]:
        raise NotImplementedError

    async def _add_triggers(self, table: Table) -> bool:
        """Returns False if the table is better served by snapshots."""
        raise NotImplementedError

    async def close(self) -> None:
        self.stamps.clear()
        await super().close()

    async def _set_tables(self, old: Sequence[Table], new: Mapping[Table, bool]) -> None:
        """Take in a new schema.  ``new`` says of each table whether it has our triggers."""
        for table in old:
            if table.place in self.logged and not new.get(table):
                self.lose_track(table.name, "it was dropped or altered")
            elif table in new:
                continue
            self.compare(table.place, ())
            self.checksums.pop(table.place, None)
            self.logged.discard(table.place)
            self.unwatched.discard(table.place)
            del self.tables[table.place]
            self.history.record({_schema_of(table): -1})
        for table in new:
            if table.place not in self.tables:
                await self._meet(table)
                self.tables[table.place] = table
                if not table.is_chunk:
                    self.history.record({_schema_of(table): 1})

    async def _exceeds(self, table: Table, rows: int) -> bool:
        return bool(await self._fetch(table.database, f"SELECT 1 FROM {table.quoted} LIMIT 1 OFFSET {rows}"))

    async def _meet(self, table: Table) -> None:
        if not await self._exceeds(table, LARGE):
            return
        with contextlib.suppress(Exception):  # each library has its own for a missing privilege
            if (
                self.may_instrument
                and not self.avoids_triggers
                and table.place not in self.were_copied
                and await self._add_triggers(table)
            ):
                self.logged.add(table.place)
                return
        if await self._exceeds(table, MOST_ROWS):
            self.unwatched.add(table.place)
            self.hidden[table.name] = f"it has more than {MOST_ROWS:,} rows, and could not be given a trigger"

    async def _compare_tables(self, tables: Sequence[Table]) -> None:
        """Update the copies after something was written."""
        copied = []
        for table in tables:
            if table.place in self.unwatched:
                self.lose_track(table.name, self.hidden[table.name])
            elif table.place not in self.logged:
                copied.append(table)
        for table, checksum in zip(copied, await self._checksums(copied) if copied else ()):
            if self.checksums.get(table.place, ()) != checksum:
                self.compare(table.place, [] if checksum is None else await self._rows(table))
                self.checksums[table.place] = checksum
                self.were_copied.add(table.place)

    def _take_entry(self, place: Place, old: object, new: object) -> None:
        """Take in an entry of the triggers' log."""
        rows = Counter([new])
        rows[old] -= 1
        del rows[None]
        self.report(place, rows)

    def _set_counter(self, place: Place, value: object) -> None:
        if (old := self.counters.setdefault(place, value)) != value:
            self.history.record({Item("counter", place, old): -1, Item("counter", place, value): 1})
            self.counters[place] = value

    def _rows_restored(self, rows: Difference) -> None:
        for place, counts in rows.items():
            self.restored(place, counts, is_copied=place not in self.logged)

    def _change(self, table: Table, row: Mapping[str, object], text: str) -> Change:
        """A table without a primary key is keyed by its first column."""
        columns = [one for one in table.columns if one.is_key] or table.columns[:1]
        key = " ".join(str(row.get(column.name)) for column in columns)
        return Change(self.store, table.name, "row", key, None, text, database=table.database)


def _schema_of(table: Table) -> Item:
    return Item("obstacle", table.place, (f"the table {table.name} was created, altered or dropped", table))
