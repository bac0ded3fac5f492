"""Learns what the idle system does, and then the calls and the effect of each request."""

from __future__ import annotations

import dataclasses
import itertools
import re
import statistics
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.components.call_faults import ANY_REPLY, Message
from polyarch.components.call_names import may_write
from polyarch.core.control import Experimenter
from polyarch.diagnosis.calls.aims import HELD, KILLED, LOST_REPLY, LOST_REQUEST, Call
from polyarch.diagnosis.calls.figures import Change, new_expiring
from polyarch.diagnosis.calls.outcomes import Effect
from polyarch.diagnosis.calls.visits import Visitor, mark_of
from polyarch.own_systems.workload.job import is_confirmed
from polyarch.own_systems.workload.templates import Template
from polyarch.own_systems.workload.visits import Script

_IDLE, _DRAINING = 2.2, 60.0
"""Seconds for which the idle system is watched, and in which it must work off the load before."""
_FIRST, _WORKERS, _QUEUED = 0.5, 2.2, 6.0
"""Seconds of silence that end the first request of a kind: as a rule, if there are workers, and while a
queue has grown."""
QUIET, VISITS = 0.1, 3
_RANDOM = re.compile(r"\{(?:\d+-\d+|[\w.@+-]+(?:,[\w.@+-]+)+)\}")


@dataclasses.dataclass
class Timed:
    """A call in one visit, in seconds since the first."""

    begin: float
    end: float
    asked: bool
    """False for a delivery, or for the reply to a poll."""
    answered: bool

    @property
    def ways(self) -> set[str]:
        """The faults that it can have."""
        return {KILLED, *[LOST_REQUEST] * self.asked, *[LOST_REPLY, HELD] * self.answered}


def calls_in(request: str, messages: Sequence[Message]) -> dict[Call, Timed]:
    """The calls that these messages make up."""
    found: dict[Call, Timed] = {}
    for message in messages:
        point, at = message.point, message.time - messages[0].time
        call = Call(request, point.caller, point.callee, point.name, point.occurrence)
        if message.answers and call in found:
            found[call].end, found[call].answered = at, True
        else:  # the blocking read that follows a job has the name of the one that brought it
            found.setdefault(call, Timed(at, at, not point.reply, point.reply))
    return found


class Request:
    """A step of a visit, as it goes without faults."""

    def __init__(self, route: Route, at: int) -> None:
        self.route, self.at, self.template = route, at, route.script.steps[at].request
        self.name = f"{self.template.method} {self.template.target}".strip()
        self.samples: list[dict[Call, Timed]] = []
        self.changes: list[Change] = []
        self.calls: dict[Call, Timed] = {}
        self.effect = Effect([{}])
        self.seconds = 0.0
        """Until its answer."""
        self.gap = 0.0
        """The longest silence between its messages."""
        self.is_read_back = False
        self.expiring: set[str] = set()
        """The families of the expiring keys that it adds.  Only a read-back can tell them from a cache."""

    def learn(self, messages: Sequence[Message], change: Change) -> None:
        """Add a sample.  The calls are those of the first samples, so that their numbers stay."""
        self.changes.append(change)
        self.effect = Effect(self.changes)
        if len(self.samples) == VISITS:
            return
        self.samples.append(calls_in(self.name, messages))
        times = Counter(call for sample in self.samples for call in sample)
        usual = {
            call: t for one in self.samples for call, t in one.items() if 2 * times[call] > len(self.samples)
        }
        begins = {call: statistics.median(s[call].begin for s in self.samples if call in s) for call in usual}
        self.calls = {call: usual[call] for call in sorted(usual, key=begins.__getitem__)}
        moments = sorted(at for one in usual.values() for at in (one.begin, one.end))
        self.gap = max([self.gap, *(b - a for a, b in itertools.pairwise(moments))])

    def is_awaited(self, call: Call) -> bool:
        """Whether the user waits for this call, unlike those of a worker."""
        workers = {one.caller for one, timed in self.calls.items() if not timed.asked}
        return call in self.calls and call.caller not in workers and self.calls[call].end <= self.seconds

    @property
    def writes(self) -> bool:
        """Whether it may change anything."""
        return (
            bool(self.effect.usual) or self.is_read_back or any(may_write(call.name) for call in self.calls)
        )


