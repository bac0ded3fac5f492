"""DNS messages of a live process: outgoing queries over UDP, and incoming ones over UDP and TCP.

dnslib packs and parses the messages.  Like any message, a query is a single datagram: a client detects its
loss by a timeout, and may retry.  On a cluster, queries use TCP.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import random
import socket
import time
from collections.abc import Callable
from typing import Any

import dnslib

from polyarch.core import BadArguments, Broken, DnsQuery, DnsRecord, DnsReply, Failure, Task, Unreachable
from polyarch.core.dns import canonical, fits
from polyarch.runtimes.local.calls import Calls
from polyarch.runtimes.local.foreign import Caller, Exchange, Served, account_of
from polyarch.runtimes.supervise.ports import HOST

PLAIN_LIMIT, EDNS_LIMIT = 512, 1232
"""Maximum datagram size in bytes: without EDNS (RFC 1035), and in general (DNS flag day 2020)."""
IDLE = 10.0
"""Seconds without a query after which a TCP connection is closed (RFC 7766 recommends a few)."""
CONNECTIONS = 200
"""Maximum number of open TCP connections."""
UNREAD = 1 << 18
"""Maximum size in bytes of unread answers before a client is disconnected."""
_TRANSFERS = (dnslib.QTYPE.AXFR, dnslib.QTYPE.IXFR)
"""Zone transfers, which are refused (RFC 5936)."""
COSTS = 65001
"""EDNS option for local use (RFC 6891): the operation and depth of a query, and the depth of an answer."""
SUBNET = 8
"""EDNS option: the network of the client for which the query is sent (RFC 7871)."""
_secret = random.SystemRandom()


# -- packing and parsing ------------------------------------------------------------------------------------


def pack_query(query: DnsQuery, account: str) -> tuple[int, bytes]:
    """The packed query and its id; ``account``: its operation and depth, if costs are counted.
    ``BadArguments`` for an invalid name or record type."""
    number = _secret.getrandbits(16)
    try:
        message = dnslib.DNSRecord.question(query.name, query.kind)
        message.header.id = number
        options = [dnslib.EDNSOption(COSTS, account.encode())] if account else []
        if query.subnet:
            options.append(dnslib.EDNSOption(SUBNET, _pack_subnet(query.subnet)))
        message.add_ar(dnslib.EDNS0(udp_len=EDNS_LIMIT, opts=options))
        return number, message.pack()
    except Exception as error:  # dnslib raises many kinds of exceptions
        raise BadArguments(f"dns: {query.name} {query.kind}: {error}") from None


def pack_reply(
    request: dnslib.DNSRecord, reply: DnsReply, ports: dict[str, int], costs: str = ""
) -> dnslib.DNSRecord:
    """The answer to a query, with the ports of the nodes to which its records refer."""
    recursive = not reply.authoritative and reply.code in ("NOERROR", "NXDOMAIN", "SERVFAIL")
    message = request.reply(ra=int(recursive), aa=int(reply.authoritative))
    message.header.ad = 0  # there are no signatures
    message.header.rcode = getattr(dnslib.RCODE, reply.code)
    seen = set()
    for record in reply.answers:
        packed = _packed(record, ports)
        if packed.toZone() not in seen:  # several A records may refer to this machine
            seen.add(packed.toZone())
            message.add_answer(packed)
    message.add_auth(*(_packed(record, ports) for record in reply.authority))
    if any(extra.rtype == dnslib.QTYPE.OPT for extra in request.ar):
        options = [dnslib.EDNSOption(COSTS, costs.encode())] if costs else []
        message.add_ar(dnslib.EDNS0(udp_len=EDNS_LIMIT, opts=options))
    return message


def _packed(record: DnsRecord, ports: dict[str, int]) -> dnslib.RR:
    data: Any
    if record.kind == "SRV":
        data = dnslib.SRV(0, 1, ports.get(record.node, 0), record.value)
    elif record.kind == "A":
        data = dnslib.A(HOST)
    elif record.kind == "TXT":
        data = dnslib.TXT(record.value)
    elif record.kind == "SOA":
        master, mailbox, *times = record.value.split()
        data = dnslib.SOA(master, mailbox, tuple(map(int, times)))
    else:
        data = getattr(dnslib, record.kind)(record.value)  # NS, CNAME: a name
    return dnslib.RR(record.name, getattr(dnslib.QTYPE, record.kind), ttl=record.ttl, rdata=data)


def parsed_reply(message: dnslib.DNSRecord) -> DnsReply:
    """The parsed answer."""
    return DnsReply(
        dnslib.RCODE.forward.get(message.header.rcode, "SERVFAIL"),
        tuple(_parsed(record) for record in message.rr),
        tuple(_parsed(record) for record in message.auth),
        bool(message.header.aa),
    )


def _parsed(record: Any) -> DnsRecord:
    value = str(record.rdata.target if record.rtype == dnslib.QTYPE.SRV else record.rdata)
    return DnsRecord(_name(record.rname), dnslib.QTYPE[record.rtype], record.ttl, value.rstrip("."))


def _name(label: Any) -> str:
    return str(label).rstrip(".").lower()


def _costs(message: dnslib.DNSRecord) -> str:
    return _option(message, COSTS).decode("ascii", "replace")


def _option(message: dnslib.DNSRecord, code: int) -> bytes:
    """The value of an EDNS option; empty if it is missing."""
    options = [option for extra in message.ar if extra.rtype == dnslib.QTYPE.OPT for option in extra.rdata]
    return next((bytes(option.data) for option in options if option.code == code), b"")


def _pack_subnet(subnet: str) -> bytes:
    """A network in the format of RFC 7871, section 6; IPv4 only."""
    network = ipaddress.IPv4Network(subnet)
    octets = network.network_address.packed[: -(-network.prefixlen // 8)]
    return bytes((0, 1, network.prefixlen, 0)) + octets


def _subnet(message: dnslib.DNSRecord) -> str:
    """The network in the client-subnet option; ``ValueError`` if it is invalid."""
    option = _option(message, SUBNET)
    if option[:2] != b"\0\1":
        return ""
    return str(ipaddress.IPv4Network((option[4:8].ljust(4, b"\0"), option[2]), strict=False))


def _limit(message: dnslib.DNSRecord) -> int:
    """The maximum datagram size that the client accepts."""
    for extra in message.ar:
        if extra.rtype == dnslib.QTYPE.OPT:
            return min(max(int(extra.rclass), PLAIN_LIMIT), EDNS_LIMIT)
    return PLAIN_LIMIT


# -- client -------------------------------------------------------------------------------------------------


class DnsLinks:
    """Sends this process's queries to name servers."""

    def __init__(self, process: Calls) -> None:
        self.process = process
        self._sockets: dict[str, _Questions] = {}

    def call(self, task: Task, token: int, to: str, query: DnsQuery, timeout_ns: int) -> None:
        """Query the node at an address, and resume the task with its answer."""
        process = self.process
        if not fits(
            canonical(query.name).split(".")
        ):  # the answer of a name server; such a name cannot be packed
            process.ready.append((process.resume, (task, token, True, DnsReply("FORMERR"))))
            return
        call = Exchange(process, task, token, to, "dns")
        try:
            questions = self._sockets.get(to)
            if questions is None:
                port = process.http_ports.get(to)
                if not isinstance(port, int):
                    raise Unreachable(f"{to} does not serve DNS")
                kind = _StreamedQuestions if process.tunnelled else _Questions
                questions = self._sockets[to] = kind(process, port)
            number, data = questions.pack(query, call.account)
        except Failure as failure:
            call.fail(failure)
            return

        def done(size: int, message: dnslib.DNSRecord | None, failure: Failure | None) -> None:
            if message is not None:
                call.count(size, _costs(message))
                call.answer(parsed_reply(message))  # if it is lost, the task runs into its timeout
            elif failure is not None:
                call.fail(failure)

        def send() -> None:
            call.count(len(data))
            questions.ask(number, data, done)

        deadline = time.monotonic_ns() + timeout_ns
        call.expire(deadline)
        process.timers.at(deadline, questions.waiting.pop, number, None)
        call.send(send)

    async def close(self) -> None:
        """Close all sockets."""
        for questions in self._sockets.values():
            questions.close()


