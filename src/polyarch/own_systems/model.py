"""The user's own system in simulations: nodes that take as long as its programs did when they were measured
(``polyarch calibrate``), and make the same calls through as many workers, connections and locks."""

from __future__ import annotations

import functools
import math
from collections.abc import Sequence
from typing import Any

from polyarch.blocks.traffic.slots import Slots
from polyarch.core import Node, Record, oneway, parameter, rpc
from polyarch.experiment.results.limits import Limit
from polyarch.experiment.results.profile import Learned, Span
from polyarch.own_systems.workload.job import Answer, Asking, Requests, label
from polyarch.own_systems.workload.templates import Template
from polyarch.own_systems.workload.visits import Script, Step

__all__ = ["ModelledRequests", "ModelledService", "ModelledUser", "name_of"]

_PATIENCE = 10.0
"""The users' timeout in seconds, as in live runs."""


class Errand(Record, frozen=True):
    """What a call brings along, besides its span."""

    request: str = ""
    pace: float = 1.0
    takes: tuple[int, ...] = ()
    frees: tuple[int, ...] = ()
    """The callee's locks that the call takes and frees, by their places among the limits."""


class ServiceCaller(Node):
    """Calls services, and spreads the calls over their processes in turn."""

    processes: dict[str, int]
    """By service."""
    limits: tuple[Limit, ...] = ()
    delays: dict[str, float] = {}
    """By service, the seconds that are added to its round trips."""

    async def start(self) -> None:
        self.turns = {name: self.random.below(count) for name, count in self.processes.items()}
        self.slots = [Slots(self, max(1, limit.slots // limit.each)) for limit in self.limits]

    async def call(
        self, span: Span, timeout: float | None = None, errand: Errand = Errand(), delay: float = 0.0
    ) -> None:
        """Have a service do its part of a request.  ``delay``: that of the caller."""
        name = span.service
        if name not in self.processes:  # an outside host
            await self.sleep(span.elapsed + delay)
            return
        self.turns[name] = turn = (self.turns[name] + 1) % self.processes[name]
        turn = 0 if errand.takes or errand.frees else turn
        service = self.at(f"{name}-{turn}", ModelledService, timeout=timeout)
        if delay := delay + self.delays.get(name, 0.0):
            await self.sleep(delay * (0.5 + span.connects))
        if span.connects:
            await service.connect()
        await service.serve(span, errand)
        if delay:
            await self.sleep(delay / 2)

    async def replay(self, span: Span, errand: Errand, timeout: float = math.inf) -> None:
        """Spend a span's own time, and make its calls with the connections and locks that they need."""
        held = {
            n: groups for n, one in enumerate(self.limits) if (groups := span.holding(one, errand.request))
        }
        for at, group in enumerate(span.calls):
            await self._spend(span, span.pieces[at], errand.pace)
            takes = [number for number, groups in held.items() if groups[0] == at]
            frees = [number for number, groups in held.items() if groups[-1] == at]
            await self._take(self._owned(takes, span.service))
            tasks = []
            for call in group:
                locks = self._owned(takes, call.service), self._owned(frees, call.service)
                passed = Errand(errand.request, errand.pace, *locks)
                tasks.append(self.spawn(self.call(call, timeout, passed, self.delays.get(span.service, 0.0))))
            for task in tasks:
                await task
            self._free(self._owned(frees, span.service))
        await self._spend(span, span.pieces[-1], errand.pace)

    def _owned(self, numbers: list[int], service: str) -> tuple[int, ...]:
        """Take the limits of a service out of a list."""
        own = tuple(number for number in numbers if self.limits[number].service == service)
        numbers[:] = [number for number in numbers if number not in own]
        return own

    async def _spend(self, span: Span, share: float, pace: float) -> None:
        if not share:
            return
        own = [
            n for n, one in enumerate(self.limits) if (one.service, one.evidence) == (span.service, "little")
        ]
        await self._take(own)
        await self.work(share * span.work * max(1.0, pace))  # it was measured under saturation already
        if span.wait > 0:
            await self.sleep(share * span.wait * pace)
        self._free(own)

    async def _take(self, numbers: Sequence[int]) -> None:
        for number in numbers:
            await self.slots[number].acquire()

    def _free(self, numbers: Sequence[int]) -> None:
        for number in numbers:
            self.slots[number].release()


class ModelledService(ServiceCaller):
    """Replaces a process of a service."""

    @rpc
    async def connect(self) -> None:
        """Accept a connection."""

    @rpc
    async def serve(self, span: Span, errand: Errand = Errand()) -> None:
        """Do the service's measured work."""
        own = span.service, "workers", "count"
        workers = [n for n, one in enumerate(self.limits) if (one.service, one.kind, one.evidence) == own]
        await self._take([*errand.takes, *workers])
        await self.replay(span, errand)
        self._free([*errand.frees, *workers])

    @oneway
    async def compute(self, seconds: float) -> None:
        """Do work for which no answer waits."""
        await self.work(seconds)


class ModelledUser(ServiceCaller, Asking):
    """Sends the measured requests."""

    spans: dict[str, Span]
    """By request."""
    learned: dict[str, Learned] = {}
    """The requests that have samples."""
    pace: float = 1.0
    crowd: float = 0.0
    """The pace applies while more requests than this are in progress."""

    async def start(self) -> None:
        await super().start()
        self.in_progress = 0

    async def ask(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any] | None = None
    ) -> Answer:
        if target in self.learned:
            await self._sample(self.learned[target])
            return Answer(200, "", "")
        span = self.spans[target]
        luck = self.random.random() if span.alternatives else 0.0
        for share, way in span.alternatives:
            span = way if 0 <= luck < share else span
            luck -= share
        await self.call(span, _PATIENCE)
        return Answer(200, "", "")

    async def _sample(self, learned: Learned) -> None:
        self.in_progress += 1
        errand = Errand(learned.request, self.pace if self.in_progress > self.crowd else 1.0)
        try:
            await self.replay(learned.samples[self.random.below(len(learned.samples))], errand, _PATIENCE)
        finally:
            self.in_progress -= 1
        for name, seconds in learned.later.items():
            if name in self.processes:
                self.at(f"{name}-{self.random.below(self.processes[name])}", ModelledService).compute(seconds)
            else:
                self.spawn(self._spend(Span(service=name, work=seconds), 1.0, 1.0))

    async def whole(
        self,
        method: str,
        target: str,
        headers: dict[str, str] | None = None,
        body: str = "",
        service: str = "",
    ) -> str:
        return ""  # answers have no body


class ModelledRequests(Requests):
    """The measured kinds of requests, by name."""

    runtime = "sim"
    counts = True
    ask: str = parameter("", "requests, one a line, each after its weight")

    @functools.cached_property
    def scripts(self) -> list[Script]:
        lines = (line.split(" ", 1) for line in self.ask.splitlines())
        asked = (Template(method="", target=name, weight=float(w), is_literal=True) for w, name in lines)
        return [Script(steps=(Step(request=one),), weight=one.weight) for one in asked]

    async def prepare(self, client: Any) -> None:
        """A model needs no setup."""

    async def audit(self, client: Any) -> Any:
        return None


def name_of(template: Template) -> str:
    """The name of a kind of request in a profile, on one line."""
    return " ".join(label(template).split())
