"""The feeds of all stores and volumes of a running system, as one."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Coroutine, Iterable, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

from polyarch.diagnosis.copy.durations import FOR_A_LOGIN
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.own_systems.description.model import UNKNOWN_STORE
from polyarch.own_systems.instruments.feeds.feed import (
    WAITING,
    Change,
    Conflict,
    Difference,
    Feed,
    Place,
    Position,
)
from polyarch.own_systems.instruments.feeds.folders import index_of
from polyarch.own_systems.instruments.feeds.history import NotRewound
from polyarch.own_systems.products.catalogue.kafka.feed import Kafka
from polyarch.own_systems.products.catalogue.mongodb.feed import MongoDb
from polyarch.own_systems.products.catalogue.redis.feed import Redis
from polyarch.own_systems.products.feeds.sql import Sql, Table
from polyarch.own_systems.products.known import STORES
from polyarch.own_systems.requests.statuses import words_of
from polyarch.runtimes.component import ComponentError

T = TypeVar("T")
_ATTEMPTS = 3
"""A timer may write during one attempt to rewind, but hardly during three in a row."""


class Unreadable(Exception):
    """The system could not be observed or put back.  The message is a clause."""


class Column(NamedTuple):
    """A column in any relational database of the system."""

    table: str
    name: str
    type: str


class Inventory(NamedTuple):
    """The shape of a system's data."""

    columns: frozenset[Column]
    files: Sequence[tuple[str, str, bool]]
    """The services that can write to each, its path there, and whether it is a database."""
    rows: Mapping[str, int] = {}
    """By table or collection, unless it is empty or too large for a copy."""
    journal: Sequence[Change] = ()
    """See ``TakeStock``."""

    @property
    def tables(self) -> list[str]:
        """The names of the tables and collections."""
        return sorted({*(column.table for column in self.columns), *self.rows})


class _Queues(Feed):
    """A broker, of which only the lengths of the queues are known."""

    def __init__(self, store: str, stores: Stores) -> None:
        super().__init__(store)
        self.stores, self.may_instrument = stores, True

    async def restore(self, rows: Difference, counters: Mapping[Place, Any]) -> None:
        raise NotRewound("the messages in a broker's queues cannot be restored")

    async def look(self) -> None:
        if (contents := await self.stores.look(self.store)) is None:
            raise Unreadable(self.stores.unread.get(self.store, "it gives no answer"))
        for queue in sorted({*contents.queues, *(name for _, name in self.copies)}):
            message = Change(self.store, queue.partition(" ")[2], WAITING, after="{}")
            self.compare(("", queue), [message] * contents.sizes.get(queue, 0))


class _Volumes(Feed):
    """The files of the user's own programs, and of the stores that cannot be read."""

    def __init__(self, stores: Stores) -> None:
        super().__init__("")
        self.subject, self.state = stores.subject, 0
        self.indexes: set[str] = set()
        self.databases: dict[str, set[str]] = {}
        """By service, the names of the SQLite files that it can write to."""

    async def look(self) -> None:
        await self.report_of(in_full=False)

    async def report_of(self, *, in_full: bool) -> Mapping[str, Any]:
        """Look, and return what ``Files.changes`` does."""
        subject = self.subject
        if subject.operations is None:
            raise ComponentError("they are on other machines")
        own = [name for name in subject.parts if not subject.services[name].what]
        stores = [name for name in subject.parts if subject.services[name].what == UNKNOWN_STORE]
        found: Mapping[str, Any] = await subject.operations.written([*own, *stores], stores, in_full=in_full)
        for change in (Change(*one) for one in found["changes"]):
            if index := index_of(change.table):
                self.indexes.add(index)
            else:
                self.unread.append(change)
        self.hidden |= found["hidden"]
        for store, name in found.get("databases", ()):
            for service in store.split("+"):
                self.databases.setdefault(service, set()).add(name)
        self.state, self.why_shared = found["state"], found.get("shared", "")
        self.may_instrument = not self.why_shared
        return found

    def mark(self) -> Position:
        return Position(self.state)

    async def rewind(self, position: Position, below: str = "") -> None:
        if position.state == self.state and not self.hidden:
            return
        if self.why_shared or self.subject.operations is None:
            raise NotRewound(self.why_shared)
        products = [service.what for service in self.subject.services.values()]
        found = await self.subject.operations.rewind_files(position.state, products, below)
        if stores := found.get("running"):
            async with self._stopped(stores):
                await self.look()
                found = await self.subject.operations.rewind_files(position.state, products, below, stores)
        self.state = found["state"]
        if found.get("running"):
            raise Conflict
        if found["failures"]:
            raise NotRewound(found["failures"][0])

    @contextlib.asynccontextmanager
    async def _stopped(self, stores: Sequence[str]) -> AsyncIterator[None]:
        """A store has its files open, and more in its memory, so it must begin anew with them."""
        subject = self.subject
        assert subject.operations is not None
        processes = [f"{name}-{n}" for name in stores for n in range(subject.services[name].replicas)]
        await asyncio.gather(*(subject.operations.stop(process, 0.0) for process in processes))
        try:
            yield
        finally:
            await asyncio.gather(*map(subject.sandbox.start, processes))


