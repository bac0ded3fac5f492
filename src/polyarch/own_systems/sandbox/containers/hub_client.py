"""Polyarch's side of the hub: its container, the stream of commands to it, and the sockets that lead in and
out."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import sys
import threading
import time
from pathlib import Path
from typing import Any

import msgspec

from polyarch.own_systems.instruments.egress import joined
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.sandbox.commands import Commander, send
from polyarch.own_systems.sandbox.containers import cgroups
from polyarch.own_systems.sandbox.containers.derive import SHARED, outside_addresses
from polyarch.own_systems.sandbox.containers.hub import DOORS, PROBE
from polyarch.own_systems.sandbox.containers.own_image import HUB
from polyarch.own_systems.sandbox.containers.streams import attach
from polyarch.own_systems.sandbox.containers.sweeper import LABEL
from polyarch.own_systems.sandbox.containers.tunnel import Tunnel
from polyarch.runtimes.links.ledger import Exchange

COPIES = "polyarch-copies"
"""The volume with the copies of mounted files, and its place in the hub."""
_THE_HOST = ("host.docker.internal", "host.containers.internal")


class _Sender:
    """Writes to the engine's stream, which is a socket, TLS or SSH."""

    def __init__(self, stream: Any) -> None:
        self.stream = getattr(stream, "_sock", stream)

    def write(self, data: bytes) -> None:
        with contextlib.suppress(OSError):  # the reader reports the end
            self.stream.sendall(data)


