"""Networks of services: each service has its own, in which the others are at their expected addresses.

There is no bridge and no iptables.  A veth pair connects each service to the laboratory, which owns all
addresses at the other end.  One process creates sockets in any of these networks (5 µs each)."""

from __future__ import annotations

import contextlib
import ctypes
import os
import socket
import struct
import sys
from collections.abc import Container, Iterator, Sequence
from typing import NamedTuple

from polyarch.own_systems.sandbox.dns import SERVER
from polyarch.runtimes.supervise import kernel

Ports = dict[int, tuple[int, str, int]]
"""The ports on which a service listens: family, address and port for connections."""

_CONNECTED, _UNCONNECTED, _LISTENS = 1, 7, 10
"""Socket states, as numbered by the kernel."""
_CHOSEN_BY_THE_KERNEL = 32768
"""The first ephemeral port: ports from here on belong to sockets that only send."""
_LOOPBACK = (int(socket.AF_INET), "127.0.0.1")


class Socket(NamedTuple):
    """A TCP socket from the kernel's list."""

    family: int
    address: str
    port: int
    inode: int


class Sockets:
    """The TCP sockets of the network in which this object, or the ``netlink`` socket, was created."""

    def __init__(self, netlink: socket.socket | None = None) -> None:
        self._tables = [
            (family, open(f"/proc/thread-self/net/{name}"))  # noqa: SIM115
            for name, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6))
            if os.path.exists(f"/proc/thread-self/net/{name}")
        ]
        self._netlink = netlink
        if netlink is not None:
            return
        try:
            self._netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _DIAGNOSIS)
            self._asked(_LISTENS)
        except OSError:
            self._netlink = None

    def connected(self) -> list[Socket]:
        """The connected sockets."""
        return self._all(_CONNECTED)

    def listeners(self) -> list[Socket]:
        """The listening sockets."""
        return self._all(_LISTENS)

    def listening(self, own: Container[int] | None = None) -> Ports:
        """The ports with a listener; ``own``: only of the sockets with these inodes."""
        found: Ports = {}
        for each in self._all(_LISTENS):
            if own is None or each.inode in own:
                # A socket that listens on all IPv6 addresses accepts IPv4 too, unless IPV6_V6ONLY is set.
                everywhere = each.address in ("0.0.0.0", "::")
                family, address = _LOOPBACK if everywhere else (each.family, each.address)
                found.setdefault(each.port, (family, address, each.port))
        return found

    def receivers(self) -> list[Socket]:
        """The sockets that are open for UDP; empty if the kernel does not report them."""
        with contextlib.suppress(OSError):
            return [] if self._netlink is None else self._asked(_UNCONNECTED, socket.IPPROTO_UDP)
        return []

    def datagrams(self, own: Container[int] | None = None) -> tuple[int, ...]:
        """The ports that are open for UDP; empty if the kernel does not report them."""
        found = self.receivers()
        theirs = [each for each in found if each.address != SERVER and (own is None or each.inode in own)]
        return tuple(sorted({each.port for each in theirs if each.port < _CHOSEN_BY_THE_KERNEL}))

    def _all(self, state: int) -> list[Socket]:
        return self._read(state) if self._netlink is None else self._asked(state)

    def _read(self, state: int) -> list[Socket]:
        """Reads the tables in /proc, which takes milliseconds, because the kernel scans its whole hash
        table."""
        found = []
        for family, table in self._tables:
            table.seek(0)
            for row in [line.split(None, 10) for line in table][1:]:
                address, _, port = row[1].rpartition(":")
                packed = b"".join(bytes.fromhex(address[i : i + 8])[::-1] for i in range(0, len(address), 8))
                if int(row[3], 16) == state:
                    address = socket.inet_ntop(family, packed)
                    found.append(Socket(int(family), address, int(port, 16), int(row[9])))
        return found

    def _asked(self, state: int, protocol: int = socket.IPPROTO_TCP) -> list[Socket]:
        """Queries the kernel as ``ss`` does; OSError if it does not support that (sock_diag(7))."""
        assert self._netlink is not None
        found = []
        for family, _ in self._tables:
            question = struct.pack("=BBBxI48x", family, protocol, 0, 1 << state)
            self._netlink.send(struct.pack("=IHHII", 16 + len(question), 20, 0x301, 0, 0) + question)
            answer = self._netlink.recv(1 << 16)
            while (kind := int.from_bytes(answer[4:6], sys.byteorder)) != _DONE:
                if kind == _ERROR:
                    raise OSError(-struct.unpack_from("=i", answer, 16)[0], "sockets")
                port, packed = struct.unpack_from("!H2x16s", answer, 20)
                address = socket.inet_ntop(family, packed[: 4 if family == socket.AF_INET else 16])
                found.append(Socket(int(family), address, port, *struct.unpack_from("=I", answer, 84)))
                answer = answer[int.from_bytes(answer[:4], sys.byteorder) + 3 & ~3 :]
                answer = answer or self._netlink.recv(1 << 16)
        return found


