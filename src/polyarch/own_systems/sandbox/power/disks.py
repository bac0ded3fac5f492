"""The disks of a laboratory's processes: follows their syncs, and drops the rest in a power cut."""

from __future__ import annotations

import contextlib
import errno
import os
import resource
import stat
import threading
import time
from collections.abc import Collection, Iterator, Mapping

from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.own_systems.sandbox.local.processes import Instance
from polyarch.own_systems.sandbox.power import syncs
from polyarch.own_systems.sandbox.power.folders import Folder, found_at, mounted_folders
from polyarch.own_systems.sandbox.power.snapshots import Key, Snapshot, Snapshots, key_of
from polyarch.runtimes.supervise import kernel
from polyarch.runtimes.supervise.janitor import descendants
from polyarch.runtimes.supervise.seccomp import NAMING, Call

_GONE = (FileNotFoundError, ProcessLookupError)
_TICK = 0.02
"""Seconds by which the time of a file may lag behind the clock."""


def _pids(instance: Instance) -> list[int]:
    return descendants(instance.process.pid) if instance.process is not None and instance.running else []


def _root(instance: Instance) -> str:
    return str(instance.writes[-1]) if "files" in instance.spaces else "/"


class Disks:
    """Its methods block, and may be called from any thread."""

    def __init__(self, instances: Mapping[str, Instance]) -> None:
        self.instances = instances
        self.intercepted: set[str] = set()
        """The processes whose system calls arrive here."""
        self._turn = threading.Lock()
        self._snapshots = Snapshots()
        self._folders: dict[str, list[Folder]] = {}
        self._watched: set[str] = set()
        self._followed: set[str] = set()
        """The watched processes, and those that share a folder with one."""
        self._unseen: dict[str, str] = {}
        """By process: why some of its syncs may be unknown."""
        self._failure = ""
        """Why the snapshots are incomplete."""
        self._opening: dict[int, tuple[str, str]] = {}
        """By thread: the root and the name of the last file that it opened to write through."""
        self._without_power: dict[str, object] = {}
        self._since = self._released = 0.0

    @contextlib.contextmanager
    def _working(self) -> Iterator[None]:
        with self._turn:
            try:
                yield
            except OSError as error:
                self._failure = f"the files could not be followed ({error.strerror})"
                self._followed = set()
                self._snapshots.release(everything=True)

    def watch(self, processes: Collection[str]) -> None:
        """Follow the syncs of these processes only.  What their files hold now counts as durable."""
        with self._working():
            resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
            self._snapshots.release(everything=True)
            self._watched, self._failure = {name for name in processes if self.folders_of(name)}, ""
            self._followed = {name for folder in self._all_folders() for name in self._users(folder)}
            self._followed |= {name for name in self.instances if processes and not self.folders_of(name)}
            for name in self._followed:
                self._open_files(name)
            self._sync_all()

    def folders_of(self, name: str) -> list[Folder]:
        """Those to which a process can write."""
        instance = self.instances[name]
        if "files" not in instance.spaces:
            paths = dict.fromkeys(map(os.path.realpath, instance.writes))
            ours = [os.path.realpath(place) + "/" for place in (instance.lab, instance.lab / "public")]
            return [Folder(path, "/", path) for path in paths if path.startswith(tuple(ours))]
        if name not in self._folders and instance.process is not None and instance.running:
            with contextlib.suppress(*_GONE):
                self._folders[name] = mounted_folders(instance.process.pid, instance.writes[-1])
        return self._folders.get(name, [])

    def _all_folders(self) -> list[Folder]:
        return list({f.identity: f for name in self._watched for f in self.folders_of(name)}.values())

    def _users(self, folder: Folder) -> list[str]:
        return [n for n in self.instances if any(f.identity == folder.identity for f in self.folders_of(n))]

    def _sync_all(self) -> None:
        self._since = time.time() - _TICK
        for folder in self._all_folders():
            for _, path in folder.files():
                (snapshot := self._snapshots.of(path)).take()
                if len(snapshot.blocks) > 64:
                    self._snapshots.release()

    def _open_files(self, name: str) -> set[Key]:
        """The files that a process has open for writing.  Notes those that it writes through."""
        found = set()
        for pid in _pids(self.instances[name]):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/exe", "rb") as program:
                if program.read(5) == b"\x7fELF\x01":
                    self._unseen[name] = "is a 32-bit program"
            for path, writes_through in syncs.open_for_writing(pid):
                with contextlib.suppress(*_GONE):
                    found.add(key_of(path))
                    if writes_through:
                        self._snapshots.of(path).writes_through = True
        return found

    # -- system calls -------------------------------------------------------------------------------------

    def hear(self, name: str, call: Call) -> None:
        """Take note of a call before the kernel performs it."""
        if call.name == "io_uring_setup":
            if self.instances[name].service.what:  # Docker denies it too, and these servers do without
                call.error = errno.EPERM
            elif syncs.may_sync_unseen(call):
                self._unseen[name] = "uses io_uring"
        elif name in self._followed:
            with self._working(), contextlib.suppress(*_GONE):
                self._follow(name, call)

    def _follow(self, name: str, call: Call) -> None:
        if call.name in NAMING or call.thread in self._opening:
            self._find_opened()
            self._opening.pop(call.thread, None)
        if call.name in ("sync", "syncfs"):
            self._sync_all()
        elif call.name == "linkat":  # the file may have had no name so far
            self._open_files(name)
        elif call.name in syncs.OPENING and (opened := syncs.opened_to_write_through(call)):
            self._opening[call.thread] = _root(self.instances[name]), opened
        for path, writes in syncs.synced_by(call):
            if stat.S_ISREG(os.stat(path).st_mode):
                snapshot = self._snapshots.of(path)
                snapshot.writes_through |= writes
                snapshot.syncers.add(name)
                snapshot.synced()

    def _find_opened(self) -> None:
        """A new file exists only after its call, so it is looked up later, but before its name changes."""
        for thread, (root, name) in list(self._opening.items()):
            if not os.path.exists(f"/proc/{thread}"):
                del self._opening[thread]
            with contextlib.suppress(FileNotFoundError), found_at(root, name, kernel.IN_ROOT) as path:
                if os.path.isfile(path):
                    self._snapshots.of(path).writes_through = True

    def catch_up(self) -> None:
        """Do the work that syncs have postponed."""
        if self._followed:
            with self._working():
                self._snapshots.catch_up()
                if time.monotonic() > self._released + 1:
                    self._released = time.monotonic()
                    self._snapshots.release()

    # -- the cut ------------------------------------------------------------------------------------------

    def drop_unsynced(self, name: str) -> PowerCut:
        """Return the files of a paused or dead process to their durable contents."""
        with self._working():
            if name not in self._watched:
                return PowerCut(process=name, untested="it was not running when the experiment began")
            if name not in self.intercepted:
                return PowerCut(process=name, untested="this machine does not let seccomp report its syncs")
            if not self._failure:
                return self._drop(name)
        return PowerCut(process=name, untested=self._failure)

    def _drop(self, name: str) -> PowerCut:
        self._without_power[name] = self.instances[name].process
        self._find_opened()
        opened = {other: self._open_files(other) for other in self._followed}
        dropped, untested = 0, ""
        for folder in self.folders_of(name):
            users = self._users(folder)
            running = [n for n in users if self.instances[n].running]
            others = [n for n in running if self._without_power.get(n) is not self.instances[n].process]
            for file, path in folder.files():
                snapshot, key = self._snapshot(folder, file, path), key_of(path)
                count, offsets = snapshot.unsynced()
                known = [n for n in users if key in opened.get(n, ()) or n in snapshot.syncers]
                if not count or name not in (writers := known or users) or "__pycache__" in file:
                    continue
                if unseen := next((n for n in writers if n in self._unseen), None):
                    untested = f"{unseen} {self._unseen[unseen]}, which hides its syncs"
                elif sharer := next((n for n in writers if n in others), None):
                    untested = (
                        f"it shares {os.path.basename(file or folder.path)} with {sharer}, which still runs"
                    )
                else:
                    snapshot.restore(path, offsets)
                    dropped += count
        return PowerCut(process=name, dropped=dropped, untested=untested)

    def _snapshot(self, folder: Folder, name: str, path: str) -> Snapshot:
        """A file that was never synced is empty on the disk, unless it is one of the originals."""
        is_known, snapshot = key_of(path) in self._snapshots, self._snapshots.of(path)
        if is_known:
            return snapshot
        if os.stat(path).st_mtime < self._since:
            snapshot.take()
        elif folder.lower and os.path.isfile(original := f"{folder.lower}/{name}"):
            with open(original, "rb") as file:
                snapshot.take(file.fileno())
        elif folder.was_copied_up(name):
            snapshot.take()
        return snapshot
