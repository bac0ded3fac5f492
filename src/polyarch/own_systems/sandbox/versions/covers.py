"""Lets the old version see its own files at the paths of the new one, as it did before the update.

The paths must be the same, because a package that is installed in place names them, and so may stored rows.
A folder with changes is covered as a whole by the old one.  If the programs keep data in it, such as a
database of SQLite, it stays shared, and only its changed entries are covered."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from polyarch.own_systems.description.model import Description, Service, Volume
from polyarch.own_systems.readers.compose_mounts import name_for
from polyarch.own_systems.sandbox.spares import sharing_the_project
from polyarch.own_systems.sandbox.versions.older import Older, is_mounted

Cover = tuple[Path, str]
"""The source and the target of a mount."""


def in_place(older: Older, new: Description, data: Collection[Path]) -> Description:
    """The old version as if it lay in the project's folder.  ``data``: the files that are written there."""
    assert older.description is not None
    covers = _Covers(older, data)
    successors = {service.name: service for service in new.services}
    services = []
    for service in sharing_the_project(older.description).services:
        moved = _moved(service, older)
        if service.container:
            services.append(_on_an_engine(moved, covers))
        else:
            successor = successors.get(service.name)
            services.append(_on_local(_with_the_program_of(successor, moved), successor, covers))
    return replace(older.description, services=tuple(services), old_tree=str(older.tree))


class _Covers:
    def __init__(self, older: Older, data: Collection[Path]) -> None:
        self.older, top = older, older.new_tree
        self.data = {path.relative_to(top) for path in data if path.is_relative_to(top)}
        self.changed = {Path(path) for path in older.changed} - self.data
        self.around_data = {folder for path in self.data for folder in path.parents}
        self.around_changes = {folder for path in self.changed for folder in path.parents}

    def over(self, source: str, target: str) -> list[Cover]:
        """The mounts that follow this one, or that replace it if they have its target."""
        if not source or not Path(source).is_relative_to(self.older.new_tree):
            return []
        return [*self._of(Path(source).relative_to(self.older.new_tree), target)]

    def _of(self, path: Path, target: str) -> Iterator[Cover]:
        older = self.older
        old, new = older.tree / path, older.new_tree / path
        if path not in self.around_changes and self.changed.isdisjoint((path, *path.parents)):
            return
        if not old.exists():
            if new.is_dir() and path not in self.around_data:
                yield older.empty, target
        elif path in self.around_data and old.is_dir() and new.is_dir():
            for name in sorted({*os.listdir(old), *os.listdir(new)}):
                yield from self._of(path / name, f"{target}/{name}")
        else:
            yield old, target
            for borrowed in map(Path, older.borrowed):
                if borrowed.is_relative_to(path) and is_mounted(older.new_tree / borrowed):
                    yield older.new_tree / borrowed, f"{target}/{borrowed.relative_to(path)}"


def _moved(service: Service, older: Older) -> Service:
    """All paths lead to the new version's folder, apart from those of its build."""
    old, new = str(older.tree), str(older.new_tree)
    found = _with_paths(service, old, new)
    build = {key: value for key, value in service.container.items() if key == "build"}
    volumes = (replace(v, name=v.name.replace(name_for(old), name_for(new))) for v in found.volumes)
    places = {field: older.in_words(place) for field, place in service.places.items()}
    return replace(
        found, container=found.container | build, volumes=tuple(volumes), places=places, is_older=True
    )


def _with_the_program_of(successor: Service | None, service: Service) -> Service:
    """A local store was chosen for the extensions that its version needs, and the migration needs the new."""
    if successor is None or not service.what or service.what != successor.what:
        return service
    old, new = (os.path.dirname(version.command[0]) for version in (service, successor))
    return _with_paths(service, old, new) if old and new else service


def _with_paths(service: Service, old: str, new: str) -> Service:
    pattern = re.compile(rf"{re.escape(old)}(?![\w.-])")

    def moved(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: moved(inner) for key, inner in value.items()}
        if isinstance(value, list | tuple):
            return [moved(inner) for inner in value]
        return pattern.sub(lambda _: new, value) if isinstance(value, str) else value

    return msgspec.convert(moved(msgspec.to_builtins(service)), Service)


def _on_local(service: Service, successor: Service | None, covers: _Covers) -> Service:
    """A local program also sees the project at its own path."""
    top = str(covers.older.new_tree)
    project = [Volume(source=top, target=top)] if covers.over(top, top) and not service.what else []
    alike = {(v.source, v.target): v for v in (successor.volumes if successor else ())}
    volumes: dict[str, Volume] = {}
    for volume in sorted((*project, *service.volumes), key=lambda volume: volume.target):
        own = covers.over(volume.source, volume.target)
        if own and own[0][1] == volume.target:
            volume = replace(volume, source=str(own.pop(0)[0]))
        elif shared := alike.get(
            (volume.source, volume.target)
        ):  # other hidden files would make another copy
            volume = replace(volume, hidden=shared.hidden)
        volumes = {path: kept for path, kept in volumes.items() if not path.startswith(f"{volume.target}/")}
        volumes[volume.target] = replace(volume, read_only=volume.read_only and not own)
        volumes |= {target: Volume(source=str(source), target=target) for source, target in own}
    return replace(service, volumes=tuple(volumes[target] for target in sorted(volumes)))


def _on_an_engine(service: Service, covers: _Covers) -> Service:
    given: list[Mapping[str, Any]] = service.container.get("volumes", [])
    mounts: dict[str, Mapping[str, Any]] = {}
    for mount in sorted(given, key=lambda mount: mount["target"]):
        own = covers.over(mount["source"], mount["target"]) if mount["type"] == "bind" else []
        mounts = {path: kept for path, kept in mounts.items() if not path.startswith(f"{mount['target']}/")}
        mounts[mount["target"]] = mount
        for source, target in own:
            mounts[target] = {**mount, "source": str(source).replace("$", "$$"), "target": target}
    return replace(service, container={**service.container, "volumes": [*mounts.values()]})
