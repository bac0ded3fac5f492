"""The syntax of Dockerfiles and of ``.dockerignore`` files, as Docker's builder reads them."""

from __future__ import annotations

import fnmatch
import json
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from polyarch.core.limits import DOCKERFILE

_DIRECTIVE = re.compile(r"#[ \t]*(syntax|escape|check)[ \t]*=[ \t]*(\S+)[^\n]*\n", re.IGNORECASE)
_HEREDOC = re.compile(
    r"""'[^']*'|"(?:[^"\\]|\\.)*+"|(?<!\S)\d?<<(-?)[ \t]*(['"]?)([A-Za-z_][\w.-]*)\2(?!\S)"""
)
_NAME = re.compile(r"\d+|\w+")
_OPERATOR = re.compile(r":?[-+?]|##?|%%?|//?|(?=\})")


class Instruction(NamedTuple):
    """An instruction, with its continuation lines."""

    line: int
    word: str
    """In capitals."""
    rest: str
    documents: list[tuple[str, str, bool]]
    """Here-documents (``<<EOF``): name, text, and whether variables in it are replaced."""


def escape_of(text: str) -> str:
    """The escape character, which a directive at the top may change."""
    position = 0
    while found := _DIRECTIVE.match(text, position):
        if found[1].lower() == "escape" and found[2] == "`":
            return "`"
        position = found.end()
    return "\\"


def instructions(text: str) -> Iterator[Instruction]:
    """The instructions of a Dockerfile."""
    escape, lines = escape_of(text), enumerate(re.split(r"\r?\n", text), 1)
    parts: list[str] = []
    start = 0
    for number, line in lines:
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        start, bare = start if parts else number, line.rstrip(" \t")
        goes_on = bare.endswith(escape) and not bare.endswith(2 * escape)
        parts.append(bare[:-1] if goes_on else line)
        if not goes_on:
            yield from _instruction(start, "".join(parts), lines)
            parts = []
    yield from _instruction(start, "".join(parts), lines)


def _instruction(start: int, text: str, lines: Iterator[tuple[int, str]]) -> Iterator[Instruction]:
    if not text.strip():
        return
    word, *after = text.split(None, 1)
    rest, documents = "".join(after).strip(), []
    for dash, quote, name in _HEREDOC.findall(rest) if word.upper() in ("RUN", "COPY", "ADD") else ():
        body = []
        for _, line in lines if name else ():
            if (line := line.lstrip("\t") if dash else line) == name:
                break
            body.append(f"{line}\n")
        documents += [(name, "".join(body), not quote)] if name else []
    yield Instruction(start, word.upper(), rest, documents)


def listed(rest: str) -> list[str] | None:
    """The words of the exec form, ``["a", "b"]``; None for other forms."""
    if not rest.startswith("["):
        return None
    DOCKERFILE.check_json(rest, "a list")
    try:
        words: list[str] = json.loads(rest)
    except ValueError:
        return None
    if not all(isinstance(word, str) for word in words):
        raise ValueError("a list may contain only strings in double quotes")
    return words


