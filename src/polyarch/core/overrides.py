"""Finds methods of a user's class that cannot be called as their base class or port declares.

Such a call fails in Polyarch's own code, where the traceback has no line of the user's."""

from __future__ import annotations

import ast
import functools
import inspect
import os
import textwrap
from typing import Any

from polyarch.core.messages import schema_of
from polyarch.core.node import Node

_NEVER_AWAITABLE = (ast.Constant, ast.Tuple, ast.List, ast.Dict)


@functools.lru_cache(maxsize=1000)
def check_hooks(kind: type, base: type) -> None:
    """Raise ``TypeError`` if a method that ``base`` declares ``async`` returns nothing to await."""
    for name, declared in vars(base).items():
        own = getattr(kind, name, None)
        if inspect.iscoroutinefunction(declared) and inspect.isasyncgenfunction(own):
            raise TypeError(f"{_place(own)}: {kind.__name__}.{name} is awaited: write it without yield")
        if inspect.iscoroutinefunction(declared) and _is_plain(own):
            raise TypeError(f"{_place(own)}: {kind.__name__}.{name} is awaited: write async def {name}")


@functools.lru_cache(maxsize=1000)
def check_operations(kind: type, port: type) -> None:
    """Raise ``TypeError`` if an operation does not take the arguments that the port declares."""
    for name in schema_of(port).methods:
        own, declared = (_function(one, name) for one in (kind, port))
        if own is declared or not (inspect.isfunction(own) and inspect.isfunction(declared)):
            continue
        given = inspect.signature(declared).parameters
        required = sum(one.default is one.empty for one in given.values())
        if not any(_takes(own, count) for count in range(required, len(given) + 1)):
            raise TypeError(
                f"{_place(own)}: {kind.__name__}.{name} must take ({', '.join(given)}), as in {port.__name__}"
            )


def check_node(node: object, given_to: str) -> None:
    """Raise ``TypeError`` for a class instead of a node, and for a node's hook that cannot be awaited."""
    if isinstance(node, type):
        raise TypeError(f"{given_to} takes a node, not its class: write {node.__name__}()")
    kind: type = type(node)
    check_hooks(kind, Node)


def not_taken(kind: type, port: type) -> str:
    """The messages of a port that a node class does not accept."""
    taken = schema_of(kind).methods
    return ", ".join(name for name in schema_of(port).methods if name not in taken)


def check_plain(method: Any) -> None:
    """Raise ``TypeError`` if a method that nothing awaits is ``async``."""
    if inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method):
        raise TypeError(f"{_place(method)}: {method.__qualname__} is not awaited: write def, without async")


def _function(kind: type, name: str) -> Any:
    found = inspect.getattr_static(kind, name, None)
    return None if hasattr(found, "__wrapped__") else found  # a decorator may supply arguments


def _takes(function: Any, count: int) -> bool:
    """Whether so many arguments, by position or by name, can satisfy it."""
    own = inspect.signature(function).parameters.values()
    named = [one for one in own if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
    required = sum(one.default is one.empty for one in named)
    return required <= count and (count <= len(named) or len(named) < len(own))


def _is_plain(function: Any) -> bool:
    """Whether it certainly returns no awaitable.  A plain function may return another one's coroutine."""
    if not inspect.isfunction(function) or inspect.iscoroutinefunction(function):
        return False
    if hasattr(function, "__wrapped__") or inspect.isgeneratorfunction(function):
        return False
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(function)))
    except OSError, SyntaxError:
        return False
    returned = (node.value for node in ast.walk(tree) if isinstance(node, ast.Return) and node.value)
    return function.__name__ != "<lambda>" and all(isinstance(one, _NEVER_AWAITABLE) for one in returned)


def _place(function: Any) -> str:
    return f"{os.path.basename(function.__code__.co_filename)}:{function.__code__.co_firstlineno}"
