"""Private copies of the files that services could write to.  They live in a volume of the run, so the engine
removes them, whichever user a service wrote as."""

from __future__ import annotations

import os
import stat
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from polyarch.own_systems.description import Description
from polyarch.own_systems.sandbox.engine.connection import NotStarted
from polyarch.own_systems.sandbox.engine.consent import is_inside, source_of

__all__ = ["MOST_BYTES", "copied_paths", "device_of", "write_archive"]

MOST_BYTES = 4 << 30
"""The size limit of all copies together."""


def device_of(volume: Mapping[str, Any]) -> Path | None:
    """The folder behind a named volume that is really a bind mount."""
    options = volume.get("driver_opts") or {}
    is_bind = {"bind", "rbind"} & set(options.get("o", "").split(",")) and options.get("device")
    return source_of({"source": options["device"]}) if is_bind else None


def copied_paths(description: Description) -> list[Path]:
    """The outermost files and folders that are copied.  A read-only mount stays as it is, unless it shows
    what another mount writes, or the engine would create or relabel it."""
    assert description.project is not None
    root = description.root
    binds = [m for s in description.services for m in s.container.get("volumes", ()) if m["type"] == "bind"]
    devices = map(device_of, description.project.resources.get("volumes", {}).values())
    copied = {device for device in devices if device is not None and is_inside(device, root)}
    for mount in binds:
        source = source_of(mount)
        if not mount.get("read_only"):
            copied |= {source} if is_inside(source, root) and not source.is_socket() else set()
        elif source.suffix != ".sock" and (
            not os.path.exists(source) or mount.get("bind", {}).get("selinux")
        ):
            copied.add(source)
    around = [source for source in map(source_of, binds) if is_inside(source, root)]
    copied |= {source for source in around if any(inner.is_relative_to(source) for inner in copied)}
    return sorted(path for path in copied if not any(other in path.parents for other in copied))


def write_archive(paths: list[Path], file: Path, *, rootless: bool) -> list[Path]:
    """Pack the paths with their owners and modes; a missing one becomes an empty folder, as with Docker.
    ``rootless``: the engine shows the user's own files as root's.  Returns the folders that are packed
    empty because the user may not read them, such as the data folder of a database."""
    entries = [entry for path in paths for entry in _walk(path)]
    if (size := sum(size for _, size in entries)) > MOST_BYTES:
        largest = max(entries, key=lambda entry: entry[1])[0]
        raise NotStarted(
            f"the writable mounts hold {size / 2**30:.1f} GiB, and at most {MOST_BYTES >> 30} GiB are copied "
            f"(the largest file is {largest}): make them read-only, or use a named volume"
        )
    with tarfile.open(file, "w") as archive:
        for path, _ in entries:
            if not os.path.lexists(path):
                entry = tarfile.TarInfo(str(path).lstrip("/"))
                entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            elif (entry := archive.gettarinfo(path)) is None or entry.isdev():  # sockets, pipes and devices
                continue
            entry.uname = entry.gname = ""
            if rootless:
                entry.uid = entry.gid = 0
            if entry.isreg():
                with path.open("rb") as content:
                    archive.addfile(entry, content)
            else:
                archive.addfile(entry)
    return [path for path, _ in entries if path.is_dir() and not os.access(path, os.R_OK | os.X_OK)]


def _walk(path: Path) -> Iterator[tuple[Path, int]]:
    """A path and everything below it, with sizes."""
    if not os.path.lexists(path):
        yield path, 0
        return
    found = path.lstat()
    if stat.S_ISREG(found.st_mode) and not os.access(path, os.R_OK):
        raise NotStarted(f"{path} is mounted, but you may not read it to copy it: use a named volume instead")
    yield path, found.st_size
    for inner in (
        sorted(path.iterdir()) if stat.S_ISDIR(found.st_mode) and os.access(path, os.R_OK | os.X_OK) else ()
    ):
        yield from _walk(inner)
