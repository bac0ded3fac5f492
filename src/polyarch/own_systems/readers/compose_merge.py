"""Merges a Compose file and the files that belong to it (``include``, ``extends``, override files,
``polyarch.yaml``) into one mapping, in which every field has its long form and every path is absolute."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.own_systems.readers.located_yaml import Map, Notes, Override, Place, Text, load, merge, place_of
from polyarch.own_systems.readers.variables import interpolate, read_variables

__all__ = ["OURS", "Sources", "overrides_of"]

OURS = "polyarch.yaml"
_DEFAULTS = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDES = tuple(
    f"{stem}.override.{end}" for stem in ("compose", "docker-compose") for end in ("yml", "yaml")
)
"""The files that Compose looks for, in its order; it takes the first of each kind."""
_NEVER_INHERITED = ("depends_on", "links", "volumes_from", "extends")


def overrides_of(main: Path) -> list[Path]:
    """The override files that belong to a Compose file."""
    others = [main.with_name(name) for name in _OVERRIDES] if main.name in _DEFAULTS else []
    own = [other for other in others if other.name.startswith(f"{main.stem}.")]
    return [other for other in (others if _is_default(main) else own) if other.is_file()][:1]


def _is_default(main: Path) -> bool:
    """Whether it is the file that Compose takes if it is given none."""
    return main.name == next((name for name in _DEFAULTS if main.with_name(name).is_file()), "")


class Sources:
    """The files of a project."""

    def __init__(self, main: Path, environment: Mapping[str, str]) -> None:
        self.main = main
        self.notes = Notes(str(main))
        beside = main.parent / ".env"
        self.variables = {**(read_variables(beside, environment) if beside.is_file() else {}), **environment}
        """Variables that files may refer to; the user's environment takes precedence over ``.env``."""
        self._loaded: dict[Path, Map] = {}

    def project(self, overrides: Sequence[str] = (), *, with_ours: bool = True) -> Map:
        """Everything merged, with further ``overrides``."""
        first, *others = self._files(overrides)
        whole: Map = merge(None, self._file(first))
        for other in others:
            whole = merge(whole, self._file(other))
        ours = self.main.with_name(OURS)
        if with_ours and self.main.name != OURS and ours.is_file():
            whole = _with_ours(whole, merge(None, self._file(ours)))
        return whole

    def _files(self, overrides: Sequence[str]) -> list[Path]:
        """The Compose files, in the order in which they apply."""
        named = self.variables.get("COMPOSE_FILE", "")
        if not named or overrides or not _is_default(self.main):
            return [self.main, *overrides_of(self.main), *map(Path, overrides)]
        names = named.split(self.variables.get("COMPOSE_PATH_SEPARATOR") or os.pathsep)
        if missing := [name for name in names if not (self.main.parent / name).is_file()]:
            raise ValueError(f"{self.main}: COMPOSE_FILE names {missing[0]}, which does not exist")
        self.notes.add(None, f"COMPOSE_FILE selects the files: {', '.join(names)}")
        return [self.main.parent / name for name in names]

    def _file(self, path: Path, variables: Mapping[str, str] | None = None) -> Map:
        if path in self._loaded:
            return self._loaded[path]
        variables = self.variables if variables is None else variables
        missing: list[str] = []
        whole = load(path, lambda text: interpolate(text, variables, missing.append))
        for name in dict.fromkeys(missing):
            self.notes.add(None, f"${name} is not set: it is empty")
        self._loaded[path] = whole
        services = whole.map("services")
        for name, service in services.items():
            services[name] = self._inherit(_long(service, services.at(name), path.parent), path, (name,))
        for kind in ("secrets", "configs"):
            for definition in whole.map(kind).values():
                if isinstance(definition, Map) and "file" in definition:
                    definition["file"] = _absolute(definition["file"], path.parent)
        included = whole.pop("include", None) or []
        for entry in included if isinstance(included, list) else [included]:
            whole = merge(self._included(entry, path, whole.place), whole)
        self._loaded[path] = whole
        return whole

    def _included(self, entry: Any, by: Path, place: Place) -> Map | None:
        entry = entry if isinstance(entry, Map) else Map(place, {"path": entry}.items())
        paths = entry.get("path")
        whole = None
        for name in paths if isinstance(paths, list) else [paths]:
            if not isinstance(name, str):
                raise ValueError(f"{entry.at('path')}: include needs the path of a file")
            path = by.parent / name
            if not path.is_file():
                raise ValueError(f"{place_of(name, place)}: no such file: {path}")
            beside = path.parent / ".env"
            own = read_variables(beside, self.variables) if beside.is_file() else {}
            whole = merge(whole, self._file(path, {**own, **self.variables}))
        return whole

    def _inherit(self, service: Any, path: Path, trail: tuple[str, ...]) -> Any:
        """A service merged with the one that it extends."""
        if not isinstance(service, Map) or not service.get("extends"):
            return service
        place, told = service.at("extends"), service["extends"]
        name = str(told.get("service") if isinstance(told, Map) else told)
        file = path.parent / told["file"] if isinstance(told, Map) and told.get("file") else path
        if (where := f"{file}:{name}") in trail:
            raise ValueError(f"{place}: {name} extends itself")
        if not file.is_file():
            raise ValueError(f"{place}: no such file: {file}")
        bases = (self._loaded[path] if file == path else self._file(file)).map("services")
        if name not in bases:
            raise ValueError(f"{place}: {file} has no service {name}; it has: {', '.join(bases)}")
        base = self._inherit(_long(bases[name], bases.at(name), file.parent), file, (*trail, where))
        inherited = Map(
            base.place, ((k, v) for k, v in base.items() if k not in _NEVER_INHERITED), base.places
        )
        own = Map(service.place, ((k, v) for k, v in service.items() if k != "extends"), service.places)
        return merge(inherited, own)


