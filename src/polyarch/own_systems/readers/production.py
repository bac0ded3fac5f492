"""Finds the development servers that a Compose override file starts, and writes a further file that restores
the commands of the main one.  The override's other settings stay, because they publish ports and keep
the application away from real mail servers and databases."""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.located_yaml import Map, Override, load, merge
from polyarch.own_systems.readers.compose_merge import Sources, overrides_of
from polyarch.own_systems.readers.compose_values import as_text

_DEVELOPMENT = re.compile(
    r"(?<![\w/.-])(--(reload|debug|watch|hot|inspect)|runserver\w*|nodemon|watch(files|medo)?|debugpy|air"
    r"|([\w./-]*[:_./-])?(dev|develop|development)([:_.-][\w.:-]*)?|flask\b.*\brun|artisan serve|ng serve"
    r"|spring-boot:run|bootRun)(?![\w/-])",
    re.IGNORECASE,
)
_PROGRAM = "command", "entrypoint"


def is_for_development(command: Any) -> bool:
    """Whether a command, or the name of a build's stage, is that of a development server."""
    words = command if isinstance(command, list | tuple) else [command]
    return _DEVELOPMENT.search(" ".join(map(as_text, words))) is not None


def production_override(main: Path) -> tuple[str, list[str]]:
    """The text of that file, and the services that it changes.  Variables stay references."""
    overrides = overrides_of(main)
    if not overrides or Sources(main, os.environ).variables.get("COMPOSE_FILE"):
        return "", []
    usual, lines, services = load(main).map("services"), ["services:"], []
    for name, changed in load(overrides[0]).map("services").items():
        own, changed = usual.get(name), merge(None, changed)
        if isinstance(own, Map) and isinstance(changed, Map) and _starts_another_server(own, changed):
            lines += [f"  {json.dumps(name)}:", *(f"    {line}" for line in _restored(own, changed))]
            services.append(str(name))
    return "\n".join(lines) + "\n" if services else "", services


def _starts_another_server(own: Map, changed: Map) -> bool:
    """Without a command or a build of its own, the service has no server to go back to."""
    if "extends" in own or not own.keys() & {*_PROGRAM, "build"}:
        return False
    return any(map(is_for_development, _program(changed))) and not any(map(is_for_development, _program(own)))


def _program(service: Map) -> list[Any]:
    return [*(service.get(key) for key in _PROGRAM), *_build(service).values()]


def _build(service: Map) -> dict[str, Any]:
    build = service.get("build")
    return (
        {key: build[key] for key in ("target", "dockerfile") if key in build}
        if isinstance(build, Map)
        else {}
    )


def _restored(own: Map, changed: Map) -> Iterator[str]:
    yield from (_field(key, own.get(key)) for key in _PROGRAM if key in changed)
    if _build(changed):
        yield "build:"
        yield from (f"  {_field(key, _build(own).get(key))}" for key in _build(changed))


def _field(key: str, value: Any) -> str:
    value = value.value if isinstance(value, Override) else value
    return f"{key}: {'!reset null' if value is None else json.dumps(value)}"
