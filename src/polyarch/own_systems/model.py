"""The user's own system in simulations: nodes that take as long as its programs did when they were measured
(``polyarch calibrate``), and make the same calls."""

from __future__ import annotations

import functools
from typing import Any

from polyarch.core import Node, parameter, rpc
from polyarch.experiment.results.profile import Span
from polyarch.own_systems.workload.job import Answer, Asking, Requests, label
from polyarch.own_systems.workload.templates import Template
from polyarch.own_systems.workload.visits import Script, Step

__all__ = ["ModelledRequests", "ModelledService", "ModelledUser", "name_of"]

_PATIENCE = 10.0
"""The users' timeout in seconds, as in live runs."""


class ServiceCaller(Node):
    """Calls services, and spreads the calls over their processes in turn."""

    processes: dict[str, int]
    """By service."""

    async def start(self) -> None:
        self.turns = {name: self.random.below(count) for name, count in self.processes.items()}

    async def call(self, span: Span, timeout: float | None = None) -> None:
        """Have a service do its part of a request."""
        name = span.service
        self.turns[name] = turn = (self.turns[name] + 1) % self.processes[name]
        service = self.at(f"{name}-{turn}", ModelledService, timeout=timeout)
        if span.connects:
            await service.connect()
        await service.serve(span)


class ModelledService(ServiceCaller):
    """Replaces a process of a service."""

    @rpc
    async def connect(self) -> None:
        """Accept a connection."""

    @rpc
    async def serve(self, span: Span) -> None:
        """Do the service's measured work."""
        await self.work(span.work)
        if span.wait:
            await self.sleep(span.wait)
        for group in span.calls:
            for task in [self.spawn(self.call(one, _PATIENCE)) for one in group]:
                await task


class ModelledUser(ServiceCaller, Asking):
    """Sends the measured requests."""

    spans: dict[str, Span]
    """By request."""

    async def ask(
        self, method: str, target: str, headers: dict[str, str], body: str, how: dict[str, Any] | None = None
    ) -> Answer:
        span = self.spans[target]
        luck = self.random.random() if span.alternatives else 0.0
        for share, way in span.alternatives:
            span = way if 0 <= luck < share else span
            luck -= share
        await self.call(span, _PATIENCE)
        return Answer(200, "", "")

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