class Words:
    """Removes the quotes and replaces the variables in the arguments of an instruction."""

    def __init__(self, variables: Mapping[str, str], escape: str = "\\") -> None:
        self.variables, self.escape = variables, escape
        self.size = 0
        """Characters that variables have added so far."""

    def written(self, text: str) -> list[str]:
        """The words of a text, still with their quotes and variables."""
        e = re.escape(self.escape)
        return re.findall(rf"""(?:'[^']*+'?|"(?:[^"{e}]|{e}.?)*+"?|{e}.?|\S)++""", text)

    def one(self, text: str) -> str:
        """The value of a text."""
        return self._until(text, 0, "", 0)[0]

    def all(self, text: str) -> list[str]:
        """The values of the words of a text, or of its exec form."""
        return [self.one(word) for word in listed(text) or self.written(text)]

    def document(self, text: str) -> str:
        """The value of a here-document, in which quotes stay."""
        return self._until(text, 0, "", 0, quoted=True)[0]

    def _until(self, text: str, at: int, stop: str, depth: int, *, quoted: bool = False) -> tuple[str, int]:
        """The value of the text before a closing character, and the position after that."""
        DOCKERFILE.check_depth(depth, "a variable")
        parts: list[str] = []
        while at < len(text):
            character, at = text[at], at + 1
            if character == stop:
                return "".join(parts), at
            if character == "$":
                character, at = self._variable(text, at, depth)
            elif character == self.escape and (not quoted or text[at : at + 1] in (stop, "$", self.escape)):
                character, at = text[at : at + 1], at + 1
            elif character == '"' and not quoted:
                character, at = self._until(text, at, '"', depth + 1, quoted=True)
            elif character == "'" and not quoted:
                if (end := text.find("'", at)) < 0:
                    raise ValueError("a closing ' is missing")
                character, at = text[at:end], end + 1
            parts.append(character)
        if stop:
            raise ValueError(f"a closing {stop} is missing")
        return "".join(parts), at

    def _variable(self, text: str, at: int, depth: int) -> tuple[str, int]:
        is_braced = text.startswith("{", at)
        name = _NAME.match(text, at + is_braced)
        if name is None and not is_braced:
            return "$", at
        operator = _OPERATOR.match(text, name.end()) if name and is_braced else None
        if name is None or (is_braced and operator is None):
            raise ValueError(f"{text[at - 1 : at + 20]!r} is not a variable: write \\$ for a dollar sign")
        value, at = self.variables.get(name[0]), name.end()
        if operator is not None:
            other, at = self._until(text, operator.end(), "}", depth + 1)
            value = _modified(name[0], value, operator[0], other)
        self.size += len(value or "")
        DOCKERFILE.check_size(self.size, f"${name[0]}")
        return value or "", at


def _modified(name: str, value: str | None, operator: str, other: str) -> str | None:
    """The value of ``${NAME:-other}``, ``${NAME#other}``, and so on."""
    is_set = bool(value) if operator.startswith(":") else value is not None
    if operator.endswith("?") and not is_set:
        raise ValueError(f"the variable {name} is not set: {other or 'it is required'}")
    if operator.endswith(("-", "+")):
        return other if is_set == operator.endswith("+") else value
    if not value or not operator.startswith(("#", "%", "/")):
        return value
    if len(value) > 4096:
        raise ValueError(f"the value of {name} is too long for a pattern")
    if operator[0] == "/":
        pattern, _, new = other.partition("/")
        wanted = re.sub(r"(\\\*)+", ".*", re.escape(pattern), count=2).replace(r"\?", ".")
        return re.sub(wanted, lambda _: new, value, count=2 - len(operator))
    sizes = range(len(value) + 1)
    for size in sizes if len(operator) == 1 else reversed(sizes):
        cut = len(value) - size
        part, rest = (value[:size], value[size:]) if operator[0] == "#" else (value[cut:], value[:cut])
        if fnmatch.fnmatchcase(part, other):
            return rest
    return value


def ignored_in(context: Path, text: str, kept: tuple[str, ...]) -> Iterator[Path]:
    """The files and folders of a build context that a ``.dockerignore`` file names.  Folders with the names
    in ``kept`` stay whole."""
    rules = []
    for line in map(str.strip, text.splitlines()):
        if line and not line.startswith("#"):
            pattern = os.path.normpath(line.removeprefix("!").strip()).strip("/").replace("[^", "[!")
            rules.append((line.startswith("!"), pattern.split("/")))

    def walk(parts: tuple[str, ...]) -> Iterator[Path]:
        folder = context.joinpath(*parts)
        for name in sorted(os.listdir(folder)) if os.access(folder, os.R_OK) else ():
            path, inner = folder / name, (*parts, name)
            is_folder = path.is_dir() and not path.is_symlink()
            last = [again for again, pattern in rules if len(pattern) in _reached(pattern, inner)[0]][-1:]
            has_exceptions = is_folder and any(again and _reached(one, inner)[1] for again, one in rules)
            if name in kept:
                continue
            if last == [False] and not has_exceptions:
                yield path
            elif is_folder and name != ".git":
                yield from walk(inner)

    return walk(())


def _reached(pattern: list[str], parts: tuple[str, ...]) -> tuple[set[int], set[int]]:
    """How many parts of a pattern match: a path or one of its parents, and the whole path."""
    ever: set[int] = set()
    now = {0}
    for part in parts:
        for count in range(len(pattern) - 1):  # ** may match nothing
            now |= {count + 1} if count in now and pattern[count] == "**" else set()
        left = [count for count in now if count < len(pattern)]
        now = {count + 1 for count in left if fnmatch.fnmatchcase(part, pattern[count])}
        now |= {count for count in left if pattern[count] == "**"}
        ever |= now
    return ever, now
