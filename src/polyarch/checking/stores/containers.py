"""Runs a member's clients in a container, on machines that cannot give them a network of their own.

The container has no network but the hub's sockets.  Its image has the libraries that the adapters import, and
it gets a copy of the small files in the adapter's folder.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import itertools
import json
import os
import re
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.checking.stores.clients import HOST, Launched
from polyarch.checking.stores.inside import WAY
from polyarch.own_systems.sandbox.containers.containers import Containers
from polyarch.own_systems.sandbox.containers.derive import SHARED
from polyarch.own_systems.sandbox.containers.libraries import libraries_of
from polyarch.own_systems.sandbox.containers.own_image import SITE, image_name
from polyarch.own_systems.sandbox.containers.sweeper import LABEL

_INSIDE = "polyarch.checking.stores.inside"
_MOST_FILES, _MOST_BYTES = 1000, 1 << 20
_OF_THIS_MACHINE = re.compile(r"PATH|HOME|TMPDIR|_|PYTHON\w*|LD_\w*|POLYARCH_KERNEL")


class ClientContainers:
    """The containers of one store's clients.  They are removed with the sandbox."""

    image: str

    def __init__(self, engine: Containers, adapter: Path | None) -> None:
        self.engine, self.client, self.adapter = engine, engine.client, adapter
        self.files: dict[str, bytes] = {}
        self.variables: dict[str, str] = {}

    async def prepare(self, modules: Sequence[str]) -> None:
        """Obtain an image with what these modules and the user's adapter import."""
        ours = [HOST, _INSIDE, "polyarch.own_systems.instruments.egress", "msgspec", *modules]
        libraries = await asyncio.to_thread(libraries_of, ours, self.adapter)
        self.image = image_name("clients", libraries)
        await self.engine.obtain_own(self.image, libraries)
        for top in libraries.loose:
            self.files |= {f"{SITE}/{file.relative_to(top.parent)}": data for file, data in _read(top)}
        if self.adapter is not None:
            self.files |= {str(file): data for file, data in _read(self.adapter.parent)}
            self.files[str(self.adapter)] = self.adapter.read_bytes()
        code = b" ".join(
            data for name, data in self.files.items() if name.endswith(".py") or Path(name) == self.adapter
        )
        # The rest of the user's environment may hold secrets that are no business of the engine's machine.
        named = {*re.findall(r"\w+", code.decode(errors="replace"))} & {*os.environ}
        self.variables = {name: os.environ[name] for name in named if not _OF_THIS_MACHINE.fullmatch(name)}

    async def launch(self, way: Mapping[str, Any], socket: str) -> Launched:
        """Start a host that connects to a socket in the folder of the hub's doors."""
        await self.engine.hub.ask("lead_out", path=f"/shared/{socket}", name=socket)
        container = await asyncio.to_thread(self._start, way, socket)

        async def wait() -> None:
            while (await asyncio.to_thread(self.client.inspect_container, container))["State"]["Running"]:
                await asyncio.sleep(0.25)

        return Launched(wait, lambda: self.client.logs(container, tail=20))

    def _start(self, way: Mapping[str, Any], socket: str) -> str:
        from docker.types import Mount

        run, python = self.engine.run, ("python", "-P", "-m")
        options = self.client.create_host_config(
            mounts=[Mount("/shared", f"{run}_{SHARED}")],
            network_mode="none",
            cap_add=["NET_ADMIN"],
            security_opt=["label=disable"],
        )
        container: str = self.client.create_container(
            self.image,
            [*python, _INSIDE, "/polyarch", *python, HOST, f"/shared/{socket}"],
            name=f"{run}-clients-{socket}",
            labels={LABEL: run},
            environment=self.variables,
            working_dir=os.getcwd(),
            host_config=options,
        )["Id"]
        files = {**self.files, f"/polyarch/{WAY}": json.dumps({**way, "contained": True}).encode()}
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as archive:
            for path, data in files.items():
                entry = tarfile.TarInfo(path.lstrip("/"))
                entry.size, entry.mode = len(data), 0o700
                archive.addfile(entry, io.BytesIO(data))
        self.client.put_archive(container, "/", buffer.getvalue())
        self.client.start(container)
        return container


def _read(top: Path) -> Iterator[tuple[Path, bytes]]:
    """The small files at or below a path, the nearest first."""
    for file in itertools.islice(_nearest_first(top), _MOST_FILES):
        with contextlib.suppress(OSError):
            if file.stat().st_size <= _MOST_BYTES:
                yield file, file.read_bytes()


def _nearest_first(top: Path) -> Iterator[Path]:
    paths = [top]
    for path in paths:  # grows meanwhile
        with contextlib.suppress(OSError):
            if path.is_file():
                yield path
            elif path == top or not (path.is_symlink() or (path / "pyvenv.cfg").exists()):
                inner = sorted(path.iterdir())
                paths += [
                    one
                    for one in inner
                    if not re.fullmatch(r"\.(?!env).*|__pycache__|node_modules", one.name)
                ]