Done = Callable[[int, "dnslib.DNSRecord | None", "Failure | None"], None]


class _Questions:
    """A socket for queries to one name server, and its pending queries."""

    def __init__(self, process: Calls, port: int) -> None:
        self.process = process
        self.port = port
        self.waiting: dict[int, tuple[bytes, Done]] = {}
        self.open()

    def open(self) -> None:
        """Open a socket for queries, and read the answers."""
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.setblocking(False)
        self.socket.connect((HOST, self.port))  # to receive datagrams only from this server
        self.process.loop.add_reader(self.socket.fileno(), self.process.event, self.read)

    def pack(self, query: DnsQuery, account: str) -> tuple[int, bytes]:
        while True:
            number, data = pack_query(query, account)
            if number not in self.waiting:
                return number, data

    def ask(self, number: int, data: bytes, done: Done) -> None:
        try:
            self.socket.send(data)
        except ConnectionRefusedError:  # an error of earlier queries; this one was not sent
            self.refused(*self.waiting)
            with contextlib.suppress(OSError):
                self.socket.send(data)
        except OSError:
            pass  # the send buffer is full: the datagram is lost
        self.waiting[number] = data, done

    def read(self) -> None:
        for _ in range(100):  # then let other events proceed
            try:
                data = self.socket.recv(65535)
            except BlockingIOError, InterruptedError:
                return
            except ConnectionRefusedError:
                self.refused(*self.waiting)
                return
            except OSError:
                return
            self.take(data)

    def refused(self, *numbers: int) -> None:
        """No server listens there.  Replace the socket, because libuv stops watching a socket after an
        error."""
        self.close()
        self.open()
        for number in numbers:
            _, done = self.waiting.pop(number)
            done(0, None, Unreachable("nobody answers DNS there"))

    def take(self, data: bytes) -> None:
        """Process a datagram: an expected answer, or invalid data."""
        try:
            message = dnslib.DNSRecord.parse(data)
            question = dnslib.DNSRecord.parse(self.waiting[message.header.id][0])
            if not message.header.qr or message.q != question.q:
                raise ValueError("the answer to another question")
        except Exception as error:  # dnslib raises many kinds of exceptions
            self.process.complain(f"dns: {type(error).__name__}: {error}")
            return
        sent, done = self.waiting.pop(message.header.id)
        if message.header.tc:  # truncated: repeat the query over TCP
            self.process.keep(self.ask_by_tcp(sent, done))
        else:
            done(len(data), message, None)

    async def ask_by_tcp(self, data: bytes, done: Done) -> None:
        try:
            async with asyncio.timeout(5.0):
                reader, writer = await asyncio.open_connection(HOST, self.port)
                writer.write(len(data).to_bytes(2, "big") + data)
                size = int.from_bytes(await reader.readexactly(2), "big")
                answer = await reader.readexactly(size)
                writer.close()
                message = dnslib.DNSRecord.parse(answer)
        except (OSError, EOFError, TimeoutError, dnslib.DNSError) as error:
            broken = Broken(f"dns by TCP: {type(error).__name__}")
            self.process.event(done, 0, None, broken)
        else:
            self.process.event(done, size, message, None)

    def close(self) -> None:
        self.process.loop.remove_reader(self.socket.fileno())
        self.socket.close()


