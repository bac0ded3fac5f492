"""aiohttp's connections to a door of the sandbox, which is a Unix socket or a port on loopback."""

from __future__ import annotations

import asyncio
import ssl
import time
from typing import Any

import aiohttp

from polyarch.core import Unreachable
from polyarch.own_systems.requests.statuses import CONNECTIONS

_FRESH = 1.0
"""Seconds for which an idle connection is used again; gunicorn closes it after two."""
_CLOSING = 0.2
"""Seconds in which a server closes a connection after its answer, if it always does."""

# The system is the user's own, behind a private socket, and its certificate is for other names.
ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
ANY_CERTIFICATE.check_hostname, ANY_CERTIFICATE.verify_mode = False, ssl.CERT_NONE


class Watched(asyncio.Protocol):
    """Stands before aiohttp's protocol, and counts the requests of a connection."""

    def __init__(self, inner: asyncio.Protocol, connector: Connector) -> None:
        self.inner, self.connector = inner, connector
        self.requests = 0
        self.is_answered = False
        """Whether the latest request has got any byte."""
        self.heard_at = 0.0
        self.closed = asyncio.Event()

    def data_received(self, data: bytes) -> None:
        self.is_answered, self.heard_at = True, time.monotonic()
        self.connector.keeps_alive |= self.requests > 1
        # Browsers keep an answer that is longer than it says.  aiohttp drops all that it has parsed together
        # with the surplus, so the head is parsed first.
        if data.startswith(b"HTTP/") and 4 <= (end := data.find(b"\r\n\r\n") + 4) < len(data):
            self.inner.data_received(data[:end])
            data = data[end:]
        self.inner.data_received(data)

    def eof_received(self) -> bool | None:
        return self.inner.eof_received()

    def connection_lost(self, error: Exception | None) -> None:
        self.closed.set()
        self.inner.connection_lost(error)

    def pause_writing(self) -> None:
        self.inner.pause_writing()

    def resume_writing(self) -> None:
        self.inner.resume_writing()

    async def closes_now(self) -> bool:
        """Whether the server closes it right after its answer, as uWSGI does without saying so."""
        try:
            await asyncio.wait_for(self.closed.wait(), self.heard_at + _CLOSING - time.monotonic())
        except TimeoutError:
            return self.closed.is_set()
        return True


class Connector(aiohttp.BaseConnector):
    """Adds TLS, which aiohttp lacks for Unix sockets, and keeps writes off connections that are closing."""

    server_name = ""
    """Empty without TLS."""
    keeps_alive = False
    """Whether the server has ever answered a second request on a connection."""

    async def connect(
        self, req: aiohttp.ClientRequest, *more: Any, **named: Any
    ) -> aiohttp.connector.Connection:
        while True:
            try:
                connection = await super().connect(req, *more, **named)
                try:
                    watched = await self._watched(connection)
                    is_risky = watched.requests and not self.keeps_alive and req.method not in ("GET", "HEAD")
                    if not (is_risky and await watched.closes_now()):
                        watched.requests, watched.is_answered = watched.requests + 1, False
                        if isinstance(req, Attempt):
                            req.watched = watched
                        return connection
                except BaseException:
                    connection.close()
                    raise
                connection.close()
            except OSError as error:
                raise Unreachable(f"no connection: {error.strerror or 'the server closed it'}") from None

    async def _watched(self, connection: aiohttp.connector.Connection) -> Watched:
        transport, inner = connection.transport, connection.protocol
        if transport is None or inner is None:
            raise ConnectionResetError
        if isinstance(known := transport.get_protocol(), Watched):
            return known
        watched = Watched(inner, self)
        if self.server_name:
            secured = await asyncio.get_running_loop().start_tls(
                transport, watched, ANY_CERTIFICATE, server_hostname=self.server_name
            )
            if secured is None:
                raise ConnectionResetError
            inner.connection_made(secured)
        else:
            transport.set_protocol(watched)
        return watched


class Attempt(aiohttp.ClientRequest):
    """A request that knows its connection."""

    watched: Watched | None = None

    @property
    def may_be_repeated(self) -> bool:
        """Whether it is a read that got nothing on a connection which had been used before."""
        is_stale = self.watched is not None and self.watched.requests > 1 and not self.watched.is_answered
        return is_stale and self.method in ("GET", "HEAD")


class _ToSocket(Connector, aiohttp.UnixConnector):
    pass


class _ToPort(Connector, aiohttp.TCPConnector):
    pass


def connector_to(place: str | int, server_name: str) -> Connector:
    """A pool of connections; with TLS if the server's name is given."""
    limits: dict[str, Any] = {"limit": CONNECTIONS, "keepalive_timeout": _FRESH}
    connector = _ToSocket(place, **limits) if isinstance(place, str) else _ToPort(**limits)
    connector.server_name = server_name
    return connector
