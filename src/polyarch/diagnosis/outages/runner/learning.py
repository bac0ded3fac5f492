"""Observes the idle system, and then each request without any fault."""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.durations import QUIET
from polyarch.diagnosis.copy.journey import Request, Route, name_of, names_a_write
from polyarch.diagnosis.copy.recording.draws import drawn, draws
from polyarch.diagnosis.copy.recording.idle import watch_the_idle_system
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.background import caches_and_logs
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.diagnosis.oracle.usual.requests import SAMPLES
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.diagnosis.oracle.usual.statements import numbered_alike
from polyarch.diagnosis.outages.runner.visits import Visitor, begun, mark_of
from polyarch.diagnosis.outages.subject import awaited
from polyarch.own_systems.instruments.feeds.feed import WAITING
from polyarch.own_systems.requests.job import is_confirmed
from polyarch.own_systems.requests.visits import Script
from polyarch.runtimes.links.protocols.names import may_write

IDLE = 2.2
"""Seconds for which the idle system is watched."""
_BRIEF, _WORKERS, _QUEUED = 0.5, 2.2, 6.0
"""Seconds of silence that end a request whose work may be incomplete: as a rule, if it may go on after the
answer, and while a queue has grown."""


class Learner:
    """Makes undisturbed visits, whose effects predict the totals of a load."""

    def __init__(self, visitor: Visitor, *, has_workers: bool) -> None:
        self.visitor, self.has_workers = visitor, has_workers
        self.audited = False
        """Whether the user's read-backs are known to find the work."""
        self.routes: list[Route] = []
        self.failed: dict[str, str] = {}
        """The requests that could not be learned, with the reasons."""
        self.rare: list[Call] = []
        """Writes that some random values cause, but not when the visit is repeated."""

    @property
    def requests(self) -> list[Request]:
        """The steps of all visits that were learned."""
        return [one for route in self.routes for one in route.requests]

    async def run(self, x: Experimenter, scripts: Sequence[Script], idle: float = IDLE) -> None:
        """Learn the visits that write."""
        visitor = self.visitor
        if not (scripts := [one for one in scripts if not await self._only_reads(x, one)]):
            return
        await awaited(visitor.find_stores())
        has_rested = await awaited(watch_the_idle_system(visitor.settler, idle))
        for script in scripts:
            if await self._only_reads(x, script):
                continue
            if has_rested and (route := await self._route(x, script)):
                self.routes.append(route)
                if route.varies and names_a_write(script):
                    await self._branches(x, script, route)
            else:
                why = "its visit fails when it is repeated" if has_rested else "the stores never came to rest"
                writes = [step for step in script.steps if step.request.method != "GET"] or script.steps
                self.failed |= {name_of(step.request): why for step in writes}
        await self._learn_reads(x)

    async def _learn_reads(self, x: Experimenter) -> None:
        """If lines are appended to a file, ask for what a browser asks for: an access log then grows too."""
        visitor, requests = self.visitor, self.requests
        reads = [c for one in requests if one.usual.is_read for seen in one.samples for c in seen.changes]
        if any(c.unit == "line" for one in requests for c in one.samples[0].changes):
            await x.client.probe("GET", "/favicon.ico", {}, "", {})
            await x.sleep(QUIET)
            reads += await awaited(visitor.changes.read())
        visitor.context = replace(visitor.context, of_reads=caches_and_logs(reads))

    async def _only_reads(self, x: Experimenter, script: Script) -> bool:
        if names_a_write(script):
            return False
        await awaited(self.visitor.watch())
        for operation in self.visitor.visit(script):
            await self.visitor.send(x, operation)
        await awaited(self.visitor.look())
        return not any(may_write(one.point.name) for one in self.visitor.messages)

    async def _route(self, x: Experimenter, script: Script) -> Route | None:
        """Its random values are fixed, so that it has the same effect each time, unless it then fails or does
        nothing, as when a seat is booked again."""
        route = Route(self.visitor, script)
        if route.varies:
            route.script = drawn(script, self.visitor.random)
            if await self.visits(x, route) and any(one.usual.effect.patterns for one in route.requests):
                return route
        route = Route(self.visitor, script)
        return route if await self.visits(x, route) else None

    async def _branches(self, x: Experimenter, script: Script, first: Route) -> None:
        """Other random values may lead to other writes.  Each such choice becomes a route of its own."""
        known, unlearned = {call for one in first.requests for call in one.calls}, Counter[Call]()
        for draw in draws(script, self.visitor.random):
            route = Route(self.visitor, script)
            route.script = draw
            new = [call for call in await self._writes(x, route.script, first) if call not in known]
            if {*new} - {*unlearned} and await self.visits(x, route):
                calls = {call for one in route.requests for call in one.calls}
                if calls & {*new}:
                    self.routes.append(route)
                    known |= calls
            unlearned.update(new)
        self.rare += [call for call, times in unlearned.items() if times > 1 and call not in known]
        if self.has_workers or self.visitor.idle or any(one.usual.later for one in first.requests):
            await self.visitor.silence(_WORKERS)  # late work must not end up in the next observation

    async def _writes(self, x: Experimenter, script: Script, like: Route) -> list[Call]:
        """Those of one visit, apart from what reads write, known jobs, and keys that expire."""
        visitor, found = self.visitor, list[Call]()
        for request, operation in zip(like.requests, visitor.visit(script)):
            await awaited(visitor.watch(mark_of(operation)))
            if (await visitor.send(x, operation)).outcome != "ok":
                break
            usual = request.usual
            await visitor.silence(QUIET + usual.gap if usual.later else 0.0)
            calls = (one.call for one in visitor.calls(request.name) if is_write(one) and not usual.is_read)
            found += (call for call in calls if call.occurrence == 1 and not usual.is_ignored(call))
        cached = {place_of(one) for one in await awaited(visitor.changes.read()) if one.expires}
        late = {(call.caller, call.name) for one in like.requests for call in one.usual.later}
        found = [call for call in found if (call.caller, call.name) not in late]
        return [call for call in found if not any(place.is_named_by(call) for place in cached)]

    async def visits(self, x: Experimenter, route: Route) -> bool:
        """Add samples.  Returns whether enough visits succeeded.  The first of all is left out, because it
        may create what the others find."""
        last = route.requests[-1].samples
        is_new = not last
        wanted = len(last) + SAMPLES + is_new
        for _ in range(2 * SAMPLES):
            if len(last) < wanted:
                await self._visit(x, route)
        is_enough = len(last) == wanted
        for request in route.requests if is_new else ():
            request.learn(numbered_alike(request.samples[1:]))
        return is_enough

    async def _visit(self, x: Experimenter, route: Route) -> None:
        visitor, made = self.visitor, []
        await awaited(visitor.changes.read())
        for request, operation in zip(route.requests, visitor.visit(route.script)):
            await awaited(visitor.watch(mark_of(operation)))
            seen = begun(request.name, done := await visitor.send(x, operation))
            if done.outcome != "ok" or not (seen.answers[0].accepted or route.requests[1:]):
                return
            made.append((done, await visitor.settled(seen, functools.partial(self._patience, request))))
        for request, (done, seen) in zip(route.requests, made):
            found = await visitor.read_back(x, done) if self.audited and is_confirmed(done) else None
            request.samples.append(replace(seen, answers=(replace(seen.answers[0], found=found),)))

    def _patience(self, request: Request, seen: Observation) -> float:
        is_read = request.step.request.method == "GET"
        works_later = (self.has_workers or self.visitor.idle) and not is_read
        if not request.samples:  # a program may also keep a queue or a timer to itself
            has_queued = any(one.unit in ("entry", WAITING) and one.after for one in seen.changes)
            return 0.0 if is_read else _QUEUED if has_queued and works_later else _WORKERS
        usual = request.usual
        compared = usual.compare(seen)
        if works_later and any(map(usual.is_queued, compared.strays)):
            return _QUEUED
        lacks_files = any(
            not n and one.kind.place.store not in usual.context.feeds for one, n in compared.times.items()
        )
        if len(seen.calls) >= len(usual.calls) and not lacks_files:
            return 0.0
        return _WORKERS if works_later or (usual.later and not is_read) else _BRIEF
