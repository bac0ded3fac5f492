"""Where the wires of a laboratory lead."""

from __future__ import annotations

import socket
from typing import Any, Literal

from polyarch.own_systems.description.model import WEB_SERVERS, Service
from polyarch.own_systems.instruments.operations import Connection, connections_of
from polyarch.own_systems.sandbox.local.boundary import Boundary
from polyarch.own_systems.sandbox.networks import listen
from polyarch.runtimes.links.sides import Wire


class Routing(Boundary):
    """That part of ``server.Laboratory``."""

    services: dict[str, Service]
    known_wires: dict[tuple[str, int], Wire]

    def choose(self, service: str, port: int) -> tuple[str, socket.socket, Any] | Literal["later"] | None:
        """The next process of a service that listens on a port."""
        raise NotImplementedError

    def wire(self, service: str, port: int) -> Wire:
        """The wire for a port of a service."""
        if (service, port) not in self.known_wires:
            patience = self.services[service].patience
            is_balanced = self.services[service].replicas > 1 and not self.services[service].idle
            self.known_wires[service, port] = Wire(
                port,
                lambda _: self.choose(service, port),
                patience=patience,
                replicas=(lambda source: self.replicas_for(source, service)) if is_balanced else None,
                is_own=True,
            )
        return self.known_wires[service, port]

    def replicas_for(self, source: str, service: str) -> int:
        """The processes that take turns at a caller's requests.  As in Compose, a program's connection stays
        with one replica."""
        caller = self.instances.get(source)
        return self.services[service].replicas if caller is None or caller.service.what in WEB_SERVERS else 1

    def open_alias(self) -> None:
        """Let the address of the read replica lead to its database."""
        alias = self.description.replica_alias
        if alias and (listener := listen(socket.socket(), alias.address, alias.port)):
            wire = Wire(alias.port, lambda _: self.choose(alias.store, alias.port), is_own=True)
            wire.alias = alias.address
            self.wires.listen(listener, wire, self.source)

    async def do_connections(self) -> list[Connection]:
        return connections_of(self.wires)

    async def do_detour(self, name: str, target: str, port: int, sources: list[str]) -> None:
        self.wires.detour(name and str(self.folder / name), target, port, sources)
