"""Proxied connections between unmodified services, with fault injection, and a ledger of all exchanges.

A wire does not depend on namespaces: it listens on any given socket, and connects through a callback."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import heapq
import itertools
import random
import re
import select
import socket
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Literal

import msgspec

from polyarch.runtimes.links import refusing
from polyarch.runtimes.links.alarm import Alarm
from polyarch.runtimes.links.call_faults import Conversation, Orders, Seen, Watch
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.pairs import AGAIN, BUFFER, READ, WRITE, Pairs
from polyarch.runtimes.links.protocols.decoder import Framed
from polyarch.runtimes.links.protocols.mysql_tls import MySqlTls
from polyarch.runtimes.links.protocols.names import SESSION
from polyarch.runtimes.links.rules import RELAYED, Link, Rule
from polyarch.runtimes.links.sides import Side, Wire
from polyarch.runtimes.links.streams import HEAD, Passing, Streams

REMEMBERED = 50_000
"""Maximum number of unread exchanges; beyond it, the oldest are discarded."""
WINDOW = 1 << 20
"""Maximum bytes in transit on a connection, like TCP's window."""
SEND_AGAIN = 0.2
"""Seconds until TCP retransmits a lost packet; doubled each time."""
PATIENCE = 0.005
"""Maximum seconds for which this loop may delay others in the process."""
AWAITS_WORK = re.compile(rb"(\*\d+\r\n\$\d+\r\n)?(B[LRZ]M?POP|BLMOVE|XREAD)", re.IGNORECASE)
"""Redis's blocking reads, which are meant to wait."""
_HTTP_REQUEST = re.compile(rb"[A-Z]{3,9} /\S* HTTP/1\.[01]\r\n")
_PARKED_SECONDS = 1.0
"""How long a connection to a replica waits for its next turn.  gunicorn would close it after two."""
_NEVER = float("inf")
"""Arrival time on a disconnected link: as in TCP, data is retransmitted until the link works again."""


