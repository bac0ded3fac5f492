"""Puts the entries of a watched folder back.  No write follows a symbolic or a hard link."""

from __future__ import annotations

import contextlib
import errno
import os
import sqlite3
import stat
from collections.abc import Iterator, Mapping

from polyarch.own_systems.instruments.feeds.folders import has_writer, index_of, opened, parent_of
from polyarch.own_systems.instruments.feeds.history import NotRewound
from polyarch.own_systems.instruments.feeds.sqlite import COMPANIONS
from polyarch.own_systems.instruments.feeds.tree import Entry, Tree


def restore(tree: Tree, versions: Mapping[str, Entry | None]) -> list[str]:
    """Give entries these versions, where None removes one.  Returns the reasons for any failures."""
    wanted = {name: entry for name, entry in versions.items() if _is_data(tree, name, entry)}
    failures: dict[str, str] = {}
    for step, is_inside_out in (_remove, True), (_write, False):
        for name in sorted(wanted.keys() - failures.keys(), reverse=is_inside_out):
            try:
                step(tree, name, wanted[name])
            except (OSError, sqlite3.Error, NotRewound) as error:
                failures[name] = getattr(error, "strerror", None) or str(error)
                tree.stale.add(name)
    return [f"{tree.folder.show(name)} cannot be restored: {why}" for name, why in failures.items()]


def _is_data(tree: Tree, name: str, entry: Entry | None) -> bool:
    """A log is not data: a text that has only ever grown, and that its writer keeps open."""
    now = tree.entries.get(name)
    if tree.is_opaque or (now and now.is_database) or (entry and entry.is_database):
        return True
    if not tree.counts(name) or index_of(name):
        return False
    may_be_log = now and stat.S_ISREG(now.mode) and name not in tree.rewritten
    return not (may_be_log and has_writer(tree.folder.path + name))


@contextlib.contextmanager
def _writable_parent(tree: Tree, name: str) -> Iterator[tuple[int, str]]:
    with parent_of(tree.folder, name) as (parent, last), contextlib.ExitStack() as stack:
        mode = stat.S_IMODE(os.fstat(parent).st_mode)
        if name and not mode & stat.S_IWUSR:
            os.chmod(".", mode | stat.S_IWUSR, dir_fd=parent)
            stack.callback(os.chmod, ".", mode, dir_fd=parent)
        yield parent, last


def _remove(tree: Tree, name: str, entry: Entry | None) -> None:
    """Remove what cannot be changed in place."""
    if entry and entry.chunks is None:
        raise NotRewound("it was too large to copy, or could not be read")
    if (now := tree.entries.get(name)) is None:
        return
    with _writable_parent(tree, name) as (parent, last):
        is_linked = stat.S_ISREG(now.mode) and os.lstat(last, dir_fd=parent).st_nlink > 1
        if is_linked and now.is_database:
            raise NotRewound("it has a hard link, which may be outside the run")
        if entry and _kind(entry) == _kind(now) and not is_linked:
            return
        if now.is_database:
            if has_writer(tree.folder.path + name):
                raise NotRewound("the database did not exist yet, and a program has it open now")
            for end in COMPANIONS:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(last + end, dir_fd=parent)
        try:
            (os.rmdir if stat.S_ISDIR(now.mode) else os.unlink)(last, dir_fd=parent)
        except OSError as error:
            if error.errno == errno.ENOTEMPTY and entry is None:
                return  # it holds a log, a socket or a file that the next look reports
            raise
    tree.set(name, None)
    tree.stale.add(name)


def _kind(entry: Entry) -> tuple[int, bool, str]:
    return stat.S_IFMT(entry.mode), entry.is_database, entry.link


def _write(tree: Tree, name: str, entry: Entry | None) -> None:
    if entry is None:
        return
    now = tree.entries.get(name)
    with _writable_parent(tree, name) as (parent, last):
        if now is None:
            _create(parent, last, entry)
        found = os.lstat(last, dir_fd=parent)
        if stat.S_IFMT(found.st_mode) != stat.S_IFMT(entry.mode):
            raise NotRewound("the application has replaced it meanwhile")
        if (found.st_uid, found.st_gid) != entry.owner:
            os.chown(last, *entry.owner, dir_fd=parent, follow_symlinks=False)
        if not entry.link:
            with opened(last, parent=parent) as descriptor:
                os.chmod(descriptor, stat.S_IMODE(entry.mode) | stat.S_IWUSR)
                if entry.is_database:
                    tree.database(name).restore(tree.folder, name, entry.chunks or ())
                elif stat.S_ISREG(entry.mode):
                    _write_file(tree, parent, last, entry)
                os.chmod(descriptor, stat.S_IMODE(entry.mode))
    tree.set(name, entry)
    tree.stale.add(name)


def _create(parent: int, name: str, entry: Entry) -> None:
    if entry.link:
        os.symlink(entry.link, name, dir_fd=parent)
    elif stat.S_ISDIR(entry.mode):
        os.mkdir(name, dir_fd=parent)
    else:
        os.close(os.open(name, os.O_CREAT | os.O_EXCL, 0o600, dir_fd=parent))


def _write_file(tree: Tree, parent: int, name: str, entry: Entry) -> None:
    """Write in place, because a program may have the file open."""
    with opened(name, os.O_RDWR, parent) as file:
        tree.contents.write(file, entry.chunks or ())
        if tree.contents.syncs:
            os.fsync(file)
        os.utime(file, ns=(entry.modified, entry.modified))
        if tree.contents.keep(file, entry.size) not in (entry.chunks, None):
            raise NotRewound("the application has changed it meanwhile")
