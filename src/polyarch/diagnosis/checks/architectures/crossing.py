"""Makes the races of ``break`` between two instances."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from polyarch.diagnosis.checks.writes.calls.overlaps import Raced
from polyarch.diagnosis.checks.writes.check import WriteCheck
from polyarch.diagnosis.checks.writes.kinds import races
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    FIRST,
    SECOND,
    Adopt,
    Control,
    Outcomes,
    Run,
    Step,
    Steps,
    Unreadable,
)
from polyarch.diagnosis.engine.ledger import ENDED_EARLY, Ledger
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import Confirm, Doubt, Perform, intercepted
from polyarch.diagnosis.findings.record import RACE_ERROR, Finding
from polyarch.diagnosis.oracle.aims import RACE


class Crossed(NamedTuple):
    """The races between two instances."""

    overlaps: int
    findings: Sequence[Finding]
    """Without those that one instance has too."""
    undecided: Sequence[str]
    """The requests whose races have no verdict."""


def race_across(run: Outcomes, writes: Sequence[Shown], scope: Scope) -> Steps[Crossed]:
    """In the states of a run.  A race counts only if one instance is shown not to have it."""
    yield Adopt(run)
    scope = dataclasses.replace(scope, ways=(), races=True, quick=True, parts=())
    check, new, entries = WriteCheck(next(iter(run)).journey, scope, [races.KIND]), list[Finding](), []
    check.notes.other_instance = SECOND
    raced = []
    for write in writes:
        if (yield from Control(write)):
            raced.append(write)
    check.notes.requests, check.notes.writes = raced, [write for write in raced if write.calls]
    asked = (pair for write in check.notes.writes for pair in check.about(write, check.kinds))
    for experiment in check.experiments(asked, "across"):
        crossing = partial(intercepted, experiment.run(), partial(_only_if_new, new))
        entries.append((yield from Perform(dataclasses.replace(experiment, run=crossing))))
        if entries[-1].obstacle and not new:
            raise Unreadable(entries[-1].obstacle)
    ledger = Ledger(entries)
    calls = ledger.with_doubts(check.covered())
    calls = ledger.with_open_cells(calls, {write.name for write in raced}, ENDED_EARLY)
    undecided = [write.name for write in writes if write not in raced]
    undecided += [gap.request for gap in calls.gaps if RACE in gap.kinds]
    worst = {race.request: race for race in sorted(new, key=lambda race: race.severity == "error")}
    return Crossed(len(check.notes.of(Raced)), [*worst.values()], [*dict.fromkeys(undecided)])


def _only_if_new(new: list[Finding], step: Step[Any]) -> Steps[object]:
    """Repeat a wrong overlap within one instance first.  If it is wrong there too, it is not ``new``."""
    if not isinstance(step, Confirm):
        return (yield step)
    alone = yield from Run(step.scenario.across(FIRST), is_confirmation=True)
    if not alone.is_valid or alone.caveat:
        yield Doubt(step.otherwise)
        return None
    old = yield from step.judge(alone)
    if old and old.cause != RACE_ERROR:
        return old
    found = yield from step
    if found and not (old and found.cause == RACE_ERROR):
        new.append(found)
    return found
