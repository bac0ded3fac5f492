"""What RFC 9111 lets a shared cache do with an answer."""

from __future__ import annotations

import contextlib
import enum
import re
from email.utils import parsedate_to_datetime

from polyarch.core import Request, Response

_BY_DEFAULT = (200, 203, 204, 206, 300, 301, 308, 404, 405, 410, 414, 501)
"""The statuses that are heuristically cacheable (RFC 9110, section 15.1)."""
_LONG_AGO = 1.6e9
"""Stands for a missing ``Date``.  Servers that mean "expired" name a much earlier time."""
_DIRECTIVE = re.compile(r'([\w-]+)(?:\s*=\s*(?:"([^"]*)"|([^,\s]*)))?')


class Reuse(enum.Enum):
    """Whether a shared cache may give an answer to a later request without asking the server."""

    NEVER = enum.auto()
    UNSTATED = enum.auto()
    """It may, with a lifetime of its own choice, but the answer gives it no reason to."""
    INVITED = enum.auto()


def reuse_of(request: Request, response: Response) -> Reuse:
    """Sections 3, 3.5 and 4.2."""
    said, seconds = directives(response), lifetime(response)
    if request.method != "GET" or response.status in (0, 101, 304) or "*" in varies_by(response):
        return Reuse.NEVER
    if "no-store" in said or said.get("private") == "":
        return Reuse.NEVER
    if _is_for_a_surrogate(response):
        return Reuse.INVITED
    if said.get("no-cache") == "":
        return Reuse.NEVER
    if "authorization" in request.headers and not said.keys() & {"public", "s-maxage", "must-revalidate"}:
        return Reuse.NEVER
    if seconds is not None:
        return Reuse.INVITED if seconds > 0 or "stale-while-revalidate" in said else Reuse.NEVER
    if "public" in said:
        return Reuse.INVITED
    return Reuse.UNSTATED if response.status in _BY_DEFAULT else Reuse.NEVER


def directives(response: Response) -> dict[str, str]:
    """Those of ``Cache-Control``, unless ``CDN-Cache-Control`` replaces them (RFC 9213)."""
    return _parsed(response.headers.get("cdn-cache-control") or response.headers.get("cache-control", ""))


def _is_for_a_surrogate(response: Response) -> bool:
    """Fastly prefers the lifetime in ``Surrogate-Control``, even to ``no-cache``."""
    seconds = _parsed(response.headers.get("surrogate-control", "")).get("max-age", "")
    return seconds.isdecimal() and float(seconds) > 0


def _parsed(text: str) -> dict[str, str]:
    return {name: quoted or plain for name, quoted, plain in reversed(_DIRECTIVE.findall(text.lower()))}


def lifetime(response: Response) -> float | None:
    """The seconds for which it says that it is fresh.  An invalid value counts as 0."""
    said, headers = directives(response), response.headers
    for name in "s-maxage", "max-age":
        if name in said:
            return float(said[name]) if said[name].isdecimal() else 0.0
    if "expires" not in headers:
        return None
    with contextlib.suppress(ValueError, OverflowError):
        end = parsedate_to_datetime(headers["expires"]).timestamp()
        return end - (parsedate_to_datetime(headers["date"]).timestamp() if "date" in headers else _LONG_AGO)
    return 0.0


def varies_by(response: Response) -> set[str]:
    """The headers that are part of its key in a cache."""
    return {*re.split(r"[,\s]+", response.headers.get("vary", "").lower())} - {""}


def stores_cookies(response: Response) -> bool:
    """``Set-Cookie`` does not keep an answer from being stored (section 7.3), unless a directive names it."""
    said = directives(response)
    return "set-cookie" not in said.get("private", "") + said.get("no-cache", "")
