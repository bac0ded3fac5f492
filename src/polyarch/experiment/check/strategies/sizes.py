"""The whole numbers in the user's code that may be sizes, such as the length of a log or of a window."""

from __future__ import annotations

import dis
import itertools
import re
from types import CodeType
from typing import Any

from polyarch.core import System
from polyarch.experiment.check.diagnostics.own_code import (
    attributes,
    codes_in,
    is_own_function,
    own_nodes,
    reached,
)

_LEAST, _MOST = 40, 1 << 20  # ordinary schedules pass smaller ones, and no surge a larger one
_BITS = range(6, 21)
_TIME = re.compile(r"(^|_)([mun]?s|millis|secs?|seconds|timeout|ttl)$", re.IGNORECASE)
_UNITS, _ATTEMPTS = (1000, 1_000_000), 200
_NO_SIZES = ("below", "between", "every", "exponential", "sleep", "within")


def sizes_of(system: System) -> tuple[int, ...] | None:
    """From the smallest; None if the system has none of the user's code.  Any of them may just as well be a
    time or a code."""
    values = reached(system)
    codes = [code for value in filter(is_own_function, values) for code in codes_in(value.__code__)]
    numbers = {value for value in values if type(value) is int} - _times(system, values)
    if numbers.intersection(_BITS) and any(map(_has_a_named_power, codes)):
        numbers |= {1 << bits for bits in _BITS if bits in numbers}
    numbers |= {number for code in codes for number in _constants(code)}
    return tuple(sorted(number for number in numbers if _LEAST <= number <= _MOST)) if codes else None


def _times(system: System, values: list[Any]) -> set[int]:
    """The numbers whose names all say that they are times.  An interval may be a count."""
    named = [pair for value in (*own_nodes(system), *values) for pair in _named(value)]
    numbers = [(number, _TIME.search(name)) for name, number in named if type(number) is int]
    return {number for number, time in numbers if time} - {number for number, time in numbers if not time}


def _named(value: Any) -> list[tuple[str, Any]]:
    if not is_own_function(value):
        return attributes(value)
    used = (name for code in codes_in(value.__code__) for name in code.co_names)
    return [(name, value.__globals__.get(name)) for name in used]


def _constants(code: CodeType) -> set[int]:
    """Without those that only convert a unit, or limit a wait, its attempts or a random number."""
    numbers = {one for one in code.co_consts if type(one) is int and one >= _LEAST}
    steps = [one for one in dis.get_instructions(code) if one.opname != "EXTENDED_ARG"] if numbers else []
    idle, others = set[int](), set[int]()
    for before, one, after in zip(steps, steps[1:], steps[2:]):
        if one.opname == "LOAD_CONST" and type(number := one.argval) is int:
            unit = after.argrepr == "/" and number in _UNITS
            attempts = before.argval == "range" and number <= _ATTEMPTS and "sleep" in code.co_names
            (idle if unit or attempts or before.argval in _NO_SIZES else others).add(number)
    return numbers - idle | others


def _has_a_named_power(code: CodeType) -> bool:
    """Such as ``1 << BITS`` or ``2**self.bits``."""
    return any(
        load.opname in ("LOAD_GLOBAL", "LOAD_ATTR")
        and step.opname == "BINARY_OP"
        and step.argrepr in ("<<", "**")
        for load, step in itertools.pairwise(dis.get_instructions(code))
    )
