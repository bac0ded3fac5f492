"""Recognizes files that describe a system, and selects their readers."""

from __future__ import annotations

import functools
import os
import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from polyarch.core.text import decoded
from polyarch.own_systems.description.masking import remember_secrets
from polyarch.own_systems.description.model import Description, Note

_COMPOSE = re.compile(r"(docker-)?compose([.-][\w.-]+)?\.ya?ml|polyarch\.ya?ml")
_PROCFILE = re.compile(r"Procfile(\.[\w.-]+)?|[\w-]+\.Procfile")
_SERVICES = re.compile(r"^(services|include)\s*:", re.MULTILINE)
_APPLICATION = re.compile(r"""^(application|requests)\s*:""", re.MULTILINE)
_OF_KUBERNETES = [re.compile(rf"""(?m)^["']?{field}["']?\s*:""") for field in ("apiVersion", "kind")]
_OURS = ("client", "loadclient")
"""Reserved names: Polyarch's own clients in every run."""


def is_system(name: str) -> bool:
    """Whether the name refers to the user's own system: a file that describes it, or ``$`` and a command
    line."""
    return name.startswith("$ ") or is_system_file(name)


def is_system_file(path: str | Path) -> bool:
    """Whether a file describes a system, judged by its name, or by ``services:`` in a YAML file.  It is not
    executed, and a Python file is never accepted."""
    path = Path(path)
    if path.is_dir():
        return False
    if _COMPOSE.fullmatch(path.name) or _PROCFILE.fullmatch(path.name):
        return True  # even if the file does not exist: ``read`` reports that
    if path.suffix not in (".yaml", ".yml") or not path.is_file():
        return False
    return _is_manifest(path) or (_contains(path, _SERVICES) and not _contains(path, _APPLICATION))


def _is_manifest(path: Path) -> bool:
    return os.path.isfile(path) and all(_contains(path, field) for field in _OF_KUBERNETES)


def _contains(path: Path, pattern: re.Pattern[str]) -> bool:
    with path.open("rb") as file:
        return pattern.search(decoded(file.read(1 << 20), path, errors="replace")) is not None


def is_application_file(path: str | Path) -> bool:
    """Whether a file is read as the description of an application, as all other YAML files are."""
    return Path(path).suffix.lower() in (".yaml", ".yml") and not is_system(str(path))


def is_compose_file(path: str | Path) -> bool:
    """Whether a system's file is one that Compose could read."""
    return (
        Path(path).suffix in (".yaml", ".yml")
        and Path(path).name != "polyarch.yaml"
        and not str(path).startswith("$ ")
        and not (os.path.isfile(path) and _contains(Path(path), _APPLICATION))
    )


def read(
    source: str | Path, environment: Mapping[str, str] | None = None, overrides: Sequence[str] = ()
) -> Description:
    """The system that a Compose file, a Procfile or a ``polyarch.yaml`` describes.

    ``environment`` holds the user's variables (default: those of this process).  The message of a
    ``ValueError`` has one line for each problem: its position, and a remedy.
    """
    path = Path(source)
    environment = os.environ if environment is None else environment
    if _PROCFILE.fullmatch(path.name):
        from polyarch.own_systems.readers.procfile import read_procfile

        return _renamed(_with_requests(read_procfile(path, environment), path, environment))
    from polyarch.own_systems.readers.compose import read_compose
    from polyarch.own_systems.readers.kafka import with_one_broker
    from polyarch.own_systems.readers.replacements import with_added_programs

    return _renamed(with_added_programs(with_one_broker(read_compose(path, environment, overrides))))


def _with_requests(found: Description, path: Path, environment: Mapping[str, str]) -> Description:
    """A Procfile's system with what the settings beside it say about its users."""
    from polyarch.own_systems.description.settings import read_settings, texts
    from polyarch.own_systems.readers.stand_ins import read_stand_ins

    settings, names = read_settings(path, environment), [service.name for service in found.services]
    front, audit = (str(settings.get(key) or "") for key in ("front", "audit"))
    if front and front not in names and front.removesuffix("-service") not in names:
        raise ValueError(f"{settings.at('front')}: unknown front {front!r}; choose from {', '.join(names)}")
    return msgspec.structs.replace(
        found,
        front=front or found.front,
        ask=texts(settings.get("ask")),
        audit=audit,
        stand_ins=read_stand_ins(settings),
        allow=texts(settings.get("allow")),
    )


def _renamed(found: Description) -> Description:
    """The system, in which services with the names of Polyarch's clients are renamed; their host names
    remain."""
    names = {s.name: f"{s.name}-service" for s in found.services if s.name in _OURS}
    if not names:
        return found
    services = [
        msgspec.structs.replace(
            service,
            name=names.get(service.name, service.name),
            aliases=(*service.aliases, *([service.name] if service.name in names else [])),
            needs={names.get(name, name): how for name, how in service.needs.items()},
        )
        for service in found.services
    ]
    notes = [Note(0, f"{name}: reports and --fault call it {other}") for name, other in names.items()]
    front = names.get(found.front, found.front)
    return msgspec.structs.replace(found, services=tuple(services), notes=(*found.notes, *notes), front=front)


def read_command(words: Sequence[str], environment: Mapping[str, str] | None = None) -> Description:
    """A system of one service: ``read_command(("uvicorn", "main:app", "--port", "8000"))``."""
    from polyarch.own_systems.readers.procfile import read_command_line

    return read_command_line(words, os.environ if environment is None else environment)


@functools.lru_cache
def described(source: str, engine: bool = False, overrides: str = "") -> Description:
    """The system described by a file, or by ``$`` and a command line.  ``engine``: for a container engine.
    ``overrides``: further Compose files, one a line.  Its secrets are masked from now on."""
    if source.startswith("$ "):
        found = read_command(shlex.split(source[2:]))
    elif _is_manifest(Path(source)):
        raise ValueError(
            f"{source} is a Kubernetes manifest, which Polyarch cannot run: give it a Compose file that has "
            "a service for each container, with the same image, command and variables"
        )
    elif engine:
        from polyarch.own_systems.readers.containers import read_project

        found = _renamed(read_project(Path(source), os.environ, overrides.splitlines()))
    else:
        found = read(source, overrides=overrides.splitlines())
    remember_secrets(found, os.environ)
    return found
