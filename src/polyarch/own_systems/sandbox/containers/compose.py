"""Runs Compose on the derived project: builds, pulls and starts."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import itertools
import json
import os
import re
import time
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Any

from polyarch.own_systems.description.logs import cause_in
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.readers.containers import base_images
from polyarch.own_systems.readers.engine import Engine, compose_program
from polyarch.own_systems.sandbox.containers.derive import Derived, Member
from polyarch.own_systems.sandbox.containers.libraries import Libraries
from polyarch.own_systems.sandbox.containers.own_image import BASE, write_context
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.hints import say
from polyarch.runtimes.supervise.guardian import Janitor, Process

_SOURCES = "polyarch.sources"
"""The label of a built image that identifies the files from which it was built."""
_MOST_FILES = 20_000
"""A larger build context is left to the engine's own cache."""
_STEP = re.compile(r"(?:#\d+ \[(?!internal)|Step \d+/\d+|.*(?:Downloading|Extracting|Pull complete))")
_EVERY = 2.0
"""Seconds between two lines of progress."""

Inspect = Callable[[str], dict[str, Any]]
"""Returns the engine's data about an image, or nothing if it has no such image."""


class Compose:
    """The Compose program, for one run."""

    def __init__(
        self, janitor: Janitor, engine: Engine, description: Description, derived: Derived, logs: Path
    ) -> None:
        self.janitor, self.derived, self.logs = janitor, derived, logs
        self.file = janitor.folder / "compose.json"
        self.command = [
            *compose_program(), "--ansi", "never", "--project-name", derived.model["name"],
            "--project-directory", description.root,
        ]  # fmt: skip
        self.environment = {"DOCKER_HOST": engine.host, "BUILDKIT_PROGRESS": "plain", "COMPOSE_MENU": "false"}
        self.running: set[Process] = set()

    def write(self) -> None:
        """Write the derived project, which may hold passwords, into the run's private folder."""
        self.file.write_text(json.dumps(self.derived.model))

    async def run(
        self, *words: str, log: str = "compose", shown: str = "", project: Path | None = None
    ) -> str:
        """Run a command; returns why it failed, or nothing.  ``shown``: the prefix of its progress lines.
        ``project``: a file of Polyarch's own, which is for the engine's processor."""
        file = self.logs / f"{log}.txt"
        begin = read = file.stat().st_size if file.exists() else 0
        variables = self.environment | ({"DOCKER_DEFAULT_PLATFORM": ""} if project else {})
        process = await self.janitor.spawn(
            [*self.command, "--file", project or self.file, *words], log=file, env=variables
        )
        self.running.add(process)
        said = 0.0
        while not process.exited:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(process.wait(), 0.25)
            if shown and time.monotonic() > said + _EVERY:
                text = _text(file, read)
                read += len(text.encode())
                if steps := [line.strip() for line in text.splitlines() if _STEP.match(line)]:
                    say(f"{shown}: {_plain(steps[-1])[:60]}")
                    said = time.monotonic()
        self.running.discard(process)
        if not await process.wait():
            return ""
        last = [line for line in _text(file, begin).splitlines() if line.strip()][-1:]
        return (
            _plain("".join(last) if words[0] != "build" else cause_in(_text(file, begin)))[:300]
            or "it failed"
        )

    async def stop(self) -> None:
        """Kill the commands that still run."""
        for process in list(self.running):
            with contextlib.suppress(OSError):
                await process.kill(whole=True)

    async def obtain_images(self, inspect: Inspect, unbuilt: Collection[str]) -> list[str]:
        """Pull the images that the engine lacks, and build those whose sources have changed, except for the
        services in ``unbuilt``.  Returns the obstacles."""
        services = self.derived.model["services"]
        by_image: dict[str, Member] = {}
        for member in sorted(self.derived.members.values(), key=lambda m: "build" not in services[m.key]):
            by_image.setdefault(services[member.key]["image"], member)
        present = dict(
            zip(by_image, await asyncio.gather(*(asyncio.to_thread(inspect, one) for one in by_image)))
        )
        built = [member for member in by_image.values() if "build" in services[member.key]]
        missing = [member for image, member in by_image.items() if not present[image] and member not in built]
        self.write()
        obstacles = await asyncio.gather(*map(self._pull, missing))
        for member in _after_their_needs([member for member in built if member.service.name not in unbuilt]):
            build, image = services[member.key]["build"], present[services[member.key]["image"]]
            sources = await asyncio.to_thread(_fingerprint, build, inspect)
            if not sources or sources != (image.get("Config", {}).get("Labels") or {}).get(_SOURCES):
                build["labels"] = {**build.get("labels", {}), _SOURCES: sources}
                self.write()
                obstacles.append(await self._build(member))
        return list(filter(None, obstacles))

    async def build_own(self, image: str, libraries: Libraries) -> None:
        """Build one of Polyarch's images; ``ComponentError`` if that fails."""
        folder = self.janitor.folder / image.rpartition("/")[2].partition(":")[0]
        await asyncio.to_thread(write_context, folder, libraries)
        service = {"image": image, "build": str(folder).replace("$", "$$")}
        (project := folder / "compose.json").write_text(json.dumps({"services": {"own": service}}))
        say(f"building {folder.name} from {BASE} (once)")
        log = f"{folder.name}-build"
        if error := await self.run("build", log=log, shown=f"building {folder.name}", project=project):
            raise ComponentError(f"Polyarch's own image cannot be built from {BASE} ({error}): see {log}.txt")

    async def _pull(self, member: Member) -> str:
        service, image = member.service, self.derived.model["services"][member.key]["image"]
        say(f"pulling {image}")
        if error := await self.run("pull", member.key, log=f"{service.name}-pull", shown=f"pulling {image}"):
            return (
                f"{service.place('image')}: {service.name}: {image} cannot be pulled ({error}): "
                "check its name, and docker login"
            )
        return ""

    async def _build(self, member: Member) -> str:
        service = member.service
        say(f"building {service.name}")
        if error := await self.run(
            "build", member.key, log=f"{service.name}-build", shown=f"building {service.name}"
        ):
            name = service.name
            return f"{service.place('build')}: {name} cannot be built ({error}): see {name}-build.txt"
        return ""


