"""Both versions at once: what either one writes, the other must be able to use."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.upgrades import remedies
from polyarch.diagnosis.checks.upgrades.findings import Setting, report
from polyarch.diagnosis.checks.upgrades.forms import form_change
from polyarch.diagnosis.checks.upgrades.open_pages import breaks_open_pages
from polyarch.diagnosis.checks.upgrades.plays import Fault, Play, confirmed, faults_in
from polyarch.diagnosis.checks.upgrades.references import Phase, Turn, Versions
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Steps
from polyarch.diagnosis.engine.steps import Report, Withhold
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD, TWIN

_AGE = {OLD: "old", NEW: "new"}
_MOST_SERVICES = 8
"""Each adds two plays with their restarts.  The time limit would end more anyway."""


class _Mix(NamedTuple):
    play: Play
    setting: Setting


def both_versions(known: Versions) -> Steps[str]:
    """The first mix with a finding ends the stage, since the others would mostly repeat it."""
    if known.conflict:
        yield from _report_the_conflict(known)
        return ""
    mixes = [*_side_by_side(known), *_old_forms(known), *(yield from _service_by_service(known))]
    for play, setting in mixes:
        faults = yield from confirmed(known, play)
        if faults and any(turn.instance != play.turns[0].instance for turn in play.turns):
            faults = yield from _without_those_of_replicas(known, play, faults)
        if faults:
            yield from report(known, play, faults, setting)
            return ""
    if (yield from breaks_open_pages(known, _with_workers(known, NEW, []).processes)):
        return ""
    return f"each uses what the other wrote, in {counted(len(mixes), 'combination')}"


def _report_the_conflict(known: Versions) -> Steps[None]:
    yield Report(
        finding(
            (),
            cause="no-start",
            service=known.programs[NEW][0],
            title="The upgrade works only without the old version",
            evidence=f"While the old version runs, {known.conflict}. Without it, the upgrade succeeds.",
            advice="Stop the old version first. If it locks a file, move that data to a shared server.",
        )
    )


# -- two instances of each server -------------------------------------------------------------------------


def _side_by_side(known: Versions) -> Iterator[_Mix]:
    """The old workers have their turn first, because they may not start again."""
    for writer in NEW, OLD:
        reader = 1 - writer
        title = f"The {_AGE[reader]} version fails on what the {_AGE[writer]} one writes"
        advice = remedies.for_an_old_reader if reader == OLD else remedies.for_a_new_reader
        setting = Setting(title, f"While the {_AGE[writer]} version takes the writes", advice)
        yield _Mix(_with_workers(known, reader, [*_handed_over(known, writer)]), setting)
    setting = Setting(
        "The versions spoil each other's changes", "While the versions take turns", remedies.for_turns
    )
    for first in OLD, NEW:
        yield _Mix(_with_workers(known, NEW, [*_in_turns(known, first)]), setting)


def _with_workers(known: Versions, version: int, turns: Sequence[Turn]) -> Play:
    """Nothing can steer a job, so each worker runs in only one version."""
    shared = known.workers & {*known.programs[OLD]} & {*known.programs[NEW]}
    resting = known.processes(1 - version, shared)
    processes = [name for name in (*known.processes(OLD), *known.processes(NEW)) if name not in resting]
    kept = [] if known.remembers else known.processes(OLD)
    return Play(known.start, processes, turns, relief=resting if version == OLD else (), kept=kept)


def _handed_over(known: Versions, writer: int) -> Iterator[Turn]:
    """The other version serves the pages and forms, and gets each write on trial."""
    reader = 1 - writer
    for step in known.steps:
        if step in known.left_out:
            yield from _of_the_new_version(step)
        elif step.is_read:
            yield Turn(step, reader)
            if known.may_fill_a_cache(step):
                yield Turn(step, writer, is_aside=True, is_undone=True, is_echo=True)
        else:
            yield Turn(step, reader, is_aside=True, is_undone=True)
            yield Turn(step, writer)


def _of_the_new_version(step: Shown) -> Iterator[Turn]:
    if step.is_read:  # the old version may have the route, and have lacked only the object
        yield Turn(step, OLD, is_aside=True, is_undone=True)
    yield Turn(step, NEW)


def _in_turns(known: Versions, first: int) -> Iterator[Turn]:
    """A row that one version has written is changed by the other, and then read by the first."""
    latest, writers = 1 - first, dict[tuple[str, str], int]()
    for step in known.steps:
        if step.is_read and step not in known.left_out:
            yield Turn(step, 1 - latest)
            continue
        changes = known.alone(NEW, Phase.JOURNEY, step)[0].seen.changes
        earlier = (writers.get((change.table, change.key)) for change in changes if change.before)
        latest = 1 - next((version for version in earlier if version is not None), latest)
        if step in known.left_out:
            latest = NEW
        writers |= {(change.table, change.key): latest for change in changes}
        yield Turn(step, latest)


def _without_those_of_replicas(known: Versions, play: Play, faults: Sequence[Fault]) -> Steps[list[Fault]]:
    """The control: the same turns for two instances of the new version."""
    servers = [name for name in known.programs[NEW] if name not in known.workers]
    idle = [name for name in known.processes(OLD) if service_of(name) in servers]
    processes = [*idle, *known.processes(NEW), *known.processes(TWIN, servers)]
    turns = [turn._replace(instance=TWIN) if turn.instance == OLD else turn for turn in play.turns]
    control = yield from faults_in(known, Play(play.state, processes, turns, kept=idle), anew=known.remembers)
    excused = [play.turns[number] for number in control]
    if unshown := [
        fault.turn.step.name for fault in faults if fault.turn in excused and not fault.turn.is_echo
    ]:
        yield Withhold(
            f"even two instances of the new version disagree on {some(unshown)}; see --as replicas"
        )
    return [fault for fault in faults if fault.turn not in excused]


def _old_forms(known: Versions) -> Iterator[_Mix]:
    """The new version gets each form on trial without the fields that the old one lacks."""
    turns = []
    for step in known.steps:
        if added := form_change(known, step).added:
            turns.append(Turn(step, NEW, is_aside=True, is_undone=True, lacks=added))
        turns.append(Turn(step, NEW))
    if any(turn.lacks for turn in turns):
        title = "The new version refuses the old one's form"
        setting = Setting(title, "With the fields of the old form", remedies.for_an_old_form)
        yield _Mix(_with_workers(known, NEW, turns), setting)


# -- one instance of each service -------------------------------------------------------------------------


def _service_by_service(known: Versions) -> Steps[list[_Mix]]:
    """Each service is the first to be upgraded, and the last."""
    services = [name for name in known.programs[NEW] if name in known.programs[OLD]]
    if len({*services} - known.workers) < 2 and len({*services} & known.workers) < 2:
        return []
    if services[_MOST_SERVICES:]:
        yield Withhold(f"{some(services[_MOST_SERVICES:])} got no mix of their own")
    lineups = [
        {other: version if other == name else 1 - version for other in services}
        for name in services[:_MOST_SERVICES]
        for version in (NEW, OLD)
    ]
    return [_of_services(known, lineup) for at, lineup in enumerate(lineups) if lineup not in lineups[:at]]


def _of_services(known: Versions, lineup: Mapping[str, int]) -> _Mix:
    old, new = ([name for name in lineup if lineup[name] == version] for version in (OLD, NEW))
    resting = [*known.processes(OLD, new), *known.processes(NEW, old)]
    processes = [name for name in (*known.processes(OLD), *known.processes(NEW)) if name not in resting]
    version = lineup.get(known.steps[0].service, NEW)
    turns = [Turn(step, version) for step in known.steps if step not in known.left_out]
    relief = known.processes(NEW, known.workers & {*old})
    setting = Setting(
        "Services of different versions do not agree",
        f"With the old {some(old)} and the new {some(new)}",
        lambda _known, _fault: remedies.for_services(old, new),
    )
    return _Mix(Play(known.start, processes, turns, relief), setting)
