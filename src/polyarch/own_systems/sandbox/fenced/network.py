"""Finds out where a suspended system call would send something, and whose server is there."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import ipaddress
import os
import socket
import struct
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from polyarch.own_systems.sandbox.fenced.files import as_seen_by
from polyarch.own_systems.sandbox.networks import Sockets
from polyarch.runtimes.supervise import kernel
from polyarch.runtimes.supervise.seccomp import Call

_ANY_BIT = 0xFFFFFFFF
CALLS = {"connect": None, "sendto": (5, _ANY_BIT), "sendmsg": None, "sendmmsg": None}
"""The calls to suspend, as ``seccomp.intercept`` takes them."""
_LONGEST_ADDRESS = 128
_PIDFD_OPEN, _PIDFD_GETFD = 434, 438


class Address(NamedTuple):
    """A host and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def destination(call: Call) -> Address | str | None:
    """The address that a call names.  A Unix socket is a real path, or ``@`` and an abstract name.  None if
    the call uses a connection that exists, or talks to the kernel."""
    if call.name == "connect":
        pointer, size = call.arguments[1:3]
    elif call.name == "sendto":
        pointer, size = call.arguments[4:6]
    else:
        pointer, size = struct.unpack("=QI", call.read(call.arguments[1], 12))
    if not pointer or not size:
        return None
    packed = call.read(pointer, min(size & _ANY_BIT, _LONGEST_ADDRESS))
    (family,) = struct.unpack_from("=H", packed)
    if family == socket.AF_UNIX and packed[2:3] == b"\0":
        return os.fsdecode(packed[2:].replace(b"\0", b"@"))
    if family == socket.AF_UNIX:
        return os.path.realpath(as_seen_by(call, os.fsdecode(packed[2:].partition(b"\0")[0])))
    port = int.from_bytes(packed[2:4])
    if family == socket.AF_INET:
        return Address(str(ipaddress.IPv4Address(packed[4:8])), port)
    if family == socket.AF_INET6:
        host = ipaddress.IPv6Address(packed[8:24])
        return Address(str(host.ipv4_mapped or host), port)
    return None


def is_tcp(call: Call) -> bool:
    """Whether the socket of a call is one of TCP."""
    name = os.getxattr(f"/proc/{call.thread}/fd/{call.arguments[0] & _ANY_BIT}", "system.sockprotoname")
    return b"TCP" in name


def is_this_machine(host: str) -> bool:
    """Whether an address belongs to this machine.  Nothing is sent to find that out."""
    address = ipaddress.ip_address(host)
    if address.is_loopback or address.is_unspecified:
        return True
    with contextlib.suppress(OSError), socket.socket(_family(host)) as probe:
        probe.bind((host, 0))
        return not address.is_multicast
    return False


def _family(host: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def redirect(call: Call, port: int) -> None:
    """Perform a ``connect`` for its caller, but to a port of the loopback address."""
    with _socket_of(call) as theirs:
        host = "127.0.0.1" if theirs.family == socket.AF_INET else "::ffff:127.0.0.1"
        call.error = theirs.connect_ex((host, port))
    call.is_performed = True


def keep_on_loopback(call: Call) -> None:
    """Hide the socket of a ``bind`` from other machines.  A database in a run often has no password."""
    with _socket_of(call) as theirs:
        theirs.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")


def _socket_of(call: Call) -> socket.socket:
    """A duplicate of the caller's socket."""
    status = Path(f"/proc/{call.thread}/status").read_bytes()
    process = kernel.system_call(_PIDFD_OPEN, int(status.partition(b"\nTgid:")[2].split()[0]), 0)
    try:
        descriptor = kernel.system_call(_PIDFD_GETFD, process, ctypes.c_int(call.arguments[0]).value, 0)
    finally:
        os.close(process)
    return socket.socket(fileno=descriptor)


class Servers:
    """Tells the servers of a run from the others on this machine."""

    def __init__(self, own_sockets: Callable[[], set[int]]) -> None:
        """``own_sockets`` lists the inodes of the run's sockets, which takes milliseconds."""
        self._own_sockets = own_sockets
        self._known: set[int] = set()
        self._sockets = Sockets()

    def error_at(self, port: int, *, tcp: bool) -> int:
        """The errno for a call to a port of this machine: 0 if its server is the run's, ``EACCES`` if it is
        another's.  A port without a server is refused, since a firewall may forward it to a container."""
        servers = self._sockets.listeners() if tcp else self._sockets.receivers()
        return self._error({server.inode for server in servers if server.port == port})

    def error_at_abstract(self, name: str) -> int:
        """The same for an abstract Unix socket."""
        rows = (line.split(None, 7) for line in os.fsdecode(Path("/proc/net/unix").read_bytes()).split("\n"))
        return self._error({int(row[6]) for row in rows if row[7:] == [name]} - {0})

    def _error(self, inodes: set[int]) -> int:
        if not inodes:
            return errno.ECONNREFUSED
        if not inodes <= self._known:
            self._known = self._own_sockets()
        return 0 if inodes <= self._known else errno.EACCES
