"""Finds calls without ``await``: ``self.backup.keep(key)`` alone sends no message.

Python warns about coroutines that are never awaited, but remote calls are not coroutines, and a system that
never sends its messages may seem to work.  So the source of a class is checked once, when a node of it is
declared.
"""

from __future__ import annotations

import ast
import builtins
import functools
import inspect
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import ModuleType
from typing import Any, cast

from polyarch.core.messages import mark_of

_WAITS = ("sleep", "work", "blocking_call")
"""The asynchronous methods of a node itself."""


def forgotten_awaits(cls: type, fields: dict[str, Any]) -> tuple[str, ...]:
    """The calls in a class that lack their ``await``, with their places: ``mine.py:12: self.b.keep(…)``.
    ``fields``: the types of its wires.  A test checks the catalogue's own classes, so that runs need not."""
    cached = cls.__dict__.get("__polyarch_forgotten__")
    if cached is None:
        cached = () if cls.__module__.startswith("polyarch.") else tuple(dict.fromkeys(read(cls, fields)))
        cls.__polyarch_forgotten__ = cached  # type: ignore[attr-defined]
    return cast("tuple[str, ...]", cached)


def read(cls: type, fields: dict[str, Any]) -> Iterator[str]:
    """Like ``forgotten_awaits``, without the cache."""
    try:
        classes = _classes(inspect.getsource(sys.modules[cls.__module__]))
    except KeyError, OSError, TypeError, SyntaxError:  # entered at a prompt
        return
    first = cls.__dict__.get("__firstlineno__", 0)  # a name may be defined twice
    tree = next((node for name, node in classes if name == cls.__qualname__ and node.lineno >= first), None)
    if tree is None:  # generated
        return
    file = Path(inspect.getsourcefile(cls) or "?").name
    parents: dict[ast.AST, ast.AST] = {}
    for parent in (nodes := list[ast.AST]([tree])):  # grows during the iteration
        for child in ast.iter_child_nodes(parent):
            parents[child] = parent
            nodes.append(child)
    references: dict[ast.AST, dict[str, Any]] = defaultdict(dict)
    for node in nodes:
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
            for function in _functions_around(node, parents):
                references[function][node.targets[0].id] = _reference(cls, node.value)
    suspects = [
        call
        for call in nodes
        if isinstance(call, ast.Call)
        and isinstance(call.func, ast.Attribute)
        and not _is_handed_on(call, parents)
        and any(_waits(cls, fields, references[f], call.func) for f in _functions_around(call, parents))
    ]
    later = {ast.unparse(node) for node in nodes if _is_handed_on(node, parents)} if suspects else set()
    for call in sorted(suspects, key=lambda call: call.lineno):
        if later.isdisjoint(_names(call, parents)):
            yield f"{file}:{call.lineno}: {ast.unparse(call.func)}(…)"


def statements(tree: ast.AST) -> Iterator[ast.AST]:
    """Like ``ast.walk``, without the expressions, which are most of a tree."""
    for node in (nodes := [tree]):  # grows during the iteration
        yield node
        nodes += _inner(node)


def _inner(node: ast.AST) -> list[ast.AST]:
    blocks = ("body", "handlers", "orelse", "finalbody", "cases")
    return [inner for block in blocks for inner in getattr(node, block, ())]


@functools.lru_cache(maxsize=8)
def _classes(source: str) -> list[tuple[str, ast.ClassDef]]:
    """The classes of a module, with their qualified names.  ``inspect`` would parse it for each."""

    def within(node: ast.AST, outer: str) -> Iterator[tuple[str, ast.ClassDef]]:
        if isinstance(node, ast.ClassDef):
            yield outer + node.name, node
            outer += f"{node.name}."
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            outer += f"{node.name}.<locals>."
        for inner in _inner(node):
            yield from within(inner, outer)

    return list(within(ast.parse(source), ""))


_Parents = Mapping[ast.AST, ast.AST]
_HANDS_ON = (
    ast.Await, ast.Call, ast.keyword, ast.Lambda, ast.Return, ast.Yield, ast.withitem, ast.Starred, ast.List,
    ast.Tuple, ast.Set, ast.Dict, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp,
)  # fmt: skip
"""Positions from which a call may still be awaited, now or later.  Anywhere else it is mistaken for its
result."""


def _functions_around(node: ast.AST, parents: _Parents) -> Iterator[ast.AST]:
    while node in parents:
        if isinstance(node := parents[node], ast.FunctionDef | ast.AsyncFunctionDef):
            yield node


def _around(node: ast.AST, parents: _Parents) -> ast.AST:
    """The enclosing node of an expression, skipping ``if``, ``and`` and ``or`` expressions that may select
    it."""
    while isinstance(parent := parents[node], ast.IfExp | ast.BoolOp) and node is not getattr(
        parent, "test", 0
    ):
        node = parent
    return parent


def _is_handed_on(node: ast.AST, parents: _Parents) -> bool:
    """Whether an expression is awaited, or passed to code that may await it."""
    if not isinstance(node, ast.Call | ast.Name | ast.Attribute):
        return False
    around = _around(node, parents)
    if isinstance(around, ast.GeneratorExp) and isinstance(parents[around], ast.Call):
        around = parents[around]  # sum(… for … in …)
    if isinstance(around, ast.Call) and isinstance(around.func, ast.Name):
        return not hasattr(builtins, around.func.id)  # str and len await nothing
    return isinstance(around, _HANDS_ON)


def _names(call: ast.Call, parents: _Parents) -> list[str]:
    """The names that a call's result is assigned to."""
    around = _around(call, parents)
    if isinstance(around, ast.AnnAssign | ast.NamedExpr):
        return [ast.unparse(around.target)]
    return [ast.unparse(target) for target in around.targets] if isinstance(around, ast.Assign) else []


def _waits(cls: type, fields: dict[str, Any], references: dict[str, Any], call: ast.Attribute) -> bool:
    """Whether a call must be awaited, as far as its types are known."""
    match call.value:
        case ast.Name("self"):
            return call.attr in _WAITS or inspect.iscoroutinefunction(getattr(cls, call.attr, None))
        case ast.Attribute(ast.Name("self"), "disk"):
            return call.attr in ("sync", "durable")
        case ast.Attribute(ast.Name("self"), field):
            return _is_answered(fields.get(field), call.attr)
        case ast.Name(name):
            module = vars(sys.modules[cls.__module__]).get(name)
            if isinstance(module, ModuleType):  # pa.gather
                return inspect.iscoroutinefunction(getattr(module, call.attr, None))
            return _is_answered(references.get(name), call.attr)
    return _is_answered(_reference(cls, call.value), call.attr)


def _reference(cls: type, made: ast.expr) -> Any:
    """The class that ``self.at(address, Class)`` refers to."""
    match made:
        case ast.Call(ast.Attribute(ast.Name("self"), "at"), arguments, keywords):
            named = [k.value for k in keywords if k.arg == "of"] or arguments[1:2]
            if not named:
                return cls
            if isinstance(named[0], ast.Name):
                return vars(sys.modules[cls.__module__]).get(named[0].id)
    return None


def _is_answered(kind: Any, name: str) -> bool:
    """Whether a method of a class is an rpc or a coroutine."""
    if not isinstance(kind, type):
        return False
    mark = mark_of(kind, name)
    return mark.kind == "rpc" if mark else inspect.iscoroutinefunction(getattr(kind, name, None))
