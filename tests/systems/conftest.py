"""Other people's programs, as their users run them: ``make systems`` installs what this needs."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from examined import Examined

from polyarch.diagnosis.findings.record import Diagnosis

PROJECTS = Path(__file__).with_name("projects")


@pytest.fixture
def project(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A folder of its own, with the files of the project that the test is marked with."""
    folder = tmp_path / "project"
    name = getattr(request, "param", None)
    if name:
        shutil.copytree(PROJECTS / name, folder)
    else:
        folder.mkdir()
    return folder


@pytest.fixture
def without_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare a test with many findings the seconds that their lines take."""
    monkeypatch.setenv("POLYARCH_STACKS", "off")


@pytest.fixture
def examine(project: Path, tmp_path: Path) -> Callable[..., Examined]:
    """Run a system, and see that nothing of it stays behind."""

    def run(*arguments: str, code: int = 0, explores: bool = False) -> Examined:
        before, record = contents(project), tmp_path / "record.json"
        polyarch = Path(sys.executable).with_name("polyarch")
        command = [polyarch, "run", *arguments[:1], "--json", record, *arguments[1:]]
        if arguments[0] == "--":
            command = [polyarch, "run", "--json", record, *arguments]
        done = subprocess.run(command, cwd=project, capture_output=True, text=True, timeout=240)
        assert done.returncode == code, done.stdout + done.stderr
        after = contents(project)
        if explores:  # the journey is saved
            del after[".polyarch/explored.yaml"], after[".polyarch/.gitignore"]
        assert after == before
        assert not left_behind(project)
        return Examined(msgspec.json.decode(record.read_bytes(), type=Diagnosis), done.stdout)

    return run


def contents(folder: Path) -> dict[str, bytes]:
    """All files below a folder."""
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def left_behind(folder: Path) -> list[str]:
    """Processes that see a copy of the folder, or work in it."""
    found = []
    for process in Path("/proc").iterdir():
        if re.fullmatch(r"\d+", process.name) and int(process.name) != os.getpid():
            try:
                if str(folder) in (process / "mountinfo").read_text() + os.readlink(process / "cwd"):
                    found.append((process / "cmdline").read_text())
            except OSError:  # it has ended, or its end was not waited for yet
                continue
    return found
