"""Proposes the layouts of one architecture that meet the targets by arithmetic, the cheapest first.

It begins with the smallest layouts that carry the load.  One that misses a target leads to larger ones, with
more of each role that causes failures or waiting.  If there are too many of these, the search turns greedy:
it enlarges several roles at once, and may pass over the cheapest layout.
"""

from __future__ import annotations

import dataclasses
import heapq
import itertools
import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from polyarch.choosing.applications.layout import MONITOR, REPLICA, Layout, Tier
from polyarch.choosing.applications.model.assessment import Assessment, Miss, Remedies
from polyarch.choosing.applications.model.availability import Availability, Effect, expected_effect
from polyarch.choosing.applications.model.demands import Demands
from polyarch.choosing.applications.model.functions import obstacle
from polyarch.choosing.applications.model.latency import Estimate, unloaded
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.sizes import Sizes
from polyarch.choosing.applications.targets import is_availability, is_deadline, is_latency, target_of
from polyarch.experiment.results.targets import Target

EFFORT = 150_000
"""The calculations (``Model.effort``) after which a search turns greedy."""
_MOST_EFFORT = 1_500_000


class Shortfall(NamedTuple):
    """How far a layout is from the targets; all are 0 if it may meet them."""

    overload: float = 0.0
    missed: int = 0
    distance: float = 0.0
    """The sum of the logarithms of the factors by which they are missed, rounded."""


class _Entry(NamedTuple):
    cost: float
    machines: int
    order: int
    layout: Layout
    is_outline: bool


