"""Private copies of the files that services could write to.  They live in a volume of the run, so the engine
removes them, whichever user a service wrote as.  An engine that does not see this machine's files gets
copies of read-only mounts, secrets and configs too."""

from __future__ import annotations

import os
import stat
import sys
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.readers.consent import is_inside, source_of
from polyarch.own_systems.readers.engine import NotStarted

MOST_BYTES = 4 << 30
"""The size limit of all copies together."""
_SETTINGS = (".cnf", ".conf", ".yaml", ".yml")


def device_of(volume: Mapping[str, Any]) -> Path | None:
    """The folder behind a named volume that is really a bind mount."""
    options = volume.get("driver_opts") or {}
    is_bind = {"bind", "rbind"} & set(options.get("o", "").split(",")) and options.get("device")
    return source_of({"source": options["device"]}) if is_bind else None


def given_files(model: Mapping[str, Any], services: Sequence[Service]) -> list[dict[str, Any]]:
    """The secrets and configs of a model that are files, and that a service mounts."""
    return [
        given
        for kind in ("secrets", "configs")
        for name, given in model.get(kind, {}).items()
        if "file" in given
        and any(use["source"] == name for s in services for use in s.container.get(kind, ()))
    ]


def _is_the_users(path: Path, root: str, old_tree: str = "") -> bool:
    """Whether a mount means this machine's files.  A folder such as ``/proc`` means the engine's."""
    near = len(path.parts) > 2 and path.parts[:2] == Path(os.path.realpath(root)).parts[:2]
    return path.is_file() or (path.is_dir() and (near or is_inside(path, root, old_tree)))


def copied_paths(description: Description, shares_files: bool = True) -> list[Path]:
    """The outermost files and folders that are copied.  A read-only mount stays as it is, unless it shows
    what another mount writes, or the engine would create it, relabel it or not see it."""
    assert description.project is not None
    roots, services = (description.root, description.old_tree), description.definitions
    binds = [m for s in services for m in s.container.get("volumes", ()) if m["type"] == "bind"]
    devices = map(device_of, description.project.resources.get("volumes", {}).values())
    copied = {device for device in devices if device is not None and is_inside(device, *roots)}
    for mount in binds:
        source = source_of(mount)
        if not mount.get("read_only"):
            copied |= {source} if is_inside(source, *roots) and not source.is_socket() else set()
        elif source.suffix != ".sock" and (
            not os.path.exists(source) or mount.get("bind", {}).get("selinux")
        ):
            copied.add(source)
    if not shares_files:
        given = given_files(description.project.resources, services)
        mounts = [*(m for m in binds if m.get("read_only")), *({"source": one["file"]} for one in given)]
        copied |= {source for source in map(source_of, mounts) if _is_the_users(source, *roots)}
    around = [source for source in map(source_of, binds) if is_inside(source, *roots)]
    copied |= {source for source in around if any(inner.is_relative_to(source) for inner in copied)}
    return sorted(path for path in copied if not any(other in path.parents for other in copied))


def _key_owners(services: Sequence[Service]) -> dict[Path, int]:
    """For the mounts of the servers that refuse a key which others can read: the user of that server."""
    owners: dict[Path, int] = {}
    for service in services:
        if service.what in ("PostgreSQL", "MongoDB"):
            mounted = (Path(os.path.realpath(volume.source)) for volume in service.volumes if volume.source)
            owners |= dict.fromkeys(mounted, _user_of(service))
    return owners


def _user_of(store: Service) -> int:
    user = str(store.container.get("user", "")).partition(":")[0]
    image = store.container.get("image", "")
    if user.isdigit() and int(user):
        return int(user)
    if "bitnami" in image:
        return 1001
    return 70 if "alpine" in image else 999  # as in the official images


def write_archive(
    paths: list[Path], file: Path, *, rootless: bool, services: Sequence[Service] = ()
) -> list[Path]:
    """Pack the paths with their owners and modes; a missing one becomes an empty folder, as with Docker.
    ``rootless``: the engine shows the user's own files as root's.  Returns the folders that are packed
    empty because the user may not read them, such as the data folder of a database."""
    entries = [entry for path in paths for entry in _walk(path)]
    if (size := sum(size for _, size in entries)) > MOST_BYTES:
        largest = max(entries, key=lambda entry: entry[1])[0]
        raise NotStarted(
            f"the mounts to copy hold {size / 2**30:.1f} GiB, and at most {MOST_BYTES >> 30} GiB are copied "
            f"(the largest file is {largest}): use a named volume, or make them read-only if the engine "
            "shares this machine's files"
        )
    owners = _key_owners(services)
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
            if sys.platform != "linux":
                _make_usable(entry, path, owners)
            if entry.isreg():
                with path.open("rb") as content:
                    archive.addfile(entry, content)
            else:
                archive.addfile(entry)
    return [path for path, _ in entries if path.is_dir() and not os.access(path, os.R_OK | os.X_OK)]


def _make_usable(entry: tarfile.TarInfo, path: Path, owners: Mapping[Path, int]) -> None:
    """A private file of a server with ``owners`` stays private, and becomes that server's."""
    owner = next((owners[place] for place in (path, *path.parents) if place in owners), None)
    if owner is not None and entry.isreg() and not entry.mode & 0o077:
        entry.uid = owner
    else:
        entry.mode = _for_every_user(entry.mode, path)


def _for_every_user(mode: int, path: Path) -> int:
    """Docker Desktop gives every user of a container the owner's rights to a mounted file.  Settings only
    become readable, because servers such as MySQL ignore them if everybody may write them."""
    rights = mode >> 6 & (0o5 if path.suffix in _SETTINGS else 0o7)
    return mode | rights << 3 | rights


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
