"""What a user remembers between requests: cookies, and values captured from answers."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote, quote_plus, unquote

from polyarch.core import Request, Response
from polyarch.own_systems.requests.cookies import attributes_of, cookies_in, has_expired, name_and_value
from polyarch.own_systems.requests.formats.curl import Field
from polyarch.own_systems.requests.markup import tags_of
from polyarch.own_systems.requests.statuses import words_of
from polyarch.own_systems.requests.templates import ESCAPES

URL_ENCODED = "POLYARCH_URLENCODED_"
"""Begins the name of a secret that is stored percent-encoded, because it has unprintable characters."""
_NAME = re.compile(r"\{((?:env:)?\w+|U\+00[0-9A-F]{2})\}")
_FORM = re.compile(r"[\w.%\[\]-]+=[^&\s]*(&[\w.%\[\]-]+=[^&]*)*")
_FIELD = re.compile(rb"""<!--.*?(?:-->|\Z)|(<(?:input|meta)\s(?:"[^"]*+"|'[^']*+'|[^<>])*+>)""", re.I | re.S)
"""Picks the tags that are worth parsing, since users under load take a token from every page."""
_FORM_TYPE = "application/x-www-form-urlencoded"


class Sent(NamedTuple):
    """A request before a user's cookies and values are put in."""

    method: str
    target: str
    headers: dict[str, str]
    body: str
    service: str = ""
    form: tuple[Field, ...] = ()
    capture: dict[str, str] = {}


@dataclasses.dataclass
class Session:
    """One user's cookies and values."""

    cookies: dict[str, str] = dataclasses.field(default_factory=dict)
    """By name; one that is for a part of the site has its path too: ``id;/admin``."""
    values: dict[str, str] = dataclasses.field(default_factory=dict)
    logins: tuple[Sent, ...] = ()
    """The requests by which this user has logged in."""

    def copy(self) -> Session:
        """A session that begins like this one."""
        return Session(dict(self.cookies), dict(self.values), self.logins)

    def request(
        self, method: str, target: str, headers: Mapping[str, str], body: str, form: Sequence[Field] = ()
    ) -> Request:
        """A request with the cookies, and with values in place of their names."""
        sent = {name.lower(): self._filled(value, str) for name, value in headers.items()}
        if body[:1] in ("{", "["):
            sent.setdefault("content-type", "application/json")
        elif _FORM.fullmatch(body):
            sent.setdefault("content-type", _FORM_TYPE)
        if cookies := self._cookies_for(self._filled(target, quote)):
            own = sent.get("cookie", "")
            named = dict(cookies_in(own))
            pairs = (f"{name}={value}" for name, value in cookies if name not in named)
            sent["cookie"] = "; ".join(filter(None, (own, *pairs)))
        if form:
            content, kind = self._encoded(form)
            sent["content-type"] = kind if form[0].name else sent.get("content-type", kind)
            return Request(method, self._filled(target, quote), content, sent)
        kind = sent.get("content-type", "")
        body = self._filled(body, _in_form if _FORM_TYPE in kind else _in_json if "json" in kind else str)
        return Request(method, self._filled(target, quote), body.encode(), sent)

    def _cookies_for(self, target: str) -> list[tuple[str, str]]:
        """Those whose paths match, the longest first (RFC 6265, 5.4)."""
        asked = target.partition("?")[0] + "/"
        kept = [(*key.partition(";")[::2], value) for key, value in self.cookies.items()]
        kept.sort(key=lambda cookie: -len(cookie[1]))
        return [(name, value) for name, path, value in kept if asked.startswith(f"{path}/")]

    def cookie(self, name: str) -> str | None:
        """The value of a cookie, whatever its path."""
        return next((value for key, value in self.cookies.items() if key.partition(";")[0] == name), None)

    def value_at(self, where: str, response: Response) -> str | None:
        """The value at a place in an answer, such as ``json:token``."""
        source, _, key = where.partition(":")
        return _SOURCES[source](self, response, key.strip())

    def _encoded(self, form: Sequence[Field]) -> tuple[bytes, str]:
        """A body with uploads, and its type."""
        from urllib3 import encode_multipart_formdata
        from urllib3.fields import RequestField

        parts = []
        for one in form:
            content = Path(one.file).read_bytes() if one.file else self._filled(one.text, str).encode()
            if not one.name:
                return content, one.type
            name = self._filled(one.name, str)
            parts.append(RequestField(name, content, self._filled(one.filename, str) or None))
            parts[-1].make_multipart(content_type=one.type or None)
        return encode_multipart_formdata(parts)

    def _filled(self, text: str, escape: Callable[[str], str]) -> str:
        def value(found: re.Match[str]) -> str:
            if found[1] not in self.values:
                return ESCAPES.get(found[0], found[0])
            text = self.values[found[1]]
            if found[1].startswith(f"env:{URL_ENCODED}"):
                text = unquote(text, errors="surrogateescape")
            if escape is quote and found[1].startswith("env:POLYARCH_"):  # at most one segment of a path
                return quote(text, safe="", errors="surrogateescape")
            return escape(text)

        return _NAME.sub(value, text) if "{" in text else text

    def keep_cookies(self, response: Response) -> None:
        """Set and delete cookies.  Domains are ignored, and one without a path is for the whole site."""
        for line in response.cookies:
            name, value = name_and_value(line)
            attributes = attributes_of(line)
            path = attributes.get("path", "").rstrip("/")
            name += f";{path}" if path.startswith("/") else ""
            self.cookies[name] = value
            if has_expired(attributes, response.headers.get("date", "")):
                del self.cookies[name]

    def capture(self, wanted: Mapping[str, str], response: Response) -> str:
        """Keep values from an answer.  Returns the place of one that it lacks."""
        for name, where in wanted.items():
            value = self.value_at(where, response)
            if value is None:
                return where
            self.values[name] = value
        return ""

    def unmet(self, expected: Mapping[str, str], response: Response) -> str:
        """How an answer differs from the values that are expected at its places; empty if it does not."""
        for where, text in expected.items():
            value, wanted = self.value_at(where, response), self._filled(text, str)
            if not _are_equal("null" if value is None else value, wanted):
                return f"{where} is {'missing' if value is None else words_of(value)[:60]}, not {wanted}"
        return ""


