"""Frame protocols of a live process: the TCP connections of one node."""

from __future__ import annotations

import asyncio
from typing import Any

from polyarch.core.framed import Codec
from polyarch.runtimes.supervise.strangers import is_stranger

CONNECTIONS = 500
"""Maximum number of open connections."""
UNREAD = 1 << 26
"""Maximum number of unread bytes before a connection is closed."""


def host_of(port: int) -> str:
    """A separate loopback address for a node, because many programs treat two connections from one address as
    one."""
    return f"127.0.{port >> 8}.{port & 255}"


class FrameLinks:
    """The accepted and opened connections of a node, by the names of their peers."""

    def __init__(self, env: Any, at: int | str, *, private: bool) -> None:
        """``at``: a port, or ``host:port`` after a restart; ``private``: reject other users."""
        self.env = env
        self.codec: Codec = env.declared.codec
        self.port = at if isinstance(at, str) else f"{host_of(at)}:{at}"
        self.private = private
        self.open: dict[str, _Stream] = {}

    async def start(self) -> None:
        """Listen; OSError if the port is in use."""
        host, _, port = self.port.partition(":")
        loop = asyncio.get_running_loop()
        self._listener = await loop.create_server(lambda: _Stream(self), host, int(port))

    async def close(self, grace: float) -> None:
        """Close all connections."""
        self._listener.close()
        for stream in list(self.open.values()):
            stream.abort()

    def send(self, to: str, frame: Any) -> None:
        """Send a frame to a node or to ``host:port``; None: close the connection."""
        stream = self.open.get(to)
        if stream is None:
            if frame is None:
                return
            where = str(self.env.process.http_ports.get(to, to))
            stream = self.open[to] = _Stream(self, to, where)
            self.env.process.keep(self._connect(stream, where))
        if frame is None:
            stream.end()
            return
        process, data = self.env.process, self.codec.encode(frame)
        process.count(len(data), "frame", stream.place, 0)
        leave = process.paced(stream.write, len(data), stream.place)
        if not process.rules and not process.held_until:
            leave(data)
        elif not process.carry(process.name, stream.place, leave, data):
            stream.abort()  # TCP delivers all data or fails

    async def _connect(self, stream: _Stream, where: str) -> None:
        host, _, port = where.partition(":")
        try:
            # Connect from the node's own address, by which the peer recognizes it.
            mine = self.port.partition(":")[0], 0
            loop = asyncio.get_running_loop()
            await loop.create_connection(lambda: stream, host, int(port), local_addr=mine)
        except OSError, ValueError:
            stream.connection_lost(None)

    def place(self, host: str) -> str:
        """The process at an address; empty if it does not belong to the system."""
        process = self.env.process
        for address, at in process.http_ports.items():
            if isinstance(at, str) and at.partition(":")[0] == host:
                return str(process.places.get(address, ""))
        return ""

    def came(self, stream: _Stream, frame: Any) -> None:
        """A frame has arrived, or a connection has ended."""
        process, handle = self.env.process, (self.env.oneway, "frame", (frame, stream.name), 0, 0)
        if not (process.rules or process.held_until) or frame is None:
            process.event(*handle)
        elif not process.carry(stream.place, process.name, process.event, *handle):
            stream.abort()


class _Stream(asyncio.Protocol):
    """One connection."""

    def __init__(self, links: FrameLinks, name: str = "", where: str = "") -> None:
        """``name``: the peer's, if this side opens the connection; ``where``: its ``host:port``."""
        self.links = links
        self.name = name
        self.place = links.place(where.partition(":")[0]) if name else ""
        self.buffer = bytearray()
        self.waiting: list[bytes] = []
        """Data to be sent when the connection is open."""
        self.transport: Any = None

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        links = self.links
        if not self.name:
            host, port = transport.get_extra_info("peername")
            self.name, self.place = f"{host}:{port}", links.place(host)
            ours = transport.get_extra_info("sockname")
            if len(links.open) >= CONNECTIONS or (links.private and is_stranger(ours, (host, port))):
                transport.abort()
                return
            links.open[self.name] = self
        elif links.open.get(self.name) is not self:  # it was closed meanwhile
            transport.abort()
        transport.writelines(self.waiting)

    def data_received(self, data: bytes) -> None:
        self.buffer += data
        try:
            while self.buffer and (found := self.links.codec.decode(self.buffer)) is not None:
                del self.buffer[: found[1]]
                self.links.came(self, found[0])
        except ValueError as error:
            self.links.env.process.complain(f"{self.links.env.address}: {self.name}: {error}")
            self.abort()

    def connection_lost(self, error: Exception | None) -> None:
        if self.links.open.get(self.name) is self:
            del self.links.open[self.name]
            self.links.came(self, None)

    def write(self, data: bytes) -> None:
        """Send bytes as soon as the connection is open."""
        if self.transport is None:
            self.waiting.append(data)
        elif not self.transport.is_closing():
            self.transport.write(data)
            if self.transport.get_write_buffer_size() > UNREAD:
                self.abort()

    def end(self) -> None:
        """Close the connection after all data was sent."""
        self.links.open.pop(self.name, None)
        if self.transport is not None:
            self.transport.close()

    def abort(self) -> None:
        """Close the connection immediately."""
        if self.transport is not None:
            self.transport.abort()