class _StreamedQuestions(_Questions):
    """The same over one TCP connection, on which queries do not wait for each other (RFC 7766)."""

    def open(self) -> None:
        self.writer: asyncio.StreamWriter | None = None
        self.connected = False
        """Whether a connection exists, or is being made."""

    def ask(self, number: int, data: bytes, done: Done) -> None:
        self.waiting[number] = data, done
        if self.writer is not None and not self.writer.is_closing():
            self.writer.write(len(data).to_bytes(2, "big") + data)
        elif not self.connected:
            self.connected = True
            self.process.keep(self.converse())

    async def converse(self) -> None:
        """Send the pending queries, and read answers until the connection ends."""
        with contextlib.suppress(OSError, EOFError):
            reader, self.writer = await asyncio.open_connection(HOST, self.port)
            for number, (data, done) in list(self.waiting.items()):
                self.ask(number, data, done)
            while True:
                try:
                    async with asyncio.timeout(IDLE / 2):
                        size = int.from_bytes(await reader.readexactly(2), "big")
                except TimeoutError:
                    if not self.waiting:  # close it before the server does, which a query could run into
                        break
                else:
                    self.process.event(self.take, await reader.readexactly(size))
        self.process.event(self.refused, *self.waiting)

    def close(self) -> None:
        if self.writer is not None:
            self.writer.close()


# -- server --------------------------------------------------------------------------------------------


class DnsCaller(Caller):
    """A caller that uses DNS."""

    __slots__ = ("request", "respond")

    def __init__(self, request: dnslib.DNSRecord, respond: Callable[[dnslib.DNSRecord], None]) -> None:
        self.request = request
        self.respond = respond

    def answer(self, task: Task, reply: Any) -> None:
        """Answer with the handler's reply."""
        costs = str(task.depth + 1) if task.operation else ""
        try:
            message = pack_reply(self.request, reply, task.env.process.http_ports, costs)
            message.pack()
        except Exception as error:  # the node returned an invalid record
            task.env.bug(error)
            message = pack_reply(self.request, DnsReply("SERVFAIL"), {})
        self.respond(message)

    def fail(self, error: Failure) -> None:
        """Answer with an error code."""
        code = "FORMERR" if error.code == "bad-arguments" else "SERVFAIL"
        self.respond(pack_reply(self.request, DnsReply(code), {}))


