"""A change of one row, and the interface of all feeds."""

from __future__ import annotations

import asyncio
import contextlib
import decimal
import json
import operator
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Literal, NamedTuple

from msgspec.structs import replace

from polyarch.core.records import Record
from polyarch.own_systems.instruments.feeds.history import History, NotRewound

MOST_ROWS = 200_000
"""The rows of a table, or the keys of a store, of which a feed keeps a copy."""
WAITING = "waiting message"
FAILED, RESULT = "failed job", "job result"
"""What a job library keeps of a job that has ended."""
LIFETIME = "(lifetime)"
"""The key and the only field of a change that moves the time at which something expires."""

Place = tuple[str, str]
"""A database, and a table or key in it."""
Difference = Mapping[Place, Counter[Any]]
"""The rows to insert, and with negative counts those to delete."""


class Item(NamedTuple):
    """A part of a store's state.  No rewind can add or remove an obstacle, which holds its reason."""

    kind: Literal["row", "counter", "obstacle"]
    place: Place
    value: Any


class Position(NamedTuple):
    """A state in a feed's history, and for expiring keys the store's time in milliseconds."""

    state: int
    time: int = 0


class Conflict(NotRewound):
    """The application has written since the latest look.  Another attempt may succeed."""

    def __str__(self) -> str:
        return "the application keeps changing the same data"


class Change(Record, frozen=True, omit_defaults=True, gc=False):
    """A row before and after, as JSON.  None: it did not exist."""

    store: str
    table: str
    """The name of its table, collection, key or file."""
    unit: str
    """``row``, ``document``, ``key``, ``entry``, ``file``, ``line``, ``call``, or the state of a job."""
    key: str = ""
    before: str | None = None
    after: str | None = None
    expires: bool = False
    database: str = ""


_ROW = operator.attrgetter("store", "database", "table", "unit", "key", "expires")


def net(changes: Iterable[Change]) -> list[Change]:
    """One change for each row.  What was undone disappears."""
    changes = [change for change in changes if change.before != change.after]
    if len({*map(hash, map(_ROW, changes))}) == len(changes):  # no row has changed twice
        return changes
    rows = defaultdict[object, list[Change]](list)
    for change in changes:
        rows[_ROW(change)].append(change)
    found = []
    for steps in rows.values():
        if len(steps) == 1:
            found.append(steps[0])
            continue
        versions = defaultdict[str | None, int](int)
        for step in steps:
            versions[step.before] -= 1
            versions[step.after] += 1
        versions.pop(None, None)
        old = [text for text, count in versions.items() for _ in range(-count)]
        new = [text for text, count in versions.items() for _ in range(count)]
        while old or new:
            before, after = old.pop() if old else None, new.pop() if new else None
            found.append(replace(steps[0], before=before, after=after))
    return found


def as_json(value: object) -> str:
    """A value of a store's client library."""

    def plain(one: Any) -> object:
        one = one.to_decimal() if hasattr(one, "to_decimal") else one
        if isinstance(one, bytes):
            return one.decode("latin-1")
        fits_a_float = isinstance(one, decimal.Decimal) and decimal.Decimal(repr(float(one))) == one
        return float(one) if fits_a_float else str(one)

    return json.dumps(value, default=plain)


