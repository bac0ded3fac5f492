"""A completed operation, and the two spellings of its outcome.

An outcome equals both Jepsen's word (``fail``, ``info``) and ours (``failed``, ``unknown``), but it can have
the hash of only one.  So a hook that looks outcomes up in a set or a dict is called again with the other
hashes, to see which words it uses.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Literal

import msgspec

from polyarch.core.errors import MalformedRule
from polyarch.core.records import Record
from polyarch.core.system import Verdict

_lookups = [0]


class _Outcome(enum.StrEnum):
    """An outcome that is stored under Jepsen's word, and also equals the word that tables print."""

    failed = "fail"
    unknown = "info"

    def __eq__(self, other: object) -> bool:
        return other in (self._value_, self._name_) if type(other) is str else self is other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        _lookups[0] += 1
        return str.__hash__(self)

    __repr__ = str.__repr__


_OUTCOMES = {word: outcome for outcome in _Outcome for word in (outcome.value, outcome.name)}


class Done(Record):
    """One operation as its client saw it: a line of the history."""

    client: int
    """Operations with the same number never overlap.  In a run each visit has its own number; in a check it
    is the client's, which makes many visits."""
    name: str
    arguments: tuple[Any, ...]
    intended: float
    """When it was due (open loop) or sent, in seconds since the start of the load."""
    start: float
    """When it was sent, in seconds."""
    end: float
    """When its outcome was known, in seconds."""
    outcome: Literal["ok", "fail", "info"]
    """``fail``: Refused, it did not happen.  ``info``: Timeout, it may have.  They also compare equal to
    ``failed`` and ``unknown``; in a set or a dict, these two match only in ``check`` and ``finally_ask``."""
    value: Any = None
    """The result, as plain values."""
    code: str = ""
    """The failure's code."""
    detail: str = ""
    method: str = ""
    """The name of its method, if ``name`` is the ``kind`` of its ``Operation``."""

    def __post_init__(self) -> None:
        if self.outcome != "ok":
            msgspec.structs.force_setattr(self, "outcome", _OUTCOMES.get(self.outcome, self.outcome))

    @property
    def ok(self) -> bool:
        """Whether the operation succeeded."""
        return self.outcome == "ok"

    @property
    def failed(self) -> bool:
        """Whether the operation was refused, and so had no effect."""
        return self.outcome == "fail"

    @property
    def unknown(self) -> bool:
        """Whether the operation got no answer, and so may or may not have had an effect."""
        return self.outcome == "info"


class _Spelled(str):
    """An outcome with the hash of one of its words, which counts the words that it is found equal to."""

    __slots__ = ("matches", "word")
    word: str
    matches: Counter[str]

    def __eq__(self, other: object) -> bool:
        if (equal := self is other or _OUTCOMES[self.word] == other) and type(other) is str:
            self.matches[other] += 1
        return equal

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self.word)


class Spellings:
    """The histories to call a hook with.  The caller appends its verdicts for each to ``results``."""

    def __init__(self, hook: object, history: Sequence[Done]) -> None:
        self.hook, self.history = hook, history
        self.results: list[list[Verdict]] = []
        self._matches: list[Counter[str]] = []

    def __iter__(self) -> Iterator[Sequence[Done]]:
        before = _lookups[0]
        yield self.history
        if _lookups[0] != before and not self.hook.__module__.startswith("polyarch."):
            for words in ("fail", "info"), ("failed", "info"), ("fail", "unknown"), ("failed", "unknown"):
                yield self._spelled(words)

    def _spelled(self, words: Sequence[str]) -> list[Done]:
        self._matches.append(matches := Counter[str]())
        outcomes = {"ok": "ok"}
        for word in words:
            outcome = outcomes[_OUTCOMES[word].value] = _Spelled(_OUTCOMES[word].value)
            outcome.word, outcome.matches = word, matches
        history = [msgspec.structs.replace(done) for done in self.history]
        for done in history:
            msgspec.structs.force_setattr(done, "outcome", outcomes[done.outcome])
        return history

    def verdicts(self) -> list[Verdict]:
        """The verdicts under the spelling that the hook uses."""
        first, *again = self.results
        gains = [matches["failed"] + matches["unknown"] for matches in self._matches]
        if not again or not (best := gains.index(max(gains))):
            return first
        loses = any(self._matches[best][word] < self._matches[0][word] for word in ("fail", "info"))
        if loses and [one.holds for one in again[best]] != [one.holds for one in first]:
            raise MalformedRule(
                f"{getattr(self.hook, '__qualname__', 'a rule')} mixes two spellings of an outcome and uses "
                "a set or a dict; write done.ok, done.failed and done.unknown instead"
            )
        return again[best]
