"""Where a store runs: a sandbox, and a way into the network of each of its processes."""

from __future__ import annotations

import abc
import asyncio
import json
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from polyarch.checking.stores.clients import HOST, Launched
from polyarch.checking.stores.inside import WAY
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.instruments.interface import Sandbox, require_local_sandbox
from polyarch.own_systems.instruments.messages import Started
from polyarch.own_systems.system import laboratory
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise.guardian import Janitor
from polyarch.runtimes.supervise.permissions import permits_private_network, remedy

if TYPE_CHECKING:
    from polyarch.own_systems.sandbox.containers.containers import Containers
    from polyarch.own_systems.sandbox.local.client import Lab


class Site(abc.ABC):
    """All that a check of a store needs from the place where it runs."""

    limits: tuple[str, ...] = ()
    """What differs from the user's deployment, as sentences."""

    address_file = ""
    """A file that says which process has an address, if the names do not lead to the real ones."""

    def __init__(self, sandbox: Sandbox, janitor: Janitor) -> None:
        self.sandbox, self.janitor, self.folder = sandbox, janitor, janitor.folder
        self.sockets = self.folder
        """The folder of the sockets that clients can reach."""

    async def prepare(self, modules: Sequence[str], adapter: Path | None) -> str:
        """Provide for clients that use these modules and a user's adapter; returns its path for them."""
        return str(adapter.absolute()) if adapter else ""

    async def start(self, process: str) -> Started:
        """Start or restart a process of the sandbox."""
        return await self.sandbox.start(process)

    async def launch(self, process: str, socket: Path) -> Launched:
        """Start a host of adapters in the network of a running process: it resolves the same names and is
        cut off with it, but survives its crash."""
        folder = self.folder / f"{process}.inside"
        folder.mkdir()
        (folder / WAY).write_text(json.dumps(await self._way(process)))
        python, log = (sys.executable, "-P", "-m"), socket.with_suffix(".log")
        command = [*python, "polyarch.checking.stores.inside", str(folder), *python, HOST, str(socket)]
        return Launched((await self.janitor.spawn(command, log=log)).wait, log.read_bytes)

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

    def __init__(self, sandbox: Containers, janitor: Janitor) -> None:
        super().__init__(sandbox, janitor)
        self.engine, self.limits = sandbox, sandbox.limits
        self.address_file = str(self.folder / "addresses.json")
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
            await self._publish(json.dumps(self.addresses))
        return started

    async def _publish(self, addresses: str) -> None:
        (self.folder / "addresses.new").write_text(addresses)
        (self.folder / "addresses.new").replace(self.address_file)

    async def _door(self, source: str, target: str, port: int, name: str) -> str:
        return str(await self.engine.hub.door([target], port, name, None, source))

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
                door = await self._door(process, target, port, f"{places.index(process)}-{at}.{port}")
                doors.setdefault(port, {})[target] = door
        return {
            "own": process,
            "hosts": "\n".join([*hosts, ""]),
            "addresses": self.address_file,
            "doors": doors,
        }


class _Contained(_Engine):
    """This machine cannot give clients a network, so they run in containers too."""

    def __init__(self, sandbox: Containers, janitor: Janitor) -> None:
        super().__init__(sandbox, janitor)
        self.address_file, self.sockets = "/shared/addresses.json", sandbox.hub.doors

    async def prepare(self, modules: Sequence[str], adapter: Path | None) -> str:
        from polyarch.checking.stores.containers import ClientContainers

        if adapter is not None:
            adapter = adapter.parent.resolve() / adapter.name
            self.limits += (
                "The adapter ran in containers, with its Python libraries and a copy of its folder.",
            )
        self.clients = ClientContainers(self.engine, adapter)
        await self.clients.prepare(modules)
        return await super().prepare(modules, adapter)

    async def launch(self, process: str, socket: Path) -> Launched:
        return await self.clients.launch(await self._way(process), socket.name)

    async def _publish(self, addresses: str) -> None:
        await self.engine.hub.ask("write", path=self.address_file, text=addresses)

    async def _door(self, source: str, target: str, port: int, name: str) -> str:
        await self.engine.hub.ask(
            "door", processes=[target], port=port, name=f"/shared/{name}", source=source
        )
        return f"/shared/{name}"


async def open_site(janitor: Janitor, description: Description) -> Site:
    """Open the sandbox that the description was read for.  ``ComponentError`` if clients cannot get into
    it."""
    permitted = await asyncio.to_thread(permits_private_network)
    if description.project is not None:
        engine = cast("Containers", await laboratory(janitor, description))
        return (_Engine if permitted else _Contained)(engine, janitor)
    require_local_sandbox()
    if permitted and (lab := cast("Lab", await laboratory(janitor, description))).mode == "namespaces":
        return _Local(lab, janitor)
    raise ComponentError(
        f"a store's clients need network namespaces, which this machine does not permit ({remedy()}); "
        "--on docker needs none"
    )