class Planner:
    """The search for one architecture.  ``survive``: the targets must hold without any one machine."""

    def __init__(
        self,
        model: Model,
        style: str,
        fixed: Mapping[str, Any],
        *,
        survive: bool = False,
        effort: int = EFFORT,
    ) -> None:
        self.model = model.changed(survive=survive)  # its effort must not depend on earlier searches
        self.sizes, self._effort = Sizes(self.model, style, fixed, survive=survive), effort
        self.targets = [target_of(text, model.application) for text in model.application.expect]
        self.latencies = [target for target in self.targets if is_latency(target)]
        self.deadlines = [target for target in self.targets if is_deadline(target)]
        self.obstacle = obstacle(self.model) if style == "functions" else ""
        """What rules out the architecture at any size."""
        self.rejected: dict[Layout, bool] = {}
        """For each layout that is not enough, whether no larger one follows from it."""
        self.is_greedy = False
        self._bounds = {target: target.value for target in (*self.latencies, *self.deadlines)}
        self._too_slow: dict[Demands, bool] = {}
        self._refuted: dict[Layout, Miss] = {}
        self._effects: dict[Layout, Mapping[Tier, Effect]] = {}
        self._seen: set[tuple[Layout, bool]] = set()
        self._heap: list[_Entry] = []
        for outline in self.sizes.outlines(self.latencies):
            self._add([outline], are_outlines=True)
            if self.model.effort > 2 * EFFORT:
                break
        roles = sorted({tier.name for one in self._heap for tier in one.layout.counts if tier != MONITOR})
        replicas = [REPLICA.name] * ("replicas" in self.sizes.variable)
        for option, given, known in (
            ("sizes", self.sizes.by_role, roles + replicas), ("role-cores", self.sizes.cores_by_role, roles),
        ):  # fmt: skip
            if unknown := [name for name in given if name not in known]:
                raise ValueError(f"--{option}: {style} has no role {unknown[0]!r}; it has {', '.join(known)}")

    def _add(self, layouts: Iterable[Layout], *, are_outlines: bool = False) -> None:
        for layout in layouts:
            if (layout, are_outlines) not in self._seen:
                self._seen.add((layout, are_outlines))
                cost = float(f"{self.model.cost(layout):.12g}")
                heapq.heappush(
                    self._heap, _Entry(cost, layout.machines, len(self._seen), layout, are_outlines)
                )

    @property
    def least_cost(self) -> float:
        """The cost of the cheapest layout that is not ruled out; infinite if all are."""
        return self._heap[0].cost if self._heap else math.inf

    def propose(self, below: float = math.inf) -> Layout | None:
        """The cheapest layout that may meet the targets, by what is known so far, if it costs less."""
        below *= 1 - 1e-9
        while self.least_cost < below:
            if self._heap[0].is_outline and self.model.effort <= self._effort:
                self._expand(heapq.heappop(self._heap).layout)
            elif self.model.effort > self._effort:
                return self._greedily(below)
            elif (remedies := self._remedies(layout := self._heap[0].layout)) is None:
                return layout
            else:
                heapq.heappop(self._heap)
                self._add(itertools.chain.from_iterable(remedies))
        return None

    def _expand(self, outline: Layout) -> None:
        standby = self.sizes.survival.is_required or any(map(is_availability, self.targets))
        lacks_servers = outline.style == "tiers" and (
            self.sizes.survival.is_required or self.model.busy(outline, Tier("server")) >= 1
        )
        most = 1 if lacks_servers or self._is_hopeless(outline) else None
        self._add(itertools.islice(self.sizes.with_databases(outline, standby=standby), most))

    def _greedily(self, below: float) -> Layout | None:
        """Enlarge one layout of each shape until it is enough, and keep the cheapest."""
        self.is_greedy, best, began = True, None, self.model.effort
        shapes = set()
        while self.least_cost < below and self.model.effort - began < (
            self._effort if best else _MOST_EFFORT
        ):
            # Outlines look cheap, because they lack their database; first find any layout that is enough.
            entry = min(self._heap, key=lambda one: (one.cost >= below, one.is_outline and not best, one[:3]))
            self._heap.remove(entry)
            heapq.heapify(self._heap)
            layout = entry.layout
            if entry.is_outline:
                self._expand(layout)
                continue
            shape = layout.regions, layout.edge, layout.shards, *layout.counts
            if shape in shapes:
                continue
            shapes.add(shape)
            while self.model.cost(layout) < below:
                if (remedies := self._remedies(layout)) is None or self.model.effort - began > _MOST_EFFORT:
                    heapq.heappush(self._heap, entry._replace(cost=self.model.cost(layout), layout=layout))
                    if remedies is None:
                        best, below = layout, self.model.cost(layout)
                    break
                if not any(remedies):
                    break
                layout = _combined(layout, remedies)
        return best

    def _remedies(self, layout: Layout, *, anyway: bool = False) -> Remedies | None:
        """Those for the first requirement that a layout misses; None if it meets all.  ``anyway``: also if
        another requirement can never be met."""
        if not anyway and self._is_hopeless(layout):
            self.rejected[layout] = True
            return []
        assessment = Assessment(self.sizes, layout, greedy=self.is_greedy or anyway)
        if assessment.overloads:
            remedies = assessment.relief()
        elif miss := next(misses := self._misses(assessment), None):
            remedies = miss.remedies()
            while anyway and not any(remedies) and (miss := next(misses, None)):
                remedies = miss.remedies()
        else:
            return None
        self.rejected[layout] = not any(remedies)
        return remedies

    def _is_hopeless(self, layout: Layout) -> bool:
        """Whether it misses a target however many machines it gets."""
        if self.obstacle:
            return True
        demands, provider = self.model.demands(layout), self.model.application.functions.availability
        if layout.style == "functions" and any(
            is_availability(t) and t.value > provider - 1e-12 * bool(layout.counts) for t in self.targets
        ):
            return True
        if demands not in self._too_slow:
            self._too_slow[demands] = any(
                Estimate(self.model, layout, t).misses(t.value) for t in self._bounds
            )
        return self._too_slow[demands]

    def _misses(self, assessment: Assessment) -> Iterator[Miss]:
        layout = assessment.layout
        if single := self.sizes.survival.indispensable(layout):
            more = self.sizes.with_more(layout, single[0])
            if single[0].is_sharded and not self.sizes.survival.needs_standby and not layout[REPLICA]:
                more += self.sizes.with_more(layout, REPLICA)
            yield Miss(lambda: 2.0, lambda: [more])
        if bounds := [target for target in self.targets if is_availability(target)]:
            found = self.availability(layout)
            for target in bounds:
                yield from assessment.unavailable(found, target)
        for target, bound in self._bounds.items():
            yield from assessment.too_slow(target, bound)
        if layout in self._refuted:
            yield self._refuted[layout]

    def shortfall(self, layout: Layout) -> Shortfall:
        """How far a layout is from the targets."""
        if self.obstacle:
            return Shortfall(math.inf)
        assessment = Assessment(self.sizes, layout)
        if assessment.overloads:
            return Shortfall(float(f"{assessment.overloads[0].busy:.2g}"))
        factors = [max(1.0, miss.factor()) for miss in self._misses(assessment)]
        return Shortfall(0.0, len(factors), round(sum(map(math.log, factors)), 1))

    def closest(self) -> Layout:
        """The rejected layout that comes closest to the targets; among equals the cheapest."""
        ends = [layout for layout, is_end in self.rejected.items() if is_end] or list(self.rejected)[-1:]
        ranks, began = {}, self.model.effort
        for layout in sorted(
            ends, key=lambda one: (self._too_slow.get(self.model.demands(one), False), self.model.cost(one))
        ):
            larger = layout
            while self.model.effort - began < self._effort and any(
                remedies := self._remedies(larger, anyway=True) or []
            ):
                larger = _combined(larger, remedies)
            ranks[larger] = self.shortfall(larger)
            if self.model.effort - began > self._effort / 3:
                break
        return min(ranks, key=lambda layout: (ranks[layout], self.model.cost(layout)))

    def learn_effects(self, layout: Layout, effects: Mapping[Tier, Effect]) -> None:
        """Use the simulated effects of a layout's lost machines."""
        self._effects[layout] = effects

    def learn_miss(self, layout: Layout, state: str, target: Target, measured: float) -> None:
        """A simulation missed a target: from now on, ask for queues that are shorter in proportion."""
        assessment = Assessment(self.sizes, layout)
        idle = unloaded(self.model, assessment.states[state], target)
        queued = assessment.estimate(target, state, cautious=True).figure() - idle
        if queued > 0.02 * idle and measured > idle:
            allowed = idle + queued * max(0.5, (target.value - idle) / (measured - idle))
            self._bounds[target] = min(self._bounds[target], allowed)
        remedies = assessment.faster(target, state, target.value)
        self._refuted[layout] = Miss(lambda: measured / target.value, lambda: remedies)

    def learn_timeouts(self, layout: Layout) -> None:
        """Requests failed in a simulation without faults, so the busiest role needs more."""
        assessment = Assessment(self.sizes, layout)
        busiest = sorted(assessment.queues[""].items(), key=lambda pair: -pair[1].busy)[:1]
        self._refuted[layout] = Miss(lambda: 2.0, lambda: [assessment.enlarged(r.tier) for r, _ in busiest])

    def availability(self, layout: Layout) -> Availability:
        """From the simulated effects if they are known, otherwise from the expected ones."""
        effects = self._effects.get(layout) or {
            t: expected_effect(self.model, layout, t) for t in layout.counts
        }
        return Availability(self.model, layout, effects)


def _combined(layout: Layout, remedies: Remedies) -> Layout:
    """A layout with the first remedy for each role."""
    larger = [some[0] for some in remedies if some]
    counts = {tier: n for one in larger for tier, n in one.sizes if n != layout[tier]}
    cores = {tier: n for one in larger for tier, n in one.cores if n != layout.cores_by_role.get(tier)}
    layout = dataclasses.replace(layout, pooler=any(other.pooler for other in larger))
    return layout.resized(counts, max(one.shards for one in larger), cores)
