"""Finds the journey's database among the stores, and attaches a pooler or a standby to it."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Collection

from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.copy.scenario import CannotTry, Stores
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.egress import joined
from polyarch.own_systems.products.attachments.database import MYSQL, POSTGRESQL, Database, Unavailable
from polyarch.own_systems.products.attachments.pair import Pair
from polyarch.own_systems.products.attachments.splitter import Splitter
from polyarch.own_systems.products.attachments.standby import Standby
from polyarch.own_systems.products.catalogue.mysql.standby import MySqlStandby
from polyarch.own_systems.products.catalogue.postgresql.pooler import Mode, Pooler, pooler
from polyarch.own_systems.products.catalogue.postgresql.standby import PostgreSqlStandby

_STANDBYS: dict[str, type[Standby]] = {POSTGRESQL: PostgreSqlStandby, MYSQL: MySqlStandby}


class Replica:
    """An attached standby, and the way in which the application reaches it."""

    def __init__(self, standby: Standby, others: list[str]) -> None:
        self.standby, self.store = standby, standby.primary.service.name
        self.others = others
        """The journey's further databases, which do not lag."""
        self.splitter: Splitter | None = None
        """None if the application's own routing decides."""
        self.is_used = not standby.is_ours

    @property
    def is_routed(self) -> bool:
        return self.splitter is None

    async def catch_up(self) -> None:
        await self.standby.catch_up()

    async def stay_here(self) -> None:
        """Catch up, and then fall behind."""
        await self.standby.catch_up()
        await self.standby.hold()

    async def use_standby(self) -> None:
        assert self.splitter is not None
        await self.splitter.choose(self.standby.server)

    async def use_primary(self) -> None:
        assert self.splitter is not None
        await self.splitter.choose(self.standby.primary)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.is_used = True
        await (self.splitter.serve if self.splitter else joined(self.standby.server.streams))(reader, writer)


@contextlib.asynccontextmanager
async def attached_replica(known: Unchanged, stores: Stores) -> AsyncIterator[Replica]:
    """The project's own standby if the journey uses it, or else a new one."""
    subject, alias = stores.subject, stores.subject.description.replica_alias
    async with _trying() as stack:
        primaries, followers = await _by_role(known, stores)
        primary = next((db for db in primaries if alias and db.service.name == alias.store), primaries[0])
        own = next((db for db in followers if db.service.what == primary.service.what), None)
        standby = await stack.enter_async_context(_STANDBYS[primary.service.what](primary, own).attached())
        replica = Replica(
            standby, [db.service.name for db in primaries + followers if db not in (primary, own)]
        )
        if own is None and alias is not None:
            await stack.enter_async_context(primary.detour(replica.serve, _programs(stores), alias.address))
        elif own is None:
            replica.splitter = Splitter(primary, standby.server)
            servers = [name for name in _programs(stores) if subject.programs[name].started.ports]
            await stack.enter_async_context(primary.detour(replica.serve, servers))
        yield replica


@contextlib.asynccontextmanager
async def attached_pair(known: Unchanged, stores: Stores) -> AsyncIterator[Pair]:
    """The busiest primary with a new standby, since the project's own could not become a standby again."""
    async with _trying() as stack:
        (primary, *others), _ = await _by_role(known, stores)
        pair = Pair(await stack.enter_async_context(_STANDBYS[primary.service.what](primary).attached()))
        pair.others = [database.service.name for database in others]
        yield await stack.enter_async_context(pair.serving(_programs(stores)))


async def _by_role(known: Unchanged, stores: Stores) -> tuple[list[Database], list[Database]]:
    """The journey's primaries, of which there is at least one, and its standbys."""
    used = await used_databases(known, stores, _STANDBYS, "PostgreSQL, MySQL or MariaDB")
    followers = [database for database in used if await _STANDBYS[database.service.what].follows(database)]
    if not (primaries := [database for database in used if database not in followers]):
        raise CannotTry(f"the journey uses only the standby {used[0].service.name}")
    return primaries, followers


@contextlib.asynccontextmanager
async def attached_poolers(known: Unchanged, mode: Mode, stores: Stores) -> AsyncIterator[Pooler]:
    """A PgBouncer before each primary of PostgreSQL.  The first has the notes of all."""
    async with _trying() as stack:
        running = [
            await stack.enter_async_context(pooler(database, _programs(stores), mode))
            for database in await used_databases(known, stores, [POSTGRESQL], POSTGRESQL)
            if not await PostgreSqlStandby.follows(database)
        ]
        if not running:
            raise CannotTry("the journey uses only a standby")
        for other in running[1:]:
            other.state = running[0].state
        yield running[0]


@contextlib.asynccontextmanager
async def _trying() -> AsyncIterator[contextlib.AsyncExitStack]:
    async with contextlib.AsyncExitStack() as stack:
        try:
            yield stack
        except Unavailable as why:
            raise CannotTry(str(why)) from None


def _programs(stores: Stores) -> list[str]:
    subject = stores.subject
    return [name for name in subject.programs if not subject.services[service_of(name)].what]


async def used_databases(
    known: Unchanged, stores: Stores, products: Collection[str], called: str
) -> list[Database]:
    """The one with the most calls comes first."""
    subject = stores.subject
    if not (names := [name for name in stores.names if subject.services[name].what in products]):
        raise CannotTry(f"the system has no {called}")
    calls = Counter(timed.call.callee for outcome in known.runs[0].values() for timed in outcome.seen.calls)
    found = []
    for name in (name for name, _ in calls.most_common() if name in names):
        if (feed := await stores.reader(name)) is None:
            raise CannotTry(f"{name} cannot be read: {stores.unread.get(name, 'it gives no answer')}")
        if not feed.may_instrument:
            raise CannotTry(f"{name} is left alone, because {feed.why_shared}")
        janitor = subject.programs[f"{name}-0"].janitor
        assert janitor is not None
        found.append(
            Database(subject.sandbox, janitor, subject.services[name], stores.port_of(name), feed.login)
        )
    if not found:
        raise CannotTry(f"no step of the journey calls {names[0]}")
    return found