class Route:
    """A kind of visit."""

    def __init__(self, script: Script) -> None:
        self.script = script
        self.requests = [Request(self, at) for at in range(len(script.steps))]
        self.changes: list[Change] = []
        """Those of whole visits."""
        self.works = True


class Learner:
    """Makes undisturbed visits."""

    def __init__(self, visitor: Visitor, *, audited: bool, has_workers: bool) -> None:
        self.visitor, self.audited, self.has_workers = visitor, audited, has_workers

    async def only_reads(self, x: Experimenter, script: Script) -> bool:
        """Whether a visit has nothing but GET requests, and causes no write."""
        if any(step.request.method not in ("GET", "HEAD") or step.read_back for step in script.steps):
            return False
        await self.visitor.watch(x)
        for operation in self.visitor.visit(script):
            await self.visitor.send(x, operation)
        await self.visitor.look(x)
        return not any(may_write(one.point.name) for one in self.visitor.messages)

    async def idle(self, x: Experimenter) -> bool:
        """Learn the messages and changes without any request.  False if queues do not drain."""
        visitor, begin, after = self.visitor, x.now, await self.visitor.snapshot()
        for turn in itertools.count():
            await visitor.watch(x)
            await x.sleep(_IDLE)
            before, after = after, await visitor.snapshot()
            change = visitor.change(before, after)
            draining = any(n < 0 and f.measure in ("count", "label") for f, n in change.items())
            if not change or (turn >= 2 and not draining):
                break
            if x.now > begin + _DRAINING:
                return False
        await visitor.look(x)
        seen = {(m.point.caller, m.point.callee, m.point.name, m.size) for m in visitor.messages}
        varying = [kind for kind, sizes in Counter(one[:3] for one in seen).items() if sizes > 3]
        visitor.idle, visitor.restless = (
            frozenset({*seen, *((*kind, ANY_REPLY) for kind in varying)}),
            {*change},
        )
        return True

    async def route(self, x: Experimenter, script: Script) -> Route | None:
        """Learn a visit.  Its random values are fixed, so that it has the same effect each time, unless it
        then fails or does nothing, as when a seat is booked again."""
        route, steps = Route(script), [replace(s, request=self._fixed(s.request)) for s in script.steps]
        route.script = replace(script, steps=tuple(steps))
        if route.script != script and await self.visits(x, route) and Effect(route.changes).usual:
            return route
        route = Route(script)
        return route if await self.visits(x, route) else None

    def _fixed(self, request: Template) -> Template:
        def value(found: re.Match[str]) -> str:
            return Template(target=found[0]).concrete(self.visitor.random, "calls").target

        if request.is_literal:
            return request
        return replace(
            request, target=_RANDOM.sub(value, request.target), body=_RANDOM.sub(value, request.body)
        )

    async def visits(self, x: Experimenter, route: Route) -> bool:
        """Add samples.  Returns whether enough visits succeeded."""
        wanted = len(route.changes) + VISITS
        for _ in range(2 * VISITS):
            if len(route.changes) < wanted:
                await self._visit(x, route)
        return len(route.changes) == wanted

    async def _visit(self, x: Experimenter, route: Route) -> None:
        visitor, made = self.visitor, []
        first = after = await visitor.snapshot()
        for request, operation in zip(route.requests, visitor.visit(route.script)):
            await visitor.watch(x, mark_of(operation))
            made.append(done := await visitor.send(x, operation))
            if done.outcome != "ok" or (done.value["status"] >= 400 and not route.requests[1:]):
                return
            before, request.seconds = after, max(request.seconds, done.end - done.start)
            after = await visitor.settled(x, before, QUIET, lambda c, r=request: self._patience(r, c))  # type: ignore[misc]
            request.learn(visitor.messages, visitor.change(before, after))
            request.expiring = new_expiring(before, after)
        route.changes.append(visitor.change(first, after))
        for request, done in zip(route.requests, made if self.audited else ()):
            request.is_read_back = is_confirmed(done) and await visitor.read_back(x, done) == 1

    def _patience(self, request: Request, change: Change) -> float:
        works_later = (self.has_workers or self.visitor.idle) and request.template.method != "GET"
        if works_later and request.effect.waiting(change):
            return _QUEUED
        if request.samples and len(calls_in("", self.visitor.messages)) >= len(request.calls):
            return 0.0
        return _WORKERS if works_later else _FIRST
