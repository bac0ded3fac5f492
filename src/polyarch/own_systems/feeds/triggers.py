"""Statements that make a table log its changes.  The log is written in the application's own transaction, so
it has exactly what was committed."""

from __future__ import annotations

import zlib
from collections.abc import Sequence

LOG = "polyarch_changes"


def number_of(table: str) -> int:
    """What stands for a table in the log, and in the names of its triggers."""
    return zlib.crc32(table.encode())


def for_postgresql(table: str) -> list[str]:
    """``table`` is quoted.  A subscriber to all tables would fail, because it lacks the log."""
    return [
        "SELECT 1 / (count(*) = 0)::int FROM pg_publication WHERE puballtables",
        "CREATE SCHEMA IF NOT EXISTS polyarch",
        f"CREATE TABLE IF NOT EXISTS polyarch.{LOG} (n bigserial, source bigint, old_row text, new_row text)",
        f"""CREATE OR REPLACE FUNCTION polyarch.log() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
        SET timezone = 'UTC' AS $$ BEGIN
        INSERT INTO polyarch.{LOG} (source, old_row, new_row)
        VALUES (TG_ARGV[0]::bigint, row_to_json(OLD), row_to_json(NEW)); RETURN NULL; END $$""",
        f"""CREATE TRIGGER {LOG} AFTER INSERT OR UPDATE OR DELETE ON {table}
        FOR EACH ROW EXECUTE PROCEDURE polyarch.log({number_of(table)})""",
    ]


def for_mysql(table: str, values: Sequence[str]) -> list[str]:
    """``values``: an expression for each column, in which a null character stands for the row."""
    old, new = (f"JSON_ARRAY({', '.join(values)})".replace("\0", row) for row in ("OLD", "NEW"))
    events = {"INSERT": f"NULL, {new}", "UPDATE": f"{old}, {new}", "DELETE": f"{old}, NULL"}
    return [
        f"""CREATE TABLE IF NOT EXISTS {LOG} (n serial, source bigint, old_row longtext, new_row longtext)
        ENGINE InnoDB CHARACTER SET utf8mb4""",
        *(
            f"""CREATE TRIGGER {LOG}_{number_of(table)}_{event} AFTER {event} ON {table} FOR EACH ROW
            INSERT INTO {LOG} (source, old_row, new_row) VALUES ({number_of(table)}, {rows})"""
            for event, rows in events.items()
        ),
    ]
