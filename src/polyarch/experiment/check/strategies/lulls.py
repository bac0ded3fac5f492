"""Lulls: after its rounds, a schedule lets minutes or hours pass a few times, and then clients return.

Real leases, sessions, windows for duplicates and garbage collectors take that long, so no other round sees
them expire.  Virtual time is free, but heartbeats are not: the more events a lull needs, the rarer it is.
Lulls come last because the rounds leave something to expire, and because they are then the same without them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from polyarch.core import Random
from polyarch.experiment.check.simulated.schedule import Routine
from polyarch.experiment.check.simulated.timers import LongTimer, long_timers
from polyarch.experiment.check.strategies.absences import Absence
from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.support.profile import bustle_of
from polyarch.runtimes.sim.agenda import ns

_LENGTHS = (100_000.0, 8000.0, 700.0, 140.0, 70.0, 35.0, 18.0)
"""Seconds of a lull, each a little more than some common time constants."""
ROOM = 900_000.0  # seconds for all lulls of a schedule
_MOST = 200_000  # events in a lull
_VISITS = 12  # around a lull
_BASE = 250  # the events that these cost
_WORTH, _OF_TIMERS = 12.0, 250.0
"""The mean number of events for which each length makes a schedule wait; the second value: if a long timer
runs.  An expiry may just as well compare clocks or count ticks."""
_SLOW = 25.0  # events per second below which a system's time constants are likely to be long


def length_of(random: Random, usual: Routine, timers: Sequence[LongTimer]) -> float:
    """The seconds of a schedule's lulls; 0 if it has none."""
    timed = usual.bustle or usual.reads_clocks
    worth = _OF_TIMERS if timers else _WORTH * (0.1 if not timed else 4 if 0 < usual.bustle < _SLOW else 1)
    longer = [timer.seconds * random.between(1.1, 2.3) for timer in [*timers[-1:]] * 2]
    rate = bustle_of(usual, timers)
    luck = random.random()
    for seconds in sorted([*_LENGTHS, *(min(one, _LENGTHS[0]) for one in longer)], reverse=True):
        if rate * seconds < _MOST and (luck := luck - min(0.07, worth / (_BASE + rate * seconds))) < 0:
            return seconds
    return 0.0


class Lulls:
    """The end of one schedule."""

    def __init__(
        self, plots: Outages, random: Random, seconds: float, bustle: float, patience: float
    ) -> None:
        """``bustle``: as from ``bustle_of``.  ``patience``: the seconds in which a visit
        should succeed."""
        self.plots, self.clients, self.random = plots, plots.clients, random
        self.run, self.kernel, self.seconds, self.patience = plots.run, plots.kernel, seconds, patience
        self.events = min(_MOST, 3 * bustle * seconds + 8 * _BASE)
        """At which a lull ends early, because rare heartbeats or retries fill it."""
        self.absence: Absence | None = None
        """One that has outlasted its lull."""

    def steps(self, attack: Callable[[], Steps] | None) -> Steps:
        """``attack``: an ordinary round."""
        random, clients, run = self.random, self.clients, self.run
        usual = run.schedule.duration
        run.prolong(ns(ROOM))
        clients.spare = 0
        yield clients.left(run.begin + ns(self.plots.over_at()))
        for _ in range(random.choice((1, 2, 2, 3))):
            clients.most = clients.made + _VISITS
            if not self.plots.full:
                yield from self.lull()
        if self.absence:
            yield from self.absence.end()
        clients.most, clients.witnesses = clients.made + _VISITS, ()
        yield from clients.insist(True, self.patience)
        # A round may copy a message from before the lulls.
        meets = attack and "lasting" in self.plots.kinds and random.chance(0.2) and (due := self.next_timer())
        if meets:
            yield from self.idle(due - clients.pace * random.between(0.0, 3.0))
        run.finish((self.kernel.now - run.begin) * 1e-9 + usual)
        if attack and meets:
            clients.play(clients.stream(6, 6 * clients.pace))
            yield from attack()
        yield from self.perhaps_restart(0.3)

    def lull(self) -> Steps:
        """A process or a request may be kept away while others make changes: throughout the lull, or only
        before it.  Clients that stayed with the process are the first to return."""
        random, clients, plots = self.random, self.clients, self.plots
        name = clients.serving if random.chance(0.6) or not plots.names else random.choice(plots.names)
        clients.witnesses = witnesses = plots.witnesses_of(name, many=False)
        absence = Absence(plots, random, name, witnesses)
        if random.chance(0.8):
            yield from absence.begin()
        if self.absence:  # it returns just as the next one leaves
            yield from self.absence.end()
        if random.chance(0.75):
            yield from self.changes()
        if "lasting" not in plots.kinds or random.chance(0.2):
            yield from absence.end()
        if random.chance(0.25) and (due := self.next_timer()):  # its work may take long too
            yield from self.idle(due + spread(random, 0.001, due))
        else:
            yield from self.idle(self.seconds * random.between(1.0, 1.1))
        if absence.place is not None or absence.kept:
            yield from self.changes()
            if random.chance(0.6):
                yield from plots.consult(witnesses, absence.kind)
        self.absence = absence if random.chance(0.3) else None
        if not self.absence:
            yield from absence.end()
            yield from self.idle(spread(random, 1.0, self.seconds) * random.chance(0.35))
            for client in witnesses:
                yield from clients.wait(clients.start(random.chance(0.5), [client]), self.patience / 4)
            yield from clients.wait(clients.start(True), self.patience / 4)
            yield from self.perhaps_restart(0.1)

    def changes(self) -> Steps:
        for visit in self.random.choice(("c", "c", "rc", "cc", "cccc")):
            if not (yield from self.clients.insist(visit == "r", self.patience)):
                return

    def perhaps_restart(self, probability: float) -> Steps:
        return self.plots.perhaps_restart_all(self.random, probability, self.patience)

    def next_timer(self) -> float:
        """The seconds until one of the long timers fires; 0 if none does within a lull."""
        left = [self.clients.left(timer.due) for timer in long_timers(self.kernel, self.plots.own)]
        return self.random.choice([one for one in left if one < self.seconds] or [0.0])

    def idle(self, seconds: float) -> Steps:
        """Let time pass, for no more than the lull's events."""
        kernel, left, last = self.kernel, self.events, min(0.1, seconds)
        until, step = kernel.now + ns(seconds - last), 0.5

        def count(event: tuple[Any, ...]) -> tuple[Any, ...]:
            nonlocal left
            left -= 1
            return event

        meddle, kernel.meddle, kernel.wrap = kernel.meddle, None, count
        while left > 0 and self.clients.left(until):
            yield min(step, self.clients.left(until))
            step *= 1.5
        kernel.meddle, kernel.wrap = meddle, None
        yield last  # in which the adversary sees which messages a replay might confuse with the next
