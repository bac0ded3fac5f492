"""Sums up the change between two snapshots of the stores, in figures that are alike for every visit."""

from __future__ import annotations

import contextlib
import fnmatch
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Literal, NamedTuple

import msgspec

from polyarch.components.call_names import without_values
from polyarch.diagnosis.key_names import key_prefix
from polyarch.diagnosis.rows import EXPIRING, Row

Snapshot = Counter[tuple[str, Row]]
"""The rows, each with the name of its store."""
Measure = Literal["count", "sum", "fall", "label", "set", "edit"]

_LABEL = re.compile(r"[A-Za-z][A-Za-z _-]{0,23}")
_SERIAL = re.compile(r"(?i:(^|[\W_])(ids?|seq|sequence|pk))$|[a-z]I[dD]$")
_BOOKKEEPING = re.compile(r"(?i)attempt|(^|[\W_]|re)(try|tries)|version|duration|elapsed|passw|secret|token")
_TIME = re.compile(r"\d\d:\d\d")
_MONEY = re.compile(r"-?\$?\d[\d,]{0,16}\.\d\d")
_CLOCKS = [(1.5 * 10**power, 2.5 * 10**power) for power in (9, 12)]
"""Timestamps in seconds and milliseconds."""


class Figure(NamedTuple):
    """A number that describes a table, or a family of keys."""

    store: str
    group: str
    measure: Measure
    """``fall`` is apart from ``sum``, or a transfer between two rows would look like no change.
    ``edit`` counts the rows in which only a text or a date was replaced."""
    column: str = ""
    word: str = ""
    """The unit of a count, or the value of a label."""

    @property
    def place(self) -> str:
        """``orders.status``"""
        return f"{self.group}.{self.column}" if self.column else self.group

    def __str__(self) -> str:
        units = {"entry": "entries of", "key": "keys named"}.get(self.word, f"{self.word}s of")
        what = {
            "count": f"{units} {self.place}",
            "label": f"{self.place} = {self.word}",
            "fall": f"{self.place}, where it falls,",
            "edit": f"changes of {self.place}",
            "set": f"values of {self.place}",
        }.get(self.measure, self.place if self.place != "*" else "the value of the key *")
        return f"{what} in {self.store}"

    def told(self, usual: float, observed: float) -> str:
        """A clause about its change: ``credit rises by 10 instead of 5``."""
        place = f"{self.column or 'a key'} in {self.store}" if self.group == "*" else self.place
        size, rises = abs(observed), (observed or usual) > 0
        instead = (
            f" instead of {usual if rises else -usual:g}"
            if usual * observed > 0 and usual != observed
            else ""
        )
        if self.measure in ("sum", "fall"):
            verb = "rise" if rises else "fall"
            return f"{place} {verb}s by {size:g}{instead}" if size else f"{place} does not {verb}"
        if self.measure == "count":
            unit = self.word if size <= 1 else f"{self.word.replace('entry', 'entrie')}s"
            owner, what = (self.store, f"{unit} {self.place}") if self.word == "key" else (place, unit)
            what = f"{size:g} {what}{instead}" if size else f"no {what}"
            return f"{owner} {'gains' if rises else 'loses'} {what}"
        if self.measure == "edit":
            return (
                f"{place} changes" + f" in {size:g} rows{instead}" * (size > 1)
                if size
                else f"{place} does not change"
            )
        state = f'"{self.word}"' if self.word else "set"
        verb = ("becomes" if size else "does not become") if rises else "is no longer" if size else "stays"
        return f"{place} {verb} {state}" + f" {size:g} times{instead}" * (size > 1)

    def matches(self, pattern: str) -> bool:
        """Whether a pattern of ``ignore`` names its store, its table or key, or its column."""
        names = [
            self.group,
            self.place,
            *(f"{self.store}{s}{n}" for s in ".:" for n in (self.group, self.place)),
        ]
        return without_values(pattern) in names or any(
            fnmatch.fnmatchcase(n, pattern) for n in (self.store, *names)
        )


Change = Mapping[Figure, float]


