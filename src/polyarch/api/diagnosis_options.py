"""The options of ``run`` that only the diagnosis of a user's own system takes."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from polyarch.experiment.errors import BadUse

if TYPE_CHECKING:
    from polyarch.own_systems.sandbox.versions.older import Older


@dataclasses.dataclass(frozen=True, kw_only=True)
class DiagnosisOptions:
    """The options of a diagnosis, as ``run`` names them."""

    quick: bool
    parts: str | Sequence[str]
    fault_kinds: str | Sequence[str]
    time_limit: float | str | None
    tests: str | None
    baseline: str | Path | None
    fix: bool
    save_fix: str | Path | None
    junit: str | Path | None
    summary: str | Path | None
    call: str | None = None
    workers: int | str | None = None
    sarif: str | Path | None = None
    moves: str | Sequence[str] = ()
    older: Older | None = None
    fail_on: Literal["error", "warning"] | None = None

    def refuse(self) -> None:
        """``BadUse`` if one is given, for a run without a diagnosis."""
        harmless = ("quick", "workers") if str(self.workers) == "1" else ("quick",)
        if given := next(
            (name for name, value in vars(self).items() if value and name not in harmless), None
        ):
            raise BadUse(
                f"--{given.replace('_', '-')} needs your own system, and cannot be combined with "
                "--duration, --clients, --fault, --trace, --record or --view"
            )
