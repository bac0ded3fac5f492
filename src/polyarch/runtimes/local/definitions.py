"""Extracts the definitions of the running program as a module that other processes can load.

Node processes import an architecture by its module's name or file.  But the main program (``__main__``) must
not run again in each of them, and a notebook has no file.  So they get only its definitions: the top-level
statements that define a class, and those on which these depend.  Simple values are sent as they are now,
independent of how they were computed.
"""

from __future__ import annotations

import ast
import contextlib
import dis
import importlib.util
import itertools
import marshal
import os
import re
import stat
import sys
import tokenize
from collections.abc import Iterable, Iterator
from functools import cached_property
from pathlib import Path
from types import CodeType, FrameType, ModuleType
from typing import Any

from polyarch.core.records import Record
from polyarch.runtimes.loading import file_of, load_file


class NoSource(ValueError):
    """The source of a definition in the program is unknown."""


class Program(Record):
    """The definitions of a program."""

    path: str
    """The file that contains them."""
    file: str
    """The program's own file; empty if it has none."""
    package: str

    @classmethod
    def write(cls, names: Iterable[str], folder: Path) -> Program:
        """Write a module that defines these names of ``__main__``, into a folder that only the current user
        can access."""
        main = sys.modules["__main__"]
        file = file_of(main)
        path = folder / (Path(file).name if file.endswith(".py") else "program.py")
        try:
            path.write_text(definitions(names), encoding="utf-8")
        except NoSource:
            path = path.with_suffix(".pyc")
            path.write_bytes(_compiled(main))
        return cls(str(path), file, getattr(main, "__package__", None) or "")

    def load(self) -> None:
        """Install it as ``__main__`` of this process."""
        load_file("__main__", Path(self.path), __file__=self.file or None, __package__=self.package)


def definitions(names: Iterable[str]) -> str:
    """The source of a module that defines these names of ``__main__``, with the program's line numbers."""
    known = vars(sys.modules["__main__"])
    statements = list(_statements())
    lines: dict[int, list[str]] = {}

    def take(line: int, text: str) -> None:
        if text not in lines.setdefault(line, []):
            lines[line].append(text)

    for statement in statements:
        if statement.is_general:
            take(0 if "__future__" in statement.text else statement.line, statement.text)
    wanted, sent = list(names), set()
    for name in wanted:  # grows while it is walked
        if name in sent or name not in known or name.startswith("__"):
            continue
        sent.add(name)
        defining = next((s for s in reversed(statements) if name in s.binds), None)
        if (plain := _literal(known[name])) is not None:
            take(defining.line if defining else 1, f"{name} = {plain}")
        elif defining is not None:
            for statement in (defining, *(s for s in statements if name in s.changes)):
                take(statement.line, statement.text)
                wanted += statement.uses
        elif name in names:
            raise NoSource(f"the source of {name} is not known: put it into a file, or simulate it")
    text: list[str] = []
    for line, several in sorted(lines.items()):
        text += [""] * (line - 1 - len(text))
        text += ("\n" if any("\n" in one for one in several) else "; ").join(several).split("\n")
    return "\n".join(text) + "\n"


def _literal(value: Any) -> str | None:
    """The Python literal for a value, if it is a number, a text, or a container of these."""
    try:
        text = repr(value)
        return text if type(ast.literal_eval(text)) is type(value) else None
    except ValueError, SyntaxError, TypeError, MemoryError, RecursionError:
        return None


class _Statement:
    """A top-level statement of the program."""

    def __init__(self, node: ast.stmt, line: int, text: str) -> None:
        self.node = node
        self.line = line
        self.text = text
        module = ast.Module([node], [])
        self._code: CodeType = compile(module, "", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)

    @property
    def is_general(self) -> bool:
        """Whether it may affect all other statements."""
        node = self.node
        return isinstance(node, ast.ImportFrom) and (node.module == "__future__" or node.names[0].name == "*")

    @cached_property
    def binds(self) -> set[str]:
        """The names that it binds."""
        return {
            i.argval for i in dis.get_instructions(self._code) if i.opname in ("STORE_NAME", "STORE_GLOBAL")
        }

    @cached_property
    def changes(self) -> set[str]:
        """The names of the objects that it modifies, if it does nothing else: ``Store.patience = 2``."""
        targets = self.node.targets if isinstance(self.node, ast.Assign) else []
        roots = set()
        for target in targets:
            while isinstance(target, ast.Attribute | ast.Subscript):
                target = target.value
            roots.add(target.id if isinstance(target, ast.Name) else "")
        return roots - self.binds - {""}

    @cached_property
    def uses(self) -> list[str]:
        """The global names that it needs, immediately or when its functions run."""
        return [*_loaded(self._code), *_annotated(self.node)]


def _loaded(code: CodeType) -> Iterator[str]:
    for instruction in dis.get_instructions(code):
        if instruction.opname in ("LOAD_NAME", "LOAD_GLOBAL", "LOAD_FROM_DICT_OR_GLOBALS"):
            yield instruction.argval
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _loaded(constant)


def _annotated(node: ast.stmt) -> Iterator[str]:
    """Names in annotations that are strings: ``store: "Store"``."""
    for part in ast.walk(node):
        for annotation in (getattr(part, "annotation", None), getattr(part, "returns", None)):
            for text in ast.walk(annotation) if annotation is not None else ():
                if isinstance(text, ast.Constant) and isinstance(text.value, str):
                    with contextlib.suppress(SyntaxError, ValueError):  # a Literal
                        yield from _loaded(compile(text.value, "", "eval", dont_inherit=True))


def _statements() -> Iterator[_Statement]:
    above = 0
    for text in _texts():
        lines = text.split("\n")
        try:
            body = ast.parse(text).body
        except SyntaxError:  # a cell that was never executed
            body = []
        for node in body:
            guarded = isinstance(node, ast.If) and "__name__" in ast.unparse(node.test)
            for inner in node.body if isinstance(node, ast.If) and guarded else [node]:
                first = min([inner.lineno, *(one.lineno for one in getattr(inner, "decorator_list", []))])
                simple = inner.col_offset or not hasattr(inner, "body")
                whole = "\n".join(lines[first - 1 : inner.end_lineno])
                yield _Statement(inner, above + first, ast.unparse(inner) if simple else whole)
        above += len(lines)


def _texts() -> list[str]:
    """The program's source: the cells of a notebook, a file, the argument of ``-c``, or standard input if it
    can be read again."""
    main = sys.modules["__main__"]
    if isinstance(cells := vars(main).get("_ih"), list):  # IPython's
        return cells
    if file := file_of(main):
        with tokenize.open(file) as source:
            return [source.read()]
    for option, value in itertools.pairwise(sys.orig_argv):
        if re.fullmatch("-[A-Za-z]*c", option):
            return [value]
    found = os.fstat(0)
    return [os.pread(0, found.st_size, 0).decode()] if stat.S_ISREG(found.st_mode) else []


def _compiled(main: ModuleType) -> bytes:
    """A program that was read from a pipe, and whose source is lost, as a compiled module.  So it is executed
    again by processes that load it, until it starts a run."""
    for frame in sys._current_frames().values():
        at: FrameType | None = frame
        while at is not None:
            if at.f_globals is vars(main) and at.f_code.co_name == "<module>":
                return importlib.util.MAGIC_NUMBER + bytes(12) + marshal.dumps(at.f_code)
            at = at.f_back
    raise NoSource("the program's source is not known: put it into a file, or simulate it")
