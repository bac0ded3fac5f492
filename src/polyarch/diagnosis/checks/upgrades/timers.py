"""Timers in an upgrade: each job must be done once, by one of the versions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.checks.architectures.timers import DOUBLED, doses
from polyarch.diagnosis.checks.timers.day import Timer, timers_in
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.copy.scenario import Advance, Deploy, NoStart, Restore, Steps
from polyarch.diagnosis.engine.steps import Remark, Report, Withhold
from polyarch.diagnosis.oracle.checkers.wording import name_of, told
from polyarch.diagnosis.oracle.passages import Passage
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD, TWIN


def watch_the_old(known: Versions) -> Steps[None]:
    """The old version still runs alone, on the migrated rows."""
    if not known.conflict:
        yield Restore(known.full)
        known.old_day = yield from Advance()


def compare_with_the_new(known: Versions) -> Steps[None]:
    """The new version now runs alone, on the same rows."""
    old = timers_in(known.new.context, known.old_day)
    for service, why in known.old_day.unmoved:
        yield Remark(f"The slow timers of {service} were not tested, because {why}.")
    if not old:
        return
    day = yield from _day_of(known, known.processes(NEW))
    for service, why in day.unmoved:
        yield Remark(f"The slow timers of {service} were not tested, because {why}.")
    alone = doses(known.new, day)
    for timer in old:
        if not day.unmoved and {kind.place for kind in timer.work}.isdisjoint(kind.place for kind in alone):
            table = next(iter(timer.work)).place.table
            cure = f'if that is intended, set ignore: ["{table}"]'
            yield Withhold(f"the new version lacks {timer.name}; {cure}")
    try:
        yield from _side_by_side(known, old, alone)
    except NoStart as error:
        yield Remark(f"The timers of both versions did not run side by side, because {error}.")


def _day_of(known: Versions, processes: Sequence[str]) -> Steps[Passage]:
    yield Deploy(known.full, processes, anew=processes)
    return (yield from Advance(is_close=True))


def _side_by_side(known: Versions, old: Sequence[Timer], alone: Counter[Kind]) -> Steps[None]:
    """Two new instances are the control.  A worker has none, so its verdict stays open."""
    owners = {kind: timer.service for timer in old for kind in timer.work}
    kinds = [kind for kind in owners if kind.verb in ("insert", "rise", "fall") and alone[kind]]
    usual = alone | doses(known.new, known.old_day)
    for _ in range(2):
        if not kinds:
            return
        both = doses(known.new, (yield from _day_of(known, [*known.processes(OLD), *known.processes(NEW)])))
        kinds = [kind for kind in kinds if both[kind] > DOUBLED * usual[kind]]
    if not kinds:
        return
    servers = [name for name in known.programs[NEW] if name not in known.workers]
    twins = doses(
        known.new, (yield from _day_of(known, [*known.processes(NEW), *known.processes(TWIN, servers)]))
    )
    for kind in kinds:
        if twins[kind] > DOUBLED * usual[kind]:
            yield Remark(f"Even two new instances both change {name_of(kind)} by a timer; see --as replicas.")
            continue
        clause = told(kind, frozenset(), usual[kind], both[kind])
        if owners[kind] not in servers:
            yield Withhold(f"unless the old {owners[kind]} stops first, {clause} when its timer fires")
            continue
        yield Report(
            finding(
                (),
                kind="twice",
                cause=f"timer-in-both {kind.place}",
                service=owners[kind],
                title="A timer runs in both versions",
                evidence=f"While both versions run, {clause} when the timer fires.",
                advice="Let both versions take the same lock, or stop the old scheduler first.",
            )
        )
