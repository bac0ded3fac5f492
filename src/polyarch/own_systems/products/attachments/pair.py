"""A primary and its standby behind one address, as a managed database has them.

The primary only seems to die: the programs lose it, and the standby stops following it.  It keeps running,
because the standby lives in its container, and because later experiments rewind its data."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence

from polyarch.own_systems.instruments.egress import joined
from polyarch.own_systems.products.attachments.database import Database
from polyarch.own_systems.products.attachments.standby import Standby

DETECTION = 2.0
"""Seconds for which the address leads nowhere after a crash.  Real failover monitors take longer."""


class Pair:
    """The two servers, and all connections of the programs."""

    def __init__(self, standby: Standby) -> None:
        self.standby, self.primary = standby, standby.primary
        self.store, self.product = self.primary.service.name, self.primary.service.what
        self.others: Sequence[str] = ()
        """The journey's further databases, which do not fail."""
        self.has_followed = False
        """Whether a program has connected to the new primary."""
        self._leader: Database | None = self.primary
        self._clients: set[asyncio.StreamWriter] = set()
        self._is_demoted = False
        self._lost_in_the_crash = 0

    @property
    def connections(self) -> int:
        """The number of those that are open."""
        return len(self._clients)

    @contextlib.asynccontextmanager
    async def serving(self, programs: Sequence[str]) -> AsyncIterator[Pair]:
        """Take the new connections of these processes.  At the end, the old primary is the primary again."""
        async with self.primary.detour(self._serve, programs):
            try:
                yield self
            finally:
                if self._is_demoted:
                    await self.standby.allow_writes_on_the_primary(True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._leader is None:
            return
        self.has_followed |= self._leader is self.standby.server
        self._clients.add(writer)
        try:
            await joined(self._leader.streams)(reader, writer)
        finally:
            self._clients.discard(writer)

    async def catch_up(self) -> None:
        """Let the standby apply what an experiment has prepared."""
        await self.standby.catch_up()

    async def crash(self) -> None:
        """Close all connections, and promote the standby with whatever it has received."""
        self._leader = None
        for client in list(self._clients):
            client.transport.abort()
        await asyncio.gather(self.standby.promote(), asyncio.sleep(DETECTION))
        self._lost_in_the_crash = await self.standby.missed()
        self._leader = self.standby.server

    async def pause(self) -> None:
        """Take as long as a crash, and do nothing."""
        await asyncio.sleep(DETECTION)

    async def switch_over(self) -> None:
        """Promote the standby without any loss.  The old primary keeps its connections, but is read-only."""
        self._is_demoted = True
        await self.standby.allow_writes_on_the_primary(False)
        await self.standby.catch_up()
        await self.standby.promote()
        self._leader = self.standby.server

    async def lost(self) -> int:
        """The number of transactions that the old primary has committed, and that the new one lacks."""
        return await self.standby.missed() if self._is_demoted else self._lost_in_the_crash
