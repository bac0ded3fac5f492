"""The migration, and what each version makes of the rows that it has met."""

from __future__ import annotations

import contextlib
import re
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.upgrades import remedies
from polyarch.diagnosis.checks.upgrades.findings import Setting, report
from polyarch.diagnosis.checks.upgrades.plays import Fault, Play, confirmed, review
from polyarch.diagnosis.checks.upgrades.references import Phase, Versions
from polyarch.diagnosis.checks.upgrades.stages import BOTH_VERSIONS
from polyarch.diagnosis.checks.upgrades.stored_values import lost, stored_by
from polyarch.diagnosis.checks.upgrades.tasks import question_about
from polyarch.diagnosis.copy.scenario import Deploy, Mark, NoStart, RunTask, Steps, TakeStock, Unreadable
from polyarch.diagnosis.engine.steps import Remark, Report, Withhold
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD
from polyarch.own_systems.sandbox.versions.migration import Task
from polyarch.runtimes.links.protocols.names import may_write

OLD_ON_THE_NEW_SCHEMA = Setting(
    "The old version fails on the new schema", "After the migration", remedies.for_the_old_code
)
NEW_ON_OLD_DATA = Setting(
    "The new version fails on the old data", "After the upgrade", remedies.for_the_migration
)
_NEW_ON_THE_OLD_CACHE = Setting(
    "The new version fails on what the old one caches",
    "After the upgrade",
    remedies.for_a_cache,
    stage=BOTH_VERSIONS,
)
_CACHES = "Redis", "memcached"


class _Failure(NamedTuple):
    service: str
    clause: str
    task: Task | None = None
    """None for a start."""


def migrate(known: Versions) -> Steps[bool]:
    """Returns whether that has succeeded.  Afterwards only the old version runs, unless it was in the way."""
    before = yield from TakeStock(begins_a_journal=True)
    known.old_schema, known.old_rows = before.columns, before.rows
    old = known.processes(OLD)
    failure = yield from _attempt(known, old)
    if failure and not (yield from _attempt(known, [])):
        known.conflict, failure = failure.clause, None
    after = yield from TakeStock()
    known.migrated_schema, known.migrated_rows = after.columns, after.rows
    known.migrated = after.journal
    is_unchanged = known.migrated_schema == known.old_schema != known.fresh_schema
    if known.seeding and is_unchanged and not (failure and failure.task):
        raise Unreadable(question_about(known.seeding))
    if failure:
        yield Report(
            finding(
                (),
                cause="fails",
                service=failure.service,
                title="The migration fails",
                evidence=f"On what the old version has installed and written, {failure.clause}.",
                advice=remedies.for_a_failed_migration(),
            )
        )
    elif not known.conflict:
        yield Deploy(None, old)
    return not failure


def _attempt(known: Versions, beside: list[str]) -> Steps[_Failure | None]:
    """In the order of an installation: one-off services, the programs, and commands in those."""
    new = known.processes(NEW)
    yield Deploy(None, beside)
    for task in sorted(known.migration, key=lambda task: bool(task.words)):
        if task.words:
            with contextlib.suppress(NoStart):  # it may need this very command
                yield Deploy(None, [*beside, *new])
        if error := (yield from RunTask(task, NEW)).error:
            if error == known.errors_when_installed.get(task):
                raise ValueError(f"migration in polyarch.yaml: even without an upgrade, {task} {error}")
            return _Failure(task.service, f"{task} {error}", task)
    try:
        yield Deploy(None, [*beside, *new], anew=new)
    except NoStart as error:
        return _Failure(error.service, f"the new {error.service} does not start: {error.cause.rstrip('.')}")
    return None


def migrate_the_rows(known: Versions) -> Steps[bool]:
    """In the state with the most rows."""
    has_succeeded = yield from migrate(known)
    known.full = yield from Mark()
    if unused := _unused_tables(known):
        yield Remark(
            f"The migration drops or changes columns of {some(unused)}, which no step was seen to use."
        )
    return has_succeeded


