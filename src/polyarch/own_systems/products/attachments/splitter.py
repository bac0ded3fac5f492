"""Sends all of an application's statements to the primary, or all to a standby, as an experiment says.

Many pools fail a request when they find a connection closed.  So a connection to PostgreSQL stays open, and
has a session on each server.  It changes sides between two transactions, and takes its settings and prepared
statements along.  MySQL's connections are often encrypted, so they are closed instead."""

from __future__ import annotations

import asyncio
import contextlib
import re

from polyarch.own_systems.instruments.egress import Streams, joined
from polyarch.own_systems.products.attachments.database import POSTGRESQL, Database
from polyarch.own_systems.products.catalogue.postgresql.session_state import setting_in
from polyarch.own_systems.products.catalogue.postgresql.wire import Message, query, read_message, read_startup

_OF_THE_SESSION = re.compile(r"(?i)(RESET|DISCARD|DEALLOCATE|PREPARE(?!\s+TRANSACTION))\b")
_SYNC = bytes(Message(b"S"))
_NOTICING = 0.05
"""Seconds in which a closed connection's end passes through the wires."""


class Splitter:
    """All connections of the programs."""

    def __init__(self, primary: Database, standby: Database) -> None:
        self.primary, self.standby, self.chosen = primary, standby, primary
        self._plain: set[asyncio.StreamWriter] = set()

    async def choose(self, server: Database) -> None:
        """Send further transactions there."""
        self.chosen = server
        if self._plain:
            await asyncio.sleep(_NOTICING)  # a program that connects for each request is just closing them
        if self._plain:
            for client in list(self._plain):
                client.close()
            await asyncio.sleep(_NOTICING)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward a program's connection."""
        if self.primary.service.what == POSTGRESQL:
            await _Connection(self, writer, await read_startup(reader, writer)).forward(reader)
            return
        self._plain.add(writer)
        try:
            await joined(self.chosen.streams)(reader, writer)
        finally:
            self._plain.discard(writer)


class _Session:
    """One server's side of a connection."""

    def __init__(self, streams: Streams, client: asyncio.StreamWriter) -> None:
        self.reader, self.writer = streams
        self.missed: list[bytes] = []
        """What has changed the other session since this one was last used."""
        self._awaited = 1
        """The number of ReadyForQuery messages to come.  The first ends the login."""
        self._is_in_transaction = self._is_unsynced = False
        self._hidden: asyncio.Event | None = None
        """While answers are kept from the client: their end."""
        self._answering = asyncio.create_task(self._answer(client))

    @property
    def is_idle(self) -> bool:
        return not (self._awaited or self._is_in_transaction or self._is_unsynced)

    def send(self, message: Message) -> None:
        if message.kind in b"QSF":
            self._awaited += 1
        self._is_unsynced = message.kind in b"PBDECH"
        self.writer.write(bytes(message))

    async def catch_up(self) -> None:
        """Wait for its login, and repeat what it has missed, unseen by the client."""
        if self._answering.done():
            raise ConnectionResetError
        self._awaited += len(self.missed)
        self.writer.write(b"".join(self.missed))
        self.missed.clear()
        if self._awaited:
            self._hidden = asyncio.Event()
            await self._hidden.wait()

    async def _answer(self, client: asyncio.StreamWriter) -> None:
        with contextlib.closing(client), contextlib.suppress(OSError, EOFError):
            while (message := await read_message(self.reader)) and not client.is_closing():
                if self._hidden is None or message.kind == b"A":  # a notification
                    client.write(bytes(message))
                if message.kind == b"Z":
                    self._awaited -= 1
                    self._is_in_transaction = message.body != b"I"
                    if not self._awaited:
                        self._reveal()
                await client.drain()
        self._reveal()

    def _reveal(self) -> None:
        if self._hidden is not None:
            self._hidden.set()
            self._hidden = None


class _Connection:
    """A client of PostgreSQL.  It logs in at the primary."""

    def __init__(self, splitter: Splitter, client: asyncio.StreamWriter, startup: bytes) -> None:
        self.splitter, self.client, self.startup = splitter, client, startup
        self.sessions: list[_Session] = []

    async def _open(self, server: Database) -> _Session:
        self.sessions.append(_Session(await server.streams(), self.client))
        self.sessions[-1].writer.write(self.startup)
        return self.sessions[-1]

    async def forward(self, reader: asyncio.StreamReader) -> None:
        splitter = self.splitter
        try:
            other = standby = await self._open(splitter.standby)
            await standby.catch_up()
            current = await self._open(splitter.primary)
            while True:
                message = await read_message(reader)
                is_misplaced = (current is standby) != (splitter.chosen is splitter.standby)
                if is_misplaced and current.is_idle and begins_a_statement(message):
                    current, other = other, current
                    await current.catch_up()
                other.missed += session_changes(message)
                current.send(message)
                await current.writer.drain()
        finally:
            for session in self.sessions:
                session.writer.close()


def begins_a_statement(message: Message) -> bool:
    """A Bind without a statement's name belongs to the Parse before it."""
    return message.kind in b"QP" or (message.kind == b"B" and bool(message.text(1)))


def session_changes(message: Message) -> list[bytes]:
    """What another session needs of a client's message.  Each part is answered by one ReadyForQuery."""
    changes = [
        bytes(query(statement))
        for statement in message.statements
        if _OF_THE_SESSION.match(statement) or (setting_in(statement) and statement[:2].upper() == "SE")
    ]
    is_named = message.kind == b"P" and bool(message.text(0))
    if is_named or (message.kind == b"C" and message.body.startswith(b"S")):
        changes.append(bytes(message) + _SYNC)
    return changes
