"""Describes changes.  Of users' data, only numbers and short words are quoted."""

from __future__ import annotations

import re

from polyarch.core.redaction import redacted_data, redacted_field
from polyarch.diagnosis.oracle.key_names import queue_name
from polyarch.diagnosis.oracle.usual.facts import TIME, Cells, Kind, Value
from polyarch.own_systems.instruments.feeds.feed import LIFETIME
from polyarch.runtimes.links.protocols.names import MAIL

_WORD = re.compile(r"[^\W\d](?:[^\W\d]|[ -]){0,23}")
_CODE = re.compile(r"(?i)(?:^|[._])(?:status|state|stage|type|kind|role|mode|priority|id)$")
"""A column whose numbers are names, and not amounts.  This decides only the wording."""


def name_of(kind: Kind, column: str = "") -> str:
    """``orders.status``"""
    table = queue_name(kind.place.table) if kind.unit in ("key", "entry") else kind.place.table
    name = ".".join(filter(None, (table, column or kind.column)))
    return redacted_data(name) if kind.unit in ("key", "entry", "file") else name


def ignore_entry(kind: Kind) -> str:
    """The entry of ``ignore`` that leaves it out; empty if that would match all of its store."""
    name = name_of(kind)
    if not name.strip("*"):
        return ""
    return f"{kind.place.store}:{name}" if name.startswith("*") else name


def shown(column: str, value: Value) -> str:
    """A value, or nothing if it may be private."""
    text = f"{value:g}" if isinstance(value, float) else value if value and _WORD.fullmatch(value) else ""
    return text if text != TIME and redacted_field(column, text) == text else ""


def described(column: str, value: Value) -> str:
    """``"paid"``, ``5``, ``empty``, or ``another value``"""
    if value in (None, ""):
        return "empty"
    text = shown(column, value)
    return f'"{text}"' if text and isinstance(value, str) else text or "another value"


def figure(kind: Kind, cells: Cells) -> str:
    """A line of a table: ``rows of orders in db``."""
    name, store = name_of(kind), kind.place.store
    if kind.unit in ("call", "message"):
        return f"{kind.unit}s to {store} ({name})"
    if kind.verb in ("insert", "delete"):
        units = f"{_plural(kind.unit)} {'named' if kind.unit in ('key', 'file') else 'of'}"
        return f"{'removed ' if kind.verb == 'delete' else ''}{units} {name} in {store}"
    if kind.verb == "set":
        word = shown(kind.column, dict(cells).get(kind.column))
        return f"{name} = {word} in {store}" if word else f"changes of {name} in {store}"
    return f"{name}, where it falls, in {store}" if kind.verb == "fall" else f"{name} in {store}"


def signed(kind: Kind, amount: float) -> float:
    """Negative for what goes or falls."""
    return -amount if kind.verb in ("delete", "fall") and amount else amount


def told(kind: Kind, cells: Cells, usual: float, observed: float) -> str:
    """A clause: ``credit rises by 10 instead of 5``."""
    name, store = name_of(kind), kind.place.store
    instead = f" instead of {usual:g}" if usual and usual != observed else ""
    often = f" {observed:g} times{instead}" if observed > 1 else ""
    if kind.unit == "message":
        return f"{store} {'gets' if observed else 'never gets'} the message ({name}){often}"
    if kind.place.table == MAIL and not observed:
        return f"{store} never gets the mail"
    if kind.unit == "call":
        return f"{store} accepts {name}{often}" if observed else f"{store} never accepts {name}"
    if kind.verb in ("insert", "delete"):
        unit = _plural(kind.unit) if observed > 1 else kind.unit
        owner, what = (store, f"{unit} {name}") if kind.unit in ("key", "file") else (name, unit)
        what = f"{observed:g} {what}{instead}" if observed else f"no {what}"
        return f"{owner} {'gains' if kind.verb == 'insert' else 'loses'} {what}"
    if kind.column == LIFETIME:
        key = name_of(kind._replace(column=""))
        if not observed:
            return f"the key {key} keeps its old lifetime"
        return f"the key {key} gets {'another lifetime than usual' if instead else 'a new lifetime'}"
    if kind.place.table == "*":
        name = f"{kind.column or 'a key'} in {store}"
    if kind.verb != "set" and _CODE.search(kind.column):
        if not observed:
            return f"{name} does not get its new value"
        return f"{name} gets another value than usual" if instead else f"{name} changes"
    if kind.verb != "set":
        return f"{name} {kind.verb}s by {observed:g}{instead}" if observed else f"{name} does not {kind.verb}"
    if word := shown(kind.column, dict(cells).get(kind.column)):
        return f'{name} {"becomes" if observed else "does not become"} "{word}"{often}'
    return f"{name} changes{often}" if observed else f"{name} does not change"


def _plural(unit: str) -> str:
    return "entries" if unit == "entry" else f"{unit}s"
