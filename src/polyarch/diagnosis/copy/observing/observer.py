"""Watches the wires, the stores and the processes of a system, from one ``watch`` to the next."""

import asyncio
import contextlib
import math
import time
from collections.abc import Collection, Mapping

from msgspec.structs import replace

from polyarch.diagnosis.copy.observing.changes import Changes
from polyarch.diagnosis.copy.observing.polls import Polls
from polyarch.diagnosis.copy.observing.sqlite_calls import SqliteCalls
from polyarch.diagnosis.copy.observing.stopped import StoppedCalls
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.copy.observing.wire_log import calls_in
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.description.invariants import once_in
from polyarch.own_systems.description.model import UNKNOWN_STORE
from polyarch.own_systems.instruments.feeds.feed import net
from polyarch.own_systems.instruments.messages import CLIENT, Ended
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Action, Hit, Message, Orders, Point


class Observer:
    """What has been seen of one system."""

    def __init__(self, stores: Stores, replicas: Mapping[str, str]) -> None:
        """``replicas``: for a service, the one that stands for it, since a balancer chooses among them."""
        subject = self.subject = stores.subject
        self.stores = stores
        self.changes = Changes(stores)
        self.sqlite = SqliteCalls(subject)
        self.services = {name: replicas.get(service_of(name), service_of(name)) for name in subject.programs}
        """The name that stands for each process."""
        self.stopped = StoppedCalls(subject.sandbox, self.services, subject.programs, stores.ignored)
        self.context = Context(
            products={name: service.what for name, service in subject.services.items()},
            caches=tuple(filter(subject.is_cache, subject.parts)),
            ignored=tuple(stores.ignored),
            once=tuple(once_in(subject.description)),
        )
        self.idle: frozenset[tuple[str, str, str, int]] = frozenset()
        """The messages that the idle system sends too.  They are not counted."""
        self.reads_refusals = False
        self.revives = True
        """Whether a look starts the processes again that have ended by themselves."""

        self.skipped = 0.0
        """The seconds of all waits that the clock has skipped."""
        self.ahead = 0.0
        """The part of them by which the date is still ahead."""
        self.active = 0.0
        """The system's time of the latest news."""
        self.is_joining = False
        """Whether a consumer waits for its group, so that silence proves nothing."""
        self.joined = -math.inf
        """The latest time at which one did."""

        self.messages: list[Message] = []
        self.hits: list[Hit] = []
        self.refusals: list[tuple[Point, str]] = []
        self.endings: list[Ended] = []
        """The processes that have ended by themselves, since the start of the system."""
        self._asked: list[Message] = []
        self._faults: dict[Point, Action] = {}
        self._texts: dict[Point, bytes] = {}
        self._calls: dict[str, tuple[Timed, ...]] = {}
        self._completed_at: int | None = None
        self._polls = Polls(())

    @property
    def now(self) -> float:
        """The time as the system feels it."""
        return time.monotonic() + self.skipped

    async def find_stores(self) -> None:
        """Choose the stores that can be compared."""
        await self.changes.open()
        feeds = dict.fromkeys((*self.context.feeds, *filter(None, self.changes.feeds)))
        self.context = replace(self.context, feeds=tuple(feeds), hidden=self.changes.hidden)

    async def watch(
        self,
        mark: str = "",
        faults: Mapping[Point, Action] = {},
        *,
        usual: Mapping[Call, Timed] = {},
        statements: Collection[tuple[Point, int, int]] = (),
        only: Collection[tuple[str, str]] = (),
        counts_timers: bool = False,
    ) -> None:
        """Begin to count messages; see ``Orders``.  ``usual``: the calls among which the faults aim."""
        orders = Orders(
            services={**self.services, CLIENT: CLIENT},
            idle=frozenset() if counts_timers else self.idle,
            mark=mark,
            faults=tuple(faults.items()),
            only=frozenset(only),
            statements=tuple(statements),
            reads_refusals=self.reads_refusals,
        )
        await self.subject.sandbox.calls("begin", orders)
        await self.sqlite.begin(orders, self.changes.volumes.databases, usual)
        await self.stopped.begin()
        self.active = self.now
        self.messages = []
        self.hits = []
        self._asked = []
        self._faults = {**faults}
        self._texts = {}
        self._calls = {}
        self._completed_at = None
        self._polls = Polls(() if counts_timers else self.context.idle)

    async def look(self) -> bool:
        """Fetch the new messages, and revive the processes that have ended.  True if there is news."""
        has_messages, has_ended = await asyncio.gather(self.fetch(), self._note_endings())
        has_news = has_messages or has_ended or self.is_joining
        if has_news:
            self.active = self.now
        return has_news

    async def release(self) -> None:
        """End all faults, and deliver what they have kept back."""
        await self.fetch("release")
        self.active = self.now

    async def rest(self) -> None:
        """Let the programs run at full speed."""
        await self.subject.sandbox.calls("end")
        await self.sqlite.end()
        await self.subject.sandbox.exchanges()

    def calls(self, request: str = "") -> tuple[Timed, ...]:
        """The calls since ``watch``, under the name of a request."""
        if request not in self._calls:
            struck = {hit.message or hit.point: self._faults[hit.point] for hit in self.hits}
            pages = (message.time for message in self._asked[1:] if message.point.name.startswith("GET "))
            asked = self._asked[0].time if self._asked else math.inf
            messages = sorted(self.messages, key=lambda message: message.time)
            calls = calls_in(request, messages, struck, self._texts, min(pages, default=math.inf), asked)
            self._calls[request] = tuple(map(self.sqlite.described, calls))
        return self._calls[request]

    async def completed(self, seen: Observation) -> Observation:
        """The observation with the calls so far, and with the changes since the stores were last read.
        A key that expires in a silence is nobody's work."""
        changes = await self.changes.read()
        if self._completed_at == len(self.messages):
            changes = [change for change in changes if change.after is not None or not change.expires]
        self._completed_at = len(self.messages)
        if self.changes.hidden != self.context.hidden:
            self.context = replace(self.context, hidden=self.changes.hidden)
        return replace(
            seen,
            calls=self.calls(seen.answers[0].request),
            changes=tuple(net([*seen.changes, *changes])),
            gap=await self.stopped_gap() or seen.gap,
        )

    async def stopped_gap(self) -> str:
        """The gap of an observation if, since ``watch``, the seal has stopped a service that took part."""
        points = [message.point for message in (*self._asked, *self.messages)]
        involved = {service for point in points for service in (point.caller, point.callee)}
        return await self.stopped.gap(involved if self._asked else self.services.values())

    async def revive(self) -> bool:
        """Start the processes that have ended by themselves.  Returns whether there were any."""
        endings = {ending.process: ending for ending in await self.subject.sandbox.ended()}
        if self.stopped.stranded:
            return False
        for process, ending in endings.items():
            self.endings.append(ending)
            with contextlib.suppress(ComponentError):  # the next request shows it
                await self.subject.programs[process].revive()
        return bool(endings)

    async def _note_endings(self) -> bool:
        return self.revives and await self.revive()

    async def fetch(self, step: str = "look") -> bool:
        """Fetch the new messages and hits.  Returns whether any message is more than a poll."""
        seen = await self.sqlite.added_to(await self.subject.sandbox.calls(step), step)
        unknown = (name for name, service in self.subject.services.items() if service.what == UNKNOWN_STORE)
        left_out = {*self.stores.names, *unknown, CLIENT}
        messages = [replace(message, time=message.time + self.skipped) for message in seen.messages]
        new = [message for message in messages if message.point.caller not in left_out]
        texts = dict(seen.texts)
        if messages or texts != self._texts or len(seen.hits) != len(self.hits):
            self._calls = {}
        self.messages += new
        self.hits = seen.hits
        self.is_joining = seen.joining
        if seen.joining:
            self.joined = self.now
        self.refusals = [refusal for refusal in seen.refusals if refusal[0].caller != CLIENT]
        self._asked += [one for one in messages if one.point.caller == CLIENT and not one.point.reply]
        self._texts = texts
        news = [message for message in new if not self._polls.repeats(message)]
        return bool(news)
