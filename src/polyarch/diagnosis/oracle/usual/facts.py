"""Turns changed rows into facts that two visits can have in common."""

from __future__ import annotations

import contextlib
import datetime
import fnmatch
import functools
import itertools
import json
import math
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from typing import Any, Literal, NamedTuple

from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.usual.recent import Recent
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.runtimes.links.protocols.names import without_values

MARK, TIME, KEY = "{unique}", "a time", "(key)"
UNIQUE = re.compile(r"(?<!\d)[1-9]\d{15}(?!\d)")
"""The form of ``{unique}``."""
_DATE = re.compile(r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::[\d.]+)?(?:Z|[+-][\d:]{2,5})?)?")
_CLOCK = re.compile(
    rf"{_DATE.pattern}|\d\d:\d\d(?::[\d.]+)?|(?<!\d)(?:1[5-9]|2[0-4])\d{{8}}(?:\d{{3}})?(?!\d)"
)
_NUMBER = re.compile(r"-?\$?\d[\d,]{0,12}(\.\d+)?")
_HOUR, _DEEPEST = 3600.0, 6
_NO_TIME = 1e9
"""A smaller number is neither a time since 1970 nor a value of ``{unique}``."""
_TINY, _ULPS = 1e-3, 4
"""A smaller step would lose its digits at six decimal places.  Adding an amount and taking it back may leave
a float off by so many units in its last place."""
_ROUND = 300
"""A time that moves by a multiple of so many seconds was computed, and not read from a clock."""

Value = str | float | None
Cells = frozenset[tuple[str, Value]]


class Place(NamedTuple):
    """A table, or a family of keys or files."""

    store: str
    table: str

    def __str__(self) -> str:
        return f"{self.table} in {self.store}"

    def is_reached_by(self, call: Call) -> bool:
        """Whether a call goes to its store.  The tables of SQLite belong to the services that share them."""
        return call.callee == self.store or (call.callee == SQLITE and call.caller in self.store.split("+"))

    def is_named_by(self, call: Call) -> bool:
        """Whether a call says that it reads or writes here."""
        name, table = call.name.lower(), without_values(self.table).lower()
        return self.is_reached_by(call) and (name == table or name.endswith((f" {table}", f".{table}")))

    def matches(self, pattern: str, column: str = "") -> bool:
        """Whether an entry of ``ignore`` names its store, itself, or this column of it."""
        inner = itertools.accumulate([self.table, *filter(None, column.split("."))], "{}.{}".format)
        stores = self.store.split("+")
        prefixes = "", *(store + sign for store in stores for sign in ".:")
        names = [prefix + name for name in inner for prefix in prefixes]
        is_member = "*" in self.table and without_values(pattern) in names
        return is_member or any(fnmatch.fnmatchcase(name, pattern) for name in (*stores, *names))


class Kind(NamedTuple):
    """What facts must have in common to be compared."""

    place: Place
    verb: Literal["insert", "delete", "rise", "fall", "set"]
    column: str = ""
    unit: str = ""


class Fact(NamedTuple):
    """A row that came or went, or one changed cell."""

    kind: Kind
    cells: Cells
    """The row's values; for a changed cell, the row's key and any new text."""
    amount: float = 1.0
    """By how much a number has changed."""
    expires: bool = False
    is_id: bool = False
    """Whether the new number is the key of a new row."""

    @property
    def is_marked(self) -> bool:
        """Whether it has the visit's own value."""
        return any(MARK in value for _, value in self.cells if isinstance(value, str))


_FACTS, _CLOCKS = Recent[list[Fact]](), Recent[set[Kind]]()
# The rows of a table share these objects, which saves memory and makes comparisons quick.
_place, _kind = functools.lru_cache(4096)(Place), functools.lru_cache(4096)(Kind)


def place_of(change: Change) -> Place:
    """Ids in the names of keys and files are masked."""
    if change.unit in ("row", "document", "call", "message"):
        return _place(change.store, change.table)
    if change.unit not in ("file", "line"):
        return Place(change.store, without_values(change.table))
    *folders, name = (
        "*" if re.fullmatch("[0-9a-f]{1,2}", p) else without_values(p) for p in change.table.split("/")
    )
    if change.unit == "file" and None in (change.before, change.after):  # new names are often random
        name = "*" + "".join(re.findall(r"\.[a-z]{1,5}$", name))
    return Place(change.store, "/".join([*folders, name]))


