"""Merges a Compose file and the files that belong to it (``include``, ``extends``, override files,
``polyarch.yaml``) into one mapping, in which every field has its long form and every path is absolute.

Where Compose is installed, its reading replaces ours, which then only checks limits and provides lines."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.core.limits import COMPOSE
from polyarch.own_systems.description.located_yaml import (
    Map,
    Notes,
    Override,
    Place,
    Text,
    documents,
    load,
    merge,
    place_of,
)  # fmt: skip
from polyarch.own_systems.description.settings import KEYS
from polyarch.own_systems.description.variables import interpolate, is_plain, read_variables
from polyarch.own_systems.readers.compose_config import Rejected, composes_model, located
from polyarch.own_systems.readers.compose_values import MOST_PORTS, as_text, as_variable, is_true

OURS = "polyarch.yaml"
_DEFAULTS = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDES = tuple(
    f"{stem}.override.{end}" for stem in ("compose", "docker-compose") for end in ("yml", "yaml")
)
"""The files that Compose looks for, in its order; it takes the first of each kind."""
_RESOURCES = ("services", "volumes", "networks", "secrets", "configs", "models")
"""What an included file adds to a project."""
FORMER_BUILD = "x-polyarch-build"
"""The field that keeps the build of a service whose command ``polyarch.yaml`` replaces."""
FORMER_IMAGE = "x-polyarch-image"
"""The same for its image."""
_MOST_FILES = 500
_NOT_FOR_COMPOSE = re.compile(r"the limit (for|is) |contains itself|only --on docker fetches")
"""Refusals that stand, because Compose would exhaust the machine or use the network."""


def overrides_of(main: Path) -> list[Path]:
    """The override files that belong to a Compose file."""
    others = [main.with_name(name) for name in _OVERRIDES] if main.name in _DEFAULTS else []
    own = [other for other in others if other.name.startswith(f"{main.stem}.")]
    return [other for other in (others if _is_default(main) else own) if other.is_file()][:1]


def _is_default(main: Path) -> bool:
    """Whether it is the file that Compose takes if it is given none."""
    return main.name == next((name for name in _DEFAULTS if main.with_name(name).is_file()), "")


class Resolved(dict[str, str]):
    """The variables of all env files of a service, as Compose has read them."""


class Sources:
    """The files of a project."""

    def __init__(self, main: Path, environment: Mapping[str, str]) -> None:
        self.main, self.environment = main, environment
        self.notes = Notes(str(main))
        beside = main.parent / ".env"
        self.variables = {**(read_variables(beside, environment) if beside.is_file() else {}), **environment}
        """Variables that files may refer to; the user's environment takes precedence over ``.env``."""
        self.accepted: Mapping[str, Collection[str]] = {}
        """By service, the fields that Compose itself has accepted."""
        self._read = 0
        self._extended: dict[tuple[Path, frozenset[tuple[str, str]]], Map] = {}

    def project(self, overrides: Sequence[str] = (), *, with_ours: bool = True) -> Map:
        """Everything merged, with further ``overrides``; without ``polyarch.yaml`` it is what Docker runs."""
        files = self._files(overrides)
        try:
            self.variables["COMPOSE_PROJECT_NAME"] = self._name(files)
            whole = self._merged(files, files[0].parent, self.variables, ())
        except ValueError as error:
            if _NOT_FOR_COMPOSE.search(str(error)) or not (model := self._ask(files, overrides)):
                raise
            whole = self._adopted(model, _for_lines(self.main), is_read=False)
        else:
            if self._is_within_limits(whole) and (model := self._ask(files, overrides, whole)):
                whole = self._adopted(model, whole, is_read=True)
        ours = self.main.with_name(OURS)
        if with_ours and self.main.name != OURS and ours.is_file():
            whole = _with_ours(whole, self._merged([ours], ours.parent, self.variables, ()))
        return whole

    def _is_within_limits(self, whole: Map) -> bool:
        """Whether Compose can safely be given the project's env files, and reads them as we do."""
        services = [one for one in whole.map("services").values() if isinstance(one, Map)]
        for path in {file["path"] for one in services for file in one.get("env_file") or ()}:
            if not is_plain(Path(path)):
                return False
            try:
                read_variables(Path(path), self.variables, skip=_unless_past_limit)
            except ValueError as error:
                if _NOT_FOR_COMPOSE.search(str(error)):
                    return False
        return is_plain(self.main.parent / ".env")

    def _ask(
        self, files: Sequence[Path], overrides: Sequence[str], ours: Map | None = None
    ) -> dict[str, Any]:
        """Compose's model; empty if Compose is missing or rejects the project."""
        if self.main.name == OURS or (ours is not None and _has_our_forms(ours)):
            return {}
        try:
            return composes_model(
                self.main.parent, files if overrides or not _is_default(self.main) else (), self.environment
            )
        except Rejected as reason:
            self.notes.add(None, f"Compose cannot read the project ({reason}), so Polyarch read it")
            return {}

    def _adopted(self, model: dict[str, Any], ours: Map, *, is_read: bool) -> Map:
        """Compose's model in our long forms.  ``is_read``: ``ours`` is the whole project, not just lines."""
        self.accepted, self.variables["COMPOSE_PROJECT_NAME"] = (
            model.get("services", {}),
            model.get("name", ""),
        )
        theirs, own = located(model, ours, ours.place), ours.map("services")
        services = Map(own.place, places=own.places)
        for name in dict.fromkeys([*own, *theirs.map("services")]):
            if name in theirs.map("services"):
                made = merge(None, _long(theirs["services"][name], own.at(name), self.main.parent))
                services[name] = _with_origins(made, own[name]) if is_read and own.get(name) else made
            elif is_read and own[name] and own[name].get("profiles"):
                services[name] = own[name]  # Compose omits it, and it gets a note
        for kind in _RESOURCES if is_read else ():  # Compose omits the unused ones, too
            theirs[kind] = Map(
                ours.at(kind), {**ours.map(kind), **theirs.map(kind)}.items(), ours.map(kind).places
            )
        return Map(ours.place, {**theirs, "services": services}.items(), ours.places)

    def _name(self, files: Sequence[Path]) -> str:
        """The name of the project, which its files may refer to."""
        name = self.variables.get("COMPOSE_PROJECT_NAME", "")
        for file in () if name else reversed(files):
            if isinstance(given := load(file).get("name"), str):
                try:
                    name = name or interpolate(given, self.variables)
                except ValueError:
                    continue  # it is reported with the file's other problems
        return re.sub(r"[^a-z0-9_-]", "", (name or files[0].absolute().parent.name).lower()).lstrip("_-")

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

    def _merged(
        self, files: Sequence[Path], folder: Path, variables: Mapping[str, str], trail: tuple[Path, ...]
    ) -> Map:
        """A project, or an included one.  Paths in all its files start from ``folder``.  ``trail``: the files
        that include it."""
        whole = None
        for file in files:
            for document in self._documents(file, folder, variables):
                own = document.map("services")
                for entry in _list(merge(None, document.pop("include", None)) or [], document.at("include")):
                    whole = merge(whole, self._included(entry, folder, variables, (*trail, file.resolve())))
                inherited = [(name, self._inherit(name, own, folder, variables, ())) for name in own]
                document["services"] = Map(own.place, inherited, own.places)
                whole = merge(whole, document)
        assert isinstance(whole, Map)
        for service in whole.map("services").values():
            if isinstance(service, Map) and "build" in service:
                service["build"].setdefault("context", str(_absolute(".", folder)))
        return whole

    def _documents(self, path: Path, folder: Path, variables: Mapping[str, str]) -> list[Map]:
        """The documents of a file, in their long forms."""
        self._read += 1
        if self._read > _MOST_FILES:
            raise ValueError(f"{path}: too many files: the limit for a project is {_MOST_FILES}")
        missing: list[str] = []
        found = documents(path, lambda text: interpolate(text, variables, missing.append))
        for name in dict.fromkeys(missing):
            self.notes.add(None, f"${name} is not set: it is empty")
        for document in found:
            services = document.map("services")
            longer = [(name, _long(one, services.at(name), folder)) for name, one in services.items()]
            document["services"] = Map(services.place, longer, services.places)
            for definition in (*document.map("secrets").values(), *document.map("configs").values()):
                if isinstance(definition, Map) and isinstance(definition.get("file"), str):
                    definition["file"] = _absolute(definition["file"], folder)
        return found

    def _included(
        self, entry: Any, folder: Path, variables: Mapping[str, str], trail: tuple[Path, ...]
    ) -> Map:
        place = place_of(entry, Place(str(trail[-1]), 1))
        entry = entry if isinstance(entry, Map) else Map(place, {"path": entry}.items())
        files = [_file(name, folder, place) for name in _list(entry.get("path") or None, place)]
        COMPOSE.check_depth(len(trail), place)
        if again := [file for file in files if file.resolve() in trail]:
            raise ValueError(f"{place}: {again[0]} includes itself")
        own = (
            folder / as_text(entry["project_directory"])
            if entry.get("project_directory")
            else files[0].parent
        )
        named = [_file(name, folder, place) for name in _list(entry.get("env_file") or [], place)]
        found: dict[str, str] = {}
        for file in named or filter(Path.is_file, [own / ".env"]):
            found |= read_variables(file, variables, earlier=found)
        whole = self._merged(files, own, {**found, **variables}, trail)
        return Map(whole.place, ((key, whole[key]) for key in _RESOURCES if key in whole), whole.places)

    def _inherit(
        self, name: str, services: Map, folder: Path, variables: Mapping[str, str], trail: tuple[str, ...]
    ) -> Any:
        """A service merged with the one that it extends."""
        service = services[name]
        if not isinstance(service, Map) or not service.get("extends"):
            return service
        place, told = service.at("extends"), merge(None, service["extends"])
        if (where := f"{services.place.file}:{name}") in trail:
            raise ValueError(f"{place}: {name} extends itself")
        COMPOSE.check_depth(len(trail), place)
        other = as_text(told.get("service") if isinstance(told, Map) else told)
        if isinstance(told, Map) and told.get("file"):
            file = Path(os.path.normpath(_file(told["file"], folder, place)))
            if (key := (file, frozenset(variables.items()))) not in self._extended:
                self._extended[key] = self._documents(file, file.parent, variables)[-1].map("services")
            services, folder = self._extended[key], file.parent
        if other not in services:
            raise ValueError(
                f"{place}: {services.place.file} has no service {other}; it has: {', '.join(services)}"
            )
        base = self._inherit(other, services, folder, variables, (*trail, where))
        own = Map(service.place, ((k, v) for k, v in service.items() if k != "extends"), service.places)
        return merge(merge(None, base), own)


