"""Finds the files that a process can have changed.  All of them are the run's own copies."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from polyarch.runtimes.supervise import kernel

_OF_THE_MACHINE = ("/proc/", "/sys/", "/dev/")


class Folder(NamedTuple):
    """A writable mount of a process, or without namespaces a copied folder.  It may be a single file."""

    identity: str
    """The same for all processes that share it."""
    root: str
    """The root of the process's file system."""
    path: str
    upper: str = ""
    lower: str = ""
    """For an overlay: the folders with the changed files, and with the originals."""

    def files(self) -> Iterator[tuple[str, str]]:
        """The name of each regular file, and a path that leads to it until the next is yielded.  Links and
        mounts are never followed, so that no program can lead a power cut out of the folder."""
        with contextlib.ExitStack() as stack:
            try:
                top = stack.enter_context(found_at(self.root, self.path, kernel.IN_ROOT | kernel.NO_LINKS))
            except FileNotFoundError, NotADirectoryError:  # another mount hides it
                return
            if os.path.isfile(top):
                yield "", top
            folders = [""] if os.path.isdir(top) else []
            for folder in folders:  # grows meanwhile
                for name in _listed(self.upper or top, folder):
                    how = kernel.NO_LINKS | kernel.NO_MOUNTS
                    with contextlib.suppress(FileNotFoundError), found_at(top, name, how) as path:
                        if os.path.isdir(path):
                            folders.append(name)
                        elif os.path.isfile(path):
                            yield name, path

    def was_copied_up(self, name: str) -> bool:
        """Whether a file began as one of the originals, perhaps under another name."""
        return bool(self.upper) and "user.overlay.origin" in os.listxattr(f"{self.upper}/{name}")


def _listed(top: str, folder: str) -> list[str]:
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        return [os.path.join(folder, name) for name in os.listdir(f"{top}/{folder}")]
    return []


@contextlib.contextmanager
def found_at(folder: str, name: str, how: int) -> Iterator[str]:
    """A path that keeps leading to one file, whatever happens to its name."""
    descriptor = kernel.open_below(folder, name, how)
    try:
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


def _unescaped(text: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), text)


def mounted_folders(pid: int, root: Path) -> list[Folder]:
    """The writable mounts in the view of a process (``filesystem.py``), whose root is given."""
    if not os.path.samefile(f"/proc/{pid}/root", root):
        raise ProcessLookupError("it has not entered its view yet")
    found: dict[str, Folder] = {}
    for line in Path(f"/proc/{pid}/mountinfo").read_text(errors="surrogateescape").splitlines():
        _, _, device, source, point, flags, *_, kind, _, options = line.split(" ")
        found.pop(point, None)  # it is hidden
        if flags.startswith("rw") and not f"{point}/".startswith(_OF_THE_MACHINE):
            layers = dict(option.partition("=")[::2] for option in options.split(","))
            names = ("upperdir", "lowerdir") if (kind, source) == ("overlay", "/") else ()
            paths = (re.sub(r"\\(.)", r"\1", _unescaped(layers.get(name, ""))) for name in names)
            found[point] = Folder(f"{device} {source}", str(root), _unescaped(point), *paths)
    return list(found.values())
