"""Finds reasons to fear that the old version's programs are really the new ones.

The old version has its own sources, but a local program takes its packages and its built files from this
machine.  The names in this file can only withhold a verdict."""

from __future__ import annotations

import contextlib
import filecmp
import json
import os
import re
import shutil
import tomllib
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

from polyarch.own_systems.description.located_yaml import load
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.readers.containers import base_images
from polyarch.own_systems.sandbox.versions.older import PACKAGES, Older, is_below_any

_MANIFESTS = (
    "*requirements*.txt", "*requirements*.in", "*requirements/*", "*constraints*.txt", "*.lock", "*-lock.*",
    "*package.json", "*pyproject.toml", "*setup.py", "*setup.cfg", "*Pipfile", "*Gemfile", "*go.mod",
    "*pom.xml", "*.gradle", "*.gradle.kts", "*composer.json", "*Cargo.toml", "*environment.yml",
)  # fmt: skip
_INSTALLS = re.compile(r"(?i)^\s*(FROM|ARG)\s|\binstall\b|\badd\s+\S+@|==\d")
"""The lines of a Dockerfile that choose packages."""
_COMPILED = (
    ".go",
    ".java",
    ".kt",
    ".scala",
    ".rs",
    ".c",
    ".cc",
    ".cpp",
    ".cs",
    ".ts",
    ".tsx",
    ".ex",
    ".swift",
)
_PROGRAMS = (".js", ".mjs", ".cjs", ".jar", ".war", ".dll", ".pex", ".py")
_OWN_PACKAGES = "Give --since a folder with the old version and its own .venv or node_modules"


def doubts(older: Older, new: Description, programs: list[str]) -> list[str]:
    """Clauses; none if the old version's own code will run.  ``programs``: the user's own services."""
    assert older.description is not None
    before = {service.name: service for service in older.description.services}
    pairs = [(before[now.name], now) for now in new.services if now.name in before and now.name in programs]
    found = [doubt for old, now in pairs for doubt in _Pair(older, new, old, now).doubts()]
    return [*dict.fromkeys(found)]


