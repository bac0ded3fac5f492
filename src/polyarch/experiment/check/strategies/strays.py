"""What happens to the single messages of a contest: some are kept back until later, others hit by chance."""

from __future__ import annotations

from collections.abc import Callable

from polyarch.experiment.check.simulated.moments import BRIEF
from polyarch.experiment.check.strategies.clients import spread
from polyarch.experiment.check.strategies.plots import Event, Kept, Plots
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns


class Strays:
    """Those of one schedule."""

    def __init__(self, plots: Plots) -> None:
        self.plots, self.random = plots, plots.random
        random, kinds = self.random, plots.kinds
        self.can_keep = "loss" in kinds or plots.may_be_late
        """Whether the wanted faults can stop a single message."""
        self.lost = random.choice((0.0, 0.0, 0.15))
        self.late = random.choice((0.0, 0.3)) * ("reorder" in kinds)
        self.copied = random.choice((0.0, 0.15)) * ("duplicate" in kinds)
        self.fatal = random.choice((0.0, 0.02, 0.07)) * ("crash" in kinds)
        """The shares of the other messages that are kept too, late, copied, and followed by a restart."""
        self.returning = random.choice((0.0, 0.3, 0.3, 1.0))
        self.following = random.choice((0.0, 0.03))
        """How likely kept messages arrive when a turn begins, and each one just after another request."""
        self.kept: list[Kept] = []

    def keep(self, event: Event) -> None:
        """The kernel would give up on an answer that is lost, so its lateness is chosen now."""
        plots = self.plots
        if plots.may_be_late and (event.answers or "loss" not in plots.kinds):
            plots.tamper(event, "reorder", spread(self.random, 0.01 if event.answers else 0.2, 1.5))
        elif "loss" in plots.kinds:
            kept = plots.withhold(event)
            self.kept += kept if plots.may_be_late else ()

    def let_pass(self, event: Event, way: Way) -> None:
        plots, random = self.plots, self.random
        longest = 1.0 if plots.may_be_late else BRIEF
        if way.asks and random.chance(self.lost):
            self.keep(event)
        elif random.chance(self.copied):
            plots.tamper(event, "duplicate", spread(random, 0.001, longest))
        elif random.chance(self.late):
            plots.tamper(event, "reorder", min(longest, plots.clients.pace * spread(random, 0.3, 3.0)))
        elif way.asks and self.following and self.kept:
            handling = way.target.spec.flush_ns * 1e-9 * random.between(0.0, 4.0) * random.chance(0.7)
            self.release(
                lambda old: old.target is way.target and random.chance(self.following),
                plots.transit(event) + handling,
            )
        if way.ours and random.chance(self.fatal):
            torn = random.random() * ("torn" in plots.kinds and random.chance(0.3))
            plots.strike(event, "crash", [way.sender.name], lag=2e-6, length=0.0002, amount=torn)

    def perhaps_release(self, possible: Callable[[Event], bool]) -> None:
        """A turn begins."""
        random = self.random
        if random.chance(self.returning):
            self.release(lambda old: possible(old) and random.chance(0.5), spread(random, 0.0001, 0.02))

    def release(self, wanted: Callable[[Event], bool], seconds: float) -> None:
        """These arrive after so many seconds."""
        every, self.kept = self.kept, []
        for kept in every:
            if wanted(kept.event):
                self.plots.deliver(
                    kept, self.plots.kernel.now + ns(seconds) + 1e4 * (1 + self.random.random())
                )
            else:
                self.kept.append(kept)
