"""Keeps the listing of a large folder up to date with Linux's inotify, instead of walking it at each look."""

from __future__ import annotations

import contextlib
import ctypes
import os
import stat
import struct
import sys
import weakref

from polyarch.own_systems.instruments.feeds.folders import Folder, Stamp, stamp_of, stamps_in

_FEW = 300
"""Walking this many entries takes about a millisecond."""
_MOST_FOLDERS = 4000
"""Half of the watches that a user has on older systems."""
_CHANGES, _DONT_FOLLOW, _OVERFLOW, _IS_FOLDER = 0xFCE, 0x2000000, 0x4000, 0x40000000
_EVENT = struct.Struct("iIII")


class Listing:
    """The entries of a folder."""

    def __init__(self, folder: Folder) -> None:
        self.folder, self.descriptor = folder, -1
        self.stamps: dict[str, Stamp] = {}
        self.watches: dict[int, str] = {}
        self.is_covered = False
        """Whether every folder was already watched when the latest walk began."""
        self.written: set[str] = set()
        """These are checked each time, because a write through a memory map sends no event."""

    def update(self) -> set[str]:
        """Returns the names whose stamps have changed."""
        if not self._take_events():
            old, self.stamps = self.stamps, stamps_in(self.folder.path, self.folder.skipped)
            self._watch()
            return {name for name, _ in old.items() ^ self.stamps.items()}
        changed = set()
        for name in self.written:
            if (stamp := stamp_of(self.folder.path + name)) != self.stamps.pop(name, None):
                changed.add(name)
            if stamp:
                self.stamps[name] = stamp
        self.written &= self.stamps.keys()
        return changed

    def _take_events(self) -> bool:
        """Returns whether ``written`` now has all names that may have changed."""
        is_complete = bool(self.watches)
        with contextlib.suppress(BlockingIOError):
            while self.descriptor >= 0:
                events, at = os.read(self.descriptor, 1 << 16), 0
                while at < len(events):
                    watch, mask, _, length = _EVENT.unpack_from(events, at)
                    at += _EVENT.size + length
                    last = os.fsdecode(events[at - length : at].rstrip(b"\0"))
                    if mask & (_OVERFLOW | _IS_FOLDER) or not last or watch not in self.watches:
                        is_complete = False
                    elif (name := f"{self.watches[watch]}/{last}") not in self.folder.skipped:
                        self.written.add(name)
        return is_complete and self.is_covered

    def _watch(self) -> None:
        """An overlay's upper layer gets no events, but it is small anyway."""
        folders = [name for name, stamp in self.stamps.items() if stat.S_ISDIR(stamp.mode)]
        old, self.watches = self.watches, {}
        self.written &= self.stamps.keys()
        if (
            sys.platform != "linux"
            or self.folder.lower
            or len(self.stamps) < _FEW
            or len(folders) > _MOST_FOLDERS
        ):
            return
        library = ctypes.CDLL(None)
        if self.descriptor < 0:
            self.descriptor = library.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
            if self.descriptor < 0:
                return
            weakref.finalize(self, os.close, self.descriptor)
        for name in folders:
            path = os.fsencode(self.folder.path + name)
            self.watches[library.inotify_add_watch(self.descriptor, path, _CHANGES | _DONT_FOLLOW)] = name
        self.is_covered = -1 not in self.watches and self.watches.items() <= old.items()
