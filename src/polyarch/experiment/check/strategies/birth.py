"""A fog that begins with the system's first start.

A disk is formatted, a cluster is formed and a first leader is chosen only once, so the usual odds would
hardly ever hit one of these steps.  Here each kind of event is far more likely to be hit the first few times.
"""

from __future__ import annotations

from polyarch.experiment.check.simulated.execute import Performance
from polyarch.experiment.check.simulated.moments import Arrivals, Key
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.climate import fates_of_a_birth
from polyarch.experiment.check.strategies.fog import Fog
from polyarch.experiment.check.strategies.themes import Theme
from polyarch.experiment.check.strategies.ways import Way

_MOST = (1, 1, 2, 3, 6)  # choices for the number of events that are hit


class Birth(Fog):
    """The adversary of one schedule."""

    forming = 0.0

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        random = self.random
        self.risk, self.hits = spread(random, 0.04, 0.5), random.choice(_MOST)
        """How likely the first event of a way is hit, and how many more may be."""
        self.times: dict[Key, int] = {}
        self.first_fates = fates_of_a_birth(self.plots)
        if random.chance(0.6):
            self.clients.most /= 4

    def begin(self, run: Performance) -> None:
        super().begin(run)
        self.cuts.until = self.end
        if self.plots.names and self.random.chance(0.6):
            self.stumble()

    def stumble(self) -> None:
        """Processes fail before their first flush is over, or are absent from the beginning."""
        random, plots = self.random, self.plots
        names = random.sample(plots.names, random.choice((1, 1, 1 + random.below(len(plots.names)))))
        lag = self.opening.disk_sync * random.between(0.01, 0.99)
        length = plots.longest * spread(random, 0.05, 2.0)
        if "crash" in plots.kinds and random.chance(0.6):
            kept = random.between(0.01, 1.0) * ("torn" in plots.kinds and random.chance(0.6))
            plots.strike(None, "crash", names, lag=lag, length=random.choice((0.0002, length)), amount=kept)
        elif kinds := [kind for kind in ("partition", "partition", "pause") if kind in plots.kinds]:
            self.cuts.outage(None, random.choice(kinds), names[0], length)

    def prelude(self) -> Steps:
        """Clients come while it forms.  What it has got wrong may show only when it next reads its disks."""
        yield from super().prelude()
        yield from self.clients.burst(self.random.below(6))
        self.hits = 0
        yield from self.plots.perhaps_restart_all(self.random, 0.4, self.scale)

    def fate(self, way: Way, now: int, arrivals: Arrivals) -> str:
        if self.hits and (way.inner or self.random.chance(0.2)):
            times = self.times[way.key] = self.times.get(way.key, 0) + 1
            fates = self.first_fates[flush := way.key[0] == "flush"]
            if fates and self.random.chance(min(0.6, self.risk * (1 + 2 * flush)) / times**2):
                self.hits -= 1
                return self.hit(way, now, fates)
        return super().fate(way, now, arrivals)
