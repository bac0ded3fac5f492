"""Finds the source file of a frame in Java or Go.  A compiled program has no checksums of its sources, so a
file must have the frame's name and package, and must have named its function by that line."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from polyarch.own_systems.instruments.stacks.asking import Frame

_PACKAGE = re.compile(r"^package\s+([\w.]+)", re.MULTILINE)
_MODULE = re.compile(r'^module\s+"?([^\s"]+)', re.MULTILINE)


def modules_in(files: Iterable[Path]) -> dict[Path, str]:
    """For the folder of each ``go.mod``, the name of its module."""
    return {file.parent: found[1] for file in files if (found := _MODULE.search(_text(file)))}


def source_of(frame: Frame, files: Sequence[Path], modules: dict[Path, str]) -> Path | None:
    """``files``: those with its name.  Several programs may each have a ``main.go``."""
    own = [file for file in files if _package_of(file, modules) == frame.package and _defines(file, frame)]
    return closest_to(frame, own)


def closest_to(frame: Frame, files: Sequence[Path]) -> Path | None:
    """The only one of these files whose path ends most like the frame's."""
    shared = {file: _shared_ending(file, Path(frame.path)) for file in files}
    best = [file for file in files if shared[file] == max(shared.values())]
    return best[0] if len(best) == 1 else None


def function_of(frame: Frame) -> str:
    """Its name in the source: ``place`` for ``lambda$place$0``, and for ``(*Shop).place.func1``."""
    plain = re.sub(
        r"^lambda\$|\$.*|\[.*?\]|(\.(func|gowrap|deferwrap)?\d+|-range\d+|-fm)+$", "", frame.function
    )
    return plain.rpartition(".")[2]


def _shared_ending(file: Path, other: Path) -> int:
    pairs = zip(reversed(file.parts), reversed(other.parts))
    return len([*itertools.takewhile(lambda pair: pair[0] == pair[1], pairs)])


def _defines(file: Path, frame: Frame) -> bool:
    name, before = function_of(frame), "\n".join(_text(file).splitlines()[: frame.line])
    return name.startswith("<") or bool(re.search(rf"\b{re.escape(name)}\s*[(\[]", before))


def _package_of(file: Path, modules: dict[Path, str]) -> str:
    """Go names every package but ``main`` by its path."""
    declared = found[1] if (found := _PACKAGE.search(_text(file))) else ""
    if file.suffix != ".go" or declared == "main":
        return declared
    root = next((folder for folder in file.parents if folder in modules), None)
    return os.path.normpath(f"{modules[root]}/{file.parent.relative_to(root)}") if root else ""


def _text(file: Path) -> str:
    with contextlib.suppress(OSError):
        return file.read_text(errors="replace")
    return ""
