"""The file system as seen by a service: a copy-on-write view of the machine's.

A view consists of overlays, one for each folder in the machine's root: a single one over ``/`` is refused in
a user namespace, because other file systems are mounted below it.  Temporary folders are new and empty, so
that runs do not interfere with each other, or with servers of the machine."""

from __future__ import annotations

import os
import re
import shutil
import socket
import stat
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from polyarch.own_systems.description.model import Description, Service, Volume
from polyarch.own_systems.sandbox.dns import SERVER
from polyarch.own_systems.sandbox.local.foreign_owners import copy_up
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.supervise import kernel

Volumes = dict[tuple[str, ...], str]
"""Paths of shared volumes, by their keys."""

_AS_THEY_ARE = ("/proc", "/sys", "/dev")
_SMALL, _LARGE = 1 << 20, 1 << 30
"""Bytes that are copied to make them writable: of a file of the machine, and of all files of a project."""


def overlay(
    lower: str, layers: Path, target: str, hidden: Sequence[str] = (), projects: Sequence[str] = ()
) -> None:
    """Show the folder ``lower`` at ``target``, without the ``hidden`` paths; writes are stored next to the
    path ``layers``.  ``projects``: folders that must be writable, whoever owns them."""
    upper, work = Path(f"{layers}.upper"), Path(f"{layers}.work")
    for folder in (upper, work):
        folder.mkdir()
    _make_like(upper, os.stat(lower))
    for name in hidden:
        (upper / name).parent.mkdir(parents=True, exist_ok=True)
        os.mknod(upper / name, stat.S_IFCHR, 0)  # an overlay's mark for a deleted file
    copy_up(lower, upper, projects)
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


def _make_read_only(place: str) -> None:
    kept = os.statvfs(place).f_flag & (os.ST_NOSUID | os.ST_NODEV | os.ST_NOEXEC)  # they cannot be removed
    kernel.mount("", place, flags=kernel.BIND | kernel.REMOUNT | kernel.READ_ONLY | kept)


class Copies:
    """Shows files and folders of the machine at other paths, where no write reaches the originals."""

    def __init__(self, folder: Path, project: Sequence[str], needed: Sequence[str] = ()) -> None:
        """``folder`` stores the writes.  ``project``: folders whose files must be writable.  ``needed``:
        paths that must be visible even if they are in a temporary folder of the machine."""
        self.folder = folder
        self.project = [os.path.realpath(path) for path in project]
        self.new = {"/tmp", "/run", os.path.realpath(tempfile.gettempdir())}
        self.needed = [os.path.realpath(path) for path in needed if os.path.exists(path)]
        with open("/proc/self/mountinfo", errors="surrogateescape") as mounts:
            points = [line.split()[4] for line in mounts]
        self.mounts = [re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), point) for point in points]
        self.layers = self.copied = 0

    def show(self, path: str, inside: str, hidden: Sequence[str] = ()) -> None:
        """Create ``inside`` as a private copy of ``path``, without the ``hidden`` paths below it."""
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
            if path in self.new and path not in self.project:
                os.chmod(inside, 0o1777)
                names = sorted({p[len(path) :].split("/")[1] for p in self.needed if _is_below(p, path)})
            elif any(_is_below(other, path) for other in (*self.mounts, *self.new)):
                names = _listed(path)
            else:
                names = _listed(path) if not self._layer(path, inside, hidden) else []
            for name in (name for name in names if name not in hidden):
                below = [one.removeprefix(f"{name}/") for one in hidden if _is_below(one, name)]
                self.show(os.path.join(path, name), f"{inside}/{name}", below)

    def _is_of_the_project(self, path: str) -> bool:
        return any(path == folder or _is_below(path, folder) for folder in self.project)

    def _show_file(self, path: str, inside: Path) -> None:
        """Show a single file, whose folder cannot be shown as a whole."""
        found, is_ours = os.stat(path), self._is_of_the_project(path)
        inside.touch()
        if not os.access(path, os.R_OK) or (found.st_size > _SMALL and not is_ours):
            kernel.mount(path, str(inside), flags=kernel.BIND)
            _make_read_only(str(inside))
            return
        self.copied += found.st_size * is_ours
        if self.copied > _LARGE:
            raise ComponentError(
                f"no private copy of {path} can be made: its folder contains a mount or TMPDIR, or allows no "
                f"overlay, and more than {_LARGE >> 30} GB would be copied; move those, or use --on docker"
            )
        shutil.copyfile(path, inside)
        _make_like(inside, found)

    def _layer(self, path: str, inside: str, hidden: Sequence[str]) -> bool:
        """Show a folder as a whole; false if its files must be copied."""
        self.layers += 1
        try:
            if _listed(path):
                overlay(path, self.folder / f"layer{self.layers}", inside, hidden, self.project)
        except OSError:  # a file system that does not support overlays
            if self._is_of_the_project(path):
                return False
            kernel.mount(path, inside, flags=kernel.BIND)
            _make_read_only(inside)
        return True


