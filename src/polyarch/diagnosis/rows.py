"""Reads the rows, keys and documents of stores, and runs the queries of invariants.

``stores.py`` needs only sizes.  The effect of a single request is often a changed value."""

from __future__ import annotations

import asyncio
import contextlib
import decimal
import itertools
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.own_systems.products.configuration import Login
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE

MOST_ROWS, MOST_KEYS = 5000, 20_000
"""A larger table is summed up by its server.  A Redis with more keys is not read."""
EXPIRING, WAITING = "expiring key", "waiting message"


class Row(NamedTuple):
    """A piece of data."""

    name: str
    """Of its table, collection or key."""
    unit: str
    """``row``, ``document``, ``key``, ``entry``, ``field``, ``EXPIRING`` or ``WAITING``."""
    value: bytes = b""
    field: str = ""
    """Its name within a key."""
    database: str = ""
    weight: int = 1
    """The number of rows that it sums up."""


class Reader:
    """The connections to one store."""

    def __init__(self, path: str, login: Login) -> None:
        self.path, self.login = path, login
        self.open: dict[Any, Any] = {}
        self.large: dict[object, bool] = {}
        """By table.  It is decided once, so that any two readings can be compared."""

    async def rows(self) -> list[Row]:
        """All that it holds.  Errors are those of the client library."""
        return await asyncio.to_thread(lambda: list(self._rows()))

    def _rows(self) -> Iterator[Row]:
        raise NotImplementedError

    async def close(self) -> None:
        """Close the connections.  The next reading opens new ones."""
        while self.open:
            with contextlib.suppress(Exception):  # the server may be gone
                if (closing := self.open.popitem()[1].close()) is not None:
                    await closing


def _json(value: object) -> bytes:
    def plain(one: object) -> object:
        one = one.to_decimal() if hasattr(one, "to_decimal") else one
        return float(one) if isinstance(one, decimal.Decimal) else str(one)

    return json.dumps(value, default=plain).encode()


class Sql(Reader):
    """A relational database."""

    quote, columns = '"', ""
    """``columns`` lists the schema, table, name and type of each column."""

    async def databases(self) -> list[str]:
        """Those that may hold the user's tables."""
        raise NotImplementedError

    async def query(self, database: str, text: str) -> list[dict[str, Any]]:
        """Run a statement in a read-only session."""
        raise NotImplementedError

    async def rows(self) -> list[Row]:
        found = []
        for database in await self.databases():
            tables: dict[tuple[str, str], list[str]] = {}
            for schema, table, column, kind in map(dict.values, await self.query(database, self.columns)):
                numeric = kind in ("integer", "int", "bigint", "smallint", "numeric", "decimal")
                tables.setdefault((schema, table), []).extend([column] * numeric)
            if len(tables) > MOST_TABLES:
                raise ValueError(f"it has more than {MOST_TABLES} tables")
            for place, numbers in tables.items():
                found += [row async for row in self._table(database, place, numbers)]
        return found

    async def _table(
        self, database: str, place: tuple[str, str], numbers: Sequence[str]
    ) -> AsyncIterator[Row]:
        table = ".".join(map(self._quoted, place))
        if (database, table) not in self.large:
            beyond = await self.query(database, f"SELECT 1 FROM {table} LIMIT 1 OFFSET {MOST_ROWS}")
            self.large[database, table] = bool(beyond)
        sums = "".join(f", sum({name}) AS {name}" for name in map(self._quoted, numbers))
        wanted = f"count(*) AS polyarch_rows{sums}" if self.large[database, table] else "*"
        for row in await self.query(database, f"SELECT {wanted} FROM {table}"):
            weight = row.pop("polyarch_rows", 1)
            yield Row(place[1], "row", _json(row), "", database, weight)

    def _quoted(self, name: str) -> str:
        return self.quote + name.replace(self.quote, 2 * self.quote) + self.quote


class _PostgreSql(Sql):
    columns = """SELECT nspname, relname, attname, atttypid::regtype::text FROM pg_class c
    JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid AND attnum > 0
    WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence <> 't'
    AND nspname NOT IN ('pg_catalog', 'information_schema') AND has_table_privilege(c.oid, 'SELECT')"""

    async def databases(self) -> list[str]:
        usable = "NOT datistemplate AND datallowconn AND has_database_privilege(oid, 'CONNECT')"
        found = await self.query(
            "postgres", f"SELECT datname FROM pg_database WHERE {usable} ORDER BY oid DESC"
        )
        return [row["datname"] for row in found]

    async def query(self, database: str, text: str) -> list[dict[str, Any]]:
        import asyncpg

        if database not in self.open:
            self.open[database] = await asyncpg.connect(
                host=str(Path(self.path).parent), port=5432, user=self.login[0], password=self.login[1],
                database=database, timeout=PATIENCE, command_timeout=PATIENCE, ssl=False,
                server_settings={"default_transaction_read_only": "on"},
            )  # fmt: skip
        return [dict(row) for row in await self.open[database].fetch(text)]


