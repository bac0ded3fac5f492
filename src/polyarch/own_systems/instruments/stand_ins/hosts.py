"""Gives each outside host an address inside the run, and leads its connections to its stand-in.

    service -> this module, which ends TLS -> the wires -> the stand-in

So the wires see calls in plain text, and can break them like any others.  It runs beside them, in a network
without a route out.

A program may tolerate an unknown host at its start, but not an answer that is made up.  Unless the user lists
a host, it is therefore unknown during the first start, and during each later one if it was asked for then.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import socket
import ssl
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from polyarch.own_systems.description.outside import MAIL_PORTS, OutsideHost, StandInSettings
from polyarch.own_systems.instruments.egress import Streams
from polyarch.own_systems.instruments.stand_ins.s3 import ObjectStore, Snapshot
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires

if TYPE_CHECKING:
    from polyarch.own_systems.instruments.stand_ins.server import Memory, StandIn

_PUBLIC = re.compile(r"([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z]{2,}")
_OF_THE_MACHINE = (".arpa", ".localhost", ".localdomain")
_UNANSWERED = re.compile(
    r"\.(internal|local|invalid)$|(^|\.)(sentry|datadoghq|newrelic|nr-data|bugsnag|rollbar|honeycomb)\.\w+$"
)
"""Private networks with their metadata services, and collectors of errors, whose reports are not work."""
_MOST_HOSTS, _MOST_ASKED = 100, 2000
_MAIL_IN_TLS = 465
_SILENCE = 0.5
"""Seconds after which a client is taken to wait for SMTP's greeting.  One of HTTP speaks at once, even on a
busy machine, and one of SMTP waits for many seconds."""


class StandIns:
    """The stand-ins of a run."""

    wires: Wires

    def __init__(self, settings: StandInSettings, network: str, inside: Collection[str]) -> None:
        """``network``: the first three bytes of their addresses.  ``inside``: patterns of the names that
        belong to the run, even while they are unknown."""
        from polyarch.own_systems.instruments.stand_ins.authority import Authority

        self.settings, self.network, self.inside = settings, network, inside
        self.authority = Authority()
        self.on_new_address: Callable[[str], None] = lambda address: None
        self.asked: dict[tuple[str, str], OutsideHost] = {}
        self.addresses: dict[str, str] = {}
        self.by_address: dict[str, StandIn] = {}
        self._objects = ObjectStore()
        self._marks: list[tuple[dict[str, Memory], Snapshot]] = []
        self._mail_in_tls: dict[tuple[str, int], bool] = {}
        """By host and port that has served mail: whether its clients begin with TLS."""
        self._web_ports: set[tuple[str, int]] = set()
        self._started: set[str] = set()
        self._restarting: set[str] = set()
        self._servers: dict[str, asyncio.Task[asyncio.Server]] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def starting(self, process: str, is_starting: bool) -> None:
        """A start of a process begins or ends."""
        if is_starting:
            self._restarting.add(process)
        else:
            self._restarting.discard(process)
            self._started.add(process)

    def disturb(self, host: str, fault: str) -> None:
        """Set the ``StandIn.fault`` of a host; an empty one repairs it."""
        self.by_address[self.addresses[host]].fault = fault
        if fault == "crash":
            self.wires.hang_up(host)

    def mail_to(self, address: str) -> str:
        """The text of the latest mail to an address; empty if there is none."""
        return "".join(one.mail_to(address) for one in self.by_address.values())

    def mark(self) -> int:
        """Save the idempotency keys and the objects.  Marks share their contents."""
        memories = {one.host: dict(one.remembered) for one in self.by_address.values()}
        state = memories, self._objects.snapshot()
        if not self._marks or state != self._marks[-1]:
            self._marks.append(state)
        return len(self._marks) - 1

    def rewind(self, mark: int) -> None:
        """Return to a mark.  Faults, addresses and what is known about the hosts stay as they are."""
        if not 0 <= mark < len(self._marks):
            raise ComponentError(f"the stand-ins have no mark {mark}")
        memories, objects = self._marks[mark]
        for one in self.by_address.values():
            one.restore(memories.get(one.host, {}))
        self._objects.restore(objects)

    def resolve(self, process: str, name: str) -> str | None:
        """The address for a name that no service has; None if it stays unknown."""
        is_listed = _matches(name, self.settings.answers) and bool(re.fullmatch(r"[a-z0-9_.-]+", name))
        is_public = _PUBLIC.fullmatch(name) and not name.endswith(_OF_THE_MACHINE)
        if not (is_listed or is_public) or _matches(name, self.inside):
            return None
        host = self._host(process, name)
        is_starting = process not in self._started or (process in self._restarting and host.refused_at_start)
        is_wanted = self.settings.enabled and not _matches(name, self.settings.refused)
        has_room = name in self.addresses or len(self.addresses) < _MOST_HOSTS
        if is_wanted and has_room and (is_listed or not (is_starting or _UNANSWERED.search(name))):
            host.resolved = True
            return self.addresses.get(name) or self._add(name)
        host.refused_at_start |= is_starting
        host.refused |= not is_starting
        return None

    def _host(self, process: str, name: str) -> OutsideHost:
        host = self.asked.get((process, name)) or OutsideHost(name=name, process=process)
        if len(self.asked) < _MOST_ASKED:
            self.asked[process, name] = host
        return host

    def _add(self, name: str) -> str:
        from polyarch.own_systems.instruments.stand_ins.server import StandIn

        stated = self.settings.answers.items()
        answers = [one for pattern, those in stated if fnmatchcase(name, pattern) for one in those]
        address = self.addresses[name] = f"{self.network}.{len(self.addresses) + 1}"
        self.by_address[address] = StandIn(name, answers, self._objects)
        self.on_new_address(address)
        return address

    # -- connections --------------------------------------------------------------------------------------

    def accept(self, sock: socket.socket, process: str) -> None:
        """Take over a connection of a process to one of these addresses."""
        stand_in = self.by_address.get(sock.getsockname()[0])
        if stand_in is None or stand_in.fault == "crash":
            sock.close()
            return
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._tasks.add(task := asyncio.create_task(self._relay(sock, process, stand_in)))
        task.add_done_callback(self._tasks.discard)

    async def _relay(self, sock: socket.socket, process: str, stand_in: StandIn) -> None:
        host, port = self._host(process, stand_in.host), sock.getsockname()[1]
        host.unsupported = stand_in.unsupported
        with contextlib.suppress(OSError, ValueError), contextlib.ExitStack() as opened:
            opened.enter_context(sock)
            is_mail, in_tls = self._serves_mail(stand_in, port), self._mail_in_tls.get((host.name, port))
            if in_tls is None and is_mail:
                in_tls = port == _MAIL_IN_TLS
            elif in_tls is None:
                first = await _unless_silent(_first_byte(sock), may_be_mail=is_mail is None)
                in_tls, is_mail = first == b"\x16", True if first is None else is_mail
            with _noting_rejection(host):
                reader, writer = await _served(sock, self.authority.context(host.name) if in_tls else None)
            opened.callback(writer.close)
            early = None
            if is_mail is None:
                early = await _unless_silent(reader.read(1 << 16), may_be_mail=True)
                is_mail = early is None
            replies, requests = await self._through_the_wires(process, stand_in, port, is_mail=is_mail)
            opened.callback(requests.close)
            opened.callback(asyncio.create_task(_pass_replies(replies, writer, is_mail=is_mail)).cancel)
            while data := early or await reader.read(1 << 16):
                early = None
                self._learn_protocol((host.name, port), data, in_tls=in_tls)
                if is_mail and not in_tls and data.upper() == b"STARTTLS\r\n":
                    in_tls = True
                    writer.write(b"220 Ready to start TLS\r\n")
                    with _noting_rejection(host):
                        await writer.start_tls(self.authority.context(host.name))
                    continue
                host.called |= bool(re.match(rb"(?i)MAIL FROM|[A-Z]+ /", data))
                requests.write(data)
                await requests.drain()

    def _serves_mail(self, stand_in: StandIn, port: int) -> bool | None:
        """None: only the client can show it."""
        place = stand_in.host, port
        if port in MAIL_PORTS or place in self._mail_in_tls:
            return True
        patterns = (pattern for pattern, listed in self.settings.listed_ports if listed == port)
        return None if _matches(stand_in.host, patterns) and place not in self._web_ports else False

    def _learn_protocol(self, place: tuple[str, int], data: bytes, *, in_tls: bool) -> None:
        if place in self._web_ports or place in self._mail_in_tls:
            return
        if data[:5].upper() in (b"EHLO ", b"HELO "):
            self._mail_in_tls[place] = in_tls
        elif re.match(rb"[A-Z]+ /", data):
            self._web_ports.add(place)

    async def _through_the_wires(
        self, process: str, stand_in: StandIn, port: int, *, is_mail: bool
    ) -> Streams:
        path, loop = (
            f"\0stand-in {self.addresses[stand_in.host]}:{port} {is_mail}",
            asyncio.get_running_loop(),
        )
        if path not in self._servers:
            self._servers[path] = asyncio.create_task(
                loop.create_unix_server(stand_in.serve_mail, path, backlog=1024)
                if is_mail
                else asyncio.start_unix_server(stand_in.serve_http, path, backlog=1024)
            )
        await self._servers[path]

        def connect(source: str) -> tuple[str, socket.socket, Any]:
            return (
                stand_in.host,
                socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK),
                path,
            )

        ours, theirs = socket.socketpair()
        self.wires.admit(theirs, Wire(port, connect), process)
        return await asyncio.open_unix_connection(sock=ours)


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


@contextlib.contextmanager
def _noting_rejection(host: OutsideHost) -> Iterator[None]:
    """Some clients only close the connection, but so does one that is killed."""
    try:
        yield
    except OSError as error:
        host.rejected |= not host.called or "alert" in str(error).lower()
        raise


async def _unless_silent(reading: Awaitable[bytes], *, may_be_mail: bool) -> bytes | None:
    with contextlib.suppress(TimeoutError):
        return await asyncio.wait_for(reading, _SILENCE if may_be_mail else None)
    return None


async def _first_byte(sock: socket.socket) -> bytes:
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(sock.fileno(), readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(sock.fileno())
    return sock.recv(1, socket.MSG_PEEK)


async def _served(sock: socket.socket, tls: ssl.SSLContext | None) -> Streams:
    """The streams take the socket over."""
    made: list[Streams] = []
    protocol = asyncio.StreamReaderProtocol(asyncio.StreamReader(), lambda *ends: made.append(ends))
    own = socket.socket(fileno=sock.detach())
    await asyncio.get_running_loop().connect_accepted_socket(lambda: protocol, own, ssl=tls)
    return made[0]


async def _pass_replies(
    replies: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_mail: bool
) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while (data := await replies.read(1 << 16)) and not writer.is_closing():
            if is_mail and writer.get_extra_info("ssl_object"):  # RFC 3207, 4.2
                data = data.replace(b"250-STARTTLS\r\n", b"")
            writer.write(data)
            await writer.drain()
