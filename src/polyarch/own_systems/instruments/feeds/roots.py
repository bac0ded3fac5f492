"""Lets ``files.py`` into the file system of a container, which no other container can mount.

As a program, this module runs for a moment in that container's PID namespace, and passes a descriptor of its
root to ``files.py``.  The descriptor reaches nothing else, and stays valid while the container is stopped.
"""

from __future__ import annotations

import os
import re
import socket

from polyarch.own_systems.instruments.feeds.folders import Folder

_ADDRESS = "\0polyarch-roots"
"""Only the two programs are in its network."""
_MOST_BYTES = 1 << 17
_SYSTEM = (
    "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/etc", "/run", "/nix", "/go/pkg", "/opt/java", "/opt/conda",
    *(f"/usr/{name}" for name in ("bin", "sbin", "lib", "lib64", "include", "libexec")),
    *(f"/usr/local/{name}" for name in ("bin", "sbin", "lib", "include", "share", "etc")),
    *(f"/usr/local/{name}" for name in ("go", "bundle", "cargo", "rustup")),
    *(f"/usr/share/{name}" for name in ("doc", "man", "locale", "zoneinfo", "i18n", "perl", "dotnet")),
    *(f"/var/{name}" for name in ("cache", "log", "run", "lock", "lib/apt", "lib/dpkg", "lib/rpm")),
    *(f"/root/{name}" for name in (".cache", ".npm", ".m2", ".gradle", ".cargo", ".rustup", "go")),
)  # fmt: skip
"""Folders with many files, and without an application's data."""
_SCRATCH = (
    r"(/var)?/tmp/(?![a-z_-]*(uploads?|data|files|storage|media)(/|$))|/home/[^/]+/\.|/root/\.|/\.polyarch"
    r"|.*(/tmp/(pids|cache|sockets)/|\.(pid|sock)$)"
)
"""What runtimes write for themselves.  Only databases count there."""


class Roots:
    """The roots that have been received."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind(_ADDRESS)
        self._socket.setblocking(False)
        self._descriptors: dict[str, int] = {}
        self.folders: dict[str, Folder] = {}
        """By process."""

    def receive(self, process: str, service: str) -> None:
        """Take the root that has just been sent.  After a restart, it replaces the earlier one."""
        text, (descriptor,), _, _ = socket.recv_fds(self._socket, _MOST_BYTES, 1)
        if process in self._descriptors:
            os.dup2(descriptor, self._descriptors[process])
            os.close(descriptor)
            return
        self._descriptors[process] = descriptor
        root, mounts = f"/proc/self/fd/{descriptor}", os.fsdecode(text).split("\0")
        skipped = frozenset((*_SYSTEM, *mounts))
        self.folders[process] = Folder(
            service, f"{root}/.", "/", root=root, skipped=skipped, scratch=_SCRATCH
        )


def _send() -> None:
    with open("/proc/1/mountinfo", "rb") as table:
        mounts = [
            re.sub(rb"\\(\d{3})", lambda code: bytes([int(code[1], 8)]), row.split()[4]) for row in table
        ]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.connect(_ADDRESS)
        socket.send_fds(sender, [b"\0".join(mounts)], [os.open("/proc/1/root", os.O_DIRECTORY)])


if __name__ == "__main__":
    _send()
