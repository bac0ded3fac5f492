"""Finds the secrets in a system's files, and masks them in the logs that are kept after a run."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from polyarch.core.redaction import redacted_log, remember, remember_project, spare
from polyarch.own_systems.description.model import Description, Volume

_PIECE = 1 << 14
"""Bytes of a log, in whole lines, that are redacted at a time."""
_SMALL = 200_000
_CONFIGURATION = re.compile(r"\.(conf|cnf|cfg|ini|env|json|properties|toml|ya?ml)$")
_SETTING = re.compile(
    r"""^[ \t"-]*+(?P<name>[\w.-]++)"?[ \t:=]++(?:(["'])(?P<quoted>[^\n]*?)\2|(?P<bare>[^\s;]++))""", re.M
)


def remember_secrets(description: Description, environment: Mapping[str, str]) -> None:
    """From now on, mask the secrets of a system's variables, commands, builds, mounted settings, ``.env`` and
    ``polyarch.yaml``."""
    from polyarch.own_systems.description.settings import read_settings  # a sandbox needs no YAML
    from polyarch.own_systems.description.variables import read_variables

    texts, beside = list[str](), dict[str, str]()
    with contextlib.suppress(OSError, ValueError):  # their readers report that
        beside = read_variables(Path(description.root, ".env"), environment, skip=lambda _: None)
    with contextlib.suppress(OSError, ValueError):
        texts += _texts(read_settings(Path(description.root, "system"), environment))
    named, commands = list(beside.items()), list[str]()
    for service in description.services:
        commands += [shlex.join(service.command), *service.command]  # a word may be a script
        named += service.environment.items()
        named += _of_container(service.container)
        for volume in service.volumes:
            named += _of_mount(volume)
    for secret in description.project.resources.get("secrets", {}).values() if description.project else ():
        named.append(("secret", {**beside, **environment}.get(secret.get("environment"), "")))
        named += _one_line(_small(secret.get("file", "")))
    names = [name for service in description.services for name in (service.name, service.what)]
    remember([*texts, *commands], spared=[description.name, description.file, *names], named=named)
    spared = [description.name, description.file, os.path.abspath(description.root), str(Path.home()), *names]
    spare(spared)
    variables = [
        *beside.values(),
        *(value for one in description.services for value in one.environment.values()),
    ]
    remember_project(
        [*named, *(("", command) for command in commands)],
        generated=[value for value in variables if not os.path.exists(value)],
        spared=spared,
    )


def _of_container(container: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """The settings in a container's health check, its build arguments and its Dockerfile."""
    yield "", shlex.join(container.get("healthcheck", {}).get("test") or ())
    if build := container.get("build"):
        yield from ((name, value or "") for name, value in build.get("args", {}).items())
        file = os.path.join(build.get("context", ""), build.get("dockerfile", ""))
        text = build.get("dockerfile_inline") or _small(file)
        yield "", text
        yield from _settings(re.sub(r"(?im)^\s*ENV\s", "", text))


def _of_mount(volume: Volume) -> Iterator[tuple[str, str]]:
    """The value of a mounted secret, or the settings in a mounted configuration file."""
    is_secret = volume.target.startswith("/run/secrets/")
    if is_secret or _CONFIGURATION.search(volume.target):
        text = volume.content or _small(volume.source)
        yield from _one_line(text) if is_secret else ()
        yield from _settings(text)


def _small(file: str) -> str:
    """The text of a file that is small enough to hold settings; otherwise empty."""
    with contextlib.suppress(OSError):
        if os.path.isfile(file) and os.path.getsize(file) < _SMALL:
            return Path(file).read_text(errors="replace")
    return ""


def _one_line(text: str) -> list[tuple[str, str]]:
    lines = text.strip().splitlines()
    return [("secret", lines[0])] if len(lines) == 1 and len(text) < 1000 else []


def _settings(text: str) -> Iterator[tuple[str, str]]:
    return ((found["name"], found["quoted"] or found["bare"] or "") for found in _SETTING.finditer(text))


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _texts(part)
    elif isinstance(value, str):
        yield str(value)


def redact_logs(description: Description) -> None:
    """Mask the secrets in the logs of a system's processes and builds, which have all ended.  Other files in
    the folder are left alone."""
    names = "|".join(re.escape(service.name) for service in description.services)
    ours = re.compile(
        rf"(?:{names})-(?:[\w-]+\.log|\d+-files|(?:build|pull|setup|migration)\.txt)|(?:compose|traffic)\.txt"
    )
    with contextlib.suppress(OSError):
        for path in [
            Path(description.logs, name) for name in os.listdir(description.logs) if ours.fullmatch(name)
        ]:
            for file in path.iterdir() if path.is_dir() else [path]:
                with contextlib.suppress(OSError):
                    _redact(file)


def _redact(file: Path) -> None:
    with file.open("r+", encoding="utf-8", errors="surrogateescape", newline="") as log:
        pieces = ["".join(lines) for lines in iter(lambda: log.readlines(_PIECE), [])]
        if (masked := list(map(redacted_log, pieces))) != pieces:
            log.seek(0)
            log.writelines(masked)
            log.truncate()
