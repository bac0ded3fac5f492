"""What the kinds of experiment know."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import FIRST
from polyarch.diagnosis.engine.scope import Scope

T = TypeVar("T")


@dataclasses.dataclass(kw_only=True)
class Notes:
    """About some requests on one copy of a system."""

    scope: Scope
    requests: Sequence[Request] = ()
    """Those that were learned, and for which this copy accounts."""
    writes: Sequence[Request] = ()
    """Those that are tested."""
    readers: Sequence[Request] = ()
    services: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The name that stands for each process."""
    other_instance: int = FIRST
    """The instance that gets the second request of a race."""
    _values: dict[type, list[Any]] = dataclasses.field(default_factory=dict)

    def add(self, value: object) -> None:
        """Keep a value under its type."""
        self._values.setdefault(type(value), []).append(value)

    def of(self, kind: type[T]) -> Sequence[T]:
        """The values of a type, in their order.  The sequence grows with them."""
        return self._values.setdefault(kind, [])