def _unless_past_limit(message: str) -> None:
    if _NOT_FOR_COMPOSE.search(message):
        raise ValueError(message)


def _has_our_forms(whole: Map) -> bool:
    """Whether a file uses what only Polyarch reads: its settings, or a command without an image."""
    services = [one for one in whole.map("services").values() if isinstance(one, Map)]
    return bool(whole.keys() & KEYS - {"services"}) or any(
        not one.keys() & {"image", "build"} for one in services
    )


def _for_lines(main: Path) -> Map:
    """A file as it is written; empty if only Compose can read it."""
    try:
        whole = load(main)
        whole.map("services")
    except ValueError:
        return Map(Place(str(main), 1))
    return whole


def _with_origins(service: Map, ours: Map) -> Map:
    """Restore what Compose's model omits: how a mount's source was written, and which variables came from the
    shell or from env files."""
    service.places |= ours.places
    for target, entry in service.map("volumes").items():
        if "given" in entry and (own := ours.map("volumes").map(target)).get("source") == entry["source"]:
            entry["given"] = own["given"]
    for made, own, key in (service, ours, "environment"), (service.map("build"), ours.map("build"), "args"):
        made.map(key).update({name: None for name, value in own.map(key).items() if value is None})
    if ours.get("env_file"):
        given = service.map("environment")
        read = {name: given.pop(name) for name in list(given) if name not in ours.map("environment")}
        resolved = Resolved({name: str(value) for name, value in read.items() if value is not None})
        service["env_file"] = [
            Map(one.place, {**one, "resolved": resolved}.items()) for one in ours["env_file"]
        ]
    return service


