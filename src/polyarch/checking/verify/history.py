"""Verifies a recorded history, from a file to a verdict.  For the formats see
``jobs/consistency/histories.py``."""

from __future__ import annotations

import contextlib
import json
import math
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.core.limits import HISTORY
from polyarch.experiment.results.base import ResultRecord
from polyarch.jobs.consistency.calls import Call
from polyarch.jobs.consistency.histories import MODELS, History, read_history
from polyarch.jobs.consistency.linearizability import Outcome, check, explain


class Verified(ResultRecord):
    """The verdict on a history."""

    history: str
    model: str
    verdict: Literal["true", "false", "not tested", "undecided"]
    """Whether it is linearizable.  Not tested: no operation succeeded.  Undecided: the budget was
    exceeded, or the verdict depends on how the file is meant."""
    operations: int
    """Operations that happened, or may have."""
    keys: int
    detail: str
    prefix: int | None
    """If false: calls and returns in the shortest prefix that is not linearizable."""
    conflict: tuple[str, ...]
    """If false: operations of that prefix that cannot be ordered."""
    steps: int
    seconds: float
    kind: Literal["verify"] = "verify"

    @property
    def exit_code(self) -> int:
        """0: it is linearizable; 1: it is not; 3: unknown."""
        return {"true": 0, "false": 1}.get(self.verdict, 3)


def verify(
    given: Path | Iterable[Any], model: str | None = None, *, initial: Any = None, budget: int = 20_000_000
) -> Verified:
    """Read and check a history: a file, or its lines as objects.  If no model is given, it is inferred from
    the operations.  ``initial``: the value before the first write.  ``ValueError`` if it cannot be read."""
    if isinstance(given, Path):
        path = str(given)
        text = HISTORY.text(given)
    else:
        path = "history"
        try:
            text = "\n".join(json.dumps(msgspec.to_builtins(one)) for one in given)
        except (TypeError, RecursionError) as error:  # no operations, or a value that no file can contain
            raise ValueError(f"{path}: {error}") from None
    try:
        history = read_history(text, model, initial)
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None
    calls = history.calls
    judge = replace(MODELS[history.model], initial=history.initial)
    began = time.perf_counter()
    outcome = check(calls, judge, budget=budget)
    seconds = time.perf_counter() - began
    verdict: Literal["true", "false", "not tested", "undecided"]
    if not any(call.end != math.inf for call in calls):
        verdict, detail = "not tested", "no operation succeeded"
    elif outcome.holds is None:
        verdict, detail = "undecided", outcome.detail
    elif not outcome.holds and (doubt := _doubt(text, history, initial, budget)):
        verdict, detail = "undecided", f"{outcome.detail}, unless {doubt}"
    else:
        verdict, detail = "true" if outcome.holds else "false", outcome.detail + _hint(calls, outcome)
    return Verified(
        history=path,
        model=history.model,
        verdict=verdict,
        operations=len(calls),
        keys=len({call.key for call in calls}),
        detail=detail,
        prefix=outcome.prefix if verdict == "false" else None,
        conflict=tuple(map(str, explain(calls, judge, outcome))) if verdict == "false" else (),
        steps=outcome.steps,
        seconds=round(seconds, 6),
    )


def _doubt(text: str, history: History, initial: Any, budget: int) -> str:
    """Another way in which a history may be meant, and in which it is not known to be wrong."""
    for doubt, other in _other_readings(text, history, initial):
        if (
            check(other.calls, replace(MODELS[other.model], initial=other.initial), budget=budget).holds
            is not False
        ):
            return doubt
    return ""


def _other_readings(text: str, history: History, initial: Any) -> Iterator[tuple[str, History]]:
    calls = history.calls
    written = [call.arguments[0] for call in calls if call.name in ("write", "put")]
    pairs = written and all(isinstance(value, tuple) and len(value) == 2 for value in written)
    if pairs and all(call.key is None for call in calls):
        with contextlib.suppress(ValueError):
            keyed = read_history(text, history.model, initial, keyed=True)
            yield "its values are [key value]: then begin each read with [key nil]", keyed
    stored = {type(value) for call in calls for value in call.arguments[-1:]} - {type(None)}
    read = {type(call.result) for call in calls if call.name in ("read", "get")} - {type(None)}
    keys = {type(call.key) for call in calls}
    if (stored and read and not stored & read) or {str, int} <= keys:
        texts = [
            replace(c, key=_text(c.key), arguments=tuple(map(_text, c.arguments)), result=_text(c.result))
            for c in calls
        ]
        same = History(history.model, texts, _text(history.initial))
        yield 'numbers and texts such as 3 and "3" are the same: then write them alike', same


def _text(value: Any) -> Any:
    return str(value) if type(value) in (int, float) else value


def _hint(calls: Sequence[Call], outcome: Outcome) -> str:
    """A hint at a missing initial value, if a read value was never written."""
    stuck = outcome.stuck
    if stuck is None or stuck.name not in ("read", "get") or stuck.result is None:
        return ""
    written = any(call.key == stuck.key and stuck.result in call.arguments[-1:] for call in calls)
    return "" if written else f"; nothing writes {stuck.result!r}: was it the initial value (--initial)?"
