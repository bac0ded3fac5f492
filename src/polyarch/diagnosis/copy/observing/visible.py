"""What a person sees of an answer."""

from __future__ import annotations

import array
import contextlib
import enum
import functools
import itertools
import json
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core import Response
from polyarch.diagnosis.copy.observing.wire_log import digest
from polyarch.diagnosis.oracle.checkers.sequences import offers, offers_in
from polyarch.diagnosis.oracle.observation import Page
from polyarch.own_systems.requests.markup import Tag, tags_of

_DURATION = re.compile(r"\b\d+(?:\.\d+)?[mµ]s\b")
"""Two undisturbed runs may take the same number of milliseconds, and so hide that it varies."""
_AGE = re.compile(
    r"(?i)\b(?:(?:(?:about|less than)\s+)?(?:\d+|an?|a few)\s+(?:sec|second|min|minute)s?\s+ago|just now)\b"
)
"""An experiment may take longer to reach a page than the undisturbed runs, in which this was "now"."""
_END_OF_AN_AGE = re.compile(r"ago(?<=\sago)|just now")
"""It is much quicker to look for."""
_UNSEEN = ("script", "style", "template")
_REMEMBERED = 32
"""Answers.  Each run of a journey gets mostly the same ones, which then share their words."""


class _Text(NamedTuple):
    """See ``Page``."""

    words: tuple[str, ...] = ()
    elements: bytes = b""


class _Content(NamedTuple):
    text: _Text
    offers: frozenset[str] = frozenset()
    embedded: tuple[_Text, ...] = ()


class _Mark(enum.Enum):
    """The bounds of an element, among the pieces of a text."""

    BEGIN = enum.auto()
    END = enum.auto()


def page_of(request: str, person: str, response: Response, age: float = 0.0) -> Page:
    """The status, the redirect and the content of an answer.  ``age``: see ``Page``."""
    location = tuple(re.split("[/?&#]", response.headers.get("location", "")))
    (words, elements), offered, _ = _content(response.body, "html" in response.content_type)
    return Page(request, person, response.status, location, words, offered, elements=elements, age=age)


def with_embedded_json(page: Page, response: Response) -> Page:
    """The page with the JSON in its scripts, from which a browser may build all that it shows."""
    for words, elements in _content(response.body, "html" in response.content_type).embedded:
        bounds = array.array("I", (len(page.words) + at for at in array.array("I", elements)))
        page = replace(page, words=page.words + words, elements=page.elements + bounds.tobytes())
    return page


@functools.lru_cache(_REMEMBERED)
def shared(body: bytes) -> bytes:
    """An equal body that was received lately, or else this one, so that it is in memory only once."""
    return body


@functools.lru_cache(_REMEMBERED)
def _content(body: bytes, is_html: bool) -> _Content:
    if b"\0" in body:
        return _Content(_Text((digest(body),)))
    text = body.decode(errors="replace")
    with contextlib.suppress(ValueError, RecursionError):
        return _Content(_text(tuple(_fields("", json.loads(text)))), frozenset(offers(body)))
    if not is_html:
        return _Content(_text(tuple(_lines(text))), frozenset(offers(body)))
    tags = tags_of(body)
    scripts = (tag for tag in tags if tag.name == "script" and "application/json" in tag.get("type").lower())
    embedded = tuple(_content(script.text.encode(), False).text for script in scripts)
    return _Content(_text(tuple(_shown(tags))), frozenset(offers_in(tags)), embedded)


@functools.lru_cache(_REMEMBERED)  # pages that differ only in a hidden token
def _text(pieces: Sequence[str | _Mark]) -> _Text:
    words, begins = list[str](), list[int]()
    bounds: dict[tuple[int, int], None] = {}
    for piece in pieces:
        if isinstance(piece, str):
            words += _without_ages(piece).split()
        elif piece is _Mark.BEGIN:
            begins.append(len(words))
        elif begins and len(words) - (begin := begins.pop()) > 1:
            bounds[begin, len(words)] = None
    return _Text(_without_durations(words), array.array("I", itertools.chain(*bounds)).tobytes())


def _without_ages(text: str) -> str:
    text = text.replace("&nbsp;", " ")
    return _AGE.sub("now", text) if _END_OF_AN_AGE.search(text.lower()) else text


def _without_durations(words: list[str]) -> tuple[str, ...]:
    """Equal words become one object, because every page of every run is kept."""
    shared = {word: sys.intern(_DURATION.sub("0ms", word)) for word in set(words)}
    return tuple(map(shared.__getitem__, words))


def _fields(name: str, value: object) -> Iterator[str | _Mark]:
    """Each word keeps the name of its field, so that two values cannot change places unnoticed."""
    if isinstance(value, dict):
        yield _Mark.BEGIN
        if name:
            yield f"{name}="
        for key, inner in value.items():
            yield from _fields("_".join(key.split()), inner)
        yield _Mark.END
    elif isinstance(value, list):
        yield _Mark.BEGIN
        for inner in value:
            yield from _fields(name, inner)
        yield _Mark.END
    else:
        text = _without_ages(value) if isinstance(value, str) else json.dumps(value)
        yield from (f"{name}={word}" for word in text.split() or [""])


def _lines(text: str) -> Iterator[str | _Mark]:
    for line in text.splitlines():
        yield from (_Mark.BEGIN, line, _Mark.END)


def _shown(tags: Iterable[Tag]) -> Iterator[str | _Mark]:
    """The text, and what the controls of forms hold."""
    hidden_until = ""
    for tag in tags:
        if hidden_until and tag.name != hidden_until:
            continue
        yield _Mark.END if tag.name.startswith("/") else _Mark.BEGIN
        hidden_until = f"/{tag.name}" if tag.name in _UNSEEN else ""
        if hidden_until:
            continue
        if "checked" in tag.attributes or "selected" in tag.attributes:
            yield f"[{tag.get('name')}={tag.get('value')}]"
        elif tag.name == "input" and tag.get("type") not in ("hidden", "password"):
            yield tag.get("value")
        elif tag.name == "img":
            yield tag.get("alt") or "[image]"
        yield tag.text
