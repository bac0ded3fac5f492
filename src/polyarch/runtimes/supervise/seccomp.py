"""Has the kernel suspend some system calls until Polyarch has seen them (user notification, Linux 5.5).

This module imports the standard library only, like ``enter.py``."""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import struct
from collections.abc import Collection, Mapping

from polyarch.runtimes.supervise import kernel

_GENERIC = {
    "bind": 200, "fsync": 82, "fdatasync": 83, "sync": 81, "syncfs": 267, "msync": 227, "openat": 56,
    "openat2": 437, "pwritev2": 287, "io_submit": 2, "io_uring_setup": 425, "renameat": 38, "renameat2": 276,
    "linkat": 37, "connect": 203, "sendto": 206, "sendmsg": 211, "sendmmsg": 269, "truncate": 45,
    "mkdirat": 34, "unlinkat": 35, "symlinkat": 36, "fchmod": 52, "fchmodat": 53, "fchmodat2": 452,
    "fchown": 55, "fchownat": 54, "mknodat": 33, "utimensat": 88, "setxattr": 5, "lsetxattr": 6,
    "fsetxattr": 7, "setxattrat": 463, "removexattr": 14, "lremovexattr": 15, "fremovexattr": 16,
    "removexattrat": 466, "shmget": 194, "semget": 190, "msgget": 186, "kill": 129, "rt_sigqueueinfo": 138,
    "pidfd_send_signal": 424,
}  # fmt: skip
_X86 = {
    "bind": 49, "fsync": 74, "fdatasync": 75, "sync": 162, "syncfs": 306, "msync": 26, "openat": 257,
    "openat2": 437, "pwritev2": 328, "io_submit": 209, "io_uring_setup": 425, "renameat": 264,
    "renameat2": 316, "linkat": 265, "open": 2, "rename": 82, "link": 86, "connect": 42, "sendto": 44,
    "sendmsg": 46, "sendmmsg": 307, "truncate": 76, "creat": 85, "mkdir": 83, "mkdirat": 258, "rmdir": 84,
    "unlink": 87, "unlinkat": 263, "symlink": 88, "symlinkat": 266, "chmod": 90, "fchmod": 91,
    "fchmodat": 268, "fchmodat2": 452, "chown": 92, "fchown": 93, "lchown": 94, "fchownat": 260,
    "mknod": 133, "mknodat": 259, "utime": 132, "utimes": 235, "futimesat": 261, "utimensat": 280,
    "setxattr": 188, "lsetxattr": 189, "fsetxattr": 190, "setxattrat": 463, "removexattr": 197,
    "lremovexattr": 198, "fremovexattr": 199, "removexattrat": 466, "shmget": 29, "semget": 64, "msgget": 68,
    "kill": 62, "rt_sigqueueinfo": 129, "pidfd_send_signal": 424,
}  # fmt: skip
_ARCHITECTURE, _NUMBERS = {
    "x86_64": (0xC000003E, _X86), "aarch64": (0xC00000B7, _GENERIC), "riscv64": (0xC00000F3, _GENERIC),
}.get(os.uname().machine, (0, {}))  # fmt: skip
_NAMES = {number: name for name, number in _NUMBERS.items()}
_LOAD, _JUMP_IF_EQUAL, _JUMP_IF_SET, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _NOTIFY, _SUCCEED = 0x7FFF0000, 0x7FC00000, 0x00050000
_SPECULATE, _NEW_LISTENER, _UNINTERRUPTED = 4, 8, 32
_RECEIVE, _SEND = 0xC0502100, 0xC0182101

Calls = Mapping[str, tuple[int, int] | None]
UNSUSPENDED = 0x884
"""Flags that no program combines: ``MSG_DONTROUTE``, ``MSG_EOR`` and ``MSG_CONFIRM``.  A ``sendmsg`` with
exactly these is never suspended, so that a process can hand over its listener."""
O_DSYNC, RWF_SYNCS, _MS_SYNC = 0o10000, 2 | 4, 4
NAMING = ("rename", "renameat", "renameat2", "link", "linkat")
SYNCS: dict[str, tuple[int, int] | None] = {
    **dict.fromkeys(("fsync", "fdatasync", "sync", "syncfs", "openat2", "io_submit", "io_uring_setup")),
    **dict.fromkeys(NAMING),
    "msync": (2, _MS_SYNC), "open": (1, O_DSYNC), "openat": (2, O_DSYNC), "pwritev2": (5, RWF_SYNCS),
}  # fmt: skip
"""The calls that tell which writes are durable."""


def intercept(calls: Calls, skipped: Collection[str] = ()) -> int:
    """The descriptor at which these calls of this process and its descendants arrive.  A pair restricts a
    call: the argument at that index must have one of those bits.  The ``skipped`` calls succeed without any
    effect.  ``OSError`` if that is not supported."""
    if not _NUMBERS:
        raise OSError("unknown processor")
    allow, notify = (_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _NOTIFY)
    steps = [(_LOAD, 0, 0, 4), (_JUMP_IF_EQUAL, 1, 0, _ARCHITECTURE), allow, (_LOAD, 0, 0, 0)]
    for name, only in calls.items():
        then = [(_RETURN, 0, 0, _SUCCEED) if name in skipped else notify]
        if name == "sendmsg":
            then = [(_LOAD, 0, 0, 16 + 8 * 2), (_JUMP_IF_EQUAL, 0, 1, UNSUSPENDED), allow, notify]
        elif only is not None:
            then = [(_LOAD, 0, 0, 16 + 8 * only[0]), (_JUMP_IF_SET, 0, 1, only[1]), notify, allow]
        steps += [(_JUMP_IF_EQUAL, 0, len(then), _NUMBERS[name]), *then] if name in _NUMBERS else []
    steps.append(allow)
    program = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *step) for step in steps))
    pointer = struct.pack("@HP", len(steps), ctypes.addressof(program))
    if os.geteuid():
        kernel.control_process(kernel.NO_NEW_PRIVILEGES, 1)
    with contextlib.suppress(OSError):  # before Linux 5.19
        return kernel.seccomp(1, _SPECULATE | _NEW_LISTENER | _UNINTERRUPTED, pointer)
    return kernel.seccomp(1, _SPECULATE | _NEW_LISTENER, pointer)


class Call:
    """A suspended system call."""

    def __init__(self, descriptor: int) -> None:
        """Receive the next one.  ``OSError`` if it was interrupted."""
        self._descriptor, told = descriptor, bytearray(80)
        fcntl.ioctl(descriptor, _RECEIVE, told)
        self._id, self.thread, _, number = struct.unpack_from("=QIIi", told)
        self.name = _NAMES[number]
        self.arguments: tuple[int, ...] = struct.unpack_from("=6Q", told, 32)
        self.error = 0
        """The errno with which it is to fail; 0 lets the kernel perform it."""
        self.is_performed = False
        """Whether it has been performed for the caller, and the kernel must not do so too."""

    def read(self, address: int, size: int) -> bytes:
        """Bytes of the caller's memory; fewer at the end of a mapping."""
        with open(f"/proc/{self.thread}/mem", "rb", 0) as memory:
            return os.pread(memory.fileno(), size, address & (1 << 56) - 1)  # without ARM's pointer tag

    def resume(self) -> None:
        """Let the caller continue."""
        goes_on = not (self.error or self.is_performed)
        fcntl.ioctl(self._descriptor, _SEND, struct.pack("=QqiI", self._id, 0, -self.error, goes_on))
