"""Recognises a request or a call by the name that a user or a stored file has for it."""

from __future__ import annotations

import re
from collections.abc import Iterable

from polyarch.core.random_text import random_parts
from polyarch.core.redaction import redacted

_MASKED = r"(?:\*|[^/\s]*[\w-]{20}[^/\s]*)"
"""The names of 0.4.0 have a star in place of a long word."""
_PLACEHOLDER = re.compile(r"\*+|\{[^{}/]*\}|(?<=/):\w+|<[^<>/]*>")
_EACH = " (one of its requests)"


def is_called(name: str, stored: str) -> bool:
    """Whether a baseline, a saved finding or ``--call`` means this name.  They hold no passwords."""
    if stored.endswith(_EACH):
        name, stored = name.partition(" (")[0], stored.removesuffix(_EACH)
    name, stored = redacted(name), redacted(stored)
    starred = re.sub(r"(?<=/)[^/\s?:]+", lambda part: "*" if random_parts(part[0]) else part[0], stored)
    if name in (stored, starred):  # the names of 0.5.0 keep random letters
        return True
    return bool(re.fullmatch(_MASKED.join(map(re.escape, stored.split("*"))), name))


def is_listed(name: str, entries: Iterable[str]) -> bool:
    """Whether an entry such as ``POST /orders/*/refund`` means a request, with whatever query."""
    route = name.partition(" (")[0]
    spellings = name, route, route.partition("?")[0].rstrip("/")
    patterns = ("[^/]*".join(map(re.escape, _PLACEHOLDER.split(entry.rstrip("/")))) for entry in entries)
    return any(re.fullmatch(pattern, spelling) for pattern in patterns for spelling in spellings)


def without_number(name: str) -> str:
    """The name of a request or a call, without the ``(2)`` of a further kind of write."""
    return re.sub(r" \(\d+\)(?=$|: )", "", name, count=1)


def with_any_number(name: str) -> str:
    """A name by which all requests with this method and address are called, whatever their kinds."""
    return without_number(name) + _EACH


def count_kinds(name: str, writes: Iterable[str]) -> int:
    """The number of these writes that only a number tells from this one."""
    return sum(is_called(without_number(write), without_number(name)) for write in writes)


def route_of(name: str) -> str:
    """The name of a request without its ids."""
    return re.sub(r"(?<=[/=])\d+", "*", name.partition(" (")[0])
