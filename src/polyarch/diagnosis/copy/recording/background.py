"""Tells what the requests of a journey have caused from what the system does by itself."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.copy.durations import HORIZON, LONG_HORIZON, QUIET, REAL_HORIZON
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.recording.idle import watch_the_idle_system
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.background import caches_and_logs
from polyarch.diagnosis.oracle.usual.caches import Use, caches_in
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.diagnosis.oracle.usual.timers import timers_in
from polyarch.own_systems.instruments.feeds.feed import Change, net


class Background:
    """What still happens after the journey is late work.  What goes on after that is background."""

    def __init__(self, recorder: Recorder) -> None:
        self.recorder, self.observer, self.settler = recorder, recorder.observer, recorder.settler
        self.shown = recorder.journey.shown

    async def learn(self, late: Sequence[Change]) -> list[Shown]:
        """Watch the idle system.  ``late``: what has changed just after the journey.  Returns the requests
        after whose answers something was written."""
        await self._watch_the_idle_system(is_active=bool(late or self.observer.messages))
        await self._learn_timers()
        await self._learn_caches_and_logs()
        for request in self.shown:
            self._forget_idle_calls(request)
        background = {place_of(change) for change in self.observer.context.background}
        with_late_work = [request for request in self.shown if request.has_late_work]
        if any(change.unit != "line" and place_of(change) not in background for change in late):
            with_late_work += self.shown[-1:]
        return with_late_work

    async def _watch_the_idle_system(self, *, is_active: bool) -> None:
        """Every timer must be known that could fire within each of two horizons."""
        await self.settler.learn_whether_threads_rest()
        if await self.settler.can_skip():
            seconds = LONG_HORIZON
        elif self.observer.subject.workers:
            seconds = HORIZON
        elif is_active:
            seconds = REAL_HORIZON
        else:
            return
        changes = (change for request in self.shown for change in request.seen.changes)
        filled = {place_of(change) for change in changes if change.before is None}
        with contextlib.suppress(Unreadable):
            await watch_the_idle_system(self.settler, seconds, filled)

    async def _learn_timers(self) -> None:
        """Move their work from the requests to the background."""
        context = self.observer.context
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
        self.observer.context = replace(context, background=(*context.background, *apart))
        if with_a_job:
            with contextlib.suppress(Unreadable):
                await self._let_jobs_end([*with_a_job.values()], self._pause_of(places - restless))

    def _pause_of(self, places: Collection[Place]) -> float:
        """The seconds within which a poller finds a job in these places, or 0 if they have no poller."""
        polls = ((Call("", *poll[:3]), poll[3]) for poll in self.observer.context.pauses)
        own = (pause + QUIET for call, pause in polls if any(place.is_named_by(call) for place in places))
        return max(own, default=0.0)

    async def _let_jobs_end(self, requests: Sequence[Shown], seconds: float) -> None:
        """A job that waits in the state before a request would run again after each rewind."""
        restorer = self.recorder.restorer
        end = await restorer.snapshot()
        try:
            for request in requests:
                await restorer.restore(request.before)
                await self.settler.let_pass(seconds)
                request.before = await restorer.snapshot()
        finally:
            await restorer.restore(end)

    async def _learn_caches_and_logs(self) -> None:
        observer = self.observer
        reads = [change for request in self.shown if request.is_read for change in request.seen.changes]
        if any(change.unit == "line" for request in self.shown for change in request.seen.changes):
            await self.recorder.client.until_ready()  # an access log grows with any request
            await self.settler.let_pass(QUIET)
            reads += await observer.changes.read()
        cached = (change for change in caches_and_logs(reads) if change.expires or change.unit == "line")
        observer.context = replace(observer.context, of_reads=tuple(cached), hidden=observer.changes.hidden)
        uses = [Use(request.seen, request.is_read, _cookies_of(request)) for request in self.shown]
        observer.context = replace(observer.context, cached=tuple(sorted(caches_in(uses))))
        observer.context = replace(observer.context, unconsumed=observer.changes.unconsumed)

    def _forget_idle_calls(self, request: Shown) -> None:
        """Leave out the calls after its answer that the idle system makes too."""
        idle, seen = self.observer.context.idle, request.seen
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
