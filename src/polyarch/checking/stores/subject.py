"""What is to be checked: the members of a store, the machines that fail, the adapter and the promises."""

from __future__ import annotations

import dataclasses
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

from msgspec.structs import replace

from polyarch.own_systems.description.images import is_side_tool
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.description.model import WEB_SERVERS, Description, Service, is_dashboard
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.products.adapter import Adapter
from polyarch.own_systems.products.configuration import configuration_of
from polyarch.own_systems.products.known import ADAPTERS, STORES, adapter_of
from polyarch.own_systems.readers.compose_merge import Sources
from polyarch.own_systems.readers.detect import described
from polyarch.own_systems.system import OwnSystem, settled

PROMISES = {
    "no-lost-writes": ("get", "put"),
    "linearizable": ("get", "put"),
    "read-committed": ("transact",),
    "snapshot-isolation": ("transact",),
    "serializable": ("transact",),
}
"""Each promise, the gravest first, and the methods of an adapter that it needs."""


@dataclasses.dataclass(frozen=True)
class Subject:
    """A store, as its files and the options describe it."""

    description: Description
    members: tuple[str, ...]
    machines: dict[str, tuple[str, ...]]
    """The services that fail together, by the name of the first."""
    adapter: Path | None
    product: Adapter | None
    promises: tuple[str, ...]
    """Empty: all that the adapter can test."""
    members_named: bool

    @property
    def name(self) -> str:
        """The product, if it is known."""
        known = (service.what for service in self.servers if service.name in self.members)
        return self.product.name if self.product else next(filter(None, known), "")

    @property
    def on(self) -> Literal["local", "docker"]:
        """The sandbox that it was read for."""
        return "local" if self.description.project is None else "docker"

    @property
    def servers(self) -> list[Service]:
        """The services that keep running."""
        return [service for service in self.description.services if not service.completes]

    @property
    def holders(self) -> list[str]:
        """The services that may hold data: the members and others of their kind, but no sentinels."""
        kinds = {service.what for service in self.servers if service.name in self.members}
        alike = [service for service in self.servers if service.what in kinds]
        word = self.product.monitor if self.product else ""
        holding = [one for one in alike if not (word and word in f"{one.name} {one.command}".lower())]
        return [service.name for service in holding or alike]

    def with_task(self, process: str) -> Subject:
        """The store, now that a process has done its work and ended.  A service that sets a cluster up often
        has the members' image, so it stops being a member, unless the user named it or it is the only one."""
        name = process.rpartition("-")[0]
        if name in self.members and (self.members_named or len(self.members) == 1):
            return self
        services = tuple(
            replace(service, completes=True) if service.name == name else service
            for service in self.description.services
        )
        return dataclasses.replace(
            self,
            description=replace(self.description, services=services),
            members=tuple(member for member in self.members if member != name),
            machines={first: all_ for first, all_ in self.machines.items() if all_ != (name,)},
        )

    def processes(self, services: Sequence[str]) -> tuple[str, ...]:
        """The names of their processes in the sandbox."""
        return tuple(f"{s.name}-{n}" for s in self.servers if s.name in services for n in range(s.replicas))


def subject_of(
    file: str | Path,
    adapter: str | Path | None = None,
    members: str | Sequence[str] | None = None,
    promises: str | Sequence[str] | None = None,
    on: str = "local",
    **sandbox: Any,
) -> Subject:
    """Read a system's file and its ``polyarch.yaml``, which the arguments override.  No code is run.
    ``sandbox``: ``allow``, ``overrides`` and ``logs``.  ``ValueError`` names a mistake and its place."""
    path = Path(file)
    description, servers, images = _read(path, on, sandbox)
    told = read_settings(path, os.environ)
    named = _setting(told, "members", members, list(servers))
    chosen = named or _most_common(servers, images)
    for name in chosen:
        if servers[name].replicas > 1:
            raise ValueError(f"{name} has replicas: each member of a store needs a service of its own")
    products = (adapter_of(servers[name], images.get(name, "")) for name in chosen)
    return Subject(
        description,
        chosen,
        _machines(told, list(servers), chosen),
        _adapter(adapter, told, path.parent),
        next(filter(None, products), None),
        _setting(told, "promises", promises, list(PROMISES)),
        bool(named),
    )


