"""Tells the migration from the seeding.  Repeated on its own result, a migration changes nothing."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.copy.scenario import FIRST, Ran, Restore, RunTask, Steps, Unreadable
from polyarch.diagnosis.engine.steps import Remark
from polyarch.diagnosis.oracle.usual.facts import facts_of, place_of
from polyarch.own_systems.sandbox.versions.migration import AT_START, Task


class Installation(NamedTuple):
    """What has run once when the new version was installed."""

    tasks: Sequence[Task]
    named: Sequence[Task] | None
    """The migration, if the settings name it."""
    builders: Sequence[Task]
    """Those that have been seen to create tables."""
    unseen: Sequence[Task]
    """Those of which at least one may have."""
    added: Sequence[Task]
    """Those that the old version lacks."""


def choose_the_migration(known: Versions, installation: Installation) -> Steps[None]:
    """``Unreadable`` asks the user, if the evidence does not tell."""
    if installation.named is not None:
        known.migration = installation.named
        for task in (task for task in installation.named if task.words):
            yield Restore(known.start)
            known.errors_when_installed[task] = (yield from RunTask(task, FIRST)).error
        return
    migration, seeding = [], []
    yield Restore(known.full)
    for task in installation.tasks:
        ran = yield from RunTask(task, FIRST)
        try:
            yield Restore(known.full)
        except Unreadable:  # it has changed tables, as an installer does that begins by dropping them
            raise Unreadable(question_about([task])) from None
        if _is_without_effect(known, ran):
            migration.append(task)
        else:
            seeding.append(task)
    doubted = [task for task in seeding if task in (*installation.builders, *installation.added)]
    if not any(task in migration for task in installation.unseen):
        doubted += [task for task in seeding if task in installation.unseen]
    if doubted:
        raise Unreadable(question_about(doubted))
    known.migration = migration
    known.seeding = [task for task in seeding if task in installation.unseen]
    if seeding:
        yield Remark(f"Polyarch took {some(map(str, seeding))} for seeding, and did not repeat it.")


def _is_without_effect(known: Versions, ran: Ran) -> bool:
    context = known.new.context
    restless = {place_of(change) for change in context.background}
    facts = facts_of(ran.changes, (), context.ignored)
    data = [fact for fact in facts if fact.kind.unit not in ("file", "line")]
    return not ran.error and all(fact.kind.place in restless for fact in data)


def question_about(tasks: Sequence[Task]) -> str:
    """A clause, and the line that answers it."""
    task = tasks[0]
    example = f"{{service: {task.service}, command: …}}" if task.words else task.service
    return (
        f"{task} may migrate or seed. Name what an upgrade runs in polyarch.yaml, as in "
        f'"migration: {example}", or write "migration: {AT_START}"'
    )
