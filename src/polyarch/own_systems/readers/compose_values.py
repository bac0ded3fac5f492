"""The values of a Compose file's fields: texts, commands, numbers, ports and durations."""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection
from decimal import Decimal
from typing import Any

from polyarch.own_systems.description.located_yaml import Map, Override, Place, Plain, Text, place_of

MOST_PORTS = 1000
_UNITS = {"us": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}
_INTEGER = re.compile(r"[-+]?(?:0[xX][0-9a-fA-F]{1,16}|0[bB][01]{1,64}|0[oO]?[0-7]{1,22}|[1-9][0-9]{0,19}|0)")
_FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")


def like(name: str, known: Any) -> str:
    """A suggestion for a misspelt name, to append to a message."""
    found = difflib.get_close_matches(name, sorted(known), 1)
    return f"; did you mean {found[0]}?" if found else ""


def as_text(value: Any) -> str:
    """A scalar as plain text."""
    if isinstance(value, list | Map):
        inner = value[0] if isinstance(value, list) and value else value
        where = f"{inner.place}: " if isinstance(inner, Map | Text) else ""
        raise ValueError(f"{where}a single value is expected here, not a list or a mapping")
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def as_texts(value: Any) -> tuple[str, ...]:
    """One scalar or a list of them."""
    return tuple(map(as_text, value if isinstance(value, list) else [value] if value else []))


def is_true(value: Any) -> bool:
    """Whether a field says yes; after variables are replaced, it is a text."""
    return as_text(value).lower() in ("true", "yes", "y", "on")


def as_variable(value: Any, place: Place) -> Any:
    """The value of a variable as Compose passes it on: ``1.10`` without quotes is the number 1.1."""
    if isinstance(value, list | Map):
        raise ValueError(f"{place}: a variable's value must be a string: put it in quotes")
    if isinstance(value, Override) and value.value is not None:
        return as_variable(value.value, place)
    if not isinstance(value, Plain) or value[:1] == "_":
        return value
    digits = value.replace("_", "")
    if re.fullmatch(r"\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])", value):
        return Text(f"{value} 00:00:00 +0000 UTC", place)
    if _INTEGER.fullmatch(digits) and digits != "-0":
        number = int(digits, 8 if re.fullmatch(r"[-+]?0\d+", digits) else 0)
        if -(2**63) <= number < 2**64:
            return Text(str(number), place)
    if not _FLOAT.fullmatch(digits) or abs(float(digits)) == float("inf"):
        return value
    exact = Decimal(repr(float(digits))).normalize()
    if -4 <= exact.adjusted() < 6:
        return Text(f"{exact:f}", place)
    return Text(f"{exact.scaleb(-exact.adjusted()):f}e{exact.adjusted():+03}", place)


def command_words(line: str) -> tuple[tuple[str, ...], str]:
    """The words into which Compose splits a command, and the rest that it drops.  No shell is involved:
    ``$`` and ``*`` stay, and the command ends at the first ``;``, ``&``, ``|``, ``<`` or ``>``."""
    words, word, is_word, closing, at = list[str](), list[str](), False, "", 0
    while at < len(line) and (closing or line[at] not in ";&|<>"):
        character, at = line[at], at + 1
        if character == "\\" and closing != "'":
            if at == len(line):
                raise ValueError("the command ends with a backslash")
            character, at = line[at], at + 1
        elif character == closing:
            closing, character = "", character.strip("'\"")
        elif not closing and character in " \t\r\n":
            words += ["".join(word)] * is_word
            word, is_word = [], False
            continue
        elif not closing and character in "'\"`":
            closing, character = character, character.strip("'\"")
        elif not closing and character in "()":
            if character == ")" or word[-1:] != ["$"]:
                raise ValueError(
                    "the command has a parenthesis outside quotes: Compose runs it without a shell"
                )
            closing = ")"
        word.append(character)
        is_word = True
    if closing:
        raise ValueError(f"the command lacks a closing {closing}")
    last = "".join(word)
    is_descriptor = line[at : at + 1] == ">" and last[:1].isdigit()
    return (*words, *[last] * (is_word and not is_descriptor)), line[at:]


def as_number(value: Any, place: Place, most: int = 1000) -> int:
    """A whole number."""
    text = as_text(value).strip()
    if not re.fullmatch(r"[0-9]{1,20}", text):
        raise ValueError(f"{place_of(value, place)}: {text!r} is not a whole number")
    if int(text) > most:
        raise ValueError(f"{place_of(value, place)}: {text} is too large: the limit is {most}")
    return int(text)


def as_ports(text: str, place: Place) -> range:
    """A port, or a range of them."""
    first, _, last = text.partition("-")
    return range(as_number(first, place, 65535), as_number(last or first, place, 65535) + 1)


def check_port_count(ports: Collection[int], place: object) -> None:
    """``ValueError`` if a service declares more ports than can be watched."""
    if len(ports) > MOST_PORTS:
        raise ValueError(f"{place}: too many ports: the limit is {MOST_PORTS}")


def host_ports(entries: Any) -> dict[int, int]:
    """For the entries of ``ports`` that name a single port of the machine: that port, by the container's."""
    texts = (f"{e.get('published')}:{e.get('target')}" if isinstance(e, dict) else str(e) for e in entries)
    pairs = (re.search(r"(?:^|:)([1-9][0-9]{0,4}):([0-9]{1,5})(?:/tcp)?$", text) for text in texts)
    return {int(pair[2]): int(pair[1]) for pair in pairs if pair}


def as_seconds(value: Any, otherwise: float, told: Map) -> float:
    """``1m30s`` in seconds."""
    if value is None:
        return otherwise
    parts = re.findall(r"(?<!\d)(\d+(?:\.\d+)?)(us|ms|s|m|h|d)", str(value))
    if not parts or "".join(map("".join, parts)) != str(value):
        if re.fullmatch(r"\d+", str(value)):
            return float(value)
        raise ValueError(
            f"{place_of(value, told.place)}: invalid duration {str(value)!r}; write 10s or 1m30s"
        )
    return sum(float(number) * _UNITS[unit] for number, unit in parts)
