"""Checks, before anything starts, that the files which a user names can be read or written."""

from __future__ import annotations

import contextlib
import errno
import os
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import is_same, is_stream, make_folder, refuse_foreign

_FILE_OPTIONS = ("json", "record", "junit", "sarif", "summary", "save_fix", "describe", "output", "page")


def check_file(option: str, name: str | Path | None, output: outputs.Output) -> None:
    """Check in advance that ``write_file`` will write this output."""
    if name is None or str(name) == "-":
        return
    _check_name(option, str(name), "file, or -")
    path = Path(name)
    with _writing(option, str(name)):
        refuse_foreign(path, output)
        if path.exists() and not os.access(path, os.W_OK):
            raise PermissionError(errno.EACCES, "Permission denied")
        if not is_stream(path) and not (output.appends and path.exists()):
            real = Path(os.path.realpath(path))
            make_folder(real.parent)
            with tempfile.TemporaryDirectory(prefix=".polyarch-", dir=real.parent) as trial:
                Path(trial, real.name).touch()


def check_report(folder: str | Path | None) -> None:
    """Check in advance that the page of a report can be written."""
    check_folder("--report", folder)
    if folder is not None and (page := Path(folder, "index.html")).exists():
        check_file("--report", page, outputs.PAGE)


def check_distinct(arguments: Iterable[object], options: Mapping[str, object]) -> None:
    """Check that no output of a command is also its input, or another of its outputs."""
    named = {name: value for name, value in options.items() if isinstance(value, str | Path)}
    written = {
        f"--{name.replace('_', '-')}": Path(named.pop(name)) for name in _FILE_OPTIONS if name in named
    }
    if "report" in named:
        written["--report"] = Path(named.pop("report"), "index.html")
    inputs = [value for value in (*arguments, *named.values()) if isinstance(value, str | Path)]
    taken: dict[str, str] = {}
    for option, file in written.items():
        with _writing(option, str(file)):
            if str(file) == "-" or is_stream(file) or file.is_dir():
                continue
            if any(is_same(file, one) for one in inputs):
                raise ValueError("this command reads it")
            if (first := taken.setdefault(os.path.realpath(file), option)) != option:
                raise ValueError(f"{first} names it too")


def check_folder(option: str, name: str | Path | None) -> None:
    """Check that a folder can be written.  A new one is not made yet: it may stay empty, and it could not be
    removed again while another command uses the same name."""
    if name is None:
        return
    _check_name(option, str(name), "folder")
    with _writing(option, str(name)):
        path = Path(os.path.realpath(name))
        existing = next(folder for folder in (path, *path.parents) if folder.exists())
        make_folder(existing)  # it may be a file
        with tempfile.TemporaryDirectory(prefix=".polyarch-", dir=existing) as trial:
            Path(trial, path.relative_to(existing)).mkdir(parents=True, exist_ok=True)


def _check_name(option: str, name: str, what: str) -> None:
    if not name or name.startswith("--"):
        raise BadUse(f"{option} takes the name of a {what}, not {name!r}")


@contextlib.contextmanager
def _writing(option: str, name: str) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise BadUse(f"{option}: {name!r} cannot be written: {reason}") from None


def check_readable(file: str | Path, option: str = "", *, again: bool = False) -> None:
    """Check that a file exists; ``again``: and that it can be read several times, unlike a pipe."""
    if not isinstance(file, str | Path):
        raise BadUse(f"{option}{file!r} is not a file name")
    if Path(file).is_dir() or not Path(file).exists():
        raise BadUse(f"{option}{'this is a folder' if Path(file).is_dir() else 'no such file'}: {file}")
    if again and not Path(file).is_file():
        raise BadUse(f"{option}{file} can be read only once: save it in a file")