def _check_the_counts(known: Versions) -> Steps[None]:
    """No page of the journey need show the rows that it adds, so they are counted too."""
    before, after = known.old_rows, known.migrated_rows
    for table in _tables_that_grow(known):
        rows = before.get(table, 0)
        removed = rows - after.get(table, 0)
        if removed <= 0:
            continue
        clause = f"it leaves {rows - removed} of {counted(rows, 'row')} in {table}"
        heirs = [name for name, number in after.items() if name not in before and number == rows]
        if heirs and table not in after:
            yield Remark(
                f"The rows of {table} seem to have moved to {some(heirs)}. Only their number was checked."
            )
        else:
            yield Withhold(f'{clause}; if that is intended, set ignore: ["{table}"]')


def _check_the_values(known: Versions) -> Steps[None]:
    """No page of the journey need show them either.  Whole rows have been counted."""
    old, new = (stored_by(known.writes(version), known.new.context) for version in (OLD, NEW))
    typed = {text for write in known.writes(NEW) for _, text in write.step.form.fields}
    shrunk = {table for table, rows in known.old_rows.items() if known.migrated_rows.get(table, 0) < rows}
    values = [value for value in lost(old, new, typed, known.migrated) if value.table not in shrunk]
    if values:
        names = [value.name for value in values]
        yield Report(
            finding(
                (),
                kind="lost",
                cause="loses-values",
                service=known.steps[0].service,
                title="The migration loses data",
                evidence=f"It removes what the journey has stored in {some(names)}. "
                "The new version stores the same values, and the migration has not moved them elsewhere.",
                advice=f'Carry the values over. If the loss is intended, set ignore: ["{names[0]}"].',
            )
        )


def _tables_that_grow(known: Versions) -> list[str]:
    """Those to which the journey adds rows, unless the user ignores them."""
    runs = (known.alone(OLD, Phase.JOURNEY, step)[0].seen for step in known.steps)
    added = (change for seen in runs for change in seen.changes if change.before is None)
    places = {Place(change.store, change.table) for change in added if change.unit in ("row", "document")}
    return sorted({place.table for place in places if not any(map(place.matches, known.new.context.ignored))})


def _unused_tables(known: Versions) -> list[str]:
    runs = [known.alone(OLD, Phase.JOURNEY, step)[0].seen for step in known.steps]
    used = {change.table for seen in runs for change in seen.changes}
    used |= {re.split(r"[ .]", timed.call.name)[-1] for seen in runs for timed in seen.calls}
    return sorted({column.table for column in known.old_schema - known.migrated_schema} - used)


def old_on_migrated_rows(known: Versions) -> Steps[None]:
    """The instance has kept running."""
    if not known.conflict:
        old = known.processes(OLD)
        play = Play(known.full, old, review(known, OLD), kept=old)
        yield from report(known, play, (yield from confirmed(known, play)), OLD_ON_THE_NEW_SCHEMA)


def new_on_migrated_rows(known: Versions) -> Steps[None]:
    """That includes the sessions and the passwords."""
    yield from _check_the_counts(known)
    play = Play(known.full, known.processes(NEW), review(known, NEW))
    faults = yield from confirmed(known, play)
    if not faults:
        yield from _check_the_values(known)
    cached = [fault for fault in faults if _has_met_the_old_cache(known, fault)]
    yield from report(known, play, [fault for fault in faults if fault not in cached], NEW_ON_OLD_DATA)
    if cached:
        yield from report(known, play, cached, _NEW_ON_THE_OLD_CACHE)
        yield Withhold(f"the old cache keeps {some(f.turn.step.name for f in cached)} from reading the rows")


def _has_met_the_old_cache(known: Versions, fault: Fault) -> bool:
    """Whether a page has ended with a look into a store in which the old version has cached it."""
    target, callees = fault.turn.step.sent.target, set[str]()
    for step in known.steps[: known.cut]:
        if step.is_read and step.sent.target == target:
            cached = known.alone(OLD, Phase.JOURNEY, step)[0].seen.calls
            callees |= {timed.call.callee for timed in cached if may_write(timed.call.name)}
    caches = {name for name in callees if known.new.context.products.get(name) in _CACHES}
    calls = [timed.call for timed in fault.difference.outcome.seen.calls]
    return (
        fault.turn.step.is_read
        and bool(calls)
        and calls[-1].callee in caches
        and not may_write(calls[-1].name)
    )
