"""Finds the installed libraries that Python files need, so that an image can get the same ones."""

from __future__ import annotations

import ast
import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from importlib import metadata
from pathlib import Path
from typing import NamedTuple

from polyarch.own_systems.readers.engine import NotStarted

_PROBE = """
import contextlib, json, os, sys
before, answer = set(sys.modules), os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
for name in sys.argv[1:]:
    with contextlib.suppress(Exception):  # the program itself will report it
        __import__(name)
import encodings.idna, socket
mapped = []
with contextlib.suppress(OSError), open("/proc/self/maps") as maps:
    with contextlib.suppress(OSError):
        socket.gethostbyname("localhost")  # an older C library loads its resolver only now
    mapped = [line.split(None, 5)[5].strip() for line in maps if " /" in line and ".so" in line]
files = {name: getattr(module, "__file__", None) for name, module in list(sys.modules.items())}
files = {name: file for name, file in files.items() if isinstance(file, str)}
print(json.dumps([files, sorted(set(files) - before | set(sys.argv[1:])), mapped]), file=answer, flush=True)
os._exit(0)
"""


class Libraries(NamedTuple):
    """What a program needs besides Python and Polyarch."""

    modules: tuple[str, ...]
    """The modules that it imports."""
    distributions: tuple[str, ...]
    loose: tuple[Path, ...] = ()
    """Modules and packages that no distribution has installed, such as those on ``PYTHONPATH``."""


class Loaded(NamedTuple):
    """A new interpreter after some imports."""

    files: dict[str, str]
    """By module."""
    imported: list[str]
    """The modules that are there because of those imports."""
    shared_objects: list[str]


def load(modules: Iterable[str]) -> Loaded:
    """Import modules in another process."""
    done = subprocess.run(
        [sys.executable, "-P", "-c", _PROBE, *modules],
        env={**os.environ, "POLYARCH_KERNEL": "python"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        errors="replace",
    )
    if not done.stdout:
        raise NotStarted(f"Polyarch's own image cannot be made: {done.stderr.strip()[-200:]}")
    return Loaded(*json.loads(done.stdout))


def libraries_of(modules: Sequence[str], script: Path | None = None) -> Libraries:
    """What these modules and a script need.  Neither the script nor the modules beside it are run."""
    wanted = sorted({*modules, *(_imports(script) if script else ())})
    loaded, providers = load(wanted), metadata.packages_distributions()
    names, loose = set(), []
    for top in sorted({name.partition(".")[0] for name in loaded.imported} - {"polyarch"}):
        file = Path(loaded.files.get(top, ""))
        if top in sys.stdlib_module_names or file.parent == Path(os.__file__).parent:
            continue
        names |= {*providers.get(top, ())}
        installed = any(file in files_of(name).values() for name in providers.get(top, ()))
        if top in loaded.files and not installed:
            loose.append(file.parent if file.stem == "__init__" else file)
    return Libraries(tuple(wanted), with_requirements(names), tuple(loose))


def _imports(script: Path) -> Iterator[str]:
    """The libraries that a script and the modules beside it import, also inside functions."""
    files = [script]
    for file in files:  # grows meanwhile
        with contextlib.suppress(SyntaxError, ValueError, OSError):  # reported when it runs
            for node in ast.walk(ast.parse(file.read_bytes())):
                names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
                if isinstance(node, ast.ImportFrom) and node.module and not node.level:
                    names = [node.module]
                for name in names:
                    top = name.partition(".")[0]
                    beside = [*script.parent.glob(f"{top}.py"), *script.parent.glob(f"{top}/**/*.py")]
                    files += [one for one in beside if one not in files]
                    if top not in sys.stdlib_module_names:
                        yield name


def with_requirements(names: Iterable[str]) -> tuple[str, ...]:
    """A library may import what it requires only when it is used."""
    found, waiting = set[str](), list(names)
    for name in waiting:  # grows meanwhile
        with contextlib.suppress(metadata.PackageNotFoundError):
            one = metadata.distribution(name)
            if one.name not in found and one.name != "polyarch":
                found.add(one.name)
                required = (line for line in one.requires or () if "extra" not in line.partition(";")[2])
                waiting += [re.split(r"[^\w.-]", line)[0] for line in required]
    return tuple(sorted(found))


def files_of(distribution: str) -> dict[str, Path]:
    """Its files by their paths below site-packages, without byte code, or the URL from which it came."""
    return {
        str(file): Path(file.locate())
        for file in metadata.files(distribution) or ()
        if ".." not in file.parts and file.suffix != ".pyc" and file.name != "direct_url.json"
    }


def is_compiled(distribution: str) -> bool:
    """Whether its files work only on this kind of machine."""
    return any(re.search(r"\.(so|dylib)(\.\d+)*$", name) for name in files_of(distribution))
