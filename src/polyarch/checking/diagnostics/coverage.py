"""Notes which parts of the user's code never run, because an all-clear says nothing about them.

A tracer would make the search several times slower.  So each function is compiled again with one assignment
at the start of each block, and has that code during a schedule, until all its blocks have run.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import itertools
import linecache
import warnings
from collections.abc import Iterator
from types import CodeType
from typing import Any, NamedTuple

from polyarch.checking.diagnostics.own_code import codes_in, functions_of
from polyarch.checking.simulated.schedule import Setting
from polyarch.core import Record

_MARKS = "\0marks"  # a constant that stands for them
_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


class Unreached(Record):
    """Consecutive lines that ran in no schedule."""

    file: str
    first: int
    last: int
    function: str
    whole: bool
    """Whether the function was never called."""


class _Block(NamedTuple):
    first: int
    last: int


class _Marked(NamedTuple):
    """A function's code that marks its blocks, which are in the order of their lines."""

    code: CodeType
    blocks: list[_Block]


class _Marks(bytearray):
    """One for each block of a function.  A constant of code must be hashable."""

    __hash__ = object.__hash__  # type: ignore[assignment]


class _Watched(NamedTuple):
    function: Any
    plain: CodeType
    marking: CodeType
    blocks: list[_Block]
    marks: _Marks


class Watch:
    """Watches the code during the schedules of one process."""

    def __init__(self, setting: Setting) -> None:
        self.architecture = setting.architecture
        self.watched  # noqa: B018  (before any fork or schedule, so that all processes have the same)

    def __getstate__(self) -> dict[str, Any]:
        """Another machine finds the functions itself."""
        return {"architecture": self.architecture}

    @functools.cached_property
    def watched(self) -> list[_Watched]:
        """A function is left out if its file has changed or is gone."""
        found = []
        for function in functions_of(self.architecture.system()):
            plain, file = function.__code__, function.__code__.co_filename
            if marked := _compiled(file, "".join(linecache.getlines(file, function.__globals__))).get(plain):
                marks = _Marks(len(marked.blocks))
                found.append(_Watched(function, plain, _bound(marked.code, marks), marked.blocks, marks))
        return found

    @contextlib.contextmanager
    def marking(self) -> Iterator[None]:
        incomplete = [one for one in self.watched if 0 in one.marks]
        try:
            for one in incomplete:
                one.function.__code__ = one.marking
            yield
        finally:
            for one in incomplete:
                one.function.__code__ = one.plain

    def marks(self) -> bytes:
        """For each block, whether it has run in this process."""
        return b"".join(one.marks for one in self.watched)

    def unreached(self, marks: bytes) -> tuple[Unreached, ...]:
        """The blocks without a mark, joined where they follow each other."""
        if len(marks) != len(self.marks()):  # no schedule was watched, or a worker saw other code
            return ()
        found, rest = [], iter(marks)
        for one in self.watched:
            code = one.plain
            for ran, some in itertools.groupby(zip(one.blocks, rest), lambda block: block[1]):
                if not ran:
                    blocks = [block for block, _ in some]
                    whole = blocks == one.blocks
                    first, last = (
                        code.co_firstlineno if whole else blocks[0].first,
                        max(b.last for b in blocks),
                    )
                    found.append(Unreached(code.co_filename, first, last, code.co_qualname, whole))
        return tuple(sorted(found, key=lambda place: (place.file, place.first)))


def _bound(code: CodeType, marks: _Marks) -> CodeType:
    constants = (
        _bound(one, marks)
        if isinstance(one, CodeType)
        else marks
        if type(one) is str and one == _MARKS
        else one
        for one in code.co_consts
    )
    return code.replace(co_consts=tuple(constants))


@functools.lru_cache(64)
def _compiled(file: str, source: str) -> dict[CodeType, _Marked]:
    """For the code of each function in a file, unless another function contains it."""
    try:
        with warnings.catch_warnings(action="ignore"):  # they were shown when it was loaded
            tree = ast.parse(source, file)
            plain = compile(tree, file, "exec", dont_inherit=True)
            blocks = {_first_line(node): _mark(node.body, []) for node in _outermost(tree)}
            marking = compile(ast.fix_missing_locations(tree), file, "exec", dont_inherit=True)
    except SyntaxError, ValueError, RecursionError:
        return {}
    marked = {(code.co_qualname, code.co_firstlineno): code for code in codes_in(marking)}
    return {
        code: _Marked(
            marked[code.co_qualname, code.co_firstlineno], blocks[code.co_name, code.co_firstlineno]
        )
        for code in codes_in(plain)
        if (code.co_name, code.co_firstlineno) in blocks
    }


def _first_line(node: ast.FunctionDef | ast.AsyncFunctionDef) -> tuple[str, int]:
    return node.name, min(one.lineno for one in (node, *node.decorator_list))


def _outermost(node: ast.AST) -> Iterator[ast.FunctionDef | ast.AsyncFunctionDef]:
    """The functions of a module and of its classes."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, _DEFINITIONS):
            yield child
        else:
            yield from _outermost(child)


def _mark(body: list[ast.stmt], blocks: list[_Block]) -> list[_Block]:
    """Add a mark at the start of these statements, and after each one that has others in it.  Returns
    ``blocks``, to which theirs are added."""
    statements, body[:], begins = body.copy(), [], True
    for statement in statements:
        if not _is_idle(statement):
            inner = list(_bodies(statement))
            if begins:
                target = ast.Subscript(ast.Constant(_MARKS), ast.Constant(len(blocks)), ast.Store())
                body.append(ast.copy_location(ast.Assign([target], ast.Constant(1)), statement))
                blocks.append(_Block(statement.lineno, statement.lineno))
            blocks[-1] = blocks[-1]._replace(last=statement.lineno if inner else statement.end_lineno or 0)
            for one in inner:
                _mark(one, blocks)
            begins = bool(inner)
        body.append(statement)
    return blocks


def _bodies(node: ast.AST) -> Iterator[list[ast.stmt]]:
    for _, value in ast.iter_fields(node):
        if isinstance(value, list) and value:
            if isinstance(value[0], ast.stmt):
                yield value
            elif isinstance(value[0], ast.ExceptHandler | ast.match_case):
                yield from (one.body for one in value)


def _is_idle(statement: ast.stmt) -> bool:
    """Whether it does nothing, or is meant never to run."""
    match statement:
        case ast.Pass() | ast.Expr(ast.Constant()) | ast.Assert(ast.Constant(False)):
            return True
        case ast.Raise(ast.Name(name) | ast.Call(ast.Name(name))):
            return name in ("NotImplementedError", "AssertionError")
    return False
