"""Observes the idle system, and then each request without any fault."""

from __future__ import annotations

import functools
import itertools
import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.draws import drawn, draws, varies
from polyarch.diagnosis.lab.runner.visits import QUIET, Visitor, begun, mark_of
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.promises import Form
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.background import caches_and_logs, idle_messages, pauses_in
from polyarch.diagnosis.oracle.usual.facts import UNIQUE, Place, place_of
from polyarch.diagnosis.oracle.usual.requests import SAMPLES, Usual
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.diagnosis.oracle.usual.statements import numbered_alike
from polyarch.own_systems.instruments.feeds.feed import WAITING, net
from polyarch.own_systems.requests.job import is_confirmed
from polyarch.own_systems.requests.templates import Template
from polyarch.own_systems.requests.visits import Script, Step, label
from polyarch.runtimes.links.protocols.names import may_write

IDLE, _DRAINING = 2.2, 60.0
"""Seconds for which the idle system is watched, and in which it must work off the load before."""
_BRIEF, _WORKERS, _QUEUED = 0.5, 2.2, 6.0
"""Seconds of silence that end a request whose work may be incomplete: as a rule, if it may go on after the
answer, and while a queue has grown."""
_GRAPHQL_QUERY = re.compile(r'(?!.*mutation\b).*?"query"\s*:\s*"(\s|\\n)*(query\b|\{)', re.DOTALL)
"""A body in JSON with a document that has no mutation."""


class Request:
    """A step of a visit, with its undisturbed observations."""

    def __init__(self, route: Route, at: int, step: Step | None = None) -> None:
        self.route, self.at, self.step = route, at, step or route.script.steps[at]
        self.person = ""
        """Who sends it, if its route has several people."""
        self.name, self.label = name_of(self.step.request), label(self.step.request)
        self.samples: list[Observation] = []
        self.forerunner: Request | None = None
        """If it has changed nothing: the latest request of its kind that has, as by taking a last seat."""
        self._usual: Usual | None = None

    def learn(self, samples: list[Observation]) -> None:
        """Replace its samples."""
        self.samples, self._usual = samples, None

    @property
    def works(self) -> bool:
        """Whether it can still be sent."""
        return True

    @property
    def is_login(self) -> bool:
        """Whether it is known only to begin a session."""
        return False

    @property
    def text(self) -> str:
        """The values that it sends."""
        return f"{self.step.request.target} {self.step.request.body}"

    @property
    def headers(self) -> Mapping[str, str]:
        """By their names in lower case."""
        return self.step.request.headers

    @functools.cached_property
    def form(self) -> Form | None:
        """Its parts, if they are the same each time."""
        return None

    def own_ids(self, seen: Observation) -> Mapping[str, str]:
        """The ids that it has made up in an observation, each with what it is called."""
        return {}

    @property
    def usual(self) -> Usual:
        """What follows from all that is known by now."""
        context, known = self.route.visitor.context, self._usual
        if known is None or known.context is not context or len(known.samples) != len(self.samples):
            known = self._usual = Usual(context, [*self.samples])
        return known

    @property
    def calls(self) -> dict[Call, Timed]:
        """The usual ones, in order."""
        return self.usual.calls

    @property
    def writes(self) -> bool:
        """Whether it may change anything."""
        return bool(self.usual.effect.patterns or self.usual.is_read_back or self.usual.writes)


class Route:
    """A kind of visit."""

    def __init__(self, visitor: Visitor, script: Script) -> None:
        self.visitor, self.script = visitor, script
        self.requests = [Request(self, at) for at in range(len(script.steps))]
        self.varies = varies(script)


def name_of(request: Template) -> str:
    """Its method and target."""
    return f"{request.method} {request.target}".strip()


def is_a_graphql_query(body: str) -> bool:
    """Whether a request only reads, whatever its method."""
    return bool(_GRAPHQL_QUERY.match(body))


def names_a_write(script: Script) -> bool:
    """Whether a visit has more than GET requests and GraphQL queries."""
    for step in script.steps:
        may_change = step.request.method in ("POST", "PUT", "PATCH", "DELETE")
        if step.read_back or (may_change and not is_a_graphql_query(step.request.body)):
            return True
    return False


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
        has_rested = await self.idle(x, idle)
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
        await self.visitor.watch(x)
        for operation in self.visitor.visit(script):
            await self.visitor.send(x, operation)
        await self.visitor.look(x)
        return not any(may_write(one.point.name) for one in self.visitor.messages)

    async def idle(self, x: Experimenter, seconds: float, filled: Collection[Place] | None = None) -> bool:
        """Add to the messages and changes that come without any request.  False if queues do not drain.
        ``filled``: where requests have added rows, if that is known.  Only those can be their queues."""
        visitor, begin = self.visitor, self.visitor.now(x)
        await awaited(visitor.changes.read())
        for turn in itertools.count():
            await visitor.watch(x)
            await visitor.sleep(x, seconds)
            changes = net(await awaited(visitor.changes.read()))
            gone = (one for one in changes if one.after is None and one.unit in ("entry", WAITING, "row"))
            draining = any(filled is None or place_of(one) in filled for one in gone)
            is_late = any(UNIQUE.search(f"{one.table} {one.after}") for one in changes)
            if not changes or (not draining and turn >= (3 if is_late else 1)):
                break
            if visitor.now(x) > begin + _DRAINING:
                return False
        await visitor.look(x)
        visitor.idle |= idle_messages(visitor.messages)
        visitor.context = replace(
            visitor.context, idle=tuple(sorted({one[:3] for one in visitor.idle})),
            background=(*visitor.context.background, *changes),
            pauses=(*visitor.context.pauses, *pauses_in(visitor.messages, seconds)),
        )  # fmt: skip
        return True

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
            await self.visitor.silence(x, _WORKERS)  # late work must not end up in the next observation

    async def _writes(self, x: Experimenter, script: Script, like: Route) -> list[Call]:
        """Those of one visit, apart from what reads write, known jobs, and keys that expire."""
        visitor, found = self.visitor, list[Call]()
        for request, operation in zip(like.requests, visitor.visit(script)):
            await visitor.watch(x, mark_of(operation))
            if (await visitor.send(x, operation)).outcome != "ok":
                break
            usual = request.usual
            await visitor.silence(x, QUIET + usual.gap if usual.later else 0.0)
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
            await visitor.watch(x, mark_of(operation))
            seen = begun(request.name, done := await visitor.send(x, operation))
            if done.outcome != "ok" or not (seen.answers[0].accepted or route.requests[1:]):
                return
            made.append(
                (done, await visitor.settled(x, seen, QUIET, functools.partial(self._patience, request)))
            )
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