class _Pair:
    """One program in both versions."""

    def __init__(self, older: Older, new: Description, old: Service, now: Service) -> None:
        self.older, self.new, self.old, self.now = older, new, old, now

    def doubts(self) -> Iterator[str]:
        name, cure = self.now.name, _OWN_PACKAGES
        if self.now.container:
            yield from self._shared_base()
            cure = "Build its image in the Compose file, or give --since a file that names the old image"
        if self._has_own_packages:
            return
        if not self.now.container and (image := self._old_image()) != self._image(Path(self.new.file)):
            yield f"the old {name} needs the image {image}, but runs the new local program. {cure}"
        elif manifest := next(filter(self._needs_other_packages, self.older.changed), ""):
            yield f"{manifest} has changed, but the old {name} runs with the new packages. {cure}"
        elif copy := next(filter(None, map(self._installed_copy, self.older.changed)), ""):
            yield f"the old {name} may import the new code, which is installed in {copy}. {cure}"
        elif built := self._built_file():
            yield f"the old {name} runs {built}, which was not built from the old sources. {cure}"

    @property
    def _has_own_packages(self) -> bool:
        if self.now.container:
            has_own_image = self.old.container.get("image") != self.now.container.get("image")
            mounts_packages = any(Path(path).name in PACKAGES for path in self.older.borrowed)
            is_mounted = any(mount["type"] == "bind" for mount in self.old.container.get("volumes", ()))
            return (has_own_image or "build" in self.old.container) and not (mounts_packages and is_mounted)
        if any(
            Path(path).name in PACKAGES and (self.older.tree / path).is_dir() for path in self.older.changed
        ):
            return True
        old, now = self._program(self.old), self._program(self.now)
        if old is None or now is None or old.is_relative_to(self.older.tree):
            return False
        return old.name == now.name and old != now  # such as the same program in another environment

    def _program(self, service: Service) -> Path | None:
        folders = map(service.here, service.environment.get("PATH", "").split(os.pathsep))
        path = os.pathsep.join(str(self._lent(folder)) for folder in folders)
        found = shutil.which(service.here(service.command[0]), path=path)
        return Path(found) if found else None

    def _lent(self, folder: Path) -> Path:
        """The project's own folder, if the old version only borrows it."""
        older = self.older
        if any(folder.is_relative_to(older.tree / borrowed) for borrowed in older.borrowed):
            return older.new_tree / folder.relative_to(older.tree)
        return folder

    def _shared_base(self) -> Iterator[str]:
        built = {
            service.container.get("image") for service in self.new.services if "build" in service.container
        }
        for base in base_images(self.old.container.get("build") or {}):
            if built & {base, base.removesuffix(":latest")}:
                yield f"the old {self.old.name} is built on {base}, which holds the new version"

    def _old_image(self) -> str:
        return self._image(self.older.file)

    def _image(self, file: Path) -> str:
        """As written, since a local program ignores it."""
        with contextlib.suppress(ValueError, OSError):
            return str(load(file).map("services").map(self.now.name).get("image") or "")
        return ""

    def _needs_other_packages(self, path: str) -> bool:
        """An added package does not disturb the old version."""
        is_a_dockerfile = "Dockerfile" in Path(path).name
        if not is_a_dockerfile and not any(fnmatch(path, pattern) for pattern in _MANIFESTS):
            return False
        gone = _wanted(self.older.tree / path) - _wanted(self.older.new_tree / path)
        return any(map(_INSTALLS.search, gone)) if is_a_dockerfile else bool(gone)

    def _installed_copy(self, path: str) -> str:
        """The folder of packages that has a changed source file in another version than the old one."""
        old, parts = self.older.tree / path, Path(path).parts
        if self.now.container or not old.is_file() or old.suffix != ".py":
            return ""
        program = self._program(self.now)
        for packages in program.parents[1].glob("lib/python*/site-packages") if program else ():
            for first in range(max(1, len(parts) - 1)):  # a lone name may be that of any module
                copy = Path(packages, *parts[first:])
                if copy.is_file() and not filecmp.cmp(copy, old, shallow=False):
                    return str(packages)
        return ""

    def _built_file(self) -> str:
        """The file of its command that Git does not track; or its program, if compiled sources differ."""
        named = [*self._named_files()]
        for path in named:
            is_borrowed = is_below_any(path, self.older.borrowed)
            if self.older.changed and is_borrowed and _is_built(self.older.new_tree / path):
                return path
        own = [path for path in named if not is_below_any(path, self.older.borrowed)]
        has_compiled_changes = any(path.endswith(_COMPILED) for path in self.older.changed)
        return os.path.basename(self.old.command[0]) if has_compiled_changes and not own else ""

    def _named_files(self) -> Iterator[str]:
        """Those of the project that its command names, also as modules."""
        tree, folder = self.older.tree, self.old.container.get("working_dir") or self.old.folder
        for word in re.findall(r"[\w./-]+", " ".join(self.old.command)):
            for name in word, f"{word.replace('.', '/')}.py":
                file = Path(os.path.normpath(self.old.here(os.path.join(folder, name))))
                if file.is_relative_to(tree):
                    path = file.relative_to(tree)
                    if file.exists() or (self.older.new_tree / path).exists():
                        yield str(path)


def _is_built(file: Path) -> bool:
    """Whether it may be a program, and not a setting, data or an installed package."""
    is_a_program = file.suffix in _PROGRAMS or os.access(file, os.X_OK)
    return file.is_file() and is_a_program and {*file.parts}.isdisjoint(PACKAGES)


def _wanted(manifest: Path) -> set[str]:
    """Its entries, without the project's own version where that can be told apart."""
    try:
        text = manifest.read_text(encoding="utf-8-sig", errors="replace")
    except OSError:
        return set()
    with contextlib.suppress(ValueError, AttributeError, TypeError):
        if manifest.name == "package.json":
            return {*map(str, json.loads(text).get("dependencies", {}).items())}
        if manifest.name == "pyproject.toml" and "project" in (given := tomllib.loads(text)):
            extras = given["project"].get("optional-dependencies", {}).values()
            return {*given["project"].get("dependencies", ()), *(name for extra in extras for name in extra)}
    lines = (line.strip().rstrip(",\\ ") for line in text.splitlines())
    return {line for line in lines if line and not line.startswith(("#", "//"))}
