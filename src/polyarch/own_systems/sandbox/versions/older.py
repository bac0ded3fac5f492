"""The old version of a project: its files, how they differ from the present ones, and its description."""

from __future__ import annotations

import contextlib
import dataclasses
import filecmp
import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.settings import FILE
from polyarch.own_systems.readers.detect import described, is_compose_file
from polyarch.own_systems.sandbox.versions import revisions
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.supervise.scratch import scratch_folder

PACKAGES = (".venv", "venv", "env", "node_modules")
"""The folders in which a project keeps what it has installed."""
_LEFT_OUT = {".git", ".polyarch", "__pycache__"}
_SMALL = 1 << 20
"""Bytes up to which an ignored file is copied, as a setting would be.  Larger ones are mounted."""


@dataclasses.dataclass(kw_only=True)
class Older:
    """Paths in its collections are relative to the two trees."""

    label: str
    """As the user has named it."""
    file: Path
    """That of its system."""
    tree: Path
    new_tree: Path
    """The folder that corresponds to it in the present version."""
    empty: Path
    """A folder without any entry."""
    changed: list[str] = dataclasses.field(default_factory=list)
    borrowed: list[str] = dataclasses.field(default_factory=list)
    """What it takes from the present version, because Git does not track it."""
    description: Description | None = None
    obstacle: str = ""
    """Why it has no description."""

    def in_words(self, message: str) -> str:
        """A message without the paths of a temporary folder."""
        if self.tree.parent != self.empty.parent / "tree":
            return message
        return message.replace(f"{self.tree}/", f"{self.label}:").replace(str(self.tree), self.label)


@contextlib.contextmanager
def older_version(
    given: str, new: Description, overrides: Sequence[str], file_in: Callable[[str], str]
) -> Iterator[Older]:
    """``given``: a revision, a folder or a system's file.  ``file_in`` finds the system in a folder.
    ``ValueError`` says what is wrong with it."""
    if new.file.startswith("$ ") or not os.path.isfile(new.file):
        raise ValueError("it needs a Compose file or a Procfile")
    with scratch_folder() as scratch:
        (scratch / "empty").mkdir()
        if _is_a_path(given, new):
            older = _in_a_folder(given, Path(os.path.abspath(file_in(given))), new, scratch)
            _read(older, new, overrides)
        else:
            older = _from_git(given, new, scratch)
            with _borrowed_folders(older, are_linked=new.project is None):
                _read(older, new, overrides)
        yield older


def _is_a_path(given: str, new: Description) -> bool:
    """A branch may have the name of a folder, such as ``docs``."""
    if not os.path.exists(given):
        if given.startswith(("/", "./", "../")) or given.endswith((".yaml", ".yml")):
            raise ValueError("no such file or folder")
        return False
    try:
        revisions.commit_of(revisions.top_of(Path(new.root)), given)
    except ValueError:
        return True
    return False


def _read(older: Older, new: Description, overrides: Sequence[str]) -> None:
    own = "\n".join(str(_counterpart(Path(os.path.abspath(file)), older)) for file in overrides)
    try:
        older.description = described(str(older.file), new.project is not None, own)
    except (ValueError, SessionError) as error:
        older.obstacle = older.in_words(" ".join(str(error).split()))


def _counterpart(file: Path, older: Older) -> Path:
    if (
        file.is_relative_to(older.new_tree)
        and (own := older.tree / file.relative_to(older.new_tree)).exists()
    ):
        return own
    return file


# -- a revision -------------------------------------------------------------------------------------------


