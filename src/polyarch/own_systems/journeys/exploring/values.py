"""Ordinary values for fields: invented ones, and names that the stores already hold."""

from __future__ import annotations

import contextlib
import itertools
import json
import re
from collections.abc import Iterable
from typing import Any, NamedTuple

from polyarch.core import Random
from polyarch.core.random_text import random_parts
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.exploring import hints

PASSWORD = "Made-up-Pass-7!x"
"""The password of the accounts that the explorer creates.  It is no secret, so a journey may hold it."""
INVENTED = re.compile(r"heron[a-z]{4}", re.IGNORECASE)
"""Matches every invented word."""
_PAST = ["2025-06-15", "2025-06-15 12:00", "06/15/2025"]
_FUTURE = ["2035-06-15", "2035-06-15 12:00", "06/15/2035"]
_NUMBERS = ["2", "1", "10"]
_BY_TYPE = {
    "datetime-local": ["2035-06-15T12:00", "2025-06-15T12:00"],
    "time": ["12:00"],
    "color": ["#336699"],
    "number": _NUMBERS,
    "range": _NUMBERS,
}
_BY_NAME = {
    r"deadline|due|expir|until|end.?date": _FUTURE,
    r"(?<!up)date|_at\b|birth": [_PAST[0], _FUTURE[0], *_PAST[1:]],
    r"colou?r": ["#336699"],
    r"phone|\btel\b": ["+442079460000"],  # reserved for fiction
    r"post.?code|zip": ["10001", "N1 9GU", "10115"],
    r"time": ["12:00", "2"],
    r"amount|price|quantity|number|count\b|weight|size|limit|order|port\b|days": _NUMBERS,
}
_NAMING = re.compile(r"(^|_)(id|name|username|login|slug|code|key|sku|email|title)$")
"""Columns by which a request may refer to a row."""
_MOST_ROWS = 2000
"""Changed rows of one request from which names are learned."""


class Account(NamedTuple):
    """What a person types to sign up or to log in."""

    name: str
    email: str
    password: str
    page: str = ""
    """The page with the login, if the settings name it."""


class Values:
    """The values of one exploration.  The seed decides the invented words."""

    def __init__(self, seed: int) -> None:
        syllables = [consonant + vowel for consonant in "bdfklmnprst" for vowel in "aeiou"]
        endings = [first + second for first in syllables for second in syllables]
        Random(seed).fork("exploring").shuffle(endings)
        self._endings = itertools.cycle(endings)
        self._stored: dict[tuple[str, str], str] = {}
        """By table and column, the value in the latest new row."""

    def word(self) -> str:
        """A word that has not been used yet."""
        return f"heron{next(self._endings)}"

    def account(self) -> Account:
        """A new account."""
        name = self.word()
        return Account(name, f"{name}@example.com", PASSWORD)

    def learn(self, changes: Iterable[Change]) -> None:
        """Remember the names in new rows."""
        for change in itertools.islice(changes, _MOST_ROWS):
            if change.before is not None:
                continue
            for column, value in columns_of(change.after).items():
                if _NAMING.search(column) and type(value) in (str, int) and _can_be_typed(str(value)):
                    self._stored[change.table, column] = str(value)

    def stored(self, field: str) -> list[str]:
        """The stored values that a field of this name may refer to, the likeliest first."""
        wanted = hints.stems_of(field)
        wants_an_id = bool(re.search(r"(_id|Id|^id|pk)s?$", field))
        scores: dict[str, int] = {}
        for (table, column), value in self._stored.items():
            score = 2 * len(wanted & hints.stems_of(table)) + len(wanted & hints.stems_of(column))
            if score and wants_an_id == column.endswith("id"):
                scores[value] = max(score, scores.get(value, 0))
        return sorted(scores, key=lambda value: -scores[value])[:2]

    def candidates(self, name: str, label: str = "", kind: str = "text", said: str = "") -> list[str]:
        """Values for a field, the likeliest first.  ``kind``: its type in HTML.  ``said``: the latest
        complaint, which may name a missing thing.  Hosts are under ``.invalid``, which never resolves."""
        word, hint = self.word(), f"{name} {label} {kind}".lower()
        if kind == "email" or ("mail" in hint and not hints.HOST.search(hint)):
            return [f"{word}@example.com", *self.stored("email"), f"{word}@mail.invalid"]
        if hints.URL.search(hint):
            return [f"http://{word}.invalid/", f"{word}.invalid"]
        if hints.HOST.search(hint):
            return [f"{word}.invalid", f"http://{word}.invalid/"]
        by_name = (values for pattern, values in _BY_NAME.items() if re.search(pattern, hint))
        likely = _BY_TYPE.get(kind) or next(by_name, [])
        names = self.stored(f"{said} name" if hints.MISSING.search(said) else name)
        return [*likely, word, *names, "2", _PAST[0]]


def is_invented(value: str) -> bool:
    """Whether a value is the explorer's own, and therefore no secret."""
    return value in (PASSWORD, "on", *_NUMBERS) or bool(INVENTED.fullmatch(value))


def columns_of(row: str | None) -> dict[str, Any]:
    """The fields of a changed row or document; none for a file or a plain key."""
    with contextlib.suppress(ValueError, RecursionError):
        if isinstance(fields := json.loads(row or "{}"), dict):
            return fields
    return {}


def _can_be_typed(value: str) -> bool:
    """A random value would be another in each replay, and no answer may show it."""
    return 0 < len(value) <= 60 and not random_parts(value)