class _MySql(Sql):
    quote = "`"
    columns = """SELECT table_schema, table_name, column_name, data_type FROM information_schema.columns
    WHERE table_schema = database() AND table_name NOT IN
    (SELECT table_name FROM information_schema.views WHERE table_schema = database())"""

    async def databases(self) -> list[str]:
        own = ("mysql", "sys", "performance_schema", "information_schema")
        return [
            row["Database"] for row in await self.query("", "SHOW DATABASES") if row["Database"] not in own
        ]

    async def query(self, database: str, text: str) -> list[dict[str, Any]]:
        import pymysql.cursors

        def ask() -> list[dict[str, Any]]:
            if database not in self.open:
                self.open[database] = pymysql.connect(
                    unix_socket=self.path, user=self.login[0], password=self.login[1], autocommit=True,
                    database=database or None, read_timeout=PATIENCE,
                    init_command="SET SESSION TRANSACTION READ ONLY",
                )  # fmt: skip
            with self.open[database].cursor(pymysql.cursors.DictCursor) as cursor:
                cursor.execute(text)
                return list(cursor.fetchall())

        return await asyncio.to_thread(ask)


class _MongoDb(Reader):
    def _rows(self) -> Iterator[Row]:
        import pymongo

        if not self.open:
            user: dict[str, Any] = dict(zip(("username", "password"), self.login)) if self.login[0] else {}
            address = f"mongodb://{self.path.replace('/', '%2F')}"
            self.open[0] = pymongo.MongoClient(
                address, directConnection=True, timeoutMS=1000 * PATIENCE, **user
            )
        for database in {*self.open[0].list_database_names()} - {"admin", "config", "local"}:
            for name in self.open[0][database].list_collection_names(filter={"type": {"$ne": "view"}}):
                documents = self.open[0][database][name]
                if self.large.setdefault((database, name), (n := documents.count_documents({})) > MOST_ROWS):
                    yield Row(name, "document", b"", "", database, n)
                else:
                    yield from (Row(name, "document", _json(one), "", database) for one in documents.find())


class Redis(Reader):
    """Redis or Valkey."""

    def _server(self, number: str) -> Any:
        import redis

        if number not in self.open:
            self.open[number] = redis.Redis(
                unix_socket_path=self.path, db=int(number), username=self.login[0] or None,
                password=self.login[1] or None, socket_timeout=PATIENCE, protocol=2,
            )  # fmt: skip
        return self.open[number]

    async def seconds_left(self, key: Row) -> int:
        """Until a key expires; negative if it does not, or is gone."""
        return int(await asyncio.to_thread(self._server(key.database).ttl, key.name.encode("latin-1")))

    async def delete(self, key: Row) -> None:
        """Remove a key."""
        await asyncio.to_thread(self._server(key.database).delete, key.name.encode("latin-1"))

    def _rows(self) -> Iterator[Row]:
        for name, size in self._server("0").info("keyspace").items():
            if size["keys"] > MOST_KEYS:
                raise ValueError(f"it has more than {MOST_KEYS:,} keys")
            server = self._server(name[2:])
            keys, batch, lasting = (
                list({*server.scan_iter(count=5000)}),
                server.pipeline(transaction=False),
                [],
            )
            for key in keys:
                batch.type(key).pttl(key)
            answers = batch.execute()
            for key, kind, left in zip(keys, answers[::2], answers[1::2]):
                row = Row(key.decode("latin-1"), EXPIRING, database=name[2:])
                if left >= 0:
                    yield row
                elif kind in _COMMANDS:
                    batch.execute_command(_COMMANDS[kind][0], key, *_COMMANDS[kind][1:])
                    lasting.append((row, kind))
            for (row, kind), value in zip(lasting, batch.execute(raise_on_error=False)):
                if value is not None and not isinstance(value, Exception):  # it was removed meanwhile
                    yield from self._of_key(row, kind, value)

    def _of_key(self, row: Row, kind: bytes, value: Any) -> Iterator[Row]:
        if kind in (b"hash", b"zset"):
            pairs = value.items() if kind == b"hash" else zip(value[::2], value[1::2])
            unit = "field" if kind == b"hash" else "entry"
            yield from (row._replace(unit=unit, field=a.decode("latin-1"), value=b) for a, b in pairs)
        elif kind in (b"list", b"set"):
            yield from (row._replace(unit="entry", field=one.decode("latin-1")) for one in value)
        elif kind != b"stream":
            yield row._replace(unit="key", value=value)
        elif not value:
            yield row._replace(unit="entry", weight=self._server(row.database).xlen(row.name))
        else:
            for group in value:
                unread = self._server(row.database).xrange(row.name, b"(" + group["last-delivered-id"])
                yield from itertools.repeat(row._replace(unit=WAITING), group["pending"] + len(unread))


_COMMANDS: dict[bytes, tuple[Any, ...]] = {
    b"string": ("GET",),
    b"ReJSON-RL": ("JSON.GET",),
    b"hash": ("HGETALL",),
    b"list": ("LRANGE", 0, -1),
    b"set": ("SMEMBERS",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    b"stream": ("XINFO GROUPS",),
}
READERS: dict[str, type[Reader]] = {
    "PostgreSQL": _PostgreSql,
    "MySQL": _MySql,
    "MongoDB": _MongoDb,
    "Redis": Redis,
}