def _after_their_needs(members: list[Member]) -> list[Member]:
    """One image may be the base of another, which then depends on it."""
    needed = {name for member in members for name in member.service.needs}
    return sorted(members, key=lambda member: member.service.name not in needed)


def _fingerprint(build: dict[str, Any], inspect: Inspect) -> str:
    """Changes with the build's settings, files and base images; empty if that cannot be told quickly."""
    context = build["context"].replace("$$", "$")
    if (
        not os.path.isdir(context)
        or build.get("additional_contexts")
        or build.get("no_cache")
        or build.get("pull")
    ):
        return ""
    walk = (
        os.path.join(folder, name) for folder, inner, files in os.walk(context) for name in (*inner, *files)
    )
    paths = sorted(itertools.islice(walk, _MOST_FILES))
    bases = base_images(build)
    if any("$" in base for base in bases):
        return ""
    digest = hashlib.sha256(
        json.dumps([build, [inspect(one).get("Id") for one in bases]], sort_keys=True).encode()
    )
    for path in [os.path.join(context, build.get("dockerfile", "")), *paths]:
        with contextlib.suppress(OSError):
            found = os.lstat(path)
            changed = (0, 0) if os.path.isdir(path) else (found.st_size, found.st_mtime_ns)
            digest.update(repr((path, found.st_mode, changed)).encode())
    return digest.hexdigest()[:16] if len(paths) < _MOST_FILES else ""


def _text(file: Path, offset: int) -> str:
    with file.open("rb") as log:
        log.seek(offset)
        return log.read().decode(errors="replace")


def _plain(line: str) -> str:
    """A line without terminal codes."""
    return "".join(filter(str.isprintable, re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", line))).strip()
