"""Derives the private project of a run from the user's: its own names, networks, volumes and images, copies
of writable mounts, no published ports, and a holder for the network of each container."""

from __future__ import annotations

import copy
import dataclasses
import hashlib
import ipaddress
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.readers.consent import check_kinds, source_of
from polyarch.own_systems.readers.containers import base_images
from polyarch.own_systems.sandbox.containers.copies import copied_paths, device_of, given_files

SHARED = "polyarch-sockets"
"""The volume in which the holders find the hub."""
_OF_THE_NETWORK = (
    "networks", "hostname", "domainname", "dns", "dns_opt", "dns_search", "extra_hosts", "mac_address",
)  # fmt: skip
"""Fields that belong to a container's network, and therefore to its holder."""
_REMOVED = (
    "container_name",
    "ports",
    "expose",
    "links",
    "external_links",
    "logging",
    "profiles",
    "scale",
    "develop",
)


@dataclasses.dataclass(frozen=True)
class Member:
    """One container of a service."""

    process: str
    service: Service
    key: str
    """Its service in the derived project."""
    network: str
    """The process whose holder it joins: itself, or another one (``network_mode: service:…``).  Empty if it
    has no network, or the host's."""
    holder: str
    """That holder's service in the derived project."""


@dataclasses.dataclass
class Derived:
    """The private project."""

    model: dict[str, Any]
    """The content of its Compose file."""
    members: dict[str, Member]
    """By process."""
    notes: list[str]
    """Differences that the user should know about."""


def outside_addresses(outside: Sequence[str]) -> dict[str, str]:
    """By external host, the address at which services reach it: its own, or one on their loopback."""
    hosts = dict.fromkeys(address.rpartition(":")[0] for address in outside)
    return {host: host if _is_address(host) else f"127.77.1.{at}" for at, host in enumerate(hosts, 1)}


def _is_address(host: str) -> bool:
    try:
        ipaddress.IPv4Address(host)
    except ValueError:
        return False
    return True


class Run(NamedTuple):
    """What a run adds to the user's project."""

    name: str
    image: str
    holder: Sequence[str]
    """The holders' command in that image."""
    copies: str
    """The folder, on the engine's machine, below which the copied files have their original paths."""
    resolvers: Sequence[str] = ()
    """Name servers for names that the engine does not know."""
    shares_files: bool = True
    """Whether the engine sees this machine's files."""
    fields: Mapping[str, str] = {}
    """Further fields of the holders."""


def derive(description: Description, run: Run) -> Derived:
    """The private project of a run."""
    return _Deriving(description, run).derived()