def _with_ours(whole: Map, ours: Map) -> Map:
    """Apply ``polyarch.yaml``: a command replaces an image, and null removes a service."""
    services = whole.map("services")
    for name, own in ours.map("services").items():
        if own is None:
            services.pop(name, None)
            for other in filter(None, services.values()):
                other.map("depends_on").pop(name, None)
        elif "command" in own and name in services:
            for replaced in ("image", "build", "entrypoint"):
                services[name].pop(replaced, None)
    ours["services"] = Map(ours.place, ((k, v) for k, v in ours.map("services").items() if v is not None),
                           ours.map("services").places)  # fmt: skip
    merged: Map = merge(whole, ours)
    return merged


def _long(service: Any, place: Place, folder: Path) -> Any:
    """A service with every field in its long form."""
    if isinstance(service, str):  # polyarch.yaml: a command alone
        return Map(place, {"command": service}.items(), {"command": place})
    if service is None:
        return None
    if not isinstance(service, Map):
        raise ValueError(f"{place}: a service must be a mapping, with an image, a build or a command")
    made = Map(place, service.items(), service.places)
    for key, change in _LONG_FORMS.items():
        value, at = made.get(key), made.at(key)
        if isinstance(value, Override):
            made[key] = Override(None if value.value is None else change(value.value, at, folder))
        elif value is not None:
            made[key] = change(value, at, folder)
    return made


def _absolute(path: str, folder: Path) -> Text | str:
    whole = os.path.normpath(folder.absolute() / os.path.expanduser(path))
    return Text(whole, path.place) if isinstance(path, Text) else whole


def _environment(value: Any, place: Place, _: Path) -> Map:
    if isinstance(value, Map):
        return value
    made = Map(place)
    for entry in _list(value, place, _):
        name, given, text = str(entry).partition("=")
        made[name], made.places[name] = (text if given else None), place_of(entry, place)
    return made


def _list(value: Any, place: Place, _: Path) -> list[Any]:
    if isinstance(value, Map):
        raise ValueError(f"{place}: this must be a list")
    return value if isinstance(value, list) else [value]


def _env_files(value: Any, place: Place, folder: Path) -> list[Any]:
    files = []
    for entry in value if isinstance(value, list) else [value]:
        entry = entry if isinstance(entry, Map) else Map(place_of(entry, place), {"path": entry}.items())
        if not isinstance(entry.get("path"), str):
            raise ValueError(f"{place}: env_file needs the path of a file")
        files.append(Map(entry.place, {**entry, "path": _absolute(entry["path"], folder)}.items()))
    return files


def _build(value: Any, place: Place, folder: Path) -> Map:
    made = value if isinstance(value, Map) else Map(place, {"context": value}.items())
    arguments = _environment(made.get("args") or Map(place), place, folder)
    context: Any = made.get("context") or "."
    if "://" not in context and not context.startswith("git@"):
        context = _absolute(context, folder)
    return Map(made.place, {**made, "context": context, "args": arguments}.items(), made.places)


def _named(key: str) -> Callable[[Any, Place, Path], Map]:
    """Convert a list of names, or of mappings with ``key``, to a mapping by name."""

    def change(value: Any, place: Place, _: Path) -> Map:
        if isinstance(value, Map):
            return value
        made = Map(place)
        for entry in _list(value, place, _):
            name = entry.get(key) if isinstance(entry, Map) else entry
            if not isinstance(name, str):
                raise ValueError(f"{place_of(entry, place)}: this entry needs a {key}")
            made[name] = entry if isinstance(entry, Map) else None
            made.places[name] = place_of(entry, place)
        return made

    return change


def _volumes(value: Any, place: Place, folder: Path) -> Map:
    """By target."""
    if isinstance(value, Map):
        return value
    made = Map(place)
    for entry in _list(value, place, folder):
        at = place_of(entry, place)
        if not isinstance(entry, Map):
            parts = str(entry).split(":")
            outer, inner = parts[:2] if len(parts) > 1 else ("", parts[0])
            kind = "bind" if outer.startswith((".", "/", "~")) else "volume"
            entry = Map(at, {"type": kind, "source": outer, "target": inner,
                             "read_only": "ro" in "".join(parts[2:3]).split(",")}.items())  # fmt: skip
        target = entry.get("target")
        given: str = entry.get("source") or ""
        if not isinstance(target, str) or not target.startswith("/"):
            raise ValueError(f"{at}: a volume needs an absolute path in the container, as in ./data:/data")
        if entry.get("type") == "bind":
            entry = Map(at, {**entry, "source": _absolute(given, folder), "given": given}.items())
        made[os.path.normpath(target)], made.places[os.path.normpath(target)] = entry, at
    return made


_LONG_FORMS: dict[str, Callable[[Any, Place, Path], Any]] = {
    "environment": _environment,
    "labels": _environment,
    "env_file": _env_files,
    "build": _build,
    "volumes": _volumes,
    "depends_on": _named("service"),
    "networks": _named("name"),
    "secrets": _named("source"),
    "configs": _named("source"),
    **dict.fromkeys(("ports", "expose", "links", "tmpfs", "profiles"), _list),
}
