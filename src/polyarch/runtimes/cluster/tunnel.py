"""Connections between the machines of a run, encrypted and authenticated by TLS 1.3.

    python -P -m polyarch.runtimes.cluster.tunnel SOCKET

All programs of a run listen on the loopback address of their machine, as in a run on one machine.  Only the
tunnels, one on each machine, listen on the network.  A program reaches a remote service at a port (or Unix
socket) of its own machine, which the tunnels forward.

Each tunnel generates a key that never leaves its machine, and accepts only certificates that the session has
announced to it: those of the other machines of the same run.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import os
import secrets
import socket
import ssl
import sys
from pathlib import Path
from typing import Any, cast

import msgspec

from polyarch.core.records import Record
from polyarch.runtimes.component import Place
from polyarch.runtimes.supervise.assistant import Assistant, serve
from polyarch.runtimes.supervise.guardian import Janitor
from polyarch.runtimes.supervise.ports import HOST
from polyarch.runtimes.supervise.strangers import is_stranger

LOST_SECONDS = 5
"""Seconds without an answer after which a machine is considered lost, and connections to it end."""
_CONNECT_SECONDS = 5.0
_HEADER = 4


class Peer(Record):
    """The public description of a machine's tunnel.  It contains no secret."""

    host: str
    port: int
    certificate: str
    """In PEM."""


class Tunnel:
    """This machine's tunnel, as seen by its users."""

    peer: Peer

    def __init__(self) -> None:
        self._program = Assistant()

    @classmethod
    async def start(cls, janitor: Janitor, host: str) -> Tunnel:
        """Start it.  ``host``: the address at which other machines reach this one."""
        self, folder = cls(), janitor.folder / "tunnel"
        folder.mkdir(mode=0o700)
        await self._program.start(janitor, "polyarch.runtimes.cluster.tunnel", folder)
        self.peer = msgspec.convert(await self._program.ask(host=host), Peer)
        return self

    async def know(self, machine: str, peer: Peer) -> None:
        """Allow connections to and from that machine."""
        await self._program.ask(machine=machine, peer=peer)

    async def lead(self, machine: str, there: Place, here: Place = 0) -> Place:
        """The local address at which a remote service is reachable; ``here`` if that is not 0, even if it was
        forwarded elsewhere before."""
        place: Place = await self._program.ask(machine=machine, there=there, here=here)
        return place


class _End(asyncio.Protocol):
    """One of two connected endpoints: data received by one is sent by the other."""

    transport: asyncio.Transport
    other: _End | None = None
    finished = False
    """Whether it has received the end of its stream."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self.transport.set_write_buffer_limits(high=1 << 18)
        self.early: list[bytes] = []
        """Pieces received before the other end was connected."""

    def join(self, other: _End) -> None:
        """Forward data in both directions between the two."""
        self.other, other.other = other, self
        for source, target in (self, other), (other, self):  # a server may speak first
            for piece in source.early:
                target.send(piece)
            source.early.clear()
            if source.transport.is_closing():
                target.transport.close()
            elif not source.finished:
                source.transport.resume_reading()

    def data_received(self, data: bytes) -> None:
        self.forward(data)

    def eof_received(self) -> bool:
        self.forward(b"")
        return True  # the other direction stays open

    def forward(self, piece: bytes) -> None:
        """Pass on received data; an empty piece ends this direction."""
        self.finished = not piece
        if self.other is not None:
            self.other.send(piece)
        else:
            self.early.append(piece)
            self.transport.pause_reading()

    def send(self, piece: bytes) -> None:
        """Send a piece, and close the connection when both directions have ended."""
        if not self.transport.is_closing():
            self.write(piece)
            if self.finished and not piece:
                self.transport.close()

    def write(self, piece: bytes) -> None:
        if piece:
            self.transport.write(piece)
        else:
            self.transport.write_eof()

    def pause_writing(self) -> None:
        if self.other is not None:
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.other is not None and not self.other.finished:
            self.other.transport.resume_reading()

    def connection_lost(self, error: Exception | None) -> None:
        if self.other is not None:
            self.other.transport.close()


class _Departure(_End):
    """A connection from a program of this machine."""

    def __init__(self, program: _Program, way: list[Any]) -> None:
        self.program = program
        self.way = way
        """The machine, and the destination there."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        ends = [transport.get_extra_info(end) for end in ("sockname", "peername")]
        if isinstance(ends[0], tuple) and is_stranger(*ends):
            self.transport.abort()
        else:
            self.program.keep(self._leave())

    async def _leave(self) -> None:
        machine, there = self.way
        try:
            async with asyncio.timeout(_CONNECT_SECONDS):
                self.join(await self.program.connect(machine, there))
        except OSError, TimeoutError:
            self.transport.abort()


class _Encrypted(_End):
    """A connection between two tunnels.  It carries pieces with their lengths, because asyncio's TLS cannot
    end one direction alone."""

    unread = b""

    def write(self, piece: bytes) -> None:
        self.transport.write(len(piece).to_bytes(_HEADER) + piece)

    def data_received(self, data: bytes) -> None:
        data, at = self.unread + data, 0
        while (end := at + _HEADER + int.from_bytes(data[at : at + _HEADER])) <= len(data):
            self.forward(data[at + _HEADER : end])
            at = end
        self.unread = data[at:]

    def eof_received(self) -> bool:
        return False


