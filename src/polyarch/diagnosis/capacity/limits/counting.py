"""Holds a call during a burst of requests, and counts how many get that far."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.choosing.measured_users import name_of
from polyarch.core import Failure, Operation, Random
from polyarch.core.control import Experimenter
from polyarch.core.tasks import Task
from polyarch.diagnosis.capacity.limits.slots import Call, Count, Site, sites_of
from polyarch.diagnosis.outages.runner.undisturbed import orders_for
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.experiment.results.profile import Learned
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes.links.call_faults import Point

BURST = 72
"""The most requests of a burst.  They come in waves, so limits of up to 64 can be counted."""
_WAVE, _APART = 8, 0.004
_LOOK, _QUIET = 0.02, 0.3
_HELD = 7.0
"""The most seconds for which calls are held, since users give up after ten."""
_PREPARING = 3.0
_THOROUGH = 5.0
"""After so many seconds with one kind of request, only its most telling calls are held."""
_KINDS = 3
"""The kinds of request that are counted: those that take most of the time."""
_NO_PAGE = "/polyarch-has-no-such-page"


def counted(trial: Trial, requests: Sequence[Learned]) -> list[Count]:
    """The counts at the calls of the most important requests."""
    calling = [one for one in requests if sites_of(one.span)]
    counts: list[Count] = []
    for request in sorted(calling, key=lambda one: -one.weight * one.span.elapsed)[:_KINDS]:
        trial.phase("counting workers, connections and locks")
        counts += trial.perform(_Bursts(Subject(trial), request, trial.question.seed).run)
    return counts


class _Bursts:
    """Bursts of one kind of request."""

    def __init__(self, subject: Subject, request: Learned, seed: int) -> None:
        self.subject, self.request, self.random = subject, request, Random(seed).fork("bursts")
        self.quiet = _QUIET + max(2 * request.span.elapsed, _WAVE * sum(s.work for s in request.span.walk()))
        self.ready: list[Operation] = []
        """Requests of visits whose earlier steps are done."""
        self.sent: list[Task] = []
        self.unanswered: Counter[Call] = Counter()

    async def run(self, x: Experimenter) -> list[Count]:
        counts, burst = list[Count](), BURST
        sites, end = sites_of(self.request.span), x.now + _THOROUGH
        for site in sites:
            if x.now > end and not (site.opens or "COMMIT" in site.call.name or site == sites[-1]):
                continue
            count = await self._count(x, site, burst)
            if count.waits_in_caller and not site.before:
                count = count._replace(has_free_worker=await self._has_free_worker(x, count))
            if not counts and count.has_free_worker is False:  # no more than its workers get any further
                burst = count.reached + 2 * _WAVE
            counts.append(count)
        return counts

    async def _count(self, x: Experimenter, site: Site, burst: int) -> Count:
        await self._prepare(x, burst)
        await self._hold(site)
        is_full, end = False, x.now + _HELD
        while self.ready and not is_full and x.now + self.quiet < end:
            before, waiting = self.unanswered[site.call], self._waiting()
            await self._send(x, site, _WAVE, end)
            is_full = self.unanswered[site.call] == before and self._waiting() > waiting and x.now < end
        count = Count(self.request.request, site, +self.unanswered, is_full)
        await self._release()
        return count

    async def _has_free_worker(self, x: Experimenter, count: Count) -> bool | None:
        """Fill the slots, and ask for a missing page.  Only a free worker can answer that."""
        caller = count.site.call.caller
        how = {} if caller == self.request.span.service else {"service": caller}

        async def answers() -> bool:
            with contextlib.suppress(Failure):
                return bool((await x.client.probe("GET", _NO_PAGE, {}, "", how)).status)
            return False

        await self._prepare(x, count.reached)
        await self._hold(None)
        is_answered = await answers()
        await self._look()
        found = None
        if is_answered and not any(call.caller == caller for call in self.unanswered):
            await self._hold(count.site)
            await self._send(x, count.site, count.reached, x.now + _HELD / 2)
            self.sent.append(probe := x.spawn(answers()))
            await x.sleep(self.quiet)
            if self.unanswered[count.site.call] >= count.unanswered[count.site.call]:
                found = probe.done and await probe
        await self._release()
        return found

    async def _prepare(self, x: Experimenter, wanted: int) -> None:
        """Begin visits, because a request may need a login or values from earlier answers."""
        places = (
            (script, at)
            for script in self.subject.job.scripts
            for at, step in enumerate(script.steps)
            if name_of(step.request) == self.request.request
        )
        (script, at), begin = min(places, key=lambda place: place[1]), x.now
        while len(self.ready) < wanted and x.now < begin + _PREPARING * (1 if self.ready[3 * _WAVE :] else 3):
            visit = script.visit(self.random, f"burst {x.now}")
            with contextlib.suppress(Failure):
                for earlier in visit[:at]:
                    await x.client.ask(*earlier.arguments)
                self.ready.append(visit[at])

    async def _hold(self, site: Site | None) -> None:
        points = [Point(*site.call, False, n + 1) for n in range(2 * BURST * site.each)] if site else []
        orders = replace(orders_for(self.subject), faults=tuple((point, "hold") for point in points))
        await awaited(self.subject.sandbox.calls("begin", orders))
        self.unanswered = Counter()

    async def _send(self, x: Experimenter, site: Site, number: int, end: float) -> None:
        """Send requests, and wait until all have reached the call or nothing moves any more."""

        async def ask(operation: Operation) -> None:
            with contextlib.suppress(Failure):
                await x.client.ask(*operation.arguments)

        for _ in range(min(number, len(self.ready))):
            self.sent.append(x.spawn(ask(self.ready.pop())))
            await x.sleep(_APART)  # a server's backlog of connections may be short
        moved = x.now
        while (
            x.now < min(end, moved + self.quiet) and self.unanswered[site.call] < site.each * self._waiting()
        ):
            await x.sleep(_LOOK)
            if await self._look() & {site.call, *site.before}:
                moved = x.now

    def _waiting(self) -> int:
        return sum(not task.done for task in self.sent)

    async def _look(self) -> set[Call]:
        seen = set()
        for message in (await awaited(self.subject.sandbox.calls("look"))).messages:
            point = message.point
            seen.add(call := Call(point.caller, point.callee, point.name))
            self.unanswered[call] += -bool(message.answers) if point.reply else 1
        return seen

    async def _release(self) -> None:
        await awaited(self.subject.sandbox.calls("end"))
        while self.sent:
            await self.sent.pop()
