"""The feed of the stores that are called over HTTP.  It compares snapshots of the collections that were
written, and makes a collection anew if its definition has changed."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import MOST_ROWS, Change, Conflict, Difference, Feed, Place
from polyarch.own_systems.instruments.feeds.history import NotRewound
from polyarch.own_systems.products.documents import Document, DocumentStore

_DEFINITION = "definition"
"""In the history, a collection's definition is the only row of a place with this in place of a database."""


class Documents(Feed):
    """A search engine or an object store."""

    kind: type[DocumentStore]

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.server = self.kind(path, login)
        self.definitions: dict[str, str] = {}

    def _look(self) -> None:
        self.open[0] = self.server
        listed = self.server.collections()
        self.keep_only(("", name) for name in listed)
        for name in sorted(self.definitions.keys() | listed.keys()):
            self._define(name, listed[name].definition if name in listed else "")
        for name, one in sorted(listed.items()):
            if self.checksums.get(("", name)) == one.version:
                continue
            if one.obstacle or one.size > MOST_ROWS:
                self.lose_track(name, one.obstacle or f"it has more than {MOST_ROWS:,} entries")
            else:
                self.compare(("", name), self.server.documents(name))
            self.checksums["", name] = one.version

    def _define(self, name: str, definition: str) -> None:
        """Note a collection's present definition; empty if it is gone."""
        counts = Counter([definition])
        counts.subtract([self.definitions.pop(name, "")])
        self.record((_DEFINITION, name), Counter({text: n for text, n in counts.items() if text and n}))
        if definition:
            self.definitions[name] = definition
        else:
            self.checksums.pop(("", name), None)

    def describe(self, place: Place, row: Any) -> Change:
        if self.kind.unit == "file":
            return Change(self.store, f"{place[1]}/{row.key}", "file", after=row.value)
        return Change(self.store, place[1], self.kind.unit, row.key, after=row.value)

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        await asyncio.to_thread(self._restore, rows)

    def _restore(self, rows: Difference) -> None:
        names = sorted({name for _, name in rows})
        wanted = {
            name: self.copies.get(("", name), Counter()) + rows.get(("", name), Counter()) for name in names
        }
        redefined = [name for name in names if (_DEFINITION, name) in rows]
        for name in redefined:
            if name in self.hidden:  # its documents would be lost
                raise NotRewound(f"{name} cannot be made anew, because {self.hidden[name]}")
        for name in (name for name in redefined if name in self.definitions):  # first, to free their aliases
            self.server.drop(name)
            self._define(name, "")
            self._note(name, Counter())
        for name in redefined:
            for definition in +rows[_DEFINITION, name]:
                self.server.create(name, definition)
                self._define(name, definition)
        for name in (name for name in names if name in self.definitions):
            self._write(name, wanted[name])

    def _write(self, name: str, wanted: Counter[Document]) -> None:
        present = self.copies.get(("", name), Counter())
        self.server.write(name, [*(present - wanted)], [*(wanted - present)])
        self._note(name, wanted)
        if Counter(self.server.documents(name)) != wanted:
            raise Conflict

    def _note(self, name: str, documents: Counter[Document]) -> None:
        difference = documents.copy()
        difference.subtract(self.copies.get(("", name), ()))
        self.restored(("", name), Counter({one: count for one, count in difference.items() if count}))


def feed_of(store: type[DocumentStore]) -> type[Feed]:
    """The feed of such a product."""

    class OfProduct(Documents):
        kind = store

    return OfProduct
