"""Gives an exported plan data of its own, in place of every mount through which it could change the user's.

A folder that a service may write to becomes a new volume.  If it holds source code or settings, the volume
starts with a copy of them, which lacks all databases."""

import os
import posixpath
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

from polyarch.choosing.applications.layout import slug
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.instruments.feeds.sqlite import COMPANIONS, MAGIC
from polyarch.report.deploy.in_git import kept_files

COPIER = "plan-files"
"""The service that fills the volumes."""
NEW_FILES = "data"
"""The folder, beside the plan, of the empty files that replace databases."""
_SETTINGS = ("/etc/", "/usr/local/etc/", "/docker-entrypoint-initdb.d/")
"""The folders in which the images of stores expect settings, not data."""
_SMALLEST_PAGE = 512


def is_sqlite(file: Path) -> bool:
    """Whether a file is an SQLite database, or the journal of one."""
    for suffix in COMPANIONS:
        if file.name.endswith(suffix) and file.name != suffix:
            return is_sqlite(file.with_name(file.name.removesuffix(suffix)))
    if not (file.is_file() and os.access(file, os.R_OK)) or file.stat().st_size % _SMALLEST_PAGE:
        return False
    with file.open("rb") as stream:
        return stream.read(len(MAGIC)) == MAGIC


def literal(text: str | Path) -> str:
    """A text in which Compose finds no variable."""
    return str(text).replace("$", "$$")


class PlanData:
    """The replacements for the bind mounts of one project."""

    def __init__(self, services: Mapping[str, Map], stores: Collection[str], root: Path, folder: str) -> None:
        """``root``: the project's folder.  ``folder``: that of the plan, relative to it."""
        self.services, self.root, self.folder = services, root.resolve(), folder
        self.volumes: dict[Path, str] = {}
        """By folder of the user's: the volume that replaces it."""
        self.files: dict[Path, str] = {}
        """By database file of the user's: the empty file that replaces it."""
        self.read_only: set[Path] = set()
        """The other files that a service could write to."""
        data: set[Path] = set()
        for name, service in services.items():
            for target, source, mount in _binds(service):
                if not mount.get("read_only"):
                    self._replace(source)
                    if name in stores and not f"{target}/".startswith(_SETTINGS):
                        data.add(source)
        self.prepared = [source for source in self.volumes if source not in data]
        """The folders whose volumes ``COPIER`` prepares.  A store's image prepares its own."""
        self.copied = [source for source in self.prepared if self._is_source(source)]
        """Those whose volumes start with a copy."""

    def _replace(self, source: Path) -> None:
        if source in self.volumes or source in self.files:
            return
        name = f"{slug(source.name)}-{len(self.volumes) + len(self.files) + 1}"
        if os.path.isdir(source) or not os.path.exists(source):  # Docker would create a folder
            self.volumes[source] = f"plan-{name}"
        elif source.is_file() and (is_sqlite(source) or not source.stat().st_size):
            self.files[source] = f"{NEW_FILES}/{name}"
        elif source.is_file():
            self.read_only.add(source)

    def _is_source(self, folder: Path) -> bool:
        """Git tells code from data.  Without it, only what lies in the project can be code."""
        if not os.access(folder, os.R_OK | os.X_OK):
            return False
        if (kept := kept_files(folder)) is None:
            return folder.is_relative_to(self.root)
        return any(not Path(file).name.startswith(".git") for file in kept)

    def mounts(self, name: str) -> list[dict[str, Any]]:
        """The mounts that replace those of a service, or hide data that lies within them."""
        service, made = self.services[name], dict[str, dict[str, Any]]()
        for target, source, mount in _binds(service):
            is_read_only = bool(mount.get("read_only"))
            if source in self.read_only and not is_read_only:
                made[target] = {"type": "bind", "source": literal(source), "read_only": True}
            for inner in (*self.volumes, *self.files):
                if not inner.is_relative_to(source):
                    continue
                place = posixpath.normpath(posixpath.join(target, inner.relative_to(source)))
                if inner == source or (os.path.exists(inner) and place not in service.map("volumes")):
                    made[place] = self._instead_of(inner) | ({"read_only": True} if is_read_only else {})
        return [{**mount, "target": literal(target)} for target, mount in made.items()]

    def _instead_of(self, source: Path) -> dict[str, Any]:
        if source in self.files:
            return {"type": "bind", "source": literal(os.path.join(".", self.folder, self.files[source]))}
        return {"type": "volume", "source": self.volumes[source]}

    def needs_the_copier(self, name: str) -> bool:
        """Whether a service must wait for ``COPIER``."""
        filled = {self.volumes[source] for source in self.prepared}
        return any(mount["source"] in filled for mount in self.mounts(name))

    def copier(self, script: Mapping[str, Any]) -> dict[str, Any]:
        """The service ``COPIER``.  ``script``: the mount of ``copy.sh``."""
        mounts, left_out = [script], list[str]()
        for source in self.prepared:
            volume = self.volumes[source]
            mounts.append({"type": "volume", "source": volume, "target": f"/to/{volume}"})
            if source in self.copied:
                target = f"/from/{volume}"
                mounts.append(
                    {"type": "bind", "source": literal(source), "target": target, "read_only": True}
                )
                left_out += [
                    literal(f"./{volume}/{one.relative_to(source)}") for one in self._data_in(source)
                ]
        return {
            "image": "nginx:alpine",
            "entrypoint": ["sh", "/copy.sh", *left_out],
            "volumes": mounts,
            "network_mode": "none",
        }

    def _data_in(self, source: Path) -> Iterator[Path]:
        for folder, folders, files in source.walk():
            replaced = [name for name in folders if folder / name in self.volumes]
            folders[:] = sorted(set(folders) - {*replaced, ".git"})
            yield from (folder / name for name in sorted(replaced))
            yield from (folder / name for name in sorted(files) if is_sqlite(folder / name))

    def notes(self) -> Iterator[str]:
        """What the plan lacks."""
        emptied = [source for source in (*self.volumes, *self.files) if source not in self.copied]
        if lacking := [self._shown(source) for source in emptied if os.path.exists(source)]:
            yield (
                f"the plan starts without the contents of {', '.join(lacking)}; to give it files that it "
                "needs, mount them read-only"
            )
        if self.read_only:
            yield f"the plan cannot write to {', '.join(map(self._shown, sorted(self.read_only)))}"

    def _shown(self, source: Path) -> str:
        return f"./{source.relative_to(self.root)}" if source.is_relative_to(self.root) else str(source)


def _binds(service: Map) -> Iterator[tuple[str, Path, Map]]:
    """The target, the real source and the definition of each bind mount."""
    for target, mount in service.map("volumes").items():
        if mount.get("type") == "bind":
            yield str(target), Path(os.path.realpath(mount["source"])), mount
