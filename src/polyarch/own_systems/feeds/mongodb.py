"""The feed of MongoDB.  It compares snapshots, because change streams need a replica set."""

from __future__ import annotations

import contextlib
from typing import Any

from polyarch.own_systems.feeds.feed import MOST_ROWS, Change, Feed, as_json
from polyarch.own_systems.products.product import PATIENCE


class MongoDb(Feed):
    """MongoDB."""

    def _look(self) -> None:
        import pymongo

        if not self.open:
            user: dict[str, Any] = dict(zip(("username", "password"), self.login)) if self.login[0] else {}
            address = f"mongodb://{self.path.replace('/', '%2F')}"
            self.open[0] = pymongo.MongoClient(
                address, directConnection=True, timeoutMS=1000 * PATIENCE, **user
            )
        places = []
        for name in sorted({*self.open[0].list_database_names()} - {"admin", "config", "local"}):
            database = self.open[0][name]
            for table in sorted(database.list_collection_names(filter={"type": {"$ne": "view"}})):
                places.append((name, table))
                if database[table].estimated_document_count() > MOST_ROWS:
                    self.hidden[table] = f"it has more than {MOST_ROWS:,} documents"
                else:
                    self._read(database, table)
        self.keep_only(places)

    def _read(self, database: Any, table: str) -> None:
        from pymongo import timeout
        from pymongo.errors import PyMongoError

        place, checksum = (database.name, table), object()
        with contextlib.suppress(PyMongoError, KeyError), timeout(1):  # an open transaction blocks it
            checksum = database.command("dbHash", collections=[table])["collections"][table]
        if self.checksums.get(place) != checksum:
            rows = [
                Change(
                    self.store, table, "document", str(one.get("_id")), None, as_json(one), database=place[0]
                )
                for one in database[table].find()
            ]
            self.compare(place, rows)
            self.checksums[place] = checksum
