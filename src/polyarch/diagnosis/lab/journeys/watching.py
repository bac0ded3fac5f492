"""Watches a journey while it is shown.  Requests take turns, so that each change belongs to one of them."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import re
import time
from collections.abc import AsyncIterator, Callable
from urllib.parse import unquote

from msgspec.structs import replace

from polyarch.core import Failure, Request, Response
from polyarch.core.control import Experimenter
from polyarch.core.errors import Unreachable
from polyarch.diagnosis.lab.journeys.pollers import Pollers
from polyarch.diagnosis.lab.journeys.published import published_ports
from polyarch.diagnosis.lab.journeys.shown import Journey, Shown, State
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.oracle.observation import Answer, Observation
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.description.outside import MAILBOX
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.relay import MOST
from polyarch.own_systems.requests.messages.known import PROTOCOLS, send_message
from polyarch.own_systems.requests.messages.protocol import TO_PORT
from polyarch.own_systems.requests.sending.connections import Doors
from polyarch.own_systems.requests.setup import STARTING
from polyarch.own_systems.requests.statuses import NOT_HTTP
from polyarch.own_systems.requests.templates import TIMEOUT
from polyarch.own_systems.requests.visits import Manner

MOST_CHANGES = 120_000
"""Changed rows of one request.  With more, each experiment would overrun the time limit by too much."""
_BEHIND_A_READ, _BEHIND_A_WRITE = 1.0, 10.0
"""Seconds for which a request waits for the one before it.  A read that takes longer may be a long poll, and
a write may be waiting for this very request."""
_QUIET, _RESTLESS = 0.03, 0.5
"""Seconds of silence after a write, which let a worker begin its job; and the longest wait for them."""
_SLOW_START, _BATCH, _MIGRATING = 3.0, 2.5, 180.0
"""Seconds of a start that may have included migrations; between two batches of them; and for all batches."""
_AT_WORK, _GLANCE = 5.0, 0.002
"""Seconds for which the system may go on computing after an answer, and between two looks at it."""
_IN_VAIN = 3
"""The number of fruitless waits in a row after which a system counts as never idle."""
_FOR_A_MAIL = 5.0
"""Seconds for which a step waits for a mail."""
_MANY_TABLES = 50
"""A schema of this size has a history of migrations, even if a fast machine runs them in less time."""
_IMAGE = re.compile(r"\.(png|jpe?g|gif|svg|webp)$")
_RECENT = 200
"""Earlier requests belong to other tests of a suite."""


class Watcher:
    """Collects the journey.  Its methods run in tasks of asyncio."""

    def __init__(self, visitor: Visitor, x: Experimenter) -> None:
        self.visitor, self.x, subject = visitor, x, visitor.subject
        self.journey, self.front = Journey(visitor), subject.system.front_service
        self.doors = {
            name: Doors(place, subject.services[name].host_ports)
            for name in subject.parts
            if (place := subject.programs[f"{name}-0"].port)
        }
        self.pollers = Pollers(visitor)
        self.recorded: dict[Exchange, Shown] = {}
        self.watches_images = False
        """Whether those that come after a write are steps too, since they may be uploads."""
        self.unwatched = 0
        """The number of requests beyond the limit."""
        self.was_bypassed = False
        """Whether somebody has written to a store directly, which no step repeats."""
        self.after_relaying: Callable[[Shown], None] = lambda _: None
        self._turn = asyncio.Lock()
        self._latest: Shown | None = None
        self._is_answered = asyncio.Event()
        self._waits_in_vain = 0

    async def exchange(self, service: str, request: Request) -> Response:
        """Send a request without watching it."""
        if request.method in PROTOCOLS:
            return await send_message(await self._door_for(service, request), request)
        if request.target.startswith(MAILBOX):
            return await self._mail_to(unquote(request.target.removeprefix(MAILBOX)))
        if service not in self.doors:
            raise Unreachable(f"{service} has no port for users")
        return await self.doors[service].exchange(request)

    async def _mail_to(self, address: str) -> Response:
        """A worker may send it a little after the answer."""
        operations, until = self.visitor.subject.operations, time.monotonic() + _FOR_A_MAIL
        assert operations is not None
        while not (text := await operations.mail_to(address)) and time.monotonic() < until:
            await asyncio.sleep(0.1)
        return Response(200 if text else 404, text.encode(), "text/plain")

    async def _door_for(self, service: str, message: Request) -> str | int:
        subject = self.visitor.subject
        ports = published_ports(subject, service) if service in subject.parts else []
        wanted = [port for port in ports if message.headers.get(TO_PORT) in (None, str(port))]
        if not wanted:
            raise Unreachable(f"{service} does not publish the port for this message")
        return await subject.sandbox.door(service, wanted[0])

    async def between_steps(self) -> None:
        """End the latest step, because somebody is about to write past the application."""
        self.was_bypassed = True
        async with self._turn:
            if self._latest is not None:
                await self.finish()

    async def until_ready(self) -> bool:
        """Wait for a front that listens before the program behind it does.  Returns whether it answers."""
        until = time.monotonic() + STARTING
        while self.front in self.doors and time.monotonic() < until and not self.visitor.stopped.stranded:
            try:
                if (await self.exchange(self.front, Request("OPTIONS", "/"))).status not in (502, 503):
                    return True
            except Failure as failure:
                if failure.code == NOT_HTTP:
                    return True
            await asyncio.sleep(0.2)
        return False

    async def until_idle(self) -> None:
        """Wait while the system computes.  A new instance may load code for seconds before it makes a late
        call, and the wires are silent meanwhile.  That call would then seem to have another cause."""
        if self._waits_in_vain >= _IN_VAIN:
            return
        operations, until = self.visitor.subject.operations, time.monotonic() + _AT_WORK
        assert operations is not None
        while not await operations.is_quiet():
            if time.monotonic() > until:
                self._waits_in_vain += 1
                return
            await asyncio.sleep(_GLANCE)
        self._waits_in_vain = 0

    async def until_migrated(self, tell: Callable[[str], None]) -> None:
        """Wait while a new system works off the rows that its start has queued.  Otherwise each rewind would
        queue them again."""
        subject, until = self.visitor.subject, time.monotonic() + _MIGRATING
        own = (name for name in subject.parts if not subject.services[name].what)
        is_quick = all(subject.programs[f"{name}-0"].started.seconds < _SLOW_START for name in own)
        if is_quick and len(self.visitor.changes.tables) < _MANY_TABLES:
            return
        with contextlib.suppress(Unreadable):
            patience, drained = _BATCH, time.monotonic()
            while time.monotonic() < min(until, drained + patience):
                await asyncio.sleep(_BATCH)
                rows = [one for one in net(await self.visitor.changes.read()) if one.unit == "row"]
                refilled = {one.table for one in rows if one.before is None}
                if tables := {one.table for one in rows if one.after is None} - refilled:
                    tell(f"waiting until the system has worked off {min(tables)}")
                    patience, drained = 2 * _BATCH, time.monotonic()  # one row may take several batches

    async def state(self) -> State:
        """That of the latest look at the stores."""
        operations = self.visitor.subject.operations
        assert operations is not None
        return State(self.visitor.changes.mark(), await operations.mark_stand_ins())

    def wants(self, asset: Exchange) -> bool:
        """Whether it is an image that a request may have made.  A site's own have no trace in its data."""
        if not (self.watches_images and asset.method == "GET" and _IMAGE.search(asset.path)):
            return False
        stem = unquote(asset.path).rpartition("/")[2].partition(".")[0]
        name = re.compile(rf"(?<![a-z]){re.escape(stem)}(?![a-z])")
        recent = self.journey.shown[-_RECENT:]
        written = (f"{change.table} {change.after}" for step in recent for change in step.seen.changes)
        calls = (step for step in recent if not step.is_read and "html" not in step.response.content_type)
        answered = (f"{step.sent.target} {step.response.body!r}" for step in calls)
        is_embedded = asset.headers.get("sec-fetch-dest") == "image"
        return not is_embedded or any(map(name.search, itertools.chain(written, answered)))

    @contextlib.asynccontextmanager
    async def relayed(self, asked: Exchange) -> AsyncIterator[None]:
        """Watch a request that the relay passes on."""
        if len(self.journey.shown) >= MOST:
            self.unwatched += 1
            yield
            return
        sent = Request(asked.method, asked.target, asked.body, dict(asked.headers))
        async with self._watched(asked.service or self.front, sent) as shown:
            self.recorded[asked] = shown
            shown.renewed, shown.person = asked.renewed, asked.sender
            yield
            shown.response = asked.response
            shown.person = asked.sender
        self.after_relaying(shown)

    async def played(self, service: str, request: Request, how: Manner) -> Response:
        """Send and watch a request of a written step."""
        headers = {name: value for name, value in request.headers.items() if name != TIMEOUT}
        async with self._watched(service, replace(request, headers=headers)) as shown:
            shown.person, shown.mark, shown.label = how.user, how.unique, how.kind
            shown.response = await self.exchange(service, shown.in_its_conversation(request, {}))
        return shown.response

    @contextlib.asynccontextmanager
    async def _watched(self, service: str, request: Request) -> AsyncIterator[Shown]:
        async with self._turn:
            self.visitor.sqlite.is_paused = True
            await self.finish()
            shown = self._latest = Shown(self.journey, service, request, await self.state())
            shown.note(Observation(answers=(Answer("", "none"),), rewound=True))
            self.journey.add(shown)
            is_answered = self._is_answered = asyncio.Event()
        began = time.monotonic()
        try:
            yield shown
        finally:
            status, seconds = shown.response.status, round(time.monotonic() - began, 4)
            answer = Answer(
                "", "accepted" if shown.accepts(shown.response) else "error", str(status), seconds
            )
            shown.note(replace(shown.seen, answers=(answer,), marks=(shown.mark,) if shown.mark else ()))
            is_answered.set()

    async def watch_the_end(self, seconds: float) -> tuple[list[Change], bool]:
        """End the journey.  Returns what changes in the following seconds, and whether anything happens."""
        visitor, shown, late = self.visitor, self._latest, list[Change]()
        visitor.sqlite.is_paused = False
        await self.finish()
        await self.until_idle()
        await visitor.sleep(self.x, seconds)
        with contextlib.suppress(Unreadable):
            late = await visitor.changes.read()
        await visitor.fetch()
        if shown is not None:
            since = shown.seen.answers[0].seconds + _QUIET
            known = {one.call for one in shown.seen.calls}
            calls = (one for one in visitor.calls(shown.name) if one.call not in known)
            more = (replace(one, begin=since + one.begin, end=since + one.end) for one in calls)
            shown.note(
                replace(shown.seen, calls=(*shown.seen.calls, *more), changes=(*shown.seen.changes, *late))
            )
        return late, bool(visitor.messages or late)

    async def finish(self) -> None:
        """Give the latest request all that has happened since it began."""
        visitor, shown = self.visitor, self._latest
        if shown is not None:
            await self._wait_for(shown)
        changes, gap = [], ""
        try:
            changes = net(await visitor.changes.read())
        except Unreadable as error:
            gap = str(error)
        if len(changes) > MOST_CHANGES:
            gap = f"it changes {len(changes):,} rows, and at most {MOST_CHANGES:,} are compared"
            changes = [*{place_of(change): change for change in changes}.values()]  # it remains a write
        if shown is not None:
            await visitor.fetch()
            calls, gap = visitor.calls(shown.name), await visitor.stopped_gap() or gap
            shown.note(replace(shown.seen, calls=calls, changes=tuple(changes), gap=gap))
        self._latest = None
        await visitor.watch(self.x)

    async def _wait_for(self, shown: Shown) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_BEHIND_A_READ if shown.is_read else _BEHIND_A_WRITE):
                await self._is_answered.wait()
        if shown.sent.method in PROTOCOLS:  # no answer says that its work has begun
            await asyncio.sleep(_QUIET)
        until = time.monotonic() + _RESTLESS
        while not shown.is_read and await self.visitor.fetch() and time.monotonic() < until:
            await asyncio.sleep(_QUIET)
        if not shown.is_read and self._is_answered.is_set():
            await self.pollers.let_them_run(self.x)

    async def close(self) -> None:
        """End the users' connections."""
        for doors in self.doors.values():
            for door in doors.main, *doors.by_port.values():
                await door.close()
