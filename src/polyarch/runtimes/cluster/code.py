"""The code that other machines need for a run: this version of Polyarch, and the user's own files."""

from __future__ import annotations

import contextlib
import hashlib
import importlib.abc
import importlib.util
import os
import site
import sys
import sysconfig
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from types import ModuleType
from typing import Any

from polyarch.core.records import Record
from polyarch.runtimes.loading import Enough, only_loading

_OURS = Path(__file__).parents[2]
_SOURCES = (".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".php", ".go", ".sh", ".sql", ".conf")
_COMPARED = 2000
"""Maximum number of a project's source files that are compared between machines."""


class Source(Record):
    """A module of the user's."""

    name: str
    package: bool
    text: bytes


def version() -> str:
    """A hash of Polyarch's source code."""
    found = hashlib.sha256()
    for path in sorted(_OURS.rglob("*.py")):
        found.update(path.relative_to(_OURS).as_posix().encode() + b"\0" + path.read_bytes())
    return found.hexdigest()[:16]


def sources() -> list[Source]:
    """The loaded modules that belong to no installed package: the files named by the user, and their
    imports."""
    installed = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    installed += [*site.getsitepackages(), site.getusersitepackages(), str(_OURS)]
    found = []
    for name, module in list(sys.modules.items()):
        path = Path(getattr(module, "__file__", None) or "")
        own = path.suffix == ".py" and not any(map(path.is_relative_to, installed))
        if own and name != "__main__" and path.is_file():
            found.append(Source(name, path.name == "__init__.py", path.read_bytes()))
    return found


def fingerprints(project: str) -> dict[str, str]:
    """By path, hashes of the source files of a user's own system, without its installed packages."""

    def files() -> Iterator[str]:
        for folder, inner, names in os.walk(project):
            inner[:] = sorted(n for n in inner if n[0] != "." and n not in ("node_modules", "site-packages"))
            yield from (os.path.join(folder, name) for name in sorted(names) if name.endswith(_SOURCES))

    return {path: found for path in islice(files(), _COMPARED) if (found := _hash(path))}


def check_project(project: str, expected: Mapping[str, str]) -> None:
    """``ValueError`` unless this machine has the project with these fingerprints."""
    remedy = "each machine needs a copy of the project at the same path"
    if not os.path.isdir(project):
        raise ValueError(f"{remedy}, but {project} is missing")
    for path, theirs in expected.items():
        if (ours := _hash(path)) != theirs:
            raise ValueError(f"{remedy}, but {path} {'differs' if ours else 'is missing'}")


def _hash(path: str) -> str:
    try:
        return hashlib.sha256(Path(path).read_bytes()).hexdigest()[:16]
    except OSError:
        return ""


class Sent(importlib.abc.MetaPathFinder, importlib.abc.InspectLoader):
    """Imports the user's modules from their transferred source code on first use."""

    def __init__(self, sources: Sequence[Source]) -> None:
        self._sources = {source.name: source for source in sources}

    def find_spec(self, fullname: str, path: Any, target: Any = None) -> Any:
        if fullname in self._sources:
            return importlib.util.spec_from_loader(fullname, self)
        return None

    def is_package(self, fullname: str) -> bool:
        return self._sources[fullname].package

    def get_source(self, fullname: str) -> str:
        return importlib.util.decode_source(self._sources[fullname].text)

    def exec_module(self, module: ModuleType) -> None:
        with contextlib.suppress(Enough), only_loading():  # it may be a script
            super().exec_module(module)


def write(sources: Sequence[Source], folder: Path) -> None:
    """Write the modules into ``folder``, so that they can be imported if it is on the path.  None is
    executed."""
    for source in sources:
        path = folder.joinpath(*source.name.split("."))
        path = path / "__init__.py" if source.package else path.with_name(f"{path.name}.py")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(source.text)
