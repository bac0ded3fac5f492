"""Random faults for the machines of a store, and their injection."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Sequence
from itertools import combinations, product
from random import Random
from typing import Any

from polyarch.checking.stores.records import Fault, Kind, Shape
from polyarch.checking.stores.site import Site
from polyarch.checking.stores.subject import Subject
from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.faults import spec
from polyarch.runtimes.faults.kinds import FAULTS, USUAL_FOR_STORES
from polyarch.runtimes.faults.programs import amount_of, parse_all
from polyarch.runtimes.links.rules import Rule

KINDS: tuple[Kind, ...] = USUAL_FOR_STORES

Link = tuple[str, str]
"""From one service to another."""


def draw(seed: int, machines: Sequence[str], kinds: Sequence[Kind], scale: float) -> list[Fault]:
    """One to three faults, which may overlap.  ``scale``: the seconds that a failover takes; most faults last
    longer, and some end in the middle of it."""
    dice, count, faults = Random(seed), len(machines), []
    shapes: list[Shape] = ["group", "group", "group", "one-way"]
    shapes += ["link", "bridge"] if count >= 3 else []
    shapes += ["ring"] if count >= 4 else []
    for number in range(dice.choice([1, 1, 1, 2, 2, 3]) if kinds else 0):
        kind, order = dice.choice(kinds), tuple(dice.sample(machines, count))
        shape = dice.choice(shapes) if kind == "partition" else "group"
        size = dice.choice([1, dice.randint(1, max(1, count // 2))])
        if FAULTS[kind].process == "kill" and dice.random() < 0.25:
            size = count
        elif shape == "bridge":
            size = (count - 1) // 2
        elif shape in ("link", "ring"):
            size = 1
        start = dice.uniform(0, 1.5 * scale) if number else 0.0
        seconds = dice.uniform(0.5, 2.0) * scale + 0.5
        faults.append(
            Fault(kind, order, size, shape, dice.random() < 0.7, round(start, 2), round(seconds, 2))
        )
    return faults


def given_faults(texts: Sequence[str], subject: Subject, seed: int) -> list[Fault]:
    """The faults of ``--fault``."""
    services = {service.name: subject.processes([service.name]) for service in subject.servers}
    faults = []
    for one in parse_all(texts, services, seed, led=True):
        check_given(one, subject, f"--fault {one.text!r}")
        shape: Shape = "one-way" if one.kind == "partition" and not one.both_ways else "group"
        faults.append(Fault(one.kind, (), 0, shape, False, one.start, (one.end or 0.0) - one.start, one))
    return faults


def check_given(fault: spec.Fault, subject: Subject, where: str) -> None:
    """``ValueError`` unless the store has what a fault names."""
    known = {*subject.processes([service.name for service in subject.servers])}
    for side in fault.sources, fault.targets:
        if spec.CLIENT in side and not known <= {*side}:
            raise ValueError(f"{where}: a store's clients share their member's links, so name the member")
        if unknown := {*side} - known - {spec.CLIENT, spec.LEADER, spec.OTHERS}:
            raise ValueError(f"{where}: the store has no process {min(unknown)!r}")


class Strike:
    """The services and links that a fault affects, given the leader."""

    def __init__(self, fault: Fault, subject: Subject, leader: str | None) -> None:
        self.kind, self.amount = FAULTS[fault.kind], amount_of(fault)
        everybody = [service.name for service in subject.servers]
        if (given := fault.given) is not None:
            if given.aims and leader is None:
                raise ValueError(
                    f"--fault {given.text!r}: the leader is unknown; name a member, or give the adapter a "
                    "method leader()"
                )
            self.victims, targets = (
                _named(side, leader, everybody) for side in (given.sources, given.targets)
            )
            links = [*product(self.victims, targets), *product(targets, self.victims * given.both_ways)]
        else:
            order = [subject.machines[name] for name in fault.order]
            if fault.aimed:
                order.sort(key=lambda machine: leader not in machine)
            self.victims = tuple(name for machine in order[: fault.size] for name in machine)
            rest = [name for name in everybody if name not in self.victims or not self.kind.isolates]
            links = _cut("one-way" if self.kind.answers_only else fault.shape, order, self.victims, rest)
        # The link from a member to itself is that of its clients, which stay on its side of a partition.
        self.links = [(a, b) for a, b in links if self.kind.link and (a != b or not self.kind.isolates)]
        self.others = tuple(dict.fromkeys(to for source, to in self.links if source in self.victims))


def _named(side: Sequence[str], leader: str | None, services: Sequence[str]) -> tuple[str, ...]:
    """The services on one side of a given fault."""
    processes = spec.resolve_leader(side, f"{leader}-0", [f"{name}-0" for name in services])
    return tuple(name for name in services if any(one.rpartition("-")[0] == name for one in processes))


def _cut(
    shape: Shape, order: Sequence[Sequence[str]], victims: Sequence[str], rest: Sequence[str]
) -> list[Link]:
    if shape == "ring":
        apart = [(a, b) for a, b in combinations(range(len(order)), 2) if 1 < b - a < len(order) - 1]
        links = [link for a, b in apart for link in product(order[a], order[b])]
    elif shape == "link":
        links = list(product(order[0], order[1]))
    else:
        links = list(product(victims, (name for name in rest if shape != "bridge" or name not in order[-1])))
    return links if shape == "one-way" else [*links, *((to, source) for source, to in links)]


class Nemesis:
    """Keeps the sandbox in the state that the current faults demand."""

    def __init__(self, subject: Subject, site: Site) -> None:
        self._subject, self._site, self._sandbox = subject, site, site.sandbox
        self._strikes: list[Strike] = []
        self._down: dict[str, str] = {}
        self._starting: dict[str, asyncio.Task[str]] = {}
        self._turn = asyncio.Lock()
        self.cuts: list[PowerCut] = []

    async def prepare(self, faults: Sequence[Fault]) -> None:
        """Have the sandbox follow the syncs of all processes that may lose power."""
        cuts, subject = [fault for fault in faults if fault.kind == "power"], self._subject
        victims = [*subject.processes([name for machine in subject.machines.values() for name in machine])]
        known = subject.processes([service.name for service in subject.servers])
        victims += [name for one in cuts if one.given for name in one.given.sources if name in known]
        await self._sandbox.watch_disks(list(dict.fromkeys(victims)) if cuts else [])

    async def begin(self, strike: Strike) -> None:
        """Inject a fault."""
        self._strikes.append(strike)
        await self._apply()

    async def end(self, strike: Strike) -> None:
        """Heal a fault.  Processes start in the background, because one may be healthy only with another."""
        self._strikes.remove(strike)
        await self._apply()

    async def until_started(self, seconds: float) -> None:
        """Wait a while for the processes that are starting."""
        if self._starting:
            await asyncio.wait(self._starting.values(), timeout=seconds)

    async def restarted(self) -> tuple[str, list[str]]:
        """After the last fault, wait for the processes, and start those that have ended by themselves.
        Returns why one does not run, if so, and a sentence for each that had ended."""
        starting, self._starting = self._starting, {}
        failed = [process for process, task in starting.items() if await task]
        servers = self._subject.processes([service.name for service in self._subject.servers])
        ended = [one for one in await self._sandbox.ended() if one.process in servers]
        members = self._subject.processes(self._subject.members)
        ended = [one for one in ended if one.status or one.process in members]  # the others were tasks
        again = dict.fromkeys([*failed, *(one.process for one in ended)])
        problems = await asyncio.gather(*map(self._start, again))
        said = [f"{one.process.removesuffix('-0')} ended by itself: {one.cause}" for one in ended]
        return next(filter(None, problems), ""), said

    async def _apply(self) -> None:
        async with self._turn:
            processes = self._subject.processes
            rules = []
            for strike in self._strikes:
                effect: dict[Any, Any] = {strike.kind.link: strike.amount}
                links = dict.fromkeys(strike.links)
                rules += [Rule(sources=processes([a]), targets=processes([b]), **effect) for a, b in links]
            dark = processes([name for s in self._strikes if s.kind.name == "power" for name in s.victims])
            await self._sandbox.disturb([*rules, Rule(targets=dark, loss=1.0)] if dark else rules)
            wanted: dict[str, str] = {}
            for kind in ("stop", "kill"):
                victims = [name for s in self._strikes if s.kind.process == kind for name in s.victims]
                wanted.update(dict.fromkeys(processes(victims), kind))
            for process in dark:  # one that is dead, or has not started yet, has confirmed nothing new
                starting = self._starting.get(process)
                if self._down.get(process) != "kill" and (starting is None or starting.done()):
                    wanted[process] = "power"
            changed = [p for p in {**self._down, **wanted} if self._down.get(p) != wanted.get(p)]
            await asyncio.gather(*(self._change(process, wanted.get(process)) for process in changed))
            cut = [process for process in changed if wanted.get(process) == "power"]
            self.cuts += await asyncio.gather(*map(self._sandbox.drop_unsynced, cut))

    async def _change(self, process: str, wanted: str | None) -> None:
        was = self._down.get(process)
        if was == "power":  # it was only paused so far, because its end would have reset its connections
            await self._sandbox.kill(process)
            was = self._down[process] = "kill"
        if was == "kill" and wanted == "stop":
            return  # it stays down until the pause is over too
        if wanted is None:
            del self._down[process]
        else:
            self._down[process] = wanted
        if wanted == "kill":
            if (starting := self._starting.pop(process, None)) is not None:
                starting.cancel()
            await self._sandbox.kill(process)
        elif was == "kill":
            self._starting[process] = asyncio.create_task(self._start(process))
        else:
            await self._sandbox.kill(process, signal.SIGSTOP if wanted else signal.SIGCONT)

    async def _start(self, process: str) -> str:
        try:
            await self._site.start(process)
        except ComponentError as error:
            return str(error)
        return ""
