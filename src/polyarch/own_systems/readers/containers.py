"""Describes a Compose project as Compose itself reads it (``docker compose config``)."""

from __future__ import annotations

import contextlib
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

from polyarch.own_systems.description.images import is_side_tool, mail_catcher_in
from polyarch.own_systems.description.located_yaml import Map, Place, load
from polyarch.own_systems.description.model import Description, Note, Project, Service, Volume
from polyarch.own_systems.description.settings import FILE, read_settings, texts
from polyarch.own_systems.products.known import product_of
from polyarch.own_systems.products.signs import store_among
from polyarch.own_systems.readers.compose_config import Rejected, ask_compose
from polyarch.own_systems.readers.compose_merge import overrides_of
from polyarch.own_systems.readers.compose_values import as_seconds, check_port_count, host_ports
from polyarch.own_systems.readers.consent import hazards_of
from polyarch.own_systems.readers.engine import NotStarted
from polyarch.own_systems.readers.stand_ins import read_stand_ins

_DEFAULT_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
"""The files that Compose looks for, in its order."""
_GOALS: dict[str, Literal["started", "healthy", "completed"]] = {
    "service_healthy": "healthy",
    "service_completed_successfully": "completed",
}


def local_programs(settings: Map) -> list[str]:
    """The services for which ``polyarch.yaml`` names a program of this machine."""
    services = settings.map("services")
    return [name for name, own in services.items() if own and (isinstance(own, str) or "command" in own)]


def read_project(path: Path, environment: Mapping[str, str], overrides: Sequence[str] = ()) -> Description:
    """The system that Compose would start.  ``overrides``: further Compose files, applied last.
    ``NotStarted`` has Compose's complaint about an invalid file."""
    if not path.is_file():
        raise ValueError(f"no such file: {path}")
    settings = read_settings(path, environment)
    own, programs = settings.map("services"), local_programs(settings)
    changes = {name: fields for name, fields in own.items() if fields and name not in programs}
    model, warnings = _config(path, environment, overrides, changes)
    notes = [Note(0, warning.replace('\\"', "")) for warning in dict.fromkeys(warnings)]
    notes += [Note(0, f"{name} runs in its image, not as the program that {FILE} names") for name in programs]
    places = _places([path, *overrides_of(path), *map(Path, overrides)])
    root, allowed = path.parent.absolute(), texts(settings.get("allow"))
    declared = model.pop("services", None) or {}
    order = [name for name in dict.fromkeys([*places, *declared]) if name in declared]
    wanted = {name: declared[name] for name in order if own.get(name, True) and _replicas(declared[name])}
    services = [_service(name, wanted, places.get(name, {"": str(path)}), root, model) for name in wanted]
    project = Project(resources=model, allow=allowed)
    for service in _needless_side_tools(services, project, root):
        services.remove(service)
        notes.append(
            Note(0, f"{service.name} is left out: it is a side tool, and needs access to the machine")
        )
    if not services:
        raise NotStarted(f"{path}: no service would start; if all have profiles, set COMPOSE_PROFILES")
    front, names = str(settings.get("front") or ""), [service.name for service in services]
    if front and front not in names:
        raise ValueError(f"{settings.at('front')}: front: no service {front}; there are: {', '.join(names)}")
    for address in texts(settings.get("outside")):
        if not re.fullmatch(r"[\w.-]+:\d{1,5}", address):
            raise ValueError(f"{settings.at('outside')}: outside takes host:port, not {address!r}")
    return Description(
        name=model.get("name") or "system", file=str(path), root=str(root), services=tuple(services),
        notes=tuple(notes), front=front, ask=texts(settings.get("ask")),
        audit=str(settings.get("audit") or ""), outside=texts(settings.get("outside")), project=project,
        stand_ins=read_stand_ins(settings),
    )  # fmt: skip


def _config(
    path: Path, environment: Mapping[str, str], overrides: Sequence[str], changes: Mapping[str, Any]
) -> tuple[dict[str, Any], list[str]]:
    """Compose's model of the project, and its warnings about variables."""
    files = [path, *overrides_of(path), *map(Path, overrides)]
    default = next((name for name in _DEFAULT_FILES if path.with_name(name).is_file()), "")
    if default == path.name and not overrides and not changes:
        files = []  # Compose finds them, and follows COMPOSE_FILE
    try:
        return ask_compose(path.parent, files, environment, changes)
    except Rejected as reason:
        raise NotStarted(f"{path}: Compose rejects it: {reason}") from None


def _places(files: Sequence[Path]) -> dict[str, dict[str, str]]:
    """By service, the file and line of each field, and under ``""`` those of the service itself."""
    found: dict[str, dict[str, str]] = {}
    for file in files:
        with contextlib.suppress(ValueError):  # Compose has accepted it, so only the lines are missing
            services = load(file).map("services")
            for name, fields in services.items():
                places = found.setdefault(name, {"": str(services.at(name))})
                places |= {key: str(fields.at(key)) for key in fields} if isinstance(fields, Map) else {}
    return found


def _replicas(container: Mapping[str, Any]) -> int:
    return int(container.get("scale", container.get("deploy", {}).get("replicas", 1)))


