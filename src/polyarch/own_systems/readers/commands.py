"""Splits commands into words, and finds their programs on this machine."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import shutil
import sys
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from polyarch.own_systems.description.container_paths import Files

_BESIDE = (".venv/bin", "venv/bin", "env/bin", "node_modules/.bin")
_OPERATORS = re.compile(r"[&|;<>$`*?[(){\\\n]|(?<![^\s])[#~]")
_LITERAL = re.compile(r"'[^']*'|\"[^\"$`\\]*\"")
"""Quoted text in which a shell replaces nothing."""
_USUAL = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
"""The PATH of most images."""
_WRAPPERS = ("tini", "dumb-init", "docker-entrypoint.sh", "gosu", "su-exec")
"""Programs in images that only start another program."""
_WORDS_OF_SHELLS = {
    "!", ".", ":", "[", "{", "(", "case", "cd", "command", "echo", "eval", "exec", "exit", "export",
    "false", "for", "if", "printf", "pwd", "read", "set", "shift", "sleep", "source", "test", "time",
    "trap", "true", "ulimit", "umask", "unset", "until", "wait", "while",
}  # fmt: skip
_OTHER_NAMES = {"nodejs": "node", "bash": "sh", "ash": "sh", "pip": "pip3"}
_ASSIGNMENT = re.compile(r"[A-Za-z_]\w*=")


def is_written_for(folder: Path, other: Path, words: Iterable[str]) -> bool:
    """Whether a command names a file or a module that a folder has, and the other lacks."""
    line = re.sub(r"\b(?:npm|yarn|pnpm)(?: run)? \w[\w:-]*", "package.json", " ".join(words))
    for word in re.findall(r"(?<![\w./-])[\w.][\w./-]*(?::\w)?", line):
        path = word.partition(":")[0]
        names = [path, *(path.strip(".").replace(".", "/").lstrip("/") + end for end in (".py", ".js"))]
        has, has_too = (any(os.path.exists(place / name) for name in names) for place in (folder, other))
        if has and not has_too:
            return True
    return False


def with_paths(words: Iterable[str], inside: str, folder: Path, mounts: Collection[str]) -> tuple[str, ...]:
    """A command for the image's folder ``inside`` that starts in another ``folder``.  A file that only the
    image has there, as after ``COPY target/*.jar app.jar``, gets its full path."""

    def placed(name: re.Match[str]) -> str:
        path = os.path.normpath(os.path.join(inside, name[0]))
        is_moved = path in mounts and "." in name[0] and not os.path.exists(folder / name[0])
        return path if is_moved else name[0]

    return tuple(re.sub(r"(?<![^\s=])[\w.][\w./-]*(?![^\s;])", placed, word) for word in words)


def search_path(folders: Iterable[Path], environment: Mapping[str, str]) -> str:
    """The PATH of a program: first the project's own packages, then the user's PATH, then the programs next
    to this Python interpreter."""
    own = [str(folder / inner) for folder in folders for inner in _BESIDE if (folder / inner).is_dir()]
    others = environment.get("PATH", os.defpath).split(os.pathsep)
    return os.pathsep.join(dict.fromkeys([*own, *others, os.path.dirname(sys.executable)]))


def split(line: str) -> tuple[str, ...]:
    """The words of a command line; if it needs a shell, the words that run it in one."""
    bare = _LITERAL.sub("x", line)
    is_built_in = "".join(line.split()[:1]) in _WORDS_OF_SHELLS
    if _OPERATORS.search(bare) or _ASSIGNMENT.match(line) or is_built_in:
        return ("/bin/sh", "-c", line)
    if "'" in bare or '"' in bare:
        raise ValueError("the command lacks a closing quote")
    return tuple(shlex.split(line))


class Start(NamedTuple):
    """The context of a command, for finding its program."""

    folder: str
    """The working directory as seen by the program."""
    path: str
    """PATH, in folders of this machine."""
    files: Files = Files()
    """Files whose paths differ between the program and this machine."""
    note: Callable[[str], object] = str
    """Told when another program runs than the command names."""

    def _is_of_the_image(self, program: str) -> bool:
        """Whether a path names an installed program, and not one of the project."""
        installed = os.path.basename(os.path.dirname(program)) in ("bin", "sbin")
        return program.startswith("/") and (installed or self.files.where(program) is None)

    def _placed(self, program: str) -> str:
        """The path of a program that the project puts into a folder of the PATH; or else its name."""
        folders = () if "/" in program else (*self.path.split(os.pathsep), *_USUAL)
        paths = (os.path.join(folder, program) for folder in folders)
        return next((p for p in paths if (there := self.files.find(p)) and os.path.isfile(there)), program)

    def find(self, program: str) -> Path | None:
        """The file to which the first word of a command refers."""
        program = self._placed(program)
        if "/" not in program:
            found = shutil.which(program, path=self.path)
            return Path(found) if found else None
        whole = os.path.join(self.folder, program)
        here = self.files.find(whole) or Path(whole)
        return here if os.path.isfile(here) else None

    def runnable(self, words: tuple[str, ...]) -> tuple[str, ...]:
        """``words`` adapted to this machine: ``python3.12`` becomes its Python, and a script that is not
        executable gets its interpreter."""
        while len(words) > 1 and os.path.basename(words[0]) in _WRAPPERS and self.find(words[0]) is None:
            names_a_user = os.path.basename(words[0]) in ("gosu", "su-exec")
            words = words[2 if names_a_user else 1 :]
            while words and words[0].startswith("-"):
                words = words[1:]
        if not words:
            return words
        found, placed = self.find(words[0]), self._placed(words[0])
        if found is not None and os.path.dirname(placed) not in self.path.split(os.pathsep):
            words = (placed, *words[1:])
        if found is None:
            name = os.path.basename(words[0])
            if re.fullmatch(r"python[\d.]*", name):
                return (shutil.which("python3", path=self.path) or sys.executable, *words[1:])
            if self._is_of_the_image(words[0]) and (here := self.find(name)):
                self.note(f"{words[0]} is a path of its image: {here} runs instead")
                return (name, *words[1:])
            other = _OTHER_NAMES.get(name)
            if other and self.find(other):
                return (other, *words[1:])
        elif not os.access(found, os.X_OK):
            with found.open("rb") as file:
                first = file.readline(200).decode(errors="replace").strip()
            return (*(first[2:].split() if first.startswith("#!") else ["/bin/sh"]), placed, *words[1:])
        return words

    def other_version(self, image: str) -> str:
        """``Node.js 20`` for the image ``node:22`` if this machine has that version instead; empty if the
        major version is the same, or one of them is unknown.  The program itself is not run."""
        tag = re.search(r"(?:^|/)node:(\d+)", image)
        program = shutil.which("node", path=self.path) if tag else None
        if tag is None or program is None:
            return ""
        header = Path(program).resolve().parent.parent / "include/node/node_version.h"
        with contextlib.suppress(OSError):
            found = re.search(r"NODE_MAJOR_VERSION (\d+)", header.read_text())
            return f"Node.js {found[1]}" if found and found[1] != tag[1] else ""
        return ""

    def missing(self, words: tuple[str, ...]) -> str:
        """The command's program if this machine lacks it; otherwise empty.  For a shell command line, the
        first command is checked."""
        if self.find(words[0]) is None:
            return words[0] or '""'
        is_shell = os.path.basename(words[0]) in ("sh", "bash") and len(words) > 2
        if is_shell and words[1].startswith("-") and "c" in words[1]:
            try:
                line = shlex.split(re.split(r"[&|;\n]", words[2])[0], comments=True)
            except ValueError:
                return ""
            while line and (line[0] == "exec" or _ASSIGNMENT.match(line[0])):
                line = line[1:]
            plain = line and not re.search(r"[$`(){}<>*]", line[0]) and line[0] not in _WORDS_OF_SHELLS
            if plain and self.find(line[0]) is None:
                return line[0]
        return ""
