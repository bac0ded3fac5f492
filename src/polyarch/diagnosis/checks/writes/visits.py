"""Tests written visits without rewinding.  Each experiment is a new visit with values of its own."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from polyarch.diagnosis.checks.writes.check import Asked, WriteCheck
from polyarch.diagnosis.engine.experiment import Experiment
from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.wire_log import digest
from polyarch.diagnosis.oracle.aims import Aim


def learn(check: WriteCheck, invariants: Invariants) -> bool:
    """Observe the visits without any fault.  Returns whether there is anything to say about their calls."""
    runner, notes = check.runner, check.notes
    is_wanted = bool(check.kinds) and runner.has_calls
    if runner.obstacle:
        if is_wanted:
            runner.limits.append(runner.obstacle)
        return is_wanted
    if not (runner.has_writes or is_wanted):
        return False
    runner.trial.phase("learning the calls of each request")
    runner.guarded(runner.learn)
    if not runner.learner.routes:
        invariants.written.clear()
    notes.requests = [*filter(check.scope.takes, runner.learner.requests)]
    notes.writes = runner.writes = runner.learner.distinct_writes(check.scope.takes)
    notes.readers = runner.learner.readers
    return True


def experiments(check: WriteCheck, *, is_shared: bool) -> list[Experiment]:
    """In their turns.  ``is_shared``: whether other copies may take the faults."""
    planned = [*check.experiments(check.about_pages(), "visits")]
    for write in check.notes.writes:
        planned += _about(check, write, is_shared)
    return sorted(planned, key=lambda experiment: experiment.turn)


def _about(check: WriteCheck, write: Request, is_shared: bool) -> Iterator[Experiment]:
    asked = [*check.about(write, check.kinds)]
    groups: dict[str, list[Asked]] = {"": []}
    for kind, inquiry in (pair for pair in asked if not pair[1].sums_up):
        group = _group(check, write, inquiry.aim) if is_shared and inquiry.aim else ""
        groups.setdefault(group, []).append((kind, inquiry))
    closing = [(kind, inquiry) for kind, inquiry in asked if inquiry.sums_up]
    for group, own in groups.items():
        has_faults = any(inquiry.aim for _, inquiry in own)
        for experiment in check.experiments([*own, *closing] if has_faults else own, group or "visits"):
            yield dataclasses.replace(experiment, group=group)


def _group(check: WriteCheck, write: Request, aim: Aim) -> str:
    """Another copy must have learned the same calls."""
    calls = digest(" ".join([write.label, *sorted(map(str, write.calls))]).encode())
    return f"{calls} {'quick' if check.scope.quick else aim.way}"
