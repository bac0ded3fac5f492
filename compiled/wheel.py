"""The build hook: compiles the simulator's kernel, the tracer and the clock for every installer.

Without a C compiler, or if compiling fails, the wheel is pure Python and gives the same results.
``POLYARCH_KERNEL=python`` skips compiling; ``POLYARCH_KERNEL=compiled`` makes a failure fatal.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

SUFFIX = EXTENSION_SUFFIXES[0]


class Kernel(BuildHookInterface):
    copy: str | None = None
    """A temporary copy of the source, if the source is read-only."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """``version`` is "editable" for an installation in place, which finds the files beside the source."""
        wanted = os.environ.get("POLYARCH_KERNEL", "").lower()
        if wanted not in ("", "python", "compiled"):
            sys.exit(f"polyarch: POLYARCH_KERNEL={wanted}: choose python or compiled")
        if wanted == "python":
            return
        root = Path(self.root)
        if version == "standard" and not os.access(root / "src" / "polyarch", os.W_OK):
            root = self._copied(root)
        made = compile_in(root, required=wanted == "compiled")
        if made and version == "standard":
            build_data["force_include"] |= {str(file): str(file.relative_to(root / "src")) for file in made}
            build_data |= {"pure_python": False, "infer_tag": True}

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self.copy:
            shutil.rmtree(self.copy)

    def _copied(self, root: Path) -> Path:
        self.copy = tempfile.mkdtemp(prefix="polyarch-build-")
        for name in "src", "compiled":
            shutil.copytree(root / name, Path(self.copy, name))
        for path in Path(self.copy).rglob("*"):
            path.chmod(path.stat().st_mode | 0o200)
        return Path(self.copy)


def compile_in(root: Path, *, required: bool) -> list[Path]:
    """Compile what is out of date, beside the source, so that later builds reuse it; returns the files."""
    package = root / "src" / "polyarch"
    tracer = package / "checking" / "foreign" / "tracer"
    clock = package / "own_systems" / "instruments" / "clock"
    # The installer's own PYTHONPATH leads to Cython.
    path = os.pathsep.join(filter(None, [str(package.parent), os.environ.get("PYTHONPATH")]))
    environment = os.environ | {"PYTHONPATH": path, "POLYARCH_KERNEL": "python"}

    def ran(script: Path) -> bool:
        return subprocess.run([sys.executable, "-B", "-P", script], env=environment).returncode == 0

    made = []
    if ran(root / "compiled" / "build.py"):
        made += [*package.glob(f"_*{SUFFIX}"), package / f"_made_from{SUFFIX}.txt"]
    elif required:
        sys.exit("polyarch: POLYARCH_KERNEL=compiled, but the kernel could not be compiled")
    if ran(tracer / "build.py"):
        made += tracer.glob("tracer-*.bin")
    if ran(clock / "build.py"):
        made += clock.glob("clock-*.bin")
    return sorted(made)
