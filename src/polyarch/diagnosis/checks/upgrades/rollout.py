"""The whole journey after a migration of the bare installation, for each version by itself."""

from __future__ import annotations

from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.checks.upgrades import remedies
from polyarch.diagnosis.checks.upgrades.findings import Setting, report
from polyarch.diagnosis.checks.upgrades.plays import Play, confirmed, journey, review, send
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.checks.upgrades.upgrade import NEW_ON_OLD_DATA, OLD_ON_THE_NEW_SCHEMA, migrate
from polyarch.diagnosis.copy.scenario import CannotTry, Deploy, Mark, NoStart, Steps
from polyarch.diagnosis.engine.steps import Report
from polyarch.diagnosis.oracle.outages import counted
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD

_AFTER_A_ROLLBACK = Setting(
    "The old version fails on the new data", "After a rollback", remedies.for_a_rollback, "warning"
)


def migrate_the_installation(known: Versions) -> Steps[bool]:
    """Rows cannot be rewound across a migration, so only this lets the whole journey meet the new schema."""
    has_succeeded = yield from migrate(known)
    known.start = yield from Mark()
    return has_succeeded


def old_on_the_new_schema(known: Versions) -> Steps[str]:
    """The instance has served the journey before the migration, and has kept running."""
    if known.conflict:
        raise CannotTry("the old version cannot keep running")
    old = known.processes(OLD)
    play = Play(known.start, old, journey(known, OLD), kept=old)
    yield from report(known, play, (yield from confirmed(known, play)), OLD_ON_THE_NEW_SCHEMA)
    steps = [step for step in known.new.compared if step not in known.left_out]
    return f"an instance that kept running serves {counted(len(steps), 'step')}"


def new_on_the_migrated_schema(known: Versions) -> Steps[str]:
    """A migration may lack what a fresh installation creates."""
    play = Play(known.start, known.processes(NEW), journey(known, NEW))
    yield from report(known, play, (yield from confirmed(known, play)), NEW_ON_OLD_DATA)
    how = " and ".join(map(str, known.migration)) or "its own start"
    return f"the new version serves the old data, migrated by {how}"


def roll_back(known: Versions) -> Steps[str]:
    """The schema stays, and no task of the old version runs."""
    new, old = known.processes(NEW), known.processes(OLD)
    yield Deploy(known.start, new, anew=new if known.remembers else ())
    for turn in journey(known, NEW)[: known.cut]:
        yield from send(turn)
    for is_last in False, True:
        try:
            yield Deploy(None, old, anew=old)
            break
        except NoStart as error:
            if is_last:
                yield from _report_no_start(error)
                return ""
    # Among the new version's rows a sign-up is refused as a duplicate, so the whole journey follows.
    for play in (
        Play((yield from Mark()), old, review(known, OLD), kept=old),
        Play(known.start, old, journey(known, OLD)),
    ):
        if faults := (yield from confirmed(known, play)):
            yield from report(known, play, faults, _AFTER_A_ROLLBACK)
            break
    return "the old version starts, and serves what the new one wrote"


def _report_no_start(error: NoStart) -> Steps[None]:
    yield Report(
        finding(
            (),
            cause="no-start",
            service=error.service,
            severity="warning",
            title="The old version does not start again",
            evidence=f"After the upgrade, the old {error.service} does not start: {error.cause.rstrip('.')}.",
            advice="Do not restart old instances during the rollout, and keep a backup to roll back to.",
        )
    )
