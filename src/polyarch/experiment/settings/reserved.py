"""The names that options have, and that parameters of architectures and jobs should therefore avoid."""

from __future__ import annotations

import dataclasses
import inspect
from collections import UserList
from collections.abc import Callable, Iterable
from typing import Any


class _Options(UserList[str]):
    """A list that is completed when it is first read, because that imports every command."""

    def __init__(self, first: Iterable[str] = ()) -> None:
        self._known = list(first)
        self.pending: list[Callable[[], None]] = []
        """Functions that will add to it."""

    @property
    def data(self) -> list[str]:  # type: ignore[override]
        pending, self.pending = self.pending, []
        for add in pending:
            add()
        return self._known


RESERVED = _Options(["help", "fault", "adapter"])
"""The options of the functions and commands that also take parameters; ``reserve`` fills it."""


def options_of(function: Callable[..., Any]) -> list[str]:
    """The keywords of a function or a command, as options."""
    return [
        p.name.replace("_", "-")
        for p in inspect.signature(function).parameters.values()
        if p.kind is p.KEYWORD_ONLY and not dataclasses.is_dataclass(p.default)
    ]


def reserve(function: Callable[..., Any]) -> None:
    """Add the keywords of a function or a command to ``RESERVED``."""
    RESERVED.extend([option for option in options_of(function) if option not in RESERVED])