class DnsServer:
    """Answers for one node, over UDP and TCP on the same port."""

    def __init__(self, env: Served, port: int) -> None:
        self.env = env
        self.port = port
        self.streams: set[_Stream] = set()

    async def start(self) -> None:
        """Listen; OSError if the port is in use."""
        loop = asyncio.get_running_loop()
        self._udp, _ = await loop.create_datagram_endpoint(
            lambda: _Datagrams(self), local_addr=(HOST, self.port)
        )
        try:
            self._tcp = await loop.create_server(lambda: _Stream(self), HOST, self.port)
        except OSError:
            self._udp.close()
            raise

    async def close(self, grace: float) -> None:
        """Close all sockets."""
        self._udp.close()
        self._tcp.close()
        for stream in list(self.streams):
            stream.transport.abort()

    def handle(self, data: bytes, respond: Callable[[dnslib.DNSRecord], None]) -> None:
        """Process a message: a query, an unsupported request, or invalid data."""
        env = self.env
        try:
            request = dnslib.DNSRecord.parse(data)
            name = _name(request.q.qname) if request.questions else ""
            if not all(fits(question.qname.label) for question in request.questions):
                raise ValueError("a name that is too long")  # it could not be included in the answer
            operation, depth, _ = account_of(_costs(request))
            subnet = _subnet(request)
        except Exception as error:  # dnslib raises many kinds of exceptions
            env.process.complain(f"{env.address}: no DNS: {type(error).__name__}: {error}")
            if len(data) >= 12 and not data[2] & 0x80:
                respond(_malformed(data))
            return
        if request.header.qr:
            return  # answers are not answered
        code = ""
        if request.header.opcode != dnslib.OPCODE.QUERY:
            code = "NOTIMP"
        elif len(request.questions) != 1:
            code = "FORMERR"
        elif request.q.qclass != dnslib.CLASS.IN or request.q.qtype in _TRANSFERS:
            code = "REFUSED"
        options = [extra for extra in request.ar if extra.rtype == dnslib.QTYPE.OPT]
        if len(options) > 1:
            code = "FORMERR"
        elif options and options[0].ttl >> 16 & 255:
            respond(_bad_version(request))
            return
        if code:
            respond(pack_reply(request, DnsReply(code), {}))
            return
        query = DnsQuery(name, dnslib.QTYPE[request.q.qtype], subnet)

        env.serve(lambda: env.node.dns(query), DnsCaller(request, respond), operation, depth)


def _malformed(data: bytes) -> dnslib.DNSRecord:
    message = dnslib.DNSRecord(dnslib.DNSHeader(id=int.from_bytes(data[:2], "big"), qr=1))
    message.header.rcode = dnslib.RCODE.FORMERR
    return message


def _bad_version(request: dnslib.DNSRecord) -> dnslib.DNSRecord:
    """BADVERS: only version 0 of EDNS is supported (RFC 6891, section 6.1.3)."""
    message = request.reply(ra=0, aa=0)
    message.add_ar(dnslib.EDNS0(udp_len=EDNS_LIMIT, ext_rcode=1))
    return message


def _truncated(message: dnslib.DNSRecord) -> dnslib.DNSRecord:
    """An answer without records, with the flag that requests a repetition over TCP."""
    message.header.tc = 1
    return dnslib.DNSRecord(message.header, message.questions, ar=message.ar)


class _Datagrams(asyncio.DatagramProtocol):
    def __init__(self, server: DnsServer) -> None:
        self.server = server

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport: Any = transport

    def datagram_received(self, data: bytes, sender: Any) -> None:
        def respond(message: dnslib.DNSRecord) -> None:
            if not self.transport.is_closing():
                packed = message.pack()
                if len(packed) > limit:
                    packed = _truncated(message).pack()
                self.transport.sendto(packed, sender)

        try:
            limit = _limit(dnslib.DNSRecord.parse(data))
        except Exception:  # invalid data, which `handle` can answer
            limit = PLAIN_LIMIT
        self.server.handle(data, respond)


class _Stream(asyncio.Protocol):
    """A TCP connection: each message is preceded by its length in two bytes."""

    def __init__(self, server: DnsServer) -> None:
        self.server = server
        self.buffer = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport: Any = transport
        self.server.streams.add(self)
        self.clock = asyncio.get_running_loop().call_later(IDLE, transport.close)
        if len(self.server.streams) > CONNECTIONS:
            transport.close()

    def connection_lost(self, error: Exception | None) -> None:
        self.server.streams.discard(self)
        self.clock.cancel()

    def data_received(self, data: bytes) -> None:
        self.buffer += data
        while len(self.buffer) >= 2:
            size = int.from_bytes(self.buffer[:2], "big")
            if len(self.buffer) < 2 + size:
                return
            message, self.buffer = self.buffer[2 : 2 + size], self.buffer[2 + size :]
            # Only complete queries keep it open.
            self.clock.cancel()
            self.clock = asyncio.get_running_loop().call_later(IDLE, self.transport.close)
            self.server.handle(message, self.respond)

    def respond(self, message: dnslib.DNSRecord) -> None:
        if not self.transport.is_closing():
            packed = message.pack()
            self.transport.write(len(packed).to_bytes(2, "big") + packed)
            if self.transport.get_write_buffer_size() > UNREAD:
                self.transport.abort()
