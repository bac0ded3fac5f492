"""Ends the TLS of MySQL's clients at the proxy, so that their statements can be read.

MySQL makes a certificate for itself, and most clients take TLS without checking it.  Hiding the offer would
break many of them: without TLS, Connector/J and PyMySQL may refuse MySQL's default method of logging in.  So
the client gets a certificate of the proxy, and the proxy has TLS of its own with the server.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import socket
import ssl
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from polyarch.runtimes.links.sides import Side

_GREETING = b"\0\x0a"
"""The number of a server's first packet, and the version of the protocol."""
_REQUEST = b"\x20\0\0\x01"
_REQUEST_SIZE = 36
"""The header and the size of the packet in which a client asks for TLS."""
_CLIENT_MYSQL = 0x1
_CLIENT_SSL = 0x800
_RECORD = 16 << 10


def _can_be_ended(opening: bytes) -> bool:
    """Whether a client asks for TLS, and is likely to accept any certificate.  MariaDB's own connectors,
    which clear ``CLIENT_MYSQL`` for its servers, check the certificate against the password."""
    capabilities = int.from_bytes(opening[4:8], "little")
    is_request = opening.startswith(_REQUEST) and len(opening) >= _REQUEST_SIZE
    return is_request and bool(capabilities & _CLIENT_SSL) and bool(capabilities & _CLIENT_MYSQL)


@functools.cache
def _for_clients() -> ssl.SSLContext:
    import trustme

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    trustme.CA(organization_name="Polyarch").issue_cert("mysql").configure_cert(context)
    return context


@functools.cache
def _for_servers() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # the server belongs to the run
    return context


class _Encrypted:
    """TLS on a socket that does not block, with that socket's ``recv`` and ``send``."""

    def __init__(self, sock: socket.socket, on_refusal: Callable[[], None], *, to_client: bool) -> None:
        self.sock = sock
        self.on_refusal = on_refusal
        self.to_client = to_client
        self.incoming = ssl.MemoryBIO()
        self.outgoing = ssl.MemoryBIO()
        context = _for_clients() if to_client else _for_servers()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_side=to_client)
        self.has_spoken = False
        """Whether the other side has sent anything within TLS."""
        self.early = b""
        """The plain text that waits for the end of the handshake."""
        self.unsent = b""
        self.taken = 0
        """The bytes of plain text that ``unsent`` stands for."""

    def recv(self, size: int) -> bytes:
        data = self.sock.recv(size)
        if not data:
            if self.to_client and not self.has_spoken:  # it has checked the certificate after the handshake
                self.on_refusal()
            return b""
        self.incoming.write(data)
        if plain := self.advance():
            return plain
        raise BlockingIOError(errno.EAGAIN, "the record is incomplete")

    def send(self, data: bytes) -> int:
        """After a ``BlockingIOError``, the caller must offer the same bytes again."""
        if self.tls.version() is None:
            self.early += data
            return len(data)
        if not self.taken:
            self.taken = self.tls.write(data)
        self._flush()
        if self.unsent:
            raise BlockingIOError(errno.EAGAIN, "the socket is full")
        taken = self.taken
        self.taken = 0
        return taken

    def advance(self) -> bytes:
        """Go on with the handshake, and return the plain text that has arrived."""
        plain = b""
        try:
            with contextlib.suppress(ssl.SSLWantReadError, ssl.SSLZeroReturnError):
                self.tls.do_handshake()
                if self.early:
                    self.tls.write(self.early)
                    self.early = b""
                while more := self.tls.read(_RECORD):
                    plain += more
        except ssl.SSLError:
            if not self.has_spoken:
                self.on_refusal()
            raise
        self.has_spoken = self.has_spoken or bool(plain)
        self._flush()
        return plain

    def _flush(self) -> None:
        self.unsent += self.outgoing.read()
        with contextlib.suppress(BlockingIOError):
            while self.unsent:
                self.unsent = self.unsent[self.sock.send(self.unsent) :]


class MySqlTls:
    """The ending of TLS on all connections to the run's own servers."""

    def __init__(self) -> None:
        self.refused: set[object] = set()
        """The links on which a handshake has failed.  Their later connections stay encrypted."""

    def hear_greeting(self, server: Side, data: bytes) -> None:
        """Watch the client's first packet, if these first bytes of a server are MySQL's."""
        client = server.peer
        if data[3:5] == _GREETING and client.wire.is_own and client.link not in self.refused:
            client.recv = functools.partial(self._first_packet, client, server)

    def _first_packet(self, client: Side, server: Side, size: int) -> bytes:
        data = client.sock.recv(size)
        client.recv = client.sock.recv
        if not _can_be_ended(data):
            return data
        on_refusal = functools.partial(self.refused.add, client.link)
        inner = _Encrypted(client.sock, on_refusal, to_client=True)
        outer = _Encrypted(server.sock, on_refusal, to_client=False)

        def pass_request_on(request: bytes) -> int:
            server.recv = outer.recv
            server.send = outer.send
            outer.unsent = request
            outer.advance()
            return len(request)

        client.recv = inner.recv
        client.send = inner.send
        server.send = pass_request_on
        inner.incoming.write(data[_REQUEST_SIZE:])
        inner.advance()
        return data[:_REQUEST_SIZE]
