"""Consequences of a failure although requests succeed: changed answers, and work that is lost, done twice, or
done although an error was reported to the user.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.core.outcomes import Done
from polyarch.own_systems.requests.job import Audit, is_confirmed, write_of
from polyarch.own_systems.requests.user import KEPT

Fields = dict[str, Any]


class Answers:
    """The answer of each kind of GET during normal operation.  Fields that change on their own are not
    compared."""

    def __init__(self) -> None:
        self._known: dict[tuple[str, str], Fields] = {}
        """The fields by kind and target."""
        self._changing: defaultdict[str, set[str]] = defaultdict(set)

    def learn(self, history: Sequence[Done]) -> None:
        """Learn the usual answers, and which of their fields change without any failure."""
        for key, fields in _got(history):
            self._changing[key[0]].update(map(_place, _differing(self._known.get(key, fields), fields)))
            self._known[key] = fields

    def changed(self, history: Sequence[Done]) -> dict[str, int]:
        """The number of unusual answers for each kind of GET."""
        times: Counter[str] = Counter()
        for key, fields in _got(history):
            usual = self._known.get(key)
            if usual is None:  # this may be its answer during a failure only
                continue
            if usual["status"] == 404 and fields["status"] < 300:
                self._known[key] = fields  # it was created meanwhile
            elif self._is_another(key[0], usual, fields):
                times[key[0]] += 1
        return dict(sorted(times.items()))

    def lasting(self, history: Sequence[Done]) -> list[str]:
        """The kinds whose answers are still different after recovery.  They become the usual answers, so that
        the next failure is not blamed for them."""
        kinds = list(self.changed(history))
        self._known = {key: fields for key, fields in self._known.items() if key[0] not in kinds}
        self.learn([done for done in history if done.name in kinds])
        return kinds

    def _is_another(self, kind: str, usual: Fields, fields: Fields) -> bool:
        return any(_place(name) not in self._changing[kind] for name in _differing(usual, fields))


def _got(history: Sequence[Done]) -> Iterator[tuple[tuple[str, str], Fields]]:
    for done in history:
        if done.outcome == "ok" and done.arguments[0] == "GET" and "{" not in done.arguments[1]:
            answer = done.value
            fields = {"status": answer["status"]}
            try:
                _flatten(json.loads(answer["body"]), "", fields)
            except ValueError:  # not JSON, or truncated
                fields["body"] = answer["digest"] if len(answer["body"]) >= KEPT else answer["body"]
            yield (done.name, done.arguments[1]), fields


def _flatten(value: Any, place: str, fields: Fields) -> None:
    inner = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for name, one in inner:
        _flatten(one, f"{place}/{name}", fields)
    if not inner:
        fields[place or "/"] = value


def _differing(one: Fields, other: Fields) -> list[str]:
    return [name for name in {**one, **other} if name not in one or one[name] != other.get(name, _ABSENT)]


_ABSENT = object()


def _place(name: str) -> str:
    """Elements of a list are treated alike."""
    return "/".join("*" if part.isdigit() else part for part in name.split("/"))


class Work:
    """The writes that can be looked for, and the failure after which each was lost or repeated."""

    def __init__(self) -> None:
        self._blamed: dict[tuple[str, str], int] = {}
        """By write and what is wrong with it: the number of the failure."""

    def judge(self, history: Sequence[Done], audit: str) -> dict[str, int]:
        """Like ``totals``, for what an audit's answer shows to be newly wrong."""
        listed, failure = Audit(listing=audit), len(self._blamed)
        self.blame(history, listed, failure)
        return dict(Counter(what for (_, what), at in self._blamed.items() if at == failure))

    def missing(self, history: Sequence[Done], audit: Audit) -> int:
        """The number of confirmed writes that are not there, apart from those that were missed before."""
        return sum(key[1] == "lost" and key not in self._blamed for key in _wrong(history, audit))

    def blame(self, history: Sequence[Done], audit: Audit, failure: int, *, lost: bool = True) -> None:
        """Attribute what is newly wrong to a failure; what is missing only with ``lost``."""
        for key in _wrong(history, audit):
            if lost or key[1] != "lost":
                self._blamed.setdefault(key, failure)

    def totals(self, history: Sequence[Done], audit: Audit) -> dict[int, Counter[str]]:
        """By failure, the numbers of requests that are ``lost`` although they were confirmed, done ``twice``,
        or ``unreported``: done although the user got an error.  Work that has appeared late is not lost."""
        late = {write_of(done) for done in history if audit.times(done)}
        found: dict[int, Counter[str]] = defaultdict(Counter)
        for (write, what), failure in self._blamed.items():
            if what != "lost" or write not in late:
                found[failure][what] += 1
        return found


def _wrong(history: Sequence[Done], audit: Audit) -> Iterator[tuple[str, str]]:
    for done in history:
        if (times := audit.times(done)) is not None:
            if not times and is_confirmed(done):
                yield write_of(done), "lost"
            if times > 1:
                yield write_of(done), "twice"
            if times and done.outcome != "ok":
                yield write_of(done), "unreported"
