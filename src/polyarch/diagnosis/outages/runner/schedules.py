"""Schedules of several faults on a user's own system: how they are drawn, saved and performed."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from pathlib import Path
from random import Random
from typing import Literal, cast

import msgspec
from msgspec.structs import replace

from polyarch.checking.shrinking.reducer import rebased
from polyarch.core.control import Experimenter
from polyarch.core.limits import SCHEDULE
from polyarch.core.records import Record
from polyarch.diagnosis.oracle.aims import AT_A_CALL, parse_call
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.ways import kills
from polyarch.diagnosis.outages.downtimes import Acted, Downtime, Target
from polyarch.diagnosis.outages.plans import Fault
from polyarch.diagnosis.outages.runner.steady import SteadyLoad, Strike
from polyarch.diagnosis.outages.subject import awaited
from polyarch.experiment.results.stored import SYSTEM_CHECK
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.faults import spec
from polyarch.runtimes.faults.kinds import FAULTS
from polyarch.runtimes.faults.programs import MOST_GIVEN, check_saved, parse_all

PROMISES = {
    "no-lost-writes": "lost",
    "no-duplicates": "twice",
    "all-or-nothing": "partial",
    "invariants": "partial",
    "recovers": "stuck",
}
"""Each promise, the gravest first, and the kind of finding that breaks it."""


class Saved(Record, frozen=True):
    """A failing schedule in a file."""

    polyarch: Literal["system check 1"]
    promise: str
    headline: str
    seed: int
    rate: float
    faults: tuple[Fault, ...]
    on: Literal["local", "docker"]
    promises: tuple[str, ...] = ()
    """Those that were asked for; empty: all."""

    def check_fits(self, question: Question, file: Path) -> None:
        """``ValueError`` unless the system has the processes that the faults name."""
        system = cast("OwnSystem", question.architecture)
        known = {process for processes in _processes(system).values() for process in processes}
        sides = [name for f in self.faults if f.given for name in (*f.given.sources, *f.given.targets)]
        if (
            unknown := ({fault.process for fault in self.faults if not fault.call} | {*sides} - {spec.CLIENT})
            - known
        ):
            raise ValueError(f"{file} breaks the process {min(unknown)!r}, which {system.file} does not have")


def _processes(system: OwnSystem) -> dict[str, list[str]]:
    servers = [service for service in system.description.services if not service.completes]
    return {service.name: [f"{service.name}-{n}" for n in range(service.replicas)] for service in servers}


def given_faults(texts: Sequence[str], question: Question) -> list[Fault]:
    """The faults of ``--fault``; one that strikes several processes becomes a fault for each."""
    faults = []
    for one in parse_all(texts, _processes(cast("OwnSystem", question.architecture)), question.seed):
        kind, times = FAULTS[one.kind], (one.start, (one.end or 0.0) - one.start)
        if kind.process or kind.answers_only:
            faults += [Fault(process, one.kind, *times) for process in one.sources]
        else:
            ends = (name for side in sorted((one.targets, one.sources), key=len) for name in side)
            faults.append(Fault(next(name for name in ends if name != spec.CLIENT), one.kind, *times, one))
    if len(faults) > MOST_GIVEN:
        raise ValueError(f"--fault can strike at most {MOST_GIVEN} processes of an application")
    _check_overlaps(faults, "--fault")
    return faults


def _check_overlaps(faults: Sequence[Fault], where: object) -> None:
    stopping = sorted(
        (fault for fault in faults if FAULTS[fault.way].process and not fault.call),
        key=lambda fault: fault.start,
    )
    for one, later in combinations(stopping, 2):
        if one.process == later.process and later.start <= one.start + one.seconds:
            raise ValueError(
                f"{where}: the {one.way} of {one.process} must end before its {later.way} begins"
            )


def draw(seed: int, choices: Sequence[tuple[str, str]], scale: float) -> Sequence[Fault]:
    """Two or three faults of different processes, which often overlap.  Successive seeds include each of the
    ``choices`` of process and way in turn, so that few schedules cover the first ones.  ``scale``: the
    seconds in which each kind of request meets a fault."""
    dice, chosen = Random(seed), dict([choices[seed % len(choices)]])
    for _ in range(dice.choice([1, 1, 2])):
        if others := [choice for choice in choices if choice[0] not in chosen]:
            process, way = dice.choice(others)
            chosen[process] = way
    return rebased(
        [
            Fault(process, way, dice.uniform(0, 2 * scale), round(dice.uniform(1, 2) * scale, 2))
            for process, way in chosen.items()
        ]
    )


def load_schedule(file: Path) -> Saved:
    """Read a saved schedule.  ``ValueError`` if it is invalid."""
    try:
        saved = SYSTEM_CHECK.decode(SCHEDULE.json(file), Saved, file)
    except msgspec.DecodeError as error:
        raise ValueError(f"{file} is not a file of polyarch check: {error}") from None
    if unknown := [name for name in (saved.promise, *saved.promises) if name not in PROMISES]:
        raise ValueError(f"{file}: unknown promise {unknown[0]!r}")
    check_saved(saved.faults, file)
    _check_overlaps(saved.faults, file)
    if not saved.faults or any(fault.given and not FAULTS[fault.way].link for fault in saved.faults):
        raise ValueError(f"{file}: a schedule needs a fault, and only a link fault can name links")
    if any(fault.call for fault in saved.faults):
        requests = {parse_call(fault.call, file).request for fault in saved.faults}
        if len(requests) > 1 or any(fault.way not in AT_A_CALL for fault in saved.faults):
            raise ValueError(f"{file}: faults at calls are {', '.join(AT_A_CALL)}, and share one request")
    return saved


def suspect(load: SteadyLoad, faults: Sequence[Fault]) -> Fault:
    """The fault that is most likely to lose data.  The experiment counts as evidence about its service,
    so that is one which requests reach, if there is any."""

    def rank(fault: Fault) -> tuple[bool, ...]:
        part = service_of(fault.process)
        is_store = part in load.stores.names
        is_fragile = bool(load.topology.peers(part)) if is_store else part in load.consumers
        return part in load.reach.services, kills(fault.way), is_store, is_fragile

    return max(faults, key=rank)


async def scheduled_faults(
    x: Experimenter, load: SteadyLoad, target: Target, schedule: Sequence[Fault]
) -> Acted:
    """A killed process stays down until the other active faults are over too: a program may need its
    dependencies in order to start, which is no weakness."""
    events = [(fault.start, False, at) for at, fault in enumerate(schedule)]
    events += [(fault.start + fault.seconds, True, at) for at, fault in enumerate(schedule)]
    killed = [service_of(fault.process) for fault in schedule if kills(fault.way)]
    # Before any fault: a backlog that one fault causes may drain after another, and is not lost.
    before = {part: await awaited(load.stores.watched(part)) for part in killed}
    active: dict[int, Strike] = {}
    held: dict[int, float] = {}
    over: dict[int, Downtime] = {}
    struck, due, clock = list[int](), list[int](), 0.0

    async def repair(at: int) -> None:
        over[at] = await load.repair(x, active.pop(at), held.get(at, 0.0))

    for time, ends, at in sorted(events):
        await x.sleep(time - clock)
        clock, fault = time, schedule[at]
        part = service_of(fault.process)
        if not ends and (not struck or part not in await load.stay_down()):
            for dead in [dead for dead in due if active[dead].target.process == fault.process]:
                due.remove(dead)  # it must run to be struck again
                await repair(dead)
            one = Target(part, fault.process, fault.way, load.topology.peers(part), given=fault.given)
            strike = await load.strike(x, one)
            active[at] = replace(strike, before=before[part] if kills(fault.way) else None)
            struck.append(at)
        elif ends and at in active:
            if len(active) == 1 and active[at].target.peers:
                held[at] = await load.hold(x, active[at])  # until a replica has taken over
            if kills(fault.way):
                due.append(at)
            else:
                await repair(at)
            if len(due) == len(active):
                for dead in sorted(due, key=lambda dead: load.topology.depth(active[dead].target.part)):
                    await repair(dead)
                due = []
    faults = tuple(over[at] for at in struck)
    return Acted(_spanning(target, faults), scheduled=faults)


def _spanning(target: Target, faults: Sequence[Downtime]) -> Downtime:
    first = faults[0]
    restart = max(one.restart for one in faults)
    back = max(one.back for one in faults)
    return Downtime(target, first.kill, first.struck, restart, back, round(restart - first.struck, 1))