def _given_files(container: Mapping[str, Any], model: Mapping[str, Any]) -> Iterator[Volume]:
    """A container's secrets and configs, as far as they are files of this machine or texts."""
    for kind, folder in ("secrets", "/run/secrets"), ("configs", "/"):
        for use in container.get(kind, ()):
            given = model.get(kind, {}).get(use["source"], {})
            target = posixpath.join(folder, use.get("target") or use["source"])
            if "file" in given or "content" in given:
                yield Volume(
                    source=given.get("file", ""), target=target, read_only=True, content=given.get("content")
                )


def _service(
    name: str, containers: Mapping[str, Any], places: dict[str, str], root: Path, model: Mapping[str, Any]
) -> Service:
    container = containers[name]
    command = tuple(map(_single, (*(container.get("entrypoint") or ()), *(container.get("command") or ()))))
    base, default = _dockerfile_hints(container.get("build") or {})
    ports = [p["target"] for p in container.get("ports", ()) if p.get("protocol", "tcp") == "tcp"]
    exposed = [port for entry in container.get("expose", ()) for port in _range(str(entry))]
    check_port_count({*ports, *exposed}, places.get("expose") or places.get("ports") or name)
    mounts = container.get("volumes", ())
    code = [m["source"] for m in mounts if m["type"] == "bind" and Path(m["source"]).is_relative_to(root)]
    policy = container.get("deploy", {}).get("restart_policy")
    restart, _, most = container.get("restart", "no").partition(":")
    if policy is not None:
        restart, most = policy.get("condition") or "any", policy.get("max_attempts")
    conditions = [other.get("depends_on", {}).get(name, {}).get("condition") for other in containers.values()]
    what = product_of(base or container.get("image", ""), command or default) or store_among(name, containers)
    if not what and "build" not in container and len(containers) > 1:  # alone, it is what the user tests
        what = mail_catcher_in(container.get("image", ""))
    return Service(
        name=name,
        command=(container.get("image") or container["build"]["context"], *(command or default)),
        folder=next(iter([*filter(None, [container.get("build", {}).get("context")]), *code]), ""),
        environment={
            key: _single(value)
            for key, value in container.get("environment", {}).items()
            if value is not None
        },
        what=what,
        replicas=_replicas(container),
        ports=tuple(dict.fromkeys((*ports, *exposed))),
        published=tuple(dict.fromkeys(ports)),
        host_ports=host_ports(container.get("ports", ())),
        needs={
            other: _GOALS.get(need.get("condition"), "started")
            for other, need in container.get("depends_on", {}).items()
            if other in containers
        },
        restarts=restart not in ("no", "none"),
        on_failure=int(most or 0) if restart == "on-failure" else None,
        completes="service_completed_successfully" in conditions,
        volumes=tuple(
            Volume(source=m["source"], target=m["target"], read_only=m.get("read_only", False))
            if m["type"] == "bind"
            else Volume(source="", target=m["target"], name=m.get("source", ""))
            for m in mounts
        )
        + tuple(_given_files(container, model)),
        places=places,
        stop_seconds=as_seconds(container.get("stop_grace_period"), 10.0, Map(Place(name, 1))),
        declared_as=name,
        container=container,
    )


def _single(text: str) -> str:
    """Compose's model doubles every ``$``, so that it can be read again."""
    return text.replace("$$", "$")


def _range(entry: str) -> range:
    """The TCP ports of an entry of ``expose``."""
    found = re.fullmatch(r"(\d+)(?:-(\d+))?(?:/tcp)?", entry)
    return range(int(found[1]), min(int(found[2] or found[1]), 65535) + 1) if found else range(0)


def _dockerfile(build: Mapping[str, Any]) -> str:
    with (
        contextlib.suppress(OSError, KeyError),
        Path(build["context"], build["dockerfile"]).open("rb") as file,
    ):
        return file.read(1 << 20).decode("utf-8-sig", errors="replace")
    return str(build.get("dockerfile_inline", ""))


def base_images(build: Mapping[str, Any]) -> list[str]:
    """The images and stages that a Dockerfile's ``FROM`` lines mention."""
    return re.findall(r"^\s*FROM\s+(?:--\S+\s+)*(\S+)", _dockerfile(build), re.MULTILINE | re.IGNORECASE)


def _dockerfile_hints(build: Mapping[str, Any]) -> tuple[str, tuple[str, ...]]:
    """The last base image and command that a Dockerfile mentions.  They only help to name the service and to
    guess its routes: the engine builds the image."""
    commands = re.findall(r"^(?:CMD|ENTRYPOINT)\s+(.*)", _dockerfile(build), re.MULTILINE)
    base = "" if build.get("target") else "".join(base_images(build)[-1:])
    return base, tuple(re.findall(r"[^\s\"',\[\]]+", "".join(commands[-1:])))


def _needless_side_tools(services: Sequence[Service], project: Project, root: Path) -> list[Service]:
    """Dashboards that nothing depends on, and that would need the user's consent."""
    needed = {name for service in services for name in service.needs}
    tools = [s for s in services if is_side_tool(s.container.get("image", "")) and s.name not in needed]
    return [s for s in tools if len(tools) < len(services) and hazards_of(s, project, str(root))]
