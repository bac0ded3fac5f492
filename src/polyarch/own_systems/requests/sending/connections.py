"""One request and its answer, over HTTP, HTTPS, an event stream or a WebSocket.

Every connection goes to a door of the sandbox: no name is resolved, and no proxy is used.  No write is
sent twice, and redirects and cookies are left to the caller.  All of this must run in tasks of asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Callable, Mapping
from pathlib import Path
from urllib.parse import quote

import aiohttp
from yarl import URL

from polyarch.core import BadArguments, Failure, Request, Response, Timeout, Unreachable
from polyarch.core.errors import Broken, failure_from_wire
from polyarch.own_systems.requests.messages.known import PROTOCOLS, send_message
from polyarch.own_systems.requests.sending import streams
from polyarch.own_systems.requests.sending.connectors import ANY_CERTIFICATE, Attempt, connector_to
from polyarch.own_systems.requests.statuses import EVENTS, NOT_HTTP, PATIENCE, TCP_HINT
from polyarch.own_systems.requests.templates import PORT, SCHEME, TCP, TIMEOUT, WEBSOCKET

_PREFACE, _SETTINGS = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"\0\0\0\x04\0\0\0\0\0"
_HTTP2_HINT = "the server speaks only gRPC or HTTP/2; name a service with HTTP/1.1 with --front"

Until = Callable[[Response], bool] | None
"""Whether a message of a stream is the awaited one; None: the first one is."""
_QUIET, _GREETING, _HANDSHAKE = 2.0, 0.3, 3.0
"""Seconds for a stream's first message, for a greeting on a WebSocket, and for finding out about TLS."""
_LARGEST = 64 << 20
_VISIBLE = "".join(map(chr, range(33, 127))).replace("#", "")
_OF_THE_CONNECTION = (
    SCHEME,
    PORT,
    TIMEOUT,
    streams.EARLIER,
    streams.SILENCE,
    "content-length",
    "transfer-encoding",
)


class _Answer(aiohttp.ClientResponse):
    """Ends its connection after a server's error.  uvicorn does so without notice, which would make the next
    request fail."""

    async def start(self, connection: aiohttp.connector.Connection) -> aiohttp.ClientResponse:
        protocol = connection.protocol
        await super().start(connection)
        if self.status >= 500 and protocol is not None:
            protocol.force_close()
            if self.connection is None:  # it is back in the pool already
                protocol.close()
        return self


