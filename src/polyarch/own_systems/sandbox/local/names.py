"""The names under which the services of a laboratory find each other."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Callable, Mapping
from pathlib import Path

from polyarch.own_systems.description.model import Service
from polyarch.own_systems.sandbox.dns import answer


class Names:
    """The contents of DNS and of each ``/etc/hosts``."""

    def __init__(self, addresses: Mapping[str, str], services: Mapping[str, Service]) -> None:
        self.addresses, self.services = addresses, services
        self.files: list[tuple[Path, str, str]] = []
        """For each process of a Compose file: its ``/etc/hosts``, its service and its address."""
        self.withdrawn: set[str] = set()
        """The services whose names are unknown and whose addresses are silent, as after ``docker kill``."""

    def known(self) -> dict[str, str]:
        """The addresses of the names and aliases that can be resolved now."""
        return {
            name: there
            for first, there in self.addresses.items()
            if first not in self.withdrawn
            for name in (first, *(self.services[first].aliases if first in self.services else ()))
        }

    def hosts(self, own: str, address: str) -> str:
        """``/etc/hosts`` of a service.  Its own name is mapped to its own address, because some programs bind
        to it."""
        lines = ["127.0.0.1 localhost", *([f"{address} {own}"] if own else [])]
        lines += [f"{there} {name}" for name, there in self.known().items() if name != own]
        return "\n".join([*lines, ""])

    def resolve(self, server: socket.socket, otherwise: Callable[[str], str | None] | None = None) -> None:
        """Answer a DNS query for a service."""
        with contextlib.suppress(OSError, ValueError):
            query, client = server.recvfrom(512)
            server.sendto(answer(query, self.known(), otherwise), client)

    def withdraw(self, service: Service, withdrawn: bool) -> bool:
        """Remove the names of a service, or bring them back.  Returns whether that changes anything: replicas
        share their address, and the programs of a Procfile are no containers."""
        if (
            not self.files
            or service.replicas > 1
            or service.idle
            or withdrawn == (service.name in self.withdrawn)
        ):
            return False
        self.withdrawn ^= {service.name}
        for file, own, address in self.files:
            with contextlib.suppress(OSError):  # the user may have mounted a read-only folder there
                new = file.with_suffix(".new")
                with new.open("x") as text:  # follows no link that the service has made
                    text.write(self.hosts(own, address))
                new.chmod(0o644)
                new.replace(file)
        return True