def change_between(before: Snapshot, after: Snapshot) -> dict[Figure, float]:
    """The figures that differ.  Keys that expire are caches, and counters of ids may have gaps."""
    deltas: defaultdict[tuple[Figure, object], list[float]] = defaultdict(list)
    for sign, rows in (-1, before - after), (1, after - before):
        for (store, row), times in rows.items():
            if row.unit == EXPIRING or (row.unit == "key" and _SERIAL.search(row.name)):
                continue
            group, value = without_values(row.name), _decoded(row.value)
            keyed = row.unit in ("row", "document") and isinstance(value, dict) and row.weight == 1
            identity = (
                row.name,
                row.field,
                str(value.get("id", next(iter(value.values()), ""))) if keyed else "",
            )
            column = without_values(row.field) if row.unit == "field" else ""
            if not _BOOKKEEPING.search(column):
                deltas[Figure(store, group, "count", "", row.unit), None].append(sign * times * row.weight)
            for measure, name, word, amount in _measured(column, value, 0):
                if keyed or measure != "edit":
                    deltas[Figure(store, group, measure, name, word), identity].append(sign * times * amount)
    return total(_summed(deltas))


def _summed(deltas: Mapping[tuple[Figure, object], list[float]]) -> Iterator[Change]:
    """``deltas``: by figure and row.  An edit has its text as its word."""
    texts: defaultdict[tuple[Figure, object], set[bool]] = defaultdict(set)
    measured = set()
    for (figure, row), amounts in deltas.items():
        if not (amount := sum(amounts)):
            continue
        if figure.measure == "edit":
            texts[figure._replace(word=""), row].add(amount > 0)
        else:
            measured.add(row)
            falls = figure.measure == "sum" and amount < 0 and amounts[1:]
            yield {figure._replace(measure="fall") if falls else figure: amount}
    yield from ({f: 1} for (f, row), signs in texts.items() if len(signs) == 2 and row not in measured)


def new_expiring(before: Snapshot, after: Snapshot) -> set[str]:
    """The families of the expiring keys that were added, such as ``ticket:* in redis``."""
    added = (one for one in after - before if one[1].unit == EXPIRING)
    return {family_of(*one) for one in added}


def family_of(store: str, key: Row) -> str:
    """Its name without values, and its store."""
    return f"{key_prefix(without_values(key.name))} in {store}"


def total(changes: Iterable[Change]) -> dict[Figure, float]:
    """Their sum, without zeros."""
    found: defaultdict[Figure, float] = defaultdict(float)
    for change in changes:
        for figure, amount in change.items():
            found[figure] += amount
    return {figure: round(amount, 4) for figure, amount in sorted(found.items()) if round(amount, 4)}


def _decoded(value: bytes) -> Any:
    with contextlib.suppress(ValueError, RecursionError):
        return msgspec.json.decode(value)
    with contextlib.suppress(ValueError, TypeError, RecursionError):
        if value[:1] >= b"\x80":
            return msgspec.msgpack.decode(value)
    return value.decode("latin-1") or None


def _measured(column: str, value: Any, depth: int) -> Iterator[tuple[Measure, str, str, float]]:
    if isinstance(value, str) and value.startswith(("{", "[")):
        value = _decoded(value.encode())
    if value is None or depth > 5 or _BOOKKEEPING.search(column):
        return
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _measured(f"{column}.{without_values(str(name))}".lstrip("."), inner, depth + 1)
    elif isinstance(value, list):
        for inner in value:
            yield from _measured(column, inner, depth + 1)
    else:
        yield "set", column, "", 1
        if isinstance(value, bool):
            yield "label", column, str(value).lower(), 1
        elif isinstance(value, str) and _LABEL.fullmatch(value):
            yield "label", column, value, 1
        elif isinstance(value, str) and _MONEY.fullmatch(value):
            yield "sum", column, "", float(re.sub("[$,]", "", value))
        elif isinstance(value, str) and not _TIME.search(value):
            yield "edit", column, value, 1
        elif isinstance(value, int | float) and abs(value) < 1e14 and not _SERIAL.search(column):
            yield "sum", column, "", 0 if any(low < value < high for low, high in _CLOCKS) else value
