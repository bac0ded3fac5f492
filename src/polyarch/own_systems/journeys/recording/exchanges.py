"""Recorded requests with their answers, and which of them a user has meant."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import functools
import re
from collections import Counter
from collections.abc import Sequence
from typing import Any
from urllib.parse import unquote, urljoin, urlsplit

from polyarch.core import Response
from polyarch.own_systems.requests.cookies import cookies_in
from polyarch.own_systems.requests.formats.har_and_logs import OF_THE_BROWSER
from polyarch.own_systems.requests.sending.redirects import REDIRECTS
from polyarch.own_systems.requests.sending.sessions import Session, fields_of
from polyarch.own_systems.requests.sending.streams import SUBPROTOCOLS
from polyarch.own_systems.requests.templates import WEBSOCKET, Template

_ASSET_TYPE = re.compile(r"css|script|wasm|manifest|event-stream|^(image|font|audio|video)/")
_ASSET_PATH = re.compile(r"\.(css|m?js|map|ico|png|jpe?g|gif|svg|webp|woff2?|ttf|webmanifest)$")
_QUERY = re.compile(rb'"query":\s*"(?:\s|\\n)*(query|\{)')
_TOKEN = 16
"""Length from which a cookie may be a token."""
_POLLS = 3
"""Number of equal requests from which a script is taken to poll."""


@dataclasses.dataclass(eq=False)
class Exchange:
    """A request, and its answer."""

    method: str
    target: str
    headers: dict[str, str]
    body: bytes
    response: Response
    service: str = ""
    """Empty: the front."""
    number: int = 0
    """Its position in the recording."""
    landing: Exchange | None = None
    """The request at the end of its redirects."""
    jar: Session = dataclasses.field(default_factory=Session)
    """The cookies after its answer."""
    is_of_a_script: bool = False
    """Whether a page has sent it, without leaving for another."""
    person: str = ""
    changes_data: bool = False
    """Whether it was seen to."""
    has_effect: bool = False
    """Whether it may have, if only in a session or a cache."""
    is_stream: bool = False
    """Whether it was relayed on a WebSocket, or answered with an event stream."""
    renewed: dict[str, str] = dataclasses.field(default_factory=dict)
    """For each value of its cookies that assets have set, the value that they have replaced."""

    def __str__(self) -> str:
        return f"{self.method} {self.path}"

    sender: str = ""
    """Its person according to the relay, which also sees the cookies of assets."""

    @property
    def path(self) -> str:
        return self.target.partition("?")[0]

    @property
    def writes(self) -> bool:
        if self.method == WEBSOCKET:
            return bool(self.body)
        return self.method not in ("GET", "HEAD", "OPTIONS") and not _QUERY.search(self.body)

    @property
    def redirects(self) -> bool:
        return self.response.status in REDIRECTS

    @property
    def page(self) -> Response:
        """The answer after its redirects."""
        return (self.landing or self).response

    @functools.cached_property
    def fields(self) -> dict[str, str]:
        """Those of the forms on its page."""
        return {name: value for name, value in fields_of(self.page).items() if value}

    @property
    def is_asset(self) -> bool:
        if self.has_effect or self.is_stream:
            return False
        is_static = _ASSET_TYPE.search(self.response.content_type) or _ASSET_PATH.search(self.path)
        is_beacon = self.method == "POST" and self.headers.get("sec-fetch-mode") == "no-cors"
        return is_beacon or self.method in ("HEAD", "OPTIONS") or (self.method == "GET" and bool(is_static))


def numbered(exchanges: Sequence[Exchange]) -> list[Exchange]:
    """The exchanges, each of which now has its position and its cookies."""
    jars: dict[str, Session] = {}
    for number, one in enumerate(exchanges):
        jar = jars.setdefault(one.person, Session())
        jar.keep_cookies(one.response)
        one.number, one.jar = number, jar.copy()
    return list(exchanges)


def meant(recorded: Sequence[Exchange], *, keeps_preferences: bool = False) -> list[Exchange]:
    """The exchanges without assets and the hops of redirects.  The page to which a write leads remains,
    because another visit may begin there.  ``keeps_preferences``: whether pages must look as they did."""
    kept, hops = numbered([one for one in recorded if not one.is_asset]), set[Exchange]()
    for one in kept:
        one.is_of_a_script = one.headers.get("sec-fetch-dest", "document") != "document"
        preferences = _preferences(one) if keeps_preferences else {}
        one.headers = _own_headers(one, kept[: one.number]) | preferences
        last = one
        while one not in hops and (following := _following(last, kept)):
            hops.add(last := following)
        if last is not one:
            one.landing, one.jar = last, last.jar
            if one.writes and not last.writes:
                hops.remove(last)
    return [one for one in kept if one not in hops]


def _preferences(asked: Exchange) -> dict[str, str]:
    """Its language, and those headers of the browser on which its answer says that it depends."""
    varying = re.split(r"[, ]+", asked.response.headers.get("vary", "").lower())
    names = ["accept-language", *(name for name in varying if name.startswith(("user-agent", "sec-ch-")))]
    return {name: asked.headers[name] for name in names if asked.headers.get(name, "*") != "*"}


def _own_headers(one: Exchange, earlier: Sequence[Exchange]) -> dict[str, str]:
    """The headers that may matter to the application.  Users keep the cookies that the server sets.  Of the
    others, only a token that a script has stored is the application's: localhost has those of all ports."""
    kept = {name: value for name, value in one.headers.items() if not OF_THE_BROWSER.fullmatch(name)}
    for name in "user-agent", "accept-language", "accept", "traceparent":
        kept.pop(name, None)
    accepted = one.headers.get("accept", "*/*").partition(",")[0]
    varies = "accept" in re.split(r"[, ]+", one.response.headers.get("vary", "").lower())
    if accepted != "*/*" and (accepted != "text/html" or varies):
        kept["accept"] = accepted
    if one.writes or one.method == WEBSOCKET:
        kept |= {
            name: one.headers[name] for name in ("origin", "referer", SUBPROTOCOLS) if name in one.headers
        }
    stored = [
        f"{name}={value}"
        for name, value in cookies_in(one.headers.get("cookie", ""))
        if len(value) >= _TOKEN
        and all(other.jar.cookie(name) is None for other in earlier)
        and any(value.encode() in other.response.body for other in earlier if other.writes)
    ]
    return {**kept, "cookie": "; ".join(stored)} if stored else kept


