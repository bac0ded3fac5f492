"""Expiries: a few operations, steps that stall, and waits that are as long as the times in the user's code.

A lease of 30 s lasts thousands of times as long as an operation, so faults of random lengths at random times
hardly ever meet its end.  Here each move is a visit, a stall, a release, a restart or a wait, in any order.
So what was kept away may return in the middle of a later operation, or just before something expires.
"""

from __future__ import annotations

import dataclasses
import operator
from typing import Any

from polyarch.core import Random
from polyarch.experiment.check.simulated.moments import LASTING, Arrivals, value_name, without_digits
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.simulated.timers import long_timers
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread, weighted
from polyarch.experiment.check.strategies.lulls import ROOM
from polyarch.experiment.check.strategies.plots import Event
from polyarch.experiment.check.strategies.stage import Stage
from polyarch.experiment.check.strategies.stalls import BIASES, Stalls
from polyarch.experiment.check.strategies.support.profile import bustle_of, routine
from polyarch.experiment.check.strategies.themes import Theme
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns

Kind = tuple[str, str]

_SHARE = 0.6  # of the schedules, which is about half of the time
_QUIET = 15.0  # events per second of an idle system, above which that share falls
_MOVES = (20, 70)  # the fewest and the most moves in a schedule
_COMMON = (5.0, 100.0)  # seconds of a random wait, for times that the source does not show
_CHEAP, _MOST = 300, 20_000  # events of a wait that costs little, and of the longest
_RARE = 3  # times that a kind of event may have come and still be news
_NEWS: Kind = ("", "")  # stands for any rare kind of event


def periods_for(setting: Setting) -> tuple[float, ...] | None:
    """The long times that schedules aim at.  None with ``--fault``, without ``lasting`` faults, or if the
    user's nodes have no such times and read no clock."""
    if setting.faults or "lasting" not in setting.kinds:
        return None
    usual = routine(setting)
    return usual.periods if usual.periods or (usual.reads_clocks and usual.sizes is not None) else None


def is_of_expiries(setting: Setting, seed: int) -> bool:
    """Whether a seed's schedule is about expiries.  Few are if heartbeats make waiting costly."""
    if not periods_for(setting):
        return False
    usual = routine(setting)
    share = _SHARE * (1.0 if usual.periods[-1] > LASTING else 0.3) / max(1.0, usual.bustle / _QUIET)
    return Random(seed).fork("expiries").chance(share)


@dataclasses.dataclass(slots=True)
class _Step:
    """A kind of event."""

    weight: float
    """How likely it is chosen to stall.  It falls if the step is awaited in vain."""
    causes: list[str] = dataclasses.field(default_factory=list)
    """What it has come with: a read (r), a change (c) or a wait (w)."""
    count: int = 0