class Feed:
    """The connections to one store, and what it held at the latest look."""

    def __init__(self, store: str, path: str = "", login: tuple[str, str] = ("", "")) -> None:
        self.store, self.path, self.login = store, path, login
        self.may_instrument = False
        """Whether its data is the run's own copy, which may be given triggers and be rewound."""
        self.avoids_triggers = False
        """Whether a migration will come, which a trigger might break."""
        self.why_shared = "its data may not belong to the run"
        self.history: History[Item] = History()
        self.hidden: dict[str, str] = {}
        """The tables whose changes it cannot see, each with the reason."""
        self.open: dict[Any, Any] = {}
        self.copies: dict[tuple[str, str], Counter[Any]] = {}
        """By database and table: its rows, in a form that ``describe`` takes."""
        self.checksums: dict[tuple[str, str], object] = {}
        self.unread: list[Change] = []

    async def changes(self) -> list[Change]:
        """Those since the latest call that succeeded.  Errors are those of the client library."""
        await self.look()
        found, self.unread = self.unread, []
        return found

    async def look(self) -> None:
        """Bring the copies up to date."""
        await asyncio.to_thread(self._look)

    def _look(self) -> None:
        raise NotImplementedError

    async def is_locked(self) -> bool:
        """Whether a statement is known to be waiting for a lock."""
        return False

    async def hasten(self) -> None:
        """Shorten the wait until the jobs that a dead worker held are delivered again.  Job libraries look
        for such jobs when a worker starts, so this must come before."""

    def describe(self, place: Place, row: Any) -> Change:
        """A row as an insertion."""
        assert isinstance(row, Change)
        return row

    def compare(self, place: Place, rows: Iterable[Any]) -> None:
        """Note how a table differs from its copy, and keep the new rows."""
        new, old = Counter(rows), self.copies.get(place, Counter())
        counts = Counter({row: -count for row, count in old.items() if row not in new})
        counts.update({row: count - old[row] for row, count in new.items() if old.get(row) != count})
        self.report(place, counts)
        self.copies[place] = new
        if not new:
            del self.copies[place]

    def report(self, place: Place, counts: Counter[Any]) -> None:
        """Note that the application has inserted and deleted rows."""
        deleted = [self.describe(place, row) for row in (-counts).elements()]
        inserted = [self.describe(place, row) for row in counts.elements()]
        self.unread += [*(replace(row, before=row.after, after=None) for row in deleted), *inserted]
        self.record(place, counts)

    def record(self, place: Place, counts: Counter[Any]) -> None:
        """Add a change of rows to the history."""
        self.history.record({Item("row", place, row): count for row, count in counts.items()})

    def restored(self, place: Place, counts: Counter[Any], *, is_copied: bool = True) -> None:
        """Note what a rewind has written, so that the next look does not report it."""
        self.record(place, counts)
        if is_copied:
            self.copies[place] = self.copies.get(place, Counter()) + counts
            self.checksums.pop(place, None)

    def lose_track(self, table: str, reason: str) -> None:
        """Note that a table may have changed unseen.  No rewind can cross this moment."""
        self.hidden[table] = reason
        obstacle = f"the changes to {table} are unknown, because {reason}", object()
        self.history.record({Item("obstacle", ("", table), obstacle): 1})

    def mark(self) -> Position:
        """The state as of the latest look or rewind."""
        return Position(self.history.mark())

    async def rewind(self, position: Position) -> None:
        """Go from the state of the latest look to another.  Errors are ``NotRewound``, and those of the
        client library."""
        rows, counters = self.plan(position)
        if rows or counters:
            await self.restore(rows, counters)
        self.history.branch_from(position.state)

    def plan(self, position: Position) -> tuple[Difference, dict[Place, Any]]:
        """The rows and counters that a rewind must write.  Raises ``NotRewound`` if it must not."""
        rows, counters = defaultdict[Place, Counter[Any]](Counter), {}
        for item, count in self.history.difference_to(position.state).items():
            if not self.may_instrument:
                raise NotRewound(self.why_shared)
            if item.kind == "obstacle":
                raise NotRewound(item.value[0])
            if item.kind == "row":
                rows[item.place][item.value] = count
            elif count > 0:
                counters[item.place] = item.value
        return rows, counters

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        """Write to the store, verify the result, and note it as ``restored``."""
        raise NotImplementedError

    def keep_only(self, places: Iterable[tuple[str, str]]) -> None:
        """Note that all other tables are gone."""
        for place in sorted(self.copies.keys() - {*places}):
            self.compare(place, ())
            self.checksums.pop(place, None)

    async def close(self) -> None:
        """Close the connections.  The next look opens new ones."""
        while self.open:
            with contextlib.suppress(Exception):  # the server may be gone
                if (closing := self.open.popitem()[1].close()) is not None:
                    await closing
