"""Stands between a browser and the private copy of a system, and records what passes.

The system sees the address at which its file publishes it, as in every later run.  The browser sees only the
relay's, so that no link or redirect leads it to another instance that is running at the published one."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import re
from collections.abc import Callable, Mapping

import aiohttp
from aiohttp import web
from aiohttp.http import HttpProcessingError

from polyarch.core import Failure, Request, Response
from polyarch.core.random_text import random_parts
from polyarch.own_systems.workload.recording.exchanges import Exchange
from polyarch.own_systems.workload.recording.people import People
from polyarch.own_systems.workload.recording.renewals import Renewals
from polyarch.own_systems.workload.sending.connections import Door
from polyarch.own_systems.workload.statuses import EVENTS

SOCKET = "WS"
"""The method under which a user's message on a WebSocket is watched."""
MOST = 10_000
"""Number of requests that are recorded and watched.  Each keeps its answer and its changed rows in memory."""
_LARGEST, _KEPT = 20 << 20, 2 << 20
"""Bytes of a request, and of an answer that are searched for values."""
_OF_THE_HOP = re.compile(
    r"connection|keep-alive|upgrade|te|expect|content-length|(accept|transfer)-encoding|proxy-.*|sec-websocket-.*"
    r"|if-modified-since|strict-transport-security"
)
_TEXT = re.compile(r"text/|json|xml|script|form")
_HERE = re.compile(rb"(?:localhost|127\.0\.0\.1)(?:(:|%3A|%253A)(\d+)|(?<=/localhost)(?=[/\\\"'?]|$))", re.I)
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
"""The characters that no header may have."""


def _is_our_fault(record: logging.LogRecord) -> bool:
    """A malformed request gets 400, which says enough."""
    return not (record.exc_info and isinstance(record.exc_info[1], HttpProcessingError))


_LOG = logging.getLogger(__name__)
_LOG.addFilter(_is_our_fault)

Watched = Callable[[Exchange], contextlib.AbstractAsyncContextManager[object]]
"""Surrounds each request, which has its answer at the end."""


def _moved(data: bytes, ports: Mapping[int, int]) -> bytes:
    """A text in which these ports of the machine are replaced."""

    def new(found: re.Match[bytes]) -> bytes:
        if (port := ports.get(int(found[2] or 80))) is None:
            return found[0]
        return b"localhost" if port == 80 else b"localhost%b%d" % (found[1] or b":", port)

    return _HERE.sub(new, data)


def _moved_text(text: str, ports: Mapping[int, int]) -> str:
    return _moved(text.encode(errors="surrogateescape"), ports).decode(errors="replace")


def _without_tokens(path: str) -> str:
    return "/".join("*" if random_parts(part) else part for part in path.split("/"))


