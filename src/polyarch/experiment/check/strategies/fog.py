"""A fog: any message or flush may be hit by a fault, and clients keep coming regardless.

It follows no script, so it finds what no script foresees.  Its ``climate`` says how often each of the
``fates`` hits which events, and how the partitions of its ``cuts`` follow each other.
"""

from __future__ import annotations

from typing import Any

from polyarch.experiment.check.simulated.moments import Arrivals, value_name
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.clients import Doze, Steps, weighted
from polyarch.experiment.check.strategies.climate import OF_THE_MESSAGE, Climate, Fate
from polyarch.experiment.check.strategies.cuts import Cuts
from polyarch.experiment.check.strategies.fates import Fates
from polyarch.experiment.check.strategies.plots import Event
from polyarch.experiment.check.strategies.stage import Stage
from polyarch.experiment.check.strategies.themes import Theme
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns

_MOST = 0.8  # of the events of one kind that are hit
_SHARED = frozenset(fate.name for fate in OF_THE_MESSAGE)


class Fog(Stage):
    """The adversary of one schedule."""

    forming = 0.3
    """Seconds before the first round, because a system can take over only when it has formed."""

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        self.climate = Climate(self.plots, self.usual)
        self.cuts = Cuts(self.plots, self.climate)
        self.fates = Fates(self.plots, self.climate, self.cuts)
        self.shares = {events: sum(f.weight for f in fates) for events, fates in self.climate.fates.items()}
        self.factors: dict[tuple[str, str], int] = {}
        """For each kind of event, in this round."""
        self.senders: dict[str, Any] = {}
        """The process that has last sent each kind of request."""
        self.gust = 0
        """Until when further faults are more likely."""
        self.broadcast: tuple[int, object, str] = (0, (), "")
        """The last one whose messages share a fate: when it left, its key without a receiver, the fate."""

    def round(self) -> Steps:
        random, clients, plots, climate = self.random, self.clients, self.plots, self.climate
        yield clients.left(self.run.begin + ns(self.forming * self.scale))
        self.factors.clear()
        self.cuts.until = until = self.kernel.now + ns(climate.length)
        plots.perhaps_operate()
        clients.play(self.cuts.run())
        while (left := clients.left(until)) and not (plots.full or clients.spent):
            if len(clients.pending) >= climate.crowd:
                yield Doze(left)
                continue
            clients.start(random.chance(climate.reads))
            yield clients.pace * random.random() ** 2 * (1 + 3 * min(clients.failures, 4))
            if (not clients.pending or random.chance(0.4)) and random.chance(climate.resting):
                yield random.exponential(climate.rest)
        self.cuts.until = 0
        self.fates.clear()
        yield from clients.insist(True, 2 * self.scale)

    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        key = (kind, value_name(value) if method is None else method.name, sender.address, target.address)
        way, gap = self.note(key, sender, target)
        now = self.kernel.now
        self.budget -= 1
        if now >= self.cuts.until or gap < 4 or way.spared or now >= self.end:
            return arrivals
        if method is None:
            self.plots.synced[key[2]] = now + way.sender.spec.flush_ns
        elif not arrivals:
            return arrivals
        if (fate := self.fate(way, now, arrivals)) and not self.plots.full:
            timeout = self.timeout_of(method)
            event = Event(key, gap, way.sender, way.target, timeout, arrivals, kind == "answer", value)
            getattr(self.fates, fate)(event)
            return event.arrivals
        return arrivals

    def fate(self, way: Way, now: int, arrivals: Arrivals) -> str:
        """That of an event, or nothing."""
        events, fates, climate = way.events, self.fates, self.climate
        if way.directs and self.senders.setdefault(way.key[1], way.sender) is not way.sender:
            self.senders[way.key[1]], events = way.sender, "recovery"  # the first request in a new role
        if events != "heartbeat":
            if self.cuts.waiting and way.inner:
                self.cuts.sees(way.sender.name)
            if fates.held and way.asks and (events == "recovery" or not self.usual.heartbeats):
                fates.overtaken(way.sender, way.target, arrivals[-1])
        if fates.blocked and fates.blocked.get(way.key, 0) > now:
            return "lose"
        if self.broadcast[0] == now and self.broadcast[1] == way.key[:3]:
            return self.broadcast[2]
        if not (share := self.shares[events]) or self.clients.failures > climate.mercy:
            return ""
        if (factor := self.factors.get(way.kind)) is None:
            factor = self.factors[way.kind] = self.random.choice(climate.factors)
        luck = self.random.random()
        if luck >= share * factor * climate.gusts[now < self.gust] or luck >= _MOST:
            return ""
        return self.hit(way, now, climate.fates[events])

    def hit(self, way: Way, now: int, fates: list[Fate]) -> str:
        """Choose one of these fates."""
        name, pace = weighted(self.random, {fate.name: fate.weight for fate in fates}), ns(self.clients.pace)
        if now >= self.gust + pace:
            self.gust = now + 2 * pace
        if name in _SHARED and self.random.chance(self.climate.broadcasts):
            self.broadcast = now, way.key[:3], name
        return name
