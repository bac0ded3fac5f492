"""The experiments of an upgrade.  Each has a copy of its own, and all stages rest on it."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from functools import partial

from polyarch.diagnosis.checks.architectures.rows import without_gaps
from polyarch.diagnosis.checks.upgrades import alone, mixes, rollout, timers, upgrade
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.checks.upgrades.stages import BOTH_VERSIONS, MIGRATION, OLD_CODE, ROLLBACK, STAGES
from polyarch.diagnosis.checks.upgrades.tasks import Installation
from polyarch.diagnosis.copy.scenario import Deploy, Steps
from polyarch.diagnosis.engine.experiment import Cell, Conclusion, Experiment, Finished
from polyarch.diagnosis.engine.ledger import Ledger
from polyarch.diagnosis.engine.steps import Perform
from polyarch.own_systems.sandbox.versions.merging import OLD

Part = Callable[[Versions], Steps[str | None]]
"""A part of a stage.  Only the last returns a summary."""


def new_version_alone(known: Versions, installation: Installation) -> Experiment:
    """On the copy to which the journey was shown."""
    return _for_all_stages("the new version", known, partial(alone.learn_the_new, known, installation))


def with_the_rows(known: Versions) -> Experiment:
    """On a copy that the old version has installed."""
    return _for_all_stages("the old version with rows", known, partial(_with_the_rows, known))


def without_the_rows(known: Versions, ledger: Ledger) -> Experiment:
    """On another such copy, which may run at the same time."""
    experiment = _for_all_stages("the old version", known, partial(_without_the_rows, known, ledger))
    return dataclasses.replace(experiment, group=experiment.key)


def _with_the_rows(known: Versions) -> Steps[None]:
    yield from alone.learn_the_old(known)
    if (yield from upgrade.migrate_the_rows(known)):
        yield _perform(OLD_CODE, upgrade.old_on_migrated_rows, known)
        yield _perform(OLD_CODE, timers.watch_the_old, known)
        yield _perform(MIGRATION, upgrade.new_on_migrated_rows, known)
        yield _perform(BOTH_VERSIONS, timers.compare_with_the_new, known)


def _without_the_rows(known: Versions, ledger: Ledger) -> Steps[None]:
    """The old version comes first and last: once it has stopped, it may not start again."""
    if ledger.copy:  # it lacks the references that the first copy has made
        yield from alone.learn_the_old(known)
        yield Deploy(known.start, known.processes(OLD), anew=known.processes(OLD))
    yield from alone.warm_up(known)
    if not (yield from rollout.migrate_the_installation(known)):
        return
    yield _perform(OLD_CODE, rollout.old_on_the_new_schema, known)
    if not (ledger.findings_in(OLD_CODE) or ledger.findings_in(BOTH_VERSIONS)):
        yield _perform(BOTH_VERSIONS, mixes.both_versions, known)
    yield _perform(MIGRATION, rollout.new_on_the_migrated_schema, known)
    yield _perform(ROLLBACK, rollout.roll_back, known)


def _for_all_stages(label: str, known: Versions, steps: Callable[[], Steps[None]]) -> Experiment:
    def run() -> Steps[Conclusion]:
        yield from without_gaps(known.new, steps())
        return Finished()

    return Experiment(
        key=label, run=run, decides=tuple(map(Cell, STAGES)), label=label, uses_up_its_copy=True
    )


def _perform(stage: str, part: Part, known: Versions) -> Perform:
    def run() -> Steps[Conclusion]:
        summary = yield from without_gaps(known.new, part(known))
        return Finished(summary or "")

    return Perform(Experiment(key=part.__name__, run=run, decides=(Cell(stage),), label=stage))
