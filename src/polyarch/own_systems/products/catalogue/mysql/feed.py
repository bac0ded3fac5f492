"""The feed of MySQL and MariaDB."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from polyarch.own_systems.instruments.feeds.feed import Change, Conflict, Difference, Place, as_json
from polyarch.own_systems.instruments.feeds.history import BLOCKED, LOCK_SECONDS, NotRewound
from polyarch.own_systems.products.catalogue.mysql import rewind as mysql_rewind
from polyarch.own_systems.products.catalogue.mysql.rows import expression, quote, values_of
from polyarch.own_systems.products.feeds import triggers
from polyarch.own_systems.products.feeds.sql import Column, Sql, Table
from polyarch.own_systems.products.feeds.triggers import LOG, number_of
from polyarch.own_systems.products.product import PATIENCE

_SYSTEM = ("mysql", "sys", "performance_schema", "information_schema")
_LOCAL_ENGINES = ("InnoDB", "MyISAM", "Aria", "MEMORY")
"""Other engines, such as FEDERATED, may keep their rows on another server."""
_MOST_CASCADED = 5000
"""Cascades fire no trigger, so the tables that they reach are copied up to this size (10 ms a look)."""
_SESSION = f"""SET time_zone = '+00:00', sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES',
foreign_key_checks = 0, innodb_lock_wait_timeout = {LOCK_SECONDS}, @{triggers.REWINDING} = 1
/*!80003 , information_schema_stats_expiry = 0 */"""
_STATEMENTS = "SHOW {} STATUS WHERE variable_name LIKE 'Com\\_%' AND value <> '0'"
_READS = re.compile(r"Com_(select|show|admin|change_db|stmt)")
_DEFINITIONS = re.compile(r"Com_(create|alter|drop|rename|truncate)")
_RUNNING = """SELECT 1 FROM information_schema.processlist WHERE id <> connection_id()
AND command NOT IN ('Sleep', 'Daemon') AND command NOT LIKE 'Binlog%'"""
_TABLES = f"""SELECT table_schema, table_name, table_type, engine FROM information_schema.tables
WHERE table_schema NOT IN {_SYSTEM} AND table_type <> 'VIEW' AND table_name <> '{LOG}' ORDER BY 1, 2"""
_COLUMNS = f"""SELECT table_schema, table_name, column_name, column_type, column_key = 'PRI',
extra REGEXP '(VIRTUAL|STORED) GENERATED' FROM information_schema.columns
WHERE table_schema NOT IN {_SYSTEM} ORDER BY ordinal_position"""
_TRIGGERS = """SELECT event_object_schema, event_object_table, trigger_name, action_statement
FROM information_schema.triggers ORDER BY action_order"""
_RULES = f"""SELECT constraint_schema, table_name, constraint_name, update_rule, delete_rule
FROM information_schema.referential_constraints WHERE constraint_schema NOT IN {_SYSTEM}"""
_REFERENCES = f"""SELECT table_schema, table_name, constraint_name, column_name, referenced_table_schema,
referenced_table_name, referenced_column_name FROM information_schema.key_column_usage
WHERE table_schema NOT IN {_SYSTEM} AND referenced_table_name IS NOT NULL"""
_COUNTERS = f"""SELECT table_schema, table_name, auto_increment FROM information_schema.tables
WHERE table_schema NOT IN {_SYSTEM} AND auto_increment IS NOT NULL AND table_name <> '{LOG}'"""
_DUPLICATE, _LOCK_TIMEOUT, _DEADLOCK = 1062, 1205, 1213


class _Cascade(NamedTuple):
    """A column of a foreign key that changes rows by itself."""

    column: str
    parent: Place
    referenced: str
    follows_updates: bool


class MySql(Sql):
    """MySQL or MariaDB.  Neither ``TRUNCATE`` nor a cascade fires a trigger.  Whenever one may have happened,
    the tables with triggers are therefore counted, and compared with what their log implies."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.engines: dict[Place, str] = {}
        self.sequences: list[Place] = []
        self.cascades: dict[Place, list[_Cascade]] = {}
        self.unguarded: dict[Place, list[str]] = {}
        """The application's triggers on each table where one would fire during a rewind."""
        self.sizes: dict[Place, list[int]] = {}
        """For a table with triggers: its number of rows, and of values in the column of each cascade."""
        self.taken: set[object] = set()
        """The entries of the log that were read, but not yet deleted."""
        self.recent: defaultdict[Place, Counter[str]] = defaultdict(Counter)
        """The rows that have changed since the last search for cascades."""
        self.sent = 0
        """The number of statements that ``_run`` has sent."""

    def _connect(self, command: str, database: str = "") -> Any:
        import pymysql

        return pymysql.connect(
            unix_socket=self.path, user=self.login[0], password=self.login[1], autocommit=True,
            database=database or None, read_timeout=PATIENCE, init_command=command,
        )  # fmt: skip

    async def databases(self) -> list[str]:
        found = await self.query("", "SHOW DATABASES")
        return [row["Database"] for row in found if row["Database"] not in _SYSTEM]

    async def query(self, database: str, text: str) -> list[dict[str, Any]]:
        import pymysql.cursors

        def ask() -> list[dict[str, Any]]:
            if database not in self.open:
                self.open[database] = self._connect("SET SESSION TRANSACTION READ ONLY", database)
            with self.open[database].cursor(pymysql.cursors.DictCursor) as cursor:
                cursor.execute(text)
                return list(cursor.fetchall())

        return await asyncio.to_thread(ask)

    def _run(self, text: str) -> Any:
        """Run a statement in the feed's own session, and return the cursor."""
        if None not in self.open:
            self.open[None] = self._connect(_SESSION)
            self._run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        cursor = self.open[None].cursor()
        cursor.execute(text)
        self.sent += 1
        return cursor

    async def _fetch(self, database: str, text: str) -> Sequence[Any]:
        return list(await asyncio.to_thread(self._run, text))

    def _activity(self) -> tuple[Counter[str], bool]:
        """How many statements that may write other sessions have begun, and whether all have ended."""
        everybody, own = (
            Counter(
                {name: int(n) for name, n in self._run(_STATEMENTS.format(scope)) if not _READS.match(name)}
            )
            for scope in ("GLOBAL", "SESSION")
        )
        return everybody - own, not self._run(_RUNNING).rowcount

    async def look(self) -> None:
        # The server numbers all statements, those of events too.  Asking for that is much faster than for
        # their kinds.
        total = await self._fetch("", "SHOW GLOBAL STATUS LIKE 'Queries'")
        of_others = int(total[0][1]) - self.sent if total else None
        is_unchanged = of_others is not None and self.stamps.pop("queries", None) == of_others
        if is_unchanged or await self._look_for_writes():
            self.stamps["queries"] = of_others

    async def _look_for_writes(self) -> bool:
        """Returns whether all statements had ended."""
        statements, is_idle = await asyncio.to_thread(self._activity)
        if self.stamps.get("rows") != statements:
            definitions = {name: count for name, count in statements.items() if _DEFINITIONS.match(name)}
            if is_redefined := self.stamps.get("schema") != definitions:
                await self._read_schema()
            await self._compare_tables([*self.tables.values()])
            await asyncio.to_thread(self._read_logs, is_redefined)
            for database, name, value in await self._fetch("", _COUNTERS):
                self._set_counter(_place(database, name), value)
            if is_idle:
                self.stamps |= {"rows": statements, "schema": definitions}
        for place in self.sequences:
            [(value,)] = await self._fetch("", f"SELECT next_not_cached_value FROM {place[1]}")
            self._set_counter(place, value)
        return is_idle

    async def _read_schema(self) -> None:
        columns, bodies = defaultdict[Place, list[Column]](list), defaultdict[Place, dict[str, str]](dict)
        for database, table, name, kind, is_key, is_generated in await self._fetch("", _COLUMNS):
            column = Column(name, quote(name), _text(kind), bool(is_key), bool(is_generated))
            columns[_place(database, table)].append(column)
        for database, table, name, body in await self._fetch("", _TRIGGERS):
            bodies[_place(database, table)][name] = _text(body)
        self.unguarded = {
            place: [name for name in found if not name.startswith(LOG)]
            for place, found in bodies.items()
            if any(triggers.REWINDING not in body for body in found.values())
        }
        await self._read_cascades()
        tables, self.sequences = {}, []
        for database, name, kind, engine in await self._fetch("", _TABLES):
            place = _place(database, name)
            self.engines[place] = engine
            if kind != "SEQUENCE":
                has_triggers = any(trigger.startswith(LOG) for trigger in bodies[place])
                tables[Table(*place, name, tuple(columns[place]))] = has_triggers
            elif self.may_instrument:
                with contextlib.suppress(Exception):  # a missing privilege
                    if place not in self.counters:  # the position within a cache cannot be read
                        await self._fetch("", f"ALTER SEQUENCE {place[1]} NOCACHE")
                    self.sequences.append(place)
        await self._set_tables([*self.tables.values()], tables)

    async def _read_cascades(self) -> None:
        rules = {row[:3]: row[3:] for row in await self._fetch("", _RULES)}
        self.cascades = {}
        for database, table, name, column, *parent, referenced in await self._fetch("", _REFERENCES):
            on_update, on_delete = rules.get((database, table, name), ("", ""))
            if {on_update, on_delete} & {"CASCADE", "SET NULL"}:
                cascade = _Cascade(column, _place(*parent), referenced, on_update == "CASCADE")
                self.cascades.setdefault(_place(database, table), []).append(cascade)

    def report(self, place: Place, counts: Counter[Any]) -> None:
        super().report(place, counts)
        self.recent[place].update(counts)
        self._resize(place, counts)

    def _resize(self, place: Place, counts: Counter[str]) -> None:
        if sizes := self.sizes.get(place):
            for row, count in counts.items():
                values = values_of(self.tables[place], row)
                sizes[0] += count
                for at, cascade in zip(range(1, len(sizes)), self.cascades.get(place, ())):
                    if values.get(cascade.column) is not None:
                        sizes[at] += count

    def _read_logs(self, is_redefined: bool) -> None:
        if self.logged:
            self._run("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")  # the counts must match the log
            self._run("BEGIN")
            taken = {database: self._read_log(database) for database in {one for one, _ in self.logged}}
            try:
                for place in sorted(self.logged):
                    if self._may_have_cascaded(place) or is_redefined:
                        self._check_size(place)
            finally:
                self._run("COMMIT")
                for database, numbers in taken.items():
                    if numbers:  # without the index, it would wait for entries that are not committed yet
                        log, listed = f"{quote(database)}.{LOG}", ", ".join(map(str, numbers))
                        self._run(f"DELETE {log} FROM {log} FORCE INDEX (n) WHERE n IN ({listed})")
        self.recent.clear()
        self.taken.clear()

    def _read_log(self, database: str) -> list[int]:
        places = {number_of(place[1]): place for place in self.logged}
        entries = list(self._run(f"SELECT n, source, old_row, new_row FROM {quote(database)}.{LOG}"))
        for entry in entries:
            if entry[1] in places and entry not in self.taken:
                self.taken.add(entry)
                self._take_entry(places[entry[1]], *entry[2:])
        return [entry[0] for entry in entries]

    def _may_have_cascaded(self, place: Place) -> bool:
        """Whether a value that the table may refer to has disappeared."""
        found = False
        for cascade in self.cascades.get(place, ()):
            values: Counter[object] = Counter()
            for row, count in self.recent[cascade.parent].items() if cascade.parent in self.tables else ():
                values[values_of(self.tables[cascade.parent], row).get(cascade.referenced)] += count
            if cascade.follows_updates and -values and +values:
                self._lose(place, "a foreign key may have updated its rows")
            found = found or bool(-values)
        return found

    def _check_size(self, place: Place) -> None:
        counts = ["count(*)", *(f"count({quote(one.column)})" for one in self.cascades.get(place, ()))]
        sizes = list(self._run(f"SELECT {', '.join(counts)} FROM {place[1]}").fetchone())
        expected, self.sizes[place] = self.sizes.get(place, sizes), sizes
        if sizes != expected:
            self._lose(place, "it was truncated, or changed by a foreign key")

    def _lose(self, place: Place, reason: str) -> None:
        self.lose_track(self.tables[place].name, reason)
        for child in sorted(self.logged):
            if any(cascade.parent == place for cascade in self.cascades.get(child, ())):
                self._check_size(child)

    async def _checksums(self, tables: Sequence[Table]) -> Sequence[object]:
        """``CHECKSUM TABLE`` adds up CRCs, in which two changes can cancel each other out."""
        if self.stamps.get("checksums") != tables:
            digest = "(SELECT sum(cast(conv(left(sha2({}, 256), 12), 16, 10) AS unsigned)) FROM {})"
            sums = ", ".join(f"ifnull({digest.format(expression(one), one.quoted)}, '')" for one in tables)
            text = self.open[None].escape(f"SELECT concat_ws(',', {sums}) AS sums")
            await self._fetch("", f"PREPARE checksums FROM {text}")
            self.stamps["checksums"] = tables
        [(found,)] = await self._fetch("", "EXECUTE checksums")
        return [one or None for one in _text(found).split(",")]

    async def _rows(self, table: Table) -> list[Any]:
        return [row for (row,) in await self._fetch("", f"SELECT {expression(table)} FROM {table.quoted}")]

    def describe(self, place: Place, row: Any) -> Change:
        values = values_of(self.tables[place], row)
        return self._change(self.tables[place], values, as_json(values))

    async def _add_triggers(self, table: Table) -> bool:
        if self.engines[table.place] != "InnoDB":  # a rollback would undo the log, but not the table
            return False
        if table.place in self.cascades and not await self._exceeds(table, _MOST_CASCADED):
            return False
        rows = expression(table, "OLD."), expression(table, "NEW.")
        for statement in triggers.for_mysql(quote(table.database), table.quoted, *rows):
            await self._fetch("", statement)
        return True

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        import pymysql

        for place in (*rows, *counters):
            if (engine := self.engines[place]) not in _LOCAL_ENGINES:
                raise NotRewound(f"{place[1]} uses the engine {engine}, so its rows may be outside the run")
        try:
            await asyncio.to_thread(self._restore, rows, counters)
        except pymysql.MySQLError as error:
            if error.args[0] == _LOCK_TIMEOUT:
                raise NotRewound(BLOCKED) from None
            if error.args[0] in (_DUPLICATE, _DEADLOCK):
                raise Conflict from None
            raise

    def _restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        stamp = self.stamps.pop("rows", None)
        self.stamps.pop("queries", None)
        self._run(f"SET lock_wait_timeout = {LOCK_SECONDS}")
        try:
            for place in sorted(rows.keys() & self.unguarded.keys()):
                with self._connect(f"SET lock_wait_timeout = {LOCK_SECONDS}", place[0]) as session:
                    mysql_rewind.guard_triggers(session.cursor(), place[1], self.unguarded[place])
                del self.unguarded[place]
            self._run("BEGIN")
            for place, counts in rows.items():
                mysql_rewind.restore_rows(self._run, self.tables[place], counts)
            self._run("COMMIT")
            self._rows_restored(rows)
            for place, counts in rows.items():
                self._resize(place, counts)
                if place not in self.logged:  # or the next look would fetch it again
                    self.checksums[place] = _checksum(self.copies[place])
            for place, value in counters.items():
                if place in self.sequences:
                    self._run(f"ALTER SEQUENCE {place[1]} RESTART WITH {value}")
                else:
                    mysql_rewind.set_counter(self.open[None].cursor(), self.tables[place], value)
                self._set_counter(place, value)
            self.stamps["rows"] = stamp
        finally:
            self._run("ROLLBACK")
            self._run("SET lock_wait_timeout = DEFAULT")


def _checksum(rows: Counter[str]) -> str | None:
    """What ``MySql._checksums`` gives for a table with these rows."""
    digests = [int(hashlib.sha256(row.encode()).hexdigest()[:12], 16) for row in rows.elements()]
    return str(sum(digests)) if digests else None


def _place(database: str, table: str) -> Place:
    return database, f"{quote(database)}.{quote(table)}"


def _text(value: str | bytes) -> str:
    """Some versions of MySQL return parts of their catalogue as bytes."""
    return value.decode() if isinstance(value, bytes) else value
