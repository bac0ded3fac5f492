"""Compiles the library: beside its source for ``make install`` and wheels, or else on first use."""

from __future__ import annotations

import hashlib
import importlib.util
import os
import platform
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).with_name("preload.c")
_OPTIONS = "-std=gnu23", "-O2", "-s", "-shared", "-fPIC", "-fno-stack-protector"


def library(*, beside_source: bool = False) -> Path:
    """The library, compiled if necessary; ``OSError`` says why there is none."""
    if sys.platform != "linux":
        raise OSError(f"the clock needs Linux, not {platform.system()}")
    name = f"clock-{hashlib.sha256(SOURCE.read_bytes()).hexdigest()[:12]}.bin"
    if SOURCE.with_name(name).exists():
        return SOURCE.with_name(name)
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "polyarch").absolute()
    target = (SOURCE.parent if beside_source else cache) / name
    if not target.exists():
        _compile(target)
    return target


def _compile(target: Path) -> None:
    """Without ``-nostdlib`` in the second step, it would ask for this machine's version of glibc."""
    compiler = shlex.split(os.environ.get("CC") or "cc")
    if not shutil.which(compiler[0]):
        if not importlib.util.find_spec("ziglang"):
            raise OSError("there is no C compiler to build the clock (pip install ziglang provides one)")
        compiler = [sys.executable, "-m", "ziglang", "cc", "-mcpu=baseline"]
    if platform.machine() == "aarch64":
        compiler.append("-mno-outline-atomics")
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as folder:
        for arguments in ["-c", str(SOURCE), "-o", "preload.o"], ["-nostdlib", "preload.o", "-o", "clock.so"]:
            command = [*compiler, *_OPTIONS, *arguments]
            done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
            if done.returncode:
                errors = (line for line in done.stderr.splitlines() if "error" in line)
                raise OSError(f"the clock could not be compiled ({next(errors, 'no reason given')})")
        Path(folder, "clock.so").replace(target)


def main() -> None:
    """Compile it beside its source, in place of older builds.  Failing to do so is not an error."""
    try:
        made = library(beside_source=True)
    except OSError as error:
        sys.stderr.write(f"polyarch: {error}; break will not test slow timers\n")
        return
    for file in SOURCE.parent.glob("clock-*.bin"):
        if file != made:
            file.unlink()


if __name__ == "__main__":
    main()
