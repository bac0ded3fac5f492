"""What every adversary has: the machines and clients of a schedule, and a load that consists of rounds.

An adversary knows no protocol.  It decides faults and operations while a schedule runs, from what the kernel
shows it.  A round begins when the system works again, so that faults meet a system with something to lose.
All that an adversary does is written into an ordinary schedule, which is replayed without it.
"""

from __future__ import annotations

import abc
from collections.abc import Callable
from typing import Any

from polyarch.core import Random
from polyarch.experiment.check.rules.invariants import checks_each_event
from polyarch.experiment.check.simulated.execute import Performance
from polyarch.experiment.check.simulated.fault_kinds import CLIENT_SKEW
from polyarch.experiment.check.simulated.moments import Arrivals, Key
from polyarch.experiment.check.simulated.schedule import DISKS, LINKS, Schedule, Setting
from polyarch.experiment.check.simulated.timers import LongTimer, long_timers
from polyarch.experiment.check.strategies import client_crashes, operators
from polyarch.experiment.check.strategies.clients import Clients, Steps, spread
from polyarch.experiment.check.strategies.lulls import Lulls, length_of
from polyarch.experiment.check.strategies.scenarios import Scenarios
from polyarch.experiment.check.strategies.support.profile import bustle_of, heartbeats, routine
from polyarch.experiment.check.strategies.surges import Surges, size_of
from polyarch.experiment.check.strategies.themes import Theme
from polyarch.experiment.check.strategies.timed_faults import FaultGenerator
from polyarch.experiment.check.strategies.ways import Way
from polyarch.faults.spec import Fault
from polyarch.runtimes.sim.agenda import ns

_CHAINED = 0.7  # of the schedules; some errors, such as a repeated put, show only in the others
_BEAT = 0.15  # seconds between heartbeats, above which outages grow in proportion
_EVENTS = (300, 2000)
"""The range of the number of messages and flushes after which no round begins, for up to five processes."""


def surge_size(setting: Setting, seed: int) -> tuple[int, Random]:
    """As from ``size_of``, and the random numbers for the surges.  The user's own faults have their times."""
    luck = Random(seed).fork("surges")
    return 0 if setting.faults else size_of(luck, routine(setting)), luck


