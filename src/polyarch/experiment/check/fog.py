"""A fog: for a while any message may be lost, late or copied, and clients keep coming regardless.

It aims at nothing, so it finds what no script foresees.  A system with heartbeats hardly notices single
messages, so there one process after another is also cut off.
"""

from __future__ import annotations

from polyarch.experiment.check.clients import Doze, Steps, spread
from polyarch.experiment.check.moments import BRIEF, Arrivals, Key
from polyarch.experiment.check.outages import Outages
from polyarch.experiment.check.plots import Event
from polyarch.experiment.check.schedule import Routine
from polyarch.experiment.check.ways import Way
from polyarch.runtimes.sim.agenda import ns

_FATES = {"reorder": 10, "loss": 7, "duplicate": 5, "crash": 3}  # in these proportions
_RECOVERY = 0.15  # the least share of the messages that ordinary work does not need


class Fog:
    """One round of it."""

    def __init__(self, plots: Outages, usual: Routine) -> None:
        self.plots, self.random, self.clients, self.usual = plots, plots.random, plots.clients, usual
        self.over = False
        self.beats = bool(usual.heartbeats)
        self.share = spread(self.random, *((0.03, 0.12) if self.beats else (0.1, 0.25)))
        """Of the ordinary messages, how many are hit."""
        kinds = [kind for kind in _FATES if kind in plots.kinds and not (kind == "crash" and self.beats)]
        self.fates = [kind for kind in kinds for _ in range(_FATES[kind])]
        self.blocked: dict[Key, int] = {}
        """Until when the messages after a lost one are lost too, because a retry would mend a single loss."""

    def run(self) -> Steps:
        random, clients, plots = self.random, self.clients, self.plots
        length = plots.longest * (3.0 if self.beats else 1.5) * random.between(0.6, 1.4)
        until, crowd = plots.kernel.now + ns(length), random.choice((2, 2, 3))
        if self.beats and "partition" in plots.kinds and len(plots.names) > 1:
            clients.play(self.cuts(until))
        while (left := clients.left(until)) and not plots.full:
            if len(clients.pending) >= crowd:
                yield Doze(left)
                continue
            clients.start(random.chance(0.35))
            yield clients.pace * random.random() ** 2 * (1 + 3 * min(clients.failures, 4))
            if not clients.pending or random.chance(0.4):
                yield random.exponential(0.1 * plots.longest)
        self.over = True
        plots.outages_over += 1

    def cuts(self, until: int) -> Steps:
        """Partitions, one after another, with clients on either side."""
        random, clients, plots = self.random, self.clients, self.plots
        while (left := clients.left(until)) and not plots.full:
            length = min(left, plots.longest * spread(random, 0.2, 0.9))
            name = clients.serving if clients.serving and random.chance(0.6) else random.choice(plots.names)
            far = [other for other in plots.names if other != name]
            far = far if random.chance(0.6) else random.sample(far, 1 + random.below(len(far)))
            far += [client for client in plots.clients_names if random.chance(0.5)]
            both = random.chance(0.6)
            plots.strike(None, "partition", [name], far, lag=1e-6, length=length, amount=1.0, both_ways=both)
            yield length * random.between(0.7, 1.7)

    def springs(self, way: Way, answers: bool, arrivals: Arrivals) -> bool:
        """Whether this message is hit."""
        kind, name = way.kind
        if kind == "flush" or name in self.usual.heartbeats or not (arrivals and self.fates):
            return False
        if self.plots.full or (self.beats and not way.inner):
            return False
        recovery = way.inner and name not in self.usual.work
        return self.is_blocked(way.key) or self.random.chance(max(self.share, _RECOVERY * recovery))

    def is_blocked(self, key: Key) -> bool:
        return self.blocked.get(key, 0) > self.plots.kernel.now

    def catch(self, event: Event) -> None:
        plots, random, pace = self.plots, self.random, self.clients.pace
        if self.is_blocked(event.key):
            plots.tamper(event, "loss", 0.0)
        elif (fate := random.choice(self.fates)) == "crash":
            process, lag = plots.handler(event)
            if process.name in plots.own:
                plots.strike(event, "crash", [process.name], lag=lag, length=0.0005)
        else:
            if fate == "loss":
                self.blocked[event.key] = plots.kernel.now + ns(plots.longest * spread(random, 0.05, 0.7))
            late = spread(random, pace, max(pace, 0.7 * plots.longest))
            plots.tamper(event, fate, late if plots.may_be_late else min(late, BRIEF * random.random()))
