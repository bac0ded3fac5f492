"""The numbers in the user's code that are long times, such as a lease of 30 s or an hour of grace."""

from __future__ import annotations

import dis
import itertools
import re
from collections.abc import Iterable, Iterator
from types import CodeType
from typing import Any

from polyarch.core import System
from polyarch.experiment.check.own_code import attributes, codes_in, is_own_function, own_nodes, reached

_LEAST, _MOST = (
    5.0,
    200_000.0,
)  # seconds; ordinary rounds outlast a shorter time, and no schedule a longer one
_TIMING = frozenset({"now", "sleep", "after", "every"})
_LOADS = ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_GLOBAL", "LOAD_ATTR", "LOAD_METHOD")
_OF_A_TIME = re.compile(r"(^|_)(ttl|lease|expiry|expiration|grace|retention)($|_)|_s$|(^|_)sec(ond)?s$", re.I)


def periods_of(system: System, timers: Iterable[float] = ()) -> tuple[float, ...]:
    """From the shortest, with the seconds of these ``timers``.  A number counts if it stands on a line with a
    clock or a timer, or if its name is that of a time."""
    values = reached(system)
    named = [pair for value in (*own_nodes(system), *values) for pair in attributes(value)]
    words: set[Any] = set()
    for function in filter(is_own_function, values):
        for code in codes_in(function.__code__):
            words.update(_beside_a_clock(code))
            named += [(name, function.__globals__.get(name)) for name in code.co_names]
    if not words:
        return ()
    found = [*timers, *words, *(value for name, value in named if name in words or _OF_A_TIME.search(name))]
    return tuple(
        sorted({float(one) for one in found if type(one) in (int, float) and _LEAST <= one <= _MOST})
    )


def _beside_a_clock(code: CodeType) -> Iterator[str | float]:
    """The names and numbers of the lines that read a clock or set a timer."""
    if not _TIMING.isdisjoint(code.co_names):
        pairs = itertools.pairwise(dis.get_instructions(code))
        loads = (one for one, following in pairs if one.opname in _LOADS and not _is_a_unit(one, following))
        for _, line in itertools.groupby(loads, lambda one: one.positions and one.positions.lineno):
            words = [one.argval for one in line if type(one.argval) in (str, int, float)]
            yield from () if _TIMING.isdisjoint(words) else words


def _is_a_unit(load: dis.Instruction, following: dis.Instruction) -> bool:
    """As in ``self.now * 1000``."""
    return (
        type(load.argval) is not str and following.opname == "BINARY_OP" and following.argrepr in ("*", "<<")
    )
