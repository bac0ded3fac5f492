"""Functions of the Linux kernel: namespaces, mounts, and network devices.

It imports the standard library only: ``enter.py`` needs it in an interpreter without site-packages."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import socket
import struct

NEW_FILES = 0x00020000
NEW_HOST_NAME = 0x04000000
NEW_MEMORY = 0x08000000
NEW_USERS = 0x10000000
NEW_PIDS = 0x20000000
NEW_NETWORK = 0x40000000
ALL = NEW_FILES | NEW_HOST_NAME | NEW_MEMORY | NEW_USERS | NEW_PIDS | NEW_NETWORK

READ_ONLY, REMOUNT, BIND, RECURSIVE, PRIVATE = 1, 32, 4096, 16384, 1 << 18
_DETACH = 2

_libc = ctypes.CDLL(None, use_errno=True)


def _call(result: int, what: str) -> None:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")


def system_call(number: int, *arguments: int | bytes) -> int:
    """syscall(2), for the calls that have one number on all processors."""
    words = (ctypes.c_long(word) if isinstance(word, int) else word for word in arguments)
    result: int = _libc.syscall(ctypes.c_long(number), *words)
    _call(result, f"system call {number}")
    return result


def unshare(flags: int) -> None:
    """Move this thread into new namespaces."""
    _call(_libc.unshare(flags), "unshare")


def setns(descriptor: int, kind: int) -> None:
    """Move this thread into an existing namespace."""
    _call(_libc.setns(descriptor, kind), "setns")


def mount(source: str, target: str, kind: str = "", flags: int = 0, options: str = "") -> None:
    """mount(2)"""
    words = (word.encode() or None for word in (source, target, kind))
    _call(_libc.mount(*words, ctypes.c_ulong(flags), options.encode() or None), f"mount {target}")


def swap_root(new: str) -> None:
    """Make a mounted folder the root of this mount namespace; the previous root becomes inaccessible."""
    os.chdir(new)
    _call(_libc.syscall(_PIVOT_ROOT[os.uname().machine], b".", b"."), f"pivot_root {new}")
    _call(_libc.umount2(b".", _DETACH), "umount")
    os.chdir("/")


_PIVOT_ROOT = {"x86_64": 155, "aarch64": 41, "riscv64": 41, "ppc64le": 203, "s390x": 217}


NO_MOUNTS, NO_LINKS, IN_ROOT = 1, 4, 16
"""How openat2(2) resolves a name."""


def open_below(folder: str, name: str, how: int) -> int:
    """An ``O_PATH`` descriptor.  ``FileNotFoundError`` also if ``how`` forbids the way to the file."""
    start = os.open(folder, os.O_PATH)
    options = struct.pack("=QQQ", os.O_PATH | os.O_CLOEXEC, 0, how)
    result: int = _libc.syscall(437, start, os.fsencode(name), options, ctypes.c_size_t(len(options)))
    os.close(start)
    if result < 0 and ctypes.get_errno() in (errno.EXDEV, errno.ELOOP, errno.ENOTDIR):
        ctypes.set_errno(errno.ENOENT)
    _call(result, "openat2")
    return result


def set_host_name(name: str) -> None:
    """Set the host name of this UTS namespace."""
    _call(_libc.sethostname(name.encode(), len(name.encode())), "sethostname")


# -- network devices (rtnetlink) -----------------------------------------------------------------------------

_NEW_LINK, _NEW_ADDRESS, _NEW_ROUTE = 16, 20, 24
_REQUEST, _ACKNOWLEDGE, _CREATE, _EXCLUSIVE = 1, 4, 0x400, 0x200
_UP = 1


def attribute(kind: int, value: bytes) -> bytes:
    """An attribute of a netlink message."""
    padding = -len(value) % 4
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(padding)


class Netlink:
    """Creates devices, addresses and routes in the network namespace in which it was created."""

    def __init__(self, given: socket.socket | None = None) -> None:
        """``given``: a netlink socket of another namespace, in which only ``lo`` can be named."""
        self._socket = given or socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0)

    def close(self) -> None:
        self._socket.close()

    def _ask(self, kind: int, body: bytes) -> None:
        flags = _REQUEST | _ACKNOWLEDGE | _CREATE | _EXCLUSIVE
        self._socket.send(struct.pack("=IHHII", 16 + len(body), kind, flags, 0, 0) + body)
        answer = self._socket.recv(65536)
        error = -struct.unpack_from("=i", answer, 16)[0]
        if error:
            raise OSError(error, f"network device: {os.strerror(error)}")

    def pair(self, name: str, peer: str, network: int) -> None:
        """A veth pair from here (``name``) to another network namespace (``peer``)."""
        link = struct.pack("=BxHiII", socket.AF_UNSPEC, 0, 0, _UP, _UP)
        down = struct.pack(
            "=BxHiII", socket.AF_UNSPEC, 0, 0, 0, 0
        )  # it cannot be activated before this end exists
        there = down + attribute(3, peer.encode() + b"\0") + attribute(28, struct.pack("=I", network))
        details = attribute(1, b"veth\0") + attribute(2, attribute(1, there))
        self._ask(_NEW_LINK, link + attribute(3, name.encode() + b"\0") + attribute(18, details))

    def address(self, device: str, address: str) -> None:
        """Assign an address to a device, without a subnet."""
        packed = socket.inet_aton(address)
        head = struct.pack("=BBBBI", socket.AF_INET, 32, 0, 0, socket.if_nametoindex(device))
        self._ask(_NEW_ADDRESS, head + attribute(2, packed) + attribute(1, packed))

    def route(self, network: str, bits: int, device: str, *, local: bool = False) -> None:
        """Add a route to a network through a device; ``local``: all its addresses belong to this machine."""
        table, scope, kind = (255, 254, 2) if local else (254, 253, 1)
        head = struct.pack("=BBBBBBBBI", socket.AF_INET, bits, 0, 0, table, 4, scope, kind, 0)
        index = struct.pack("=I", socket.if_nametoindex(device))
        self._ask(_NEW_ROUTE, head + attribute(1, socket.inet_aton(network)) + attribute(4, index))

    def route_via(self, address: str, gateway: str, device: str, *, before_local: bool = False) -> None:
        """Add a route to one address through a neighbour.  ``before_local``: it outranks a local network."""
        table, unicast, on_link = 255 if before_local else 254, 1, 4
        head = struct.pack("=BBBBBBBBI", socket.AF_INET, 32, 0, 0, table, 4, 0, unicast, on_link)
        way = attribute(1, socket.inet_aton(address)) + attribute(5, socket.inet_aton(gateway))
        self._ask(_NEW_ROUTE, head + way + attribute(4, struct.pack("=I", socket.if_nametoindex(device))))


def switch_on(device: str) -> None:
    """Activate a device of this thread's network namespace."""
    with socket.socket() as any_socket:
        request = struct.pack("16sH14s", device.encode(), _UP, b"")
        fcntl.ioctl(any_socket, 0x8914, request)  # SIOCSIFFLAGS


