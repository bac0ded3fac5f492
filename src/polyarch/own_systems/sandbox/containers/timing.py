"""What a sandbox of containers does about the clock.  Its keeper runs in the hub."""

from __future__ import annotations

import asyncio
import json
import platform
from collections.abc import Callable
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.clock.keeper import Reading
from polyarch.own_systems.instruments.clock.services import FOLDER, IN_A_CONTAINER, clock_variables, clocked
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.derive import Run
from polyarch.own_systems.sandbox.containers.hub_client import COPIES, HubClient
from polyarch.own_systems.sandbox.containers.own_image import can_pack
from polyarch.own_systems.sandbox.containers.sweeper import BORROWS, LABEL

_INSPECTOR = "python", "-S", "-B", "-P", "-m", "polyarch.own_systems.instruments.clock.programs"


class Timing:
    """That part of ``containers.Containers``."""

    description: Description
    containers: dict[str, Container]
    hub: HubClient
    _ours: Run
    _clocked: tuple[str, ...] = ()

    async def _share_the_clock(self, model: dict[str, Any], inspect: Callable[[str], dict[str, Any]]) -> None:
        """Add the dials to the definitions of the containers.  musl does not start a program if the library
        is for another processor."""
        if not self.description.clock:
            return
        programs, stores = clocked((name, one.service) for name, one in self.containers.items())
        mount = {"type": "bind", "source": f"{self._ours.copies}/.{FOLDER}", "target": IN_A_CONTAINER}
        for name in *programs, *stores:
            definition = model["services"][self.containers[name].member.key]
            image = await asyncio.to_thread(inspect, definition["image"])
            if can_pack(image.get("Architecture", "")):
                lines = (image.get("Config") or {}).get("Env") or ()
                inherited = dict(line.replace("$", "$$").partition("=")[::2] for line in lines)
                own = definition.get("environment", {})
                definition["environment"] = own | clock_variables(IN_A_CONTAINER, name, inherited | own)
                definition["volumes"] = [*definition.get("volumes", ()), mount]
                self._clocked += (name,)
        library = Path(self.description.clock).read_bytes()
        await self.hub.started
        await self.hub.ask(
            "make_dials", folder=f"/{COPIES}/.{FOLDER}", library=library, programs=programs, stores=stores
        )

    async def clock(self, order: str, *arguments: object) -> Reading:
        """See ``Operations.clock``."""
        if order == "begin":
            await self._watch_usage()
        return await self.hub.clock(order, *arguments)

    async def is_quiet(self) -> bool:
        """See ``Operations.is_quiet``."""
        await self._watch_usage()
        return await self.hub.is_quiet()

    async def _watch_usage(self) -> None:
        await self.hub.ask("watch_usage", containers=[one.id for one in self.containers.values()])

    async def unmoved(self, process: str) -> list[str]:
        """See ``Operations.unmoved``."""
        if process not in self._clocked:
            return [f"its image is not for {platform.machine()}"]
        try:
            return await asyncio.to_thread(self._inspect_programs, self.containers[process])
        except OSError, ValueError:
            return ["its programs cannot be inspected"]

    def _inspect_programs(self, container: Container) -> list[str]:
        client = container.client
        options = client.create_host_config(
            pid_mode=f"container:{container.id}", network_mode="none", cap_add=["SYS_PTRACE"],
            security_opt=["label=disable"], log_config={"Type": "json-file", "Config": {}},
        )  # fmt: skip
        labels = {LABEL: self._ours.name, BORROWS: ""}
        helper = client.create_container(self._ours.image, [*_INSPECTOR], labels=labels, host_config=options)
        try:
            client.start(helper)
            client.wait(helper)
            return list(json.loads(client.logs(helper, stderr=False)))
        finally:
            client.remove_container(helper, force=True)
