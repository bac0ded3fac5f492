"""Lays out a project as its maintainer has it: with the source, so that findings have lines."""

import shutil
from pathlib import Path

HERE = Path(__file__).resolve().parent
PROGRAMS = HERE.parents[1] / ".venv-real"


def copy_sources(environment, name, folder):
    for package in environment.glob(f"lib/python*/site-packages/{name}"):
        for file in package.rglob("*.py"):
            copy = Path(folder, "src", file.relative_to(package.parent))
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)


def check_out(name, folder):
    """Python runs the installed copy of these files, as it would in an image."""
    kind = "variants" if (HERE / "variants" / name).exists() else "projects"
    shutil.copytree(HERE / kind / name, folder, dirs_exist_ok=True)
    copy_sources(PROGRAMS, name, folder)
    if name == "parse":
        libraries = PROGRAMS / "npm/node_modules"
        shutil.copytree(libraries / "parse-server", Path(folder, "server"), symlinks=True)
        Path(folder, "node_modules").symlink_to(libraries)