class _Arrival(_Encrypted):
    """A connection from another machine, whose first piece is its destination."""

    def __init__(self, program: _Program) -> None:
        self.program = program
        self.leads = False

    def forward(self, piece: bytes) -> None:
        if self.leads:
            super().forward(piece)
        else:
            self.leads = True
            self.program.keep(self._arrive(msgspec.json.decode(piece, type=Place)))

    async def _arrive(self, there: Place) -> None:
        try:
            self.join(await self.program.connect_here(there))
        except OSError:
            self.transport.abort()


class _Program:
    """The tunnel's process."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.loop = asyncio.get_running_loop()
        self.peers: dict[str, Peer] = {}
        self.ways: dict[Place, list[Any]] = {}
        """By local address: the machine, and the address there."""
        self.contexts = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        """For incoming and for outgoing connections."""
        self._kept: set[asyncio.Task[None]] = set()
        self._servers: list[asyncio.AbstractServer] = []

    def keep(self, coroutine: Any) -> None:
        """Run a coroutine as a task, and keep a reference to it."""
        task = self.loop.create_task(coroutine)
        self._kept.add(task)
        task.add_done_callback(self._kept.discard)

    async def obey(self, **order: Any) -> Any:
        """Execute a command."""
        if "host" in order:
            return await self._open(order["host"])
        if "peer" in order:
            peer = self.peers[order["machine"]] = msgspec.convert(order["peer"], Peer)
            for context in self.contexts:
                context.load_verify_locations(cadata=peer.certificate)
            return None
        return await self._lead(**order)

    async def _open(self, host: str) -> Peer:
        certificate, key = _identity()
        file = self.folder / "key"
        file.touch(0o600)
        file.write_bytes(key + certificate)
        for context in self.contexts:
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            context.check_hostname = False  # the known certificate identifies the machine
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_cert_chain(file)
        file.unlink()
        self.contexts[0].num_tickets = 0
        server = await self.loop.create_server(
            lambda: _Arrival(self), host, 0, ssl=self.contexts[0], backlog=1024,
            ssl_handshake_timeout=_CONNECT_SECONDS,
        )  # fmt: skip
        self._servers.append(server)
        with socket.socket(fileno=os.dup(server.sockets[0].fileno())) as listener:
            _notice_losses(listener)
            return Peer(host, listener.getsockname()[1], certificate.decode())

    async def _lead(self, machine: str, there: Place, here: Place) -> Place:
        if here in self.ways:
            self.ways[here][:] = machine, there
            return here
        way = [machine, there]
        if isinstance(here, str):
            server = await self.loop.create_unix_server(lambda: _Departure(self, way), here, backlog=1024)
        else:
            server = await self.loop.create_server(lambda: _Departure(self, way), HOST, here, backlog=1024)
            here = int(server.sockets[0].getsockname()[1])
        self._servers.append(server)
        self.ways[here] = way
        return here

    async def connect(self, machine: str, there: Place) -> _End:
        """A connection to a service of a machine; of this one, if the name is empty."""
        if machine not in self.peers:
            return await self.connect_here(there)
        peer = self.peers[machine]
        sock = socket.socket(socket.AF_INET6 if ":" in peer.host else socket.AF_INET)
        sock.setblocking(False)
        _notice_losses(sock)
        try:
            await self.loop.sock_connect(sock, (peer.host, peer.port))
            _, end = await self.loop.create_connection(
                _Encrypted, sock=sock, ssl=self.contexts[1], server_hostname=""
            )
        except BaseException:
            sock.close()
            raise
        end.send(msgspec.json.encode(there))
        return end

    async def connect_here(self, there: Place) -> _End:
        """A connection to a service of this machine."""
        if isinstance(there, str):
            _, end = await self.loop.create_unix_connection(_End, there)
        else:
            _, end = await self.loop.create_connection(_End, HOST, there)
        return end


def _notice_losses(sock: socket.socket) -> None:
    """Make a connection end within seconds of losing the other machine; for a listening socket, this applies
    to the connections that it accepts."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_KEEPIDLE, 1),
        (socket.TCP_KEEPINTVL, 1),
        (socket.TCP_KEEPCNT, LOST_SECONDS),
        (socket.TCP_USER_TIMEOUT, LOST_SECONDS * 1000),
        (socket.TCP_NODELAY, 1),
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)


def _identity() -> tuple[bytes, bytes]:
    """A new self-signed certificate and its key."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, f"polyarch {secrets.token_hex(8)}")])
    now = datetime.datetime.now(datetime.UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(now - datetime.timedelta(days=1))  # clocks differ
    builder = builder.not_valid_after(now + datetime.timedelta(days=30))
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return builder.sign(key, hashes.SHA256()).public_bytes(pem), private


if __name__ == "__main__":
    import uvloop

    async def main() -> None:
        """Execute commands until the controlling process disconnects."""
        program = _Program(Path(sys.argv[1]).parent)
        await serve(sys.argv[1], program.obey)

    os.umask(0o077)
    with contextlib.suppress(KeyboardInterrupt):
        uvloop.run(main())
