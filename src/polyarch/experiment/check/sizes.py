"""The whole numbers in the user's code that may be sizes, such as the length of a log or of a window."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Any

from polyarch.core import System
from polyarch.experiment.check.own_code import codes_in, declared, functions_of, named_by
from polyarch.runtimes.loading import is_users

_LEAST, _MOST = 40, 1 << 20  # ordinary schedules pass smaller ones, and no surge a larger one


def sizes_of(system: System) -> tuple[int, ...]:
    """From the smallest.  Any of them may just as well be a time or a code."""
    return tuple(
        sorted({value for value in _values(system) if type(value) is int and _LEAST <= value <= _MOST})
    )


def _values(system: System) -> Iterator[Any]:
    for function in (functions := functions_of(system)):
        yield from (constant for code in codes_in(function.__code__) for constant in code.co_consts)
        yield from (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
        for value in named_by(function):
            yield from _settings(value)
    names = {name for function in functions for code in codes_in(function.__code__) for name in code.co_names}
    for node in declared(system):
        for name in names:
            yield from _settings(inspect.getattr_static(node, name, None))


def _settings(value: Any) -> list[Any]:
    """The value, and those in it if it is a table or a record of settings."""
    if isinstance(value, dict | tuple):
        return [*(value.values() if isinstance(value, dict) else value)]
    kind = value if isinstance(value, type) else type(value)
    if not is_users(getattr(inspect.getmodule(kind), "__file__", None) or ""):
        return [value]
    return [getattr(value, name, None) for name in (*vars(kind), *getattr(value, "__dict__", ()))]
