"""The numbers in the user's code that are long times, such as a lease of 30 s or an hour of grace.

It is a guess from the source, of which nothing is run.  A wrong one costs only time.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import linecache
import re
import warnings
from collections.abc import Iterator, Mapping
from datetime import timedelta
from types import FunctionType, ModuleType
from typing import Any

from polyarch.core import System
from polyarch.experiment.check.diagnostics.own_code import (
    attributes,
    codes_in,
    globals_of,
    is_own_function,
    own_nodes,
    reached,
)

_LEAST, _MOST = 5.0, 1e8  # seconds; ordinary rounds outlast less, and more stands for never
_TIMERS = ("sleep", "after", "every", "within")
_UNITS = {
    "ms": 1e-3, "millis": 1e-3, "milliseconds": 1e-3, "s": 1, "sec": 1, "secs": 1, "seconds": 1,
    "minutes": 60, "hours": 3600, "days": 86400, "weeks": 7 * 86400,
}  # fmt: skip
_OF_A_TIME = re.compile(r"(^|_)(ttl|lease|expiry|expiration|grace|retention)($|_)|_timeout$", re.IGNORECASE)
_OF_A_COUNT = re.compile(r"(^|_)(ticks|count|size|ids?|numbers?|retries)($|_)", re.IGNORECASE)


def periods_of(system: System) -> tuple[float, ...]:
    """The long times in seconds, shortest first.  A number counts if it sets a timer, appears in an
    expression with a clock, is a ``timedelta``, or has the name of a time."""
    values = reached(system)
    holders = sorted((*own_nodes(system), *values), key=lambda one: not isinstance(one, type))
    fields = [pair for holder in holders for pair in attributes(holder)]  # an object overrides its class
    times: list[float] = []
    timed = False
    for function in filter(is_own_function, values):
        names = [name for code in codes_in(function.__code__) for name in code.co_names]
        timed |= any(name in names for name in ("now", *_TIMERS))
        known = globals_of(function)
        used = [(name, known[name]) for name in names if name in known]
        used += [pair for _, value in used if isinstance(value, ModuleType) for pair in attributes(value)]
        numbers = {name: value for name, value in (*fields, *used) if type(value) in (int, float, timedelta)}
        with contextlib.suppress(RecursionError):  # an expression of hundreds of terms
            times += _Reader(numbers).times(_definition(function), function.__name__)
        times += [_seconds(name, value) for name, value in numbers.items() if _is_a_time(name, value)]
    # People choose round numbers for times, unlike for masks.
    rounded = {round(one, 6) for one in times if _LEAST <= one <= _MOST}
    return tuple(sorted(float(one) for one in rounded if one < 1000 or one % 10 == 0)) if timed else ()


def _unit(name: str) -> float | None:
    head, _, last = name.lower().rpartition("_")
    return _UNITS.get(last) if head or len(last) > 3 else None


def _is_a_time(name: str, value: Any) -> bool:
    named = _unit(name) is not None or bool(_OF_A_TIME.search(name) and not _OF_A_COUNT.search(name))
    return named or type(value) is timedelta


def _seconds(name: str, value: Any) -> float:
    if type(value) is timedelta:
        return value.total_seconds()
    return float(min(abs(value), 1e30) * (_unit(name) or 1))


def _definition(function: FunctionType) -> ast.AST:
    """A function's body, or an empty statement if its source is unavailable."""
    code = function.__code__
    source = "".join(linecache.getlines(code.co_filename, function.__globals__))
    return _definitions(source).get(code.co_firstlineno, ast.Pass())


@functools.lru_cache(maxsize=8)
def _definitions(source: str) -> dict[int, ast.AST]:
    """The bodies of a file's functions, by their first lines."""
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(source)
    except (SyntaxError, ValueError):  # a notebook's cell may have commands
        return {}
    functions = (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))
    return {min(n.lineno for n in (one, *one.decorator_list)): ast.Module(one.body, []) for one in functions}


def _name(node: ast.AST) -> str:
    """The last name in ``a``, ``a.b`` or ``a["b"]``."""
    match node:
        case ast.Name(name) | ast.Attribute(_, name) | ast.Subscript(_, ast.Constant(str(name))):
            return name
    return ""


class _Reader:
    """Finds the times in one function."""

    def __init__(self, numbers: Mapping[str, Any]) -> None:
        """``numbers``: what the names in it may stand for."""
        self.numbers = numbers
        self.clocks = {"now": 1.0}
        """The names of clocks and of ages, with their units per second."""

    def times(self, body: ast.AST, called: str) -> Iterator[float]:
        for node in ast.walk(body):
            match node:
                case ast.Assign([ast.Name(name)], value) if unit := self.clock(value):
                    self.clocks[name] = unit
                case ast.Return(ast.expr() as value) if _is_a_time(called, None):
                    yield _seconds(called, self.value(value) or 0)
                case ast.Call(function, [first, *_]) if _name(function) in _TIMERS:
                    yield from self.terms(first, 1.0)
                case ast.Call(function) if _name(function) == "timedelta":
                    yield self.value(node) or 0.0
                case ast.Compare() | ast.BinOp(op=ast.Add() | ast.Sub()) if unit := self.clock(node):
                    yield from self.terms(node, unit)

    def clock(self, node: ast.AST) -> float:
        """The units per second of the clock in an expression, as 1000 in ``now * 1000``; 0 if it has none."""
        match node:
            case ast.BinOp(left, ast.Mult(), right) if unit := self.clock(left) or self.clock(right):
                return unit * (self.value(left) or self.value(right) or 1.0)
            case ast.Call(function) if _name(function) not in ("int", "round", "min", "max", "abs"):
                return 0.0
        parts = map(self.clock, ast.iter_child_nodes(node))
        return self.clocks.get(_name(node)) or max(parts, default=0.0)

    def terms(self, node: ast.AST, unit: float) -> Iterator[float]:
        """The seconds of what an expression adds or compares."""
        if (value := self.value(node)) is not None:
            yield _seconds(name, value) if _unit(name := _name(node)) else value / unit
        elif isinstance(node, ast.BinOp) and isinstance(node.op, ast.Mult) and not self.clock(node):
            yield from (
                value / unit
                for side in (node.left, node.right)
                if _name(side) and (value := self.value(side))
            )
        elif not isinstance(node, ast.BinOp) or isinstance(node.op, ast.Add | ast.Sub):
            for part in ast.iter_child_nodes(node) if not _name(node) else ():
                yield from self.terms(part, unit)

    def value(self, node: ast.AST) -> float | None:
        """An expression's value, or None unless all its numbers are known."""
        match node:
            case ast.BinOp(left, ast.Mult() | ast.Div() | ast.FloorDiv() as operator, right):
                if not (one := self.value(left)) or not (other := self.value(right)):
                    return None
                return one * other if isinstance(operator, ast.Mult) else one / other
            case ast.Call(ast.Attribute(delta, "total_seconds")):
                return self.value(delta)
            case ast.Call(function, given, keywords) if _name(function) == "timedelta":
                parts = [*zip(("days", "seconds"), given), *((one.arg or "", one.value) for one in keywords)]
                return sum((self.value(part) or 0) * _UNITS.get(unit, 0) for unit, part in parts)
        number = node.value if isinstance(node, ast.Constant) else self.numbers.get(_name(node))
        return _seconds("", number) if type(number) in (int, float, timedelta) else None
