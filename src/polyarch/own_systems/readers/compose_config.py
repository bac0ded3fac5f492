"""Asks Compose how it reads a project (``docker compose config``), which needs no engine.

Its answer has no positions.  ``located`` gives each value the line at which our own reader found it."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.located_yaml import Map, Place, Text, place_of
from polyarch.own_systems.readers.compose_values import as_text, command_words
from polyarch.own_systems.readers.engine import NotStarted, compose_program

_PATIENCE = 60
_WARNING = re.compile(r'level=warning msg="(.*variable is not set.*?)"$', re.MULTILINE)
_COMMANDS = ("command", "entrypoint")
_QUOTING = re.compile(
    r"((?i:failed to (?:read|load) .*?: (?:line \d+|invalid template)|unterminated quoted value"
    r"|unexpected character)).*"
)
"""The rest of such a complaint quotes an env file, which may hold passwords."""
_DEFAULTS = [("command", None), ("entrypoint", None), ("networks", {"default": None})]
"""What Compose adds to a service that does not say it."""


class Rejected(Exception):
    """Compose is installed, but gave no usable answer.  The message has its reason."""


def composes_model(folder: Path, files: Sequence[Path], environment: Mapping[str, str]) -> dict[str, Any]:
    """The project as Compose reads it; empty if Compose is not installed or ``POLYARCH_COMPOSE`` is ``off``.
    Without ``files``, Compose looks for them in ``folder``."""
    if environment.get("POLYARCH_COMPOSE") == "off":
        return {}
    try:
        compose_program()
    except NotStarted, OSError:
        return {}
    text = json.dumps(ask_compose(folder, files, environment)[0])
    return dict(json.loads(text.replace("$$", "$")))


def ask_compose(
    folder: Path,
    files: Sequence[Path],
    environment: Mapping[str, str],
    changes: Mapping[str, Any] | None = None,
) -> tuple[dict[str, Any], list[str]]:
    """Compose's model, in which every dollar sign is doubled, and its warnings about variables.  ``changes``
    to the services are applied after the files.  ``Rejected`` never quotes an env file."""
    names = [*(str(file.absolute()) for file in files), *(["-"] if changes else [])]
    command = [*compose_program(), *(word for name in names for word in ("-f", name))]
    try:
        done = subprocess.run(
            [*command, "config", "--format", "json"],
            cwd=folder,
            env=dict(environment),
            input=json.dumps({"services": changes}).replace("$", "$$"),
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=_PATIENCE,
        )
        if done.returncode:
            said = " ".join(line for line in done.stderr.splitlines() if "level=warning" not in line)
            said = _QUOTING.sub(r"\1", said).replace(f"{folder.absolute()}/", "")
            raise Rejected(said.strip()[:500] or "it gave no reason")
        return dict(json.loads(done.stdout)), _WARNING.findall(done.stderr)
    except subprocess.TimeoutExpired:
        raise Rejected(f"it did not answer within {_PATIENCE} s") from None
    except (OSError, ValueError, TypeError) as error:
        raise Rejected(str(error)) from None


def located(value: Any, ours: Any, place: Place, key: str = "") -> Any:
    """A value of Compose's model, in the order and with the positions of ``ours``, or else at ``place``."""
    place = place_of(ours, place)
    if isinstance(value, dict):
        ours = ours if isinstance(ours, Map) else Map(place)
        names = [name for name in dict.fromkeys([*ours, *value]) if name in value]
        names = [name for name in names if name in ours or (name, value[name]) not in _DEFAULTS]
        items = ((name, located(value[name], ours.get(name), ours.at(name), name)) for name in names)
        return Map(place, items, ours.places)
    if not isinstance(value, list):
        return value if value is None or isinstance(value, bool) else Text(str(value), place)
    if key in _COMMANDS and isinstance(ours, str) and _words(ours) == value:
        return ours  # as it was written, so that what Compose cuts off gets its note
    entries = _ranges(value) if key == "ports" else value
    return [located(entry, _counterpart(entry, ours, key), place) for entry in entries]


def _words(line: str) -> list[str] | None:
    try:
        return list(command_words(line)[0])
    except ValueError:
        return None


def _ranges(ports: Sequence[Mapping[str, Any]]) -> list[str]:
    """The ports, which Compose lists one by one.  Unless the machine's is given, they form ranges."""
    found: list[tuple[int, int, str, str]] = []
    for port in ports:
        number, protocol = port["target"], port.get("protocol", "tcp")
        outer = f"{port['published']}:" if port.get("published") else ""
        is_next = bool(found) and not outer and found[-1][1:] == (number - 1, protocol, "")
        found.append((found.pop()[0] if is_next else number, number, protocol, outer))
    return [
        f"{outer}{first}{f'-{last}' * (last > first)}/{protocol}" for first, last, protocol, outer in found
    ]


def _counterpart(entry: Any, ours: Any, key: str) -> Any:
    """The entry of our list, or of our mapping by target or source, that says the same."""
    if isinstance(ours, Map) and isinstance(entry, dict):
        name = entry.get("target" if key == "volumes" else "source", "")
        return ours.get(name) or Text("", ours.at(name))
    for one in ours if isinstance(ours, list) else ():
        if one == entry or (key == "ports" and isinstance(one, str) and as_text(one).endswith(entry)):
            return one
    return None
