"""What a laboratory does about everything beyond its own services: external servers, the stand-ins for
outside hosts, and the laboratories of other machines."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import socket
from pathlib import Path
from typing import Any

import msgspec

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.instruments.messages import CLIENT, State
from polyarch.own_systems.instruments.stand_ins.hosts import StandIns
from polyarch.own_systems.sandbox.local.names import Names
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.networks import listen
from polyarch.own_systems.sandbox.sealing import host_names, stopped_hosts
from polyarch.runtimes.links.rules import RELAYED
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires


class Boundary:
    """That part of ``server.Laboratory``."""

    folder: Path
    description: Description
    wires: Wires
    names: Names
    stand_ins: StandIns
    instances: dict[str, Instance]
    addresses: dict[str, str]
    by_address: dict[str, str]
    published: dict[str, State]

    def source(self, address: Any) -> str:
        """The client that connects from an address."""
        return self.by_address.get(address[0], CLIENT)

    def listen_at(self, path: Path, wire: Wire, source: str) -> None:
        """Accept a wire's connections at a Unix socket, unless that exists."""
        if not path.exists():
            listener = socket.socket(socket.AF_UNIX)
            listener.bind(str(path))
            listener.listen(1024)
            self.wires.listen(listener, wire, lambda _: source)

    # -- outside hosts ------------------------------------------------------------------------------------

    def lead_out(self, address: str, number: int) -> None:
        """Make an external service reachable at its usual name."""
        host, _, port = address.rpartition(":")
        listener = listen(socket.socket(), self.addresses[host], int(port))
        if listener is not None:
            self.wires.listen(listener, self.wire_out(address, number), self.source)

    def wire_out(self, address: str, number: int) -> Wire:
        """The wire to an external service, whose ``number`` is its position under ``outside``."""
        host, _, port = address.rpartition(":")

        def connect(_: str) -> tuple[str, socket.socket, str]:
            sock = socket.socket(socket.AF_UNIX)
            sock.setblocking(False)
            return host, sock, str(self.folder / f"out{number}")

        return Wire(int(port), connect)

    def resolve(self, server: socket.socket, process: str = "") -> None:
        """Answer a DNS query of a process."""
        self.names.resolve(server, functools.partial(self.stand_ins.resolve, process) if process else None)

    def open_stand_in(self, address: str) -> None:
        """Accept the connections to a new stand-in."""

        def accept(listener: socket.socket) -> None:
            with contextlib.suppress(OSError):
                sock, peer = listener.accept()
                self.stand_ins.accept(sock, self.source(peer))

        for port in self.stand_ins.settings.ports:
            if (listener := listen(socket.socket(), address, port)) is not None:
                listener.setblocking(False)
                asyncio.get_running_loop().add_reader(listener.fileno(), accept, listener)

    def outside_hosts(self) -> list[OutsideHost]:
        """Those that processes have asked for, or were kept from."""
        return [*self.stand_ins.asked.values(), *stopped_hosts(self.wires)]

    async def do_outside_hosts(self) -> list[OutsideHost]:
        return self.outside_hosts()

    async def do_seal(self) -> None:
        self.wires.seal(host_names(self.description.outside))

    async def do_unseal(self, processes: list[str]) -> None:
        self.wires.exempt = set(processes)

    async def do_disturb_host(self, host: str, fault: str) -> None:
        self.stand_ins.disturb(host, fault)

    async def do_mail_to(self, address: str) -> str:
        return self.stand_ins.mail_to(address)

    async def do_mark_stand_ins(self) -> int:
        return self.stand_ins.mark()

    async def do_rewind_stand_ins(self, mark: int) -> None:
        self.stand_ins.rewind(mark)

    # -- other machines (``runtimes/cluster/labs.py``) ----------------------------------------------------

    def states(self) -> dict[str, State]:
        """The states of the processes that were started here."""
        return {
            name: State(
                running=i.running, ready=i.ready, failed=i.failed, status=i.status,
                sockets={port: f"p{number}.{port}" for port in i.ports},
            )
            for number, (name, i) in enumerate(self.instances.items())
            if i.process is not None
        }  # fmt: skip

    async def do_changed(self) -> None:
        while self.states() == self.published:
            await asyncio.sleep(0.02)

    async def do_states(self) -> dict[str, State]:
        self.published = self.states()
        for name, state in self.published.items():
            for port, at in state.sockets.items():
                self.listen_at(self.folder / at, _straight_to(self.instances[name], port), RELAYED)
        return self.published

    async def do_mirror(self, states: dict[str, Any]) -> None:
        for name, state in states.items():
            self.instances[name].mirror(msgspec.convert(state, State, str_keys=True))


def _straight_to(instance: Instance, port: int) -> Wire:
    return Wire(port, lambda _: (instance.name, *instance.reach(port)) if port in instance.ports else None)
