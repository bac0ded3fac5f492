"""Finds the real files that a suspended system call would change."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Callable, Sequence
from typing import NamedTuple

from polyarch.runtimes.supervise.seccomp import Call

SHARED = (
    "/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty", "/dev/ptmx", "/dev/pts",
    "/proc",
)  # fmt: skip
"""The places of the machine to which any program may write.  They keep no data."""
_CURRENT_FOLDER, _NO_FOLLOW = -100, 0x100
_WRITING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_CACHES = ("/__pycache__", "/hsperfdata_")
"""Python and Java do without these files, so that a denial changes nothing."""


class _Path(NamedTuple):
    """The arguments of a system call that name a file, by their positions."""

    folder: int | None
    name: int | None
    follows_links: bool = False
    must_exist: bool | None = None
    """True or False if the call fails anyway unless the file exists, or unless it does not."""
    flags: int | None = None
    """The argument that can keep the call from following a link."""


_BY_NAME = [_Path(None, 0, follows_links=True, must_exist=True)]
_OF_A_LINK = [_Path(None, 0, must_exist=True)]
_BY_DESCRIPTOR = [_Path(0, None, follows_links=True, must_exist=True)]
_IN_A_FOLDER = _Path(0, 1, follows_links=True, must_exist=True)
_PATHS: dict[str, Sequence[_Path]] = {
    "open": [_Path(None, 0, follows_links=True)],
    "creat": [_Path(None, 0, follows_links=True)],
    "openat": [_Path(0, 1, follows_links=True)],
    "truncate": [_Path(None, 0, follows_links=True, must_exist=True)],
    "mkdir": [_Path(None, 0, must_exist=False)],
    "mkdirat": [_Path(0, 1, must_exist=False)],
    "mknod": [_Path(None, 0, must_exist=False)],
    "mknodat": [_Path(0, 1, must_exist=False)],
    "link": [_Path(None, 1, must_exist=False)],
    "linkat": [_Path(2, 3, must_exist=False)],
    "symlink": [_Path(None, 1, must_exist=False)],
    "symlinkat": [_Path(1, 2, must_exist=False)],
    "unlink": [_Path(None, 0, must_exist=True)],
    "rmdir": [_Path(None, 0, must_exist=True)],
    "unlinkat": [_Path(0, 1, must_exist=True)],
    "rename": [_Path(None, 0, must_exist=True), _Path(None, 1)],
    "renameat": [_Path(0, 1, must_exist=True), _Path(2, 3)],
    "renameat2": [_Path(0, 1, must_exist=True), _Path(2, 3)],
    # Landlock does not stop the following ones.
    **dict.fromkeys(("chmod", "chown", "utime", "utimes", "setxattr", "removexattr"), _BY_NAME),
    **dict.fromkeys(("lchown", "lsetxattr", "lremovexattr"), _OF_A_LINK),
    **dict.fromkeys(("fchmod", "fchown", "fsetxattr", "fremovexattr"), _BY_DESCRIPTOR),
    **dict.fromkeys(("fchmodat", "futimesat"), (_IN_A_FOLDER,)),
    **dict.fromkeys(("setxattrat", "removexattrat"), (_IN_A_FOLDER._replace(flags=2),)),
    **dict.fromkeys(("fchmodat2", "utimensat"), (_IN_A_FOLDER._replace(flags=3),)),
    "fchownat": [_IN_A_FOLDER._replace(flags=4)],
}
CALLS = dict.fromkeys(_PATHS) | {"open": (1, _WRITING), "openat": (2, _WRITING)}
"""The calls to suspend, as ``seccomp.intercept`` takes them."""


def real_file(call: Call, is_own: Callable[[str], bool]) -> str:
    """The file outside the run that a call would change; empty if there is none."""
    if condition := CALLS[call.name]:
        position, bits = condition
        if not call.arguments[position] & bits:
            return ""
    for argument in _PATHS[call.name]:
        path = _resolved(call, argument)
        if argument.must_exist not in (None, os.path.lexists(path)):
            return ""
        if not (is_own(path) or is_below(path, SHARED) or any(cache in path for cache in _CACHES)):
            return path
    return ""


def is_below(path: str, places: Sequence[str]) -> bool:
    """Whether a real path is one of these places, or lies in one."""
    return any(path == place or path.startswith(f"{place}/") for place in places)


def as_seen_by(call: Call, name: str, folder: int = _CURRENT_FOLDER) -> str:
    """A path that leads this process where ``name`` leads the caller."""
    caller = f"/proc/{call.thread}"
    aliases = {
        "/proc/self": caller, "/proc/thread-self": caller, "/dev/fd": f"{caller}/fd",
        "/dev/stdout": f"{caller}/fd/1", "/dev/stderr": f"{caller}/fd/2",
    }  # fmt: skip
    for alias, meaning in aliases.items():
        if is_below(name, [alias]):
            return meaning + name.removeprefix(alias)
    start = f"{caller}/cwd" if folder == _CURRENT_FOLDER else f"{caller}/fd/{folder}"
    return os.path.join(start, name).rstrip("/")


def _resolved(call: Call, argument: _Path) -> str:
    folder, name = _CURRENT_FOLDER, ""
    if argument.folder is not None:
        folder = ctypes.c_int(call.arguments[argument.folder]).value
    if argument.name is not None and call.arguments[argument.name]:  # futimens() names no file
        name = os.fsdecode(call.read(call.arguments[argument.name], 4096).partition(b"\0")[0])
    path = as_seen_by(call, name, folder)
    keeps_links = name and argument.flags is not None and call.arguments[argument.flags] & _NO_FOLLOW
    if argument.follows_links and not keeps_links:
        path = os.path.realpath(path)
        return "/dev/null" if path.startswith("/memfd:") else path
    parent, last = os.path.split(path)
    return os.path.normpath(os.path.join(os.path.realpath(parent), last))
