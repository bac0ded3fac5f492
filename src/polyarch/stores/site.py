"""Where a store runs: a sandbox, and a way into the network of each of its processes."""

from __future__ import annotations

import abc
import asyncio
import json
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from polyarch.components.base import ComponentError
from polyarch.own_systems.description import Description
from polyarch.own_systems.sandbox.interface import Sandbox
from polyarch.own_systems.sandbox.messages import Started
from polyarch.own_systems.system import laboratory
from polyarch.stores.inside import WAY
from polyarch.supervise.guardian import Janitor

if TYPE_CHECKING:
    from polyarch.own_systems.sandbox.client import Lab
    from polyarch.own_systems.sandbox.engine.containers import Containers


class Site(abc.ABC):
    """All that a check of a store needs from the place where it runs."""

    limits: tuple[str, ...] = ()
    """What differs from the user's deployment, as sentences."""

    address_file = ""
    """A file that says which process has an address, if the names do not lead to the real ones."""

    def __init__(self, sandbox: Sandbox, folder: Path) -> None:
        self.sandbox, self.folder = sandbox, folder

    async def start(self, process: str) -> Started:
        """Start or restart a process of the sandbox."""
        return await self.sandbox.start(process)

    async def inside(self, process: str) -> list[str]:
        """The words to put before a command of this machine, so that it runs in the network of a running
        process: it resolves the same names and is cut off with it, but survives its crash."""
        folder = self.folder / f"{process}.inside"
        folder.mkdir()
        (folder / WAY).write_text(json.dumps(await self._way(process)))
        return [sys.executable, "-P", "-m", "polyarch.stores.inside", str(folder)]

    @abc.abstractmethod
    async def _way(self, process: str) -> dict[str, Any]:
        """The arguments of ``inside.join`` or ``inside.relay``."""


class _Local(Site):
    """The network of a process outlives it, so its clients simply join it."""

    limits = ("The programs of this machine ran in place of the images.",)

    async def _way(self, process: str) -> dict[str, Any]:
        first = self.sandbox.first(process)
        if first is None:
            raise ComponentError(f"{process} has ended, so it cannot be a member of a store")
        return {"pid": first.pid, "host": process.rpartition("-")[0]}


class _Engine(Site):
    """A container's network ends with it, and may be on another machine.  So its clients get one of their
    own, whose connections enter the wires under the name of that container."""

    def __init__(self, sandbox: Containers, folder: Path) -> None:
        super().__init__(sandbox, folder)
        self.engine, self.limits = sandbox, sandbox.limits
        self.address_file = str(folder / "addresses.json")
        self.wired = {name: one for name, one in sandbox.containers.items() if one.member.network == name}
        self.named = {name: f"198.18.{at // 250}.{at % 250 + 1}" for at, name in enumerate(self.wired)}
        """The address to which the names of each process lead; its real one changes when it restarts."""
        self.addresses = {address: name for name, address in self.named.items()}

    async def start(self, process: str) -> Started:
        started = await self.sandbox.start(process)
        if process in self.wired:
            found = await asyncio.to_thread(self.engine.client.inspect_container, self.wired[process].holder)
            self.addresses |= {
                one["IPAddress"]: process for one in found["NetworkSettings"]["Networks"].values()
            }
            (self.folder / "addresses.new").write_text(json.dumps(self.addresses))
            (self.folder / "addresses.new").replace(self.address_file)
        return started

    async def _way(self, process: str) -> dict[str, Any]:
        if process not in self.wired:
            raise ComponentError(f"{process} has no network of its own, so it cannot be a member of a store")
        assert self.engine.compose is not None
        model, places = self.engine.compose.derived.model["services"], list(self.wired)
        hosts, doors = ["127.0.0.1 localhost"], dict[int, dict[str, Any]]()
        for at, (target, one) in enumerate(self.wired.items()):
            names = {
                name: None for net in model[one.member.holder]["networks"].values() for name in net["aliases"]
            }
            hosts.append(f"{self.named[target]} {' '.join(names)}")
            for port in dict.fromkeys((*(await one.activity()).ports, *one.service.ports)):
                door = await self.engine.hub.door(
                    [target], port, f"{places.index(process)}-{at}.{port}", None, process
                )
                doors.setdefault(port, {})[target] = door
        return {
            "own": process,
            "hosts": "\n".join([*hosts, ""]),
            "addresses": self.address_file,
            "doors": doors,
        }


async def open_site(janitor: Janitor, description: Description) -> Site:
    """Open the sandbox that the description was read for.  ``ComponentError`` if clients cannot get into
    it."""
    sandbox = await laboratory(janitor, description)
    if description.project is not None:
        return _Engine(cast("Containers", sandbox), janitor.folder)
    if cast("Lab", sandbox).mode != "namespaces":
        raise ComponentError("a store's clients need network namespaces, which this machine does not permit")
    return _Local(sandbox, janitor.folder)