class HubClient(Commander):
    """The hub of one run."""

    container: str
    direct: bool
    """Whether the hub shares this machine's kernel, so that no tunnel is needed."""
    started: asyncio.Task[None]
    """The task of ``start``."""

    def __init__(self, client: Any, run: str, doors: Path) -> None:
        super().__init__()
        self.client, self.run, self.doors = client, run, doors
        self.tunnel = Tunnel(doors, lambda frame: send(self._writer, msgspec.msgpack.encode(frame)), side=0)
        self.servers: list[asyncio.Server] = []
        self.ahead = 0.0
        """Seconds by which the hub's monotonic clock is ahead of this machine's."""
        self.complaint = b""
        self.names: dict[str, str] = {}
        """The service at each address, because addresses mean nothing after the run."""

    def create(self, image: str) -> bool:
        """Create the container; returns whether the engine sees this machine's files."""
        from docker.errors import APIError
        from docker.types import LogConfig, Mount

        self.doors.mkdir(mode=0o755)
        mounts = [Mount("/shared", f"{self.run}_{SHARED}"), Mount(f"/{COPIES}", f"{self.run}_{COPIES}")]
        mounts.append(Mount(cgroups.MOUNT, "/sys/fs/cgroup", "bind", read_only=True))

        def created(mounts: list[Any]) -> str:
            options = self.client.create_host_config(
                mounts=mounts, network_mode="none", cap_add=["NET_ADMIN"], security_opt=["label=disable"],
                log_config=LogConfig(type="none"),
            )  # fmt: skip
            labels = {LABEL: self.run, "polyarch.hub": ""}
            made = self.client.create_container(
                image, list(HUB), name=f"{self.run}-hub", stdin_open=True, labels=labels, host_config=options
            )
            return str(made["Id"])

        if sys.platform == "linux":  # elsewhere, a virtual machine sees only the folders that it was given
            with contextlib.suppress(APIError):  # the engine's machine does not have this folder
                self.container = created([*mounts, Mount(DOORS, str(self.doors), "bind")])
                return True
        self.container = created(mounts)
        return False

    def _attach(self) -> Any:
        """Start the container; returns the stream of its standard input and output."""
        # Podman would take some bytes of a command for the keys that detach a terminal.
        streams = {"stdin": 1, "stdout": 1, "stderr": 1, "stream": 1, "detachKeys": ""}
        stream = attach(self.client, self.container, streams, self)
        self.client.start(self.container)
        return stream

    async def start(self, image: str | tuple[str, ...] = "", outside: tuple[str, ...] = ()) -> None:
        """Start the hub, and wait until it answers.  Without an ``image``, it must have been created."""
        if not isinstance(image, str):  # start(outside)
            outside = image
        elif image:
            await asyncio.to_thread(self.create, image)
        await self.begin(await asyncio.to_thread(self._attach), outside)

    async def begin(self, stream: Any, outside: tuple[str, ...]) -> None:
        """Talk to the hub, and open the ways to external services."""
        loop, reader = asyncio.get_running_loop(), asyncio.StreamReader()
        self._writer = _Sender(stream)
        self._writer.stream.settimeout(None)
        threading.Thread(target=self._read, args=(stream, loop, reader), daemon=True).start()
        self._listening = loop.create_task(self._listen(reader))
        addresses, exits = outside_addresses(outside), []
        for number, (host, _, port) in enumerate(address.rpartition(":") for address in outside):
            exits.append((host, addresses[host], int(port), f"out{number}"))
            there = ("127.0.0.1" if host in _THE_HOST else host, int(port))
            leave = joined(lambda there=there: asyncio.open_connection(*there))  # type: ignore[misc]
            self.servers.append(await asyncio.start_unix_server(leave, self.doors / f"out{number}"))
        with socket.socket(socket.AF_UNIX) as probe:
            probe.bind(str(self.doors / PROBE))
            probe.listen()
            self.direct = await self.ask("begin", outside=exits)
        best = float("inf")
        for _ in range(0 if self.direct else 20):
            asked = time.monotonic()
            theirs = await self.ask("monotonic")
            if (took := time.monotonic() - asked) < best:
                best, self.ahead = took, theirs - asked - took / 2

    def _read(self, stream: Any, loop: asyncio.AbstractEventLoop, reader: asyncio.StreamReader) -> None:
        from docker.utils.socket import STDOUT, SocketError, frames_iter

        with contextlib.suppress(RuntimeError):  # the loop is closed
            with contextlib.suppress(OSError, ValueError, SocketError):
                for kind, data in frames_iter(stream, tty=False):
                    if kind == STDOUT:
                        loop.call_soon_threadsafe(reader.feed_data, data)
                    else:
                        self.complaint = (self.complaint + data)[-1000:]
            loop.call_soon_threadsafe(reader.feed_eof)

    def _heard(self, message: list[Any]) -> None:
        self.tunnel.received(*message)

    def _why_ended(self) -> str:
        last = self.complaint.decode(errors="replace").strip().rpartition("\n")[2]
        return f"Polyarch's own container has ended: {last or 'the engine stopped it'}"

    async def door(
        self, processes: list[str], port: int, name: str, tcp: int | None, source: str = CLIENT
    ) -> str | int:
        """Open a Unix socket that leads to a port of these processes, or with ``tcp`` a port on loopback."""
        await self.ask("door", processes=processes, port=port, name=name, source=source)
        if not self.direct:
            await self.tunnel.listen(name)
        if tcp is None:
            return str(self.doors / name)
        enter = joined(lambda: asyncio.open_unix_connection(self.doors / name))
        self.servers.append(await asyncio.start_server(enter, "127.0.0.1", tcp))
        return int(self.servers[-1].sockets[0].getsockname()[1])

    async def exchanges(self) -> list[Exchange]:
        return [
            msgspec.structs.replace(
                one,
                start=one.start - self.ahead,
                end=one.end and one.end - self.ahead,
                abandoned=one.abandoned and one.abandoned - self.ahead,
            )
            for one in await super().exchanges()
        ]

    def close(self) -> None:
        """Stop accepting connections, and end the stream."""
        for server in (*self.servers, *self.tunnel.servers.values()):
            server.close()
        with contextlib.suppress(AttributeError, OSError):
            self._writer.stream.shutdown(socket.SHUT_RDWR)
