"""What a person sees of an answer."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterator
from html.parser import HTMLParser

from polyarch.core import Response
from polyarch.diagnosis.lab.runner.wire_log import digest
from polyarch.diagnosis.oracle.checkers.sequences import offers
from polyarch.diagnosis.oracle.observation import Page

_CLOCK = re.compile(r"(?<!\d)\d{1,2}:\d\d(?::\d\d(?:\.\d+)?)?(?!\d)|\b\d+(?:\.\d+)?[mµ]s\b")
"""Two undisturbed runs mostly fall into one minute, so they cannot show that a time of day varies.  They may
also take the same number of milliseconds."""
_AGE = re.compile(
    r"(?i)\b(?:(?:(?:about|less than)\s+)?(?:\d+|an?|a few)\s+(?:sec|second|min|minute)s?\s+ago|just now)\b"
)
"""An experiment may take longer to reach a page than the undisturbed runs, in which this was "now"."""
_EMBEDDED = re.compile(rb"(?is)<script\b[^<>]*application/json[^<>]*>(.*?)(?:</script|\Z)")
_UNSEEN = ("script", "style", "template")


def page_of(request: str, person: str, response: Response) -> Page:
    """Its status, its redirect and its content."""
    location = tuple(re.split("[/?&#]", response.headers.get("location", "")))
    choices = frozenset(offers(response.body))
    return Page(request, person, response.status, location, _words(response), choices)


def _words(response: Response) -> tuple[str, ...]:
    if b"\0" in response.body:
        return (digest(response.body),)
    text = response.body.decode(errors="replace")
    text = _AGE.sub("now", text.replace("&nbsp;", " "))
    with contextlib.suppress(ValueError, RecursionError):
        return tuple(_CLOCK.sub("00:00", field) for field in _fields("", json.loads(text)))
    if "html" in response.content_type:
        reader = _Text()
        with contextlib.suppress(AssertionError):  # how the parser refuses an unknown declaration
            reader.feed(text)
            reader.close()
            text = " ".join(reader.pieces)
    return tuple(_CLOCK.sub("00:00", text).split())


def _fields(name: str, value: object) -> Iterator[str]:
    """Each word keeps the name of its field, so that two values cannot change places unnoticed."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _fields(key, inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _fields(name, inner)
    else:
        text = value if isinstance(value, str) else json.dumps(value)
        yield from (f"{name}={word}" for word in text.split() or [""])


class _Text(HTMLParser):
    """Collects the text, and what the controls of forms hold."""

    def __init__(self) -> None:
        super().__init__()
        self.pieces: list[str] = []
        self._hidden_by = ""

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = dict(attrs)
        if self._hidden_by:
            return
        if tag in _UNSEEN:
            self._hidden_by = tag
        elif "checked" in given or "selected" in given:
            self.pieces.append(f"[{given.get('name') or ''}={given.get('value') or ''}]")
        elif tag == "input" and given.get("type") not in ("hidden", "password"):
            self.pieces.append(given.get("value") or "")
        elif tag == "img":
            self.pieces.append(given.get("alt") or "[image]")

    def handle_endtag(self, tag: str) -> None:
        if tag == self._hidden_by:
            self._hidden_by = ""

    def handle_data(self, data: str) -> None:
        if not self._hidden_by:
            self.pieces.append(data)


def embedded_words(response: Response) -> tuple[str, ...]:
    """Those of the JSON in a page's scripts, from which a browser may build all that it shows."""
    scripts = _EMBEDDED.findall(response.body) if "html" in response.content_type else []
    return tuple(word for text in scripts for word in _words(Response(200, text)))
