"""What programs can rely on: modules, names, signatures and flags.

At a release, ``POLYARCH_KERNEL=python python tests/releases/surface.py > tests/releases/surface-N.json``
pins them; the files of earlier releases stay.  Compiled functions have no signatures.
"""

from __future__ import annotations

import importlib
import inspect
import json
from pathlib import Path

import polyarch as pa
from polyarch import core
from polyarch.cli.main import app

SOURCE = Path(pa.__file__).parent


DOCUMENTED = {
    "polyarch.jobs.kv": ["KeyValue", "Kv", "Value"],
    "polyarch.api.maelstrom": ["check", "compare", "replay", "run", "run_test"],
    "polyarch.jobs.workload.almanac": ["iso", "seconds_of"],
}
"""What the docs and the examples name outside every ``__all__``."""


def names() -> dict[str, list[str]]:
    """The names that are offered: in an ``__all__``, or by the docs.  Others may change."""
    found = dict(DOCUMENTED)
    for path in sorted(SOURCE.rglob("*.py")):
        module = ".".join(path.relative_to(SOURCE.parent).with_suffix("").parts).removesuffix(".__init__")
        if "\n__all__ = " in path.read_text():
            found[module] = sorted({*found.get(module, ()), *importlib.import_module(module).__all__})
    return found


def parameters(function) -> list[list[str]]:
    """Name, kind and default of each parameter."""
    return [
        [p.name, p.kind.name, "" if p.default is p.empty else repr(p.default).split(" at 0x")[0]]
        for p in inspect.signature(function).parameters.values()
    ]


def signatures() -> dict[str, list[list[str]]]:
    """The parameters of ``pa``'s functions, and of the public methods of its classes."""
    found = {}
    package = pa if hasattr(pa, "__all__") else core  # the first release had only the core
    for name in package.__all__:
        thing = getattr(package, name)
        if inspect.isfunction(thing):
            found[name] = parameters(thing)
        elif inspect.isclass(thing):
            for member, method in inspect.getmembers(thing, inspect.isfunction):
                if method.__module__.startswith("polyarch") and (member[0] != "_" or member == "__init__"):
                    found[f"{name}.{member}"] = parameters(method)
    return found


def flags() -> dict[str, list[str]]:
    """The flags of each command."""
    return {
        command: sorted(
            {
                name
                for one in app[command].assemble_argument_collection()
                for name in one.names
                if name[0] == "-"
            }
        )
        for command in app
        if command[0] != "-"
    }


def imported(module):
    """The module, or None if it needs an extra that is not installed."""
    try:
        return importlib.import_module(module)
    except ModuleNotFoundError as error:
        if error.name not in ("ray", "cryptography"):
            raise
        return None


def missing(pinned: dict[str, list[str]]) -> list[str]:
    """The pinned names that cannot be imported, unless the error names their replacement."""
    lost = []
    for module, public in pinned.items():
        for name in public or ["__name__"]:
            try:
                if (found := imported(module)) is not None:
                    getattr(found, name)
            except (ImportError, AttributeError) as error:
                if " was removed: " not in str(error):
                    lost.append(f"{module}:{name}")
    return lost


if __name__ == "__main__":
    parts = {"names": names(), "signatures": signatures(), "flags": flags()}
    lines = (
        f'"{part}": {{\n' + ",\n".join(f" {json.dumps(k)}: {json.dumps(v)}" for k, v in rows.items()) + "\n}"
        for part, rows in parts.items()
    )
    print("{" + ",\n".join(lines) + "}")
