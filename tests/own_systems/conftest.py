"""Projects that the tests write, read with programs that exist nowhere else; and what laboratories need."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from labs import Here

from polyarch.core.listing import compact
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.readers.detect import read

PROGRAMS = (
    "uvicorn",
    "gunicorn",
    "node",
    "npm",
    "nginx",
    "redis-server",
    "caddy",
    "python3",
    "sh",
    "curl",
    "mysqld",
)


class Project:
    """A folder with files, and a machine with the programs of ``PROGRAMS``."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "shop"
        self.folder.mkdir()
        programs = folder / "bin"
        programs.mkdir()
        for name in PROGRAMS:
            (programs / name).write_text("#!/bin/sh\n")
            (programs / name).chmod(0o755)
        self.environment = {"PATH": str(programs)}

    def file(self, name: str, text: str = "") -> Path:
        """Write a file of the project."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def read(self, text: str = "", name: str = "compose.yaml", **environment: str) -> Description:
        """What a file says; ``text`` is written into it first."""
        if text:
            self.file(name, text)
        return read(self.folder / name, {**self.environment, **environment})

    def service(self, text: str, **environment: str) -> Service:
        """The only service of a Compose file, given by its fields."""
        fields = "".join(f"    {line}\n" for line in text.strip("\n").splitlines())
        (service,) = self.read(f"services:\n  web:\n{fields}", **environment).services
        return service

    def notes(self, text: str, **environment: str) -> dict[int, str]:
        """What a Compose file says that is done differently here, by line."""
        return {note.line: note.text for note in self.read(text, **environment).notes}

    def refused(self, text: str, name: str = "compose.yaml", **environment: str) -> str:
        """The complaint about a file, without the folder in front."""
        with pytest.raises(ValueError) as error:
            self.read(text, name, **environment)
        complaint = str(error.value)
        assert complaint == compact(complaint)
        return complaint.replace(f"{self.folder}/", "")


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)


@pytest.fixture(scope="module")
def here() -> Iterator[Here]:
    """An event loop and a janitor."""
    here = Here()
    yield here
    here.close()
