"""The numbers in the user's code that are long times, such as a lease of 30 s or an hour of grace."""

from __future__ import annotations

import dis
import itertools
import re
from collections.abc import Iterator
from types import CodeType, ModuleType
from typing import Any

from polyarch.core import System
from polyarch.experiment.check.own_code import attributes, codes_in, is_own_function, own_nodes, reached

_LEAST, _MOST = 5.0, 200_000.0  # seconds; ordinary rounds outlast less, and no schedule more
_TIMING = frozenset({"now", "sleep", "after", "every", "within"})
_UNITS = (10**3, 10**6, 10**9)
_LOADS = ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_GLOBAL", "LOAD_ATTR", "LOAD_METHOD")
_OF_A_TIME = re.compile(r"(^|_)(ttl|lease|expiry|expiration|grace|retention)($|_)|_s$|(^|_)sec(ond)?s$", re.I)


def periods_of(system: System) -> tuple[float, ...]:
    """From the shortest.  A number counts if it stands on a line with a clock or a timer, or if its name is
    that of a time."""
    values = reached(system)
    named = [pair for value in (*own_nodes(system), *values) for pair in attributes(value)]
    units: dict[Any, float] = {}
    for function in filter(is_own_function, values):
        for code in codes_in(function.__code__):
            units.update(_beside_a_clock(code))
            named += [(name, function.__globals__.get(name)) for name in code.co_names]
    if not units:
        return ()
    named += [pair for _, value in named if isinstance(value, ModuleType) for pair in attributes(value)]
    found = [*units.items()]
    for name, value in named:
        if name in units or _OF_A_TIME.search(name):
            found.append((value, 1000 if name.lower().endswith("_ms") else units.get(name, 1)))
    times = {value / unit for value, unit in found if type(value) in (int, float) and 0 < value < 1e20}
    # People choose round numbers for times, unlike for masks.
    return tuple(sorted(one for one in times if _LEAST <= one <= _MOST and float(f"{one:.3g}") == one))


def _beside_a_clock(code: CodeType) -> Iterator[tuple[str | float, float]]:
    """The names and numbers of the lines that read a clock or set a timer, each with its units per second:
    1000 on a line such as ``self.now * 1000 + LEASE``."""
    if not _TIMING.isdisjoint(code.co_names):
        loads = (one for one in dis.get_instructions(code) if one.opname in _LOADS)
        for _, line in itertools.groupby(loads, lambda one: one.positions and one.positions.lineno):
            words = [one.argval for one in line if type(one.argval) in (str, int, float)]
            if not _TIMING.isdisjoint(words):
                yield from zip(words, itertools.repeat(next((w for w in words if w in _UNITS), 1)))
