"""``polyarch new example``: copies an example into the current folder."""

from __future__ import annotations

import ast
import os
import re
import shutil
import textwrap
from pathlib import Path
from typing import NamedTuple

from polyarch.cli.bundled import bundled
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file


class Example(NamedTuple):
    """A Python file, a description, or a folder with a Compose file.  Its opening comment describes it."""

    path: Path
    summary: str
    commands: list[str]
    """What to run in the folder that holds the example."""


def examples() -> dict[str, Example]:
    """All examples by name."""
    found = {}
    for path in sorted(bundled("examples").glob("[a-z]*")):
        if path.suffix == ".py":
            about = ast.get_docstring(ast.parse(path.read_bytes())) or ""
        elif (file := path if path.suffix == ".yaml" else path / "compose.yaml").is_file():
            about = re.sub(r"(?m)^# ?", "", file.read_text(encoding="utf-8").partition("\n\n")[0])
        else:
            continue
        summary = about.partition("\n")[0].replace("``", "")
        found[path.stem] = Example(path, summary, re.findall(r"(?m)^ *(polyarch .*)$", about))
    return found


def new_example(name: str | None) -> int:
    """Write an example and say what to run next; without a name, list the examples."""
    known = examples()
    if name is None:
        for title, example in known.items():
            print(
                textwrap.fill(example.summary, 80, initial_indent=f"{title:<9} ", subsequent_indent=" " * 10)
            )
        return 0
    name = name.removesuffix(".py").removesuffix(".yaml").removesuffix("/")
    if name not in known:
        meant = catalogue.near(name, known)
        hint = f"did you mean {meant!r}?" if meant else f"choose from {', '.join(known)}"
        raise BadUse(f"unknown example {name!r}; {hint}")
    example = known[name]
    target = Path(example.path.name)
    if os.path.lexists(target):
        raise BadUse(f"{target} already exists, and was not changed")
    _copy(example.path, target)
    print(f"Wrote {target}{'/' * target.is_dir()}. Try")
    print("\n".join(f"    {command}" for command in example.commands))
    return 0


def _copy(source: Path, target: Path) -> None:
    """Copy everything or nothing.  Permissions are not copied, since an installation may be read-only."""
    if not source.is_dir():
        write_file(target, source.read_bytes(), outputs.NEW)
        return
    target.mkdir()
    try:
        for child in source.iterdir():
            if child.name != "__pycache__":
                _copy(child, target / child.name)
    except BaseException:
        shutil.rmtree(target)
        raise
