"""The headers ``Cookie`` and ``Set-Cookie``, read as browsers do (RFC 6265, 5.2).

The parsers of aiohttp and of Python drop or cut cookies that browsers keep, such as those with JSON or a
space in their value.  An application must get back exactly what it has set."""

from __future__ import annotations

import contextlib
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime


def cookies_in(header: str) -> list[tuple[str, str]]:
    """The names and values in a ``Cookie`` header."""
    return [name_and_value(pair) for pair in header.split(";") if pair.strip()]


def name_and_value(line: str) -> tuple[str, str]:
    """The cookie of a ``Set-Cookie`` line, without its attributes."""
    name, _, value = line.partition(";")[0].partition("=")
    return name.strip(), value.strip()


def attributes_of(line: str) -> dict[str, str]:
    """The attributes of a ``Set-Cookie`` line, by their names in lower case."""
    pairs = (attribute.partition("=") for attribute in line.split(";")[1:])
    return {name.strip().lower(): value.strip() for name, _, value in pairs}


def has_expired(attributes: dict[str, str], date: str) -> bool:
    """Whether a cookie is dead on arrival (RFC 6265, 5.3).  ``date``: that of the answer, which may be an old
    recording."""
    with contextlib.suppress(ValueError):
        return int(attributes.get("max-age", "")) <= 0
    end = _moment(attributes.get("expires", ""))
    return end is not None and end <= (_moment(date) or datetime.now(UTC))


def _moment(text: str) -> datetime | None:
    try:
        moment = parsedate_to_datetime(text)
    except ValueError, OverflowError:
        return None
    return moment.replace(tzinfo=moment.tzinfo or UTC)
