"""Schedules of several faults on a user's own system: how they are drawn, saved and performed."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from random import Random
from typing import Literal, cast

import msgspec

from polyarch.core.control import Experimenter
from polyarch.core.limits import SCHEDULE
from polyarch.core.records import Record
from polyarch.diagnosis.breaking import Breaker, Observed
from polyarch.diagnosis.costs import service_of
from polyarch.diagnosis.subject import awaited
from polyarch.experiment.studies.outage import Outage, Repair
from polyarch.experiment.trial.spec import Question
from polyarch.faults.kinds import OF_PROGRAMS
from polyarch.own_systems.system import OwnSystem

__all__ = ["PROMISES", "Fault", "Saved", "Scheduler", "draw", "is_cache", "load_schedule", "rebased"]

PROMISES = {"no-lost-writes": "lost", "no-duplicates": "twice", "recovers": "stuck"}
"""Each promise, the gravest first, and the kind of finding that breaks it."""
_LONGEST, _MOST_FAULTS = 600.0, 20
"""Limits of a saved schedule: seconds of any time in it, and the number of faults."""


class Fault(Record, frozen=True):
    """A fault of one process.  Times are seconds since the schedule's first fault."""

    process: str
    way: str
    start: float
    seconds: float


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
        servers = [service for service in system.description.services if not service.completes]
        known = {f"{service.name}-{n}" for service in servers for n in range(service.replicas)}
        if unknown := [fault.process for fault in self.faults if fault.process not in known]:
            raise ValueError(f"{file} breaks the process {unknown[0]!r}, which {system.file} does not have")


def draw(seed: int, choices: Sequence[tuple[str, str]], scale: float) -> list[Fault]:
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


def rebased(faults: Sequence[Fault]) -> list[Fault]:
    """The faults in order, with the first at time 0."""
    ordered = sorted(faults, key=lambda fault: fault.start)
    return [msgspec.structs.replace(f, start=round(f.start - ordered[0].start, 2)) for f in ordered]


def load_schedule(file: Path) -> Saved:
    """Read a saved schedule.  ``ValueError`` if it is invalid."""
    try:
        saved = msgspec.json.decode(SCHEDULE.json(file), type=Saved)
    except msgspec.DecodeError as error:
        raise ValueError(f"{file} is not a file of polyarch check: {error}") from None
    if unknown := [name for name in (saved.promise, *saved.promises) if name not in PROMISES]:
        raise ValueError(f"{file}: unknown promise {unknown[0]!r}")
    if unknown := [fault.way for fault in saved.faults if fault.way not in OF_PROGRAMS]:
        raise ValueError(f"{file}: unknown fault {unknown[0]!r}")
    times = [time for fault in saved.faults for time in (fault.start, fault.seconds)]
    if not 0 < len(saved.faults) <= _MOST_FAULTS or not all(0 <= time <= _LONGEST for time in times):
        raise ValueError(f"{file}: a schedule has 1 to {_MOST_FAULTS} faults, and times up to {_LONGEST:g} s")
    if len({fault.process for fault in saved.faults}) < len(saved.faults):
        raise ValueError(f"{file}: a schedule has at most one fault for each process")
    return saved


class Scheduler(Breaker):
    """Breaks several processes in one experiment, whose ``Observed`` lists them in ``faults``."""

    schedule: Sequence[Fault] = ()
    """The faults of the next experiment."""

    def suspect(self, faults: Sequence[Fault]) -> Fault:
        """The fault that is most likely to lose data.  The experiment counts as evidence about its service,
        so that is one which requests reach, if there is any."""

        def rank(fault: Fault) -> tuple[bool, ...]:
            part = service_of(fault.process)
            is_store = part in self.stores.names
            is_fragile = bool(self.peers(part)) if is_store else part in self.consumers
            return part in self.reach.services, fault.way == "crash", is_store, is_fragile

        return max(faults, key=rank)

    async def _fault(self, x: Experimenter, seen: Observed) -> None:
        """A killed process stays down until the other active faults are over too: a program may need its
        dependencies in order to start, which is no weakness."""
        events = [(fault.start, False, at) for at, fault in enumerate(self.schedule)]
        events += [(fault.start + fault.seconds, True, at) for at, fault in enumerate(self.schedule)]
        killed = [service_of(fault.process) for fault in self.schedule if fault.way == "crash"]
        # Before any fault: a backlog that one fault causes may drain after another, and is not lost.
        before = {part: await awaited(self.stores.watched(part)) for part in killed}
        active: dict[int, tuple[Observed, Repair]] = {}
        struck, due, clock = list[Observed](), list[int](), 0.0
        for time, ends, at in sorted(events):
            await x.sleep(time - clock)
            clock, fault = time, self.schedule[at]
            part = service_of(fault.process)
            if not ends and (not struck or part not in await self._stay_down()):
                outage = Outage(frozenset(), self.usual)
                struck.append(one := Observed(part, fault.process, fault.way, outage, peers=self.peers(part)))
                active[at] = one, await self._strike(x, one)
                one.before = before[part] if fault.way == "crash" else None
            elif ends and at in active:
                if len(active) == 1 and active[at][0].peers:
                    await self._hold(x, active[at][0])  # until a replica has taken over
                if fault.way == "crash":
                    due.append(at)
                else:
                    await self._repair(x, *active.pop(at))
                if len(due) == len(active):
                    for dead in sorted(due, key=lambda dead: self._depth(active[dead][0].part)):
                        await self._repair(x, *active.pop(dead))
                    due = []
        seen.faults, whole = struck, seen.outage
        whole.kill, whole.struck = struck[0].outage.kill, struck[0].outage.struck
        whole.restart = max(one.outage.restart for one in struck)
        whole.back = max(one.outage.back for one in struck)
        seen.seconds = round(whole.restart - whole.struck, 1)
        self._summarise(seen)

    def _depth(self, part: str, path: tuple[str, ...] = ()) -> int:
        """The length of the longest chain of services that a service needs or calls."""
        services = self.subject.services
        if part in self.stores.names or part in path or part not in services:
            return 0
        used = {*services[part].needs, *(target for source, target, _ in self.reach.caused if source == part)}
        return 1 + max((self._depth(name, (*path, part)) for name in used), default=0)

    async def _compare(self, seen: Observed) -> None:
        if not seen.faults:
            await super()._compare(seen)
            return
        for one in (one for one in seen.faults if one.peers):
            await super()._compare(one)
        self._summarise(seen)

    def _summarise(self, seen: Observed) -> None:
        """Let the experiment speak of the store that lost data, if one did."""
        lost = [one for one in seen.faults if one.loss and not is_cache(one)]
        for one in lost[:1]:
            seen.part, seen.process, seen.way = one.part, one.process, one.way
            seen.before, seen.loss = one.before, one.loss


def is_cache(seen: Observed) -> bool:
    """Whether all that a killed store held was going to expire."""
    return seen.before is not None and seen.before.sizes.keys() <= seen.before.expires.keys()
