"""What Git says about the user's files: which of them are source code, and which it must not get."""

import contextlib
from collections.abc import Iterable
from pathlib import Path

from polyarch.own_systems.sandbox.versions.revisions import GitError, git_paths


def kept_files(path: Path) -> list[str] | None:
    """The files at a path that Git tracks or would add.  None outside a repository."""
    folder = next(place for place in (path, *path.absolute().parents) if place.is_dir())
    with contextlib.suppress(GitError):
        return _listed(folder, path, "--cached", "--others", "--exclude-standard")
    return None


def is_tracked(file: Path) -> bool:
    """Whether Git has the file already, so that ignoring it has no effect."""
    with contextlib.suppress(GitError):
        return bool(_listed(file.parent, file, "--cached"))
    return False


def ignoring(names: Iterable[str]) -> str:
    """The text of a ``.gitignore`` for these files beside it."""
    return "".join(f"/{name}\n" for name in names)


def _listed(folder: Path, path: Path, *options: str) -> list[str]:
    name = path.absolute().relative_to(folder.absolute())
    return git_paths(folder, "--literal-pathspecs", "ls-files", "-z", *options, "--", str(name))