class Wires(Pairs[Side]):
    """All wires of a system.  It runs in an asyncio loop, as a single reader."""

    def __init__(self) -> None:
        super().__init__()
        self.rules: tuple[Rule, ...] = ()
        self.links: dict[tuple[str, str], Link] = {}
        self.ledger: deque[list[Any]] = deque(maxlen=REMEMBERED)
        self.listeners: dict[int, tuple[socket.socket, Wire, Callable[[Any], str | None]]] = {}
        self.random = random.Random(0)
        self.connections = 0
        self.watching: Watch | None = None
        self.avoided: frozenset[str] = frozenset()
        """The instances that get no new requests; see ``steering.py``."""
        self.detours: dict[tuple[str, str, int], str] = {}
        """By source, target or alias, and port: the Unix socket that gets new connections instead."""
        self.sealed: set[str] = set()
        """The targets that only exempt sources reach."""
        self.exempt: set[str] = set()
        self.stopped: Counter[tuple[str, str]] = Counter()
        """By source and sealed target: the connections that were reset."""
        self.held: list[Side] = []
        """Clients that wait for a disconnected link, or for a process that has not started yet."""
        self.agenda: list[tuple[float, int, Callable[[Side], None], Side]] = []
        self.numbers = itertools.count()
        self.alarm = Alarm()
        self.tls = MySqlTls()
        self.epoll.register(self.alarm.fd, select.EPOLLIN)
        asyncio.get_running_loop().add_reader(self.epoll.fileno(), self.turn)

    # -- wires --------------------------------------------------------------------------------------------

    def listen(self, listener: socket.socket, wire: Wire, source: Callable[[Any], str | None]) -> None:
        """Accept a wire's connections on a listening socket.  ``source`` returns the connecting process for
        an address; None: it is rejected."""
        listener.setblocking(False)
        self.listeners[listener.fileno()] = listener, wire, source
        self.epoll.register(listener.fileno(), select.EPOLLIN)

    def unlisten(self, listener: socket.socket) -> None:
        """Close a listening socket: later connections are refused by the kernel."""
        if self.listeners.pop(listener.fileno(), None) is not None:
            self.epoll.unregister(listener.fileno())
            listener.close()

    def link(self, source: str, target: str) -> Link:
        """The link from one process to another."""
        found = self.links.get((source, target))
        if found is None:
            found = self.links[source, target] = Link(source, target)
            found.follow(self.rules)
        return found

    def detour(self, path: str, target: str, port: int, sources: Iterable[str]) -> None:
        """Lead new connections to a Unix socket, or directly again if the path is empty."""
        self.detours |= {(source, target, port): path for source in sources}

    def is_cut(self, one: str, other: str) -> bool:
        """Whether one process cannot connect to another, which needs both directions."""
        return bool(self.rules) and (self.link(one, other).cut or self.link(other, one).cut)

    def disturb(self, rules: Sequence[Rule]) -> None:
        """Replace all fault rules.  Data that is queued behind a bandwidth limit moves at the new rate."""
        self.rules, changed = tuple(rules), set[Link | None]()
        for link in self.links.values():
            limit = link.bandwidth
            link.follow(rules)
            if limit and link.bandwidth != limit:
                link.free = 0.0
                changed.add(link)
        self.retry()
        for end in list(self.ends.values()):
            healed = end.late and end.late[-1][0] == _NEVER and end.link is not None and not end.link.cut
            if healed or end.link in changed:
                late, end.late, end.late_bytes = end.late, deque(), 0
                for due, data in late:
                    self.travel(end, data, _NEVER if end.link in changed else due)

    def retry(self) -> None:
        """Try again to connect waiting clients."""
        self.now = time.monotonic()
        held, self.held = self.held, []
        for client in held:
            if self.ends.get(client.fd) is client:
                self.connect(client)

    def used(self, process: str) -> float:
        """When a process last got a request or answered one; infinity if it is working on one."""
        latest = 0.0
        for end in self.ends.values():
            if end.client and end.exchange is not None and end.exchange[1] == process:
                latest = max(latest, end.exchange[5] if end.exchange[7] else _NEVER)
        return latest

    def under_way(self) -> set[str]:
        """The processes with a request in progress, or with a connection on which one is expected."""
        return {
            end.link.target
            for end in self.ends.values()
            if end.client and end.peer is not None and end.link is not None
            and (end.exchange is None or not end.exchange[7])
        }  # fmt: skip

    def waiting(self, wire: Wire) -> int:
        """The number of clients that wait for a process to start."""
        return sum(client.wire is wire for client in self.held)

    def hang_up(self, process: str) -> None:
        """Close the connections to an idle process, as servers do."""
        for end in list(self.ends.values()):
            if end.client and end.peer is not None and end.link is not None and end.link.target == process:
                self.close(end)

    def seal(self, targets: Iterable[str]) -> None:
        """Let nothing more reach these targets.

        Their ends of open connections are closed at once, since a subscription or a blocking read would go on
        taking messages.  An idle client learns of that only when it sends, so that its attempt is counted."""
        self.sealed.update(targets)
        self.exempt.clear()
        for client in list(self.ends.values()):
            server = client.peer
            if (
                not client.client
                or server is None
                or not client.link
                or client.link.target not in self.sealed
            ):
                continue
            awaits_reply = client.exchange is not None and not client.exchange[7]
            is_in_transit = any(end.late or end.unsent for end in (client, server))
            if awaits_reply or is_in_transit or server.state != "open":
                self.stop(client)
            else:
                client.peer = server.peer = None
                client.state = "sealed"
                self.reset(server)

    def stop(self, client: Side) -> None:
        """Reset a connection to a sealed target."""
        assert client.link is not None
        self.stopped[client.link.source, client.link.target] += 1
        self.reset(client)

    def end_sealed(self, client: Side) -> None:
        """A client that has lost its server to the seal sends something, or hangs up."""
        with contextlib.suppress(OSError):
            if client.recv(1):
                self.stop(client)
        self.close(client)

    # -- the loop -----------------------------------------------------------------------------------------

    def turn(self) -> None:
        """Handle events of the sockets.  Usually more follow immediately, so they are handled here: a return
        to the asyncio loop would take longer than everything else."""
        ends, poll, readable = self.ends, self.epoll.poll, self.readable
        until = time.monotonic() + PATIENCE
        while events := poll(0.001):
            self.now = now = time.monotonic()
            for fd, event in events:
                end = ends.get(fd)
                if end is not None:
                    if event == select.EPOLLIN:  # nearly always
                        readable(end)
                    else:
                        self.happened(end, event)
                elif fd in self.listeners:
                    self.accept(*self.listeners[fd])
                elif fd == self.alarm.fd:
                    self.on_time()
            if now > until:
                return

    def at(self, due: float, action: Callable[[Side], None], end: Side) -> None:
        """Schedule an action."""
        heapq.heappush(self.agenda, (due, next(self.numbers), action, end))
        if self.agenda[0][0] == due:
            self.set_clock(due)

    def set_clock(self, due: float) -> None:
        self.alarm.set(due)

    def on_time(self) -> None:
        """Execute due actions."""
        if not self.alarm.has_rung():
            return
        self.now = time.monotonic()
        while self.agenda and self.agenda[0][0] <= self.now:
            _, _, action, end = heapq.heappop(self.agenda)
            if self.ends.get(end.fd) is end:
                action(end)
        if self.agenda:
            self.set_clock(self.agenda[0][0])

    # -- connections --------------------------------------------------------------------------------------

    def accept(self, listener: socket.socket, wire: Wire, source: Callable[[Any], str | None]) -> None:
        """Accept a connection."""
        for _ in range(64):
            try:
                sock, address = listener.accept()
            except OSError:
                return
            name = source(address)
            if name is None:
                sock.close()
            elif (chosen := wire.of(sock)) is not None:
                self.admit(sock, chosen, name)

    def admit(self, sock: socket.socket, wire: Wire, source: str) -> None:
        """Forward a connection of a process."""
        sock.setblocking(False)
        self.now = time.monotonic()
        client = Side(sock, True, self.now)
        client.wire, client.port = wire, wire.port
        client.number = self.connections = self.connections + 1
        client.link = self.link(source, "")  # its server is chosen when the link works
        self.add(client, 0)
        self.connect(client)

    def connect(self, client: Side) -> None:
        """Open the other side, as soon as both directions of the link work."""
        assert client.link is not None
        source = client.link.source
        chosen = client.wire.connect(source)
        if chosen is None:
            return self.reset(client)
        if chosen == "later":
            client.came = client.came or self.now
            self.held.append(client)
            return
        target, sock, address = chosen
        names = client.wire.alias, target
        for path in filter(None, (self.detours.get((source, name, client.port)) for name in names)):
            sock.close()
            sock, address = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK), path
        there, back = self.link(source, target), self.link(target, source)
        if there.cut or back.cut:
            sock.close()
            self.held.append(client)
            return
        client.link = there
        handshake = 0.0 if there.calm and back.calm else self.seconds(there, 0) + self.seconds(back, 0)
        if handshake:
            self.at(self.now + handshake, lambda end: self.reach(end, sock, address), client)
        else:
            self.reach(client, sock, address)

    def reach(self, client: Side, sock: socket.socket, address: Any) -> None:
        """Connect to the chosen process."""
        assert client.link is not None
        if client.link.target in self.sealed and client.link.source not in self.exempt:
            sock.close()
            self.stop(client)
            return
        if sock.connect_ex(address) not in (0, errno.EINPROGRESS):
            sock.close()
            self.reset(client)
            return
        server = Side(sock, False, self.now)
        server.port, server.number = client.port, client.number
        server.link = self.link(client.link.target, client.link.source)
        server.peer, client.peer = client, server
        server.state = "connecting"
        self.add(server, WRITE)
        self.opening(server)  # on one machine it is usually already connected

    def is_connected(self, server: Side) -> bool:
        try:
            server.sock.getpeername()
        except OSError:
            return False
        return True

    def opening(self, server: Side) -> None:
        """A server has accepted, or has refused."""
        if server.state != "connecting":
            return
        if server.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self.reset(server)
        elif self.is_connected(server):
            server.state = "open"
            if server.sock.family != socket.AF_UNIX:
                server.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if server.peer.sock.family != socket.AF_UNIX:
                server.peer.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.watch(server, READ | WRITE if server.unsent else READ)
            self.watch(server.peer, READ)

    def take_turns(self, client: Side, replicas: int) -> None:
        """Lead a kept connection to the next replica, as a balancer does between two requests."""
        before, parked = client.peer, client.parked
        if before.late or before.unsent or before.closed_read or client.late or client.unsent:
            return
        assert client.link is not None
        source, current = client.link.source, client.link.target
        if len(parked) + 1 >= replicas:
            target = next(iter(parked))
        else:
            chosen = client.wire.connect(source)
            if chosen is None or chosen == "later":
                return
            target, sock, address = chosen
            if target == current or target in parked:
                sock.close()
        if target == current:
            return
        before.peer, before.state, before.moved = None, "parked", self.now
        parked[current] = before
        self.at(self.now + _PARKED_SECONDS, self.expire, before)
        client.link, client.peer = self.link(source, target), parked.pop(target, None)
        if client.peer is None:
            self.watch(client, 0)
            self.reach(client, sock, address)
        else:
            client.peer.peer, client.peer.state = client, "open"

    def balance(self, client: Side, data: bytes) -> None:
        """Choose the replica for these bytes, if they begin a further HTTP request."""
        exchange = client.exchange
        if client.wire.replicas is None or exchange is None or not _HTTP_REQUEST.match(data):
            return
        is_answered = exchange[8].startswith(b"HTTP/1.") and exchange[8][9:10] != b"1"  # 1xx is not final
        if is_answered and not self.avoided and (replicas := client.wire.replicas(exchange[0])) > 1:
            client.parked = {name: end for name, end in client.parked.items() if self.ends.get(end.fd) is end}
            self.take_turns(client, replicas)

    def expire(self, server: Side) -> None:
        """Close a connection to a replica whose turn has not come."""
        if server.state == "parked" and self.now >= server.moved + _PARKED_SECONDS:
            self.close(server)

    # -- bytes --------------------------------------------------------------------------------------------

    def readable(self, end: Side) -> None:
        """Record received data, and forward it: immediately, or over a disturbed link."""
        if end.state != "open":
            if end.state == "sealed":
                self.end_sealed(end)
            elif end.state == "refused":
                refusing.drain(self, end)
            elif end.state == "parked":  # its server hangs up
                self.close(end)
            else:
                self.opening(end)
            return
        try:
            data = end.recv(BUFFER)
        except OSError as error:
            if error.errno not in AGAIN:
                self.reset(end)
            return
        if not data:
            self.finished(end)
            return
        if end.client and end.wire.replicas is not None:
            self.balance(end, data)
            if self.ends.get(end.fd) is not end:  # that replica has refused
                return
        now = self.now
        link: Link = end.link  # type: ignore[assignment]
        if end.client:
            exchange = end.exchange
            if exchange is None or exchange[7]:  # a request after an answer: a new exchange
                head = data if len(data) <= HEAD else data[:HEAD]
                if exchange is None:
                    end.talk = Conversation(Namer(head))
                elif head[:2] in (b"P\0", b"B\0", b"C\0") and b"P\0\0" in data:  # as JDBC prepares
                    end.talk.namer.prepare(data)
                end.exchange = [
                    link.source,
                    link.target,
                    end.port,
                    head,
                    end.came or now,
                    0.0,
                    len(data),
                    0,
                    b"",
                    end.number,
                    0.0,
                ]
                end.came = 0.0
                if exchange is None and isinstance(decoder := end.talk.namer.decoder, Framed):
                    end.streams = Streams(decoder, end.talk.namer, end.exchange, self.ledger)
                if end.streams is None or not end.streams.tells_calls_apart:
                    self.ledger.append(end.exchange)
                if end.wire.patience:
                    self.at(now + end.wire.patience, self.give_up, end)
            else:
                exchange[6] += len(data)
        else:
            exchange = end.peer.exchange
            if exchange is not None:
                if not exchange[7]:
                    if link.mute and self.random.random() < link.mute:
                        if self.watching and self.watching.orders.only:  # the reply shows that it was done
                            self.intercepts(self.watching, end, data)
                        self.reset(end)
                        return
                    exchange[8] = data[:12]
                exchange[7] += len(data)
                exchange[5] = now
            else:
                self.tls.hear_greeting(end, data)
        streams = end.streams if end.client else end.peer.streams
        calls = None if streams is None else streams.feed(data, end.client, now)
        if self.watching is not None and self.intercepts(self.watching, end, data, calls):
            return
        if link.calm and not end.late:
            self.pass_on(end, data)
        else:
            self.travel(end, data)
        if self.held and not end.client:  # the process that has answered may be free for another request
            self.retry()

    def give_up(self, client: Side) -> None:
        """End a connection whose latest request has waited too long."""
        exchange = client.exchange
        if exchange is None or exchange[7] or AWAITS_WORK.match(exchange[3]):
            return
        if self.now >= exchange[4] + client.wire.patience:
            self.reset(client)

    def closed(self, end: Side) -> None:
        """Note when a client stopped waiting for an answer."""
        if (exchange := end.exchange) is not None and not exchange[7] and not exchange[10]:
            exchange[10] = self.now
        if end.streams is not None:
            end.streams.abandon(self.now)
        for parked in end.parked.values():
            self.close(parked)

    def finished(self, end: Side) -> None:
        self.closed(end)
        if end.late or not (end.link is None or end.link.calm):
            self.watch(end, end.mask & ~READ | select.EPOLLONESHOT)
            self.travel(end, None)
        else:
            super().finished(end)

    def seconds(self, link: Link, size: int) -> float:
        """The transfer time of a piece of data over a link."""
        took = link.delay
        if link.loss:
            wait = SEND_AGAIN
            while self.random.random() < link.loss and wait < 60:
                took += wait
                wait *= 2
        if link.bandwidth and size:  # a handshake does not wait for the data of other connections
            link.free = max(link.free, self.now) + size / link.bandwidth
            took += link.free - self.now
        return took

    def travel(self, end: Side, data: bytes | None, due: float = _NEVER) -> None:
        """Send data over a disturbed link; ``due``: its arrival time, if it is already in transit."""
        link: Link = end.link  # type: ignore[assignment]
        if due == _NEVER and not link.cut:
            due = self.now + self.seconds(link, len(data or b""))
        if end.late:
            due = max(due, end.late[-1][0])
        end.late.append((due, data))
        end.late_bytes += len(data or b"")
        if end.late_bytes > WINDOW:
            self.watch(end, end.mask & ~READ)
        if due < _NEVER:
            self.at(due, self.arrive, end)

    def arrive(self, end: Side) -> None:
        """Deliver due data to the other side."""
        while end.late and end.late[0][0] <= self.now:
            data = end.late.popleft()[1]
            if data is None:
                super().finished(end)
                return
            end.late_bytes -= len(data)
            self.pass_on(end, data)
            if self.ends.get(end.fd) is not end:
                return
        if not end.closed_read and not (end.late and end.late[-1][1] is None):
            self.read_again(end)

    def read_again(self, end: Side) -> None:
        if end.late_bytes <= WINDOW and not (end.peer is not None and end.peer.unsent):
            super().read_again(end)

    # -- single calls -------------------------------------------------------------------------------------

    def calls(self, do: Literal["begin", "look", "release", "end"], orders: Any = None) -> Seen:
        """Report what was seen.  Except for a ``look``, deliver the messages that were kept back, unless
        their caller was killed.  ``begin`` also replaces the ``Orders``."""
        clients = {end.number: end for end in self.ends.values() if end.client and end.exchange}
        seen, watch = Seen([], []), self.watching
        if watch is None:  # a blocking read may be waiting already
            for end in clients.values():
                assert end.exchange is not None
                end.talk.name = end.talk.namer.request(end.exchange[3], new_turn=True) or SESSION
                end.talk.answered = bool(end.exchange[7])
        else:
            joining = any(end.is_joining() for end in clients.values())
            seen = Seen(
                watch.messages, watch.hits, [*watch.texts.items()], joining, [*watch.refusals.items()]
            )
            watch.messages = []
            for hit in watch.hits:
                client = clients.get(hit.connection)
                hit.waiting &= do == "look" and client is not None and not client.closed_read
            if do != "look" and watch.hits:
                for end in list(self.ends.values()):
                    if end.late and end.link and {end.link.source, end.link.target} & watch.silenced:
                        self.reset(end)
                watch.silenced.clear()
                watch.refusing.clear()
                self.disturb(self.rules)
        if do in ("begin", "end"):
            self.watching = Watch(msgspec.convert(orders, Orders)) if do == "begin" else None
        return seen

    def intercepts(self, watch: Watch, end: Side, data: bytes, calls: list[Passing] | None = None) -> bool:
        """Whether a fault at a single call takes these bytes."""
        client = end if end.client else end.peer
        if client.exchange is None:  # the server's greeting
            return False
        ends = client.exchange[0], client.exchange[1]
        reply, now = not end.client, self.now
        if calls is None:
            action = watch.passing(client.talk, end.number, ends, data, reply, now)
        else:
            actions = [watch.named(c.name, c.talk, end.number, ends, c.text, reply, now) for c in calls]
            action = next(filter(None, actions), None)
        if action == "refuse" and _HTTP_REQUEST.match(data):
            refusing.answer_unavailable(self, end)
        elif action in ("drop", "refuse"):  # a client of gRPC reports a reset as UNAVAILABLE
            self.reset(end)
        elif action is not None:
            end.late.append((_NEVER, data))
            end.late_bytes += len(data)
        return action is not None

    # -- the ledger ---------------------------------------------------------------------------------------

    def exchanges(self) -> list[list[Any]]:
        """The exchanges since the last call; ``runtimes/links/ledger.py`` converts them to records."""
        found = [exchange for exchange in self.ledger if exchange[0] != RELAYED]
        self.ledger.clear()
        return found
