"""What the kinds of experiment know.  Only the loop changes it."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping, Sequence
from typing import Any, TypeVar

from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.lab.runner.learning import Request

T = TypeVar("T")


@dataclasses.dataclass(kw_only=True)
class Notes:
    """About some requests on one copy of a system."""

    scope: Scope
    requests: Sequence[Request] = ()
    """All that were learned."""
    writes: Sequence[Request] = ()
    """Those that are tested."""
    readers: Sequence[Request] = ()
    services: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The name that stands for each process."""
    is_prompt: bool = False
    """Whether a whole journey has shown nothing that could finish work after an answer."""
    in_vain: Collection[object] = ()
    """What was waited for without success."""
    confirmed: list[Finding] = dataclasses.field(default_factory=list)
    _values: dict[type, list[Any]] = dataclasses.field(default_factory=dict)

    def add(self, value: object) -> None:
        """Keep a value under its type."""
        self._values.setdefault(type(value), []).append(value)

    def of(self, kind: type[T]) -> Sequence[T]:
        """The values of a type, in their order.  The sequence grows with them."""
        return self._values.setdefault(kind, [])
