"""The laboratory without namespaces: all services share the machine's network, so each gets ports of its own,
and its command and environment are changed to refer to the others' ports.  A fence keeps the
services from real files and servers."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import socket
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from polyarch.own_systems.description.model import Note, Service
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.instruments.clock.services import FOLDER
from polyarch.own_systems.readers.consent import check_kinds
from polyarch.own_systems.sandbox.fenced.guard import KINDS, Fence
from polyarch.own_systems.sandbox.fenced.network import Address
from polyarch.own_systems.sandbox.fenced.scratch import make_scratch
from polyarch.own_systems.sandbox.fenced.support import require_support
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.local.server import PUBLIC, USER, Laboratory
from polyarch.own_systems.sandbox.networks import Ports, Sockets, listen
from polyarch.own_systems.sandbox.plain_copies import copy_folder
from polyarch.own_systems.sandbox.sealing import require_tight_seal
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise.janitor import descendants
from polyarch.runtimes.supervise.permissions import remedy
from polyarch.runtimes.supervise.ports import free_port
from polyarch.runtimes.supervise.strangers import is_stranger

LIMITS = (
    "Services run in the machine's own network: a port that stands in their code must be free, and replicas "
    "cannot share it.",
    "Connections are counted and disturbed only where a command or an environment variable names the service "
    "that they go to.",
    "Other users of this machine can connect to the services.",
)
PROJECT = "project"
"""The name of the project's copy."""
_USUAL_PORTS = {
    "http": 80, "https": 443, "postgres": 5432, "postgresql": 5432, "redis": 6379, "mysql": 3306,
    "amqp": 5672, "mongodb": 27017, "nats": 4222,
}  # fmt: skip
"""Default ports of URL schemes."""


def rewritten(service: Service, own: Mapping[int, int], way: Callable[[str, int], int | None]) -> Service:
    """The service with other ports: ``own`` replaces those on which it listens, and ``way`` gives the new
    port of another service by name and port (None: unknown)."""
    place = re.compile(r"(?:([a-z]+)(?:\+\w+)?://)?([^\s/@]*@)?([\w.-]+)(?::(\d+))?")

    def elsewhere(match: re.Match[str]) -> str:
        scheme, _, host, port = match.groups()
        number = int(port) if port else _USUAL_PORTS.get(scheme or "", 0)
        there = way(host, number) if number else None
        if there is None:
            return match[0]
        head = match[0][: match.start(3) - match.start()]
        return f"{head}127.0.0.1:{there}"

    def said(text: str) -> str:
        text = place.sub(elsewhere, text)
        for port, real in own.items():
            text = re.sub(rf"(?<![\d.]){port}(?![\d.])", str(real), text)
        return text

    environment = {}
    for name, value in service.environment.items():
        environment[name] = said(value) if not value.isdigit() or "PORT" in name.upper() else value
    for name, host in service.environment.items():  # DB_HOST and DB_PORT
        port = re.sub("HOST(NAME)?|SERVER|ADDR(ESS)?", "PORT", name)
        number = service.environment.get(port, "") if port != name else ""
        there = way(host, int(number)) if number.isdigit() else None
        if there is not None:
            environment[name], environment[port] = "127.0.0.1", str(there)
    command = tuple(said(word) for word in service.command)
    return msgspec.structs.replace(service, command=command, environment=environment)


def _sockets_of(pids: Iterable[int]) -> set[int]:
    """The inodes of the sockets that these processes hold."""
    found = set()
    for pid in pids:
        with contextlib.suppress(OSError):
            for descriptor in os.scandir(f"/proc/{pid}/fd"):
                with contextlib.suppress(OSError):
                    link = os.readlink(descriptor.path)
                    if link.startswith("socket:["):
                        found.add(int(link[8:-1]))
    return found


