"""Judges the suspended system calls of a laboratory's processes, and counts those that it denies."""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import threading
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.sandbox.fenced import files, memory, network, signals
from polyarch.own_systems.sandbox.fenced.network import Address
from polyarch.runtimes.supervise.seccomp import Call

KINDS = ("network", "files", "processes")
"""The parts of the fence, named by the words of ``--allow`` that remove them."""
_DNS = 53
_MACHINE_SERVICES = (
    "/run/nscd", "/run/systemd/resolve", "/run/systemd/userdb", "/run/systemd/journal", "/var/lib/sss",
    "/dev/log",
)  # fmt: skip
"""The sockets at which the C library looks up names, and logs."""
_MOST_PLACES = 100
"""The number of denied places that are told apart.  A program may try a new file name each time."""


class Fence:
    """The fence around all processes of one laboratory.  Each process calls ``judge`` from its own thread."""

    def __init__(
        self, kinds: Collection[str], folders: Sequence[str], own_sockets: Callable[[], set[int]]
    ) -> None:
        """``folders``: where the processes may write, beginning with the laboratory's own.  ``own_sockets``
        lists the inodes of their sockets."""
        self.kinds = kinds
        self.folders = [os.path.realpath(folder) for folder in folders]
        self.exits: dict[tuple[str, Address], int] = {}
        """By process and host under ``outside``: the loopback port of the wire that leads there."""
        self._claims = memory.Claims(Path(folders[0]))
        self._servers = network.Servers(own_sockets)
        self._addresses: dict[str, set[str]] = {}
        """By host under ``outside``: the addresses that its name has had."""
        self._denied: Counter[tuple[str, str, str]] = Counter()
        """By process, kind and place."""
        self._lock = threading.Lock()

    def orders(self, *, is_a_product: bool) -> dict[str, object]:
        """The arguments with which ``enter.run`` puts a process behind the fence.  A product such as a
        database makes too many calls for all to be suspended, and its log names a file that it is denied."""
        calls: dict[str, tuple[int, int] | None] = {}
        writable = None
        if "network" in self.kinds:
            calls |= {"connect": None} if is_a_product else network.CALLS
        if "files" in self.kinds:
            writable = [*self.folders, *files.SHARED]
            if not is_a_product:
                calls |= files.CALLS | memory.CALLS
                writable.append(memory.FOLDER)
        if "processes" in self.kinds and not is_a_product:
            calls |= signals.CALLS
        return {"judged": calls, "writable": writable}

    def judge(self, process: str, call: Call) -> None:
        """Make a call fail if it would reach real data."""
        if call.name == "io_uring_setup":  # its operations are no system calls
            call.error = errno.EPERM
        elif call.name == "bind" and "network" in self.kinds and network.is_tcp(call):
            network.keep_on_loopback(call)
        elif call.name in network.CALLS:
            call.error = errno.EACCES  # in case its address cannot be read
            self._judge_address(process, call)
        elif call.name in files.CALLS and "files" in self.kinds:
            self._judge_data(process, call, files.real_file(call, lambda path: self._is_own(call, path)))
        elif call.name in memory.CALLS:
            self._judge_data(process, call, self._claims.foreign_key(call))
        elif call.name in signals.CALLS:
            call.error = errno.ESRCH  # as in a container, so that a program takes a pid file to be stale
            if not signals.leaves_the_run(call):
                call.error = 0

    def denied(self) -> list[OutsideHost]:
        """The places that each process was kept from."""
        with self._lock:
            return [
                OutsideHost(name=place, process=process, stopped=count, consent=f"--allow {kind}")
                for (process, kind, place), count in self._denied.items()
            ]

    def _is_own(self, call: Call, path: str) -> bool:
        return files.is_below(path, self.folders) or self._claims.admits(call, path)

    def _judge_data(self, process: str, call: Call, real_place: str) -> None:
        call.error = errno.EACCES if real_place else 0
        if real_place:
            self._count(process, "files", real_place)

    def _judge_address(self, process: str, call: Call) -> None:
        place = network.destination(call)
        is_a_probe = False
        if place is None:
            call.error = 0
        elif isinstance(place, str):
            call.error = self._error_at_socket(place)
        elif not network.is_tcp(call):
            call.error = 0 if place.port == _DNS else self._error_at(place, tcp=False)
            # The C library connects sockets of UDP to learn its routes, and sends nothing on them.
            is_a_probe = call.name == "connect" and not network.is_this_machine(place.host)
        elif call.name == "connect" and (port := self._exit_to(process, place)):
            with contextlib.suppress(OSError):
                network.redirect(call, port)
        else:
            call.error = self._error_at(place, tcp=True)
        if call.error == errno.EACCES and not is_a_probe:
            self._count(process, "network", str(place))

    def _error_at(self, address: Address, *, tcp: bool) -> int:
        if not network.is_this_machine(address.host):
            return errno.EACCES
        if not address.port:
            return 0
        with self._lock:
            return self._servers.error_at(address.port, tcp=tcp)

    def _error_at_socket(self, path: str) -> int:
        if path.startswith("@"):
            with self._lock:
                return self._servers.error_at_abstract(path)
        if files.is_below(path, [*self.folders, *_MACHINE_SERVICES]):
            return 0
        return errno.EACCES if os.path.exists(path) else errno.ENOENT

    def _exit_to(self, process: str, address: Address) -> int:
        """The port of the wire for an address, if that belongs to a host under ``outside``; otherwise 0."""
        for (source, (host, port)), wire in self.exits.items():
            if source != process or port != address.port:
                continue
            known = self._addresses.setdefault(host, set())
            if address.host not in known:
                with contextlib.suppress(OSError):
                    found = socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM)
                    known.update(str(entry[4][0]) for entry in found)
            if address.host in known:
                return wire
        return 0

    def _count(self, process: str, kind: str, place: str) -> None:
        with self._lock:
            if (process, kind, place) not in self._denied and len(self._denied) >= _MOST_PLACES:
                place = "further places"
            self._denied[process, kind, place] += 1
