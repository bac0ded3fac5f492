"""Removes a dead consumer from its groups when it starts again.

Otherwise its successor would wait until its session has timed out, which by default takes 45 s.  The client
chooses that timeout, so no setting of the broker can shorten it.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from typing import TYPE_CHECKING, cast

from polyarch.own_systems.products.catalogue.kafka.broker import Broker
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError

if TYPE_CHECKING:
    from polyarch.own_systems.instruments.interface import Sandbox
    from polyarch.own_systems.instruments.operations import Connection, Operations

_PATIENCE = 1.0
"""Seconds for which a broker may delay a start.  An experiment may have paused it."""


class Memberships:
    """Those of one process."""

    def __init__(self) -> None:
        self.known: dict[tuple[str, int], set[tuple[str, str]]] = {}
        """By the broker's process and port: the groups, each with a member."""

    def add(self, connections: Iterable[Connection], process: str) -> None:
        for connection in connections:
            if connection.source == process and connection.members:
                self.known.setdefault((connection.target, connection.port), set()).update(connection.members)

    async def note(self, sandbox: Sandbox, process: str) -> None:
        """Look at the connections of a process, which are gone once it has died."""
        has_kafka = any(service.what == "Kafka" for service in sandbox.description.services)
        if has_kafka and hasattr(sandbox, "connections"):  # a cluster cannot list them
            with contextlib.suppress(ComponentError, OSError, SessionError):
                self.add(await cast("Operations", sandbox).connections(), process)

    async def end(self, sandbox: Sandbox) -> None:
        """Tell the brokers that belong to the run.  Where that fails, the sessions time out as usual."""
        brokers = {service.name for service in sandbox.description.services if service.what == "Kafka"}
        while self.known:
            (process, port), members = self.known.popitem()
            service = process.rpartition("-")[0]
            with contextlib.suppress(ComponentError, OSError, SessionError, ValueError):
                if service in brokers and not await cast("Operations", sandbox).why_shared(process, port):
                    await asyncio.to_thread(_remove, str(await sandbox.door(service, port)), members)


def _remove(path: str, members: Iterable[tuple[str, str]]) -> None:
    with contextlib.closing(Broker(path, _PATIENCE)) as broker:
        for group, member in members:
            broker.remove(group, member)
