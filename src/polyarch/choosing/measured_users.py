"""The users of a measured system in simulations.  Its services are those of ``applications.measured``."""

from __future__ import annotations

import functools
from collections import defaultdict
from typing import Any

from polyarch.choosing.applications.description import RequestKind
from polyarch.choosing.applications.nodes.servers import Server
from polyarch.core import Future, parameter
from polyarch.core.placement import CLIENT
from polyarch.jobs.workload.popularity import Popularity
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.templates import Template
from polyarch.own_systems.requests.user import Answer, Asking
from polyarch.own_systems.requests.visits import Script, Step, label

_PATIENCE = 10.0
"""The users' timeout in seconds, as in live runs."""


class MeasuredUsers(Server, Asking):
    """Sends the measured requests, and spends the time of the load generator and the wires."""

    pace: float = 1.0
    crowd: float = 0.0
    """The pace applies while more requests than this are in progress."""
    warm_pace: float = 1.0
    cooling: float = 1.0
    """Otherwise the warm pace applies.  It fades while the system is idle for so many seconds."""

    async def start(self) -> None:
        await super().start()
        self.in_progress, self.answered_at = 0, self.now
        self.ways: dict[str, list[RequestKind]] = defaultdict(list)
        for kind in self.application.requests:
            self.ways[kind.name].append(kind)
        self.chances = {name: Popularity.of(way.share for way in ways) for name, ways in self.ways.items()}

    async def ask(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any] | None = None
    ) -> Answer:
        answered: Future[None] = self.future()
        self.spawn(self._request(self.ways[target][self.chances[target].draw(self.random)], answered))
        await answered.within(_PATIENCE)
        return Answer(200, "", "")

    async def _request(self, kind: RequestKind, answered: Future[None]) -> None:
        cold = 0.0 if self.in_progress else min(1.0, (self.now - self.answered_at) / self.cooling)
        self.in_progress += 1
        pace = self.pace if self.in_progress > self.crowd else cold + (1 - cold) * self.warm_pace
        await self.answer(CLIENT, kind.steps, pace)
        self.in_progress, self.answered_at = self.in_progress - 1, self.now
        answered.set(None)
        await self.answer(CLIENT, kind.later, 1.0)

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
