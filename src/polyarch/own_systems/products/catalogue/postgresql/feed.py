"""The feed of PostgreSQL.  A row is kept as its record literal, which is exact, and as JSON."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import MOST_ROWS, Change, Conflict, Difference, Place
from polyarch.own_systems.instruments.feeds.history import BLOCKED, LOCK_SECONDS, NotRewound
from polyarch.own_systems.products.feeds import triggers
from polyarch.own_systems.products.feeds.sql import Column, Sql, Table
from polyarch.own_systems.products.feeds.triggers import LOG, number_of
from polyarch.own_systems.products.product import PATIENCE

_DATABASES = """SELECT datname, txid_current_snapshot()::text FROM pg_database
WHERE NOT datistemplate AND datallowconn AND has_database_privilege(oid, 'CONNECT') ORDER BY oid DESC"""
_VISIBLE = """relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema', 'polyarch')
AND nspname || '.' || relname !~ '^_timescaledb_(catalog|config|cache|internal.bgw_)'
AND has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE')"""
_CHUNKS = """SELECT inhrelid AS id, inhparent AS parent FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid
JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = '_timescaledb_internal'"""
"""The tables in which TimescaleDB keeps the rows of their parents."""
# The objects of users have ids from 16384 on.
_SCHEMA_STAMP = """SELECT
(SELECT sum(xmin::text::bigint) FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'm')),
(SELECT sum(xmin::text::bigint) FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0),
(SELECT sum(xmin::text::bigint) FROM pg_trigger WHERE NOT tgisinternal)"""
_TABLES = f"""WITH RECURSIVE chunks AS ({_CHUNKS}), roots AS (
    SELECT oid, relname AS root FROM pg_class WHERE relkind IN ('r', 'p') AND NOT relispartition
    AND oid NOT IN (SELECT id FROM chunks)
    UNION ALL SELECT inhrelid, root FROM roots JOIN pg_inherits ON inhparent = roots.oid
    JOIN pg_class p ON p.oid = inhrelid AND (relispartition OR p.oid IN (SELECT id FROM chunks)))
SELECT format('%I.%I', nspname, relname), root,
ARRAY(SELECT (attname::text, quote_ident(attname), format_type(atttypid, atttypmod),
    EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND attnum = ANY(indkey)),
    atthasdef AND coalesce(to_json(a) ->> 'attgenerated', '') <> '')
    FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = '{LOG}' AND tgenabled = 'A'),
c.oid IN (SELECT id FROM chunks)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN roots ON roots.oid = c.oid
WHERE relkind = 'r' AND {_VISIBLE} ORDER BY 1"""
_BLOCK = 10
"""A sequence with this step or more hands out blocks of ids (Hibernate takes 50, Entity Framework 10).  It is
never rewound, because a program that still has a block would get the same ids again."""
_SEQUENCES = f"""SELECT c.oid, format('%I.%I', nspname, relname)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'S' AND {_VISIBLE}
AND NOT EXISTS (SELECT FROM pg_sequence WHERE seqrelid = c.oid AND seqincrement >= {_BLOCK})"""
_UNCOMPARED = f"""SELECT c.oid, format('%I.%I', nspname, relname), relname::text, relispopulated
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'm' AND {_VISIBLE}
UNION ALL SELECT oid, relname, 'pg_largeobject', true FROM pg_class WHERE oid =
CASE WHEN has_table_privilege('pg_largeobject', 'SELECT') THEN 'pg_largeobject'::regclass
ELSE 'pg_largeobject_metadata'::regclass END"""
_SCANNED = 32 << 20
"""Bytes of a materialized view that are read after each write.  Of a larger one, only the file is watched."""
_LAST_VALUES = "SELECT ARRAY(SELECT pg_sequence_last_value(id) FROM unnest($1::oid[]) id)"
_FIRING_ON_REPLICAS = f"""SELECT id::regclass::text, what, CASE mode WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END
FROM (SELECT tgrelid, format('TRIGGER %I', tgname), tgenabled FROM pg_trigger WHERE tgname !~ '^{LOG}'
    UNION ALL SELECT ev_class, format('RULE %I', rulename), ev_enabled FROM pg_rewrite) t (id, what, mode)
WHERE mode IN ('A', 'R') AND id = ANY($1::text[]::regclass[])"""
_PREPARED = 2000
"""Statements that a session keeps.  Each table needs up to five, so the library's 100 are soon exceeded."""
_STEPS = """SELECT name, seqincrement FROM unnest($1::text[]) name
JOIN pg_sequence ON seqrelid = name::regclass ORDER BY 1"""
_BEGIN = f"BEGIN; SET LOCAL lock_timeout = '{LOCK_SECONDS}s'"
_AS_REPLICA = f"""SET session_replication_role = replica; SET LOCAL {triggers.REWINDING} = 'on'"""
"""The role lasts, because each change of it discards the plans of all prepared statements."""


