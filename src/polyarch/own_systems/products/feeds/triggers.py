"""Statements that make a table log its changes.  The log is written in the application's own transaction, so
it has exactly what was committed."""

from __future__ import annotations

import zlib

from polyarch.own_systems.instruments.feeds.feed import MOST_ROWS

LOG = "polyarch_changes"
REWINDING = "polyarch.rewinding"
"""A variable that is set in the session that rewinds, whose writes are not logged."""
FORMATS = {
    "timezone": "UTC", "datestyle": "ISO, MDY", "intervalstyle": "postgres", "extra_float_digits": "3",
    "bytea_output": "hex",
}  # fmt: skip
"""With these settings, every session of PostgreSQL prints a row in the same way, and exactly."""


def number_of(table: str) -> int:
    """What stands for a table in the log, and in the names of its triggers."""
    return zlib.crc32(table.encode())


_WITH_VIRTUAL_COLUMNS = """SELECT format('SELECT ARRAY[(r.*)::text, row_to_json(r.*)::text]
    FROM (SELECT %s FROM (SELECT ($1).*, $2 AS tableoid) t) r', string_agg(CASE WHEN attgenerated = 'v'
        THEN format('(%s)::%s AS %I', pg_get_expr(adbin, adrelid), format_type(atttypid, atttypmod), attname)
        ELSE quote_ident(attname) END, ', ' ORDER BY attnum))
FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
WHERE attrelid = TG_RELID AND attnum > 0 AND NOT attisdropped"""
"""Makes the query that completes a row, because a trigger sees null in virtual columns.  It runs in the
trigger, so a later change of the table cannot break the application's writes."""


def for_postgresql(table: str, *, has_virtual_columns: bool = False) -> list[str]:
    """``table`` is quoted.  A subscriber to all tables would fail, because it lacks the log.  An entry
    without any row stands for a ``TRUNCATE`` of too many rows."""
    settings = " ".join(f"SET {name} = '{value}'" for name, value in FORMATS.items())
    arguments = f"{number_of(table)}, 'virtual'" if has_virtual_columns else number_of(table)
    return [
        "SELECT 1 / (count(*) = 0)::int FROM pg_publication WHERE puballtables",
        "CREATE SCHEMA IF NOT EXISTS polyarch",
        f"CREATE TABLE IF NOT EXISTS polyarch.{LOG} (source bigint, old_row text[], new_row text[])",
        f"""CREATE OR REPLACE FUNCTION polyarch.log() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
        {settings} AS $$ DECLARE old_row text[]; new_row text[]; is_large bool; whole text; BEGIN
        IF current_setting('{REWINDING}', true) = 'on' THEN RETURN NULL; END IF;
        IF TG_OP = 'TRUNCATE' THEN
            EXECUTE format('SELECT true FROM ONLY %s LIMIT 1 OFFSET {MOST_ROWS}', TG_RELID::regclass)
            INTO is_large;
            IF is_large IS NULL THEN
                EXECUTE format('INSERT INTO polyarch.{LOG} SELECT %s,
                ARRAY[(t.*)::text, row_to_json(t.*)::text] FROM ONLY %s t', TG_ARGV[0], TG_RELID::regclass);
                RETURN NULL;
            END IF;
        END IF;
        IF TG_OP IN ('UPDATE', 'DELETE') THEN old_row = ARRAY[OLD::text, row_to_json(OLD)::text]; END IF;
        IF TG_OP IN ('UPDATE', 'INSERT') THEN new_row = ARRAY[NEW::text, row_to_json(NEW)::text]; END IF;
        IF TG_NARGS > 1 THEN BEGIN
            whole = ({_WITH_VIRTUAL_COLUMNS});
            IF old_row IS NOT NULL THEN EXECUTE whole INTO old_row USING OLD, TG_RELID; END IF;
            IF new_row IS NOT NULL THEN EXECUTE whole INTO new_row USING NEW, TG_RELID; END IF;
        EXCEPTION WHEN data_exception THEN NULL; END; END IF;
        INSERT INTO polyarch.{LOG} VALUES (TG_ARGV[0]::bigint, old_row, new_row); RETURN NULL; END $$""",
        f"DROP TRIGGER IF EXISTS {LOG} ON {table}",
        f"DROP TRIGGER IF EXISTS {LOG}_truncate ON {table}",
        f"DELETE FROM polyarch.{LOG} WHERE source = {number_of(table)}",
        f"""CREATE TRIGGER {LOG} AFTER INSERT OR UPDATE OR DELETE ON {table}
        FOR EACH ROW EXECUTE PROCEDURE polyarch.log({arguments})""",
        f"""CREATE TRIGGER {LOG}_truncate BEFORE TRUNCATE ON {table}
        EXECUTE PROCEDURE polyarch.log({number_of(table)})""",
        f"ALTER TABLE {table} ENABLE ALWAYS TRIGGER {LOG}, ENABLE ALWAYS TRIGGER {LOG}_truncate",
    ]


def unless_rewinding(body: str) -> str:
    """The body of a MySQL trigger that does nothing during a rewind."""
    return f"IF @{REWINDING} IS NULL THEN {body}\n; END IF"


def for_mysql(database: str, table: str, old: str, new: str) -> list[str]:
    """The names are quoted.  ``old`` and ``new`` are expressions for the two versions of a row."""
    log, number = f"{database}.{LOG}", number_of(table)
    statements = [
        f"""CREATE TABLE IF NOT EXISTS {log} (n serial, source bigint, old_row longtext, new_row longtext)
        ENGINE InnoDB CHARACTER SET utf8mb4""",
        f"DELETE FROM {log} WHERE source = {number}",
    ]
    for event, rows in {
        "INSERT": f"NULL, {new}",
        "UPDATE": f"{old}, {new}",
        "DELETE": f"{old}, NULL",
    }.items():
        body = unless_rewinding(f"INSERT INTO {log} (source, old_row, new_row) VALUES ({number}, {rows})")
        statements += [
            f"DROP TRIGGER IF EXISTS {log}_{number}_{event}",
            f"CREATE TRIGGER {log}_{number}_{event} AFTER {event} ON {table} FOR EACH ROW {body}",
        ]
    return statements
