"""Looks into the system's stores before a kill and afterwards, to find data that is gone."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import defaultdict
from collections.abc import Collection
from pathlib import Path

from polyarch.diagnosis.copy.durations import FOR_A_LOGIN, QUIET
from polyarch.diagnosis.copy.polling import attempts
from polyarch.diagnosis.copy.system import Subject
from polyarch.diagnosis.oracle.checkers.losses import family_of, loss_at, shown_name
from polyarch.diagnosis.oracle.key_names import queue_name
from polyarch.diagnosis.oracle.outages import Loss
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.own_systems.description.invariants import ignored_in
from polyarch.own_systems.instruments.feeds.feed import Feed
from polyarch.own_systems.products.configuration import Login, logins
from polyarch.own_systems.products.feeds.known import FEEDS
from polyarch.own_systems.products.feeds.triggers import LOG
from polyarch.own_systems.products.known import STORES
from polyarch.own_systems.products.ports import ports_when_up
from polyarch.own_systems.products.product import Contents
from polyarch.own_systems.requests.statuses import words_of
from polyarch.own_systems.system import as_started
from polyarch.runtimes.component import ComponentError


class Stores:
    """The recognised stores of a running system."""

    def __init__(self, subject: Subject) -> None:
        self.subject = subject
        self.names = [name for name in subject.parts if subject.services[name].what in STORES]
        self.unread: dict[str, str] = {}
        """Why a store could not be read."""
        self.latest: dict[str, Contents] = {}
        self.volatile: dict[str, set[str]] = defaultdict(set)
        """By store: the families of names that shrink without any failure."""
        self.ignored = ignored_in(subject.description)
        self.names_seen: dict[str, set[str]] = defaultdict(set)
        """By store: the tables and keys that were left out."""
        self._logins: dict[str, list[Login]] = {}
        self._ports: dict[str, int] = {}
        self._sockets: dict[str, str] = {}

    async def look(self, name: str, names: Collection[str] = (), seconds: float = 0.0) -> Contents | None:
        """What a store holds now; None if that cannot be told within so many ``seconds``."""
        if name not in self.names:
            return None
        service = self.subject.services[name]
        if service.replicas > 1:
            self.unread[name] = "its replicas cannot be told apart"
            return None
        product = STORES[service.what]
        assert product.read is not None
        if service.what == "RabbitMQ":  # it cannot list its queues
            names = {*names, *self.subject.sandbox.queues}
        if name not in self._logins:
            started = await as_started(self.subject.sandbox, service)
            self.subject.system.inspections[name] = started.inspection
            self._logins[name] = logins(product.accounts, started, self.subject.description.services)
        async for _ in attempts(seconds, QUIET):
            errors = []
            for login in self._logins[name]:
                try:
                    found = await asyncio.to_thread(product.read, await self._socket(name), login, names)
                except Exception as error:  # each library has its own
                    errors.append(words_of(str(error)) or type(error).__name__)
                    continue
                self._logins[name] = [login]
                if found is not None:
                    await self._add_unacknowledged(name, found)
                    self.latest[name] = self._without_ignored(name, found)
                return found
        self.unread[name] = errors[0]
        return None

    async def _add_unacknowledged(self, name: str, contents: Contents) -> None:
        """A broker does not count the messages that it has sent to consumers, but it still holds them."""
        connections = await self.subject.connections() if contents.unit == "message" else []
        for one in (one for one in connections if one.target == f"{name}-0"):
            for queue, count in one.unacknowledged.items():
                contents.sizes[queue] = contents.sizes.get(queue, 0) + count
                contents.queues.add(queue)

    def _without_ignored(self, name: str, contents: Contents) -> Contents:
        for key in [*contents.sizes]:
            if key.endswith(LOG) or any(map(Place(name, key.partition(" ")[2]).matches, self.ignored)):
                self.names_seen[name].add(key.partition(" ")[2])
                del contents.sizes[key]
                contents.queues.discard(key)
                contents.forgets = contents.forgets if contents.sizes else {}
        return contents

    async def reader(self, name: str) -> Feed | None:
        """New connections for reading its rows; None if it has no such reader, or accepts no login."""
        make = FEEDS.get(self.subject.services[name].what)
        if make is None or (name not in self.latest and await self.look(name, seconds=FOR_A_LOGIN) is None):
            return None
        feed = make(name, await self._socket(name), self._logins[name][0])
        if operations := self.subject.operations:
            with contextlib.suppress(ComponentError, OSError):  # without a proof, it counts as shared
                feed.why_shared = await operations.why_shared(f"{name}-0", self._ports[name])
        feed.may_instrument = not feed.why_shared
        feed.avoids_triggers = bool(self.subject.description.old_tree)
        return feed

    async def sizes(self) -> dict[tuple[str, str], int]:
        """The number of rows, by store and table."""
        rows: dict[tuple[str, str], int] = {}
        for name in self.names:
            if contents := await self.look(name, seconds=FOR_A_LOGIN):
                rows |= {(name, table.partition(" ")[2]): size for table, size in contents.sizes.items()}
        return rows

    def port_of(self, name: str) -> int:
        """That of a store which has been read."""
        return self._ports[name]

    async def watch(self) -> None:
        """Look at all stores while no fault lies between this look and the last."""
        for name in self.names:
            await self.watched(name)

    async def watched(self, name: str) -> Contents | None:
        """Look at a store, and learn what the application removes from it."""
        before = self.latest.get(name)
        now = await self.look(name, seconds=FOR_A_LOGIN)
        if before is not None and now is not None:
            self.volatile[name] |= {
                family_of(key) for key, n in before.sizes.items() if now.sizes.get(key, -1) < n
            }
        return now

    async def waiting(self) -> dict[str, int]:
        """The lengths of all queues."""
        found = [
            await self.look(name)
            for name in self.names
            if STORES[self.subject.services[name].what].has_queues
        ]
        return {
            queue_name(shown_name(key)): one.sizes[key] for one in found if one for key in sorted(one.queues)
        }

    async def _socket(self, name: str) -> str:
        if name not in self._sockets:
            service, sandbox = self.subject.services[name], self.subject.sandbox
            usual = STORES[service.what].usual_ports
            ports = await ports_when_up(sandbox, await as_started(sandbox, service), usual)
            if not ports:
                raise ConnectionError("it listens on no port")
            door = await sandbox.door(name, ports[0])
            folder = self.subject.janitor.folder / f"store{self.names.index(name)}"
            folder.mkdir(exist_ok=True)
            (link := folder / STORES[service.what].socket).symlink_to(Path(str(door)))
            self._sockets[name], self._ports[name] = str(link), ports[0]
        return self._sockets[name]


def loss_of(before: Contents, after: Contents, volatile: Collection[str]) -> Loss | None:
    """What is gone by now."""
    return loss_at(time.monotonic(), before, after, volatile)