# -- users and processes -------------------------------------------------------------------------------------


def map_user(user: int, group: int, seen_as: int) -> None:
    """Map the current user in the user namespace that this process has just created."""
    for name, text in (
        ("setgroups", "deny"),
        ("uid_map", f"{seen_as} {user} 1"),
        ("gid_map", f"{seen_as} {group} 1"),
    ):
        with open(f"/proc/self/{name}", "w") as file:
            file.write(text)


def map_users(pid: int) -> None:
    """Map the users of the user namespace that a child has created: root keeps all users; another user gets
    only a mapping of itself to root."""
    us = {"uid_map": os.getuid(), "gid_map": os.getgid()}
    if us["uid_map"] == 0:
        with contextlib.suppress(OSError):  # root may lack this capability
            for name in us:
                with open(f"/proc/self/{name}") as ours, open(f"/proc/{pid}/{name}", "w") as theirs:
                    ranges = [line.split() for line in ours]
                    theirs.write("".join(f"{inside} {inside} {count}\n" for inside, _, count in ranges))
            return
    with open(f"/proc/{pid}/setgroups", "w") as file:
        file.write("deny")
    for name, number in us.items():
        with open(f"/proc/{pid}/{name}", "w") as file:
            file.write(f"0 {number} 1")


DIE_WITH_PARENT, ADOPT = 1, 36
"""Options of prctl(2): a signal when the parent ends; whether orphaned descendants become children."""
NO_NEW_PRIVILEGES = 38


def control_process(option: int, value: int) -> None:
    """prctl(2)"""
    _call(_libc.prctl(option, value, 0, 0, 0), "prctl")


def seccomp(operation: int, flags: int, program: bytes) -> int:
    """seccomp(2)"""
    result: int = _libc.syscall(_SECCOMP[os.uname().machine], operation, flags, program)
    _call(result, "seccomp")
    return result


_SECCOMP = {"x86_64": 317, "aarch64": 277, "riscv64": 277}
