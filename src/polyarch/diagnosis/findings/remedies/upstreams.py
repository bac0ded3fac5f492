"""Finds nginx's groups of servers in a project's files, and shortens the time for which it avoids one."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.container_paths import CONFIGURATION, Files
from polyarch.own_systems.description.located_yaml import Notes
from polyarch.own_systems.readers.dockerfile import read_dockerfile

_FOLDER = "/etc/nginx"
_UPSTREAM = re.compile(r"\bupstream\s+\S+\s*\{[^{}]*\}")
_SERVER = re.compile(r"#.*|(\bserver\s[^;#{}]+);")
_TIMEOUT = re.compile(r"\s+fail_timeout=\S+")


def with_short_timeouts(text: str) -> str:
    """A configuration in which every server of an upstream is tried again after one second."""

    def server(found: re.Match[str]) -> str:
        return f"{_TIMEOUT.sub('', found[1]).rstrip()} fail_timeout=1s;" if found[1] else found[0]

    return _UPSTREAM.sub(lambda group: _SERVER.sub(server, group[0]), text)


def eager_files(definitions: Sequence[Mapping[str, Any]], root: Path) -> dict[str, str]:
    """The changed configuration files of a service, by their paths in the container.  ``definitions``: what
    each Compose file says about the service."""
    changed = {}
    for name, path in _files(definitions, root).below(_FOLDER):
        with contextlib.suppress(OSError, ValueError):
            text = CONFIGURATION.text(path, "replace").replace("\r\n", "\n")
            if with_short_timeouts(text) != text:
                changed[f"{_FOLDER}/{name}"] = with_short_timeouts(text)
    return changed


def _files(definitions: Sequence[Mapping[str, Any]], root: Path) -> Files:
    """The files that its Dockerfile copies, and those that are mounted over them."""
    files = Files()
    for build in (one["build"] for one in definitions if "build" in one):
        given = build if isinstance(build, Mapping) else {"context": build}
        context = root / str(given.get("context", "."))
        with contextlib.suppress(OSError, ValueError):
            text = (context / str(given.get("dockerfile", "Dockerfile"))).read_text(errors="replace")
            files = read_dockerfile(text, "", context, {}, str(given.get("target", "")), Notes("")).files
    for mount in (mount for one in definitions for mount in one.get("volumes") or ()):
        source, target, *_ = (
            (mount.get("source"), mount.get("target"))
            if isinstance(mount, Mapping)
            else f"{mount}:".split(":")
        )
        if source and target:
            files.add(str(target), root / str(source))
    return files
