"""WebSockets and event streams.

A step is one message on a new connection, with the first reply as its answer.  So it can be sent again in any
state and to any instance.  The messages that a client needs first, such as a subscription, go with it."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import re
from collections.abc import AsyncIterator, Mapping, Sequence

import aiohttp
from yarl import URL

from polyarch.core import Request
from polyarch.core.errors import Broken
from polyarch.own_systems.requests.statuses import EVENTS
from polyarch.own_systems.requests.templates import WEBSOCKET

EARLIER, SILENCE = ":earlier", ":silence"
"""Headers that are not sent: the messages before this one, and the seconds for which a reply is awaited."""
BINARY = "application/octet-stream"
"""The content type of a message that is not text."""
SUBPROTOCOLS = "sec-websocket-protocol"
ERROR = b'{"error": "'
"""How the data of an event that is called ``error`` begins."""
REPLY = 0.5
"""Seconds within which a recorded message counts as a reply."""
_BETWEEN = 0.1
"""Seconds of silence after which the replies to an earlier message have ended."""

Socket = aiohttp.ClientWebSocketResponse


def is_a_stream(method: str, headers: Mapping[str, str]) -> bool:
    """Whether a request is for a WebSocket, or opens an event stream."""
    return method == WEBSOCKET or (method == "GET" and headers.get("accept", "").startswith(EVENTS))


def packed(earlier: Sequence[Request]) -> str:
    """The value of ``EARLIER``."""
    return json.dumps([(base64.b64encode(one.body).decode(), _is_binary(one)) for one in earlier])


def _is_binary(message: Request) -> bool:
    return message.headers.get("content-type") == BINARY


class Events:
    """Reads an event stream piece by piece."""

    def __init__(self) -> None:
        self._rest, self._name = b"", b""
        self._data: list[bytes] = []

    def feed(self, piece: bytes) -> list[bytes]:
        """The data of the events that it completes.  An event that is called ``error`` becomes JSON."""
        *lines, self._rest = (self._rest + piece).split(b"\n")
        events = []
        for line in lines:
            field, _, value = line.rstrip(b"\r").partition(b":")
            if field == b"data":
                self._data.append(value.removeprefix(b" "))
            elif field == b"event":
                self._name = value.strip()
            elif self._data and not line.strip():
                data = b"\n".join(self._data)
                if self._name == b"error":
                    data = json.dumps({"error": data.decode(errors="replace") or "error"}).encode()
                events.append(data)
                self._name, self._data = b"", []
        return events


async def open_socket(client: aiohttp.ClientSession, url: URL, headers: Mapping[str, str]) -> Socket:
    """The caller closes it."""
    protocols = re.findall(r"[^,\s]+", headers.get(SUBPROTOCOLS, ""))
    others = {name: value for name, value in headers.items() if name not in (SUBPROTOCOLS, "content-type")}
    return await client.ws_connect(url, headers=others, protocols=protocols)


async def receive(socket: Socket) -> bytes:
    """The next message."""
    message = await socket.receive()
    if message.type not in (aiohttp.WSMsgType.TEXT, aiohttp.WSMsgType.BINARY):
        raise Broken("the server closed the WebSocket")
    return message.data.encode() if isinstance(message.data, str) else bytes(message.data)


async def send(socket: Socket, message: Request) -> None:
    """Send a message as text or as bytes, according to its content type."""
    await _send(socket, message.body, is_binary=_is_binary(message))


async def _send(socket: Socket, body: bytes, *, is_binary: bool) -> None:
    if is_binary:
        await socket.send_bytes(body)
    else:
        await socket.send_str(body.decode())


async def send_the_earlier(socket: Socket, request: Request) -> None:
    """Their replies are left out."""
    for body, is_binary in json.loads(request.headers.get(EARLIER, "[]")):
        await _send(socket, base64.b64decode(body), is_binary=is_binary)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(receive(socket), REPLY)
            while True:
                await asyncio.wait_for(receive(socket), _BETWEEN)


async def messages(
    client: aiohttp.ClientSession, url: URL, headers: Mapping[str, str], request: Request
) -> AsyncIterator[bytes]:
    """All that a listener gets, after an empty message which says that it is ready."""
    if request.method == WEBSOCKET:
        async with await open_socket(client, url, headers) as socket:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(receive(socket), REPLY)
            await send_the_earlier(socket, request)
            yield b""
            while True:
                yield await receive(socket)
    async with client.get(url, headers=headers, allow_redirects=False, raise_for_status=True) as answer:
        yield b""
        events = Events()
        async for piece in answer.content.iter_any():
            for event in events.feed(piece):
                yield event
