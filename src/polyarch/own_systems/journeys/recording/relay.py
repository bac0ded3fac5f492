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
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.people import People
from polyarch.own_systems.journeys.recording.renewals import Renewals
from polyarch.own_systems.journeys.recording.sockets import Conversation
from polyarch.own_systems.requests.sending import streams
from polyarch.own_systems.requests.sending.connections import Door
from polyarch.own_systems.requests.statuses import EVENTS, PATIENCE
from polyarch.own_systems.requests.templates import WEBSOCKET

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
            is_static = request.method != "POST" and asked.is_asset and not self.wants(asked)
            async with contextlib.AsyncExitStack() as turn:
                if not is_static:
                    await turn.enter_async_context(self.watched(asked))
                async with door.client(door.host).request(
                    asked.method, door.url(target), headers=headers, data=body or None, allow_redirects=False
                ) as answer:
                    response = await self._answer(asked, answer, request, turn)
                if is_static:
                    self._renewals.note(headers, asked.response.cookies)
                return response
        except Failure, aiohttp.ClientError, OSError, ValueError:
            return web.Response(status=502, text="The application gave no answer.\n")

    async def _answer(
        self,
        asked: Exchange,
        answer: aiohttp.ClientResponse,
        request: web.Request,
        turn: contextlib.AsyncExitStack,
    ) -> web.StreamResponse:
        """``turn``: ends the step, which an event stream outlasts."""
        lines = [(name.lower(), value) for name, value in answer.headers.items()]
        if malformed := [name for name, value in lines if _CONTROL.search(value)]:
            return web.Response(status=502, text=f"The application's header {malformed[0]} is malformed.\n")
        shown = [
            (name.title(), value if name == "set-cookie" else _moved_text(value, self._outward))
            for name, value in lines
            if not _OF_THE_HOP.fullmatch(name) and name != "content-encoding"
        ]
        cookies = tuple(value for name, value in lines if name == "set-cookie")
        if answer.content_type == EVENTS:
            stream = web.StreamResponse(status=answer.status, headers=shown)
            await stream.prepare(request)
            event = await _pass_on_events(answer, stream, is_a_write=asked.writes)
            asked.response, asked.is_stream = (
                Response(answer.status, event, EVENTS, dict(lines), cookies),
                True,
            )
            self._keep_with_its_sender(asked)
            await turn.aclose()
            with contextlib.suppress(aiohttp.ClientError, OSError):
                async for piece in answer.content.iter_any():
                    await stream.write(piece)
            return stream
        body = await answer.read()
        asked.response = Response(answer.status, body[:_KEPT], answer.content_type, dict(lines), cookies)
        if cookies or "cookie" in asked.headers or not asked.is_asset:  # an image may renew one, or write
            asked.sender = self._people.sender(asked.target, asked.headers, asked.response).name
        if not asked.is_asset:
            self.keep(asked)
        body = _moved(body, self._outward) if _TEXT.search(answer.content_type) else body
        return web.Response(status=answer.status, headers=shown, body=body)

    def _keep_with_its_sender(self, asked: Exchange) -> None:
        asked.sender = self._people.sender(asked.target, asked.headers, asked.response).name
        self.keep(asked)

    async def _socket(self, door: Door, opening: Exchange, request: web.Request) -> web.StreamResponse:
        """The opening is a step, and so is each message of the user."""
        opening.method, opening.is_stream = WEBSOCKET, True
        if protocols := request.headers.get(streams.SUBPROTOCOLS):
            opening.headers[streams.SUBPROTOCOLS] = protocols
        async with contextlib.AsyncExitStack() as stack:
            async with self.watched(opening):
                try:
                    inner = await streams.open_socket(
                        door.client(door.host), door.url(opening.target), opening.headers
                    )
                except aiohttp.WSServerHandshakeError as error:
                    opening.response = Response(max(error.status, 400))
                    self._keep_with_its_sender(opening)
                    return web.Response(status=opening.response.status)
                await stack.enter_async_context(inner)
                outer = web.WebSocketResponse(protocols=[inner.protocol] if inner.protocol else [])
                await outer.prepare(request)
                conversation = stack.enter_context(contextlib.closing(Conversation(inner, outer)))
                opening.response = await conversation.reply()
                self._keep_with_its_sender(opening)
            while message := await conversation.next_message(opening):
                async with self.watched(message):
                    message.response = await conversation.pass_on(message)
                    self.keep(message)
        return outer


async def _pass_on_events(
    answer: aiohttp.ClientResponse, stream: web.StreamResponse, *, is_a_write: bool
) -> bytes:
    """Up to the one that counts as the answer, which is returned: the first, or the last of a write."""
    latest, events = b"", streams.Events()
    with contextlib.suppress(aiohttp.ClientError, OSError):
        async with asyncio.timeout(PATIENCE if is_a_write else streams.REPLY):
            while piece := await answer.content.readany():
                await asyncio.shield(stream.write(piece))
                for latest in events.feed(piece):
                    if not is_a_write:
                        return latest
    return latest