def facts_of(changes: Iterable[Change], marks: Sequence[str], ignored: Sequence[str]) -> list[Fact]:
    """The facts that the user has not ignored.  A time that follows the clock is none."""
    key = tuple(changes), tuple(marks), tuple(ignored)
    return [*_FACTS.get(key, len(key[0]), lambda: _facts_of(*key))]


def _facts_of(changes: Sequence[Change], marks: Sequence[str], ignored: Sequence[str]) -> list[Fact]:
    rows, found = net(changes), []
    ids = {
        (row.store, word)
        for row in rows
        if row.before is None
        for word in (re.findall(r"\d+", row.table) if row.unit == "key" else [row.key])
    }
    of_tables, of_others = _Reader(marks, is_table=True), _Reader(marks, is_table=False)
    by_value = [entry for entry in ignored if "=" in entry]

    @functools.cache
    def is_ignored(place: Place, column: str) -> bool:
        return any(place.matches(entry, column) for entry in ignored)

    for row in rows:
        place, reader = place_of(row), of_tables if row.unit == "row" else of_others
        own = [*reader.facts(row, place, ids)]
        if not ignored:
            found += own
        elif not any(is_row_ignored(fact, entry) for fact in own for entry in by_value):
            for fact in own:
                if not is_ignored(place, fact.kind.column):
                    kept = (cell for cell in fact.cells if not is_ignored(place, cell[0]))
                    found.append(fact._replace(cells=frozenset(kept)))
    return found


def clocks_of(changes: Iterable[Change], ignored: Sequence[str]) -> set[Kind]:
    """The columns whose times have followed the clock.  Such a time may be an expiry."""
    key = tuple(changes), tuple(ignored)
    return {*_CLOCKS.get(key, len(key[0]), lambda: _clocks_of(*key))}


def _clocks_of(changes: Sequence[Change], ignored: Sequence[str]) -> set[Kind]:
    found = set()
    of_tables, of_others = _Reader((), is_table=True), _Reader((), is_table=False)
    for row in net(changes):
        if row.before is not None and row.after is not None:
            place, reader = place_of(row), of_tables if row.unit == "row" else of_others
            for column, old, new in reader.pairs("", json.loads(row.before), json.loads(row.after), 0):
                if (
                    old != new
                    and reader.step(old, new) == 0
                    and not any(place.matches(e, column) for e in ignored)
                ):
                    found.add(Kind(place, "set", column, row.unit))
    return found


def is_row_ignored(fact: Fact, entry: str) -> bool:
    """Whether an entry such as ``orders.status=cancelled`` names a value of this row."""
    name, _, wanted = map(str.strip, entry.partition("="))
    return bool(wanted) and any(
        value == _number_or(wanted) and fact.kind.place.matches(name, column) for column, value in fact.cells
    )


