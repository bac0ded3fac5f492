"""Framed MessagePack over TCP between live processes.

A process opens one connection to each process that it calls, on which the answers return.  All frames that
are created during one event are sent in a single write at its end.  ``core/wire.py`` describes the frames.

Any user of the machine can connect to a port on the loopback interface, or listen on a port that a crashed
process has released.  So the first frame of each side proves knowledge of the run's token, without revealing
it:

    caller    time, HMAC(token, "to" time address)
    server    HMAC(token, "from" time address)

An intercepted proof is useless elsewhere: it contains the name of the receiving process, and a process
accepts no proof that is older than its listening socket.
"""

from __future__ import annotations

import abc
import asyncio
import contextlib
import hmac
import resource
import secrets
import struct
import time
from pathlib import Path
from typing import Any, cast

import msgspec

from polyarch.core.wire import HEADER, MAX_FRAME
from polyarch.runtimes.local.turn import Turns

_BATCH = 32
"""Number of frames of one read that are handled before the resulting frames are sent."""

_decode = msgspec.msgpack.Decoder().decode
_LENGTH = struct.Struct(">I")


def allow_more_files() -> None:
    """The users' connections would exceed the usual limit of open files: 256 on macOS, 1,024 on Ubuntu."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 10_240)), hard))


def affordable(connections: int) -> int:
    """The given number, but at most half of the file descriptors that this process may open."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return connections if files == resource.RLIM_INFINITY else min(connections, files // 2)


HANDSHAKE_SECONDS = 5.0
"""Timeout for the other side's proof."""
_TIME, _PROOF = 8, 32  # bytes
MOST_HANDSHAKES = affordable(1024)
"""Maximum number of open connections without a proof; a new one replaces the oldest."""


class Member(Turns, abc.ABC):
    """A process of a run, as seen by its connections."""

    def __init__(self, name: str, epoch: int, folder: Path, token: bytes | None) -> None:
        """``token``: the secret for authentication between the run's processes; None: a new one."""
        super().__init__(name, epoch, folder)
        self.token = token or secrets.token_bytes(32)
        self.incoming: set[Connection] = set()
        self.handshakes: dict[ServerHandshake, asyncio.TimerHandle] = {}
        """Incoming connections that have not authenticated yet, oldest first, each with its timeout."""
        self.tunnelled = False
        """Whether other processes are behind tunnels, which carry no datagrams."""
        self.listens_since = 1 << 8 * _TIME  # later than any stamp, until it listens
        """Since when this process has owned its port, in the time of ``stamp``."""

    def stamp(self) -> int:
        """The time for a proof: ns since the run began, by a clock that all its processes share."""
        return time.monotonic_ns() - self.epoch

    @abc.abstractmethod
    def handle(self, connection: Connection, frame: Any, size: int) -> None:
        """Process an arriving frame."""

    @abc.abstractmethod
    def endpoint(self, name: str) -> tuple[str, int]:
        """The address of a process; LookupError if its name is unknown."""

    @abc.abstractmethod
    def unreachable(self, call: int, reason: str) -> None:
        """A request could not be sent."""

    @abc.abstractmethod
    def broken(self, call: int, reason: str) -> None:
        """A request was sent, but will not be answered."""

    @abc.abstractmethod
    def link_lost(self, link: Link) -> None:
        """The connection to a process was lost: the outcome of its calls is unknown."""


class _Handshake(asyncio.Protocol):
    """A connection whose peer has not yet proved that it belongs to this run."""

    size: int
    """Size in bytes of the frame with the proof."""

    def __init__(self, process: Member) -> None:
        self.process = process
        self.transport: asyncio.Transport
        self._received = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        received = self._received = self._received + data
        end = HEADER + self.size
        if not self.size.to_bytes(HEADER, "big").startswith(received[:HEADER]):
            self.refuse()
        elif len(received) >= end:
            self.check(received[HEADER:end], received[end:])

    def check(self, frame: bytes, rest: bytes) -> None:
        """Accept or reject the first frame; ``rest`` is the data after it."""
        raise NotImplementedError

    def accept(self, connection: Connection, rest: bytes) -> None:
        """Use the connection for messages from now on."""
        self.transport.set_protocol(connection)
        connection.connection_made(self.transport)
        if rest:
            connection.data_received(rest)

    def refuse(self) -> None:
        """Close the connection."""
        self.transport.abort()

    def send(self, frame: bytes) -> None:
        self.transport.write(len(frame).to_bytes(HEADER, "big") + frame)

    def proof(self, direction: bytes, when: bytes, server: str) -> bytes:
        return hmac.digest(self.process.token, direction + when + server.encode(), "sha256")


