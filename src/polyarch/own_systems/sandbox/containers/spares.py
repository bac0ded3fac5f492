"""What a sandbox of containers does for the second instances of programs."""

from __future__ import annotations

import asyncio
import posixpath
from collections.abc import Sequence

from polyarch.own_systems.instruments.messages import Ended
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.hub_client import HubClient

_ADDED = 1
"""The kind of a new path in the engine's list of changes."""


class Spares:
    """That part of ``containers.Containers``."""

    containers: dict[str, Container]
    hub: HubClient

    async def launch(self, process: str) -> None:
        """Start a process again, without waiting until it is ready."""
        raise NotImplementedError

    async def run_task(self, process: str) -> Ended:
        """Run a one-off service to its end."""
        container = self.containers[process]
        container.killed = True  # its end is expected
        await self.launch(process)
        status = (await asyncio.to_thread(container.client.wait, container.id, timeout=None))["StatusCode"]
        await asyncio.to_thread(container.client.stop, container.id, 0)  # despite its restart policy
        return Ended(process=process, status=status, cause=await container.cause())

    def _without_spares(self) -> list[Container]:
        """Those that start with the system.  The others count as stopped."""
        for container in self.containers.values():
            if container.service.is_spare(container.process):
                container.was_asked = True
                container.down.set()
        return [container for container in self.containers.values() if not container.down.is_set()]

    async def steer(self, avoided: Sequence[str], *, keeps_streams: bool = False) -> bool:
        """See ``Operations.steer``."""
        return bool(await self.hub.ask("steer", avoided=avoided, keeps_streams=keeps_streams))

    async def close_idle(self, sources: Sequence[str], target: str) -> int:
        """See ``Operations.close_idle``."""
        return int(await self.hub.ask("close_idle", sources=sources, target=target))

    async def own_files(self, process: str) -> list[str]:
        """The files that a process has written outside its volumes."""
        container = self.containers[process]
        changes = await asyncio.to_thread(container.client.diff, container.id) or ()
        added = {change["Path"] for change in changes if change["Kind"] == _ADDED}
        return sorted(added - {posixpath.dirname(path) for path in added})
