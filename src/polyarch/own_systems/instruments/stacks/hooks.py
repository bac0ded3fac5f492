"""The files and variables that put the hooks into a service."""

from __future__ import annotations

import contextlib
import functools
import io
import os
import re
import zipfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.description.project_files import entries_below

PYTHON, NODE, RUBY = "/.polyarch-stacks.zip", "/.polyarch-stacks.cjs", "/.polyarch-stacks.rb"
SUFFIXES = (".py", ".js", ".cjs", ".mjs", ".ts", ".mts", ".cts", ".tsx", ".rb", ".ru")
"""Those of the files whose lines a hook can name."""
FOLDER = "POLYARCH_STACKS"
"""The variable that names the folder for questions and answers.  A service that sets it gets no hooks."""
_DEFAULT = re.compile(r"""\$\{(\w+):?[-=][^}]|-[znv] +"?\$?\{?(\w+)|\b(\w+) *\?=""")
"""``${NAME:-value}``, a test such as ``-z "$NAME"``, or Make's ``NAME ?= value``."""
_SCRIPT_BYTES = 65_536
"""Start scripts are shorter."""


def has_hooks(description: Description, service: Service) -> bool:
    """A read-only container takes no files, and one with ``pid`` sees processes that are not its own."""
    is_excluded = service.container.get("read_only") or service.container.get("pid")
    return description.stack_hooks and not (service.what or is_excluded or FOLDER in service.environment)


def folder_of(process: str) -> str:
    """Where its hooks are asked, as the process sees it."""
    return f"/dev/shm/.polyarch-{process}"


def hook_files(description: Description) -> dict[str, bytes]:
    """By their paths in a service."""
    if not description.stack_hooks:
        return {}
    here, packed = Path(__file__).parent, io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("sitecustomize.py", (here / "python_hook.py").read_bytes())
    return {
        PYTHON: packed.getvalue(),
        NODE: (here / "node_hook.cjs").read_bytes(),
        RUBY: (here / "ruby_hook.rb").read_bytes(),
    }


def hook_variables(
    process: str, environment: Mapping[str, str | None], command: Sequence[str], project: str = ""
) -> dict[str, str]:
    """They extend the values that the service has."""
    path, options = environment.get("PYTHONPATH"), environment.get("NODE_OPTIONS") or ""
    added = {FOLDER: folder_of(process), "PYTHONPATH": f"{PYTHON}:{path}" if path else PYTHON}
    added["RUBYOPT"] = f"-r{RUBY} {environment.get('RUBYOPT') or ''}".rstrip()
    words = " ".join([options, *command])
    if "-permission" not in words and "-policy" not in words:  # Node.js would refuse to read the hook
        added["NODE_OPTIONS"] = f"--require {NODE} {options}".rstrip()
    # A default, as in ${PYTHONPATH:-src}, applies only while the variable is unset.
    unset = {name for name in _with_defaults(project) if not environment.get(name)}
    return {name: value for name, value in added.items() if "${" + name not in words and name not in unset}


@functools.lru_cache(1)
def _with_defaults(project: str) -> frozenset[str]:
    """The variables that some script of the project sets only if they are unset."""
    names: set[str] = set()
    for entry in entries_below(project):
        is_script = entry.name.endswith((".sh", ".bash", "Makefile", "package.json"))
        with contextlib.suppress(OSError):
            if (is_script or "." not in entry.name) and entry.is_file(follow_symlinks=False):
                with open(entry, "rb") as file:
                    if is_script or file.read(2) == b"#!":
                        names.update(*_DEFAULT.findall(file.read(_SCRIPT_BYTES).decode(errors="replace")))
    return frozenset(names)


def are_wanted() -> bool:
    """Whether the user lets programs get the hooks."""
    return os.environ.get(FOLDER) != "off"