class Relay:
    """A port on loopback for each service that users talk to."""

    def __init__(self, doors: Mapping[str, Door], watched: Watched = contextlib.nullcontext) -> None:
        """``doors``: by service; that of the front has no name."""
        self.doors, self.watched = doors, watched
        self.wants: Callable[[Exchange], bool] = lambda _: False
        """Whether an asset is watched too."""
        self.addresses: dict[str, str] = {}
        self.exchanges: list[Exchange] = []
        self.is_full = False
        self.unrecorded: dict[str, str] = {}
        """The WebSockets and event streams that have passed, each with what it is."""
        self._runners: list[web.AppRunner] = []
        self._handlers: set[asyncio.Task[object]] = set()
        """Those of streams outlive their browser, and the server forgets them."""
        self._people = People()
        self._renewals = Renewals()
        self._inward: dict[int, int] = {}
        self._outward: dict[int, int] = {}

    async def open(self) -> None:
        """Begin to listen."""
        for service, door in self.doors.items():
            with contextlib.suppress(Failure):
                await door.exchange(Request("OPTIONS", "/"), None)  # shows whether it has TLS
            application = web.Application(client_max_size=_LARGEST)
            application.router.add_route("*", "/{path:(?s:.*)}", functools.partial(self._pass_on, service))
            runner = web.AppRunner(
                application, access_log=None, logger=_LOG, shutdown_timeout=0.5, max_field_size=1 << 16
            )
            self._runners.append(runner)
            await runner.setup()
            await web.TCPSite(runner, "127.0.0.1", 0).start()
            own, published = runner.addresses[0][1], int(door.host.partition(":")[2] or 80)
            self._inward[own] = published
            self._outward.setdefault(published, own)
            self.addresses[service] = f"http://localhost:{own}"

    async def close(self) -> None:
        """End all connections."""
        for runner in self._runners:
            await runner.cleanup()
        for handler in self._handlers:
            handler.cancel()
        await asyncio.gather(*self._handlers, return_exceptions=True)
        for door in self.doors.values():
            await door.close()

    def keep(self, asked: Exchange) -> None:
        """Add a step to the recording."""
        self.is_full = len(self.exchanges) == MOST
        self.exchanges += [] if self.is_full else [asked]

    async def _pass_on(self, service: str, request: web.Request) -> web.StreamResponse:
        if request.host.partition(":")[0] not in ("localhost", "127.0.0.1"):
            return web.Response(status=421, text=f"Use {self.addresses[service]}\n")
        if handler := asyncio.current_task():
            self._handlers.add(handler)
            handler.add_done_callback(self._handlers.discard)
        door, body = self.doors[service], await request.read()
        lines = ((name.lower(), _moved_text(value, self._inward)) for name, value in request.headers.items())
        headers = {n: v for n, v in lines if not _OF_THE_HOP.fullmatch(n) and n != "content-encoding"}
        headers["host"] = door.host
        if request.method == "GET":
            headers.pop("if-none-match", None)  # values are looked for in whole answers
        body = _moved(body, self._inward) if _TEXT.search(request.content_type) else body
        target = _moved_text(request.rel_url.raw_path_qs, self._inward)
        asked = Exchange(request.method, target, headers, body, Response(0), service)
        asked.renewed = self._renewals.in_request(headers)
        try:
            if request.headers.get("upgrade", "").lower() == "websocket":
                return await self._socket(door, asked, request)
            is_stream = EVENTS in headers.get("accept", "")
            is_static = request.method != "POST" and asked.is_asset and not self.wants(asked)
            async with (
                contextlib.nullcontext() if is_static or is_stream else self.watched(asked),
                door.client(door.host).request(
                    asked.method, door.url(target), headers=headers, data=body or None, allow_redirects=False
                ) as answer,
            ):
                response = await self._answer(asked, answer, request)
                if is_static:
                    self._renewals.note(headers, asked.response.cookies)
                return response
        except (Failure, aiohttp.ClientError, OSError, ValueError):
            return web.Response(status=502, text="The application gave no answer.\n")

    async def _answer(
        self, asked: Exchange, answer: aiohttp.ClientResponse, request: web.Request
    ) -> web.StreamResponse:
        lines = [(name.lower(), value) for name, value in answer.headers.items()]
        if malformed := [name for name, value in lines if _CONTROL.search(value)]:
            return web.Response(status=502, text=f"The application's header {malformed[0]} is malformed.\n")
        shown = [
            (name.title(), value if name == "set-cookie" else _moved_text(value, self._outward))
            for name, value in lines
            if not _OF_THE_HOP.fullmatch(name) and name != "content-encoding"
        ]
        if answer.content_type == EVENTS:
            self.unrecorded[f"{asked.method} {_without_tokens(asked.path)}"] = "an event stream"
            stream = web.StreamResponse(status=answer.status, headers=shown)
            await stream.prepare(request)
            with contextlib.suppress(aiohttp.ClientError, OSError):
                async for piece in answer.content.iter_any():
                    await stream.write(piece)
            return stream
        body, cookies = await answer.read(), tuple(value for name, value in lines if name == "set-cookie")
        asked.response = Response(answer.status, body[:_KEPT], answer.content_type, dict(lines), cookies)
        if cookies or "cookie" in asked.headers or not asked.is_asset:  # an image may renew one, or write
            asked.sender = self._people.sender(asked.target, asked.headers, asked.response).name
        if not asked.is_asset:
            self.keep(asked)
        body = _moved(body, self._outward) if _TEXT.search(answer.content_type) else body
        return web.Response(status=answer.status, headers=shown, body=body)

    async def _socket(self, door: Door, asked: Exchange, request: web.Request) -> web.StreamResponse:
        """Pass a WebSocket's messages on, without recording them."""
        protocols = re.findall(r"[^,\s]+", request.headers.get("sec-websocket-protocol", ""))
        async with door.client(door.host).ws_connect(
            door.url(asked.target), headers=asked.headers, protocols=protocols
        ) as inner:
            self.unrecorded[f"{SOCKET} {_without_tokens(asked.path)}"] = "a WebSocket"
            outer = web.WebSocketResponse(protocols=[inner.protocol] if inner.protocol else [])
            await outer.prepare(request)
            message = Exchange(SOCKET, asked.path, {}, b"", Response(0), asked.service)
            await asyncio.gather(_pump(inner, outer), _pump(outer, inner, lambda: self.watched(message)))
        return outer


_Socket = aiohttp.ClientWebSocketResponse | web.WebSocketResponse


async def _pump(
    source: _Socket,
    sink: _Socket,
    watched: Callable[[], contextlib.AbstractAsyncContextManager[object]] = contextlib.nullcontext,
) -> None:
    with contextlib.suppress(aiohttp.ClientError, OSError):
        async for message in source:
            async with watched():
                if isinstance(message.data, str):
                    await sink.send_str(message.data)
                elif isinstance(message.data, bytes):
                    await sink.send_bytes(message.data)
    await sink.close()
