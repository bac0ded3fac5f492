"""Tells what the requests of a journey have caused from what the system does by itself."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import IDLE, Learner
from polyarch.diagnosis.lab.runner.visits import QUIET
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.background import caches_and_logs
from polyarch.diagnosis.oracle.usual.caches import Use, caches_in
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.diagnosis.oracle.usual.timers import timers_in
from polyarch.own_systems.instruments.feeds.feed import Change, net

_SLOW_TIMER = 5.5
"""Seconds for which the idle system is watched if a worker has made no call yet.  Many poll every five."""


class Background:
    """What still happens after the journey is late work.  What goes on after that is background."""

    def __init__(self, watcher: Watcher, workers: Sequence[str]) -> None:
        self.watcher, self.visitor, self.workers = watcher, watcher.visitor, workers
        self.shown = watcher.journey.shown
        self._late: list[Change] = []
        self._is_active = False

    async def watch_the_end(self) -> None:
        """End the journey, and wait for its late work."""
        self._late, self._is_active = await self.watcher.watch_the_end(IDLE)

    async def learn(self, x: Experimenter) -> list[Shown]:
        """Watch the idle system.  Returns the requests after whose answers something was written."""
        await self._watch_the_idle_system(x)
        await self._learn_timers(x)
        await self._learn_caches_and_logs(x)
        for request in self.shown:
            self._forget_idle_calls(request)
        background = {place_of(change) for change in self.visitor.context.background}
        with_late_work = [request for request in self.shown if request.has_late_work]
        if any(change.unit != "line" and place_of(change) not in background for change in self._late):
            with_late_work += self.shown[-1:]
        return with_late_work

    async def _watch_the_idle_system(self, x: Experimenter) -> None:
        callers = {timed.call.caller for request in self.shown for timed in request.seen.calls}
        has_slow_timer = any(self.visitor.services[f"{name}-0"] not in callers for name in self.workers)
        if not self._is_active and not has_slow_timer:
            return
        changes = (change for request in self.shown for change in request.seen.changes)
        filled = {place_of(change) for change in changes if change.before is None}
        learner = Learner(self.visitor, has_workers=bool(self.workers))
        with contextlib.suppress(Unreadable):
            await learner.idle(x, _SLOW_TIMER if has_slow_timer else IDLE, filled)

    async def _learn_timers(self, x: Experimenter) -> None:
        """Move their work from the requests to the background."""
        context = self.visitor.context
        places = timers_in([(request.service, request.seen) for request in self.shown], context.idle)
        if not places:
            return
        restless = {place_of(change) for change in context.background}
        work: list[Change] = []
        with_a_job: dict[str, Shown] = {}
        for request in self.shown:
            waiting = {place_of(change) for change in net(work) if change.before is None} - restless
            if self._pause_of(waiting) and request.works and not request.is_read:
                with_a_job.setdefault(request.name, request)
            seen = request.seen
            work += (change for change in seen.changes if place_of(change) in places)
            changes = (change for change in seen.changes if place_of(change) not in places)
            calls = (timed for timed in seen.calls if not _is_late_call_to(places, timed, seen))
            request.note(replace(seen, changes=tuple(changes), calls=tuple(calls)))
        # A job's arrival and its removal must not cancel out.
        apart = (replace(row, database=f"{row.database} {number}") for number, row in enumerate(work))
        self.visitor.context = replace(context, background=(*context.background, *apart))
        if with_a_job:
            with contextlib.suppress(Unreadable):
                await self._let_jobs_end(x, [*with_a_job.values()], self._pause_of(places - restless))

    def _pause_of(self, places: Collection[Place]) -> float:
        """The seconds within which a poller finds a job in these places, or 0 if they have no poller."""
        polls = ((Call("", *poll[:3]), poll[3]) for poll in self.visitor.context.pauses)
        own = (pause + QUIET for call, pause in polls if any(place.is_named_by(call) for place in places))
        return max(own, default=0.0)

    async def _let_jobs_end(self, x: Experimenter, requests: Sequence[Shown], seconds: float) -> None:
        """A job that waits in the state before a request would run again after each rewind."""
        changes = self.visitor.changes
        await awaited(changes.read())
        end = changes.mark()
        try:
            for request in requests:
                failed = await awaited(changes.rewind(request.before.stores))
                if failed.keys() <= {*changes.shared, *changes.brokers}:
                    await self.visitor.sleep(x, seconds)
                    await awaited(changes.read())
                    request.before = request.before._replace(stores=changes.mark())
        finally:
            await awaited(changes.rewind(end))

    async def _learn_caches_and_logs(self, x: Experimenter) -> None:
        visitor = self.visitor
        reads = [change for request in self.shown if request.is_read for change in request.seen.changes]
        if any(change.unit == "line" for request in self.shown for change in request.seen.changes):
            await awaited(self.watcher.until_ready())  # an access log grows with any request
            await x.sleep(QUIET)
            reads += await awaited(visitor.changes.read())
        cached = (change for change in caches_and_logs(reads) if change.expires or change.unit == "line")
        visitor.context = replace(visitor.context, of_reads=tuple(cached), hidden=visitor.changes.hidden)
        uses = [Use(request.seen, request.is_read, _cookies_of(request)) for request in self.shown]
        visitor.context = replace(visitor.context, cached=tuple(sorted(caches_in(uses))))
        visitor.context = replace(visitor.context, unconsumed=visitor.changes.unconsumed)

    def _forget_idle_calls(self, request: Shown) -> None:
        """Leave out the calls after its answer that the idle system makes too."""
        idle, seen = self.visitor.context.idle, request.seen
        called = {request.service, *(timed.call.callee for timed in seen.calls)}
        own = (
            timed
            for timed in seen.calls
            if (timed.begin <= seen.answers[0].seconds and timed.call.caller in called)
            or (timed.call.caller, timed.call.callee, timed.call.name) not in idle
        )
        request.note(replace(seen, calls=tuple(own)))


def _is_late_call_to(places: Collection[Place], timed: Timed, seen: Observation) -> bool:
    """A request may read what a timer writes."""
    is_own = timed.begin <= seen.answers[0].seconds and not is_write(timed)
    return not is_own and any(place.is_named_by(timed.call) for place in places)


def _cookies_of(request: Shown) -> str:
    return " ".join([request.headers.get("cookie", ""), *request.response.cookies])
