"""The feed of MongoDB.  It compares snapshots, because change streams need a replica set.  A document is kept
as its BSON."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Mapping
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import (
    MOST_ROWS,
    Change,
    Conflict,
    Difference,
    Feed,
    Place,
    as_json,
)
from polyarch.own_systems.instruments.feeds.history import BLOCKED, LOCK_SECONDS, NotRewound
from polyarch.own_systems.products.catalogue.mongodb import collections_in, is_the_servers_own
from polyarch.own_systems.products.product import PATIENCE

_WRITES = ("writeLock", "insert", "update", "remove")
_UNUSED_STATUS = dict.fromkeys(("wiredTiger", "tcmalloc", "locks", "opLatencies", "network"), 0)
_BATCH = 500
"""The documents of one write, which then takes far less than the lock timeout."""
_DUPLICATE = 11000


class MongoDb(Feed):
    """MongoDB."""

    def __init__(self, store: str, path: str, login: tuple[str, str]) -> None:
        super().__init__(store, path, login)
        self.places: list[Place] = []
        self.writes: dict[str, object] = {}
        """By namespace: the server's statistics of writes at the latest look."""
        self.events: object = None
        """The counts of commits, expiries and renames, which those statistics lack."""

    def _look(self) -> None:
        import pymongo

        if not self.open:
            user: dict[str, Any] = dict(zip(("username", "password"), self.login)) if self.login[0] else {}
            address = f"mongodb://{self.path.replace('/', '%2F')}"
            self.open[0] = pymongo.MongoClient(
                address, directConnection=True, timeoutMS=1000 * PATIENCE, w=1, **user
            )
            self.events = None
        writes, events = self._activity()
        written = {name for name, _ in writes.items() ^ self.writes.items()}
        if events != self.events or written - (writes.keys() & map(".".join, self.places)):
            self.places = [
                (name, table)
                for name in sorted(self.open[0].list_database_names())
                for table in sorted(collections_in(self.open[0][name], filter={"type": {"$ne": "view"}}))
            ]
            self.keep_only(self.places)
        for place in self.places:
            is_written = not writes or ".".join(place) in written
            if is_written or events != self.events or place not in self.checksums:
                self._read(place, is_written=is_written)
        self.writes, self.events = writes, events

    def _activity(self) -> tuple[dict[str, object], object]:
        from pymongo.errors import OperationFailure

        admin = self.open[0].admin
        try:
            status = admin.command("serverStatus", **_UNUSED_STATUS)
            metrics, commits = status["metrics"], status.get("transactions", {}).get("totalCommitted")
            renames = [count for name, count in metrics["commands"].items() if "rename" in name.lower()]
            return {
                name: tuple((usage[kind]["count"], usage[kind]["time"]) for kind in _WRITES)
                for name, usage in admin.command("top")["totals"].items()
                if "." in name and not is_the_servers_own(name)
            }, (self._process(), commits, metrics["ttl"]["deletedDocuments"], renames)
        except OperationFailure, KeyError:  # the user may not see statistics, so everything is compared
            return {}, object()

    def _process(self) -> object:
        """This changes with a restart, after which the client reconnects by itself."""
        return self.open[0].admin.command("isMaster").get("topologyVersion")

    def _collection(self, place: Place) -> Any:
        from bson.raw_bson import DEFAULT_RAW_BSON_OPTIONS

        return self.open[0][place[0]].get_collection(place[1], DEFAULT_RAW_BSON_OPTIONS)

    def _read(self, place: Place, *, is_written: bool) -> None:
        from pymongo import timeout
        from pymongo.errors import PyMongoError

        database, table, checksum = self.open[0][place[0]], place[1], object()
        if (size := database[table].estimated_document_count()) > MOST_ROWS:
            if is_written or self.checksums.get(place) != size:
                self.lose_track(table, f"it has more than {MOST_ROWS:,} documents")
            self.checksums[place] = size
            return
        if not (is_written and self.writes):
            with contextlib.suppress(PyMongoError, KeyError), timeout(1):  # an open transaction blocks it
                checksum = database.command("dbHash", collections=[table])["collections"][table]
        if self.checksums.get(place) != checksum:
            self.compare(place, [bytes(one.raw) for one in self._collection(place).find()])
            self.checksums[place] = checksum

    def describe(self, place: Place, row: Any) -> Change:
        one = _decode(row)
        return Change(
            self.store, place[1], "document", str(one.get("_id")), None, as_json(one), database=place[0]
        )

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        from pymongo.errors import PyMongoError

        for place in rows:
            if place not in self.places:
                raise NotRewound(f"the collection {place[1]} was dropped")
        try:
            for place, counts in rows.items():
                await asyncio.to_thread(self._restore, place, counts)
        except PyMongoError as error:
            if error.timeout:
                raise NotRewound(BLOCKED) from None
            raise

    def _restore(self, place: Place, counts: Counter[bytes]) -> None:
        """Documents are replaced where possible, which keeps their natural order."""
        from bson import encode
        from bson.raw_bson import RawBSONDocument
        from pymongo import DeleteOne, InsertOne, ReplaceOne

        old, new = (
            {encode({"_id": _decode(row)["_id"]}): RawBSONDocument(row) for row in rows}
            for rows in (-counts, +counts)
        )
        writes: list[Any] = [DeleteOne(_decode(key)) for key in old if key not in new]
        writes += [
            ReplaceOne(_decode(key), one) if key in old else InsertOne(one) for key, one in new.items()
        ]
        done = self._write(place, writes)
        if done is None:  # documents have swapped the values of a unique index
            self._write(place, [DeleteOne(_decode(key)) for key in new])
            writes = [InsertOne(one) for one in new.values()]
            done = self._write(place, writes)
        if done != len(writes):
            raise Conflict
        self.restored(place, counts)

    def _write(self, place: Place, writes: list[Any]) -> int | None:
        """The number of documents affected; None if a unique index has refused one."""
        from pymongo import timeout
        from pymongo.errors import BulkWriteError

        collection, done = self.open[0][place[0]][place[1]], 0
        for start in range(0, len(writes), _BATCH):
            try:
                with timeout(LOCK_SECONDS):
                    result = collection.bulk_write(
                        writes[start : start + _BATCH], bypass_document_validation=True
                    )
            except BulkWriteError as error:
                if any(one["code"] == _DUPLICATE for one in error.details["writeErrors"]):
                    return None
                raise
            done += result.deleted_count + result.matched_count + result.inserted_count
        return done


def _decode(document: bytes) -> dict[str, Any]:
    import bson

    return bson.decode(document, bson.CodecOptions(datetime_conversion=bson.DatetimeConversion.DATETIME_AUTO))
