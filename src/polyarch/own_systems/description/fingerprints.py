"""Tells whether a system has changed since it was measured."""

from __future__ import annotations

import contextlib
import re
import zlib
from collections.abc import Iterator
from pathlib import Path

from polyarch.core.redaction import redacted_setting
from polyarch.own_systems.description.model import Description, Service

_LARGEST = 1_000_000
_OF_CONTAINERS = ("image", "cpus", "cpuset", "mem_limit")
_FOLDERS = re.compile(r"(?<![\w/:])/(?:[^/\s:]+/)+")


def fingerprints(description: Description) -> dict[str, str]:
    """For each service, a checksum of its command, its variables, and the project's files that the command
    names.  It depends neither on secrets nor on where the project and its programs lie."""
    project, found = Path(description.file).absolute().parent, {}
    for service in description.services:
        variables = {name: value for name, value in service.environment.items() if not name.endswith("PATH")}
        words = [*service.command, *(f"{k}={redacted_setting(v)}" for k, v in sorted(variables.items()))]
        words += [str(service.container.get(key)) for key in _OF_CONTAINERS]
        words.append(str(service.container.get("deploy", {}).get("resources")))
        text = _FOLDERS.sub("", redacted_setting(" ".join(words)).replace(str(project), ""))
        content = text.encode(errors="replace") + b"".join(_named_files(service, project))
        found[service.name] = f"{zlib.crc32(content):08x}"
    return found


def _named_files(service: Service, project: Path) -> Iterator[bytes]:
    """Scripts and settings, but no data, which the system itself may change."""
    for word in re.findall(r"[\w./-]+", " ".join(service.command)):
        is_file = re.search(r"\.(py|[cm]?js|ts|rb|ru|php|sh|ini|conf|cfg|toml|ya?ml)$", word)
        with contextlib.suppress(OSError, ValueError):
            path = service.here(
                str(Path(service.folder, word if is_file else f"{word.replace('.', '/')}.py"))
            )
            if path.is_relative_to(project) and path.is_file() and path.stat().st_size < _LARGEST:
                yield path.read_bytes()
