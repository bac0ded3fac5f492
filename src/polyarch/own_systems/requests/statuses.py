"""Tells failures from right answers by the statuses that each kind of request usually gets."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from urllib.parse import urlsplit

from polyarch.core.printable import printable
from polyarch.core.redaction import redacted_data

CONNECTIONS = 1024
"""The most connections to one port.  Further requests wait in the client."""
_QUOTED = 200
_SEARCHED = 600
"""Characters of an answer.  A secret that was cut short would not be recognised."""
PATIENCE = 10.0
"""The users' timeout in seconds."""
EVENTS = "text/event-stream"
"""The type of an answer that is one message of a stream."""
NOT_HTTP, TCP_HINT = "not-http", "the server does not speak HTTP; send it a line with --ask 'tcp: …'"
RATE_LIMITED, EXPIRED = "http-429", "login-expired"
NO_VERDICT = {
    RATE_LIMITED: "a rate limit refused requests (429)",
    EXPIRED: "a login had expired and could not be renewed",
}
"""The codes of failures that are neither successes nor the doing of a fault, with their words."""
ENOUGH = 10
"""Number of answers from which a kind's usual statuses are known, unless an experiment decides."""
_OF_THE_VALUES = (404, 409, 410)
"""Statuses that random values in a request can cause."""
_MOST_TARGETS = 100_000
_CHANCE = 1e-4
"""The probability below which a series of refusals is not put down to their usual share."""

LearnedStatuses = dict[str, list[tuple[int, str]]]
"""By kind of request: the status of each answer, and the place to which it redirected."""


class Statuses:
    """A request that usually succeeds has failed if it is refused, or redirected to a new place."""

    def __init__(self, learning: bool | None = None) -> None:
        self.learning = learning
        """None: each kind's first answers are the usual ones."""
        self._usual: defaultdict[str, Counter[tuple[int, str]]] = defaultdict(Counter)
        self._found: set[str] = set()
        """The targets of successful GETs."""
        self._refusals = Counter[str]()
        """By kind: how many have come in a row."""
        self._adopted: set[str] = set()
        """The kinds whose usual statuses are those of another copy of the system."""

    def learned(self) -> LearnedStatuses:
        """The usual statuses, for another copy to ``adopt``."""
        return {kind: list(usual.elements()) for kind, usual in self._usual.items() if usual}

    def adopt(self, learned: LearnedStatuses) -> None:
        """Learn nothing more about these kinds."""
        self._usual.update({kind: Counter(answers) for kind, answers in learned.items()})
        self._adopted.update(learned)

    def is_unusual(
        self, kind: str, status: int, place: str = "", got: str = "", varies: bool = False
    ) -> bool:
        """``place``: where it is redirected.  ``got``: its target, if it is a GET.  ``varies``: whether it
        has random values."""
        usual = self._usual[kind]
        if status < 300 and got and varies and len(self._found) < _MOST_TARGETS:
            self._found.add(got)
        learns = self.learning or (self.learning is None and usual.total() < ENOUGH)
        if learns and kind not in self._adopted:
            usual[status, place] += 1
            return False
        self._refusals[kind] = self._refusals[kind] + 1 if status >= 400 else 0
        if status == 200 and not got and not varies and usual and all(place for _, place in usual):
            return True  # a form that is shown again has not been accepted
        if status < 300 or status == 304 or not any(known < 400 for known, _ in usual):
            return False
        if varies and status in _OF_THE_VALUES:
            return got in self._found and all(known != status for known, _ in usual)
        share = (1 + sum(n for (known, _), n in usual.items() if known >= 400)) / (2 + usual.total())
        if not varies and share ** self._refusals[kind] < _CHANCE:
            return True
        return (status, place) not in usual and sum(known == status for known, _ in usual) < 2


def place_of(location: str) -> str:
    """The path of a redirection, without the values that differ between requests."""
    try:
        path = urlsplit(location).path
    except ValueError:
        path = location
    return re.sub(r"(?<=/)[^/]*\d[^/]*", "N", path) or "/" * bool(location)


def words_of(body: str) -> str:
    """The beginning of an answer's text, on one line and without secrets."""
    return redacted_data(unmasked_words_of(body, _SEARCHED))[:_QUOTED]


def unmasked_words_of(body: str, length: int = _QUOTED) -> str:
    """The beginning of an answer's text, for a judgement, which must not depend on anybody's password."""
    text = re.sub(r"<[^>]*>", " ", re.sub(r"(?is)<(style|script)\b.*?(</\1>|$)", " ", body))
    return " ".join(printable(text).split())[:length]
