"""The feeds of PostgreSQL and MySQL, which also run the queries of invariants."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.own_systems.feeds import triggers
from polyarch.own_systems.feeds.feed import MOST_ROWS, Change, Feed, as_json
from polyarch.own_systems.feeds.triggers import LOG, number_of
from polyarch.own_systems.products.product import PATIENCE

LARGE = 5000
"""A table with more rows gets triggers, because snapshots of it would be slow."""


class Table(NamedTuple):
    """A table of the user's."""

    database: str
    quoted: str
    name: str
    identity: str
    """This changes if the table is made anew."""


class Sql(Feed):
    """A relational database."""

    listing, log = "", ""
    """A query for the last three fields of each ``Table``, and the name of the triggers' log."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.keys: dict[Table, list[str]] = {}
        """The columns of each primary key."""
        self.logged: dict[Table, list[str]] = {}
        """The tables with triggers, and their columns if the log lacks the names."""

    async def databases(self) -> list[str]:
        """Those that may hold the user's tables."""
        raise NotImplementedError

    async def query(self, database: str, text: str, *, writes: bool = False) -> list[dict[str, Any]]:
        """Run a statement, as a rule in a read-only session."""
        raise NotImplementedError

    async def _checksums(self, database: str, tables: Sequence[Table]) -> list[object]:
        raise NotImplementedError

    async def _rows(self, table: Table) -> list[str]:
        raise NotImplementedError

    async def _key(self, table: Table) -> list[str]:
        raise NotImplementedError

    async def _triggers(self, table: Table) -> tuple[list[str], list[str]]:
        """The statements that add them, and the table's entry in ``logged``."""
        raise NotImplementedError

    async def look(self) -> None:
        every = []
        for database in await self.databases():
            listed = (
                Table(database, *map(str, row.values())) for row in await self.query(database, self.listing)
            )
            tables = [table for table in listed if table.name != LOG]
            for table in (table for table in tables if table not in self.keys):
                await self._meet(table)
            copied = [one for one in tables if one not in self.logged and one.name not in self.hidden]
            for table, checksum in zip(copied, await self._checksums(database, copied) if copied else ()):
                place = database, table.quoted
                if self.checksums.get(place, ()) != checksum:
                    self.compare(place, [self._change(table, None, row) for row in await self._rows(table)])
                    self.checksums[place] = checksum
            await self._read_log(database, [one for one in tables if one in self.logged])
            every += tables
        self.keep_only((table.database, table.quoted) for table in every)
        self.hidden |= {one.name: "it was emptied or made anew" for one in self.logged if one not in every}

    async def _meet(self, table: Table) -> None:
        async def exceeds(rows: int) -> bool:
            return bool(
                await self.query(table.database, f"SELECT 1 FROM {table.quoted} LIMIT 1 OFFSET {rows}")
            )

        key = await self._key(table)
        if self.may_instrument and (table.database, table.quoted) not in self.copies and await exceeds(LARGE):
            with contextlib.suppress(Exception):  # each library has its own for a missing privilege
                statements, columns = await self._triggers(table)
                for statement in statements:
                    await self.query(table.database, statement, writes=True)
                self.logged[table] = columns
        if table not in self.logged and await exceeds(MOST_ROWS):
            self.hidden[table.name] = f"it has more than {MOST_ROWS:,} rows, and could not be given a trigger"
        self.keys[table] = key

    async def _read_log(self, database: str, tables: Sequence[Table]) -> None:
        by_number = {number_of(table.quoted): table for table in tables}
        if not tables or not (entries := await self.query(database, f"SELECT * FROM {self.log} ORDER BY n")):
            return
        numbers = ", ".join(str(entry["n"]) for entry in entries)
        await self.query(database, f"DELETE FROM {self.log} WHERE n IN ({numbers})", writes=True)
        for entry in (entry for entry in entries if entry["source"] in by_number):
            table, rows = by_number[entry["source"]], [entry["old_row"], entry["new_row"]]
            if columns := self.logged[table]:
                rows = [row and as_json(dict(zip(columns, json.loads(row, strict=False)))) for row in rows]
            self.unread.append(self._change(table, *rows))

    def _change(self, table: Table, before: str | None, after: str | None) -> Change:
        """A table without a primary key is keyed by its first column."""
        row = json.loads(after or before or "{}")
        key = " ".join(str(row.get(column)) for column in self.keys[table] or [*row][:1])
        return Change(self.store, table.name, "row", key, before, after, database=table.database)


