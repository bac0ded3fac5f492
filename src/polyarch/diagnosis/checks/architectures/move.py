"""What a file in ``kinds/`` declares."""

from __future__ import annotations

import functools
import importlib
import pkgutil
from collections.abc import Callable
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures import kinds
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.copy.scenario import Steps


class Move(NamedTuple):
    """An architecture, as the experiments that force its bad cases."""

    name: str
    rank: int
    """Its place in the table."""
    experiments: Callable[[Unchanged], Steps[str]]
    """Returns the clause that stands in the table unless there is an error, a gap or a condition."""
    cost: int = 0
    """Architectures with a lower one are tried first."""
    needs_spares: bool = False
    includes: str = ""
    """An earlier architecture, some of whose bad cases happen in this one too."""
    inherited: tuple[str, ...] = ()
    """The beginnings of their causes."""
    needs_a_standby: bool = False


@functools.cache
def all_moves() -> dict[str, Move]:
    """By name."""
    files = pkgutil.iter_modules(kinds.__path__)
    found = (importlib.import_module(f"{kinds.__name__}.{file.name}").MOVE for file in files)
    return {move.name: move for move in sorted(found, key=lambda move: move.rank)}
