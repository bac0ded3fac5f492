"""Polyarch's own image, for the hub and the holders.  It is made of this Python and the files that those two
programs load, so it needs no registry."""

from __future__ import annotations

import hashlib
import importlib.util
import io
import json
import os
import py_compile
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import msgspec

from polyarch.own_systems.sandbox.engine import holder
from polyarch.own_systems.sandbox.engine.connection import NotStarted

__all__ = ["HOLDER", "HUB", "image_name", "make_image"]

_PACKAGE = Path(__file__).parents[3]
_PYTHON = os.path.realpath(sys.executable)
_IMPORT = "import polyarch.own_systems.sandbox.engine.hub as hub"
_PROBE = f"""{_IMPORT}
import encodings.idna, json, sys
with open("/proc/self/maps") as maps:
    mapped = [line.split(None, 5)[5].strip() for line in maps if " /" in line and ".so" in line]
print(json.dumps([[getattr(m, "__file__", None) for m in list(sys.modules.values())], mapped]))
"""
_PATH = os.pathsep.join([str(_PACKAGE.parent), str(Path(msgspec.__file__).parents[1])])
_ENVIRONMENT = {
    "PYTHONHOME": f"{sys.base_prefix}:{sys.base_exec_prefix}", "PYTHONPATH": _PATH, "PYTHONUTF8": "1",
    "POLYARCH_KERNEL": "python",
}  # fmt: skip

HUB = (_PYTHON, "-S", "-B", "-c", f"{_IMPORT}; hub.main()")
HOLDER = (_PYTHON, "-S", "-B", holder.__file__)
"""The commands of the two programs."""


def image_name() -> str:
    """The image's name, which changes with its content."""
    folders = ("core", "components", "supervise", "moved", "own_systems/sandbox")
    sources = sorted(file for folder in folders for file in (_PACKAGE / folder).rglob("*.py"))
    digest = hashlib.sha256(repr((HUB, sys.version, msgspec.__version__, _ENVIRONMENT)).encode())
    for source in sources:
        digest.update(source.read_bytes())
    return (
        f"localhost/polyarch-hub:{digest.hexdigest()[:12]}"  # Podman would look for a short name at docker.io
    )


def make_image(client: Any, name: str) -> None:
    """Make the image in the engine."""
    done = subprocess.run(
        [_PYTHON, "-S", "-c", _PROBE], env={**os.environ, **_ENVIRONMENT}, capture_output=True, text=True
    )
    if done.returncode:
        raise NotStarted(f"Polyarch's own image cannot be made: {done.stderr.strip()[-200:]}")
    modules, mapped = json.loads(done.stdout)
    libraries = _by_all_names({*mapped} - {*modules})
    data = [str(file) for file in (_PACKAGE / "core").glob("*.json")]
    archive = _packed(sorted({_PYTHON, *filter(None, modules), *libraries, *data}))
    folders = os.pathsep.join(sorted({os.path.dirname(library) for library in libraries}))
    variables = {**_ENVIRONMENT, "LD_LIBRARY_PATH": folders}
    changes = [f"ENV {key}={json.dumps(value)}" for key, value in variables.items()]
    client.import_image_from_data(archive, repository=name, changes=changes)


def _by_all_names(libraries: set[str]) -> set[str]:
    """The libraries with the links by which they are loaded, and the loader that Python names."""
    found = set(libraries)
    for folder in {os.path.dirname(name) for name in libraries} | {"/lib64", "/lib"}:
        for entry in os.scandir(folder) if os.path.isdir(folder) else ():
            if ".so" in entry.name and os.path.realpath(entry.path) in libraries:
                found.add(entry.path)
    return found


def _packed(files: list[str]) -> bytes:
    """An archive of the files at their own paths, with byte code for the modules."""
    buffer, stored = io.BytesIO(), dict[str, str]()
    with tarfile.open(fileobj=buffer, mode="w") as archive, tempfile.TemporaryDirectory() as scratch:

        def add(path: str, content: bytes = b"", link: str = "") -> None:
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size, entry.mode, entry.linkname = len(content), 0o755, link
            entry.type = tarfile.SYMTYPE if link else tarfile.REGTYPE
            archive.addfile(entry, io.BytesIO(content))

        for file in files:
            first = stored.setdefault(os.path.realpath(file), file)
            add(file, Path(file).read_bytes()) if first == file else add(file, link=first)
            if file.endswith(".py"):
                mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
                py_compile.compile(file, f"{scratch}/code", doraise=True, invalidation_mode=mode)
                cached = Path(importlib.util.cache_from_source(file)).name
                add(str(Path(file).parent / "__pycache__" / cached), Path(scratch, "code").read_bytes())
    return buffer.getvalue()
