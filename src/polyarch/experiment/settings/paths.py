"""Checks, before anything starts, that the files which a user names can be read or written."""

from __future__ import annotations

import os
from pathlib import Path

from polyarch.experiment.errors import BadUse


def check_file(option: str, name: str | Path | None, *, folder: bool = False) -> None:
    """Check in advance that a result can be written."""
    name = None if name is None else str(name)
    if name is None or (name == "-" and not folder):
        return
    if not name or name.startswith("--"):
        raise BadUse(f"{option} takes the name of a {'folder' if folder else 'file, or -'}, not {name!r}")
    path = Path(name)
    try:
        if folder:
            path.mkdir(parents=True, exist_ok=True)
            if not os.access(path, os.W_OK):
                raise PermissionError(13, "Permission denied")
        else:
            path.parent.mkdir(parents=True, exist_ok=True)
            new = not path.exists()
            path.open("ab").close()
            if new:
                path.unlink()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise BadUse(f"{option}: {name!r} cannot be written: {reason}") from None


def check_folder(option: str, name: str | Path | None) -> None:
    """Check that a folder can be written, without leaving an empty one behind."""
    if name is not None:
        new = not Path(name).exists()
        check_file(option, str(name), folder=True)
        if new:
            Path(name).rmdir()


def check_readable(file: str | Path, option: str = "", *, again: bool = False) -> None:
    """Check that a file exists; ``again``: and that it can be read several times, unlike a pipe."""
    if not isinstance(file, str | Path):
        raise BadUse(f"{option}{file!r} is not a file name")
    if Path(file).is_dir() or not Path(file).exists():
        raise BadUse(f"{option}{'this is a folder' if Path(file).is_dir() else 'no such file'}: {file}")
    if again and not Path(file).is_file():
        raise BadUse(f"{option}{file} can be read only once: save it in a file")
