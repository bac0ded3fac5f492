"""Finds the files, the appended lines and the rows of SQLite that have changed in some folders, and puts
them back.

It needs only the standard library, because an engine runs it as a program: each line of its input is a
request, and gets a line with the answer.
"""

from __future__ import annotations

import json
import os
import stat
import sys
import threading
from collections.abc import Collection, Sequence
from typing import Any

from polyarch.own_systems.instruments.feeds.contents import Contents
from polyarch.own_systems.instruments.feeds.folders import MOST_FILES, Folder
from polyarch.own_systems.instruments.feeds.history import History
from polyarch.own_systems.instruments.feeds.roots import Roots
from polyarch.own_systems.instruments.feeds.tree import Entry, Tree
from polyarch.own_systems.instruments.feeds.tree_rewind import restore


class Files:
    """What the folders have held at each look."""

    def __init__(self, scratch: str, *, syncs: bool = False) -> None:
        self.scratch, self.contents = scratch, Contents(f"{scratch}/contents", syncs=syncs)
        self.trees: dict[str, Tree] = {}
        self.history: History[tuple[str, str, Entry]] = History()
        self.lock = threading.Lock()
        self.stores: set[str] = set()
        """The services whose files must not be written while they run."""

    def changes(
        self, folders: Sequence[Folder], stores: Collection[str] = (), *, in_full: bool = False
    ) -> dict[str, Any]:
        """The ``changes`` and the ``databases``, each with its store first; what is ``hidden``, with the
        reasons; and the number of the current ``state``.  ``in_full`` adds all ``files`` and ``columns``,
        the numbers of ``rows``, and the ``times`` at which plain files were written."""
        os.makedirs(self.scratch, exist_ok=True)
        found, hidden = list[tuple[object, ...]](), dict[str, str]()
        with self.lock:
            self.stores.update(stores)
            for folder in folders:
                if folder.path not in self.trees:
                    is_opaque = self.stores.issuperset(folder.store.split("+"))
                    self.trees[folder.path] = Tree(folder, self.contents, self.history, is_opaque=is_opaque)
                found += [(folder.store, *row) for row in self.trees[folder.path].look()]
                hidden |= self.trees[folder.path].hidden
            databases = [
                (tree.folder.store, os.path.basename(tree.folder.show(name)))
                for tree in self._readable
                for name in tree.databases
            ]
            seen = {"changes": found, "hidden": hidden, "state": self.history.mark(), "databases": databases}
            return seen | self._inventory() if in_full else seen

    @property
    def _readable(self) -> list[Tree]:
        return [tree for tree in self.trees.values() if not tree.is_opaque]

    def _inventory(self) -> dict[str, Any]:
        files, columns, rows, times = [], [], [], {}
        for tree in self._readable:
            for name, entry in tree.entries.items():
                if not stat.S_ISDIR(entry.mode):
                    files.append((tree.folder.store, tree.folder.show(name), entry.is_database))
                if stat.S_ISREG(entry.mode) and not entry.is_database and tree.counts(name):
                    times[tree.folder.show(name)] = entry.modified
                if entry.is_database and entry.chunks:
                    columns += tree.database(name).columns()
                    rows += tree.database(name).count_rows()
        return {"files": files, "columns": columns, "rows": rows, "times": times}

    def rewind(
        self,
        state: int,
        products: Collection[str] = (),
        below: str = "",
        stopped: Collection[str] = (),
        without: Collection[str] = (),
    ) -> dict[str, Any]:
        """Go from the state of the latest look to another.  Returns the ``state`` reached, and the reasons
        for any ``failures``.  The files of a server are never written; ``products`` have their own feeds.
        ``below``: a folder, if only its plain files are to be put back.  Nothing is written if the files
        of a store differ, unless it is ``stopped``; the result then lists it as ``running``.
        ``without``: the paths of files that are removed."""
        with self.lock:
            difference, failures = self.history.difference_to(state), []
            unwanted = {*without}
            wanted: dict[str, dict[str, Entry | None]] = {path: {} for path in self.trees}
            for path, name, entry in sorted(difference, key=difference.__getitem__):
                is_inside = f"{self.trees[path].folder.show(name)}/".startswith(f"{below}/")
                if below and (entry.is_database or not is_inside or self.trees[path].is_opaque):
                    continue
                if not (server := self.trees[path].server_of(name)):
                    wanted[path][name] = entry if difference[path, name, entry] > 0 else None
                elif server not in products:
                    failures.append(f"{self.trees[path].folder.show(name)} belongs to a {server} server")
            for path, tree in self.trees.items() if without else ():
                wanted[path] |= dict.fromkeys(
                    name for name in tree.entries if tree.folder.show(name) in unwanted
                )
            owners = {
                name for path in wanted if wanted[path] for name in self.trees[path].folder.store.split("+")
            }
            if running := sorted(owners & self.stores - {*stopped}):
                return {"failures": [], "state": self.history.mark(), "running": running}
            for path, tree in self.trees.items():
                if tree.is_too_large:
                    failures.append(f"{tree.folder.shown} has more than {MOST_FILES:,} files")
                else:
                    failures += restore(tree, wanted[path])
            self.history.branch_from(state)
            return {"failures": failures, "state": self.history.mark()}


if __name__ == "__main__":
    files, roots = Files(sys.argv[1], syncs=True), Roots()
    for request in map(json.loads, sys.stdin):
        if "folders" in request:
            volumes = [Folder(*one) for one in request.pop("folders")]
            answer = files.changes([*volumes, *roots.folders.values()], **request)
        elif "process" in request:
            roots.receive(**request)
            answer = {}
        elif "state" in request:
            answer = files.rewind(**request)
        else:  # only whether it is ready
            answer = {}
        print(json.dumps(answer), flush=True)