def _file(name: Any, folder: Path, place: Place) -> Path:
    """An existing file that another one names."""
    if not isinstance(name, str):
        raise ValueError(f"{place}: the path of a file is missing")
    if not os.path.isfile(folder / name):
        remote = "; only --on docker fetches files" if "://" in name or name.startswith("git@") else ""
        raise ValueError(
            f"{place_of(name, place)}: no such file: {name if remote else folder / name}{remote}"
        )
    return folder / name


def _with_ours(whole: Map, ours: Map) -> Map:
    """Apply ``polyarch.yaml``: a command replaces an image, and null removes a service."""
    services = whole.map("services")
    for name, own in ours.map("services").items():
        if own is None:
            services.pop(name, None)
            for other in filter(None, services.values()):
                other.map("depends_on").pop(name, None)
        elif "command" in own and services.get(name):
            if "build" in services[name]:
                services[name][FORMER_BUILD] = services[name]["build"]
            elif "image" in services[name]:
                services[name][FORMER_IMAGE] = services[name]["image"]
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
    if isinstance(service, Override):
        return Override(_long(service.value, place, folder))
    if service is None:
        return None
    if not isinstance(service, Map):
        raise ValueError(f"{place}: a service must be a mapping, with an image, a build or a command")
    return _changed(Map(place, service.items(), service.places), _LONG_FORMS, folder)


