"""Makes an experiment of each architecture, and its row of the table from the ledger."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, TypeVar

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.move import Move, all_moves
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.copy.scenario import LeftOver, Outcome, Step, Steps, Unreadable
from polyarch.diagnosis.engine.experiment import Cell, Conclusion, Experiment, Finished, NotApplicable
from polyarch.diagnosis.engine.ledger import Ledger
from polyarch.diagnosis.engine.steps import Remark, Withhold, intercepted
from polyarch.diagnosis.findings.record import Finding, Moved

T = TypeVar("T")


def experiments_for(moves: Sequence[Move], known: Unchanged) -> list[Experiment]:
    """One for each of these architectures, and for each that they include."""
    names = dict.fromkeys(name for move in moves for name in (move.includes, move.name) if name)
    return [
        Experiment(
            key=name,
            run=partial(_try, all_moves()[name], known),
            decides=(Cell(name),),
            label=f"as {name}",
            turn=(all_moves()[name].cost,),
            group=name,
        )
        for name in names
    ]


def _try(move: Move, known: Unchanged) -> Steps[Conclusion]:
    if move.needs_spares and not known.programs:
        return NotApplicable("no service is a program of your own")
    if move.needs_spares and known.single:
        yield Remark(f"These kept their one instance: {some(known.single)}.")
    summary = yield from without_gaps(known, move.experiments(known))
    if move.needs_spares and (left := (yield from LeftOver())):
        yield Withhold(f"{left[0]} could not be removed for a new instance")
    for reason in unjudged(known):
        yield Withhold(reason)
    return Finished(summary)


def without_gaps(known: Unchanged, steps: Steps[T]) -> Steps[T]:
    """The same steps.  An incomplete outcome of a request that counts raises ``Unreadable`` in them."""

    def checked(step: Step[Any]) -> Steps[object]:
        result = yield step
        if isinstance(result, Outcome) and result.seen.gap and known.runs and known.is_steady(result.step):
            raise Unreadable(f"{result.step.name}: {result.seen.gap}")
        if isinstance(result, Outcome) and result.seen.caveat:
            yield Withhold(f"after {result.step.name}, {result.seen.caveat}")
        return result

    return intercepted(steps, checked)


def findings_of(move: Move, ledger: Ledger) -> list[Finding]:
    """Its own, and those that it inherits; see ``Move.includes``."""
    findings = ledger.findings_in(move.name)
    if move.includes and ledger.row(move.name, findings).works != "untried":
        inherited = (
            found for found in ledger.findings_in(move.includes) if found.cause.startswith(move.inherited)
        )
        findings += [replace(found, move=move.name, fault=move.name) for found in inherited]
    return findings


def row_of(move: Move, ledger: Ledger, gaps: Sequence[str] = ()) -> Moved:
    """``gaps``: those that all architectures have."""
    errors = [finding for finding in findings_of(move, ledger) if finding.severity == "error"]
    row = ledger.row(move.name, errors, gaps)
    if not move.includes or row.works == "untried":
        return row
    included = [entry for entry in ledger if entry.key == move.includes]
    reasons = [*ledger.row(move.includes, ()).gaps]
    if not reasons and any(entry.conclusion is None for entry in included):
        reasons.append(f"{move.includes} was not tried to its end")
    return ledger.row(move.name, errors, [*row.gaps, *reasons])


def unjudged(known: Unchanged) -> Iterator[str]:
    """The kinds of step that even the unchanged system does not repeat."""
    compared = {step.name for step in known.compared}
    left = [
        step for step in known.steps if step.name not in compared and step.name not in known.context.ignored
    ]
    for step in left:
        if gap := next((sample.seen.gap for sample in known.samples(step) if sample.seen.gap), ""):
            yield f"{step.name}: {gap}"
    if left:
        yield f"even the unchanged system does not repeat {some(step.name for step in left)}"
    for place, why in known.context.hidden.items():
        yield f"{place.strip()} is not compared: {why}"
