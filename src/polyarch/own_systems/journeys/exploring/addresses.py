"""Addresses within the application, and the routes that they belong to."""

from __future__ import annotations

import re
from urllib.parse import parse_qsl, quote, urljoin, urlsplit

from polyarch.core.random_text import random_parts
from polyarch.own_systems.journeys.exploring.values import INVENTED

_HERE = (None, "localhost", "127.0.0.1", "0.0.0.0")
_NUMBER = re.compile(r"(?<![A-Za-z0-9])\d+(?![A-Za-z0-9])")
_WAY_BACK = re.compile(r"next|redirect.*|return.*")
"""Fields of a query that only say where to go afterwards."""
_NAME = rf"/[^/]*{INVENTED.pattern}[^/]*"
_NESTED = re.compile(rf"((?:{_NAME}){{3}})(?:{_NAME})+", INVENTED.flags)
"""Three invented names in a row may be an owner, a project and an item.  More are a tree, such as a wiki's
pages, in which every page that the explorer creates would offer new routes."""


def own_target(page: str, address: str) -> str:
    """The path and query of an address on a page; empty if it leads out of the application."""
    try:
        parts = urlsplit(urljoin(page, address.strip()))
        if parts.scheme not in ("", "http", "https") or parts.hostname not in _HERE:
            return ""
    except ValueError:
        return ""
    target = "/" + parts.path.lstrip("/") + (f"?{parts.query}" if parts.query else "")
    return quote(target, safe="/%:@!$&'()*+,;=?[]~", errors="replace")


def route_of(target: str) -> str:
    """An address without its ids and invented names, and with only the names in its query."""
    path, _, query = target.partition("?")
    path = _NESTED.sub(r"\1", path)
    parts = ["*" if INVENTED.search(part) or random_parts(part) else part for part in path.split("/")]
    names = set()
    for name, value in parse_qsl(query, keep_blank_values=True):
        if not _WAY_BACK.fullmatch(name):
            names.add(f"{name}={value}" if name in ("action", "op", "do", "controller") else name)
    return _NUMBER.sub("*", "/".join(parts)) + ("?" + "&".join(sorted(names)) if names else "")


def are_alike(route: str, other: str) -> bool:
    """Whether two routes differ only where one has a name or an id.  The last part says what they do."""
    (*parts, last), (*others, other_last) = route.rstrip("/").split("/"), other.rstrip("/").split("/")
    if last != other_last or len(parts) != len(others):
        return False
    return all(a == b or "*" in (a, b) for a, b in zip(parts, others))


def has_a_token(target: str) -> bool:
    """Whether an address will be another in a replay, which must therefore take it from a page."""
    return any(
        random_parts(part) or re.search(r"\d{5}|^[0-9a-f]{8,}$", part) for part in re.split("[/?&=]", target)
    )
