"""The file system as seen by a service: a copy-on-write view of the machine's.

A view consists of overlays, one for each folder in the machine's root: a single one over ``/`` is refused in
a user namespace, because other file systems are mounted below it.  Temporary folders are new and empty, so
that runs do not interfere with each other, or with servers of the machine."""

from __future__ import annotations

import os
import shutil
import socket
import stat
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from polyarch.components.base import ComponentError
from polyarch.own_systems.description import Description, Service, Volume
from polyarch.own_systems.sandbox.dns import SERVER
from polyarch.supervise import kernel

__all__ = ["make_view", "make_volumes"]

Volumes = dict[tuple[str, str], str]
"""Paths of shared volumes, by source and name."""

_AS_THEY_ARE = ("/proc", "/sys", "/dev")
_SMALL = 1 << 20
"""Maximum size in bytes of a file that is copied to make it writable."""


def overlay(lower: str, layers: Path, target: str) -> None:
    """Show the folder ``lower`` at ``target``; writes are stored next to the path ``layers``."""
    upper, work = Path(f"{layers}.upper"), Path(f"{layers}.work")
    for folder in (upper, work):
        folder.mkdir()
    found = os.stat(lower)
    _make_like(upper, found)
    options = f"lowerdir={_escaped(lower)},upperdir={_escaped(upper)},workdir={_escaped(work)},userxattr"
    kernel.mount("overlay", target, "overlay", 0, options)
    os.chmod(
        work / "work", 0o700
    )  # created by the kernel without permissions, so the owner could not remove it


def _escaped(path: str | Path) -> str:
    """Escape colons, which separate folders in the options of an overlay, and commas, which separate
    options."""
    return str(path).replace("\\", "\\\\").replace(":", "\\:").replace(",", "\\,")


def _make_like(path: Path, found: os.stat_result) -> None:
    os.chmod(path, stat.S_IMODE(found.st_mode))
    try:
        os.chown(path, found.st_uid, found.st_gid)
    except OSError:
        pass  # the owner does not exist in this user namespace


class View:
    """Builds the file system of a service, in its own mount namespace."""

    def __init__(self, folder: Path, needed: Sequence[str]) -> None:
        """``folder`` stores the service's writes.  ``needed``: paths that must be visible even if they are in
        a temporary folder of the machine."""
        self.folder = folder
        self.new = {"/tmp", "/run", os.path.realpath(tempfile.gettempdir())}
        self.needed = [os.path.realpath(path) for path in needed if os.path.exists(path)]
        with open("/proc/self/mountinfo") as mounts:
            self.mounts = [line.split()[4].replace("\\040", " ") for line in mounts]
        self.layers = 0
        self.root = folder / "root"
        self.root.mkdir()

    def enter(self, files: dict[str, str], volumes: Sequence[tuple[str, str, bool]]) -> None:
        """Make it the root of this mount namespace.  ``files``: texts by path; ``volumes``: source (a folder
        or file of the machine), target, and whether it is read-only."""
        kernel.mount("root", str(self.root), "tmpfs", options="mode=755")
        for name in _listed("/"):
            self._show(f"/{name}")
        kernel.mount("shm", f"{self.root}/dev/shm", "tmpfs", options="mode=1777")
        for path, text in files.items():
            place = self._place(path)
            place.unlink(missing_ok=True)  # it may belong to another user
            place.write_text(text)
        for source, target, read_only in volumes:
            place = self._place(target)
            if os.path.isdir(source):
                place.mkdir(parents=True, exist_ok=True)
            else:
                place.touch()
            kernel.mount(source, str(place), flags=kernel.BIND)
            if read_only:
                kernel.mount("", str(place), flags=kernel.BIND | kernel.REMOUNT | kernel.READ_ONLY)
        kernel.swap_root(str(self.root))

    def _place(self, path: str) -> Path:
        """The path in the view while the machine's root is still visible; links are resolved inside the
        view."""
        place = Path("/")
        for part in Path(path).parts[1:]:
            place /= part
            for _ in range(10):
                if not os.path.islink(f"{self.root}{place}"):
                    break
                place = Path(os.path.normpath(place.parent / os.readlink(f"{self.root}{place}")))
        inside = Path(f"{self.root}{place}")
        nearest = next(parent for parent in inside.parents if parent.exists())
        if not inside.exists() and not os.access(nearest, os.W_OK):
            # A folder of one of the machine's servers, whose user does not exist in this namespace.
            kernel.mount("new", str(nearest), "tmpfs", options="mode=755")
        inside.parent.mkdir(parents=True, exist_ok=True)
        return inside

    def _show(self, path: str) -> None:
        inside = f"{self.root}{path}"
        if os.path.islink(path):
            os.symlink(os.readlink(path), inside)
        elif not os.path.isdir(path):
            if os.path.isfile(path):
                self._show_file(path, Path(inside))
        elif path in _AS_THEY_ARE:
            os.mkdir(inside)
            kernel.mount(path, inside, flags=kernel.BIND | kernel.RECURSIVE)
        else:
            os.mkdir(inside)
            _make_like(Path(inside), os.stat(path))
            if path in self.new:
                os.chmod(inside, 0o1777)
                for name in sorted({p[len(path) :].split("/")[1] for p in self.needed if _is_below(p, path)}):
                    self._show(f"{path}/{name}")
            elif any(_is_below(other, path) for other in (*self.mounts, *self.new)):
                for name in _listed(path):
                    self._show(f"{path}/{name}")
            elif _listed(path):
                self._layer(path, inside)

    def _show_file(self, path: str, inside: Path) -> None:
        """Show a single file, whose folder cannot be shown as a whole."""
        found = os.stat(path)
        inside.touch()
        if found.st_size > _SMALL or not os.access(path, os.R_OK):
            kernel.mount(path, str(inside), flags=kernel.BIND)
        else:
            inside.write_bytes(Path(path).read_bytes())
            _make_like(inside, found)

    def _layer(self, path: str, inside: str) -> None:
        self.layers += 1
        try:
            overlay(path, self.folder / str(self.layers), inside)
        except OSError:  # a file system that does not support overlays
            kernel.mount(path, inside, flags=kernel.BIND | kernel.RECURSIVE)
            kernel.mount("", inside, flags=kernel.BIND | kernel.REMOUNT | kernel.READ_ONLY)


