"""Polyarch's own images: Python, Polyarch and some libraries, for the hub, the holders and a store's clients.

If the engine can run this machine's programs, an image is packed from this Python, and needs no registry.
Otherwise it is built on Python's public image, where pip installs the libraries that contain machine code.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import platform
import py_compile
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Collection, Mapping
from importlib import metadata
from pathlib import Path
from typing import Any

from polyarch.own_systems.sandbox.containers.libraries import (
    Libraries,
    files_of,
    is_compiled,
    load,
    with_requirements,
)

BASE = f"docker.io/library/python:3.{sys.version_info.minor}-slim"
SITE = "/polyarch/lib"
"""The folder of Polyarch and the libraries in an image."""
_HUB = "polyarch.own_systems.sandbox.containers.hub"
OF_THE_HUB = Libraries(
    (
        _HUB,
        "hpack",
        *(
            f"polyarch.own_systems.instruments.stand_ins.{name}"
            for name in ("authority", "server", "s3_emulator")
        ),
    ),
    with_requirements(("msgspec", "hpack", "trustme", "h11", "aiosmtpd", "moto")),
)
"""It has moto only if that is installed."""
HUB = ("python", "-P", "-B", "-c", f"import {_HUB} as hub; hub.main()")
HOLDER = ("python", "-S", "-B", f"{SITE}/polyarch/own_systems/sandbox/containers/holder.py")
"""The commands of the two programs."""

_PACKAGE = Path(__file__).parents[3]
_PYTHON = os.path.realpath(sys.executable)
_UNUSED = re.compile(
    r"__pycache__|_bundled|(site|dist)-packages|config-.*|_?test.*|_?tkinter.*|idlelib|ensurepip|lib2to3"
    r"|pydoc_data|sitecustomize\.py"
)
_DOCKERFILE = """FROM {base}
RUN {install}
COPY lib {site}
ENV PYTHONUTF8=1 POLYARCH_KERNEL=python PYTHONPATH={site}${{PYTHONPATH:+:$PYTHONPATH}}
RUN {compile}
"""


def can_pack(processor: str) -> bool:
    """Whether an engine with this processor can run this machine's programs."""
    ours = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
    return sys.platform == "linux" and processor == ours


def image_name(role: str = "hub", libraries: Libraries = OF_THE_HUB) -> str:
    """The image's name, which changes with its content.  Podman would look for a short name at docker.io."""
    versions = [(name, metadata.version(name)) for name in libraries.distributions]
    digest = hashlib.sha256(repr((_PYTHON, sys.platform, sys.version, versions)).encode())
    for _, source in sorted(_site(()).items()):
        digest.update(source.read_bytes())
    return f"localhost/polyarch-{role}:{digest.hexdigest()[:12]}"


def write_context(folder: Path, libraries: Libraries) -> None:
    """Write the files from which the engine can build the image."""
    compiled = list(filter(is_compiled, libraries.distributions))
    for name, source in _site({*libraries.distributions} - {*compiled}).items():
        (target := folder / "lib" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)
    pins = [f"{name}=={metadata.version(name)}" for name in compiled]
    ours = [name for name in libraries.modules if name.startswith("polyarch.")]
    imports = "".join(f"try: import {name}\nexcept ImportError: pass\n" for name in ours)
    (folder / "Dockerfile").write_text(
        _DOCKERFILE.format(
            base=BASE,
            site=SITE,
            install=json.dumps(["pip", "install", "--no-cache-dir", "--no-deps", *pins]),
            compile=json.dumps(["python", "-P", "-c", imports]),  # the public image has no byte code
        )
    )


def make_image(client: Any, name: str, libraries: Libraries = OF_THE_HUB) -> None:
    """Make the image of this machine's files."""
    loaded = load(libraries.modules)
    files = {str(file): file for file in (Path(_PYTHON), *_below(Path(os.__file__).parent))}
    files |= {f"{SITE}/{name}": file for name, file in _site(libraries.distributions).items()}
    linked = _linked([str(file) for file in files.values() if file.suffix == ".so"])
    shared = _by_all_names({*loaded.shared_objects, *linked} - {*map(os.path.realpath, files.values())})
    files |= {path: Path(path) for path in sorted(shared)} | {"/polyarch/bin/python": Path(_PYTHON)}
    variables = {
        "PATH": "/polyarch/bin",
        "PYTHONHOME": f"{sys.base_prefix}:{sys.base_exec_prefix}",
        "PYTHONPATH": SITE,
        "PYTHONUTF8": "1",
        "POLYARCH_KERNEL": "python",
        "LD_LIBRARY_PATH": os.pathsep.join(sorted({os.path.dirname(path) for path in shared})),
    }
    changes = [f"ENV {key}={json.dumps(value)}" for key, value in variables.items()]
    client.import_image_from_data(_packed(files, {*loaded.files.values()}), repository=name, changes=changes)


def _site(distributions: Collection[str]) -> dict[str, Path]:
    """The files of Polyarch and these distributions, by their paths below ``SITE``."""
    ours = (file for file in _below(_PACKAGE) if file.suffix in (".py", ".json"))
    found = {str(file.relative_to(_PACKAGE.parent)): file for file in ours}
    return found | {
        name: file for one in distributions for name, file in files_of(one).items() if file.is_file()
    }


def _below(folder: Path) -> list[Path]:
    found = []
    for entry in os.scandir(folder):
        if not _UNUSED.fullmatch(entry.name):
            found += _below(Path(entry)) if entry.is_dir() else [Path(entry)] if entry.is_file() else []
    return found


def _linked(extensions: list[str]) -> set[str]:
    """The shared libraries of extension modules, which may be imported at any time."""
    if not shutil.which("ldd"):
        return set()
    said = subprocess.run(["ldd", *extensions], capture_output=True, errors="surrogateescape").stdout
    return {os.path.realpath(path) for path in re.findall(r"=> (/.*) \(0x", said)}


def _by_all_names(libraries: set[str]) -> set[str]:
    """The libraries with the links by which they are loaded, and the loader that Python names."""
    found = set(libraries)
    for folder in {os.path.dirname(name) for name in libraries} | {"/lib64", "/lib"}:
        for entry in os.scandir(folder) if os.path.isdir(folder) else ():
            if ".so" in entry.name and os.path.realpath(entry.path) in libraries:
                found.add(entry.path)
    return found


def _packed(files: Mapping[str, Path], imported: Collection[str]) -> bytes:
    """An archive of the files at these paths, with byte code for the imported ones."""
    buffer, stored = io.BytesIO(), dict[str, str]()
    with tarfile.open(fileobj=buffer, mode="w") as archive, tempfile.TemporaryDirectory() as scratch:

        def add(path: str, content: bytes = b"", link: str = "") -> None:
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size, entry.mode, entry.linkname = len(content), 0o755, link
            entry.type = tarfile.SYMTYPE if link else tarfile.REGTYPE
            archive.addfile(entry, io.BytesIO(content))

        add("/etc/passwd", b"root:x:0:0::/tmp:/bin/false\n")
        add("/tmp/.keep")
        for path, file in files.items():
            first = stored.setdefault(os.path.realpath(file), path)
            add(path, file.read_bytes()) if first == path else add(path, link=first)
            if file.suffix == ".py" and str(file) in imported:
                mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
                py_compile.compile(str(file), f"{scratch}/code", path, doraise=True, invalidation_mode=mode)
                cached = f"{os.path.dirname(path)}/__pycache__/{file.stem}.{sys.implementation.cache_tag}.pyc"
                add(cached, Path(scratch, "code").read_bytes())
    return buffer.getvalue()
