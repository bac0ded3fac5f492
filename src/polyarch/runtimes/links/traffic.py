"""Counts the bytes that a connection carried: the kernel does it for TCP, this module for Unix sockets."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable, Sequence
from typing import Any

OnTraffic = Callable[[int, int | None], None]
"""Called with the messages and bytes of one use of a component; None if the bytes were not measured."""

# struct tcp_info (linux/tcp.h): 8 one-byte fields, 24 four-byte fields, two eight-byte rates, and then
# tcpi_bytes_acked and tcpi_bytes_received, the payload sent (and acknowledged) and received so far.
_BYTES = struct.Struct("QQ")
_OFFSET = 8 + 24 * 4 + 2 * 8
_SIZE = _OFFSET + _BYTES.size


class SocketMeter:
    """Counts the payload bytes of a connection, both ways, between one ``take`` and the next."""

    __slots__ = ("_socket", "_taken")

    def __init__(self, transport: asyncio.BaseTransport | None) -> None:
        self._socket = None if transport is None else transport.get_extra_info("socket")
        self._taken = 0

    def take(self) -> int | None:
        """Bytes since the last call (at first: since the connection began); None if unavailable, as for a
        closed connection.  Takes about a microsecond."""
        if self._socket is None:
            return None
        try:
            info = self._socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _SIZE)
            total: int = sum(_BYTES.unpack_from(info, _OFFSET))
        except OSError, ValueError, AttributeError, struct.error:  # ValueError: it is closed (uvloop)
            return None
        taken, self._taken = self._taken, total
        return total - taken


class UnixMeter:
    """Counts the bytes of a Unix connection in both directions: it is inserted between a protocol and its
    transport."""

    def __init__(self, protocol: Any) -> None:
        self._protocol = protocol
        self._transport: Any = None
        self._bytes = 0
        self.connection_lost = protocol.connection_lost
        self.eof_received = protocol.eof_received
        self.pause_writing = protocol.pause_writing
        self.resume_writing = protocol.resume_writing

    def take(self) -> int:
        """Bytes since the last call (at first: since the connection began)."""
        taken, self._bytes = self._bytes, 0
        return taken

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self._protocol.connection_made(self)

    def data_received(self, data: bytes) -> None:
        self._bytes += len(data)
        self._protocol.data_received(data)

    def write(self, data: bytes) -> None:
        self._bytes += len(data)
        self._transport.write(data)

    def writelines(self, data: Sequence[bytes]) -> None:
        self.write(b"".join(data))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)  # all other methods of the transport


def count_unix_connections(loop: asyncio.AbstractEventLoop) -> None:
    """Use a ``UnixMeter`` as the transport of each Unix connection that the loop opens from now on.  A
    database driver opens its connections itself, so only the loop can insert it."""
    opens: Any = loop.create_unix_connection

    async def create_unix_connection(factory: Callable[[], Any], *place: Any, **more: Any) -> Any:
        _, meter = await opens(lambda: UnixMeter(factory()), *place, **more)
        return meter, meter._protocol

    if "create_unix_connection" not in vars(loop):
        vars(loop)["create_unix_connection"] = create_unix_connection
