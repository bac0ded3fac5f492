"""What a sandbox of containers does about the hosts beyond it: the real ones, and the stand-ins."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.sandbox.containers.hub_client import HubClient
from polyarch.own_systems.sandbox.spares import delays_in


class Boundary:
    """That part of ``containers.Containers``."""

    description: Description
    hub: HubClient

    async def _start_hub(self) -> None:
        await self.hub.start(self.description.outside)
        if alias := self.description.replica_alias:
            await self.hub.ask("alias", address=alias.address, port=alias.port, process=f"{alias.store}-0")
        if self.description.sealed:
            await self.seal()
        if rules := delays_in(self.description):
            await self.hub.disturb(rules)

    async def outside_hosts(self) -> list[OutsideHost]:
        """The hosts outside the run that its processes have asked for."""
        return await self.hub.outside_hosts()

    async def seal(self) -> None:
        """Let nothing more reach the hosts under ``outside``, on open connections too."""
        await self.hub.seal()

    async def unseal(self, processes: Sequence[str]) -> None:
        """Let these processes reach the hosts under ``outside``, until they end or the next ``seal``."""
        await self.hub.unseal(processes)

    async def mail_to(self, address: str) -> str:
        """The text of the latest mail that a stand-in has got for an address; empty if there is none."""
        return await self.hub.mail_to(address)

    async def mark_stand_ins(self) -> int:
        """Save the idempotency keys and the objects of the stand-ins."""
        return await self.hub.mark_stand_ins()

    async def rewind_stand_ins(self, mark: int) -> None:
        """Put the stand-ins back to any mark.  The wires keep the calls that they have seen."""
        await self.hub.rewind_stand_ins(mark)

    async def disturb_host(self, host: str, fault: str) -> None:
        """Set the ``StandIn.fault`` of an outside host; an empty one repairs it."""
        await self.hub.disturb_host(host, fault)

    async def detour(self, name: str, target: str, port: int, sources: Sequence[str]) -> str:
        """See ``Operations.detour``."""
        await self.hub.ask("detour", name=name, target=target, port=port, sources=sources)
        return str(self.hub.doors / name)