class Changes:
    """All that can be seen of a system's data."""

    def __init__(self, stores: Stores) -> None:
        self.stores = stores
        self.feeds: dict[str, Feed] = {}
        """By store.  That of the files has no name."""
        self._ignored: dict[str, Feed] = {}
        """These are rewound if possible, because a cache must not outlive its rows, but never compared."""
        self.unread: dict[str, str] = {}
        self.volumes = _Volumes(stores)
        self._known: dict[str, Feed] = {"": self.volumes}
        """Every feed so far.  One whose store is down for a while keeps its history."""
        self._positions: dict[str, Position] = {}
        self._marks: list[dict[str, Position]] = []
        self._turn = asyncio.Lock()
        self.journal: list[Change] | None = None
        """While it is a list, it gets every change, whoever has read it."""

    async def _alone(self, work: Coroutine[Any, Any, T]) -> T:
        """Use the feeds exclusively.  The work outlives a cancellation, which would corrupt their history."""

        async def run() -> T:
            async with self._turn:
                return await work

        return await asyncio.shield(run())

    async def open(self) -> None:
        """Find the stores that can be read.  Replicas only repeat their primary."""
        await self.close()
        await self._alone(self._open())

    async def _open(self) -> None:
        stores, known = self.stores, self._known
        self.feeds = {"": known[""]}
        for name in (name for name in stores.names if name not in stores.ignored):
            if (contents := await stores.look(name, seconds=FOR_A_LOGIN)) is None or not contents.primary:
                continue
            if feed := known.get(name) or await stores.reader(name):
                self.feeds[name] = feed
            elif STORES[stores.subject.services[name].what].has_queues:
                self.feeds[name] = _Queues(name, stores)
        known |= self.feeds
        self._positions = {}
        for name, feed in [*self.feeds.items()]:
            try:
                await self._of(feed)
            except Unreadable as error:
                self.unread[name or " a volume"] = str(error)
                del self.feeds[name]
        for name in (name for name in stores.names if name in stores.ignored and name not in self._ignored):
            feed = await stores.reader(name)
            if feed and feed.may_instrument and stores.latest[name].primary:
                self._ignored[name] = feed
        await self._follow_the_ignored()

    async def _follow_the_ignored(self) -> None:
        for name, feed in self._ignored.items():
            try:
                await self._of(feed)
            except Unreadable:
                self._positions.pop(name, None)

    @property
    def brokers(self) -> list[str]:
        """The stores of which only the lengths of the queues are known."""
        return [name for name, feed in self.feeds.items() if isinstance(feed, _Queues)]

    @property
    def remarks(self) -> list[str]:
        """What has changed and is left out, and what is quicker than in production."""
        indexes = [f"the search index {one} is not compared" for one in sorted(self.volumes.indexes)]
        return [*indexes, *(feed.remark for feed in self._topics if feed.remark)]

    @property
    def _topics(self) -> list[Kafka]:
        return [feed for feed in self.feeds.values() if isinstance(feed, Kafka)]

    @property
    def unconsumed(self) -> tuple[tuple[str, str], ...]:
        """The brokers with the topics that no group reads, as calls name them."""
        return tuple((feed.store, topic) for feed in self._topics for topic in feed.unconsumed)

    def leave_out_group(self, store: str, group: str) -> None:
        """A test has begun to consume from a broker."""
        if isinstance(feed := self.feeds.get(store), Kafka):
            feed.leave_out(group)

    async def _await_consumers(self) -> None:
        """Kafka is not put back with the other stores, so these must not be read in the middle of a job."""
        subject = self.stores.subject
        for feed in self._topics:
            await feed.drain()
        if self._topics:  # a consumer that ends by itself has no connections left to ask
            connections = await subject.connections()
            for process, program in subject.programs.items():
                program.memberships.add(connections, process)

    @property
    def hidden(self) -> dict[str, str]:
        """See ``Context.hidden``."""
        tables = {
            f"{name} {table}": why for name, feed in self.feeds.items() for table, why in feed.hidden.items()
        }
        return self.unread | tables

    async def _of(self, feed: Feed) -> list[Change]:
        for _ in range(2):  # a connection may be from before a restart
            try:
                found = await feed.changes()
            except Exception as error:  # each library has its own
                why = words_of(str(error)) or type(error).__name__
                await feed.close()
            else:
                self._positions[feed.store] = feed.mark()
                if self.journal is not None:
                    self.journal += found
                return found
        raise Unreadable(f"{feed.store or 'the files'} could not be read: {why}")

    async def read(self) -> list[Change]:
        """The changes since the last reading."""
        return await self._alone(self._read())

    async def _read(self) -> list[Change]:
        await self._await_consumers()
        changes: list[Change] = []
        for found in await asyncio.gather(*map(self._of, self.feeds.values()), return_exceptions=True):
            if isinstance(found, BaseException):
                raise found
            changes += found
        await self._follow_the_ignored()
        return changes

    async def hasten(self) -> None:
        """Let the brokers hand out at once the jobs for which they would wait."""

        async def each() -> None:
            for feed in self.feeds.values():
                try:
                    await feed.hasten()
                except Exception:  # each library has its own, and ``read`` reports one that lasts
                    await feed.close()

        await self._alone(each())

    @property
    def tables(self) -> list[Table]:
        """Those of the SQL servers."""
        servers = (feed for feed in self.feeds.values() if isinstance(feed, Sql))
        return [table for server in servers for table in server.tables.values()]

    async def inventory(self) -> Inventory:
        """The columns, the files and the numbers of rows, as they are now."""
        await self.read_ahead()
        found = await self._alone(self.volumes.report_of(in_full=True))
        columns = [(table.name, one.name, one.type) for table in self.tables for one in table.columns]
        every = frozenset(Column(*column) for column in (*columns, *found.get("columns", ())))
        return Inventory(every, found.get("files", ()), self._count_rows(found.get("rows", ())))

    def _count_rows(self, in_files: Iterable[tuple[str, int]]) -> Counter[str]:
        counts = Counter[str]()
        for name, number in in_files:
            counts[name] += number
        for feed in self.feeds.values():
            if isinstance(feed, Sql):
                for place, table in feed.tables.items():
                    counts[table.name] += feed.copies.get(place, Counter()).total()
            elif isinstance(feed, MongoDb):
                for (_, collection), documents in feed.copies.items():
                    counts[collection] += documents.total()
        return +counts

    async def read_ahead(self) -> None:
        """Do the work of the next ``read`` during a wait.  That still looks again, and reports all changes,
        but a relational database can tell it quickly that nothing more was written."""

        async def look() -> None:
            for feed in self.feeds.values():
                if isinstance(feed, Sql):
                    try:
                        await feed.look()
                    except Exception:  # each library has its own, and ``read`` reports one that lasts
                        await feed.close()

        await self._alone(look())

    async def is_locked(self) -> bool:
        """Whether some store says that a statement is waiting for a lock."""

        async def ask() -> bool:
            with contextlib.suppress(Exception):  # each library has its own
                return any([await feed.is_locked() for feed in self.feeds.values() if feed.may_instrument])
            return False

        return await self._alone(ask())

    @property
    def shared(self) -> dict[str, str]:
        """The feeds whose data may not be the run's own, each with the reason.  They are never written to."""
        return {name: feed.why_shared for name, feed in self.feeds.items() if not feed.may_instrument}

    def mark(self) -> int:
        """Name the state of all feeds as of the latest ``open``, ``read`` or ``rewind``."""
        self._marks.append(dict(self._positions))
        return len(self._marks) - 1

    async def rewind(self, mark: int) -> dict[str, str]:
        """Put all stores and files into the state of any mark, and discard the unread changes.  Returns the
        feeds that were not put back, each with the reason."""
        return await self._alone(self._rewind_all(self._marks[mark]))

    async def times_of_files(self) -> Mapping[str, int]:
        """By path, when each plain file was last written, in nanoseconds since 1970."""
        found = await self._alone(self.volumes.report_of(in_full=True))
        return dict(found.get("times", {}))

    async def remove_files(self, paths: Sequence[str]) -> None:
        """``Unreadable`` if that fails.  The next rewind brings them back."""
        await self.read()
        operations = self.volumes.subject.operations
        if self.volumes.why_shared or operations is None:
            raise Unreadable(self.volumes.why_shared)
        found = await self._alone(operations.rewind_files(self.volumes.state, (), without=paths))
        if found["failures"]:
            raise Unreadable(found["failures"][0])
        await self.read()

    async def rewind_folder(self, mark: int, folder: str) -> None:
        """Put back only the plain files in a folder.  ``Unreadable`` if that fails."""
        await self.read()
        try:
            await self._alone(self.volumes.rewind(self._marks[mark][""], folder))
        except NotRewound as error:
            raise Unreadable(str(error)) from None
        await self.read()

    async def _rewind_all(self, positions: Mapping[str, Position]) -> dict[str, str]:
        """Redis comes last, because a worker takes a restored job at once, and then needs its rows."""
        await self._await_consumers()
        names, reasons = sorted({*self.feeds, *positions}), dict[str, str]()
        last = [name for name in names if isinstance(self._feed(name), Redis)]
        for group in [name for name in names if name not in last], last:
            found = await asyncio.gather(*(self._rewind(name, positions.get(name)) for name in group))
            reasons.update(zip(group, found))
        return {name: reason for name, reason in reasons.items() if reason and name not in self._ignored}

    def _feed(self, name: str) -> Feed | None:
        return self.feeds.get(name) or self._ignored.get(name)

    async def _rewind(self, name: str, position: Position | None) -> str:
        if (feed := self._feed(name)) is None:
            return "it can no longer be read, or has become a replica"
        if position is None:
            return "its earlier state is unknown"
        reason = str(Conflict())
        for _ in range(_ATTEMPTS):
            try:
                await self._of(feed)
                await feed.rewind(position)
            except Conflict:
                continue
            except Unreadable as error:
                return str(error)
            except NotRewound as error:
                reason = str(error)
            except Exception as error:  # each library has its own
                reason = words_of(str(error)) or type(error).__name__
                await feed.close()
            else:
                self._positions[name] = feed.mark()
                return ""
            break
        with contextlib.suppress(Unreadable):
            await self._of(feed)  # what a failed rewind has written is not the application's work
        return reason

    async def close(self) -> None:
        """Close all connections, which might keep a store from stopping."""
        async with self._turn:
            for feed in (*self.feeds.values(), *self._ignored.values()):
                await feed.close()
