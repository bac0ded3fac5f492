"""Suspends one step of a protocol: its messages are held until they are let go."""

from __future__ import annotations

from polyarch.experiment.check.strategies.clients import Steps
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import Event, Kept
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns


class Suspension:
    """A request or its answer, as a rule with the rest of its broadcast and with its repetitions."""

    def __init__(self, plots: Outages, way: Way) -> None:
        """``way``: of the first message."""
        self.plots, self.random, self.way = plots, plots.random, way
        asker, self.asked = (way.sender, way.target) if way.asks else (way.target, way.sender)
        self.asker: str = asker.name
        replicated = len(plots.roles.get(self.asked.role, ())) > 1
        self.whom = self.random.choice(("all", "all", "one", "others")) if replicated else "all"
        """Whose messages are held, of the processes that are asked: ``one`` is the first."""
        self.until = plots.kernel.now + ns(2 * plots.clients.pace) * (not way.asks)
        if way.asks and self.random.chance(0.7):  # a repetition would mend it
            self.until = plots.run.end
        self.timeout = 0.0
        """Seconds that the asker waits."""
        self.kept: list[Kept] = []
        self.due = 0
        """When answers arrive.  That is chosen in advance, because their caller must still be waiting."""
        self.places: list[int] = []
        """Of the faults that end when it is let go."""

    def takes(self, way: Way) -> bool:
        """Whether a message belongs to it."""
        asker, asked = (way.sender, way.target) if way.asks else (way.target, way.sender)
        if way.kind != self.way.kind or asker.name != self.asker or self.plots.kernel.now > self.until:
            return False
        return self.whom == "all" or (asked is self.asked) == (self.whom == "one")

    def hold(self, event: Event) -> None:
        plots, self.timeout = self.plots, event.timeout
        if self.way.asks:
            self.kept += plots.withhold(event)
        else:
            self.due = self.due or plots.kernel.now + ns(event.timeout * self.random.between(0.5, 0.9))
            late = max(0.0, (self.due - event.arrivals[-1]) * 1e-9) + self.random.between(1e-5, 1e-4)
            plots.tamper(event, "reorder", late)

    def let_go(self, forgetting: float) -> Steps:
        """``forgetting``: how likely the receivers restart first, and lose their reasons to refuse."""
        plots, random = self.plots, self.random
        waiting = {one.event.target.name for one in self.kept} - {self.asker}
        receivers = [name for name in plots.names if name in waiting]
        if receivers and "crash" in plots.kinds and random.chance(forgetting):
            plots.strike(None, "crash", receivers, lag=1e-6, length=1e-5)
            yield 0.7 * plots.clients.pace
        for place in self.places:
            yield from plots.lifted(place, 0.0)
        yield plots.clients.left(self.due)
        self.until = 0
        for order, one in enumerate(self.kept, 1):
            plots.deliver(one, plots.kernel.now + 1e4 * (order + random.random()))
