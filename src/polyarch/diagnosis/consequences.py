"""Consequences of a failure although requests succeed: changed answers, and work that is lost, done twice, or
done although an error was reported to the user.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.core.job import Done
from polyarch.own_systems.workload.job import KEPT, names_of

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
        if done.outcome == "ok" and done.arguments[0] == "GET":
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
    """Requests with a unique name (``{unique}``), and what the system's audit reports about them."""

    def __init__(self) -> None:
        self._seen: set[tuple[str, str]] = set()

    def judge(self, history: Sequence[Done], audit: str) -> dict[str, int]:
        """The numbers of requests that are ``lost`` although they were confirmed, done ``twice``, or
        ``unreported``: done although the user got an error or no answer.  Each request counts only once."""
        found: Counter[str] = Counter()
        for done in history:
            for name in names_of(done):
                there, confirmed = audit.count(name), done.outcome == "ok"
                for what, true in (
                    ("lost", confirmed and done.value["status"] < 300 and not there),
                    ("twice", there > 1),
                    ("unreported", not confirmed and there > 0),
                ):
                    if true and (name, what) not in self._seen:
                        self._seen.add((name, what))
                        found[what] += 1
        return dict(found)
