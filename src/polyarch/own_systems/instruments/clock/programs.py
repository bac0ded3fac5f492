"""Finds the programs whose clocks do not move, although their service has got the library.

On an engine, it runs as a script in a container that sees only the processes of one service."""

from __future__ import annotations

import contextlib
import json
import os
import re
import struct
import sys
from collections.abc import Iterable
from pathlib import Path

_WRAPPERS = {
    "sh",
    "ash",
    "dash",
    "bash",
    "su",
    "tini",
    "tini-static",
    "dumb-init",
    "docker-init",
    "catatonit",
}
"""They only wait for other programs."""
_BUILD_TOOLS = {"go", "esbuild"}
"""They are written in Go, and stay beside the program that they have built."""
_C_LIBRARY = re.compile(rb"/(libc[.-]|ld-musl)|polyarch-clock/")
_EVENT_WAITS = ("22", "73", "441") if os.uname().machine == "aarch64" else ("7", "232", "271", "281", "441")
"""The numbers of the system calls of ``poll`` and ``epoll``."""


def unmoved(pids: Iterable[int]) -> list[str]:
    """A clause about each of these processes that keeps the real time."""
    found = []
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has ended
            name = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
            if name not in _WRAPPERS | _BUILD_TOOLS and (why := _why_unmoved(pid)):
                found.append(f"{name} {why}")
    return [*dict.fromkeys(found)]


def _why_unmoved(pid: int) -> str:
    try:
        if b".gopclntab" in _section_names(f"/proc/{pid}/exe"):
            return "is written in Go"
        mapped = Path(f"/proc/{pid}/maps").read_bytes().splitlines()
    except PermissionError:
        return "cannot be inspected"
    has_a_dial = any(b" rw-s " in line and b"polyarch-clock/" in line for line in mapped)
    if mapped and not has_a_dial:
        return "is linked statically, or has dropped LD_PRELOAD"
    return "waits without the C library, so the clock does not see it" if _waits_unseen(pid, mapped) else ""


def _waits_unseen(pid: int, mapped: list[bytes]) -> bool:
    """Whether an event loop is blocked in a system call that its own code has made, as that of Bun is."""
    libraries = [_addresses_in(line) for line in mapped if _C_LIBRARY.search(line)]
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # it has ended
            words = (thread / "syscall").read_text().split()
            if words[0] in _EVENT_WAITS and not any(int(words[-1], 16) in code for code in libraries):
                return True
    return False


def _addresses_in(mapping: bytes) -> range:
    begin, end = mapping.split()[0].split(b"-")
    return range(int(begin, 16), int(end, 16))


def _section_names(program: str) -> bytes:
    """Those of a 64-bit ELF file."""
    with open(program, "rb") as file, contextlib.suppress(struct.error, OverflowError, ValueError):
        table, entry_size, index = struct.unpack("<40xQ10xH2xH", file.read(64))
        file.seek(table + entry_size * index)
        start, size = struct.unpack("<24xQQ", file.read(40))
        file.seek(start)
        return file.read(min(size, 1 << 16))
    return b""


if __name__ == "__main__":
    others = (int(name) for name in os.listdir("/proc") if name.isdigit() and int(name) != os.getpid())
    json.dump(unmoved(others), sys.stdout)