async def _once(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Repeat a read whose reused connection was closed, as browsers do, and keep aiohttp from repeating
    anything else.  It does not follow the redirect of a WebSocket either."""
    while True:
        try:
            answer = await send(request)
        except aiohttp.ClientConnectionError, ConnectionError:
            if not (isinstance(request, Attempt) and request.may_be_repeated):
                raise Broken("the server closed the connection") from None
        else:
            if "sec-websocket-key" in request.headers and 300 <= answer.status < 400:
                answer.close()
                raise aiohttp.TooManyRedirects(answer.request_info, ())
            return answer


def _server_name(host: str) -> str:
    return host.partition(":")[0] or "localhost"


class Door:
    """The connections to one port of a service."""

    def __init__(self, place: str | int) -> None:
        self.place = place
        """A Unix socket, or a port on loopback."""
        self.tls: bool | None = None
        """None until the server has shown it."""
        self.host = f"localhost:{place}" if isinstance(place, int) else "localhost"
        """What a browser would call it."""
        self._clients: dict[str, aiohttp.ClientSession] = {}
        """By the server's name for TLS."""
        self._greets: dict[str, bool] = {}
        """By WebSocket: whether the server speaks first."""

    async def connect(self, protocol: asyncio.Protocol, name: str = "") -> asyncio.BaseTransport:
        """Open a connection; with TLS if the server's name is given."""
        loop, tls = asyncio.get_running_loop(), ANY_CERTIFICATE if name else None
        try:
            transport, _ = await (
                loop.create_unix_connection(
                    lambda: protocol, self.place, ssl=tls, server_hostname=name or None
                )
                if isinstance(self.place, str)
                else loop.create_connection(
                    lambda: protocol, "127.0.0.1", self.place, ssl=tls, server_hostname=name or None
                )
            )
        except OSError as error:
            raise Unreachable(f"no connection: {error.strerror or 'the server closed it'}") from None
        return transport

    async def speaks_tls(self, request: Request) -> bool:
        """Try a handshake, unless the answer is known."""
        if self.tls is None:
            with contextlib.suppress(Unreachable, TimeoutError):
                async with asyncio.timeout(_HANDSHAKE):
                    name = _server_name(request.headers.get("host", ""))
                    (await self.connect(asyncio.Protocol(), name)).close()
                    self.tls = True
        return bool(self.tls)

    async def _speaks_http2(self) -> bool:
        """Such a server may close the connection of a request in HTTP/1 without a word."""
        reader = asyncio.StreamReader()
        with contextlib.suppress(Unreachable, OSError, EOFError):
            async with asyncio.timeout(_HANDSHAKE):
                with contextlib.closing(await self.connect(asyncio.StreamReaderProtocol(reader))) as link:
                    link.write(_PREFACE + _SETTINGS)  # type: ignore[attr-defined]
                    return (await reader.readexactly(len(_SETTINGS)))[3:] == _SETTINGS[3:]
        return False

    async def exchange(self, request: Request, until: Until) -> Response:
        """The answer to a request.  A server that cannot read it without TLS gets it with TLS."""
        if request.method in PROTOCOLS:
            return await send_message(self.place, request)
        if self.tls is not None or request.method == TCP:
            return await self._attempt(request, until)
        try:
            response = await self._attempt(request, until)
            if response.status != 400 or b"HTTPS" not in response.body or not await self.speaks_tls(request):
                self.tls = False
                is_misnamed = response.status in (400, 421) and "host" not in request.headers
                if not (is_misnamed and await self._turns_to_its_address()):
                    return response
        except Timeout as failure:
            if failure.code == Timeout.code:
                raise
            if not await self.speaks_tls(request):
                if await self._speaks_http2():
                    raise failure_from_wire(NOT_HTTP, _HTTP2_HINT, False) from None
                raise
        return await self._attempt(request, until)

    async def _turns_to_its_address(self) -> bool:
        """Call the server 127.0.0.1 from now on, if it accepts only that."""
        address, statuses = self.host.replace("localhost", "127.0.0.1"), []
        with contextlib.suppress(Failure):
            for host in self.host, address:
                statuses.append((await self._attempt(Request("GET", "/", b"", {"host": host}), None)).status)
            if statuses[0] in (400, 421) and statuses[1] != statuses[0]:
                self.host = address
        return self.host == address

    def client(self, host: str) -> aiohttp.ClientSession:
        """The client for requests to the addresses from ``url``."""
        name = _server_name(host) if self.tls else ""
        if name not in self._clients:
            self._clients[name] = aiohttp.ClientSession(
                connector=connector_to(self.place, name), cookie_jar=aiohttp.DummyCookieJar(),
                middlewares=(_once,), request_class=Attempt, response_class=_Answer,
                timeout=aiohttp.ClientTimeout(), trust_env=False, max_field_size=1 << 16,
                skip_auto_headers=("content-type", "accept-encoding"), headers={"user-agent": "polyarch"},
            )  # fmt: skip
        return self._clients[name]

    def url(self, target: str) -> URL:
        """The address of a path and its query."""
        path, _, query = quote(target.partition("#")[0], safe=_VISIBLE).partition("?")
        port = self.place if isinstance(self.place, int) else None
        return URL.build(
            scheme="http", host="127.0.0.1", port=port, path=path, query_string=query, encoded=True
        )

    def _headers(self, request: Request) -> dict[str, str]:
        headers = {n: v for n, v in request.headers.items() if n not in _OF_THE_CONNECTION}
        headers.setdefault("host", self.host)
        return headers

    async def listen(self, request: Request) -> AsyncIterator[bytes]:
        """See ``streams.messages``."""
        headers, url = self._headers(request), self.url(request.target)
        try:
            async for message in streams.messages(self.client(headers["host"]), url, headers, request):
                yield message
        except aiohttp.ClientError, OSError:
            raise Broken("the server closed the connection") from None

    async def _attempt(self, request: Request, until: Until) -> Response:
        headers = self._headers(request)
        client = self.client(headers["host"])
        try:
            async with asyncio.timeout(float(request.headers.get(TIMEOUT, PATIENCE))):
                if request.method == TCP:
                    return await self._line(request.target)
                url = self.url(request.target)
                if request.method == WEBSOCKET:
                    async with await streams.open_socket(client, url, headers) as socket:
                        return await self._message(socket, request, until)
                async with client.request(
                    request.method, url, headers=headers, data=request.body or None, allow_redirects=False
                ) as answer:
                    return await _response(answer, request, until)
        except TimeoutError:
            raise Timeout("no complete answer in time") from None
        except (aiohttp.WSServerHandshakeError, aiohttp.TooManyRedirects) as error:
            return Response(error.status if error.status >= 400 else 400, b"no WebSocket was opened")
        except aiohttp.ClientResponseError as error:
            if self.tls is None and re.search("status line|HTTP/", error.message):
                raise failure_from_wire(NOT_HTTP, TCP_HINT, False) from None
            raise Broken(f"the answer cannot be read: {' '.join(error.message.split())[:100]}") from None
        except aiohttp.ClientPayloadError, aiohttp.http.HttpProcessingError:
            raise Broken("the answer is incomplete or damaged") from None
        except aiohttp.ClientError, OSError:
            raise Broken("the server closed the connection") from None
        except ValueError as error:
            raise BadArguments(f"http: {error}") from None

    async def _line(self, text: str) -> Response:
        """Send a line on a new connection, and return the first bytes of the answer."""
        reader = asyncio.StreamReader()
        with contextlib.closing(await self.connect(asyncio.StreamReaderProtocol(reader))) as transport:
            line = text.replace("\\r", "\r").replace("\\n", "\n").removesuffix("\n")
            transport.write(line.encode() + b"\n")  # type: ignore[attr-defined]
            if not (answer := await reader.read(1 << 16)):
                raise Broken("the server closed the connection")
            return Response(200, answer, "text/plain")

    async def _message(self, socket: streams.Socket, request: Request, until: Until) -> Response:
        """Send the body, if there is one, and return the reply.  The server's greeting is skipped."""
        if request.body:
            path = re.sub(r"\d+", "", request.target.partition("?")[0])
            if path not in self._greets:
                try:
                    await asyncio.wait_for(streams.receive(socket), _GREETING)
                    self._greets[path] = True
                except TimeoutError:
                    self._greets[path] = False
            elif self._greets[path]:
                await streams.receive(socket)
            await streams.send_the_earlier(socket, request)
            await streams.send(socket, request)
        response = Response(101, b"", EVENTS)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_patience(request, until)):
                response = Response(101, await streams.receive(socket), EVENTS)
                while until is not None and not until(response):
                    response = Response(101, await streams.receive(socket), EVENTS)
        return response

    async def close(self) -> None:
        """Close all connections."""
        for client in self._clients.values():
            await client.close()


