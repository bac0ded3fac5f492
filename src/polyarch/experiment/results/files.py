"""The one way in which an output is written: atomically, and never over a file of the user's."""

from __future__ import annotations

import contextlib
import errno
import os
import secrets
import shutil
import sys
from functools import partial
from pathlib import Path

from polyarch.experiment.results.outputs import Output


def write_file(file: str | Path, content: str | bytes, output: Output, *, private: bool = False) -> None:
    """Write a file; text in UTF-8.  Creates missing folders.  After an OSError the file is unchanged.

    ``FileExistsError`` if the file holds anything but an earlier output of this format.
    ``private``: other users cannot read it at any time."""
    path = Path(file)
    data = content.encode() if isinstance(content, str) else content
    if (descriptor := _own_descriptor(path)) is not None:
        sys.stdout.flush()
        with open(descriptor, "wb", closefd=False) as stream:
            stream.write(data)
        return
    if not _holds(path, data):
        refuse_foreign(path, output)
    if is_stream(path) or (output.appends and path.exists()):
        with path.open("ab") as stream:
            stream.write(data)
    else:
        _replace(Path(os.path.realpath(path)), data, private)  # a symbolic link stays a link


def refuse_foreign(file: Path, output: Output) -> None:
    """``FileExistsError`` if writing this format would change a file that Polyarch did not write in it."""
    if not file.exists() or is_stream(file) or is_ours(file, output):
        return
    if file.is_dir():
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), str(file))
    if file.is_file() and not file.stat().st_size:
        return
    if output.appends and is_same(file, os.environ.get("GITHUB_STEP_SUMMARY", "")):
        return
    reason = f"it is not {output.what} that Polyarch wrote" if output.what else "it already exists"
    raise FileExistsError(errno.EEXIST, f"{reason}, so it was left unchanged", str(file))


def is_ours(file: Path, output: Output) -> bool:
    """Whether Polyarch wrote a file in this format."""
    try:
        return file.is_file() and output.recognises(file)
    except OSError, ValueError:
        return False


def is_stream(file: Path) -> bool:
    """Whether writing to it destroys nothing: a pipe, a terminal, ``/dev/null``, or this process's output."""
    return file.is_fifo() or file.is_char_device() or _own_descriptor(file) is not None


def is_same(file: str | Path, other: str | Path) -> bool:
    """Whether two names lead to one existing file."""
    try:
        return os.path.samefile(file, other)
    except OSError, ValueError:
        return False


def make_folder(folder: Path) -> None:
    """Create a folder and its parents, unless they exist.  If a file is in the way, the error names it."""
    for place in (folder, *folder.parents):
        if os.path.lexists(place) and not place.is_dir():
            raise NotADirectoryError(errno.ENOTDIR, f"{str(place)!r} is not a folder")
    folder.mkdir(parents=True, exist_ok=True)


def _own_descriptor(file: Path) -> int | None:
    """The descriptor behind ``/dev/stdout`` or ``/dev/stderr``.  The shell may have opened a file there,
    whose position must be shared with what the command prints."""
    for descriptor in 1, 2:
        with contextlib.suppress(OSError, ValueError):
            if os.path.samestat(file.stat(), os.fstat(descriptor)):
                return descriptor
    return None


def _holds(file: Path, data: bytes) -> bool:
    return file.is_file() and file.stat().st_size == len(data) and file.read_bytes() == data


def _replace(path: Path, data: bytes, private: bool) -> None:
    make_folder(path.parent)
    new = path.with_name(f".{path.name[:200]}.{secrets.token_hex(4)}")
    try:
        with open(new, "xb", opener=partial(os.open, mode=0o600 if private else 0o666)) as stream:
            stream.write(data)
            stream.flush()
            os.fsync(stream.fileno())
        if path.exists() and not private:
            with contextlib.suppress(PermissionError):
                shutil.copymode(path, new)
        os.replace(new, path)
    except BaseException:
        new.unlink(missing_ok=True)
        raise