def _from_git(revision: str, new: Description, scratch: Path) -> Older:
    root = Path(os.path.normpath(new.root))
    top = revisions.top_of(root)
    tree = scratch / "tree" / (top.name or "project")
    listing = revisions.export(top, revisions.commit_of(top, revision), tree)
    project = root.relative_to(top)
    if not (tree / project).is_dir():
        raise ValueError(f"that revision has no folder {project}")
    file = project / Path(new.file).name
    # Whoever has just written these for Polyarch has not committed them yet.
    beside = [str(file), *(str(project / name) for name in (FILE, ".env", *PACKAGES))]
    borrowed = _outermost(
        path
        for path in (*listing.ignored, *beside)
        if _LEFT_OUT.isdisjoint(Path(path).parts) and (top / path).exists() and _has_room(tree, path)
    )
    changed = [path for path in listing.suspects if not is_below_any(path, borrowed)]
    changed = [path for path in changed if _LEFT_OUT.isdisjoint(Path(path).parts)]
    return Older(
        label=revision, file=tree / file, tree=tree, new_tree=top, empty=scratch / "empty", borrowed=borrowed,
        changed=sorted(path for path in changed if _differs(tree / path, top / path)),
    )  # fmt: skip


def _has_room(tree: Path, path: str) -> bool:
    """Whether the revision has its folder, and nothing with its name."""
    parent = (tree / path).parent
    return parent.is_dir() and parent.resolve() == parent and not os.path.lexists(tree / path)


def _outermost(paths: Iterator[str]) -> list[str]:
    every = {*paths}
    return sorted(path for path in every if every.isdisjoint(map(str, Path(path).parents)))


def is_below_any(path: str, folders: Sequence[str]) -> bool:
    """Whether it is one of them, or lies in one."""
    return any(path == folder or path.startswith(f"{folder}/") for folder in folders)


def is_mounted(original: Path) -> bool:
    """Whether something borrowed is too large for a copy."""
    return original.is_dir() or (original.is_file() and original.stat().st_size > _SMALL)


@contextlib.contextmanager
def _borrowed_folders(older: Older, *, are_linked: bool) -> Iterator[None]:
    """While a system is read, links let it find its programs.  Afterwards they become mount points."""
    links = []
    for path in older.borrowed:
        original, own = older.new_tree / path, older.tree / path
        if is_mounted(original) and are_linked:
            own.symlink_to(original)
            links.append(own)
        elif original.is_file() and not is_mounted(original):
            with contextlib.suppress(PermissionError):  # then the new version cannot read it either
                shutil.copy2(original, own)
    yield
    for link in links:
        is_a_folder = link.is_dir()
        link.unlink()
        if is_a_folder:
            link.mkdir()
        else:
            link.touch()


# -- a folder ---------------------------------------------------------------------------------------------


def _in_a_folder(label: str, file: Path, new: Description, scratch: Path) -> Older:
    if not file.is_file() or is_compose_file(file) != is_compose_file(new.file):
        raise ValueError(f"the old version must have the same kind of file as {new.file}")
    tree, root = file.parent, Path(os.path.normpath(new.root))
    older = Older(label=label, file=file, tree=tree, new_tree=root, empty=scratch / "empty")
    if not tree.samefile(root):
        older.borrowed = [name for name in PACKAGES if (root / name).is_dir() and _has_room(tree, name)]
        older.changed = [path for path in _differences(older, Path()) if path not in older.borrowed]
    else:
        older.tree = root
    return older


def _differences(older: Older, folder: Path) -> Iterator[str]:
    """A folder of packages, and one that only one version has, counts as a whole."""
    names = {*os.listdir(older.tree / folder), *os.listdir(older.new_tree / folder)}
    for name in sorted(names - _LEFT_OUT):
        old, new = older.tree / folder / name, older.new_tree / folder / name
        if new == older.tree or old == older.new_tree:  # one version lies in the other's folder
            continue
        if not (old.is_dir() and new.is_dir()):
            yield from [str(folder / name)] if _differs(old, new) else []
        elif name in PACKAGES or old.is_symlink() or new.is_symlink():
            yield from [] if old.samefile(new) else [str(folder / name)]
        elif os.access(old, os.R_OK) and os.access(new, os.R_OK):
            yield from _differences(older, folder / name)


def _differs(old: Path, new: Path) -> bool:
    if old.is_symlink() and new.is_symlink():
        return old.readlink() != new.readlink()
    if old.is_file() and new.is_file():
        with contextlib.suppress(OSError):
            return not filecmp.cmp(old, new, shallow=False)
    return os.path.lexists(old) or os.path.lexists(new)