class Expiries(Stage):
    """The adversary of one schedule."""

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        self.steps: dict[Kind, _Step] = {}
        self.stalls = Stalls(self.plots, self.period)
        self.moves = (self.visit, self.stall, self.wait, self.release, self.restart)
        self.biases = [self.random.choice(BIASES) for _ in self.moves]
        self.cause = "c"
        """What causes the current events, as in ``_Step.causes``."""
        self.prey: Kind | None = None
        """The next event of this kind stalls."""
        self.briefly = False
        """Whether the prey stalls only for a moment."""
        self.curious = False
        """Whether news ends the present wait."""
        self.marks = [0]
        """The times of changes, stalls and news, from which a period may count."""
        self.subjects: set[str] = set()
        self.timers = []  # so that no lulls follow

    def rounds(self) -> Steps:
        random, clients, run = self.random, self.clients, self.run
        run.prolong(ns(ROOM))
        self.end, clients.most, self.budget = run.end, float("inf"), 3 * _MOST
        yield spread(random, 0.0001, 0.01)
        yield from self.prelude()
        for _ in range(int(spread(random, *_MOVES))):
            if not self.plots.full and self.budget > 0:
                yield from self.round()
        while self.stalls:
            yield from self.release()
        self.stop()
        clients.witnesses = ()
        yield from clients.insist(True, 2 * self.scale)
        run.finish(self.plots.over_at())

    def round(self) -> Steps:
        """One move.  A stall calls for a wait, and then for its release, the more so if nothing works."""
        old, stuck = self.kernel.now - ns(self.usual.periods[0]), 1 + min(6, self.clients.failures) / 2
        aged, young = any(s.since < old for s in self.stalls), any(s.since >= old for s in self.stalls)
        weights = (
            3.0,
            (3.0, 1.6, 1.0, 0.0)[min(3, len(self.stalls))] / stuck,
            0.75 if aged else 2.5 if young else 0.5 * stuck,
            2.0 * stuck if aged else 0.6 * young,
            0.3 * ("crash" in self.plots.kinds and bool(self.plots.names)),
        )
        biased = zip(self.moves, map(operator.mul, weights, self.biases))
        yield 0.0
        yield from weighted(self.random, {move: weight for move, weight in biased if weight})()

    # -- moves -----------------------------------------------------------------------------------------------

    def visit(self, cause: str = "") -> Steps:
        """Start a visit, and wait until it ends or stalls.  ``cause``: as in ``_Step``."""
        random, clients = self.random, self.clients
        self.cause = cause or random.choice("rc")
        clients.witnesses = witnesses = [client for stall in self.stalls for client in stall.witnesses]
        visit = clients.start(self.cause == "r", witnesses if random.chance(0.35) else (), self.subjects)
        if self.cause == "c":
            self.marks.append(self.kernel.now)
        if not cause and random.chance(0.15):  # the next move overlaps it
            yield clients.pace * random.random() ** 2
            return
        until, prey = self.kernel.now + ns(clients.pace * random.choice((4, 4, 100))), self.prey
        while visit and visit.ok is None and self.prey == prey and (left := clients.left(until)):
            yield Doze(left)
        if visit and visit.ok and self.prey == prey and not clients.probes:  # it may only have handed in work
            yield Doze(2 * clients.pace)
        yield 0.0

    def stall(self) -> Steps:
        """Stop a process now, or bring about a step and stall it.  Any kind of request is as likely."""
        random, plots, serving = self.random, self.plots, self.clients.serving
        plots.perhaps_operate()
        if plots.outages and random.chance(0.15):
            name = serving if serving and random.chance(0.6) else random.choice(plots.names)
            self.stalls.new().stop(random.choice(plots.outages), name, None)
            self.marks.append(self.kernel.now)
        elif self.steps:
            news = self.stalls and random.chance(0.3)  # such as a recovery from an earlier stall
            self.prey = (
                _NEWS if news else weighted(random, {k: step.weight for k, step in self.steps.items()})
            )
            step = self.steps.get(self.prey)
            cause = random.choice(step.causes) if step else "w"
            yield from self.idle(1.1 * self.period()) if cause == "w" else self.visit(cause)
            if step and self.prey:
                step.weight *= 0.5
            self.prey = None

    def wait(self) -> Steps:
        """Wait until a period is over or a long timer has fired, or until just before that."""
        random, clients, period = self.random, self.clients, self.period()
        since = random.choice([*self.marks[-2:], *(stall.since for stall in self.stalls)])
        left = clients.left(since + ns(period)) or period
        if random.chance(0.2) and (timers := long_timers(self.kernel, self.plots.own)):
            left = soon if (soon := clients.left(random.choice(timers).due)) < 2 * period else left
        if random.chance(0.25):
            due = self.kernel.now + ns(left)
            yield from self.idle(left - spread(random, 0.005, min(period / 4, 5.0)))
            if random.chance(0.7):
                yield from self.interject(self.outlast(due))
        else:
            self.curious = random.chance(0.4)
            yield from self.idle(left + period * spread(random, 0.01, 1.2))
            self.curious = False

    def release(self) -> Steps:
        random, clients = self.random, self.clients
        stall = self.stalls.pop(0 if random.chance(0.7) else random.below(len(self.stalls)))
        yield from self.interject(stall.release()) if random.chance(0.3) else stall.release()
        if random.chance(0.7):
            visit = clients.start(random.chance(0.6), stall.witnesses, self.subjects)
            yield from clients.wait(visit, 4 * clients.pace)

    def restart(self) -> Steps:
        plots = self.plots
        names = plots.names if self.random.chance(0.3) else [self.random.choice(plots.names)]
        plots.strike(None, "crash", names, lag=1e-6, length=0.001)
        yield 0.002 + self.clients.pace

    def interject(self, steps: Steps) -> Steps:
        """These steps, and then a visit, come in the middle of another visit."""
        random, others, cause = self.random, len(self.stalls), self.random.choice("cccr")
        kinds = [kind for kind, step in self.steps.items() if cause in step.causes]
        if requests := [kind for kind in kinds if kind[0] in ("call", "send")]:
            self.prey, self.briefly = random.choice(requests), True
            yield from self.visit(cause)
            self.prey, self.briefly = None, False
        yield from steps
        yield from self.visit(random.choice("cr" if cause == "c" else "c"))
        while len(self.stalls) > others:
            yield from self.stalls.pop().release()
        yield from self.visit("r")

    # -- time ------------------------------------------------------------------------------------------------

    def period(self) -> float:
        """Choose a waiting time, usually from the user's code.  Times that cost many events are rarer."""
        bustle = bustle_of(self.usual, long_timers(self.kernel, self.plots.own))
        longest = min(self.clients.left(self.run.end) / 3, _MOST / max(bustle, 1e-9))
        known = {one: 1 / (_CHEAP + bustle * one) for one in self.usual.periods if one < longest}
        if known and self.random.chance(0.85):
            return weighted(self.random, known)
        return min(longest, spread(self.random, *_COMMON))

    def idle(self, seconds: float) -> Steps:
        """Let time pass, unless the prey is caught or news ends the wait."""
        until, before, self.cause = self.kernel.now + ns(max(0.0, seconds)), (self.prey, self.curious), "w"
        while (left := self.clients.left(until)) and (self.prey, self.curious) == before and self.budget > 0:
            yield Doze(left)

    def outlast(self, time: int) -> Steps:
        yield from self.idle(self.clients.left(time) + spread(self.random, 0.005, 2.0))

    # -- watching --------------------------------------------------------------------------------------------

    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        key = (kind, value_name(value) if method is None else method.name, sender.address, target.address)
        (way, gap), now = self.note(key, sender, target), self.kernel.now
        self.budget -= 1
        if not self.budget:
            self.clients.wake()
        if way.spared or gap < 4 or now >= self.end or (method is not None and not arrivals):
            return arrivals
        caught = self.sees((kind, without_digits(key[1])) if method is None else way.kind, way)
        if not (caught or any(stall.repeated == key for stall in self.stalls)) or self.plots.full:
            return arrivals
        timeout = self.timeout_of(method)
        event = Event(key, gap, way.sender, way.target, timeout, arrivals, kind == "answer", value)
        if caught:
            self.prey = None
            self.marks.append(now)
            self.stalls.catch(event, self.briefly)
            self.clients.wake(at_once=True)
        else:
            self.plots.tamper(event, "loss", 0.0)
        return event.arrivals

    def sees(self, kind: Kind, way: Way) -> bool:
        """Note an event.  Returns whether it is the prey."""
        if (step := self.steps.get(kind)) is None:
            step = self.steps[kind] = _Step(1.0 if way.asks else 0.3)
        step.count += 1
        if self.cause not in step.causes:
            step.causes.append(self.cause)
        news = step.count <= _RARE and self.cause == "w" and self.random.chance(0.4)
        if news and self.curious:
            self.curious = False
            self.marks.append(self.kernel.now)
            self.clients.wake()
        return self.prey == kind or (news and self.prey == _NEWS)
