"""A running store: its start, the first calls of its adapter, and waiting until it is whole."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import AsyncIterator, Coroutine, Iterable, Iterator, Sequence
from typing import Any, TypeVar

from polyarch.checking.stores.clients import AdapterError, Client, Host
from polyarch.checking.stores.promises import Settings, ask_guarantees, methods_for, unknown_guarantees
from polyarch.checking.stores.records import Operation
from polyarch.checking.stores.site import Site, open_site
from polyarch.checking.stores.subject import Subject
from polyarch.own_systems.description.logs import with_logs
from polyarch.own_systems.description.model import omissions
from polyarch.own_systems.instruments.messages import Started
from polyarch.own_systems.products.adapter import FAILOVER, Layout
from polyarch.own_systems.products.ports import ports_when_up
from polyarch.own_systems.system import as_started
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise.guardian import Janitor

T = TypeVar("T")

FIRST_CALLS = 30.0
"""Seconds in which each method of the adapter must succeed once, and then the store must become whole."""
RECOVERY = 90.0
"""Seconds in which a healed store must become whole."""
STRAGGLERS = 8.0
"""Seconds to wait for the other members once one works, and for the store after what looks like a bug."""
_PREPARING = 25.0
"""Seconds to wait for what a built-in adapter finds lacking."""
_BUGS = ("NameError", "AttributeError", "TypeError", "ImportError", "ModuleNotFoundError", "NotImplemented")


async def together(work: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """The results of concurrent work; the first exception cancels the rest."""
    tasks = [asyncio.create_task(one) for one in work]
    try:
        return await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


@contextlib.asynccontextmanager
async def running(subject: Subject) -> AsyncIterator[Cluster]:
    """A store that works; all its processes end with the context.  ``ComponentError`` if it does not start,
    ``AdapterError`` if its adapter does not work."""
    async with await Janitor.start() as janitor:
        description = subject.description
        if subject.on == "local" and subject.product is not None and subject.product.on_local:
            description = subject.product.on_local(description, janitor.folder)
        cluster = Cluster(subject, await open_site(janitor, description))
        try:
            try:
                await cluster.start()
            except AdapterError as error:
                await cluster.check_members()
                if ended := await cluster.first_ended([service.name for service in cluster.subject.servers]):
                    raise ComponentError(f"{ended}; then {error}") from None  # it may have set the store up
                if left_out := omissions(description):
                    raise AdapterError(f"{error}; {left_out}") from None
                raise
            await cluster.check_members()
            yield cluster
        except ComponentError as error:
            logs = cluster.sandbox.description.logs
            raise ComponentError(str(error) if logs in str(error) else with_logs(str(error), logs)) from None
        finally:
            for host in cluster.hosts:
                host.close()


class Cluster:
    """The services of a store, and the hosts of its clients."""

    def __init__(self, subject: Subject, site: Site) -> None:
        self.subject, self.site, self.sandbox = subject, site, site.sandbox
        self.label = str(subject.adapter or f"the adapter for {subject.name}")
        self.hosts = [Host(member, self.label) for member in subject.members]
        self.active: list[Host] = []
        """Those at whose members the adapter works."""
        self.readers: list[Host] = []
        self.unserved: set[int] = set()
        """The clients that a round has waited for in vain, such as writers at a replica."""
        self.unread: dict[str, str] = {}
        """By member: why no read succeeded there before the first round."""
        self.settings = Settings(subject, {})
        self.promises: tuple[str, ...] = ()
        self.methods: list[str] = []
        """The methods that the promises need."""
        self.values = itertools.count(1)
        """Every written value is new."""
        self.warnings: dict[str, None] = {}
        self._causes: dict[str, str] = {}
        """Why each process ended while the store was starting."""
        self.leading: str | None = None
        """The role of the adapter that knows the leader."""
        self.failover_within = FAILOVER
        """Seconds to wait for a failover; 0 if nothing could perform one."""
        self.elects = False
        """Whether its configuration says that it fails over."""
        self.observes = False
        """Whether a built-in adapter can tell what is lacking."""

    @contextlib.contextmanager
    def clients(
        self, hosts: Sequence[Host], zero: float = 0.0, role: str = "client"
    ) -> Iterator[list[Client]]:
        """A new client at each of these hosts."""
        clients = [Client(host, -1, zero, role) for host in hosts]
        try:
            yield clients
        finally:
            for client in clients:
                client.close()

    # -- starting -----------------------------------------------------------------------------------------

    async def start(self) -> None:
        """Start the services and the hosts, and wait until the store is whole."""
        processes = [f"{s.name}-{n}" for s in self.subject.description.services for n in range(s.replicas)]
        started = await together(map(self._start, processes))
        await self._forget_tasks()
        subject, product = self.subject, self.subject.product
        services = {service.name: service for service in subject.description.services}
        ports = {one.process.rpartition("-")[0]: one.ports for one in started}
        layout = Layout(services, ports, subject.members, list(subject.machines.values()))
        modules = [product.module, *product.libraries] if product else []
        if product is not None:
            inspected = await together(as_started(self.sandbox, service) for service in subject.servers)
            layout = layout._replace(inspected={service.name: service for service in inspected})
            for member in subject.members:
                ports[member] = await ports_when_up(self.sandbox, layout.as_started(member), product.ports)
            self.failover_within, self.elects = product.failover_within(layout), product.elects_in(layout)
        told = {
            "adapter": await self.site.prepare(modules, subject.adapter),
            "module": product.module if product else "",
            "libraries": modules,
            "settings": product.settings(layout) if product else {},
            "addresses": self.site.address_file,
            "names": {name: s.name for s in subject.servers for name in (s.name, *s.aliases, *s.addresses)},
        }

        async def start_host(place: int, host: Host) -> None:
            await host.start(self.site.sockets / f"host{place}", self.site.launch, told)

        await together(itertools.starmap(start_host, enumerate(self.hosts)))
        offered = self.hosts[0].methods
        self._choose_promises()
        await self._first_calls()
        self.leading = next(
            (role for role in ("client", "observer") if "leader" in offered.get(role, ())), None
        )
        self.observes = "lacking" in offered.get("observer", ())
        await self._forget_tasks()
        if problem := await self.until_whole(FIRST_CALLS):
            raise AdapterError(
                f"{self.label}: before any fault, {problem}; is the adapter right, and are "
                f"{', '.join(subject.members)} the members of one store?"
            )
        await self._ask_settings()  # only now is it certain that the store answers, and has been set up
        self._choose_promises()
        if left_out := omissions(subject.description):
            self.warnings[left_out] = None
        if not self.settings.fails_over:
            self.failover_within, self.elects = 0.0, False

    def _choose_promises(self) -> None:
        offered = self.hosts[0].methods["client"]
        self.promises = self.settings.choose(offered, self.label)
        self.methods = methods_for(self.promises, offered)

    async def _start(self, process: str) -> Started:
        try:
            started = await self.site.start(process)
        except ComponentError:
            await self._forget_tasks()
            if process in self.subject.processes([service.name for service in self.subject.servers]):
                raise
            started = Started(process=process, seconds=0.0, ports=(), completed=True)
        if started.completed:
            self.subject = self.subject.with_task(process)
        return started

    async def check_members(self) -> None:
        """``ComponentError`` if a member has ended: then the adapter is not to blame, and the others would
        be tested without it."""
        await self._forget_tasks()
        if ended := await self.first_ended(self.subject.members):
            raise ComponentError(ended)

    async def first_ended(self, services: Sequence[str]) -> str:
        """Which of these services ended while the store was starting, and why; empty if none did."""
        running = await self.sandbox.used() if self._causes else {}
        for process in self.subject.processes(services):
            if process in self._causes and process not in running:
                return f"{process.removesuffix('-0')} ended before any fault: {self._causes[process]}"
        return ""

    async def _forget_tasks(self) -> None:
        """A service that sets the cluster up and then ends is rarely declared as a task."""
        for ended in await self.sandbox.ended():
            self._causes[ended.process] = ended.cause
            if not ended.status:
                self.subject = self.subject.with_task(ended.process)
        for host in (host for host in self.hosts if host.member not in self.subject.members):
            host.close()
        self.hosts, self.active, self.readers = (
            [host for host in hosts if host.member in self.subject.members]
            for hosts in (self.hosts, self.active, self.readers)
        )

    async def _ask_settings(self) -> None:
        if "guarantees" in self.hosts[0].methods.get("observer", ()):
            unknown = unknown_guarantees(self.subject)
            with self.clients(self.hosts, role="observer") as observers:
                found = await together(
                    ask_guarantees(observer, STRAGGLERS, unknown) for observer in observers
                )
            told = {host.member: one for host, one in zip(self.hosts, found) if one is not None}
            self.settings = Settings(self.subject, told or dict.fromkeys(self.subject.members, unknown))

    async def _first_calls(self) -> None:
        """Wait until each method has worked, to tell a broken adapter from a broken store."""
        works: dict[Host, set[str]] = {host: set() for host in self.hosts}
        errors: dict[tuple[str, str], str] = {}
        reading = "get" if "get" in self.methods else "transact"

        async def try_out(client: Client) -> None:
            while True:
                for method in (m for m in self.methods if m not in works[client.host]):
                    key, value = f"polyarch-first-{next(self.values)}", next(self.values)
                    arguments: dict[str, tuple[Any, ...]] = {
                        "get": (key,),
                        "put": (key, value),
                        "compare_and_set": (key, 0, value),
                        "transact": ([("append", f"{key}-list", value), ("r", f"{key}-list", None)],),
                    }
                    done = await client.call(method, *arguments[method])
                    if done.outcome == "ok":
                        works[client.host].add(method)
                    errors[method, client.member] = done.error
                await asyncio.sleep(0.2)

        async def watch() -> None:
            began = since = time.monotonic()
            while not any(task.done() for task in trying):
                now = time.monotonic()
                if missing := [m for m in self.methods if not any(m in some for some in works.values())]:
                    since = now
                    failed = [(m, member, e) for (m, member), e in errors.items() if m in missing]
                    is_bug = failed and all(error.startswith(_BUGS) for _, _, error in failed)
                    if failed and now - began > (STRAGGLERS if is_bug else FIRST_CALLS):
                        method, member, error = failed[0]
                        raise AdapterError(
                            f"{self.label}: {method} never succeeded in {now - began:.0f} s, before any "
                            f"fault; at {member}: {error}"
                        )
                elif all(reading in some for some in works.values()) or now - since > STRAGGLERS:
                    return
                await asyncio.sleep(0.05)
            await next(task for task in trying if task.done())

        with self.clients(self.hosts) as clients:
            trying = [asyncio.create_task(try_out(client)) for client in clients]
            try:
                await watch()
            finally:
                for task in trying:
                    task.cancel()
                await asyncio.gather(*trying, return_exceptions=True)
        self.active = [host for host in self.hosts if works[host]]
        self.readers = [host for host in self.hosts if reading in works[host]]
        unread = (host.member for host in self.hosts if host not in self.readers)
        self.unread = {member: errors.get((reading, member), "no answer") for member in unread}
        if idle := [host.member for host in self.hosts if not works[host]]:
            why = errors.get((self.methods[0], idle[0]), "no answer")
            self.warnings[f"the adapter does not work at {', '.join(idle)}, so no client is there: {why}"] = (
                None
            )

    # -- being whole --------------------------------------------------------------------------------------

    async def until_whole(self, seconds: float) -> str:
        """Wait until writes succeed, and every member shows all of them: two sides that each accept writes
        are not whole.  Returns what is still wrong after that time, or an empty text."""
        await self._until_prepared()
        until, lag = time.monotonic() + seconds, 1.0
        while True:
            with self.clients(self.active) as clients:
                marks = await together(map(self._mark, clients))
                problem = f"no write succeeds: {marks[0].error}"
                if written := [mark for mark in marks if mark.outcome == "ok"]:
                    readers = [client for client in clients if client.host in self.readers]
                    found = await together(self._unseen(client, written, lag) for client in readers)
                    problem, lag = next(filter(None, found), ""), min(1.5 * lag, 10.0)
            if not problem or time.monotonic() > until:
                return problem
            await asyncio.sleep(0.2)

    async def _until_prepared(self) -> None:
        """A cluster may accept writes long before it could survive a fault."""
        until = time.monotonic() + _PREPARING
        with self.clients(self.hosts[:1], role="observer") as (observer,):
            while self.observes:
                done = await observer.call("lacking")
                if done.outcome == "ok" and not done.value:
                    return
                if time.monotonic() > until:
                    self.observes = False
                    self.warnings[f"after {_PREPARING:g} s of waiting, {done.value or done.error}"] = None
                await asyncio.sleep(0.25)

    async def _mark(self, client: Client) -> Operation:
        value = next(self.values)
        if "put" in self.methods:
            return await client.call("put", f"polyarch-mark-{value}", value)
        return await client.call("transact", [("append", f"polyarch-mark-{value}", value)])

    async def _unseen(self, client: Client, marks: Sequence[Operation], seconds: float) -> str:
        until = time.monotonic() + seconds
        for mark in marks:
            while True:
                if mark.name == "put":
                    read = await client.call("get", mark.arguments[0])
                    seen = read.value == mark.arguments[1]
                else:
                    ((_, key, value),) = mark.arguments[0]
                    read = await client.call("transact", [("r", key, None)])
                    seen = read.outcome == "ok" and value in read.value[0][2]
                if seen:
                    break
                if time.monotonic() > until:
                    if read.error:
                        return f"reads fail at {client.member}: {read.error}"
                    return f"a read at {client.member} does not return what was written at {mark.member}"
                await asyncio.sleep(0.05)
        return ""