class ServerHandshake(_Handshake):
    """The accepting side."""

    size = _TIME + _PROOF

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        waiting = self.process.handshakes
        waiting[self] = self.process.loop.call_later(HANDSHAKE_SECONDS, self.refuse)
        if len(waiting) > MOST_HANDSHAKES:
            next(iter(waiting)).refuse()

    def check(self, frame: bytes, rest: bytes) -> None:
        process, when, proof = self.process, frame[:_TIME], frame[_TIME:]
        genuine = hmac.compare_digest(proof, self.proof(b"to", when, process.name))
        if not genuine or int.from_bytes(when, "big") < process.listens_since:
            self.refuse()
            return
        self._finish()
        self.send(self.proof(b"from", when, process.name))
        self.accept(Connection(process), rest)

    def refuse(self) -> None:
        self._finish()
        self.process.complain(f"{self.process.name}: closed a connection that did not authenticate")
        super().refuse()

    def connection_lost(self, error: Exception | None) -> None:
        self._finish()

    def _finish(self) -> None:
        clock = self.process.handshakes.pop(self, None)
        if clock is not None:
            clock.cancel()


class ClientHandshake(_Handshake):
    """The side that connects."""

    size = _PROOF

    def __init__(self, link: Link) -> None:
        super().__init__(link.process)
        self.link = link
        self.when = b""
        self.done: asyncio.Future[Connection] = link.process.loop.create_future()
        """The connection; ConnectionError if the peer is not the expected process."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.when = self.link.process.stamp().to_bytes(_TIME, "big")
        self.send(self.when + self.proof(b"to", self.when, self.link.name))

    def check(self, frame: bytes, rest: bytes) -> None:
        if not hmac.compare_digest(frame, self.proof(b"from", self.when, self.link.name)):
            self.refuse()
        elif not self.done.done():
            connection = Connection(self.process, self.link)
            self.accept(connection, rest)
            self.done.set_result(connection)

    def connection_lost(self, error: Exception | None) -> None:
        if not self.done.done():
            self.done.set_exception(ConnectionError("closed during the handshake"))


class Connection(asyncio.Protocol):
    """A TCP connection between two processes of a run; each end has one."""

    def __init__(self, process: Member, link: Link | None = None) -> None:
        self.process = process
        self.link = link
        self.peer = link.name if link is not None else ""
        """The name of the peer; if the peer opened the connection, it is taken from its first frame."""
        self.open = False
        self._out: list[bytes] = []
        self._rest: bytes | bytearray = b""
        """An incomplete frame."""
        self._wanted = 0
        """Number of bytes from which the incomplete frame is parsed again."""
        self._transport: asyncio.Transport

    def send(self, data: bytes) -> None:
        """Send a frame (without its length) at the end of the current event."""
        if self.process.observer is not None:
            self.process.observer.frame_sent(self, data)
        out = self._out
        if not out:
            self.process.dirty.append(self.flush)
        out.append(len(data).to_bytes(HEADER, "big"))
        out.append(data)

    def flush(self) -> None:
        out, self._out = self._out, []
        if self.open:
            self._transport.write(b"".join(out))

    # -- asyncio --------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        # Above this size uvloop writes immediately, not at its next poll, so that the peer can begin.
        self._transport.set_write_buffer_limits(high=1)
        self.open = True
        if self.link is None:
            self.process.incoming.add(self)

    def data_received(self, data: bytes) -> None:
        process, rest = self.process, self._rest
        if rest:
            if len(rest) + len(data) < self._wanted:
                if type(rest) is bytes:
                    self._rest = rest = bytearray(rest)  # a bytearray grows without copying
                rest += data
                return
            data = b"".join((rest, data))
        at, size = 0, len(data)
        handle, length = process.handle, _LENGTH.unpack_from
        if process.observer is not None:
            handle = process.observer.handle_frame
        frames = 0
        process.enter()
        try:
            while self.open and size - at >= HEADER:
                end = at + HEADER + length(data, at)[0]
                if end > size:
                    if end - at > MAX_FRAME + HEADER:
                        self.close(f"a frame of {end - at} bytes")
                    break
                try:
                    frame = _decode(data[at + HEADER : end])
                except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
                    self.close("a frame that is not MessagePack")
                    break
                handle(self, frame, end - at)
                at = end
                frames += 1
                if frames == _BATCH and size > at:
                    frames = 0
                    process.flush()  # the peer can work in the meantime
            self._rest = b""
            if at < size:
                self._rest = data[at:]
                self._wanted = HEADER + length(data, at)[0] if size - at >= HEADER else HEADER
        finally:
            process.leave()

    def close(self, reason: str) -> None:
        """Close the connection after invalid data from its peer."""
        self.process.complain(f"{self.process.name}: closed a connection that sent {reason}")
        self.open = False
        self._transport.abort()

    def connection_lost(self, error: Exception | None) -> None:
        self.open = False
        self.process.incoming.discard(self)
        if self.link is not None:
            self.link.lost(self)


class Link:
    """The connection from this process to another one, which is opened on demand.

    A frame that could not be sent because no process listens is refused (``Unreachable``).  A request on a
    connection that was lost may have been executed (``Broken``).
    """

    def __init__(self, process: Member, name: str) -> None:
        self.process = process
        self.name = name
        self._connection: Connection | None = None
        self._opening = False
        self._waiting: list[tuple[bytes, int]] = []

    def send(self, data: bytes, call: int = 0) -> None:
        """Send a frame; ``call``: the number of the call to which it belongs (0: one-way)."""
        connection = self._connection
        if connection is not None:
            connection.send(data)
            return
        if self.process.observer is not None:
            self.process.observer.frame_queued(data, call)
        self._waiting.append((data, call))
        if not self._opening:
            self._opening = True
            self.process.keep(self._open())

    async def _open(self) -> None:
        process = self.process
        refused = ""
        try:
            protocol = await self._connected()
        except (OSError, LookupError) as error:
            known = isinstance(error, OSError)
            refused = f"{self.name} is down" if known else f"nothing is called {self.name}"
        self._opening = False
        waiting, self._waiting = self._waiting, []
        process.enter()
        try:
            if refused:
                for _, call in waiting:
                    process.unreachable(call, refused)
                return
            if not protocol.open:  # it was lost in the meantime
                for _, call in waiting:
                    process.broken(call, f"{self.name} closed the connection")
                return
            self._connection = protocol
            for data, call in waiting:
                self.send(data, call)
        finally:
            process.leave()

    async def _connected(self) -> Connection:
        """An authenticated connection to the process, on which no frame has been sent."""
        loop = self.process.loop
        while True:
            host, port = self.process.endpoint(self.name)
            transport = None
            try:
                async with asyncio.timeout(HANDSHAKE_SECONDS):
                    connecting = loop.create_connection(lambda: ClientHandshake(self), host, port)
                    transport, handshake = await connecting
                    return await handshake.done
            except (
                TimeoutError
            ):  # it is paused, its machine is lost, or a foreign program listens on its port
                if transport is not None:
                    transport.abort()
            except asyncio.CancelledError:
                if transport is not None:
                    transport.abort()
                raise

    async def until_it_listens(self) -> None:
        """Return when the process is reachable."""
        while True:
            try:
                (await self._connected())._transport.abort()
                return
            except OSError:
                await asyncio.sleep(0.1)

    def lost(self, connection: Connection) -> None:
        """The connection was lost: the outcome of its calls is unknown."""
        if connection is not self._connection:
            return  # nothing has been sent on it
        self._connection = None
        process = self.process
        process.enter()
        try:
            process.link_lost(self)
        finally:
            process.leave()

    def close(self) -> None:
        if self._connection is not None:
            self._connection._transport.abort()
