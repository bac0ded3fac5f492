"""The released nodes that replay spans.  A measured system now runs on the nodes of ``applications``."""

from __future__ import annotations

from typing import Any

from polyarch.core import Node, rpc
from polyarch.experiment.results.profile import Span
from polyarch.own_systems.workload.job import Answer, Asking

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