def _are_equal(value: str, wanted: str) -> bool:
    """Numbers and JSON may be spelt in several ways."""
    with contextlib.suppress(ValueError, RecursionError):
        one, other = json.loads(value), json.loads(wanted)
        return value == wanted or (one == other and isinstance(one, bool) == isinstance(other, bool))
    return value == wanted


def _in_form(value: str) -> str:
    return quote_plus(value, errors="surrogateescape")


def _in_json(value: str) -> str:
    return json.dumps(value)[1:-1]


def _json(_: Session, response: Response, path: str) -> str | None:
    try:
        value = json.loads(response.body)
        for key in re.findall(r"[^.\[\]]+", path.removeprefix("$")):
            value = value[int(key)] if isinstance(value, list) else value[key]
    except ValueError, LookupError, TypeError, RecursionError:
        return None
    return value if value is None or isinstance(value, str) else json.dumps(value)


def fields_of(response: Response) -> dict[str, str | None]:
    """The values of a page's ``input`` and ``meta`` elements, by name."""
    found: dict[str, str | None] = {}
    for tag in tags_of(b"".join(_FIELD.findall(response.body))):
        if name := tag.get("name"):
            found.setdefault(name, tag.attributes.get("value", tag.attributes.get("content")))
    return found


def _in_location(_: Session, response: Response, pattern: str) -> str | None:
    found = re.search(pattern, unquote(response.headers.get("location", "")))
    return found and found[1 if found.re.groups else 0]


def _matched(_: Session, response: Response, pattern: str) -> str | None:
    found = re.search(pattern, response.body.decode(errors="replace"))
    return found and found[1 if found.re.groups else 0]


_SOURCES: dict[str, Callable[[Session, Response, str], str | None]] = {
    "json": _json,
    "field": lambda _, response, name: fields_of(response).get(name),
    "header": lambda _, response, name: {"content-type": response.content_type, **response.headers}.get(
        name.lower()
    ),
    "cookie": lambda session, _, name: session.cookie(name),
    "decoded-cookie": lambda session, _, name: (value := session.cookie(name)) and unquote(value),
    "location": _in_location,
    "regex": _matched,
}


def check_capture(where: str, field: str = "capture") -> None:
    """``ValueError`` unless this names a place in an answer."""
    source, colon, key = where.partition(":")
    if source not in _SOURCES or not colon:
        raise ValueError(
            f"{field}: write json:PATH, field:NAME, header:NAME, cookie:NAME or regex:PATTERN, not {where!r}"
        )
    try:
        re.compile(key.strip() if source in ("regex", "location") else "")
    except re.error as error:
        raise ValueError(f"{field}: {key!r} is not a regular expression: {error}") from None
