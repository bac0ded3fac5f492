"""Stateless servers that share a store: the session is on the store's disk, its name in the cookie.

Any server can handle any request, as in ``signed_cookies``, but the browser has only a name, so it cannot
restore an outdated basket.  A change is written only if the session has not changed since it was read
(optimistic concurrency control: Kung and Robinson, ACM TODS 6(2), 1981), so two tabs cannot overwrite each
other's changes.  The store is a node with a disk, or PostgreSQL (``--store postgresql``), which does the same
in transactions.

What is the problem with this?  Each request accesses the store, with two more messages for a read and four
for a change, and waits for its disk: 7.0 messages and 930 bytes per operation, compared with 4 and 640 for
``stateful_servers``; 10.4 and 1,300 with PostgreSQL because of its transactions (sim).  The state still
exists, in another place: now the store is what all requests wait for, what must be scaled and what must not
fail.  With ``--store postgresql --store-servers 3`` it is a distributed database: all of 400 operations
succeeded while one of its servers was down for two seconds, and 191 with a single server; but the 90th
percentile of the latency was 16 ms instead of 8.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from polyarch.catalogue.blocks.ports.tables import Tables
from polyarch.catalogue.blocks.stores.values import Values
from polyarch.catalogue.blocks.traffic.sessions import Session, SessionServer, SessionServers
from polyarch.catalogue.blocks.traffic.switch import Policy
from polyarch.catalogue.components.declared import PostgreSQL
from polyarch.core import Conflict, Node, Request, System, Tradeoff, parameter, rpc
from polyarch.core.rows import Row
from polyarch.jobs.session import SessionLost

# -- stores -------------------------------------------------------------------------------------------------


class Store(Node):
    """Stores sessions by name, and answers when they are on its disk."""

    async def start(self) -> None:
        self.sessions = Values(self.disk)

    @rpc
    async def read(self, name: str) -> Session | None:
        """A session, if it exists."""
        text = self.sessions.data.get(name)
        # A crash must not undo values that have been read either.
        await self.sessions.durable()
        return msgspec.json.decode(str(text), type=Session) if text else None

    @rpc
    async def write(self, name: str, session: Session) -> bool:
        """Store a session; False if it has been changed in the meantime."""
        text = self.sessions.data.get(name)
        before = msgspec.json.decode(str(text), type=Session) if text else None
        if text == "" or not follows(session, before):
            return False
        self.sessions.change({name: msgspec.json.encode(session).decode()})
        await self.sessions.durable()
        return True

    @rpc
    async def forget(self, name: str) -> None:
        """Delete a session.  Its name stays, so that a late copy of its first write cannot bring it back."""
        self.sessions.change({name: ""})
        await self.sessions.durable()


def follows(session: Session, before: Session | None) -> bool:
    """Whether it is the next version of the stored session, or the same version, delivered twice."""
    return session == before or session.version == (before.version if before else -1) + 1


class StoredSession(Row):
    """A session in a table."""

    name: str
    content: str


class InTables:
    """The same operations on tables."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables

    async def read(self, name: str) -> Session | None:
        async with self.tables.transaction() as t:
            row = await t.get(StoredSession, name, lock=False)
        return msgspec.json.decode(row.content, type=Session) if row else None

    async def write(self, name: str, session: Session) -> bool:
        async with self.tables.transaction() as t:
            row = await t.get(StoredSession, name)
            if not follows(session, msgspec.json.decode(row.content, type=Session) if row else None):
                return False
            await t.put(StoredSession(name, msgspec.json.encode(session).decode()))
        return True

    async def forget(self, name: str) -> None:
        async with self.tables.transaction() as t:
            await t.delete(StoredSession, name)


# -- servers ------------------------------------------------------------------------------------------------


class StoringServer(SessionServer):
    """Uses the store; a token is the random name of a session."""

    store: Store

    async def start(self) -> None:
        self.sessions: Store | InTables = self.store

    async def begin(self, session: Session) -> str:
        return await self.keep(self.secret(16).hex(), session)

    async def find(self, token: str, request: Request) -> Session:
        session = await self.sessions.read(token)
        if session is None:
            raise SessionLost("no such session")
        return session

    async def keep(self, token: str, session: Session) -> str:
        if not await self.sessions.write(token, session):
            raise Conflict("the session has changed in the meantime")
        return token

    async def end(self, token: str) -> None:
        await self.sessions.forget(token)


class TableServer(StoringServer):
    """The same, with a store of tables."""

    store: Tables  # type: ignore[assignment]

    async def start(self) -> None:
        self.sessions = InTables(self.store)


class SessionStore(SessionServers):
    """Stateless servers that share a store, which keeps the sessions on disk."""

    name = "session_store"
    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 3.4.1"
    claims = (
        "no crash loses a session",
        "the store is a single point of failure while it is down",
    )
    tradeoff = Tradeoff(
        wins="sessions_lost", pays="messages per operation", against="stateful_servers",
        measured={"fault": "crash:server-0@1-2"}, kill="server-0",
        events=("notices that server-0 is gone", "instead of server-0"),
        aftermath="The switch sends the users of {dead} to other servers. These read the sessions from the "
        "shared store, so nobody loses a session.",
    )  # fmt: skip

    policy: Policy = parameter("least_connections", "how the switch chooses a server for a request")
    store: Literal["node", "postgresql"] = parameter("node", "where sessions are stored")
    store_servers: int = parameter(
        1, "PostgreSQL servers; 3 or more form a cluster that survives one failure", least=1, most=20
    )

    def build(self, system: System) -> None:
        server: SessionServer
        if self.store == "postgresql":
            database = PostgreSQL((StoredSession,), servers=self.store_servers)
            data = system.component("store", database, cores=self.cores)
            server = TableServer(store=data, seconds=self.seconds)
        else:
            store = Store()
            system.role("store", store)
            server = StoringServer(store=store, seconds=self.seconds)
        self.behind_a_switch(system, server, self.policy)
