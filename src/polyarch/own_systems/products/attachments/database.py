"""A running SQL database, and the means to lead the programs' connections to it elsewhere."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, cast

from polyarch.own_systems.description.model import Service
from polyarch.own_systems.instruments.egress import Streams
from polyarch.own_systems.instruments.interface import Sandbox
from polyarch.own_systems.instruments.operations import Operations
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise.guardian import Janitor

Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
POSTGRESQL, MYSQL = "PostgreSQL", "MySQL"
PATIENCE = 30.0
"""Seconds for a statement, or for a standby to catch up."""
_numbers = itertools.count()


class Unavailable(ComponentError):
    """A server cannot be attached.  The message says why."""


@dataclasses.dataclass(frozen=True)
class Database:
    """A server whose data is the run's own."""

    sandbox: Sandbox
    janitor: Janitor
    service: Service
    port: int
    login: tuple[str, str]

    @property
    def process(self) -> str:
        return f"{self.service.name}-0"

    @property
    def operations(self) -> Operations:
        return cast("Operations", self.sandbox)

    def log(self, name: str) -> Path:
        """A file beside the logs of the services."""
        return Path(self.sandbox.description.logs or self.janitor.folder) / f"{self.service.name}-{name}.log"

    def new_folder(self) -> Path:
        """A private folder, whose path is short enough for a Unix socket."""
        folder = self.janitor.folder / f"a{next(_numbers)}"
        folder.mkdir(mode=0o700)
        return folder

    async def door(self) -> str:
        """Its Unix socket."""
        return str(await self.sandbox.door(self.service.name, self.port))

    async def streams(self) -> Streams:
        """A new connection."""
        return await asyncio.open_unix_connection(await self.door())

    async def fetch(self, *statements: str, within: str = "postgres") -> list[tuple[Any, ...]]:
        """Run statements in a new session, and return the rows of the last.  ``within``: the database, on
        PostgreSQL."""
        try:
            if self.service.what == MYSQL:
                return await asyncio.to_thread(self._fetch_from_mysql, await self.door(), statements)
            return await self._fetch_from_postgresql(statements, within)
        except Exception as error:  # each library has its own
            said = str(error).partition("\n")[0] or type(error).__name__
            raise Unavailable(f"{self.service.name} refused Polyarch's statement: {said}") from None

    async def _fetch_from_postgresql(self, statements: Sequence[str], within: str) -> list[tuple[Any, ...]]:
        door = Path(await self.door())
        link = self.janitor.folder / f"d{door.name}" / ".s.PGSQL.5432"  # the name that asyncpg requires
        if not link.is_symlink():
            link.parent.mkdir()
            link.symlink_to(door)
        session = await postgresql_session(link.parent, self.login, within)
        try:
            results = [await session.fetch(statement) for statement in statements]
        finally:
            await session.close()
        return [tuple(row) for row in results[-1]]

    def _fetch_from_mysql(self, door: str, statements: Sequence[str]) -> list[tuple[Any, ...]]:
        import pymysql

        session = pymysql.connect(
            unix_socket=door, user=self.login[0], password=self.login[1].encode(), autocommit=True,
            read_timeout=2 * PATIENCE,
        )  # fmt: skip
        with session, session.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
            return list(cursor.fetchall())

    @contextlib.asynccontextmanager
    async def detour(self, serve: Serve, sources: Sequence[str], alias: str = "") -> AsyncIterator[None]:
        """Hand the new connections of these processes to ``serve``; with an ``alias``, only those to that
        address.  They are closed at the end."""
        name = f"detour{next(_numbers)}"
        path = await self.operations.detour(name, alias or self.process, self.port, sources)
        async with serving(serve, Path(path)):
            try:
                yield
            finally:
                await self.operations.detour("", alias or self.process, self.port, sources)


async def postgresql_session(folder: Path, login: tuple[str, str], database: str) -> Any:
    """A connection of asyncpg to the socket in a folder."""
    import asyncpg

    return await asyncpg.connect(
        host=str(folder), port=5432, user=login[0], password=login[1], database=database, ssl=False,
        timeout=PATIENCE, command_timeout=PATIENCE,
    )  # fmt: skip


@contextlib.asynccontextmanager
async def serving(serve: Serve, path: Path) -> AsyncIterator[None]:
    """Accept connections at a Unix socket in a private folder, and close them all at the end."""
    clients: set[asyncio.StreamWriter] = set()

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        clients.add(writer)
        try:
            # uvloop raises RuntimeError for a write to a closed connection.
            with contextlib.suppress(OSError, EOFError, RuntimeError, asyncio.CancelledError):
                await serve(reader, writer)
        finally:
            clients.discard(writer)
            writer.close()

    server = await asyncio.start_unix_server(accept, path, backlog=1024)
    path.chmod(0o777)  # for the hub and for PgBouncer, which may run as other users
    try:
        yield
    finally:
        server.close()
        for writer in list(clients):
            writer.close()
