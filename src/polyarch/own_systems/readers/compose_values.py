"""The values of a Compose file's fields: texts, commands, numbers, ports and durations."""

from __future__ import annotations

import difflib
import re
import shlex
from typing import Any

from polyarch.own_systems.readers.commands import split
from polyarch.own_systems.readers.located_yaml import Map, Place, place_of

_UNITS = {"us": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}


def like(name: str, known: Any) -> str:
    """A suggestion for a misspelt name, to append to a message."""
    found = difflib.get_close_matches(name, sorted(known), 1)
    return f"; did you mean {found[0]}?" if found else ""


def as_text(value: Any) -> str:
    """A scalar as plain text."""
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def as_texts(value: Any) -> tuple[str, ...]:
    """One scalar or a list of them."""
    return tuple(map(as_text, value if isinstance(value, list) else [value] if value else []))


def as_words(value: Any, arguments: bool = False) -> tuple[str, ...]:
    """The words of a command."""
    if isinstance(value, list):
        return tuple(map(as_text, value))
    if not value:
        return ()
    try:
        return tuple(shlex.split(as_text(value))) if arguments else split(as_text(value))
    except ValueError as error:
        raise ValueError(f"{place_of(value, Place('', 0))}: {error}") from None


def as_number(value: Any, place: Place) -> int:
    """A whole number."""
    try:
        return int(value)
    except (TypeError, ValueError):
        raise ValueError(f"{place_of(value, place)}: {value} is no number") from None


def as_ports(text: str, place: Place) -> list[int]:
    """A port, or a range of them."""
    first, _, last = text.partition("-")
    low = as_number(first, place)
    return list(range(low, as_number(last or first, place) + 1))


def as_seconds(value: Any, otherwise: float, told: Map) -> float:
    """``1m30s`` in seconds."""
    if value is None:
        return otherwise
    parts = re.findall(r"(\d+(?:\.\d+)?)(us|ms|s|m|h|d)", str(value))
    if not parts or "".join(map("".join, parts)) != str(value):
        if re.fullmatch(r"\d+", str(value)):
            return float(value)
        raise ValueError(f"{place_of(value, told.place)}: {value} is no duration; write 10s or 1m30s")
    return sum(float(number) * _UNITS[unit] for number, unit in parts)