def is_store(file: str | Path, on: str = "local", **sandbox: Any) -> bool:
    """Whether a system is checked as a store, and not under its users' requests.  Unless its settings
    decide, it is one if it is a cluster of a store, or a single server without an application beside it."""
    told = read_settings(Path(file), os.environ)
    if any(told.get(key) for key in ("adapter", "members", "machines")):
        return True
    if told.get("ask") or told.get("visits"):
        return False
    _, servers, images = _read(Path(file), on, sandbox)
    members = _most_common(servers, images)

    def stores(service: Service) -> bool:
        adapter = adapter_of(service, images.get(service.name, ""))
        return service.what in STORES or bool(
            adapter and re.search(adapter.stores, configuration_of(service))
        )

    if not any(stores(servers[name]) for name in members):
        return False

    def is_an_application(service: Service) -> bool:
        image = images.get(service.name, "")
        is_a_tool = is_dashboard(service) or is_side_tool(image)
        return bool(service.published or not image) and service.what in ("", *WEB_SERVERS) and not is_a_tool

    return len(members) > 1 or not any(is_an_application(servers[n]) for n in servers if n not in members)


def chosen_promises(file: str | Path, given: Any, known: Sequence[str]) -> tuple[str, ...]:
    """The promises that an option or else the settings name; empty if neither does."""
    return _setting(read_settings(Path(file), os.environ), "promises", given, known)


def _read(
    path: Path, on: str, sandbox: Mapping[str, Any]
) -> tuple[Description, dict[str, Service], dict[str, str]]:
    """The system, the services that keep running, and their images."""
    described.cache_clear()  # a program may check a file again after changing it
    description = OwnSystem(**settled(sandbox, str(path), on)).description
    servers = {service.name: service for service in description.services if not service.completes}
    images = {name: str(service.container.get("image", "")) for name, service in servers.items()}
    if on == "local" and path.suffix in (".yaml", ".yml"):
        declared = Sources(path, os.environ).project().map("services")
        images = {str(name): str(one.get("image") or "") for name, one in declared.items() if one}
    return description, servers, images


def _setting(told: Map, key: str, given: Any, known: Sequence[str]) -> tuple[str, ...]:
    if given is not None:
        return _names(given, known, f"--{key}")
    return _names(told[key], known, f"{told.at(key)}: {key}") if told.get(key) is not None else ()


def _names(given: Any, known: Sequence[str], where: str) -> tuple[str, ...]:
    names = [name.strip() for name in given.split(",")] if isinstance(given, str) else given
    if not isinstance(names, list | tuple) or not names:
        raise ValueError(f"{where} takes a list of some of: {', '.join(known)}")
    for name in names:
        if name not in known:
            raise ValueError(f"{where}: unknown name {name!r}; choose from {', '.join(known)}")
    return tuple(dict.fromkeys(map(str, names)))


def _most_common(servers: Mapping[str, Service], images: Mapping[str, str]) -> tuple[str, ...]:
    """The services that share the most common image, or else program; among equals, a known store.
    Sentinels hold no data, so their servers are added."""
    groups: dict[str, list[Service]] = {}
    for name, service in servers.items():
        groups.setdefault(images.get(name) or service.what or service.command[0], []).append(service)
    if not groups:
        raise ValueError("no service keeps running, so there is no store to check")

    def rank(group: list[Service]) -> tuple[int, bool, bool]:
        first = group[0]
        return len(group), adapter_of(first, images.get(first.name, "")) is not None, bool(first.what)

    def monitor_of(service: Service) -> str:
        adapter = adapter_of(service, images.get(service.name, ""))
        return adapter.monitor if adapter else ""

    most = max(groups.values(), key=rank)
    for word in filter(None, dict.fromkeys(adapter.monitor for adapter in ADAPTERS)):
        if all(word in f"{one.name} {images.get(one.name)} {one.command}".lower() for one in most):
            most = [service for service in servers.values() if service in most or monitor_of(service) == word]
    return tuple(service.name for service in most)


def _machines(told: Map, servers: Sequence[str], members: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """The listed groups, and a machine for each remaining member."""
    given, where = told.get("machines") or [], f"{told.at('machines')}: machines"
    listed = list(given.values()) if isinstance(given, Map) else given
    if not isinstance(listed, list):
        raise ValueError(f"{where} takes lists of services, such as [[db1, agent1], [db2, agent2]]")
    groups = [_names(group, servers, where) for group in listed]
    placed = [name for group in groups for name in group]
    if twice := next((name for name in placed if placed.count(name) > 1), None):
        raise ValueError(f"{where}: {twice} is on two machines")
    groups += [(name,) for name in members if name not in placed]
    return {group[0]: group for group in groups}


def _adapter(given: str | Path | None, told: Map, folder: Path) -> Path | None:
    if given is not None:
        path, where = Path(given), "--adapter"
    elif (name := told.get("adapter")) is not None:
        path, where = folder / str(name), f"{told.at('adapter')}: adapter"
    else:
        return None
    if not path.is_file():
        raise ValueError(f"{where}: no such file: {path}")
    return path
