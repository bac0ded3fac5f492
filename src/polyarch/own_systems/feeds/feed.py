"""A change of one row, and the interface of all feeds."""

from __future__ import annotations

import asyncio
import contextlib
import decimal
import json
from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from polyarch.core.records import Record

MOST_ROWS = 200_000
"""The rows of a table, or the keys of a store, of which a feed keeps a copy."""
WAITING = "waiting message"


class Change(Record, frozen=True, omit_defaults=True):
    """A row before and after, as JSON.  None: it did not exist."""

    store: str
    table: str
    """The name of its table, collection, key or file."""
    unit: str
    """``row``, ``document``, ``key``, ``entry``, ``file``, ``line``, ``call`` or ``WAITING``."""
    key: str = ""
    before: str | None = None
    after: str | None = None
    expires: bool = False
    database: str = ""


def net(changes: Iterable[Change]) -> list[Change]:
    """One change for each row.  What was undone disappears."""
    rows: defaultdict[Change, Counter[str]] = defaultdict(Counter)
    for change in changes:
        versions = rows[replace(change, before=None, after=None)]
        if change.before is not None:
            versions[change.before] -= 1
        if change.after is not None:
            versions[change.after] += 1
    found = []
    for row, versions in rows.items():
        old, new = [*(-versions).elements()], [*versions.elements()]
        while old or new:
            found.append(replace(row, before=old.pop() if old else None, after=new.pop() if new else None))
    return found


def as_json(value: object) -> str:
    """A value of a store's client library."""

    def plain(one: Any) -> object:
        one = one.to_decimal() if hasattr(one, "to_decimal") else one
        if isinstance(one, bytes):
            return one.decode("latin-1")
        return float(one) if isinstance(one, decimal.Decimal) else str(one)

    return json.dumps(value, default=plain)


class Feed:
    """The connections to one store, and what it held at the latest look."""

    def __init__(self, store: str, path: str = "", login: tuple[str, str] = ("", "")) -> None:
        self.store, self.path, self.login = store, path, login
        self.may_instrument = False
        """Whether its data is the run's own copy, to which triggers may be added."""
        self.hidden: dict[str, str] = {}
        """The tables whose changes it cannot see, each with the reason."""
        self.open: dict[Any, Any] = {}
        self.copies: dict[tuple[str, str], Counter[Change]] = {}
        """By database and table: its rows, each as an insertion."""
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

    def compare(self, place: tuple[str, str], rows: Iterable[Change]) -> None:
        """Note how a table differs from its copy, and keep the new rows."""
        new, old = Counter(rows), self.copies.pop(place, Counter())
        self.unread += (replace(row, before=row.after, after=None) for row in (old - new).elements())
        self.unread += (new - old).elements()
        if new:
            self.copies[place] = new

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
