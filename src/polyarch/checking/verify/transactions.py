"""Verifies a recorded history of list-append transactions, from a file to a verdict."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.core.limits import HISTORY
from polyarch.core.text import decoded
from polyarch.experiment.results.base import ResultRecord
from polyarch.jobs.consistency.append_histories import has_transactions, read_transactions
from polyarch.jobs.consistency.list_append import LEVELS, Anomaly, Outcome, check
from polyarch.runtimes.sim.agenda import no_collector

Answer = Literal["true", "false", "not tested", "undecided"]


class VerifiedTransactions(ResultRecord):
    """The verdicts on a history of transactions."""

    history: str
    promise: str
    """The level of isolation that was asked for."""
    verdict: Answer
    """Whether the history has that level.  Not tested: no transaction committed."""
    levels: dict[str, Answer]
    """The same for every level."""
    anomalies: tuple[Anomaly, ...]
    """One example of each kind that was found, the gravest first."""
    transactions: int
    """Those known to have committed."""
    keys: int
    observed: int
    """Appends that were read."""
    seconds: float
    model: Literal["list-append"] = "list-append"
    kind: Literal["verify"] = "verify"

    @property
    def exit_code(self) -> int:
        """0: the promise was kept; 1: it was not; 3: unknown."""
        return {"true": 0, "false": 1}.get(self.verdict, 3)


def is_of_transactions(given: object) -> bool:
    """Whether this is a file that begins like a history of transactions."""
    if not isinstance(given, Path) or not given.is_file():  # a pipe can be read only once
        return False
    first = next(filter(None, HISTORY.pieces(given)), b"")
    return has_transactions(decoded(first, given, "replace"))


def verify_transactions(given: Path | Iterable[Any], promise: str | None = None) -> VerifiedTransactions:
    """Read and check a history: a file, or its events as objects.  ``ValueError`` if it cannot be read."""
    promise = promise or "serializable"
    if promise not in LEVELS:
        raise ValueError(f"--promise takes one of {', '.join(LEVELS)}, not {promise!r}")
    path = str(given) if isinstance(given, Path) else "history"
    text = HISTORY.text(given) if isinstance(given, Path) else _as_text(given)
    try:
        with no_collector():
            history = read_transactions(text)
            began = time.perf_counter()
            outcome = check(history)
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None
    levels = {level: _answer(outcome, level) for level in LEVELS}
    return VerifiedTransactions(
        path, promise, levels[promise], levels, outcome.anomalies, outcome.committed, outcome.keys,
        outcome.observed, round(time.perf_counter() - began, 6),
    )  # fmt: skip


def _as_text(events: Iterable[Any]) -> str:
    try:
        return "\n".join(json.dumps(msgspec.to_builtins(one)) for one in events)
    except TypeError as error:
        raise ValueError(f"history: {error}") from None


def _answer(outcome: Outcome, level: str) -> Answer:
    holds = outcome.holds(level)
    if holds is None:
        return "undecided"
    return "false" if not holds else "true" if outcome.committed else "not tested"
