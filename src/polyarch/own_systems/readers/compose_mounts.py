"""The files that a Compose service sees: those of its image, its volumes, its secrets and its configs."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

import msgspec

from polyarch.own_systems.description.container_paths import MACHINE
from polyarch.own_systems.description.located_yaml import Map, Notes, Place
from polyarch.own_systems.description.model import Service, Volume
from polyarch.own_systems.products.programs import Program
from polyarch.own_systems.readers.compose_fields import check_name
from polyarch.own_systems.readers.compose_values import as_text, as_texts
from polyarch.own_systems.readers.dockerfile import Image

_DOCKER = "/var/run/docker.sock"
_MACHINES_OWN = {
    f"/etc/{name}" for name in ("localtime", "timezone", "passwd", "group", "hosts", "resolv.conf")
}


class Mounts:
    """Works out the volumes of a project's services."""

    def __init__(self, whole: Map, variables: Mapping[str, str], notes: Notes, wrong: list[str]) -> None:
        """``wrong`` receives the obstacles."""
        self.whole, self.variables, self.notes, self.wrong = whole, variables, notes, wrong
        self.contents: dict[str, str] = {}
        """Project folders that provide the initial content of named volumes."""

    def of(self, told: Map, image: Image) -> dict[str, Volume]:
        """A service's volumes by target.  Adds the mounted files to those of the image."""
        found: dict[str, Volume] = {}
        start = image.folder or "/"
        if start not in MACHINE and (around := image.files.find(start)):
            image.files.merge(start, around, overwrite=False)
        for target, copied in image.files.sources.items():
            found.update(_shown(target, copied, image.ignored))
        volumes = told.map("volumes")
        for target, entry in volumes.items():
            if volume := self._volume(target, entry, volumes.at(target), image):
                # It hides what the image has below it.
                found = {
                    path: one
                    for path, one in found.items()
                    if path in volumes or not path.startswith(f"{target}/")
                }
                found[target] = volume
        for target in as_texts(told.get("tmpfs")):
            target = _absolute("/", target.partition(":")[0])
            found[target] = Volume(source="", target=target, tmpfs=True)
        for kind, folder in ("secrets", "/run/secrets"), ("configs", "/"):
            found.update(self._mounted(kind, folder, told, image))
        for target, text in image.files.texts.items():
            found[target] = Volume(source="", target=target, content=text)
        return found

    def with_contents(self, service: Service) -> Service:
        """All services that share a named volume find the same initial content in it."""
        volumes = (
            msgspec.structs.replace(v, source=self.contents[v.name]) if v.name in self.contents else v
            for v in service.volumes
        )
        return msgspec.structs.replace(service, volumes=tuple(volumes))

    def _volume(self, target: str, entry: Map, place: Place, image: Image) -> Volume | None:
        source, kind, is_read_only = (
            as_text(entry.get("source")),
            entry.get("type", "volume"),
            entry["read_only"],
        )
        definition = self.whole.map("volumes").map(source) if kind == "volume" else Map(place)
        options = definition.map("driver_opts")
        if "bind" in as_text(options.get("o")).split(","):
            kind, source = "bind", os.path.join(os.path.dirname(place.file), as_text(options.get("device")))
            source = os.path.abspath(source)
        if source in (_DOCKER, _DOCKER.removeprefix("/var")):
            self.notes.add(place, "docker.sock is not mounted: local programs run without an engine")
        elif kind == "bind" and target not in _MACHINES_OWN:
            if os.path.exists(source):
                image.files.add(target, Path(source))
                return Volume(source=source, target=target, read_only=is_read_only)
            self.notes.add(place, f"{entry.get('given', source)} does not exist: an empty folder is there")
            return Volume(source="", target=target, name=name_for(source), read_only=is_read_only)
        elif kind == "tmpfs":
            return Volume(source="", target=target, read_only=is_read_only, tmpfs=True)
        elif kind in ("volume", "cluster"):
            if as_text(options.get("type")) == "tmpfs":
                self.notes.add(
                    place, f"{source} keeps its data here, but Docker empties it when its last user stops"
                )
            if definition.get("external") or options or "subpath" in entry.map("volume"):
                self.notes.add(place, f"{source} is a new, empty folder here, and is mounted as a whole")
            content = image.files.find(target)  # its initial content is the image's
            if source and content:
                self.contents.setdefault(source, str(content))
            has_packages = target.endswith("/node_modules") and image.files.find(os.path.dirname(target))
            if source or not (content or has_packages):
                name = source and check_name(source, place)
                return Volume(source="", target=target, name=name, read_only=is_read_only)
        elif kind != "bind":
            self.wrong.append(f"{place}: a volume of the type {kind} cannot be mounted here: use --on docker")
        return None

    def _mounted(self, kind: str, folder: str, told: Map, image: Image) -> dict[str, Volume]:
        """Secrets and configs, which are mounted as files."""
        found, known, used = {}, self.whole.map(kind), told.map(kind)
        for name in used:
            definition = known.map(name)
            target = _absolute(folder, as_text(used.map(name).get("target")) or name)
            source, variable = as_text(definition.get("file")), as_text(definition.get("environment"))
            if name not in known:
                self.wrong.append(f"{used.at(name)}: {name} is not among the {kind} of the file")
            elif "content" in definition or variable in self.variables:
                image.files.texts[target] = self.variables.get(variable, as_text(definition.get("content")))
            elif variable:
                self.wrong.append(
                    f"{definition.at('environment')}: {name} needs the variable {variable}: set it"
                )
            elif not source:
                self.notes.add(known.at(name), f"{name} is not mounted: it is kept outside the project")
            elif not os.path.exists(source):
                self.wrong.append(f"{definition.at('file')}: no such file: {source}")
            else:
                image.files.add(target, Path(source))
                found[target] = Volume(source=source, target=target, read_only=True)
        return found


def name_for(folder: str) -> str:
    """The name of the volume that stands for a folder of the machine."""
    return folder.strip("/").replace("/", "-")[-200:]


def _absolute(folder: str, path: str) -> str:
    return os.path.normpath(f"/{os.path.join(folder, path).lstrip('/')}")


def _shown(target: str, source: Path, ignored: frozenset[Path]) -> dict[str, Volume]:
    """The image's files at ``target``, without hiding those of the machine."""
    if not source.exists() or source in ignored:
        return {}
    if target not in MACHINE:
        hidden = sorted(str(path.relative_to(source)) for path in ignored if path.is_relative_to(source))
        return {target: Volume(source=str(source), target=target, hidden=tuple(hidden))}
    found: dict[str, Volume] = {}
    for inner in sorted(source.iterdir()) if target != "/" and source.is_dir() else ():
        found.update(_shown(os.path.join(target, inner.name), inner, ignored))
    return found


def with_own_folders(
    volumes: dict[str, Volume], program: Program, notes: Notes, told: Map
) -> tuple[Volume, ...]:
    """The volumes, including the folders that belong to the program itself; outer ones come first."""
    volumes = dict(volumes)
    for own in program.volumes:
        if own == "/etc/nginx":  # generated
            volumes = {target: volume for target, volume in volumes.items() if not target.startswith(own)}
        around = [target for target in volumes if own == target or own.startswith(f"{target}/")]
        for target in around:
            if volumes[target].source:
                given = volumes[target].source
                notes.add(
                    told.map("volumes").at(target), f"{program.what} begins with no data: {given} is not used"
                )
                volumes[target] = Volume(source="", target=target, name=name_for(given))
        if not around:
            volumes[own] = Volume(source="", target=own)
    return tuple(volumes[target] for target in sorted(volumes))