class PostgreSql(Sql):
    """PostgreSQL."""

    log = f"polyarch.{LOG}"
    listing = """SELECT format('%I.%I', nspname, relname), relname, c.oid || ' ' || relfilenode
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p') AND NOT relispartition
    AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')
    AND has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE') ORDER BY 1"""

    async def databases(self) -> list[str]:
        usable = "NOT datistemplate AND datallowconn AND has_database_privilege(oid, 'CONNECT')"
        found = await self.query(
            "postgres", f"SELECT datname FROM pg_database WHERE {usable} ORDER BY oid DESC"
        )
        return [row["datname"] for row in found]

    async def query(self, database: str, text: str, *, writes: bool = False) -> list[dict[str, Any]]:
        import asyncpg

        if (database, writes) not in self.open:
            self.open[database, writes] = await asyncpg.connect(
                host=str(Path(self.path).parent), port=5432, user=self.login[0], password=self.login[1],
                database=database, timeout=PATIENCE, command_timeout=PATIENCE, ssl=False,
                server_settings={"default_transaction_read_only": "off" if writes else "on"},
                max_cacheable_statement_size=0,
            )  # fmt: skip
        return [dict(row) for row in await self.open[database, writes].fetch(text)]

    async def _checksums(self, database: str, tables: Sequence[Table]) -> list[object]:
        sums = (f"(SELECT sum(hashtext(xmin::text || ctid::text)) FROM {one.quoted})" for one in tables)
        return list((await self.query(database, f"SELECT ARRAY[{', '.join(sums)}] AS sums"))[0]["sums"])

    async def _rows(self, table: Table) -> list[str]:
        text = f"SELECT row_to_json(t.*)::text AS data FROM {table.quoted} t"
        return [row["data"] for row in await self.query(table.database, text)]

    async def _key(self, table: Table) -> list[str]:
        text = f"""SELECT attname FROM pg_index
        JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY(indkey)
        WHERE indisprimary AND indrelid = {table.identity.split()[0]} ORDER BY attnum"""
        return [row["attname"] for row in await self.query(table.database, text)]

    async def _triggers(self, table: Table) -> tuple[list[str], list[str]]:
        return triggers.for_postgresql(table.quoted), []


class MySql(Sql):
    """MySQL or MariaDB."""

    log = LOG
    listing = """SELECT concat('`', replace(table_name, '`', '``'), '`'), table_name,
    concat_ws(' ', engine, create_time) FROM information_schema.tables
    WHERE table_schema = database() AND table_type NOT IN ('VIEW', 'SEQUENCE') ORDER BY 1"""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.columns: dict[Table, dict[str, dict[str, Any]]] = {}

    async def databases(self) -> list[str]:
        own = ("mysql", "sys", "performance_schema", "information_schema")
        return [
            row["Database"] for row in await self.query("", "SHOW DATABASES") if row["Database"] not in own
        ]

    async def query(self, database: str, text: str, *, writes: bool = False) -> list[dict[str, Any]]:
        import pymysql.cursors

        def ask() -> list[dict[str, Any]]:
            if (database, writes) not in self.open:
                manner = "ISOLATION LEVEL READ COMMITTED" if writes else "READ ONLY"
                self.open[database, writes] = pymysql.connect(
                    unix_socket=self.path, user=self.login[0], password=self.login[1], autocommit=True,
                    database=database or None, read_timeout=PATIENCE,
                    init_command=f"SET SESSION TRANSACTION {manner}",
                )  # fmt: skip
            with self.open[database, writes].cursor(pymysql.cursors.DictCursor) as cursor:
                cursor.execute(text)
                return list(cursor.fetchall())

        return await asyncio.to_thread(ask)

    async def _checksums(self, database: str, tables: Sequence[Table]) -> list[object]:
        """``CHECKSUM TABLE`` adds up CRCs, in which two changes can cancel each other out."""
        sums: list[str] = []
        for table in tables:
            columns = ", ".join(f"ifnull(hex(concat({name})), 'none')" for name in await self._columns(table))
            digest = f"cast(conv(left(md5(concat_ws(',', {columns})), 12), 16, 10) AS unsigned)"
            sums.append(f"(SELECT sum({digest}) FROM {table.quoted}) AS s{len(sums)}")
        try:
            return [*(await self.query(database, f"SELECT {', '.join(sums)}"))[0].values()]
        except Exception:  # the server lacks MD5, or a column is gone: all tables are read
            self.columns.clear()
            return [object() for _ in tables]

    async def _columns(self, table: Table) -> dict[str, dict[str, Any]]:
        """By their quoted names."""
        if table not in self.columns:
            found = await self.query(table.database, f"SHOW COLUMNS FROM {table.quoted}")
            self.columns[table] = {f"`{one['Field'].replace('`', '``')}`": one for one in found}
        return self.columns[table]

    async def _rows(self, table: Table) -> list[str]:
        return [*map(as_json, await self.query(table.database, f"SELECT * FROM {table.quoted}"))]

    async def _key(self, table: Table) -> list[str]:
        return [one["Field"] for one in (await self._columns(table)).values() if one["Key"] == "PRI"]

    async def _triggers(self, table: Table) -> tuple[list[str], list[str]]:
        if not table.identity.startswith("InnoDB"):
            raise ValueError("a rollback would undo the log, but not the table")
        columns = await self._columns(table)
        binary = ("blob", "binary", "bit(", "geom", "point", "polygon", "linestring", "vector")
        values = [
            f"hex(\0.{name})" if any(word in str(one["Type"]) for word in binary) else f"\0.{name}"
            for name, one in columns.items()
        ]
        return triggers.for_mysql(table.quoted, values), [one["Field"] for one in columns.values()]
