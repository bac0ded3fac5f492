"""The part of the laboratory in the machine's network: connections to external services, and access for a
browser."""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from polyarch.runtimes.supervise.strangers import is_stranger

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Outside:
    """Connects sockets of the machine's network to Unix sockets, which the laboratory can reach too."""

    def __init__(self, hosts: Sequence[str], folder: Path) -> None:
        """``hosts``: ``host:port``; the first is available to the laboratory at ``folder/out0``, and so
        on."""
        self.exits = []
        for number, host in enumerate(hosts):
            listener = socket.socket(socket.AF_UNIX)
            listener.bind(str(folder / f"out{number}"))
            self.exits.append((host, listener))

    async def serve(self, orders: socket.socket) -> None:
        """Execute the laboratory's commands until it ends: ``{"port": 0, "path": "/run/…"}`` forwards a port
        of the machine's loopback address to a Unix socket."""
        servers = []
        for address, listener in self.exits:
            host, _, port = address.rpartition(":")
            leave = joined(lambda host=host, port=port: asyncio.open_connection(host, int(port)))  # type: ignore[misc]
            servers.append(await asyncio.start_unix_server(leave, sock=listener))
        reader, writer = await asyncio.open_connection(sock=orders)
        while line := await reader.readline():
            order = json.loads(line)
            path = order["path"]
            enter = joined(lambda path=path: asyncio.open_unix_connection(path))  # type: ignore[misc]
            try:
                server = await asyncio.start_server(enter, "127.0.0.1", order["port"])
                servers.append(server)
                answer = {"port": server.sockets[0].getsockname()[1]}
            except OSError as error:
                answer = {"error": error.strerror or str(error)}
            writer.write(json.dumps(answer).encode() + b"\n")


def joined(reach: Callable[[], Awaitable[Streams]]) -> Callable[..., Awaitable[None]]:
    """A server's callback that joins each of this user's connections to a new one from ``reach``."""

    async def come(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        own, peer = writer.get_extra_info("sockname"), writer.get_extra_info("peername")
        if isinstance(peer, tuple) and is_stranger(own[:2], peer[:2]):
            writer.close()
            return
        try:
            there = await reach()
        except OSError:
            writer.transport.abort()
            return
        await asyncio.gather(_copy(reader, there[1]), _copy(there[0], writer))
        for end in (writer, there[1]):
            end.close()

    return come


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    try:
        while data := await source.read(1 << 16):
            target.write(data)
            await target.drain()
        if target.can_write_eof():
            target.write_eof()
    except OSError:
        with contextlib.suppress(OSError):
            target.transport.abort()
