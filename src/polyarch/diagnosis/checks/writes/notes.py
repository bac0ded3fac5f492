"""What the kinds of experiment know."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping, Sequence
from typing import Any, TypeVar

from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.stage import Stage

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
    stage: Stage | None = None
    in_vain: Collection[object] = ()
    """What was waited for without success."""
    _values: dict[type, list[Any]] = dataclasses.field(default_factory=dict)

    @property
    def is_prompt(self) -> bool:
        """Whether the journey has shown nothing that could finish work after an answer."""
        return self.stage is not None and self.stage.is_prompt

    def add(self, value: object) -> None:
        """Keep a value under its type."""
        self._values.setdefault(type(value), []).append(value)

    def of(self, kind: type[T]) -> Sequence[T]:
        """The values of a type, in their order.  The sequence grows with them."""
        return self._values.setdefault(kind, [])
