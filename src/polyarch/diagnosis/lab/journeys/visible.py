"""What a person sees of an answer."""

from __future__ import annotations

import contextlib
import functools
import json
import re
import sys
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from polyarch.core import Response
from polyarch.diagnosis.lab.runner.wire_log import digest
from polyarch.diagnosis.oracle.checkers.sequences import offers, offers_in
from polyarch.diagnosis.oracle.observation import Page
from polyarch.own_systems.workload.markup import Tag, tags_of

_CLOCK = re.compile(r"(?<!\d)\d{1,2}:\d\d(?::\d\d(?:\.\d+)?)?(?!\d)|\b\d+(?:\.\d+)?[mµ]s\b")
"""Two undisturbed runs mostly fall into one minute, so they cannot show that a time of day varies.  They may
also take the same number of milliseconds."""
_AGE = re.compile(
    r"(?i)\b(?:(?:(?:about|less than)\s+)?(?:\d+|an?|a few)\s+(?:sec|second|min|minute)s?\s+ago|just now)\b"
)
"""An experiment may take longer to reach a page than the undisturbed runs, in which this was "now"."""
_END_OF_AN_AGE = re.compile(r"ago(?<=\sago)|just now")
"""It is much quicker to look for."""
_UNSEEN = ("script", "style", "template")
_REMEMBERED = 32
"""Answers.  Each run of a journey gets mostly the same ones, which then share their words."""


class _Content(NamedTuple):
    words: tuple[str, ...]
    offers: frozenset[str] = frozenset()
    embedded: tuple[str, ...] = ()


def page_of(request: str, person: str, response: Response) -> Page:
    """Its status, its redirect and its content."""
    location = tuple(re.split("[/?&#]", response.headers.get("location", "")))
    content = _content(response.body, "html" in response.content_type)
    return Page(request, person, response.status, location, content.words, content.offers)


def embedded_words(response: Response) -> tuple[str, ...]:
    """The words of the JSON in a page's scripts, from which a browser may build all that it shows."""
    return _content(response.body, "html" in response.content_type).embedded


@functools.lru_cache(_REMEMBERED)
def shared(body: bytes) -> bytes:
    """An equal body that was received lately, or else this one, so that it is in memory only once."""
    return body


@functools.lru_cache(_REMEMBERED)
def _content(body: bytes, is_html: bool) -> _Content:
    if b"\0" in body:
        return _Content((digest(body),))
    text = body.decode(errors="replace")
    with contextlib.suppress(ValueError, RecursionError):
        return _Content(_without_clocks(list(_fields("", json.loads(text)))), frozenset(offers(body)))
    if not is_html:
        return _Content(_words(text), frozenset(offers(body)))
    tags, embedded = tags_of(body), list[str]()
    for tag in tags:
        if tag.name == "script" and "application/json" in tag.get("type").lower():
            embedded += _content(tag.text.encode(), False).words
    return _Content(_words(" ".join(_shown(tags))), frozenset(offers_in(tags)), tuple(embedded))


@functools.lru_cache(_REMEMBERED)  # pages that differ only in a hidden token
def _words(text: str) -> tuple[str, ...]:
    return _without_clocks(_without_ages(text).split())


def _without_ages(text: str) -> str:
    text = text.replace("&nbsp;", " ")
    return _AGE.sub("now", text) if _END_OF_AN_AGE.search(text.lower()) else text


def _without_clocks(words: list[str]) -> tuple[str, ...]:
    """Equal words become one object, because every page of every run is kept."""
    shared = {word: sys.intern(_CLOCK.sub("00:00", word)) for word in set(words)}
    return tuple(map(shared.__getitem__, words))


def _fields(name: str, value: object) -> Iterator[str]:
    """Each word keeps the name of its field, so that two values cannot change places unnoticed."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _fields(key, inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _fields(name, inner)
    else:
        text = _without_ages(value) if isinstance(value, str) else json.dumps(value)
        yield from (f"{name}={word}" for word in text.split() or [""])


def _shown(tags: Iterable[Tag]) -> Iterator[str]:
    """The text, and what the controls of forms hold."""
    hidden_until = ""
    for tag in tags:
        if hidden_until and tag.name != hidden_until:
            continue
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
