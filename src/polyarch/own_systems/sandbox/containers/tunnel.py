"""Carries connections to Unix sockets through one stream, for an engine that shares no kernel with Polyarch.

Both ends are alike: each has a folder of sockets, and a connection that one accepts continues at the socket
of the same name in the other's folder.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from pathlib import Path

Frame = tuple[int, str | bytes | None]
"""A channel, and the name of the socket to connect it to, or data (empty at the end), or None for a reset."""


class Tunnel:
    """One end of the tunnel."""

    def __init__(self, folder: Path, send: Callable[[Frame], None], *, side: int) -> None:
        """``side``: 0 or 1, so that the ends number their channels differently."""
        self.folder, self.send = folder, send
        self.numbers = itertools.count(side, 2)
        self.channels: dict[int, asyncio.Queue[bytes | None]] = {}
        self.servers: dict[str, asyncio.Server] = {}
        self.tasks: set[asyncio.Task[None]] = set()

    async def listen(self, name: str) -> None:
        """Accept connections for a socket of the other end."""

        async def accepted(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            channel = next(self.numbers)
            self.channels[channel] = asyncio.Queue()
            self.send((channel, name))
            await self._carry(channel, reader, writer)

        if name not in self.servers:
            self.servers[name] = await asyncio.start_unix_server(accepted, self.folder / name, backlog=1024)

    def received(self, channel: int, content: str | bytes | None) -> None:
        """Handle a frame of the other end."""
        if isinstance(content, str):
            self.channels[channel] = asyncio.Queue()
            task = asyncio.get_running_loop().create_task(self._connect(channel, content))
            self.tasks.add(task)
            task.add_done_callback(self.tasks.discard)
        elif channel in self.channels:
            self.channels[channel].put_nowait(content)

    async def _connect(self, channel: int, name: str) -> None:
        try:
            streams = await asyncio.open_unix_connection(self.folder / Path(name).name)
        except OSError:
            del self.channels[channel]
            self.send((channel, None))
        else:
            await self._carry(channel, *streams)

    async def _carry(self, channel: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def outwards() -> None:
            while data := await reader.read(1 << 16):
                self.send((channel, data))
            self.send((channel, b""))

        async def inwards() -> None:
            while data := await self.channels[channel].get():
                writer.write(data)
                await writer.drain()
            if data is None or writer.is_closing():
                raise ConnectionResetError
            writer.write_eof()

        try:
            async with asyncio.TaskGroup() as both:
                both.create_task(outwards())
                both.create_task(inwards())
        except* OSError:
            self.send((channel, None))
        finally:
            del self.channels[channel]
            writer.close()
