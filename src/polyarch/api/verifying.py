"""``verify``: whether a recorded history is consistent."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Literal

from polyarch.checking.verify.history import Verified
from polyarch.checking.verify.history import verify as _verify
from polyarch.checking.verify.transactions import (
    VerifiedTransactions,
    is_of_transactions,
    verify_transactions,
)
from polyarch.core.outcomes import Done
from polyarch.experiment.errors import BadUse
from polyarch.experiment.settings.checks import integer, one_line
from polyarch.experiment.settings.paths import check_readable
from polyarch.jobs.consistency.histories import MODELS
from polyarch.report.checking import histories  # noqa: F401  (its display, without those of all other records)


def verify(
    history: str | Path | Iterable[Done | Mapping[str, Any]],
    model: Literal["register", "cas-register", "kv", "mutex", "list-append"] | None = None,
    *,
    initial: Any = None,
    budget: int = 20_000_000,
    promise: str | None = None,
) -> Verified | VerifiedTransactions:
    """Check whether a recorded history is linearizable.

    ``history``: a file (JSON lines; a Jepsen history or log; EDN as used by Knossos and Porcupine), or its
    lines as objects.  ``model``: the sequential object to check against, by default inferred from the
    operations. ``initial``: the value before the first write.  After ``budget`` steps the verdict is
    undecided.  ``promise``: for list-append transactions, the level of isolation (default: serializable).
    """
    with one_line():
        integer("budget", budget, most=2**63)
        if isinstance(history, str | Path):
            check_readable(history)
            history = Path(history)
        if model == "list-append" or (model is None and (promise or is_of_transactions(history))):
            return verify_transactions(history, promise)
        if promise is not None:
            raise BadUse("--promise requires --model list-append")
        wanted = "register" if model == "cas-register" else model  # Knossos's name for it
        if wanted not in (None, *MODELS):
            raise BadUse(f"--model takes one of {', '.join(MODELS)}, list-append, not {model!r}")
        return _verify(history, wanted, initial=initial, budget=budget)
