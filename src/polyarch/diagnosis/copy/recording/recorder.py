"""Records a journey while it is shown.  Requests take turns, so that each change belongs to one of them."""

import asyncio
import contextlib
import itertools
import re
import time
from collections.abc import AsyncIterator, Callable
from urllib.parse import unquote

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.journey import Journey, Shown
from polyarch.diagnosis.copy.restore import Restorer
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.oracle.observation import Answer, Observation
from polyarch.diagnosis.oracle.usual.background import pauses_in
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.instruments.feeds.feed import Change, net
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.relay import MOST
from polyarch.own_systems.requests.messages.known import PROTOCOLS
from polyarch.own_systems.requests.templates import TIMEOUT
from polyarch.own_systems.requests.visits import Manner

MOST_CHANGES = 120_000
"""Changed rows of one request.  With more, each experiment would overrun the time limit by too much."""
_MANY_TABLES = 50
"""A schema of this size has a history of migrations, even if a fast machine runs them in less time."""
_IMAGE = re.compile(r"\.(png|jpe?g|gif|svg|webp)$")
_RECENT = 200
"""Earlier requests belong to other tests of a suite."""


class Recorder:
    """Collects the journey of one copy."""

    def __init__(self, restorer: Restorer) -> None:
        self.restorer = restorer
        self.observer = restorer.observer
        self.settler = restorer.sender.settler
        self.client = restorer.instances.client
        self.subject = restorer.observer.subject
        self.journey = Journey(self.observer)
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
        self._for_pollers = 0.0

    # -- before the journey ---------------------------------------------------------------------------------

    async def begin(self) -> None:
        """Get to know the system.  Until the journey has ended, a crash is left for the user to see."""
        self.observer.revives = False
        await self.observer.find_stores()
        await self._until_migrated()
        await self._find_pollers()

    async def _until_migrated(self) -> None:
        """Wait while a new system works off the rows that its start has queued.  Otherwise each rewind would
        queue them again."""
        subject, observer = self.subject, self.observer
        own = (name for name in subject.parts if not subject.services[name].what)
        is_quick = all(subject.programs[f"{name}-0"].started.seconds < durations.SLOW_START for name in own)
        if is_quick and len(observer.changes.tables) < _MANY_TABLES:
            return
        end, batches = observer.now + durations.MIGRATING, 1
        with contextlib.suppress(Unreadable):
            while batches and observer.now < end:
                batches -= 1
                await observer.watch()
                await self.settler.let_pass(durations.BATCH)
                rows = [change for change in net(await observer.changes.read()) if change.unit == "row"]
                refilled = {row.table for row in rows if row.before is None}
                if tables := {row.table for row in rows if row.after is None} - refilled:
                    subject.phase(f"waiting until the system has worked off {min(tables)}")
                    batches = 2  # one row may take several

    async def _find_pollers(self) -> None:
        """Watch until each has come twice.  Where the clock cannot move, they are left to themselves."""
        observer, horizon = self.observer, durations.HORIZON
        await observer.watch()
        for _ in range(2):
            if await self.settler.can_skip():
                await self.settler.let_pass(horizon)
            if not observer.messages or not await self.settler.can_skip():
                return
        pauses = [seconds for *_, seconds in pauses_in(observer.messages, 2 * horizon) if seconds < horizon]
        self.settler.poll_interval = max(pauses, default=0.0)

    # -- the journey ----------------------------------------------------------------------------------------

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
        """Record a request that the relay passes on."""
        if len(self.journey.shown) >= MOST:
            self.unwatched += 1
            yield
            return
        sent = Request(asked.method, asked.target, asked.body, dict(asked.headers))
        async with self._recording(asked.service or self.client.front, sent) as step:
            self.recorded[asked] = step
            step.renewed = asked.renewed
            step.person = asked.sender
            yield
            step.response = asked.response
            step.person = asked.sender
        self.after_relaying(step)

    async def played(self, service: str, request: Request, how: Manner) -> Response:
        """Send and record a request of a written step."""
        headers = {name: value for name, value in request.headers.items() if name != TIMEOUT}
        async with self._recording(service, replace(request, headers=headers)) as step:
            step.person = how.user
            step.mark = how.unique
            step.label = how.kind
            step.response = await self.client.exchange(service, step.in_its_conversation(request, {}))
        return step.response

    async def between_steps(self) -> None:
        """End the latest step, because somebody is about to write past the application."""
        self.was_bypassed = True
        async with self._turn:
            if self._latest is not None:
                await self.finish()

    @contextlib.asynccontextmanager
    async def _recording(self, service: str, request: Request) -> AsyncIterator[Shown]:
        async with self._turn:
            self.observer.sqlite.is_paused = True
            await self.finish()
            step = self._latest = Shown(self.journey, service, request, await self.restorer.mark())
            step.note(Observation(answers=(Answer("", "none"),), rewound=True))
            self.journey.add(step)
            is_answered = self._is_answered = asyncio.Event()
        began = time.monotonic()
        try:
            yield step
        finally:
            status, seconds = str(step.response.status), round(time.monotonic() - began, 4)
            answer = Answer("", "accepted" if step.accepts(step.response) else "error", status, seconds)
            step.note(replace(step.seen, answers=(answer,), marks=(step.mark,) if step.mark else ()))
            is_answered.set()

    async def finish(self) -> None:
        """Give the latest request all that has happened since it began."""
        observer, step = self.observer, self._latest
        if step is not None:
            await self._wait_for(step)
        changes, gap = [], ""
        try:
            changes = net(await observer.changes.read())
        except Unreadable as error:
            gap = str(error)
        if len(changes) > MOST_CHANGES:
            gap = f"it changes {len(changes):,} rows, and at most {MOST_CHANGES:,} are compared"
            changes = [*{place_of(change): change for change in changes}.values()]  # it remains a write
        if step is not None:
            await observer.look()
            gap = await observer.stopped_gap() or gap
            step.note(replace(step.seen, calls=observer.calls(step.name), changes=tuple(changes), gap=gap))
        self._latest = None
        await observer.watch()

    async def _wait_for(self, step: Shown) -> None:
        """People are waiting, so only a job that begins at once gets its time."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(durations.BEHIND_A_READ if step.is_read else durations.BEHIND_A_WRITE):
                await self._is_answered.wait()
        if step.is_read:
            return
        if step.sent.method in PROTOCOLS:  # no answer says that its work has begun
            self.observer.active = self.observer.now
        await self.let_a_job_begin()
        interval = self.settler.poll_interval
        has_fed_a_poller = bool(interval and self.observer.messages) and self._is_answered.is_set()
        if has_fed_a_poller and self._for_pollers < durations.FOR_POLLERS and await self.settler.can_skip():
            self._for_pollers += interval
            await self.settler.let_pass(interval + durations.QUIET)

    async def let_a_job_begin(self) -> None:
        """Wait briefly after a write."""
        await self.settler.wait(durations.BRIEF, at_most=durations.BETWEEN_STEPS)

    async def end(self) -> list[Change]:
        """End the journey, and give its last step all that changes within a horizon.  Returns that."""
        observer, step = self.observer, self._latest
        observer.sqlite.is_paused = False
        await self.finish()
        await self.settler.wait_for_threads()
        await self.settler.let_pass(durations.HORIZON)
        late: list[Change] = []
        with contextlib.suppress(Unreadable):
            late = await observer.changes.read()
        await observer.look()
        if step is not None:
            since = step.seen.answers[0].seconds + durations.BRIEF
            known = {timed.call for timed in step.seen.calls}
            new = (timed for timed in observer.calls(step.name) if timed.call not in known)
            calls = (replace(timed, begin=since + timed.begin, end=since + timed.end) for timed in new)
            step.note(
                replace(step.seen, calls=(*step.seen.calls, *calls), changes=(*step.seen.changes, *late))
            )
        observer.revives = True
        return late
