"""The statements that put a table of MySQL back."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import Conflict
from polyarch.own_systems.instruments.feeds.history import NotRewound
from polyarch.own_systems.products.catalogue.mysql.rows import condition, literals_of, quote
from polyarch.own_systems.products.feeds.sql import Table
from polyarch.own_systems.products.feeds.triggers import LOG, unless_rewinding

_TRIGGER = re.compile(
    r"(?P<head>(?P<create>.*?\sTRIGGER)\b.*?\bFOR\s+EACH\s+ROW\b)(\s+(FOLLOWS|PRECEDES)\s+\S+)?(?P<body>.*)",
    re.IGNORECASE | re.DOTALL,
)


def restore_rows(run: Callable[[str], Any], table: Table, counts: Counter[str]) -> None:
    """Delete and insert rows, and check each result."""
    for row, count in (-counts).items():
        if run(f"DELETE FROM {table.quoted} WHERE {condition(table, row)} LIMIT {count}").rowcount != count:
            raise Conflict
    for row in counts.elements():
        values = [
            f"{one.quoted} = {value}"
            for one, value in literals_of(table, row).items()
            if not one.is_generated
        ]
        run(f"INSERT INTO {table.quoted} SET {', '.join(values)}")
        if not run(f"SELECT 1 FROM {table.quoted} WHERE {condition(table, row)} LIMIT 1").rowcount:
            raise NotRewound(f"the rows of {table.name} cannot be restored exactly")


def set_counter(cursor: Any, table: Table, value: int) -> None:
    """The server silently chooses a higher value if a row has been inserted meanwhile."""
    cursor.execute(f"ALTER TABLE {table.quoted} AUTO_INCREMENT = {value}")
    text = "SELECT auto_increment FROM information_schema.tables WHERE table_schema = %s AND table_name = %s"
    cursor.execute(text, (table.database, table.name))
    if cursor.fetchone() != (value,):
        raise Conflict


def guard_triggers(cursor: Any, table: str, names: Sequence[str]) -> None:
    """MySQL cannot disable triggers, so create them again, in order, with a condition that only a rewind
    fails.  The caller closes the session, which releases the lock."""
    cursor.execute(f"LOCK TABLES {table} WRITE")
    for name in names:
        cursor.execute(f"SHOW CREATE TRIGGER {quote(name)}")
        _, mode, original, _, collation, *_ = cursor.fetchone()
        if (parts := _TRIGGER.fullmatch(original)) is None:
            raise NotRewound(f"the trigger {name} cannot be suspended")
        cursor.execute("SET sql_mode = %s, collation_connection = %s", (mode, collation))
        # Prove that we may create a trigger for its definer before dropping it.
        cursor.execute(f"{parts['create']} {LOG}_probe AFTER DELETE ON {table} FOR EACH ROW BEGIN END")
        cursor.execute(f"DROP TRIGGER {LOG}_probe")
        cursor.execute(f"DROP TRIGGER {quote(name)}")
        try:
            cursor.execute(f"{parts['head']} {unless_rewinding(parts['body'].rstrip().rstrip(';'))}")
        except Exception:
            cursor.execute(original)
            raise