def _patience(request: Request, until: Until) -> float:
    """The seconds for which a stream's message is awaited."""
    return float(request.headers.get(streams.SILENCE, _QUIET)) if until is None else PATIENCE - _QUIET


async def _response(answer: aiohttp.ClientResponse, request: Request, until: Until) -> Response:
    lines = [
        (name.decode(errors="replace").lower(), value.decode(errors="replace"))
        for name, value in answer.raw_headers
    ]
    cookies, headers = tuple(value for name, value in lines if name == "set-cookie"), dict(lines)
    for listed in {"cache-control", "vary"} & headers.keys():  # each middleware may add a line of its own
        headers[listed] = ", ".join(value for name, value in lines if name == listed)
    is_stream = answer.content_type == EVENTS and answer.status == 200 and answer.method != "HEAD"
    if is_stream:
        return Response(200, await _event(answer.content, request, until), EVENTS, headers, cookies)
    body = bytearray()
    async for piece in answer.content.iter_any():
        body += piece
        if len(body) > _LARGEST:
            raise Broken(f"the answer is larger than {_LARGEST >> 20} MB")
    if "content-encoding" in headers:  # the size on the wire, which the unpacked body no longer shows
        headers.setdefault("content-length", str(answer.content.total_raw_bytes if body else 0))
    return Response(answer.status, bytes(body), headers.get("content-type", ""), headers, cookies)


async def _event(stream: aiohttp.StreamReader, request: Request, until: Until) -> bytes:
    """The data of the first or the awaited event; empty if the stream stays open without one.  The answer
    to a write is read to its end, because a server may drop the work of a client that has left."""
    latest, events = b"", streams.Events()
    if until is None and request.method != "GET":
        until = _is_never_awaited
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_patience(request, until)):
            async for piece in stream.iter_any():
                for latest in events.feed(piece):
                    response = Response(200, latest)
                    if until is None or until(response) or latest.startswith(streams.ERROR):
                        return latest
            if not latest:
                raise Broken("the stream ended without an event")
    return latest


def _is_never_awaited(event: Response) -> bool:
    return False


class Doors:
    """The ports at which users reach one service."""

    def __init__(self, main: str | int, host_ports: Mapping[int, int] = {}) -> None:
        """The sockets of a service's doors differ only in their suffixes, which are the ports.  A door is
        also known by the port of the machine at which it would be published."""
        self.main, path = Door(main), Path(str(main))
        beside = sorted(path.parent.glob(f"{path.stem}.*")) if isinstance(main, str) else []
        self.by_port = {
            int(one.suffix[1:]): self.main if one == path else Door(str(one))
            for one in beside
            if one.suffix[1:].isdigit()
        }
        for port, door in list(self.by_port.items()):
            outer = host_ports.get(port, port)
            door.host = "localhost" if outer in (80, 443) else f"localhost:{outer}"
            self.by_port.setdefault(outer, door)
        self._secure: Door | None = None

    async def exchange(self, request: Request, until: Until = None) -> Response:
        """Send a request to the port that it names, or to one for its scheme.  A system that has no TLS here
        may have it in production, so it gets requests for ``https`` without."""
        named = self.by_port.get(int(request.headers.get(PORT, 0)))
        if named or request.headers.get(SCHEME) != "https":
            return await (named or self.main).exchange(request, until)
        door = self._secure or await self.with_tls(request) or self.main
        response = await door.exchange(request, until)
        self._secure = door if door.tls or not 300 <= response.status < 400 else None
        return response

    async def with_tls(self, request: Request) -> Door | None:
        """The door that speaks TLS, if one does."""
        for port in sorted(self.by_port, key=lambda port: port % 1000 != 443):
            if await self.by_port[port].speaks_tls(request):
                return self.by_port[port]
        return None

    async def hold(self) -> None:
        """Keep the connections until this is cancelled."""
        try:
            await asyncio.Event().wait()
        finally:
            for door in (self.main, *self.by_port.values()):
                await door.close()
