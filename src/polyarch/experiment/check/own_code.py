"""The user's code that a system's nodes can reach: their methods, and what these refer to by name."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any

from polyarch.core import Node, System
from polyarch.runtimes.loading import is_users


def declared(system: System) -> list[Node]:
    """One node of each kind, with the client."""
    nodes = [node for role in system.roles.values() for node in role.nodes]
    return [*nodes, *filter(None, [system.client])]


def functions_of(system: System) -> list[FunctionType]:
    """Those of modules and classes, in a fixed order.  A class of nodes that the system does not have is only
    the type of a reference, and does not count."""
    found: dict[FunctionType, None] = {}
    waiting = [method for node in declared(system) for method in _methods(type(node))]
    while waiting:
        if (function := waiting.pop()) not in found and is_users(function.__code__.co_filename):
            found[function] = None
            for value in named_by(function):
                if not isinstance(value, type):
                    waiting += _functions(value)
                elif not issubclass(value, Node):
                    waiting += _methods(value)
    return list(found)


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """This code, and all that is nested in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


def named_by(function: FunctionType) -> list[Any]:
    """The values that it may take from its module, or from another one of the user's."""
    names = [name for code in codes_in(function.__code__) for name in code.co_names]
    spaces, values = [function.__globals__], []
    for space in spaces:
        for value in [space[name] for name in names if name in space]:
            if not isinstance(value, ModuleType):
                values.append(value)
            elif is_users(vars(value).get("__file__") or "") and all(vars(value) is not s for s in spaces):
                spaces.append(vars(value))
    return values


def _methods(kind: type) -> Iterator[FunctionType]:
    """Without those that are overridden, unless the override may call them."""
    hidden: set[str] = set()
    for base in kind.__mro__:
        for name, value in vars(base).items():
            if name not in hidden:
                yield from (functions := _functions(value))
                if not any(name in function.__code__.co_names for function in functions):
                    hidden.add(name)


def _functions(value: Any) -> list[FunctionType]:
    """Those behind a property or a decorator."""
    if isinstance(value, property):
        return [function for part in (value.fget, value.fset) for function in _functions(part)]
    if isinstance(value, staticmethod | classmethod):
        return _functions(value.__func__)
    inner = inspect.getattr_static(value, "__wrapped__", None) if callable(value) else None
    return [value] * isinstance(value, FunctionType) + (_functions(inner) if inner else [])
