"""The order of the stages' parts on each copy that the old version has installed."""

from __future__ import annotations

from collections.abc import Callable

from polyarch.diagnosis.checks.upgrades import alone, mixes, rollout, upgrade
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.checks.upgrades.verdicts import ALL_STAGES, Stages
from polyarch.diagnosis.lab.instances.version_steps import BOTH_VERSIONS, MIGRATION, OLD_CODE, ROLLBACK
from polyarch.diagnosis.lab.steps import Steps

Follow = Callable[[str, Callable[[Versions], Steps[object]]], object]
"""Performs a part of a stage, and returns its result."""


def with_the_rows(follow: Follow, stages: Stages) -> bool:
    """Returns whether the upgrade has worked."""
    follow(ALL_STAGES, alone.learn_the_old)
    if follow(ALL_STAGES, upgrade.migrate_the_rows):
        follow(OLD_CODE, upgrade.old_on_migrated_rows)
        follow(MIGRATION, upgrade.new_on_migrated_rows)
    return not stages.has_failed(MIGRATION)


def without_the_rows(follow: Follow, stages: Stages) -> None:
    """The old version comes first and last: once it has stopped, it may not start again."""
    follow(ALL_STAGES, alone.warm_up)
    if not follow(ALL_STAGES, rollout.migrate_the_installation):
        return
    follow(OLD_CODE, rollout.old_on_the_new_schema)
    if not (stages.has_failed(OLD_CODE) or stages.has_failed(BOTH_VERSIONS)):
        follow(BOTH_VERSIONS, mixes.both_versions)
    follow(MIGRATION, rollout.new_on_the_migrated_schema)
    follow(ROLLBACK, rollout.roll_back)