_DIAGNOSIS, _DONE, _ERROR = 4, 3, 2
"""Constants of netlink(7): a protocol, and message types."""


def prepare() -> None:
    """Set up a new network namespace, which this thread has just entered."""
    kernel.switch_on("lo")
    # A closed connection keeps its port for a minute.  Once half of all ports are kept like that, each
    # connect searches through them, and a measurement would depend on the load that came before it.
    with contextlib.suppress(OSError), open("/proc/sys/net/ipv4/tcp_max_tw_buckets", "w") as most:
        most.write("4096")


def listen(sock: socket.socket, address: str, port: int) -> socket.socket | None:
    """Make a socket listen, or close it if the port is taken."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        sock.bind((address, port))
        sock.listen(1024)
    except OSError:
        sock.close()
        return None
    return sock


def ignore(listener: socket.socket, addresses: Sequence[str] | None) -> None:
    """Do not answer connection requests from these addresses (None: all), so that clients retry as if their
    packets were lost.  A kernel filter drops the packets; accepted connections are not affected."""
    where = [int.from_bytes(socket.inet_aton(address)) for address in addresses or ()]
    steps = [(0x20, 0, 0, _SOURCE), *((0x15, len(where) - i, 0, a) for i, a in enumerate(where))]
    steps += [(0x06, 0, 0, 0 if addresses is None else _WHOLE), (0x06, 0, 0, 0)]
    program = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *step) for step in steps))
    pointer = struct.pack("@HP", len(steps), ctypes.addressof(program))
    listener.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, pointer)


_ATTACH_FILTER = 26
_SOURCE, _WHOLE = 0xFFF0000C, 0xFFFFFFFF
"""Operands of the filter program: the source address in the IP header, and the length of the whole packet."""


class Network:
    """The network of a service: its own loopback interface, and a veth pair to the laboratory."""

    def __init__(
        self, name: str, address: str, others: Sequence[tuple[str, int]], own: int, fixed: Sequence[str] = ()
    ) -> None:
        """``address``: that of the service.  ``others``: the networks that contain the other services.
        ``own``: a file descriptor of the laboratory's network namespace.  ``fixed``: further addresses that
        the service may bind."""
        self._own = own
        self.address, self.device = address, name
        outside = kernel.Netlink()
        kernel.unshare(kernel.NEW_NETWORK)
        self.descriptor = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        try:
            prepare()
            with open("/proc/sys/net/ipv4/ip_unprivileged_port_start", "w") as first:
                first.write("0")  # services without root rights may listen on port 80 too
            outside.pair(name, "eth0", self.descriptor)
            kernel.switch_on("eth0")
            inside = kernel.Netlink()
            inside.address("eth0", address)
            for network in others:
                inside.route(*network, "eth0")
            for one in fixed:
                inside.address("lo", one)
            inside.close()
            self._sockets = Sockets()
        finally:
            kernel.setns(own, kernel.NEW_NETWORK)
        outside.route(address, 32, name)
        outside.close()

    def socket(self, family: int = socket.AF_INET, kind: int = socket.SOCK_STREAM) -> socket.socket:
        """A socket in this network."""
        kernel.setns(self.descriptor, kernel.NEW_NETWORK)
        try:
            return socket.socket(family, kind | socket.SOCK_NONBLOCK)
        finally:
            kernel.setns(self._own, kernel.NEW_NETWORK)

    @contextlib.contextmanager
    def netlink(self) -> Iterator[kernel.Netlink]:
        """Enter this network, to change its addresses and routes."""
        kernel.setns(self.descriptor, kernel.NEW_NETWORK)
        try:
            with contextlib.closing(kernel.Netlink()) as inside:
                yield inside
        finally:
            kernel.setns(self._own, kernel.NEW_NETWORK)

    def is_open_to_all(self, ports: Ports) -> bool:
        """Whether each of these ports is open on all addresses."""
        return {*ports} <= {one.port for one in self._sockets.listeners() if one.address in ("0.0.0.0", "::")}

    def is_connected(self) -> bool:
        """Whether there is any connection, including those to itself."""
        return bool(self._sockets.connected())

    def datagrams(self) -> tuple[int, ...]:
        """The ports that are open for UDP now."""
        return self._sockets.datagrams()

    def listening(self) -> Ports:
        """The ports with a listener now."""
        return self._sockets.listening()
