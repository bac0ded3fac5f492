"""What is needed to run a program of this machine in place of a product's image.

The paths that such a program uses in its image (``/var/lib/postgresql/data``) become volumes of the service.
"""

from __future__ import annotations

import glob
import importlib.util
import os
import re
import shlex
import sys
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from polyarch.runtimes.component import best_on

if TYPE_CHECKING:
    from polyarch.own_systems.description.container_paths import Files
    from polyarch.own_systems.description.located_yaml import Notes, Place

_OFF_THE_PATH = ("/usr/sbin", "/usr/lib/postgresql/*/bin")
"""Where Debian installs programs that are not on the PATH of ordinary users."""


class Container(NamedTuple):
    """The settings of a service in its Compose file and Dockerfile that concern its image."""

    image: str
    words: tuple[str, ...]
    """The command; empty: that of the image."""
    environment: dict[str, str]
    files: Files
    notes: Notes
    place: Place
    path: str
    """The PATH on which its programs are searched."""
    mounts: Collection[str]
    """Paths at which the user's files are mounted."""
    steps: Sequence[tuple[Place, str]] = ()
    """The ``RUN`` commands of its Dockerfile."""

    def setting(self, *names: str) -> str:
        """The first of these variables that is set, directly or through a file
        (``POSTGRES_PASSWORD_FILE``)."""
        for name in names:
            if value := self.environment.get(name):
                return value
            if path := self.environment.get(f"{name}_FILE"):
                found = self.files.read(path)
                if found is None:
                    raise ValueError(
                        f"{self.place}: {name}_FILE names {path}, which no secret or volume provides"
                    )
                return found.rstrip("\r\n")
        return ""


class Program(NamedTuple):
    """The program that replaces an image."""

    what: str
    command: tuple[str, ...]
    ports: tuple[int, ...]
    environment: dict[str, str] = {}
    prepare: tuple[tuple[str, ...], ...] = ()
    volumes: tuple[str, ...] = ()
    """Paths at which it gets folders of its own, unless the file mounts something there."""
    root: bool = True
    folder: str = ""
    programs: str = ""
    """A folder of programs that its scripts and its health check may call."""


class NotInstalled(ValueError):
    """The program is known, but not installed on this machine; the message explains how to install it."""


def in_package(name: str, pattern: str, path: str) -> Path | None:
    """A program in an installed package, which is located without importing it: next to Polyarch, or in a
    virtual environment on the PATH."""
    spec = importlib.util.find_spec(name)
    places = list((spec and spec.submodule_search_locations) or ())
    for folder in path.split(os.pathsep):
        places += map(str, Path(folder).parent.glob(f"lib/python3*/site-packages/{name}"))
    for place in places:
        if found := sorted(Path(place).glob(pattern)):
            return found[-1]
    return None


def installed(path: str, *names: str) -> str:
    """The first of these programs that is installed on this machine; empty if none is."""
    others = [folder for pattern in _OFF_THE_PATH for folder in sorted(glob.glob(pattern), reverse=True)]
    path = os.pathsep.join([path, *others, os.path.dirname(sys.executable)])
    return next((str(found) for name in names if (found := best_on(path, name))), "")


def required(path: str, name: str, install: str) -> str:
    """A program of this machine; NotInstalled if it is missing."""
    found = installed(path, name)
    if not found:
        raise NotInstalled(f"{name} is not on this machine: {install}")
    return found


def command_of(container: Container, program: str, *names: str, fixed: Sequence[str] = ()) -> tuple[str, ...]:
    """The command with ``program`` instead of one of ``names``; ``fixed`` arguments come first."""
    words = container.words
    if words and words[0].rpartition("/")[2] == "docker-entrypoint.sh":
        words = words[1:]
    if words and words[0].rpartition("/")[2] in names:
        words = words[1:]
    elif words and not words[0].startswith("-"):
        # A script or shell command that starts the program itself.
        line = re.compile(rf"(^|[;&|(]\s*|\bexec\s+)(?:{'|'.join(map(re.escape, names))})(?=\s|$)")
        start = shlex.join([program, *fixed])
        return (words[0], *(line.sub(lambda m: m[1] + start, word) for word in words[1:]))
    return (program, *fixed, *words)


def bash() -> str:
    """The shell in which the images run initialization scripts."""
    return "/bin/bash" if os.path.exists("/bin/bash") else "/bin/sh"


def first_files(
    container: Container, ends: tuple[str, ...] = (".sh", ".sql", ".sql.gz", ".sql.xz", ".sql.zst")
) -> list[str]:
    """The scripts that a database runs at its first start, sorted by name."""
    folder = "/docker-entrypoint-initdb.d"
    names = sorted({*dict(container.files.below(folder)), *container.files.texts_below(folder)})
    return [f"{folder}/{name}" for name in names if "/" not in name and name.endswith(ends)]


def port_in(command: Sequence[str], otherwise: int) -> int:
    """The port that a command names."""
    found = re.search(r"(?:^|\s)(?:--port|-p)[ =](\d+)", " ".join(command))
    return int(found[1]) if found else otherwise
