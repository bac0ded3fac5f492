"""Proposes the layouts of one architecture that may meet the targets, the cheapest first.

It begins with the smallest layouts that carry the load.  One that misses a target leads to larger ones, with
more of the role that causes most failures or most waiting.  What simulations find improves the estimates.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from polyarch.applications.layout import DATABASE, Layout, Tier
from polyarch.applications.model.availability import Availability, Effect, expected_effect
from polyarch.applications.model.demands import Model
from polyarch.applications.model.latency import unloaded, waiting
from polyarch.applications.model.sizes import Sizes
from polyarch.applications.targets import is_availability, is_latency, kind_of, target_of
from polyarch.experiment.results.targets import Target

_MOST_LAYOUTS = 3000
_SAMPLING = 1.05
"""An estimated percentile may be this much too high."""


class Shortfall(NamedTuple):
    """How far a layout is from the targets; all are 0 if it may meet them."""

    overload: float = 0.0
    missed: int = 0
    distance: float = 0.0
    """The sum of the logarithms of the factors by which they are missed, rounded."""


class _Slow(NamedTuple):
    """A simulated latency that missed its target, and the estimates for that layout."""

    measured: float
    unloaded: float
    waiting: float


class Planner:
    """The search for one architecture.  ``survive``: no single lost machine may stop any request."""

    def __init__(self, model: Model, style: str, fixed: Mapping[str, Any], *, survive: bool = False) -> None:
        self.model, self.survive = model, survive
        self.sizes = Sizes(model, style, fixed)
        self.targets = [target_of(text, model.application) for text in model.application.expect]
        self.rejected: dict[Layout, Shortfall] = {}
        self._effects: dict[Layout, Mapping[Tier, Effect]] = {}
        self._failovers: dict[Tier, Effect] = {}
        self._slow: dict[str, dict[Layout, _Slow]] = {target.text: {} for target in self.targets}
        self._seen: set[Layout] = set()
        self._heap: list[tuple[float, float, int, Layout]] = []
        self._add(self.sizes.smallest([target for target in self.targets if is_latency(target)]))
        roles = sorted({tier.name for layout in self._seen for tier, _ in layout.sizes})
        if unknown := [name for name in self.sizes.by_role if name not in roles]:
            raise ValueError(f"--sizes: {style} has no role {unknown[0]!r}; it has {', '.join(roles)}")

    def _add(self, layouts: Iterable[Layout]) -> None:
        for layout in layouts:
            if layout not in self._seen:
                self._seen.add(layout)
                busiest = max(self.model.utilisation(layout).values(), default=0.0)
                heapq.heappush(self._heap, (self.model.cost(layout), busiest, len(self._seen), layout))

    @property
    def least_cost(self) -> float:
        """The cost of the cheapest layout that is not ruled out; infinite if all are."""
        return self._heap[0][0] if self._heap else math.inf

    def propose(self, below: float = math.inf) -> Layout | None:
        """The cheapest layout that may meet the targets, by what is known so far, if it costs less."""
        while self.least_cost < below and len(self.rejected) < _MOST_LAYOUTS:
            layout = self._heap[0][-1]
            shortfall, larger = self.assess(layout)
            if not any(shortfall):
                return layout
            heapq.heappop(self._heap)
            self.rejected[layout] = shortfall
            self._add(larger)
        return None

    def closest(self) -> Layout:
        """The rejected layout that comes closest to the targets; among equals the cheapest."""
        return min(self.rejected, key=self.rejected.__getitem__)

    def learn_effects(self, layout: Layout, effects: Mapping[Tier, Effect]) -> None:
        """Use the simulated effects of lost machines, and expect the same failovers of other layouts."""
        self._effects[layout] = effects
        self._failovers |= {tier: effect for tier, effect in effects.items() if layout[tier] > 1}

    def learn_miss(self, layout: Layout, target: Target, measured: float) -> None:
        """Use a simulated latency that missed its target."""
        waits = sum(waiting(self.model, layout, target).values())
        self._slow[target.text][layout] = _Slow(measured, unloaded(self.model, layout, target), waits)

    def availability(self, layout: Layout) -> Availability:
        """From the simulated effects if they are known, otherwise from the expected ones."""
        effects = self._effects.get(layout) or {
            tier: self._failovers.get(tier, Effect({}))._replace(
                all_down=expected_effect(self.model, layout, tier).all_down
            )
            for tier in layout.counts
        }
        return Availability(self.model, layout, effects)

    def assess(self, layout: Layout) -> tuple[Shortfall, list[Layout]]:
        """How far a layout is from the targets, and the larger ones that may be closer."""
        busy = self.model.utilisation(layout)
        if (busiest := max(busy.values(), default=0.0)) >= self.model.application.machine.busy:
            full = max(busy, key=busy.__getitem__)
            # If the full role cannot grow, the simplest layout shows that best.
            return Shortfall(
                round(busiest, 2) if full.is_sharded and layout.style != "tiers" else math.inf
            ), self.sizes.relieved(layout, full)
        misses = []
        if (bounds := [target for target in self.targets if is_availability(target)]) or self.survive:
            found = self.availability(layout)
            misses += [self._unavailable(layout, found, target) for target in bounds]
            misses += [(2.0, self._redundant(layout, found, tier)) for tier in found.stops if self.survive]
        misses += [self._too_slow(layout, target) for target in self.targets if is_latency(target)]
        misses = [(factor, larger) for factor, larger in misses if factor >= 1]
        distance = round(sum(math.log(factor) for factor, _ in misses), 1)
        return Shortfall(0.0, len(misses), distance), next((larger for _, larger in misses if larger), [])

    def _unavailable(self, layout: Layout, found: Availability, target: Target) -> tuple[float, list[Layout]]:
        lost, allowed = 1 - found.of(kind_of(target)), max(1e-15, 1 - target.value)
        causes = found.avoidable(kind_of(target))
        hopeless = lost - sum(causes.values()) > allowed
        larger: list[Layout] = []
        for tier in sorted(causes, key=lambda tier: -causes[tier]) if lost >= allowed else ():
            # A machine costs the same in every role, but a copy of the database may need several.
            if causes[tier] > lost * (0.05 if hopeless else 0.001):
                larger += (more := self._redundant(layout, found, tier))
                if more and (causes[tier] >= allowed or not tier.is_sharded):
                    break
        return lost / allowed, larger

    def _redundant(self, layout: Layout, found: Availability, tier: Tier) -> list[Layout]:
        """The next larger layouts that better tolerate losses in a role."""
        larger = self.sizes.with_more(layout, tier)
        if tier in found.overloads and ((full := found.overloads[tier][1]) != tier or tier.is_sharded):
            larger += self.sizes.relieved(layout, full)
        if tier == DATABASE and not layout[Tier("replica")]:
            larger += self.sizes.with_more(layout, Tier("replica"))
        return larger

    def _too_slow(self, layout: Layout, target: Target) -> tuple[float, list[Layout]]:
        least, known = unloaded(self.model, layout, target), self._slow[target.text]
        if least >= _SAMPLING * target.value:
            return least / target.value, []
        if not known:
            return 0.0, []
        waits = waiting(self.model, layout, target)
        total, slight = sum(waits.values()), 0.001 * target.value
        # The estimate is hopeful: what queues have added shrinks with the square of the mean wait.
        expected = max(
            least + (slow.measured - slow.unloaded) * min(1, (total + slight) / (slow.waiting + slight)) ** 2
            for slow in known.values()
        )
        factor = (
            max(1.0, known[layout].measured / target.value) if layout in known else expected / target.value
        )
        tiers = [t for t in sorted(waits, key=lambda t: -waits[t]) if waits[t] > max(slight, total / 20)]
        return factor, next(filter(None, (self.sizes.relieved(layout, tier) for tier in tiers)), [])