class PostgreSql(Sql):
    """PostgreSQL.  Every statement names ``ONLY`` an ordinary table, so none reaches a foreign table."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.sequences: dict[str, dict[int, str]] = {}
        """By database and id: the quoted name."""
        self.uncompared: dict[str, Sequence[Any]] = {}
        """By database: its materialized views, and the table of its large objects."""
        self.versions: dict[Place, str] = {}

    async def _session(self, database: str, *, is_own: bool = True) -> Any:
        import asyncpg

        if (database, is_own) not in self.open:
            settings = {"default_transaction_read_only": "off" if is_own and self.may_instrument else "on"}
            if is_own:
                settings |= triggers.FORMATS
                settings |= {"synchronous_commit": "local", "default_transaction_isolation": "read committed"}
            session = self.open[database, is_own] = await asyncpg.connect(
                host=str(Path(self.path).parent), port=5432, user=self.login[0], password=self.login[1],
                database=database, timeout=PATIENCE, command_timeout=PATIENCE, ssl=False,
                server_settings=settings, max_cacheable_statement_size=0, statement_cache_size=_PREPARED,
            )  # fmt: skip
            if is_own and session.get_server_version().major >= 11:
                await session.execute("SET jit = off")  # compiling the checksums would take seconds
        return self.open[database, is_own]

    async def databases(self) -> list[str]:
        return [row["datname"] for row in await self.query("postgres", _DATABASES)]

    async def query(self, database: str, text: str) -> list[dict[str, Any]]:
        return [dict(row) for row in await (await self._session(database, is_own=False)).fetch(text)]

    async def _fetch(self, database: str, text: str, *arguments: object) -> Sequence[Any]:
        return list(await (await self._session(database)).fetch(text, *arguments))

    async def look(self) -> None:
        snapshots = dict(await self._fetch("postgres", _DATABASES))
        await self._set_tables([one for one in self.tables.values() if one.database not in snapshots], {})
        deletions = []
        for database, snapshot in snapshots.items():
            if self.stamps.get(database) != snapshot:  # a transaction that wrote has ended
                await self._read_schema(database)
                await self._compare_tables(self._tables_of(database))
                await self._watch_uncompared(database)
                if own := await self._read_log(database):
                    deletions.append(own)
                self.stamps[database] = snapshot
            await self._read_sequences(database)
        for own in deletions:  # if nobody else has written, the next look has nothing to do
            for database in snapshots:
                if self.stamps[database] == f"{own}:{own}:":
                    self.stamps[database] = f"{own + 1}:{own + 1}:"

    async def is_locked(self) -> bool:
        return bool(await self._fetch("postgres", "SELECT 1 FROM pg_locks WHERE NOT granted"))

    def _tables_of(self, database: str) -> list[Table]:
        return [one for one in self.tables.values() if one.database == database]

    async def _read_schema(self, database: str) -> None:
        stamp = await self._fetch(database, _SCHEMA_STAMP)
        if self.stamps.get((database, "schema")) != stamp:
            tables = {
                Table(database, quoted, name, tuple(Column(*one) for one in columns), is_chunk): has_triggers
                for quoted, name, columns, has_triggers, is_chunk in await self._fetch(database, _TABLES)
            }
            await self._set_tables(self._tables_of(database), tables)
            self.sequences[database] = dict(await self._fetch(database, _SEQUENCES))
            self.uncompared[database] = await self._fetch(database, _UNCOMPARED)
            self.stamps[database, "schema"] = stamp

    async def _watch_uncompared(self, database: str) -> None:
        """Report only that they have changed.  Without a rewind, their contents differ between runs."""
        for oid, quoted, name, is_populated in self.uncompared[database]:
            rows = f"SELECT sum(hashtext(xmin::text || ctid::text)) FROM {quoted}" if is_populated else "0"
            text = f"""SELECT md5(concat(pg_relation_filenode({oid}), ' ',
            CASE WHEN size > {_SCANNED} THEN size ELSE ({rows}) END)) FROM pg_relation_size({oid}) size"""
            [(digest,)] = await self._fetch(database, text)
            new = json.dumps({"": digest})
            old = self.versions.get((database, quoted), new)
            self.versions[database, quoted] = new
            if old != new:
                self.unread.append(Change(self.store, name, "row", "", old, new, database=database))
                what = "large objects" if name == "pg_largeobject" else "materialized views"
                self.hidden[name] = f"{what} are neither compared nor rewound"

    async def _read_sequences(self, database: str) -> None:
        if not (sequences := self.sequences[database]):
            return
        [(values,)] = await self._fetch(database, _LAST_VALUES, [*sequences])
        for name, value in zip(sequences.values(), values):
            place = database, name
            if value is not None:
                self._set_counter(place, (value, True))
            elif place not in self.counters or self.counters[place][1]:
                [unused] = await self._fetch(database, f"SELECT last_value, is_called FROM {name}")
                self._set_counter(place, tuple(unused))

    async def _read_log(self, database: str) -> int:
        """Returns the id of the transaction that emptied the log, or 0."""
        places = {number_of(place[1]): place for place in self.logged if place[0] == database}
        if not places:
            return 0
        text = f"DELETE FROM polyarch.{LOG} RETURNING source, old_row, new_row, txid_current()"
        entries = await self._fetch(database, text)
        for source, old, new, _ in entries:
            if source in places and (old or new):
                self._take_entry(places[source], old and tuple(old), new and tuple(new))
            elif source in places:
                name = self.tables[places[source]].name
                self.lose_track(name, f"it was truncated with more than {MOST_ROWS:,} rows")
        return int(entries[0][3]) if entries else 0

    async def _checksums(self, tables: Sequence[Table]) -> Sequence[object]:
        sums = (f"(SELECT sum(hashtext(xmin::text || ctid::text)) FROM ONLY {one.quoted})" for one in tables)
        return list((await self._fetch(tables[0].database, f"SELECT ARRAY[{', '.join(sums)}]"))[0][0])

    async def _rows(self, table: Table) -> list[Any]:
        text = f"SELECT (t.*)::text, row_to_json(t.*)::text FROM ONLY {table.quoted} t"
        return [*map(tuple, await self._fetch(table.database, text))]

    def describe(self, place: Place, row: Any) -> Change:
        return self._change(self.tables[place], json.loads(row[1]), row[1])

    async def _add_triggers(self, table: Table) -> bool:
        session = await self._session(table.database)
        unlogged = "SELECT relpersistence = 'u' FROM pg_class WHERE oid = $1::text::regclass"
        if await session.fetchval(unlogged, table.quoted):  # a crash empties it, and fires no trigger
            return False
        chunked = f"SELECT true FROM ({_CHUNKS}) chunks WHERE $1::text::regclass IN (id, parent)"
        if await session.fetchval(chunked, table.quoted):  # TimescaleDB would copy them to every chunk
            return False
        virtual = """SELECT bool_or(to_json(a) ->> 'attgenerated' = 'v') FROM pg_attribute a
        WHERE attrelid = $1::text::regclass"""
        has_virtual_columns = bool(await session.fetchval(virtual, table.quoted))
        statements = triggers.for_postgresql(table.quoted, has_virtual_columns=has_virtual_columns)
        await session.execute(";".join(statements))
        return True

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        import asyncpg

        for database in sorted({database for database, _ in (*rows, *counters)}):
            session = await self._session(database)
            self.stamps.pop(database, None)
            try:
                await self._restore_database(
                    session,
                    {place: counts for place, counts in rows.items() if place[0] == database},
                    {place: value for place, value in counters.items() if place[0] == database},
                )
            except asyncpg.LockNotAvailableError:
                raise NotRewound(BLOCKED) from None
            except asyncpg.UniqueViolationError, asyncpg.DeadlockDetectedError:
                raise Conflict from None
            except asyncpg.InsufficientPrivilegeError:
                raise NotRewound(f"the user {self.login[0]} is not a superuser") from None
            finally:
                if not session.is_closed() and session.is_in_transaction():
                    await session.execute("ROLLBACK")

    async def _restore_database(self, session: Any, rows: Difference, counters: Mapping[Place, Any]) -> None:
        await session.execute(f"{_BEGIN}; {_AS_REPLICA}")
        await _lock_sequences(session, [name for _, name in counters])
        for place, value in counters.items():
            await _set_sequence(session, place[1], self.counters[place], value)
        firing = await session.fetch(_FIRING_ON_REPLICAS, [name for _, name in rows])
        for table, what, _ in firing:
            await session.execute(f"ALTER TABLE ONLY {table} DISABLE {what}")
        for place, counts in rows.items():
            await _delete(session, self.tables[place], [row[0] for row in (-counts).elements()])
            await _insert(session, self.tables[place], [row[0] for row in counts.elements()])
        for table, what, mode in firing:
            await session.execute(f"ALTER TABLE ONLY {table} ENABLE {mode} {what}")
        await session.execute("COMMIT")
        self._rows_restored(rows)
        for place, value in counters.items():
            self._set_counter(place, value)


async def _lock_sequences(session: Any, names: list[str]) -> None:
    """The ``ALTER`` changes no setting.  It waits for transactions that have drawn a number, discards the
    numbers that sessions have cached, and makes ``setval`` part of our transaction."""
    if names:
        steps = await session.fetch(_STEPS, names)
        await session.execute(";".join(f"ALTER SEQUENCE {name} INCREMENT BY {step}" for name, step in steps))


async def _set_sequence(session: Any, name: str, old: tuple[int, bool], new: tuple[int, bool]) -> None:
    text = f"SELECT setval(tableoid, $1, $2) FROM {name} WHERE last_value = $3 AND is_called = $4"
    if not await session.fetch(text, *new, *old):
        raise Conflict


async def _delete(session: Any, table: Table, rows: list[str]) -> None:
    if not rows:
        return
    if key := " AND ".join(f"t.{one.quoted} = r.{one.quoted}" for one in table.columns if one.is_key):
        which = f"USING unnest($1::text[]::{table.quoted}[]) r WHERE {key}"
    else:
        which = f"""WHERE ctid = ANY(ARRAY(SELECT unnest((array_agg(r.ctid))[1:wanted.n])
        FROM (SELECT data, count(*) FROM unnest($1::text[]) data GROUP BY 1) wanted (data, n)
        JOIN ONLY {table.quoted} r ON (r.*)::text = wanted.data GROUP BY wanted.data, wanted.n))"""
    deleted = await session.fetch(f"DELETE FROM ONLY {table.quoted} t {which} RETURNING (t.*)::text", rows)
    if Counter(row[0] for row in deleted) != Counter(rows):
        raise Conflict


async def _insert(session: Any, table: Table, rows: list[str]) -> None:
    if not rows:
        return
    columns = ", ".join(one.quoted for one in table.columns if not one.is_generated)
    text = f"""INSERT INTO {table.quoted} AS t ({columns}) OVERRIDING SYSTEM VALUE
    SELECT {columns} FROM unnest($1::text[]::{table.quoted}[]) RETURNING (t.*)::text"""
    if Counter(row[0] for row in await session.fetch(text, rows)) != Counter(rows):
        raise NotRewound(f"the rows of {table.name} cannot be restored exactly")
