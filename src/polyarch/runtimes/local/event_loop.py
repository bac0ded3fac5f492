"""The event loop of live runs."""

from __future__ import annotations

import asyncio
import re
import socket
from typing import Any

import uvloop


class EventLoop(uvloop.Loop):
    """uvloop resolves even a server's numeric address, on threads that never end.  They would make every
    later fork of the program unsafe."""

    async def create_server(  # type: ignore[override]
        self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any
    ) -> asyncio.AbstractServer:
        if isinstance(host, str) and re.fullmatch(r"[0-9.]+", host) and not options.get("sock"):
            shares_port = bool(options.get("reuse_port"))
            options["sock"] = socket.create_server((host, int(port or 0)), reuse_port=shares_port)
            host = port = None
        return await super().create_server(protocol_factory, host, port, **options)