def _listed(folder: str) -> list[str]:
    """The entries of a folder; empty if it is not accessible."""
    return sorted(os.listdir(folder)) if os.access(folder, os.R_OK) else []


def _is_below(path: str, folder: str) -> bool:
    return path.startswith(f"{folder}/")


def _key(service: Service, volume: Volume) -> tuple[str, str]:
    """The key of a volume; without a source and a name it belongs to a single service."""
    return (volume.source, "") if volume.source else ("", volume.name or f"{service.name}:{volume.target}")


def make_volumes(description: Description, folder: Path) -> Volumes:
    """Create copy-on-write views of all mounted files and folders, which are shared between services."""
    folder.mkdir()
    made: Volumes = {}
    for service, volume in ((s, volume) for s in description.services for volume in s.volumes):
        key = _key(service, volume)
        if key in made:
            continue
        shown = folder / str(len(made))
        if os.path.isfile(volume.source):
            shutil.copy(volume.source, shown)
        else:
            shown.mkdir()
            if os.path.isdir(volume.source):
                overlay(volume.source, shown, str(shown))
        made[key] = str(shown)
    return made


def make_view(
    folder: Path, description: Description, service: Service, volumes: Volumes, hosts: str
) -> tuple[int, list[Path]]:
    """A file descriptor of the mount namespace for a process of a service, and the folders that store its
    writes.  ComponentError if it cannot be created."""
    files = {"/etc/hosts": hosts, "/etc/resolv.conf": f"nameserver {SERVER}\n"}
    mounted = [
        (volumes[_key(service, volume)], volume.target, volume.read_only) for volume in service.volumes
    ]
    needed = [description.root, sys.prefix, sys.base_prefix]
    for each in description.services:
        needed += [each.folder, *each.command, *each.environment.get("PATH", "").split(os.pathsep)]
    ours, its = socket.socketpair()
    pid = os.fork()
    if not pid:
        answer = b"+"
        try:
            ours.close()
            kernel.unshare(kernel.NEW_FILES)
            View(folder, [path for path in needed if path.startswith("/")]).enter(files, mounted)
        except BaseException as error:
            answer = f"{type(error).__name__}: {error}".encode()
        its.send(answer)
        its.recv(1)  # the namespace exists as long as this process
        os._exit(0)
    its.close()
    answer = ours.recv(4096)
    try:
        if answer != b"+":
            raise ComponentError(f"{service.name} gets no file system of its own: {answer.decode()}")
        root = Path(f"/proc/self/fd/{os.open(f'/proc/{pid}/root', os.O_PATH)}")
        stores = [Path(f"{path}.upper" if os.path.isdir(f"{path}.upper") else path) for path, _, _ in mounted]
        return os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY), [*stores, *sorted(folder.glob("*.upper")), root]
    finally:
        ours.close()
        os.waitpid(pid, 0)
