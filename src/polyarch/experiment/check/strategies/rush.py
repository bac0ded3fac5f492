"""A rush: all clients are busy with the job's own mix of visits, while a few mild faults last.

Scripts make few visits, and must guess which of them read and what they are about.  But some errors show only
in a rare combination of operations, such as two renames that cross, or a session that reads two keys in a
certain order.  These need many operations, and nearly any small delay will do.
"""

from __future__ import annotations

from typing import Any

from polyarch.core import Random
from polyarch.experiment.check.simulated.moments import Arrivals
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.casts import narrowed
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.disturbances import KINDS, Disturbances
from polyarch.experiment.check.strategies.plots import Event
from polyarch.experiment.check.strategies.stage import Stage
from polyarch.experiment.check.strategies.support.profile import routine
from polyarch.experiment.check.strategies.themes import Theme

_SHARE, _WITH_A_LEADER, _OF_AN_OWN_JOB = 0.125, 0.04, 0.4  # of the schedules
_MORE = 2  # times the visits of a script
_EVENTS = 4000  # messages and flushes, after which no visit begins
_ERA = (0.1, 2.0)  # the range of the typical length of a schedule's faults, in seconds
_FIRST, _ROUND = 20, 50  # visits of the first round, and of each later one
_LAST = 0.03  # of the load, in which no visit begins


def is_a_rush(setting: Setting, seed: int) -> bool:
    """Whether a seed's schedule is one.  Scripts do best with Polyarch's own jobs, and with leaders."""
    if setting.faults or (setting.kinds and KINDS.isdisjoint(setting.kinds)):
        return False
    share = _OF_AN_OWN_JOB if setting.has_own_job else _WITH_A_LEADER if routine(setting).leaders else _SHARE
    return Random(seed).fork("rush").chance(share)


class Rush(Stage):
    """The adversary of one schedule."""

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        self.disturbances = Disturbances(self.plots)
        self.era = min(self.scale * spread(self.random, *_ERA), setting.duration / 4)
        self.clients.most *= _MORE
        self.budget = _EVENTS * self.size

    def series(self, timed: bool) -> Steps:
        for _ in range(1 + self.random.below(4)):
            self.clients.play(self.disturbances.series(self.era))
        while self.goes_on():
            yield from self.round()
        yield from self.disturbances.end()
        yield from self.clients.insist(True, 2 * self.scale)

    def goes_on(self) -> bool:
        clients, time_left = self.clients, self.clients.left(self.run.end) > _LAST * self.opening.duration
        return time_left and clients.made < clients.most and self.budget > 0 and not self.plots.full

    def round(self) -> Steps:
        """Visits come in clumps.  The first round has no cast, so that it creates a bit of everything."""
        random, clients, first = self.random, self.clients, self.clients.made < _FIRST
        count = 0 if first else random.choice((0, 0, 3, 6))
        visits = narrowed(clients.source, self.usual.casts, random, count) if count else clients.source
        goal, clump = _FIRST if first else clients.made + _ROUND, random.choice((3, 8, 30))
        rest = clump * self.era / spread(random, 10, 150)
        while clients.made < goal and self.goes_on():
            if not (idle := self.run.free_clients()):
                yield Doze(self.era / 4)
                continue
            clients.send(random.choice(idle), next(visits, ()))
            if random.chance(1 / clump):
                yield min(random.exponential(rest), clients.left(self.run.end) / 4)
            else:
                yield min(clients.pace, 0.02) * random.random() ** 3

    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        self.budget -= 1
        if method is None:
            return arrivals
        key, now = (kind, method.name, sender.address, target.address), self.kernel.now
        is_new = key not in self.ways
        way, gap = self.note(key, sender, target)
        if is_new:
            self.disturbances.sees(way)
        awaited = way.kind in self.disturbances.traps and now < self.end
        if not (awaited and arrivals) or way.spared or gap < 4:
            return arrivals
        timeout = self.timeout_of(method)
        event = Event(key, gap, way.sender, way.target, timeout, arrivals, kind == "answer", value)
        self.disturbances.catch(event)
        return event.arrivals
