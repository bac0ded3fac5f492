"""Passes the messages of a WebSocket on, and pairs each of the user's with the server's next."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses

import aiohttp
from aiohttp import web

from polyarch.core import Request, Response
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.sending import streams
from polyarch.own_systems.requests.statuses import EVENTS


class Conversation:
    """``inner`` leads to the application, and ``outer`` to the browser."""

    def __init__(self, inner: streams.Socket, outer: web.WebSocketResponse) -> None:
        self._inner, self._outer = inner, outer
        self._unsent = asyncio.Queue[str | bytes | None]()
        """The user's messages, and None after the last."""
        self._reply = asyncio.Future[bytes]()
        self._pumps = [asyncio.create_task(self._outward()), asyncio.create_task(self._inward())]

    async def _outward(self) -> None:
        with contextlib.suppress(aiohttp.ClientError, OSError):
            async for message in self._inner:
                if isinstance(message.data, str):
                    self._note_a_reply(message.data.encode())
                    await self._outer.send_str(message.data)
                elif isinstance(message.data, bytes):
                    self._note_a_reply(message.data)
                    await self._outer.send_bytes(message.data)
        await self._outer.close()

    def _note_a_reply(self, data: bytes) -> None:
        if not self._reply.done():
            self._reply.set_result(data)

    async def _inward(self) -> None:
        with contextlib.suppress(aiohttp.ClientError, OSError):
            async for message in self._outer:
                if isinstance(message.data, str | bytes):
                    self._unsent.put_nowait(message.data)
        self._unsent.put_nowait(None)

    async def reply(self) -> Response:
        """The next message, or an empty response.  A queue of unsent messages shortens the wait."""
        await asyncio.wait([self._reply], timeout=streams.REPLY / (1 + self._unsent.qsize()))
        return Response(101, self._reply.result() if self._reply.done() else b"", EVENTS)

    async def next_message(self, opening: Exchange) -> Exchange | None:
        """The user's next, as a step; None if the socket is closed."""
        if (data := await self._unsent.get()) is None:
            return None
        headers = dict(opening.headers)
        if isinstance(data, bytes):
            headers["content-type"] = streams.BINARY
        elif data.startswith(("{", "[")):
            headers["content-type"] = "application/json"
        body = data.encode() if isinstance(data, str) else data
        return dataclasses.replace(opening, headers=headers, body=body, response=Response(0))

    async def pass_on(self, message: Exchange) -> Response:
        """Returns its reply."""
        self._reply = asyncio.Future()
        await streams.send(
            self._inner, Request(message.method, message.target, message.body, message.headers)
        )
        return await self.reply()

    def close(self) -> None:
        """Stop passing messages on."""
        for pump in self._pumps:
            pump.cancel()
