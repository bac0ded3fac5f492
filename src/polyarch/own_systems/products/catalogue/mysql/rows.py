"""An exact text for a row of MySQL, whatever the session's settings: its values in hex, joined by commas."""

from __future__ import annotations

import datetime
import re

from polyarch.own_systems.products.feeds.sql import Column, Table

_NULL = "-"
_BINARY = re.compile(r"\w*(blob|binary|geom|point|polygon|linestring|vector)")
_INTEGER = re.compile(r"((tiny|small|medium|big)?int|bit|year)\b")
_FRACTION = re.compile(r"decimal|float|double")


def quote(name: str) -> str:
    """An identifier."""
    return "`" + name.replace("`", "``") + "`"


def expression(table: Table, prefix: str = "") -> str:
    """SQL that computes the text.  In a trigger, ``prefix`` is ``OLD.`` or ``NEW.``."""
    values = []
    for column in table.columns:
        value = prefix + column.quoted
        if column.type.startswith("timestamp"):
            value = f"unix_timestamp({value})"
        elif column.type.startswith("float"):  # it would be printed with only six digits
            value += " + 0e0"
        elif column.type.startswith("bit"):
            value += " + 0"
        if not _BINARY.match(column.type):
            value = f"convert({value} USING utf8mb4)"
        values.append(f"ifnull(hex({value}), '{_NULL}')")
    return f"concat_ws(',', {', '.join(values)})"


def values_of(table: Table, row: str) -> dict[str, object]:
    """The values as they are shown to the user."""
    return {column.name: _value(column, cell) for column, cell in zip(table.columns, row.split(","))}


def literals_of(table: Table, row: str) -> dict[Column, str]:
    """The values as SQL, for a session in UTC."""
    return {column: _literal(column, cell) for column, cell in zip(table.columns, row.split(","))}


def condition(table: Table, row: str) -> str:
    """SQL that matches exactly this row.  It compares keys and integers too, so that an index can be used."""
    indexed = [
        f"{column.quoted} <=> {literal}"
        for column, literal in literals_of(table, row).items()
        if column.is_key or _INTEGER.match(column.type)
    ]
    return " AND ".join([*indexed, f"{expression(table)} = '{row}'"])


def _value(column: Column, cell: str) -> object:
    if cell == _NULL:
        return None
    data = bytes.fromhex(cell)
    if _INTEGER.match(column.type):
        return int(data)
    if column.type.startswith("float"):
        return float(f"{float(data):.6g}")
    if _FRACTION.match(column.type):
        return float(data)
    if column.type.startswith("timestamp"):
        return datetime.datetime.fromtimestamp(float(data), datetime.UTC).replace(tzinfo=None)
    return data if _BINARY.match(column.type) else data.decode(errors="replace")


def _literal(column: Column, cell: str) -> str:
    if cell == _NULL:
        return "NULL"
    if _INTEGER.match(column.type) or _FRACTION.match(column.type):
        return bytes.fromhex(cell).decode()
    if column.type.startswith("timestamp"):
        seconds = bytes.fromhex(cell).decode()
        return f"from_unixtime({seconds})" if float(seconds) else "0"
    return f"x'{cell}'" if _BINARY.match(column.type) else f"_utf8mb4 x'{cell}'"
