"""Gives a fenced process its own places for what programs write unasked: temporary files, caches, and new
files in the home folder."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Mapping
from pathlib import Path


def make_scratch(folder: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Create the places in a folder.  Returns the variables that lead there, unless the service sets them."""
    temporary = folder / "tmp"
    temporary.mkdir(parents=True)
    home = folder / "home"
    home.mkdir()
    with contextlib.suppress(OSError, RuntimeError):  # the user has no home
        for entry in Path.home().iterdir():  # installed packages and tools stay visible
            (home / entry.name).symlink_to(entry)
    places = {"HOME": home, "TMPDIR": temporary, "XDG_CACHE_HOME": temporary, "npm_config_cache": temporary}
    variables = {name: str(place) for name, place in places.items() if name not in environment}
    for_java = environment.get("JAVA_TOOL_OPTIONS", "")
    variables["JAVA_TOOL_OPTIONS"] = f"-Djava.io.tmpdir={shlex.quote(str(temporary))} {for_java}".strip()
    return variables
