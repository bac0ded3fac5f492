"""Compiles the tracer: beside its source for ``make install`` and wheels, or else on first use."""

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

HERE = Path(__file__).parent


def executable(*, beside_source: bool = False) -> Path:
    """The tracer, compiled if necessary; ``OSError`` says why there is none."""
    if sys.platform != "linux" or platform.machine() != "x86_64":
        raise OSError(f"the tracer needs Linux on x86-64, not {platform.system()} on {platform.machine()}")
    source = b"".join(file.read_bytes() for file in sorted(HERE.glob("*.[ch]")))
    name = f"tracer-{hashlib.sha256(source).hexdigest()[:12]}.bin"
    if os.access(HERE / name, os.X_OK):
        return HERE / name
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "polyarch").absolute()
    target = (HERE if beside_source else cache) / name
    if not os.access(target, os.X_OK):
        _compile(target)
    return target


def _compile(target: Path) -> None:
    compiler = shlex.split(os.environ.get("CC") or "cc")
    if not shutil.which(compiler[0]):
        if not importlib.util.find_spec("ziglang"):
            raise OSError("there is no C compiler to build the tracer (pip install ziglang provides one)")
        compiler = [sys.executable, "-m", "ziglang", "cc", "-mcpu=baseline"]
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as folder:
        made = Path(folder, "tracer")
        command = [*compiler, "-std=gnu23", "-O2", "-s", *map(str, sorted(HERE.glob("*.c"))), "-o", str(made)]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode:
            reason = next((line for line in done.stderr.splitlines() if "error" in line), "no reason given")
            raise OSError(f"the tracer could not be compiled ({reason})")
        made.replace(target)


def main() -> None:
    """Compile it beside its source, in place of older builds.  Failing to do so is not an error."""
    try:
        made = executable(beside_source=True)
    except OSError as error:
        sys.stderr.write(f"polyarch: {error}; programs in other languages will run in real time\n")
        return
    for file in HERE.glob("tracer-*.bin"):
        if file != made:
            file.unlink()


if __name__ == "__main__":
    main()
