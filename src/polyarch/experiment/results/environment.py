"""The machine and the software on which a record was made."""

from __future__ import annotations

import platform
from pathlib import Path

from polyarch.core import Record
from polyarch.runtimes.processors import processors


class Environment(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The environment of a measurement, which shows whether figures are comparable."""

    polyarch: str
    """Version of Polyarch."""
    python: str
    """Implementation and version: ``CPython 3.11.7``."""
    platform: str
    """Operating system, its release, and the machine: ``Linux 6.1.0 x86_64``."""
    cpus: int
    """Logical processors that this process may use."""
    cpu_model: str | None = None
    """The processor's name, if the system reports it."""


def environment() -> Environment:
    """The environment of this process.  It contains no time, so identical runs write identical records."""
    from importlib import metadata

    try:
        version = metadata.version("polyarch")
    except metadata.PackageNotFoundError:  # run from a source tree that was never installed
        version = "unknown"
    return Environment(
        polyarch=version,
        python=f"{platform.python_implementation()} {platform.python_version()}",
        platform=f"{platform.system()} {platform.release()} {platform.machine()}",
        cpus=len(processors()),
        cpu_model=_cpu_model(),
    )


def _cpu_model() -> str | None:
    """The processor's name on Linux; on other systems ``platform`` may have it."""
    try:
        for line in Path("/proc/cpuinfo").read_text(errors="replace").splitlines():
            key, _, value = line.partition(":")
            if key.strip() == "model name" and value.strip() not in ("", "unknown"):
                return value.strip()
    except OSError:
        pass
    return platform.processor() or None