class View(Copies):
    """Builds the file system of a service, in its own mount namespace."""

    @property
    def root(self) -> Path:
        """Where it is built."""
        return self.folder / "root"

    def enter(
        self,
        files: dict[str, str],
        volumes: Sequence[tuple[str, str, bool]],
        covers: Sequence[tuple[str, str]] = (),
    ) -> None:
        """Make it the root of this mount namespace.  ``files``: texts by path; ``volumes``: source (a folder
        or file of the machine), target, and whether it is read-only.  ``covers``: sources and targets of
        files that hide those of the view, or are added to its root."""
        self.root.mkdir()
        kernel.mount("root", str(self.root), "tmpfs", options="mode=755")
        for name in _listed("/"):
            self.show(f"/{name}", f"{self.root}/{name}")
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
            kernel.mount(source, str(place), flags=kernel.BIND | kernel.RECURSIVE)
            if read_only:
                _make_read_only(str(place))
        for source, target in covers:
            if os.path.dirname(target) == "/" or os.path.isfile(f"{self.root}{target}"):
                place = self._place(target)
                if f"/{place.relative_to(self.root).parts[0]}" not in _AS_THEY_ARE:
                    _cover(place, source)
        kernel.swap_root(str(self.root))

    def _place(self, path: str) -> Path:
        """The path in the view while the machine's root is still visible; links are resolved inside the
        view."""
        place, parts, links = Path("/"), list(Path(path).parts), 0
        while parts:
            place = Path(os.path.normpath(place / parts.pop(0)))
            if os.path.islink(f"{self.root}{place}"):
                if (links := links + 1) > 40:
                    raise ComponentError(f"{path} is a loop of links")
                place, parts = place.parent, [*Path(os.readlink(f"{self.root}{place}")).parts, *parts]
        inside = Path(f"{self.root}{place}")
        nearest = next(parent for parent in inside.parents if parent.exists())
        if not inside.exists() and not os.access(nearest, os.W_OK):
            # A folder of one of the machine's servers, whose user does not exist in this namespace.
            kernel.mount("new", str(nearest), "tmpfs", options="mode=755")
        inside.parent.mkdir(parents=True, exist_ok=True)
        return inside


def _cover(place: Path, source: str) -> None:
    """A copy is preferred to a mount, which a package manager could not replace."""
    try:
        shutil.copyfile(source, place)
    except OSError:
        kernel.mount(source, str(place), flags=kernel.BIND)


def _listed(folder: str) -> list[str]:
    """The entries of a folder; empty if it is not accessible."""
    return sorted(os.listdir(folder)) if os.access(folder, os.R_OK) else []


def _is_below(path: str, folder: str) -> bool:
    return path.startswith(f"{folder}/")


def _key(service: Service, volume: Volume) -> tuple[str, ...]:
    """The key of a volume; without a source and a name it belongs to a single service."""
    if volume.source:
        return volume.source, *volume.hidden
    return "", volume.name or f"{service.name}:{volume.target}"


def make_volumes(description: Description, folder: Path) -> Volumes:
    """Create copy-on-write views of all mounted files and folders, which are shared between services."""
    made: Volumes = {}
    folder.mkdir()
    for service, volume in ((s, volume) for s in description.definitions for volume in s.volumes):
        key = _key(service, volume)
        if key in made:
            continue
        store = folder / str(len(made))
        store.mkdir()
        shown = store / "shown"
        if volume.content is not None:
            shown.write_text(volume.content)
            shown.chmod(0o644)
        elif os.path.isfile(volume.source):
            shutil.copy(volume.source, shown)
        elif os.path.isdir(volume.source):
            Copies(store, [volume.source]).show(os.path.realpath(volume.source), str(shown), volume.hidden)
        else:
            shown.mkdir()
        made[key] = str(shown)
    return made


def tmpfs_of(service: Service, folder: Path) -> dict[str, Path]:
    """By target, the folders that stand for the tmpfs mounts of the process whose folder is given."""
    own = {v.target: folder / "tmpfs" / str(n) for n, v in enumerate(service.volumes) if v.tmpfs}
    for path in own.values():
        path.mkdir(parents=True, exist_ok=True)
    return own


def make_view(
    folder: Path,
    description: Description,
    service: Service,
    volumes: Volumes,
    hosts: str,
    replaced: Mapping[str, bytes] = {},
    lent: Mapping[str, str] = {},
) -> tuple[int, list[Path]]:
    """A file descriptor of the mount namespace for a process of a service, and the folders that store its
    writes.  ``replaced``: other contents of files, by path.  ``lent``: folders of Polyarch's, each with its
    place.  ComponentError if it cannot be created."""
    files = {"/etc/hosts": hosts, "/etc/resolv.conf": f"nameserver {SERVER}\n"}
    own = tmpfs_of(service, folder)
    mounted = [
        (str(own.get(volume.target) or volumes[_key(service, volume)]), volume.target, volume.read_only)
        for volume in service.volumes
    ]
    covers = []
    for number, (path, content) in enumerate(replaced.items()):
        (file := folder / f"replaced{number}").write_bytes(content)
        file.chmod(0o644)
        covers.append((str(file), path))
    needed = [description.root, description.old_tree, sys.prefix, sys.base_prefix]
    for each in description.definitions:
        needed += [each.folder, *each.command, *each.environment.get("PATH", "").split(os.pathsep)]
    ours, its = socket.socketpair()
    pid = os.fork()
    if not pid:
        answer = b"+"
        try:
            ours.close()
            kernel.unshare(kernel.NEW_FILES)
            View(folder, [description.root], [path for path in needed if path.startswith("/")]).enter(
                files, [*mounted, *((source, target, False) for source, target in lent.items())], covers
            )
        except BaseException as error:
            answer = (str(error) if isinstance(error, ComponentError) else repr(error)).encode()
        its.send(answer)
        its.recv(1)  # the namespace exists as long as this process
        os._exit(0)
    its.close()
    answer = ours.recv(4096)
    try:
        if answer != b"+":
            raise ComponentError(f"{service.name} gets no file system of its own: {answer.decode()}")
        root = Path(f"/proc/self/fd/{os.open(f'/proc/{pid}/root', os.O_PATH)}")
        stores = [
            store
            for path, _, _ in mounted
            for store in sorted(Path(path).parent.glob("*.upper")) or [Path(path)]
        ]
        return os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY), [*stores, *sorted(folder.glob("*.upper")), root]
    finally:
        ours.close()
        os.waitpid(pid, 0)