class _Deriving:
    def __init__(self, description: Description, run: Run) -> None:
        assert description.project is not None
        self.description, self.run = description, run
        self.allowed = check_kinds(description.project.allow)
        self.model = copy.deepcopy(description.project.resources)
        self.copied = copied_paths(description, run.shares_files)
        self.services = {service.declared_as: service for service in description.services}
        self.notes: list[str] = []
        folder = hashlib.sha256(description.root.encode()).hexdigest()[:8]
        built = [service for service in description.definitions if "build" in service.container]
        prefix = f"polyarch-{re.sub('[^a-z0-9]', '', description.name)}{folder}"
        self.built = {
            _tag(one): f"{prefix}:{_tag(first)}"
            for one in built
            for first in [next(s for s in built if _same_build(s.container, one.container))]
        }
        """The image of each service that is built.  It replaces one of the user's only if another Dockerfile
        builds on it by that name."""
        bases = {
            base.removesuffix(":latest") for one in built for base in base_images(one.container["build"])
        }
        for newer in (service for service in built if not service.is_older):
            if (image := newer.container.get("image", "")).removesuffix(":latest") in bases - set(
                base_images(newer.container["build"])
            ):
                self.built[newer.declared_as] = image
                self.note(newer, "image", f"{image} is built under its own name, because it is a base image")
        self.renamed = {
            (s.container["image"], s.is_older): self.built[_tag(s)] for s in built if "image" in s.container
        }

    def derived(self) -> Derived:
        members = {
            f"{service.name}-{index}": self.member(service.of_instance(index), index)
            for service in self.description.services
            for index in range(service.replicas)
        }
        self.model |= {"name": self.run.name, "services": {}}
        for member in members.values():
            container = self.model["services"][member.key] = self.container(member)
            if member.network == member.process:
                self.model["services"][member.holder] = self.holder(member, container)
            if member.network:
                container["network_mode"] = f"service:{member.holder}"
        self.private_networks()
        self.private_volumes()
        for given in () if self.run.shares_files else given_files(self.model, self.description.definitions):
            given["file"] = self.copy_of(source_of({"source": given["file"]})) or given["file"]
        return Derived(self.model, members, list(dict.fromkeys(self.notes)))

    def member(self, service: Service, index: int) -> Member:
        key, process = _key(service.declared_as, index), f"{service.name}-{index}"
        mode = service.container.get("network_mode", "")
        if (owner := self.services.get(mode.removeprefix("service:"))) and mode.startswith("service:"):
            self.note(service, "network_mode", f"its connections count as those of {owner.name}")
            shared = self.member(owner, 0)
            return Member(process, service, key, shared.network, shared.holder)
        if mode == "host":
            self.note(
                service, "network_mode", "other services cannot reach it, and its links are not disturbed"
            )
        if mode in ("host", "none"):
            return Member(process, service, key, "", "")
        return Member(process, service, key, process, f"polyarch-holder-{key}")

    def note(self, service: Service, field: str, text: str) -> None:
        self.notes.append(f"{service.place(field)}: {service.name}: {text}")

    def container(self, member: Member) -> dict[str, Any]:
        service = member.service
        made = {key: copy.deepcopy(value) for key, value in service.container.items() if key not in _REMOVED}
        made.get("deploy", {}).pop("replicas", None)
        if service.environment:
            own = {name: value.replace("$", "$$") for name, value in service.environment.items()}
            made["environment"] = {**made.get("environment", {}), **own}
        if "build" in made:
            made["image"] = self.built[_tag(service)]
            for key in ("tags", "cache_to"):
                made["build"].pop(key, None)
        else:
            made["image"] = self.renamed.get((made["image"], service.is_older), made["image"])
        if "external_links" in service.container:
            self.note(service, "external_links", "containers outside the project cannot be reached")
        if "socket" not in self.allowed and "labels" in made:  # a running Traefik would send it requests
            made["labels"] = {k: v for k, v in made["labels"].items() if not k.startswith("traefik.")}
        if needs := made.pop("depends_on", None):
            made["depends_on"] = {
                _key(name, index): need
                for name, need in needs.items()
                for index in range(self.services[name].replicas if name in self.services else 0)
                if not self.services[name].is_spare(f"{self.services[name].name}-{index}")
            }
        for mount in made.get("volumes", ()):
            if mount["type"] == "bind" and (private := self.copy_of(source_of(mount))):
                mount["source"] = private
        return made

    def copy_of(self, path: Path) -> str:
        """The place of a path's copy; empty if it has none."""
        is_copied = any(path.is_relative_to(outer) for outer in self.copied)
        return f"{self.run.copies}{path}".replace("$", "$$") if is_copied else ""

    def holder(self, member: Member, container: dict[str, Any]) -> dict[str, Any]:
        """The holder of a container, which takes over the fields of its network."""
        made: dict[str, Any] = {key: container.pop(key) for key in _OF_THE_NETWORK if key in container}
        sysctls = container.pop("sysctls", {})
        if others := {key: value for key, value in sysctls.items() if not key.startswith("net.")}:
            container["sysctls"] = others
        sysctls = {key: value for key, value in sysctls.items() if key not in others}
        if member.service.restarts:  # it returns into the same network, where old sockets would keep its port
            sysctls.setdefault("net.ipv4.tcp_max_tw_buckets", "0")
        names = self.names(member)
        made["networks"] = {
            name: {**(own or {}), "aliases": list(dict.fromkeys([*names, *(own or {}).get("aliases", ())]))}
            for name, own in (made.get("networks") or {"default": None}).items()
        }
        outside = {h: a for h, a in outside_addresses(self.description.outside).items() if h != a}
        hosts = [
            line
            for line in made.get("extra_hosts", ())
            if line.replace("=", ":").split(":")[0] not in outside
        ]
        return made | {
            **self.run.fields,
            "image": self.run.image,
            "command": [*(word.replace("$", "$$") for word in self.run.holder), member.process],
            "cap_add": ["NET_ADMIN"],
            "security_opt": ["label=disable"],
            "sysctls": sysctls,
            "dns": [*made.get("dns", ()), *self.run.resolvers],
            "extra_hosts": [*hosts, *(f"{host}:{address}" for host, address in outside.items())],
            "volumes": [{"type": "volume", "source": SHARED, "target": "/shared"}],
        }

    def names(self, member: Member) -> list[str]:
        """The host names that the container would have had."""
        name, number = member.service.declared_as, int(member.process.rpartition("-")[2]) + 1
        links = [link.partition(":") for s in self.services.values() for link in s.container.get("links", ())]
        own = member.service.container.get("container_name") or f"{self.description.name}-{name}-{number}"
        hostname = member.service.container.get("hostname")
        return [
            name,
            own,
            *filter(None, [hostname]),
            *(alias for to, _, alias in links if to == name and alias),
        ]

    def private_networks(self) -> None:
        networks: dict[str, Any] = self.model.setdefault("networks", {})
        used = {name for service in self.model["services"].values() for name in service.get("networks", ())}
        for name in sorted(used | set(networks)):
            given: Mapping[str, Any] = networks.get(name) or {}
            if given.get("external") or given.get("driver", "bridge") != "bridge":
                self.notes.append(f"the network {name} is replaced by a private one")
            kept = {key: given[key] for key in ("enable_ipv4", "enable_ipv6", "labels") if key in given}
            subnets = given.get("ipam", {}).get("config")
            networks[name] = {**kept, **({"ipam": {"config": subnets}} if subnets else {}), "internal": True}

    def private_volumes(self) -> None:
        volumes: dict[str, Any] = self.model.setdefault("volumes", {})
        for name, given in volumes.items():
            device, options = device_of(given), given.get("driver_opts") or {}
            volumes[name] = {key: given[key] for key in ("labels",) if key in given}
            if device is not None and (private := self.copy_of(device)):
                volumes[name]["driver_opts"] = {**options, "device": private}
            elif options.get("type") == "tmpfs":
                volumes[name]["driver_opts"] = options
            elif given.get("external") or options or given.get("driver", "local") != "local":
                self.notes.append(f"the volume {name} is replaced by an empty one")
        volumes[SHARED] = {"name": f"{self.run.name}_{SHARED}", "external": True}


def _key(name: str, index: int) -> str:
    """Each replica is a service of its own, because it needs its own holder."""
    return f"{name}-replica-{index}" if index else name


def _tag(service: Service) -> str:
    return f"{service.declared_as}-old" if service.is_older else service.declared_as


def _same_build(one: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    return all(one.get(key) == other.get(key) for key in ("build", "platform"))