class Stage(abc.ABC):
    """The base of the adversary of one schedule."""

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        self.random = random = Random(seed).fork("adversary")
        self.usual, self.theme, beats = routine(setting), theme, heartbeats(setting)
        beat = beats[-random.chance(0.25)] if beats else 0.0
        self.scale = max(1.0, setting.duration / 10, min(beat / _BEAT, setting.duration / 3))
        if beats and beat < _BEAT / 5 and random.chance(0.6):
            self.scale *= max(0.25, beat * 5 / _BEAT)
        duration = self.scale * (spread(random, 2.5, 5.0) if theme.long else spread(random, 1.5, 3.0))
        # The user's own faults have their times.
        duration = setting.duration if setting.faults else min(setting.duration, round(duration, 3))
        kinds, names = [theme.only] if theme.only in setting.kinds else setting.kinds, setting.processes
        generator = FaultGenerator(random.fork("faults"), kinds, names, setting.clients, duration)
        timed = list(setting.faults)
        self.machines: list[Fault] = []
        if names and not timed and random.chance(0.1 if theme.plain else 0.35):
            self.machines += generator.machines(random.choice((0.1, 0.35, 1.0)))
        if names and not timed and random.chance(0.2):
            self.machines += generator.clocks()
        if CLIENT_SKEW in setting.kinds and not timed and random.chance(0.6):
            self.machines += generator.clients_clocks()
        sluggish = "slow_disk" in kinds and not (timed or theme.plain) and random.chance(0.2)
        flush = spread(random, 0.04, 0.6) if sluggish else 0.0
        self.machines += generator.disks(flush) if sluggish else ()
        links = random.choice((*LINKS, LINKS[1]))
        slow = random.chance(0.25 + 0.7 * theme.exposed)  # much can happen in a slow flush
        disks = random.choice((0.01, 0.02) if slow else (*DISKS, DISKS[2]))
        limit = setting.duration
        self.opening = Schedule(
            *setting.named, seed, limit, setting.clients, links, disks, tuple(timed), (), direct=True,
            per_link=links != LINKS[0], chained=random.chance(_CHAINED), waivers=setting.waivers,
            clocks_jump="skew" in setting.kinds, vigilant=checks_each_event(setting, seed),
        )  # fmt: skip
        pace = 0.008 + 2 * disks + flush / 2
        self.clients = Clients(setting, random.fork("clients"), duration, pace, self.usual.skip)
        self.patience = (limit if random.fork("patience").chance(0.3) else duration) / 4
        """The longest timeout that is waited for."""
        self.size = max(1.0, len(names) / 5) ** 2 * max(1.0, self.clients.most / 70)
        """A factor for the events of a larger system or load."""
        self.budget = spread(random, *_EVENTS) * self.size
        """How many more messages and flushes there may be when a round begins."""
        longest = self.scale * (random.choice((1.2, 1.2, 2.2, 3.5)) if theme.long else 0.7)
        longest = min(longest, max(1.2 * self.scale, 0.35 * limit))
        self.plots = Scenarios(setting, random, self.clients, generator.clients, longest, theme.moves, kinds)
        self.plots.ages = min(0.7 * limit, 120 * beats[0]) if beats else 0.7 * limit
        self.ways: dict[Key, Way] = {}
        self.surging = surge_size(setting, seed)
        self.timers: list[LongTimer] | None = None
        """Those that run after the last round, unless a slow clock may have stretched them."""
        self.blows: int | None = None
        """How often its fault has come, if it is a siege."""
        luck = Random(seed).fork("client crashes")
        mortal = client_crashes.clients_crash(setting) and luck.chance(client_crashes.SHARE)
        self.mortality = luck if mortal else None
        """The random numbers for the crashes of clients, if there are any."""

    def begin(self, run: Performance) -> None:
        """The load begins."""
        self.run, self.kernel, self.end = run, run.session.kernel, run.end
        """``end``: of the last round."""
        self.clients.begin(run)
        self.plots.begin(run)
        if self.plots.kinds:
            self.kernel.meddle = self.meddle
        if luck := self.mortality:
            crashes = client_crashes.ClientCrashes(self.plots, luck, self.meddle, self.goes_on)
            self.kernel.meddle = crashes.meddle
            self.clients.play(crashes.now_and_then(self.clients.pace * spread(luck, 3.0, 60.0)))
        self.clients.play(self.rounds())
        self.kernel.schedule(run.end - 1, (self.time_is_up,))

    def rounds(self) -> Steps:
        """The load ends when its visits or events are used up, unless it has faults with given times."""
        random, clients, timed = self.random, self.clients, bool(self.opening.faults)
        lasting = [self.plots.throughout(fault) for fault in self.machines]
        yield spread(random, 0.0001, 0.01)
        yield from self.prelude()
        self.budget = max(1.0, self.budget)
        if "operate" in self.plots.kinds and random.chance(0.4):
            clients.play(self.operator(self.scale * spread(random, 0.1, 0.8)))
        if "operate" in self.plots.kinds:
            self.harass(Random(self.opening.seed).fork("operator"))
        (size, luck), most = self.surging, clients.most
        if size:
            clients.most *= luck.choice((0.0, 0.0, 0.3))
        yield from self.series(timed)
        self.end = self.kernel.now
        if not size:
            self.stop()
        for place in lasting:
            yield from self.plots.lifted(place, 0.0)
        if size:
            self.timers = []
            surges = Surges(self.plots, luck, size, self.usual, 2 * self.scale)
            yield from surges.waves(lambda: self.series_after_surge(most / 2))
            self.stop()
        yield from self.ending(None if size else self.lulls(), self.once_more)

    def series_after_surge(self, visits: float) -> Steps:
        self.end, self.budget, self.clients.most = self.run.end, _EVENTS[1], self.clients.made + visits
        yield from self.series(False)
        self.end = self.kernel.now

    def series(self, timed: bool) -> Steps:
        random, clients = self.random, self.clients
        while timed or (clients.made < clients.most and self.budget > 0):
            yield clients.rest() if timed else spread(random, 0.01, 0.3) * random.chance(0.1)
            if (clients.failures or clients.pending) and random.chance(1.0 if self.theme.plain else 0.6):
                yield from clients.recover(self.scale)
            yield clients.pace * random.between(0.5, 2.0) * random.chance(0.6)
            yield from self.round()

    def time_is_up(self, event: tuple[Any, ...]) -> None:
        """The rounds of a slow system do not end by themselves, but it needs lulls most of all."""
        if self.timers is None and not self.opening.faults and (lulls := self.lulls()):
            self.stop()
            self.clients.abandon()
            self.clients.play(self.ending(lulls, None))

    def lulls(self) -> Lulls | None:
        """Those of this schedule, if it has any.  A fault that the present end of the load cuts short would
        last longer in a replay."""
        plots, random = self.plots, Random(self.opening.seed).fork("lulls")
        slowed = {name for fault in self.run.faults if fault.kind == "drift" for name in fault.sources}
        self.timers = long_timers(self.kernel, plots.own.union(plots.clients_names) - slowed)
        seconds = length_of(random, self.usual, self.timers)
        if not seconds or self.run.begin + ns(plots.over_at()) >= self.run.end - 1:
            return None
        return Lulls(plots, random, seconds, bustle_of(self.usual, self.timers), 2 * self.scale)

    def ending(self, lulls: Lulls | None, attack: Callable[[], Steps] | None) -> Steps:
        yield from lulls.steps(attack) if lulls else ()
        self.run.finish(self.plots.over_at())

    def once_more(self) -> Steps:
        """A round after the last."""
        self.end = self.run.end
        yield from self.round()
        self.stop()

    def prelude(self) -> Steps:
        """The first change."""
        yield from self.clients.insist(False, self.scale)

    def operator(self, pause: float) -> Steps:
        """The architecture's operator acts about every ``pause`` seconds, also in the middle of faults."""
        yield self.random.exponential(pause)
        while self.kernel.now < self.end and not self.plots.full:
            self.plots.operate()
            yield self.random.exponential(pause)

    def harass(self, luck: Random) -> None:
        """In some schedules the operator is busier, and its own messages meet faults."""
        if luck.chance(operators.SHARE):
            harassment = operators.Harassment(
                self.plots, luck, self.kernel.meddle or self.meddle, self.goes_on
            )
            self.kernel.meddle = harassment.meddle
            self.clients.play(harassment.flurries(self.scale * spread(luck, 0.1, 0.8)))

    def goes_on(self) -> bool:
        """Whether faults may still begin."""
        return bool(self.kernel.now < self.end)

    def stop(self) -> None:
        """No more faults begin."""
        self.end = self.kernel.now

    def note(self, key: Key, sender: Any, target: Any) -> tuple[Way, int]:
        """A message leaves a node, or a flush begins.  Returns its way, and the ns since its last use."""
        if (way := self.ways.get(key)) is None:
            way = self.ways[key] = Way(key, sender.process, target.process, self.plots, self.usual)
        now = self.kernel.now
        gap, way.last = now - way.last, now
        if way.serves:
            self.clients.homes[way.client] = way.sender.name
        return way, gap

    def timeout_of(self, method: Any) -> float:
        """Seconds that the sender of a message is taken to wait; ``method`` is None for a flush."""
        timeout = 0.2 if method is None or method.is_oneway else method.timeout_ns * 1e-9
        return min(timeout, self.patience)

    @abc.abstractmethod
    def round(self) -> Steps:
        """Faults, and the visits that meet them."""

    @abc.abstractmethod
    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        """A message leaves, or a flush begins: see ``Links.meddle``."""
