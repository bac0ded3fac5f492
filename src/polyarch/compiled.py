"""The compiled kernel: the simulator's performance-critical modules as machine code, built by ``make fast``.

They are the Python files with additional types (``compiled/``), so both kernels behave identically.  The
compiled one is used if it was built from the current files.  ``POLYARCH_KERNEL=python`` disables it;
``POLYARCH_KERNEL=compiled`` requires it.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from pathlib import Path
from types import ModuleType
from zlib import crc32

SOURCE = Path(__file__).parent
SUFFIX = EXTENSION_SUFFIXES[0]

UNITS = {
    "_fast": (),
    "_core": ("core.randomness", "core.messages", "core.tasks", "core.disk", "core.env", "core.journal"),
    "_sim": (
        "runtimes.sim.events",
        "runtimes.sim.agenda",
        "runtimes.sim.host",
        "runtimes.sim.links",
        "runtimes.sim.threads",
        "runtimes.sim.disk",
        "runtimes.sim.nodes",
        "runtimes.sim.sending",
        "runtimes.sim.kernel",
    ),
}
"""Extension modules, with the modules that each replaces, in the order of their execution."""


def stamp(source: Path = SOURCE) -> str:
    """A checksum of the files that are compiled."""
    crc = 0
    for modules in UNITS.values():
        for module in modules:
            crc = crc32((source / f"{module.replace('.', '/')}.py").read_bytes(), crc)
    return f"{crc:08x}"


def is_current(source: Path = SOURCE) -> bool:
    """Whether there is a compiled kernel that was built from the current files for this Python."""
    made = source / f"_made_from{SUFFIX}.txt"
    files = [made, *(source / f"{unit}{SUFFIX}" for unit in UNITS)]  # an export leaves the libraries out
    return all(file.exists() for file in files) and made.read_text() == stamp(source)


class Finder:
    """Imports a compiled unit in place of each of its modules."""

    unit_of = {
        f"polyarch.{module}": f"polyarch.{unit}" for unit, modules in UNITS.items() for module in modules
    }

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in self.unit_of else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        __import__("polyarch.core")  # resolve the circular imports between the core and the first unit
        unit = self.unit_of[spec.name]
        __import__(unit)
        return sys.modules[unit]

    def exec_module(self, module: ModuleType) -> None:
        """The module has already run.  Tracebacks expect the loader that its new ``__spec__`` names."""
        module.__loader__ = self  # type: ignore[assignment]


def kernel() -> str:
    """The kernel in use: ``compiled`` or ``Python``."""
    return "compiled" if any(isinstance(finder, Finder) for finder in sys.meta_path) else "Python"


def choose(wanted: str) -> None:
    """Use the compiled kernel if it exists and is wanted."""
    if wanted in ("", "compiled") and is_current():
        sys.meta_path.insert(0, Finder())
    elif wanted not in ("", "python"):
        stale = "the compiled kernel is missing or out of date; run: make fast"
        advice = stale if wanted == "compiled" else "choose python or compiled"
        print(f"polyarch: POLYARCH_KERNEL={wanted}: {advice}", file=sys.stderr)
        sys.exit(2)


choose(os.environ.get("POLYARCH_KERNEL", "").lower())
