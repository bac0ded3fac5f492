"""Lists the entries of a watched folder, and reaches them without following links."""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import signal
import stat
import sys
from collections.abc import Collection, Iterator
from typing import NamedTuple

MOST_FILES = 100_000
"""Listing a larger folder would take about a second at each look."""
NO_DATA = re.compile(r"/__pycache__(/|$)|/node_modules/|\.(log|pid|sock)$|/hsperfdata_")
"""The paths of files that programs write for themselves."""
_INSTALLED = ("__pycache__", "node_modules", "site-packages")


class Folder(NamedTuple):
    """A folder, or a single file, that services can write to."""

    store: str
    """The names of these services, joined by ``+``."""
    path: str
    shown: str
    """Its path for them."""
    volume: str = ""
    """Outside this path, only databases count."""
    root: str = ""
    """The root of their file system, if they have their own.  Writes go through it, at ``shown``."""
    lower: str = ""
    """If ``path`` is the upper layer of an overlay: the originals, which are only ever read."""
    skipped: Collection[str] = ()
    """The entries that are watched as folders of their own, or not at all."""
    scratch: str = ""
    """A pattern for further paths at which only databases count."""

    def show(self, name: str) -> str:
        """The path of an entry, for the user."""
        return (self.shown.rstrip("/") + name).encode(errors="replace").decode()

    def target(self, name: str) -> str:
        """The path below ``root`` at which an entry is written."""
        return (self.shown if self.root else self.path).rstrip("/") + name


class Stamp(NamedTuple):
    """What the file system says about an entry."""

    mode: int
    owner: tuple[int, int]
    size: int
    modified: int
    changed: int


def stamp_of(path: str) -> Stamp | None:
    """None if there is no such entry."""
    try:
        found = os.lstat(path)
    except OSError:
        return None
    return Stamp(
        found.st_mode, (found.st_uid, found.st_gid), found.st_size, found.st_mtime_ns, found.st_ctime_ns
    )


def stamps_in(top: str, skipped: Collection[str] = ()) -> dict[str, Stamp]:
    """All entries, by the rest of their paths."""
    found, names = dict[str, Stamp](), [""]
    while names and len(found) <= MOST_FILES:
        if (name := names.pop()) not in skipped and (stamp := stamp_of(top + name)):
            found[name] = stamp
            if stat.S_ISDIR(stamp.mode):
                with contextlib.suppress(OSError):
                    names += [
                        f"{name}/{inner}" for inner in os.listdir(top + name) if inner not in _INSTALLED
                    ]
    return found


def parents_of(name: str) -> Iterator[str]:
    """The folders around an entry, from the inside out."""
    while name:
        name = name.rpartition("/")[0]
        yield name


def hides_originals(path: str, stamp: Stamp) -> bool:
    """Whether an entry of an overlay's upper layer hides everything below its name in the lower layer."""
    with contextlib.suppress(OSError):
        return not stat.S_ISDIR(stamp.mode) or os.getxattr(path, "user.overlay.opaque") == b"y"
    return False


@contextlib.contextmanager
def opened(path: str, flags: int = os.O_RDONLY, parent: int | None = None) -> Iterator[int]:
    """A descriptor for a file that is not a link."""
    descriptor = os.open(path, flags | os.O_NOFOLLOW | os.O_NONBLOCK, 0o600, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def parent_of(folder: Folder, name: str) -> Iterator[tuple[int, str]]:
    """A descriptor for the folder in which an entry is written, and its name there."""
    if folder.root:
        top, rest = folder.root, folder.target(name)
    else:
        top, rest = os.path.dirname(folder.path), os.path.basename(folder.path) + name
    *parts, last = rest.lstrip("/").split("/")
    flags = os.O_DIRECTORY | getattr(os, "O_PATH", 0)
    with contextlib.ExitStack() as stack:
        parent = stack.enter_context(opened(f"{top}/.", flags))
        for part in parts:
            parent = stack.enter_context(opened(part, flags, parent))
        yield parent, last


def has_writer(path: str) -> bool:
    """Whether a process may have a file open for writing.  If so, Linux refuses a lease on it."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError), opened(path) as descriptor:
            fcntl.fcntl(
                descriptor, fcntl.F_SETSIG, signal.SIGURG
            )  # the default signal would end this process
            fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_RDLCK)
            return False
    return True


def index_of(path: str) -> str:
    """The folder of the search index that a file belongs to, if any.  Its engine writes and merges such files
    when it sees fit, so they are neither compared nor put back."""
    found = re.match(r".*(\.bleve|whoosh_index|xapian_index)(?=/)", path)
    return found[0] if found else ""