class _Reader:
    """Reads the values of a row, also inside JSON."""

    def __init__(self, marks: Sequence[str], *, is_table: bool) -> None:
        self.marks, self.is_table = marks, is_table
        self._texts: dict[str, Value] = {}

    def facts(self, row: Change, place: Place, ids: set[tuple[str, str]]) -> Iterator[Fact]:
        name = row.key if place.table == row.table else f"{row.table} {row.key}".strip()
        old = _JSON.decode(row.before) if row.before else None
        new = _JSON.decode(row.after) if row.after else None
        if row.unit == "line":
            new = re.sub(r"[\w.-]*\d[\w.-]*", "*", str(self.plain(new)))
        if row.before is None or row.after is None:
            kind = _kind(place, "insert" if row.before is None else "delete", "", row.unit)
            cells = self.cells(new if row.before is None else old)
            if row.unit in ("key", "file"):
                cells.add((KEY, self.plain(name)))
            yield Fact(kind, frozenset(cells), 1.0, row.expires)
            return
        key = KEY, self.plain(name)
        for column, before, after in self.pairs("", old, new, 0):
            step, value = self.step(before, after), self.plain(after)
            if step:
                kind = _kind(place, "rise" if step > 0 else "fall", column, row.unit)
                is_id = (row.store, str(after)) in ids and not hints.COUNT.search(column)
                yield Fact(kind, frozenset([key]), abs(step), row.expires, is_id)
            elif step is None and self.plain(before) != value:
                yield Fact(
                    Kind(place, "set", column, row.unit), frozenset([key, (column, value)]), 1.0, row.expires
                )

    def cells(self, row: Any) -> set[tuple[str, Value]]:
        """All values of a row."""
        if not self.is_table or not isinstance(row, dict):
            return {(column, self.plain(value)) for column, _, value in self.pairs("", None, row, 0)}
        found: set[tuple[str, Value]] = set()
        for name, value in row.items():
            if isinstance(inner := _parsed(value), (dict, list)):
                found |= {(column, self.plain(leaf)) for column, _, leaf in self.pairs(name, None, inner, 1)}
            else:
                found.add((name, self.plain(value)))
        return found

    def pairs(self, column: str, old: Any, new: Any, depth: int) -> Iterator[tuple[str, Any, Any]]:
        """The old and the new value of each cell."""
        old, new = _parsed(old), _parsed(new)
        if old == new and old is not None:
            return
        kinds = {type(old), type(new)} - {type(None)}
        if kinds == {dict} and depth < _DEEPEST:
            old, new = old or {}, new or {}
            for name in {**old, **new}:
                family = name if self.is_table and not depth else without_values(name)
                yield from self.pairs(
                    f"{column}.{family}".lstrip("."), old.get(name), new.get(name), depth + 1
                )
        elif kinds == {list} and depth < _DEEPEST:
            yield f"{column}.length".lstrip("."), len(old or ()), len(new or ())
            had, has = (Counter(map(json.dumps, one or ())) for one in (old, new))
            for a, b in itertools.zip_longest(
                (had - has).elements(), (has - had).elements(), fillvalue="null"
            ):
                yield from self.pairs(column, json.loads(a), json.loads(b), depth + 1)
        else:
            yield column, old, new

    def plain(self, value: Any) -> Value:
        """A value without what is new in each visit."""
        if value is None:
            return None
        if type(value) in (int, float) and abs(value) < _NO_TIME:
            return float(value)
        text = value if isinstance(value, str) else json.dumps(value)
        if text not in self._texts:
            self._texts[text] = self._plain_text(text)
        return self._texts[text]

    def _plain_text(self, value: str) -> Value:
        text = value
        for mark in self.marks:
            text = text.replace(mark, MARK)
        if MARK not in text and _seconds(value) is not None:
            return TIME
        return _number_or(_CLOCK.sub(TIME, text))

    def step(self, before: Any, after: Any) -> float | None:
        """The difference of two numbers or times."""
        old, new = self.plain(before), self.plain(after)
        if old == new == TIME:
            seconds = (_seconds(after) or 0.0) - (_seconds(before) or 0.0)
            if isinstance(before, int) and isinstance(after, int) and after < before:  # clocks do not fall
                return float(after - before)
            if seconds % _ROUND == 0:
                return round(seconds / _HOUR / 24, 6) if abs(seconds) >= _HOUR else seconds
            return round(seconds / _HOUR) / 24 if abs(seconds) >= _HOUR else 0.0
        if not isinstance(old, float) or not isinstance(new, float):
            return None
        step = new - old
        if abs(step) >= _TINY:
            return round(step, 6)
        if _is_long(str(before)) or _is_long(str(after)):
            with contextlib.suppress(ArithmeticError):
                return float(Decimal(str(after)) - Decimal(str(before)))
        is_rounding_error = abs(step) <= _ULPS * math.ulp(max(abs(old), abs(new)))
        return 0.0 if is_rounding_error else float(f"{step:.3g}")


def _is_long(number: str) -> bool:
    """Whether it has more than the 17 digits of a float, as an amount with 18 decimal places does."""
    return len(number) > 18 and "e" not in number and len(number.replace(".", "").lstrip("-0")) > 17


_JSON = json.JSONDecoder(parse_float=lambda number: number if _is_long(number) else float(number))


def _parsed(value: Any) -> Any:
    if isinstance(value, str) and value.startswith(("{", "[")):
        with contextlib.suppress(ValueError, RecursionError):
            return json.loads(value)
    return value


def _number_or(text: str) -> Value:
    return float(re.sub("[$,]", "", text)) if _NUMBER.fullmatch(text) else text


def _seconds(value: Any) -> float | None:
    """A date, or a time since 1970 in seconds or milliseconds."""
    with contextlib.suppress(ValueError, TypeError, OverflowError):
        if isinstance(value, str) and _DATE.fullmatch(value):
            moment = datetime.datetime.fromisoformat(value)
            return moment.replace(tzinfo=moment.tzinfo or datetime.UTC).timestamp()
        return next((float(value) / unit for unit in (1, 1e3) if 1.5e9 < float(value) / unit < 2.5e9), None)
    return None