class SharedNetwork:
    """An instance's view of the machine's network; ``networks.Network`` is its counterpart with
    namespaces."""

    address = "127.0.0.1"

    def __init__(self, instance: Instance, own: Mapping[int, int]) -> None:
        self._instance = instance
        self._said = {real: port for port, real in own.items()}
        self._sockets = Sockets()

    def _inodes(self) -> set[int]:
        process = self._instance.process
        return _sockets_of(descendants(process.pid) if process is not None else ())

    def listening(self) -> Ports:
        """The ports on which it listens, under the numbers in its service's description."""
        found = self._sockets.listening(self._inodes())
        return {self._said.get(port, port): place for port, place in found.items()}

    def datagrams(self) -> tuple[int, ...]:
        """The ports on which it receives UDP."""
        return self._sockets.datagrams(self._inodes())

    def is_connected(self) -> bool:
        """Whether it has any connection."""
        own = self._inodes()
        return any(each.inode in own for each in self._sockets.connected())

    def socket(self, family: int = socket.AF_INET) -> socket.socket:
        """A TCP socket."""
        return socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)


class PortsLaboratory(Laboratory):
    """A laboratory without namespaces."""

    mode = "ports"
    limits: tuple[str, ...] = LIMITS
    fence: Fence

    def build_the_fence(self) -> None:
        """Refuse a system that cannot be fenced, unless the user lets it reach real servers and files."""
        try:
            allowed = check_kinds(self.description.allow)
        except ValueError as error:
            raise ComponentError(str(error)) from None
        kinds = [kind for kind in KINDS if kind not in allowed]
        require_support(kinds)
        folders = [str(self.folder), str(self.folder / PUBLIC), self.description.logs or str(self.folder)]
        self.fence = Fence(kinds, folders, lambda: _sockets_of([os.getpid(), *descendants(os.getpid())]))

    def make_places(self) -> None:
        require_tight_seal(self.description, has_namespaces=False)
        if self.description.replica_alias:
            raise ComponentError(f"read_replica needs --on docker, or user namespaces ({remedy()})")
        self.build_the_fence()
        is_public = (self.folder / PUBLIC).exists()
        dials = (Path(os.readlink(self.folder / PUBLIC)) if is_public else self.folder) / FOLDER
        self.share_the_clock(dials, str(dials))
        self.ways: dict[tuple[str, str, int], tuple[int, socket.socket]] = {}
        """By instance, service and port: a port of the machine, reserved by a socket."""
        self.at: dict[tuple[str, str, int], socket.socket] = {}
        """The ports with a listener."""
        names = {
            other: name for name, s in self.services.items() for other in (name, *s.aliases, *s.addresses)
        }
        project = {self.description.root: self.copy(self.description.root, self.folder / PROJECT)}
        others: dict[tuple[str, ...], str] = {}
        for number, instance in enumerate(self.instances.values()):
            service = instance.service
            moved = dict(project)
            places = self.folder / "volumes"
            is_other = not service.root and os.geteuid() == 0
            if is_other:  # it runs as a user without access to Polyarch's folders
                places = Path(os.readlink(self.folder / PUBLIC))
            scratch = places / f"own{number}"
            # The innermost first, because it hides those that contain it.
            for volume in sorted(service.volumes, key=lambda volume: -len(volume.target)):
                name = volume.name or f"{instance.name}{volume.target}"
                place = places / f"{zlib.crc32(name.encode()):x}"  # short, since it may hold a socket
                if volume.content is not None or os.path.isfile(volume.source):
                    place = places / f"{place.name}-{Path(volume.target).name}"  # its ending may count
                if volume.content is not None:
                    places.mkdir(exist_ok=True)
                    place.write_text(volume.content)
                    moved[volume.target] = str(place)
                elif not volume.source:
                    place.mkdir(parents=True, exist_ok=True)
                    moved[volume.target] = str(place)
                elif is_other:
                    moved[volume.target] = self.copy(volume.source, place, volume.hidden)
                elif Path(volume.source).is_relative_to(self.description.root) and not volume.hidden:
                    moved[volume.target] = _moved(volume.source, project)
                else:
                    if (key := (volume.source, *volume.hidden)) not in others:
                        ending = place.name.partition("-")[2]
                        copy = self.folder / "-".join(filter(None, (f"copy{len(others)}", ending)))
                        others[key] = self.copy(volume.source, copy, volume.hidden)
                    moved[volume.target] = others[key]
            if is_other:
                theirs = [path for path in moved.values() if path.startswith(f"{places}/")]
                theirs.append(str(scratch))
                instance.spaces = {"user": USER, "own": theirs}
            instance.spaces = {**instance.spaces, **self.fence.orders(is_a_product=bool(service.what))}
            text = "\0".join([*service.command, *service.environment.values()])
            own = {port: free_port() for port in service.ports if re.search(rf"(?<![\d.]){port}(?!\d)", text)}

            def way(host: str, port: int, source: str = instance.name) -> int | None:
                target = names.get(host)
                if target is None:
                    return None
                return self.way(source, target, port)

            service = rewritten(service, own, way)
            instance.service = msgspec.structs.replace(
                service,
                folder=str(places) if is_other else self.working_folder(service, moved),
                command=tuple(_moved(word, moved) for word in service.command),
                prepare=tuple(tuple(_moved(word, moved) for word in words) for words in service.prepare),
                environment={name: _moved(value, moved) for name, value in service.environment.items()},
            )
            instance.writes = [Path(path) for path in moved.values()]
            instance.tmpfs = [Path(moved[volume.target]) for volume in service.volumes if volume.tmpfs]
            instance.network = SharedNetwork(instance, own)
            instance.told |= make_scratch(scratch, instance.service.environment)

    def lead_out(self, address: str, number: int) -> None:
        """Open wires to an external service.  The fence leads the connections to its address there."""
        host, _, port = address.rpartition(":")
        for process in self.instances:
            listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
            way = self.fence.exits[process, Address(host, int(port))] = listener.getsockname()[1]
            self.wires.listen(listener, self.wire_out(address, number), _unless_stranger(process, way))

    def outside_hosts(self) -> list[OutsideHost]:
        return [*super().outside_hosts(), *self.fence.denied()]

    def working_folder(self, service: Service, moved: Mapping[str, str]) -> str:
        """A service never starts in a folder of which it has no copy, where its writes would be real."""
        folder = _moved(service.folder, moved)
        if folder != service.folder or "working_dir" not in service.places:
            return folder
        text = f"{service.name} starts in the project's folder, because working_dir {folder} needs namespaces"
        self.limits = (*self.limits, text)
        notes = (*self.obstacles.description.notes, Note(0, text, True))
        self.obstacles.description = msgspec.structs.replace(self.description, notes=notes)
        return moved[self.description.root]

    def copy(self, source: str, target: Path, hidden: Sequence[str] = ()) -> str:
        """Copy a file or a folder; no link leads out of the copy."""
        real = Path(source).resolve()
        if not real.is_dir():
            return str(shutil.copy(real, target))
        copy_folder(real, target, {self.folder.resolve(), *(real / name for name in hidden)})
        return str(target)

    def way(self, source: str, target: str, port: int) -> int:
        """The port of the machine at which an instance reaches a port of a service."""
        key = source, target, port
        if key not in self.ways:
            keeper = socket.socket()
            keeper.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            keeper.bind(("127.0.0.1", 0))
            self.ways[key] = keeper.getsockname()[1], keeper
        return self.ways[key][0]

    def reached(self, source: Instance, service: str, port: int) -> str:
        way = self.way(source.name, service, port)
        self.rewire()
        return f"127.0.0.1:{way}"

    def rewire(self) -> None:
        open_now = {(i.service.name, port) for i in self.instances.values() for port in (*i.ports, *i.asleep)}
        for key, (port, _) in self.ways.items():
            if key[1:] not in open_now and key in self.at:
                self.wires.unlisten(self.at.pop(key))
            elif key[1:] in open_now and key not in self.at:
                listener = socket.socket()
                listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
                if (made := listen(listener, "127.0.0.1", port)) is not None:
                    self.at[key] = made
                    self.wires.listen(made, self.wire(*key[1:]), _unless_stranger(key[0], port))


def _unless_stranger(name: str, port: int) -> Callable[[Any], str | None]:
    return lambda address: None if is_stranger(("127.0.0.1", port), address) else name


def _moved(text: str, moved: Mapping[str, str]) -> str:
    """Replace file paths in a text."""
    paths = "|".join(map(re.escape, sorted(moved, key=len, reverse=True)))
    return re.sub(rf"(?<![\w/.-])(?:{paths})(?![\w.-])", lambda found: moved[found[0]], text)
