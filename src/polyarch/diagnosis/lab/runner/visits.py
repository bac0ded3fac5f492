"""One user on an otherwise idle system: sends a request, watches the wires, and waits for its effects."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import math
from collections.abc import Callable, Collection, Mapping
from typing import Protocol

from msgspec.structs import replace

from polyarch.core import Done, Failure, Operation, Random
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.runner.changes import Changes
from polyarch.diagnosis.lab.runner.sqlite_calls import SqliteCalls
from polyarch.diagnosis.lab.runner.stopped import StoppedCalls
from polyarch.diagnosis.lab.runner.wire_log import calls_in
from polyarch.diagnosis.lab.stores import Stores
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.description.invariants import once_in
from polyarch.own_systems.description.model import UNKNOWN_STORE
from polyarch.own_systems.instruments.feeds.feed import net
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.requests.job import is_expected, names_of
from polyarch.own_systems.requests.visits import Script
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Action, Hit, Message, Orders, Point

LOOK, QUIET = 0.015, 0.1
"""Seconds between two looks at the wires, and of silence before a look at the stores."""
_RESTLESS, _JOINING = 5.0, 330.0
"""Seconds beyond its patience for which a wait goes on: if the wires never fall silent, and while a consumer
joins its group."""
_LONGEST_SLEEP = 2.0
"""Seconds within a long wait, so that the time limit can end it."""
_WORTH_A_LEAP, _WORTH_A_STEP = 0.4, 0.2
"""Seconds.  It takes up to a tenth of one to make the programs attentive.  The second value is for a silence,
which mostly follows another skipped wait."""


class Skipper(Protocol):
    """What ``Waits`` offers."""

    async def skip(
        self, x: Experimenter, seconds: float, until: Callable[[], bool], *, is_a_timeout: bool = False
    ) -> bool: ...

    async def step_through(self, x: Experimenter, seconds: float) -> bool: ...

    async def hasten(self, x: Experimenter) -> bool: ...


class Visitor:
    """The means of the experiments."""

    def __init__(self, stores: Stores, users: Scripted, seed: int, replicas: Mapping[str, str]) -> None:
        """``replicas``: for a service, the one that stands for it, since a balancer chooses among them."""
        self.users, self.subject, self.stores, self.changes = users, stores.subject, stores, Changes(stores)
        self.random, self.numbers = Random(seed).fork("calls"), itertools.count()
        self.services = {one: replicas.get(service_of(one), service_of(one)) for one in self.subject.programs}
        self.context = Context(
            products={name: service.what for name, service in self.subject.services.items()},
            caches=tuple(filter(self.subject.is_cache, self.subject.parts)),
            ignored=tuple(stores.ignored),
            once=tuple(once_in(self.subject.description)),
        )
        self.idle: frozenset[tuple[str, str, str, int]] = frozenset()
        self.messages: list[Message] = []
        self.hits: list[Hit] = []
        self.faults: dict[Point, Action] = {}
        self.texts: dict[Point, bytes] = {}
        self.reads_refusals = False
        self.refusals: list[tuple[Point, str]] = []
        self.sqlite = SqliteCalls(self.subject)
        self.stopped = StoppedCalls(
            self.subject.sandbox, self.services, self.subject.programs, stores.ignored
        )
        self.waits: Skipper | None = None
        self.skipped = 0.0
        """The seconds of all waits that the clock has skipped."""
        self.poll_interval = 0.0
        """The seconds within which each quick timer makes its calls, if the clock can skip them."""
        self.joining = False
        self.asked: list[Message] = []
        """The user's own requests."""
        self.active = 0.0
        """The time of the latest message."""
        self.ended: list[str] = []
        """The services that have ended by themselves, once for each time."""
        self.last_words: dict[str, str] = {}
        """By service, the error with which it has last ended."""
        self.crashes: list[tuple[str, str]] = []
        """The services that have ended with a failure, each time with its error."""
        self.left_down: dict[str, str] = {}
        """Those that no restart policy would have started again in this experiment, with their errors."""

    def now(self, x: Experimenter) -> float:
        """The time as the system feels it."""
        return x.now + self.skipped

    async def skip(
        self, x: Experimenter, until: float, has_ended: Callable[[], bool], *, is_a_timeout: bool = False
    ) -> bool:
        """Let the clock go on towards a time, if that is possible and pays off.  See ``Waits.skip``."""
        seconds = until - self.now(x)
        if self.waits is None or seconds < _WORTH_A_LEAP:
            return False
        return await self.waits.skip(x, seconds, has_ended, is_a_timeout=is_a_timeout)

    async def skip_to_news(self, x: Experimenter, until: float) -> bool:
        """Like ``skip``, up to the next message."""
        active = self.active
        return await self.skip(x, until, lambda: self.active > active)

    async def sleep(self, x: Experimenter, seconds: float) -> None:
        """Let so many seconds pass for the system.  It may be called in a task of asyncio."""
        until = self.now(x) + seconds
        await self.skip(x, until, lambda: False)
        await awaited(asyncio.sleep(max(0.0, until - self.now(x))))

    async def find_stores(self) -> None:
        """Choose the stores that can be compared."""
        await self.changes.open()
        feeds = dict.fromkeys((*self.context.feeds, *filter(None, self.changes.feeds)))
        self.context = replace(self.context, feeds=tuple(feeds), hidden=self.changes.hidden)

    async def read_back(self, x: Experimenter, done: Done) -> int | None:
        """How often the user's own audit finds the work of a request."""
        with contextlib.suppress(Failure):
            return (await self.subject.job.look(x.client, everything=False)).times(done)
        return None

    def visit(self, script: Script, user: str = "0") -> tuple[Operation, ...]:
        """The requests of a new visit.  A new user stays after a failure, in order to try again."""
        name = f"calls {next(self.numbers)}"
        return tuple(script.visit(self.random, name, name if script.new_user else user))

    async def send(self, x: Experimenter, operation: Operation) -> Done:
        """Send a request.  It stays out of the history, or a later fault would be blamed for its fate."""
        (done,) = await self.users.follow(x, (operation,))
        if self.users.history and self.users.history[-1] is done:
            self.users.history.pop()
        return done

    async def watch(
        self,
        x: Experimenter,
        mark: str = "",
        faults: Mapping[Point, Action] = {},
        only: Collection[tuple[str, str]] = (),
        usual: Mapping[Call, Timed] = {},
        statements: Collection[tuple[Point, int, int]] = (),
    ) -> None:
        """Begin to count messages; see ``Orders``.  ``usual``: the calls among which the faults aim."""
        orders = Orders(
            services={**self.services, CLIENT: CLIENT},
            idle=self.idle,
            mark=mark,
            faults=tuple(faults.items()),
            only=frozenset(only),
            statements=tuple(statements),
            reads_refusals=self.reads_refusals,
        )
        await awaited(self.subject.sandbox.calls("begin", orders))
        await awaited(self.sqlite.begin(orders, self.changes.volumes.databases, usual))
        await awaited(self.stopped.begin())
        self.asked, self.active = [], self.now(x)
        self.messages, self.hits, self.faults, self.texts = [], [], {**faults}, {}

    async def fetch(self, step: str = "look") -> bool:
        """Fetch messages and hits.  True if there are new messages."""
        seen = await awaited(self.subject.sandbox.calls(step))
        seen = await awaited(self.sqlite.added_to(seen, step))
        unknown = (name for name, service in self.subject.services.items() if service.what == UNKNOWN_STORE)
        left_out = {*self.stores.names, *unknown, CLIENT}
        messages = [replace(one, time=one.time + self.skipped) for one in seen.messages]
        new = [one for one in messages if one.point.caller not in left_out]
        self.asked += [one for one in messages if one.point.caller == CLIENT and not one.point.reply]
        self.messages, self.hits, self.texts = self.messages + new, seen.hits, dict(seen.texts)
        self.joining = seen.joining
        self.refusals = [refusal for refusal in seen.refusals if refusal[0].caller != CLIENT]
        return bool(new)

    async def look(self, x: Experimenter, step: str = "look") -> bool:
        """Fetch, and start the processes that have ended.  True if there is news."""
        new, endings = await asyncio.gather(self.fetch(step), self.subject.sandbox.ended())
        ended = {ending.process: ending for ending in endings}
        if self.stopped.stranded:
            ended.clear()
        for process, end in ended.items():
            self.ended.append(service_of(process))
            self.last_words[service_of(process)] = end.cause
            if end.status:
                self.crashes.append((service_of(process), end.cause))
            if not self.subject.services[service_of(process)].returns_after(end.status):
                self.left_down[self.services[process]] = end.cause
            with contextlib.suppress(ComponentError):
                await awaited(self.subject.programs[process].revive())
        if news := bool(new or ended or self.joining or step != "look"):
            self.active = self.now(x)
        return news

    def calls(self, request: str) -> tuple[Timed, ...]:
        """Those since ``watch``."""
        struck = {hit.message or hit.point: self.faults[hit.point] for hit in self.hits}
        pages = (one.time for one in self.asked[1:] if one.point.name.startswith("GET "))
        asked = self.asked[0].time if self.asked else math.inf
        messages = sorted(self.messages, key=lambda one: one.time)
        calls = calls_in(request, messages, struck, self.texts, min(pages, default=math.inf), asked)
        return tuple(map(self.sqlite.described, calls))

    async def silence(self, x: Experimenter, seconds: float, answered: Collection[Call] = ()) -> None:
        """Wait until the wires are silent, and no call is open that is usually ``answered``."""
        begin = until = self.now(x)
        while self.now(x) < until + seconds + _RESTLESS:
            await self.look(x)
            until = min(self.now(x), begin + _JOINING) if self.joining else until
            calls = self.calls(next(iter(answered)).request) if answered else ()
            fault = max((one.end for one in calls if one.struck), default=-1.0)
            is_open = any(not one.answered and one.call in answered and one.begin > fault for one in calls)
            left = self.active + seconds - self.now(x)
            if is_open:
                await x.sleep(LOOK)
            elif left <= 0:
                return
            elif not await self._skip_a_silence(x, left):
                await x.sleep(min(max(LOOK, left / 20), left))

    async def _skip_a_silence(self, x: Experimenter, seconds: float) -> bool:
        if self.waits and _WORTH_A_STEP <= seconds < _WORTH_A_LEAP:
            return await self.waits.step_through(x, seconds)
        return await self.skip_to_news(x, self.now(x) + seconds)

    async def settled(
        self, x: Experimenter, seen: Observation, quiet: float, patience: Callable[[Observation], float],
        answered: Collection[Call] = (),
    ) -> Observation:  # fmt: skip
        """The observation with its calls and changes, when the wires have been silent for ``quiet`` seconds,
        and for the ``patience`` that it deserves."""
        await self.silence(x, quiet, answered)
        begin = self.now(x)
        while True:
            silence, changes = self.now(x) - self.active, await awaited(self.changes.read())
            if self.changes.hidden != self.context.hidden:
                self.context = replace(self.context, hidden=self.changes.hidden)
            seen = replace(
                seen, calls=self.calls(seen.answers[0].request), changes=tuple(net([*seen.changes, *changes]))
            )
            wanted = patience(seen)
            if (silence >= wanted and not await self.look(x)) or self.now(x) > begin + wanted + _RESTLESS:
                return replace(seen, gap=await self.stopped_gap() or seen.gap)
            if not await self.skip_to_news(x, self.active + wanted):
                await x.sleep(min(0.1 + silence / 2, _LONGEST_SLEEP, max(0.0, wanted - silence)))
            await self.silence(x, quiet)

    async def stopped_gap(self) -> str:
        """The gap of an observation if, since ``watch``, the seal has stopped a service that took part."""
        points = [message.point for message in (*self.asked, *self.messages)]
        involved = {service for point in points for service in (point.caller, point.callee)}
        return await awaited(self.stopped.gap(involved if self.asked else self.services.values()))

    async def rest(self) -> None:
        """Leave the system to other experiments."""
        await self.subject.sandbox.calls("end")
        await self.sqlite.end()
        await self.subject.sandbox.exchanges()


def mark_of(operation: Operation | Done) -> str:
    """The value of ``{unique}`` in its visit."""
    return str(operation.arguments[4].get("unique", ""))


def answer_of(request: str, done: Done) -> Answer:
    """What the user has received."""
    status, seconds = (
        done.code.removeprefix("http-") or str(done.value["status"]),
        round(done.end - done.start, 4),
    )
    if is_expected(done):
        return Answer(request, "accepted", status, seconds)
    return Answer(request, "none" if done.code == "timeout" else "error", status, seconds)


def begun(request: str, done: Done) -> Observation:
    """An observation that has only one answer so far."""
    return Observation(marks=tuple(names_of(done)), answers=(answer_of(request, done),))