def _changed(made: Map, changes: Mapping[str, Callable[[Any, Place, Path], Any]], folder: Path) -> Map:
    """Give the fields of a mapping their long forms; those without a value are removed."""
    for key in [key for key in made if key in changes]:
        value, at = made[key], made.at(key)
        if isinstance(value, Override):
            made[key] = Override(None if value.value is None else changes[key](value.value, at, folder))
        elif value is None:
            del made[key]
        else:
            made[key] = changes[key](value, at, folder)
    return made


def _absolute(path: str, folder: Path) -> Text | str:
    whole = os.path.normpath(folder.absolute() / os.path.expanduser(path))
    return Text(whole, path.place) if isinstance(path, Text) else whole


def _environment(value: Any, place: Place, _: Path) -> Map:
    if isinstance(value, Map):
        return Map(value.place, ((k, as_variable(v, value.at(k))) for k, v in value.items()), value.places)
    made = Map(place)
    for entry in _list(value, place, _):
        if isinstance(entry, Map):
            raise ValueError(f"{entry.place}: write NAME=value in a list, or NAME: value without the dash")
        name, given, text = str(entry).partition("=")
        made[name], made.places[name] = (text if given else None), place_of(entry, place)
    return made


def _list(value: Any, place: Place, _: Path | None = None) -> list[Any]:
    if isinstance(value, Map):
        raise ValueError(f"{place}: this must be a list")
    return value if isinstance(value, list) else [value]


def _ports(value: Any, place: Place, _: Path) -> list[Any]:
    ports = _list(value, place)
    if len(ports) > MOST_PORTS:
        raise ValueError(f"{place_of(ports[MOST_PORTS], place)}: too many entries: the limit is {MOST_PORTS}")
    return ports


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
    return _changed(
        Map(made.place, made.items(), made.places), {"context": _context, "args": _environment}, folder
    )


def _context(value: Any, place: Place, folder: Path) -> str:
    context = as_text(value)
    return context if "://" in context or context.startswith("git@") else _absolute(context, folder)


def _needs(value: Any, place: Place, folder: Path) -> Map:
    made = _named("service")(value, place, folder)
    usual = {"condition": "service_started", "required": True}
    longer = ((name, one or Map(made.at(name), usual.items())) for name, one in made.items())
    return Map(made.place, longer, made.places)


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
        given = as_text(entry.get("source"))
        if not isinstance(target, str) or not target.startswith("/"):
            raise ValueError(f"{at}: a volume needs an absolute path in the container, as in ./data:/data")
        entry = Map(at, {**entry, "read_only": is_true(entry.get("read_only"))}.items())
        if entry.get("type") == "bind":
            entry = Map(at, {**entry, "source": _absolute(given, folder), "given": given}.items())
        target = os.path.normpath(f"/{target.lstrip('/')}")
        made[target], made.places[target] = Override(entry), at  # a later file replaces the whole entry
    return made


_LONG_FORMS: dict[str, Callable[[Any, Place, Path], Any]] = {
    "environment": _environment,
    "labels": _environment,
    "env_file": _env_files,
    "build": _build,
    "volumes": _volumes,
    "depends_on": _needs,
    "networks": _named("name"),
    "secrets": _named("source"),
    "configs": _named("source"),
    **dict.fromkeys(("ports", "expose"), _ports),
    **dict.fromkeys(("links", "tmpfs", "profiles"), _list),
}
