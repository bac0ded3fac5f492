"""Presents the write transactions of SQLite as messages and hits, like those of the wires."""

from __future__ import annotations

import dataclasses
import itertools
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from polyarch.diagnosis.copy.system import Subject
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.observation import Timed
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.transactions.records import Fault, Hold, Report, Strike, Transaction
from polyarch.runtimes.links.call_faults import REQUEST, Action, Hit, Message, Orders, Point, Seen


@dataclasses.dataclass
class Holding:
    """How a transaction is to be held, and what has come of it."""

    at: Hold = "write-lock"
    reads: int = 0
    """See ``Strike``."""
    is_control: bool = False
    was_overtaken: bool = False
    """Whether the other request was answered meanwhile."""
    resumed: Transaction | None = None
    """The held transaction, if it has got its write lock in the end."""


class _Aimed(NamedTuple):
    point: Point
    fault: Fault


class SqliteCalls:
    """The tracers of the processes that can write to a database."""

    def __init__(self, subject: Subject) -> None:
        self.subject, self.holding = subject, Holding()
        self.obstacles: dict[str, str] = {}
        """Why a service cannot be traced."""
        self.is_paused = False
        """Set while people use the system.  Tracing slows it, so its transactions collide more often."""
        self.has_met_a_timer = False
        self.has_missed = False
        """Whether a fault may have struck another transaction, such as a timer's."""
        self._orders = Orders(services={})
        self._aimed: dict[str, list[_Aimed]] = {}
        """By traced process."""
        self._strikes: dict[Point, Strike] = {}
        self._hits: list[Hit] = []
        self._counts = Counter[tuple[str, str]]()
        self._transactions: dict[Point, Transaction] = {}
        self._names = defaultdict[tuple[str, int], set[str]](set)
        """By process and thread, the names of all its transactions so far."""

    async def begin(
        self, orders: Orders, databases: Mapping[str, Collection[str]], usual: Mapping[Call, Timed]
    ) -> None:
        """``databases``: by service.  ``usual``: the calls of the request that the faults aim at."""
        self._orders, self._hits, self._strikes, self._transactions = orders, [], {}, {}
        self._counts, self.has_missed, self.has_met_a_timer = Counter(), False, False
        if self.is_paused or orders.only:  # only a load has such orders
            await self.end()
            return
        for process in self.subject.programs:
            if (names := databases.get(service_of(process))) and not self.subject.is_resting(process):
                aimed = self._aimed[process] = [
                    _Aimed(point, fault)
                    for point, action in orders.faults
                    if (point.caller, point.callee) == (orders.services[process], SQLITE)
                    and (fault := self._fault(process, point, action, usual))
                ]
                faults = [dataclasses.asdict(one.fault) for one in aimed]
                await self._ask(process, step="begin", databases=sorted(names), faults=faults)

    async def end(self) -> None:
        """Let the programs run at full speed."""
        while self._aimed:
            await self._ask(self._aimed.popitem()[0], step="end")

    async def added_to(self, seen: Seen, step: str) -> Seen:
        """What the wires have seen at this step, with the transactions.  Hits keep their places."""
        messages, struck = [*seen.messages], len(self._strikes)
        self._hits = [*{hit.point: hit for hit in (*self._hits, *seen.hits)}.values()]
        for process, aimed in [*self._aimed.items()]:
            spent = [number for number, one in enumerate(aimed) if one.point in self._strikes]
            report = await self._ask(process, step=step, spent=spent)
            events: list[Strike | Transaction] = [*report.strikes, *report.transactions]
            for event in sorted(events, key=_time_of):
                if isinstance(event, Strike):
                    messages.append(self._struck(process, aimed[event.fault].point, event))
                elif event.fault is None:
                    self._names[process, event.thread].add(event.name)
                    messages += self._passed(self._orders.services[process], event)
                else:
                    messages += self._ended(aimed[event.fault], event)
        seen = replace(seen, messages=messages, hits=[*self._hits])
        if len(self._strikes) > struck:  # replicas must not strike the next request
            return await self.added_to(seen, "look")
        return seen

    def described(self, timed: Timed) -> Timed:
        """A call with its database and its tables, if it is a transaction."""
        found = self._transactions.get(timed.call.point(reply=False))
        return replace(timed, database=found.database, tables=tuple(found.tables)) if found else timed

    def _has_timer(self, caller: str) -> bool:
        """Whether a service also takes a write lock without any request."""
        return any(one[:2] == (caller, SQLITE) for one in self._orders.idle)

    async def _ask(self, process: str, **order: object) -> Report:
        assert self.subject.operations is not None
        report = msgspec.convert(await self.subject.operations.transactions(process, order), Report)
        if report.obstacle:
            self.obstacles[service_of(process)] = report.obstacle
        return report

    def _fault(self, process: str, point: Point, action: Action, usual: Mapping[Call, Timed]) -> Fault | None:
        own = [one for call, one in usual.items() if (call.caller, call.callee) == (point.caller, SQLITE)]
        earlier = [*itertools.takewhile(lambda one: one.call.point(reply=point.reply) != point, own)]
        if earlier == own:
            return None
        database = own[len(earlier)].database
        after = [one.call.name for one in earlier if one.database == database]
        timers = [
            thread
            for (owner, thread), names in self._names.items()
            if owner == process and all(self._is_idle(point.caller, name) for name in names)
        ]
        if action == "hold":
            return Fault(self.holding.at, database, after, self.holding.reads, timers)
        return Fault("fail" if action == "drop" else "stop-after", database, after, spared=timers)

    def _struck(self, process: str, point: Point, strike: Strike) -> Message:
        self._strikes[point], self.holding.reads = strike, strike.reads
        self._hits.append(Hit(point, process, 0, waiting=False))
        if self._counts[point.caller, point.name] >= point.occurrence:
            self.has_missed = True
        self._counts[point.caller, point.name] = point.occurrence
        return Message(replace(point, reply=False), strike.time, REQUEST, 0)

    def _ended(self, aimed: _Aimed, transaction: Transaction) -> list[Message]:
        point = aimed.point
        if aimed.fault.action == "fail":
            return []
        self._transactions[replace(point, reply=False)] = transaction
        self.holding.resumed = transaction
        if transaction.tables and self._is_idle(point.caller, transaction.name):
            self.has_missed = True
        return [Message(replace(point, reply=True), transaction.end, 0, point.occurrence)]

    def _passed(self, caller: str, transaction: Transaction) -> list[Message]:
        name = transaction.name
        if self._is_idle(caller, name):
            self.has_met_a_timer = True
            return []
        for point, action in self._orders.faults if self._has_timer(caller) else ():
            strike = self._strikes.get(point)
            if strike and action == "drop" and point.name == name and strike.thread != transaction.thread:
                self.has_missed = True
        self._counts[caller, name] += 1
        point = Point(caller, SQLITE, name, False, self._counts[caller, name])
        self._transactions[point] = transaction
        return [
            Message(point, transaction.begin, REQUEST, 0),
            Message(replace(point, reply=True), transaction.end, 0, point.occurrence),
        ]

    def _is_idle(self, caller: str, name: str) -> bool:
        return (caller, SQLITE, name, REQUEST) in self._orders.idle


def _time_of(event: Strike | Transaction) -> float:
    return event.time if isinstance(event, Strike) else event.end