def _following(one: Exchange, kept: Sequence[Exchange]) -> Exchange | None:
    with contextlib.suppress(ValueError):
        if one.redirects:
            to = urlsplit(urljoin(one.target, one.response.headers.get("location", "")))
            target = unquote(f"{to.path or '/'}?{to.query}").rstrip("?")
            method = one.method if one.response.status in (307, 308) else "GET"
            for later in kept[one.number + 1 : one.number + 10]:
                if later.person != one.person:
                    continue
                if (later.method, unquote(later.target).rstrip("?")) == (method, target):
                    return later
                if later.writes:
                    break
    return None


def polls(exchanges: Sequence[Exchange]) -> set[Exchange]:
    """The requests that a script repeats: reads of one path, and writes that a page sends by itself again
    and again with nothing but new numbers, and with the same answer."""

    def kind(one: Exchange) -> tuple[object, ...]:
        if not one.writes:
            return one.service, one.path, one.body
        return one.service, one.path, re.sub(rb"\d{9,}", b"", one.body + one.response.body)

    by_scripts = [
        one
        for one in exchanges
        if "html" not in one.page.content_type and (not one.writes or one.is_of_a_script)
    ]
    times = Counter(map(kind, by_scripts))
    return {one for one in by_scripts if times[kind(one)] >= _POLLS}


def pairs_in(message: Any, field: str) -> list[tuple[str, str]]:
    """The headers or the cookies of a message in a HAR file, apart from those without a name."""
    given = message.get(field) if isinstance(message, dict) else None
    named = (
        (one for one in given if isinstance(one, dict) and one.get("name")) if isinstance(given, list) else ()
    )
    return [(str(one["name"]), str(one.get("value", ""))) for one in named]


def from_entry(entry: dict[str, Any], request: Template) -> Exchange:
    """An entry of a HAR file, whose request has been read.  Of its answer, what can be read is kept."""
    lines, body, status, kind = list[tuple[str, str]](), b"", 200, ""
    with contextlib.suppress(AttributeError, LookupError, TypeError, ValueError):
        given = entry["response"]
        status = int(given["status"]) if str(given.get("status")).isdecimal() else status
        lines = [("location", str(given["redirectURL"]))] if given.get("redirectURL") else []
        lines += [(name.lower(), value) for name, value in pairs_in(given, "headers")]
        if "set-cookie" not in dict(lines):
            lines += [("set-cookie", f"{name}={value}") for name, value in pairs_in(given, "cookies")]
        content = given["content"]
        kind, text = str(content.get("mimeType") or ""), content["text"]
        body = (
            base64.b64decode(text) if content.get("encoding") == "base64" else text.encode(errors="replace")
        )
    cookies = tuple(line for name, value in lines if name == "set-cookie" for line in value.split("\n"))
    response = Response(status, body, kind, dict(lines), cookies)
    return Exchange(request.method, request.target, dict(request.headers), request.body.encode(), response)
