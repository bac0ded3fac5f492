"""Copies a revision out of Git.  Only plumbing commands run, and none of them writes to the repository."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple

_LINK, _SUBMODULE, _EXECUTABLE = "120000", "160000", "100755"
_MOST_FILES, _MOST_BYTES = 200_000, 2 << 30
"""Copying a larger revision would take longer than the experiments."""
_READ_ONLY = {"GIT_OPTIONAL_LOCKS": "0", "GIT_NO_LAZY_FETCH": "1", "GIT_TERMINAL_PROMPT": "0", "LC_ALL": "C"}
_OF_A_HOOK = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX")
"""Within a hook, these would lead the commands for a submodule to the outer repository."""


class GitError(ValueError):
    """A command has failed.  The message is Git's own."""


class Listing(NamedTuple):
    """Paths of the working tree, relative to its top.  A folder stands for all that it holds."""

    suspects: list[str]
    """Those that may differ from the revision."""
    ignored: list[str]


class _Entry(NamedTuple):
    mode: str
    id: str
    size: int
    path: str


def _git(folder: Path, *words: str, given: bytes = b"") -> bytes:
    variables = {name: value for name, value in os.environ.items() if name not in _OF_A_HOOK}
    command = ["git", "-c", "core.fsmonitor=false", "-C", str(folder), *words]
    try:
        ended = subprocess.run(command, input=given, capture_output=True, env=variables | _READ_ONLY)
    except FileNotFoundError:
        raise GitError("git is not installed") from None
    if ended.returncode:
        first = ended.stderr.decode(errors="replace").strip().partition("\n")[0]
        raise GitError(first.removeprefix("fatal: ").rstrip("."))
    return ended.stdout


def git_paths(folder: Path, *words: str) -> list[str]:
    """The paths that a command of Git prints with ``-z``."""
    return [os.fsdecode(path).rstrip("/") for path in _git(folder, *words).split(b"\0") if path]


def top_of(folder: Path) -> Path:
    """The top of the working tree, spelled as ``folder`` spells it."""
    try:
        upwards = os.fsdecode(_git(folder, "rev-parse", "--show-cdup")).strip()
    except GitError as error:
        if "not a git repository" in str(error):
            raise ValueError(f"{folder} is not in a Git repository") from None
        raise
    return Path(os.path.normpath(folder / upwards))


def commit_of(top: Path, revision: str) -> str:
    """``ValueError`` says why the repository lacks it."""
    try:
        found = _git(top, "rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")
    except GitError:
        if _git(top, "rev-parse", "--is-shallow-repository").strip() == b"true":
            raise ValueError(
                "this shallow clone lacks that revision; run git fetch --unshallow, or check out with "
                "fetch-depth: 0"
            ) from None
        raise ValueError("unknown revision") from None
    return found.decode().strip()


def export(top: Path, commit: str, target: Path) -> Listing:
    """Write the files of a commit into a new folder.  Those that the working tree still has are copied from
    there, since a filter such as Git LFS may have produced them."""
    entries = [*_entries(top, commit)]
    if len(entries) > _MOST_FILES or sum(entry.size for entry in entries) > _MOST_BYTES:
        raise ValueError(f"it is too large: the limits are {_MOST_FILES:,} files and {_MOST_BYTES >> 30} GB")
    suspects = git_paths(top, "diff-index", "--name-only", "--no-renames", "-z", commit, "--")
    others = "ls-files", "-z", "--others", "--exclude-standard"
    listing = Listing(
        [*suspects, *git_paths(top, *others)], git_paths(top, *others, "--ignored", "--directory")
    )
    target.mkdir(parents=True, exist_ok=True)
    changed, from_git = {*suspects}, []
    for entry in entries:
        (target / entry.path).parent.mkdir(parents=True, exist_ok=True)
        if entry.mode == _SUBMODULE:
            _export_submodule(top, entry, target, listing)
        elif entry.path in changed or entry.mode == _LINK or not (top / entry.path).is_file():
            from_git.append(entry)
        else:
            shutil.copy2(top / entry.path, target / entry.path)
    # Links come last, so that nothing is written through one.
    from_git.sort(key=lambda entry: entry.mode == _LINK)
    for entry, content in zip(from_git, _contents(top, from_git)):
        _write(target / entry.path, entry.mode, content)
    return listing


def _entries(top: Path, commit: str) -> Iterator[_Entry]:
    for line in git_paths(top, "ls-tree", "-r", "-l", "-z", commit):
        about, _, path = line.partition("\t")
        mode, _, id_, size = about.split()
        if path.startswith("/") or {"..", ".git"} & {*PurePosixPath(path).parts}:
            raise ValueError(f"it has the invalid path {path!r}")
        yield _Entry(mode, id_, int(size) if size.isdecimal() else 0, path)


def _contents(top: Path, entries: Sequence[_Entry]) -> Iterator[bytes]:
    output = _git(top, "cat-file", "--batch", given="".join(f"{entry.id}\n" for entry in entries).encode())
    at = 0
    for entry in entries:
        begin = output.index(b"\n", at) + 1
        if output[at:begin].endswith(b" missing\n"):
            raise ValueError(f"this partial clone lacks its {entry.path}; clone without --filter")
        yield output[begin : begin + entry.size]
        at = begin + entry.size + 1


def _write(file: Path, mode: str, content: bytes) -> None:
    if mode == _LINK:
        file.symlink_to(os.fsdecode(content))
    else:
        file.write_bytes(content)
        file.chmod(0o755 if mode == _EXECUTABLE else 0o644)


def _export_submodule(top: Path, entry: _Entry, target: Path, listing: Listing) -> None:
    """One that is not checked out is an empty folder in both versions."""
    (target / entry.path).mkdir(exist_ok=True)
    if not (top / entry.path / ".git").exists():
        return
    try:
        inner = export(top / entry.path, entry.id, target / entry.path)
    except GitError:
        raise ValueError(f"the submodule {entry.path} lacks the commit {entry.id[:10]}; fetch it") from None
    if entry.path in listing.suspects:
        listing.suspects.remove(entry.path)
    listing.suspects.extend(f"{entry.path}/{path}" for path in inner.suspects)
    listing.ignored.extend(f"{entry.path}/{path}" for path in inner.ignored)
