"""The laboratory's commands about the clock, and about its own processor time."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.clock.keeper import Keeper
from polyarch.own_systems.instruments.clock.programs import unmoved
from polyarch.own_systems.instruments.clock.services import clock_variables, clocked
from polyarch.own_systems.instruments.operations import latest_traffic
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.threads import Threads
from polyarch.runtimes.links.wires import Wires
from polyarch.runtimes.supervise.janitor import descendants


class Timing:
    """That part of ``server.Laboratory``."""

    description: Description
    instances: dict[str, Instance]
    wires: Wires
    keeper: Keeper
    threads: Threads

    def share_the_clock(self, folder: Path, seen_at: str) -> dict[str, str]:
        """Make the dials in a folder, which the services see at another path.  Returns that mount."""
        if not self.description.clock:
            return {}
        programs, stores = clocked((name, instance.service) for name, instance in self.instances.items())
        library = Path(self.description.clock).read_bytes()
        self.keeper = Keeper(folder, library, programs, stores, self.do_is_quiet)
        for name in *programs, *stores:
            instance = self.instances[name]
            instance.told |= clock_variables(seen_at, name, instance.service.environment)
        return {str(folder): seen_at}

    async def do_clock(self, order: str, arguments: list[Any]) -> object:
        return await getattr(self.keeper, order)(*arguments)

    async def do_spent(self) -> float:
        return time.process_time()

    async def do_unmoved(self, process: str) -> list[str]:
        return unmoved(_pids_of(self.instances[process]))

    async def do_is_quiet(self) -> bool:
        """Work may pass from one thread to another during a look, or wait on a wire, so it looks twice."""
        traffic = latest_traffic(self.wires)
        for _ in range(2):
            roots = (one.process.pid for one in self.instances.values() if one.process and one.running)
            if any(map(self.threads.are_at_work, roots)):
                return False
            await asyncio.sleep(0)
        return traffic == latest_traffic(self.wires)


def _pids_of(instance: Instance) -> list[int]:
    return descendants(instance.process.pid) if instance.process and instance.running else []
