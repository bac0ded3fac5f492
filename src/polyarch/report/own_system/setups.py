"""Keeps a setup that breaks the application out of a comparison's ranking, and says why."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.experiment.results.run import RunRecord

WORKS = "it works as the unchanged system does"


def marked(runs: Sequence[RunRecord]) -> tuple[RunRecord, ...]:
    """The runs, with a verdict for each setup whose requests fail where the unchanged system's do not."""
    unchanged = {run.parameters.get("file"): run for run in runs if _is_unchanged(run)}
    return tuple(
        with_breakage(run, _new_failures(run, unchanged.get(run.parameters.get("file"))), is_certain=False)
        for run in runs
    )


def with_breakage(run: RunRecord, why: str, *, is_certain: bool = True) -> RunRecord:
    """An error of ``--as`` fails the run.  A failure under load may be chance, so it is only reported."""
    if not why or breakage(run):
        return run
    return replace(run, verdicts=(*run.verdicts, Verdict(WORKS, False, why, promised=is_certain)))


def with_open_question(run: RunRecord, why: str) -> RunRecord:
    """A ``?`` of ``--as`` keeps the run from passing."""
    if not why:
        return run
    return replace(run, verdicts=(*run.verdicts, Verdict(WORKS, None, why, undecided=True)))


def breakage(run: RunRecord) -> str:
    """How a setup breaks the application; empty if it is not known to."""
    failed = (verdict for verdict in run.verdicts if verdict.holds is False)
    return next((verdict.detail for verdict in failed if verdict.name == WORKS), "")


def _is_unchanged(run: RunRecord) -> bool:
    return run.parameters.get("setup") == "as-is" and not run.parameters.get("replicas")


def _new_failures(run: RunRecord, unchanged: RunRecord | None) -> str:
    if unchanged is None or run.faults:  # which requests meet a fault is a matter of chance
        return ""
    for kind, done in run.operations_by_kind.items():
        usual = unchanged.operations_by_kind.get(kind)
        if done.lost and usual is not None and not usual.lost:
            request = " ".join(kind.split()[:2])
            return (
                f"{request} failed {done.lost} of {done.attempted} times, and never in the unchanged system"
            )
    return ""
