"""One user on an otherwise idle system: sends a request, watches the wires, and waits for its effects."""

from __future__ import annotations

import contextlib
import itertools
import re
from collections import Counter
from collections.abc import Callable, Sequence

from polyarch.components.base import ComponentError
from polyarch.components.call_faults import Action, Hit, Message, Orders, Point
from polyarch.core import Done, Failure, Operation, Random
from polyarch.core.control import Experimenter
from polyarch.diagnosis.breaking import Breaker
from polyarch.diagnosis.calls.figures import Change, Figure, Snapshot, change_between
from polyarch.diagnosis.costs import service_of
from polyarch.diagnosis.rows import EXPIRING, WAITING, Reader, Row
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.users import Scripted
from polyarch.own_systems.workload.statuses import words_of
from polyarch.own_systems.workload.visits import Script

LOOK = 0.03
"""Seconds between two looks at the wires."""
_LOCK = re.compile(r"(?i)(?<![bc])lock|mutex")
_RESTLESS = 5.0
"""Seconds beyond its patience for which a wait goes on if the wires never fall silent."""


class Unreadable(Exception):
    """A store could not be read."""


class Visitor:
    """The means of the experiments."""

    def __init__(self, breaker: Breaker, users: Scripted) -> None:
        self.users, self.subject, self.stores = users, breaker.subject, breaker.stores
        self.random, self.numbers = Random(breaker.trial.question.seed).fork("calls"), itertools.count()
        self.services = {
            process: _first_twin(breaker, service_of(process)) for process in self.subject.programs
        }
        self.ignored = self.stores.ignored
        self.readers: dict[str, Reader | None] = {}
        """The stores that are compared.  Of those without a reader, only the queues are seen."""
        self.limits: list[str] = []
        self.idle: frozenset[tuple[str, str, str, int]] = frozenset()
        self.restless: set[Figure] = set()
        """The figures that change without any request."""
        self.messages: list[Message] = []
        self.hits: list[Hit] = []
        self.active = 0.0
        """The time of the latest message."""
        self.ended: list[str] = []
        """The services that have ended by themselves, once for each time."""
        self.left_down: dict[str, str] = {}
        """Those that no restart policy would have started again in this experiment, with their errors."""

    # -- stores -------------------------------------------------------------------------------------------

    async def find_stores(self) -> None:
        """Choose the stores that can be compared.  Replicas only repeat their primary."""
        self.readers = {}
        for name in self.stores.names:
            contents = await self.stores.look(name, patience=1.0)
            if contents is not None and contents.primary and name not in self.ignored:
                self.readers[name] = await self.stores.reader(name)
                try:
                    await self._rows(name)
                except Unreadable as error:
                    self.limits.append(f"{error}.")
                    del self.readers[name]

    async def _rows(self, name: str) -> list[Row]:
        if (reader := self.readers[name]) is None:
            if (contents := await self.stores.look(name)) is None:
                raise Unreadable(f"{name} could not be read")
            return [
                Row(key.partition(" ")[2], WAITING if key in contents.queues else contents.unit, weight=size)
                for key, size in contents.sizes.items()
            ]
        try:
            rows = await reader.rows()
        except Exception as error:  # each library has its own
            await reader.close()
            raise Unreadable(
                f"{name} could not be read: {words_of(str(error)) or type(error).__name__}"
            ) from None
        if self.subject.is_cache(name):  # it may hold queues and locks as well
            return [
                row
                if row.unit in ("entry", WAITING) or _LOCK.search(row.name)
                else row._replace(unit=EXPIRING)
                for row in rows
            ]
        return rows

    async def snapshot(self) -> Snapshot:
        """All data now."""
        return Counter([(name, row) for name in self.readers for row in await awaited(self._rows(name))])

    def change(self, before: Snapshot, after: Snapshot) -> dict[Figure, float]:
        """The change in the figures that count."""
        found = change_between(before, after).items()
        return {f: n for f, n in found if f not in self.restless and not any(map(f.matches, self.ignored))}

    async def read_back(self, x: Experimenter, done: Done, *, again: bool = False) -> int | None:
        """How often the user's own audit finds the work of a request."""
        with contextlib.suppress(Failure):
            return (await self.subject.job.look(x.client, everything=again)).times(done)
        return None

    # -- requests -----------------------------------------------------------------------------------------

    def visit(self, script: Script) -> Sequence[Operation]:
        """The requests of a new visit."""
        return tuple(script.visit(self.random, f"calls {next(self.numbers)}", "" if script.new_user else "0"))

    async def send(self, x: Experimenter, operation: Operation) -> Done:
        """Send a request.  It stays out of the history, or a later fault would be blamed for its fate."""
        kept = len(self.users.history)
        (done,) = await self.users.follow(x, (operation,))
        del self.users.history[kept:]
        return done

    async def watch(
        self, x: Experimenter, mark: str = "", faults: Sequence[tuple[Point, Action]] = ()
    ) -> None:
        """Begin to count messages."""
        orders = Orders(services=self.services, idle=self.idle, mark=mark, faults=tuple(faults))
        await awaited(self.subject.sandbox.calls("begin", orders))
        self.messages, self.hits, self.active = [], [], x.now

    async def look(self, x: Experimenter, step: str = "look") -> bool:
        """Fetch messages and hits, and start the processes that have ended.  True if there is news."""
        seen = await awaited(self.subject.sandbox.calls(step))
        new = [one for one in seen.messages if one.point.caller not in self.stores.names]
        self.messages, self.hits = self.messages + new, seen.hits
        ended = {one.process: one for one in await awaited(self.subject.sandbox.ended())}
        for process, end in ended.items():
            self.ended.append(service_of(process))
            if not self.subject.services[service_of(process)].returns_after(end.status):
                self.left_down[self.services[process]] = end.cause
            with contextlib.suppress(ComponentError):
                await awaited(self.subject.programs[process].revive())
        if news := bool(new or ended or step != "look"):
            self.active = x.now
        return news

    async def settled(
        self, x: Experimenter, before: Snapshot, quiet: float, patience: Callable[[Change], float]
    ) -> Snapshot:
        """The data, when the wires have been silent for ``quiet`` seconds, and for the ``patience`` that the
        change so far deserves."""
        begin = x.now
        while True:
            await self.look(x)
            if x.now < self.active + quiet and x.now < begin + quiet + _RESTLESS:
                await x.sleep(LOOK)
                continue
            silence, after = x.now - self.active, await self.snapshot()
            wanted = patience(self.change(before, after))
            if (silence >= wanted and not await self.look(x)) or x.now > begin + wanted + _RESTLESS:
                return after
            await x.sleep(min(0.1 + silence / 2, max(0.0, wanted - silence)))

    async def rest(self) -> None:
        """Leave the system to other experiments."""
        await self.subject.sandbox.calls("end")
        for reader in filter(None, self.readers.values()):
            await reader.close()
        await self.subject.sandbox.exchanges()


def mark_of(operation: Operation | Done) -> str:
    """The value of ``{unique}`` in its visit."""
    return str(operation.arguments[4].get("unique", ""))


def _first_twin(breaker: Breaker, name: str) -> str:
    """``web1`` for ``web2``: a balancer sends each visit to another one."""
    services = breaker.subject.services
    twins = [
        other
        for other in ([] if services[name].what else breaker.peers(name))
        if re.sub(r"\d+|[-_][a-z]$", "", other) == re.sub(r"\d+|[-_][a-z]$", "", name)
    ]
    return min([name, *twins])
