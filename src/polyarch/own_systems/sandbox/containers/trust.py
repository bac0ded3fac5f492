"""Adds the authority of the stand-ins and the hooks for stacks to containers, before they start."""

from __future__ import annotations

import contextlib
import io
import os
import re
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.instruments.stacks.hooks import has_hooks, hook_files, hook_variables
from polyarch.own_systems.instruments.stand_ins.trust import BUNDLE, VARIABLES, bundles, prefixes
from polyarch.own_systems.sandbox.containers.container import Container


def can_trust(service: Service) -> bool:
    """Whether it is one of the user's programs, and files can be added to its container."""
    return not service.what and not service.container.get("read_only")


def add_variables(definition: dict[str, Any], image: Mapping[str, Any]) -> None:
    """Name the run's bundle in a container's definition, unless it or its image names another."""
    inherited = _environment(image.get("Config") or {})
    ours = {name: path for name, path in VARIABLES.items() if name not in inherited}
    definition["environment"] = ours | definition.get("environment", {})


def add_bundles(container: Container, certificate: bytes, copies: str) -> None:
    """Write the bundles.  ``copies``: the folder of the mounts that belong to the run; all others are the
    user's own files, which the engine would write through to."""
    found = container.client.inspect_container(container.id)
    config, environment = found["Config"], _environment(found["Config"])
    mounts = found.get("Mounts") or ()
    foreign = [one for one in mounts if one["Type"] == "bind" and not one["Source"].startswith(f"{copies}/")]
    around = prefixes(environment, config.get("WorkingDir") or "", (config.get("Cmd") or [""])[0])
    packages = _packages(container, around, environment)
    for path, text in bundles(certificate, environment, packages, container.read).items():
        if path == BUNDLE:
            _write(container, path, text)
        # A link could lead into a writable mount from anywhere.
        elif not any(one["RW"] or PurePosixPath(path).is_relative_to(one["Destination"]) for one in foreign):
            with contextlib.suppress(OSError):  # its volume is read-only
                _write(container, path, text)


def name_hooks(
    containers: Iterable[Container],
    description: Description,
    model: dict[str, Any],
    inspect: Callable[[str], dict[str, Any]],
) -> None:
    """Extend the variables of each container's definition, or those of its image."""
    for container in (one for one in containers if has_hooks(description, one.service)):
        definition = model["services"][container.member.key]
        config, own = inspect(definition["image"]).get("Config") or {}, definition.get("environment", {})
        command = [*container.service.command, *(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
        inherited = {name: value.replace("$", "$$") for name, value in _environment(config).items()}
        definition["environment"] = own | hook_variables(
            container.process, inherited | own, command, description.root
        )


def add_hooks(containers: Iterable[Container], description: Description) -> None:
    """Write the files that ``name_hooks`` has named."""
    for container in (one for one in containers if has_hooks(description, one.service)):
        for path, content in hook_files(description).items():
            _write(container, path, content)


def _environment(config: Mapping[str, Any]) -> dict[str, str]:
    return dict(line.partition("=")[::2] for line in config.get("Env") or ())


def _packages(container: Container, around: Sequence[str], environment: Mapping[str, str]) -> Iterator[str]:
    """The engine cannot list a folder, so Python's version is taken from its image or from its link."""
    version = environment.get("PYTHON_VERSION", "")
    for prefix in around:
        with contextlib.suppress(OSError):
            chunks, found = container.client.get_archive(container.id, f"{prefix}/bin/python3")
            for _ in chunks:  # the engine locks the container while it sends
                pass
            if number := re.search(r"3\.\d+", os.path.basename(found["linkTarget"]) + " " + version):
                yield f"{prefix}/lib/python{number[0]}/site-packages"
                if prefix == "/usr":  # where pip installs on Debian
                    yield f"/usr/local/lib/python{number[0]}/dist-packages"


def _write(container: Container, path: str, text: bytes) -> None:
    packed, entry = io.BytesIO(), tarfile.TarInfo(os.path.basename(path))
    entry.size = len(text)
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.addfile(entry, io.BytesIO(text))
    container.client.put_archive(container.id, os.path.dirname(path), packed.getvalue())
