"""Which targets a layout misses by arithmetic, and which roles could grow to meet them."""

from __future__ import annotations

import functools
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from polyarch.choosing.applications.layout import DATABASE, MONITOR, QUEUE, REPLICA, Layout, Tier
from polyarch.choosing.applications.model.availability import Availability, fewest_machines, shortage_chance
from polyarch.choosing.applications.model.connections import connections_of
from polyarch.choosing.applications.model.demands import CAPACITIES, Resource
from polyarch.choosing.applications.model.latency import Estimate, allowed_share, fork_delay
from polyarch.choosing.applications.model.queues import Queue, queues_of, role_queues
from polyarch.choosing.applications.model.sizes import Sizes
from polyarch.choosing.applications.model.survival import EMPTY_EDGE
from polyarch.choosing.applications.targets import kind_of
from polyarch.experiment.results.targets import Target

Remedies = list[list[Layout]]
"""For each role that could help, the next larger layouts."""
_CAUSES = (
    "cores", "disk", "iops", "network", "memory", "loop", "process", "lock", "pool", "workers", "connections",
)  # fmt: skip
"""An overload of one of these can cause those of the later ones."""
_FEW_CONNECTIONS = 0.05
"""A smaller share of the limit is left out, since ``busy`` cannot be set that low."""


class Miss(NamedTuple):
    """A requirement that a layout does not meet.  Both parts are computed only on demand."""

    factor: Callable[[], float]
    remedies: Callable[[], Remedies]


class Overload(NamedTuple):
    """A resource that is too busy."""

    busy: float
    resource: Resource
    state: str


class Assessment:
    """``greedy``: the remedies are large steps that belong together, instead of small alternatives."""

    def __init__(self, sizes: Sizes, layout: Layout, *, greedy: bool = False) -> None:
        self.sizes, self.model, self.layout, self.greedy = sizes, sizes.model, layout, greedy
        self.states = sizes.survival.states(layout)
        self.queues = {name: queues_of(self.model, state) for name, state in self.states.items()}
        self.connections = opened, in_use, limit = connections_of(self.model, layout, self.queues)
        if (needed := in_use if layout.pooler else opened) >= _FEW_CONNECTIONS * limit:
            self.queues[""][Resource(layout.store, "connections")] = Queue(needed / limit, load=needed)
        self.overloads = [
            Overload(queue.busy, resource, name)
            for name, queues in self.queues.items()
            for resource, queue in queues.items()
            if queue.busy >= self.model.application.machine.busy and layout[resource.tier]
        ]
        self.overloads.sort(key=lambda one: (bool(one.state), _CAUSES.index(one.resource.kind), -one.busy))

    def estimate(self, target: Target, state: str = "", *, cautious: bool = False) -> Estimate:
        """The latency of a target's requests."""
        return Estimate(self.model, self.states[state], target, self.queues[state], cautious=cautious)

    def _with(self, state: str, tier: Tier, count: int, cores: int) -> dict[Resource, Queue]:
        """A role's queues in a state, if it had other machines."""
        if self.states[state][tier] < self.layout[tier]:
            count = max(1, self.sizes.survival.left(count))
        return role_queues(self.model, self.states[state], tier, count, cores, self.queues[state])

    def relief(self) -> Remedies:
        """The remedies for the overloads."""
        if self.greedy:
            worst = {one.resource.tier: one for one in reversed(self.overloads)}
            stores = [one for tier, one in worst.items() if tier.is_sharded]
            found = [self._relief(one) for one in stores or worst.values()]
            return found if all(found) else []
        return [self._relief(self.overloads[0])]

    def _relief(self, overload: Overload) -> list[Layout]:
        _, resource, state = overload
        tier, queues, limit = resource.tier, self.queues[state], self.model.application.machine.busy
        if resource.kind == "disk":
            return []
        if resource.kind == "connections":
            return self.sizes.with_connections(self.layout)
        demands, larger = self.model.demands(self.states[state]), []
        within = demands.within[resource]
        delays = {
            r: n * queues[r].mean / demands.work[resource].load for r, n in within.items() if r in queues
        }
        if resource.kind == "lock" and overload.busy / (1 + sum(delays.values())) >= limit:
            return []
        if tier.is_sharded:
            return self.sizes.relieved(self.layout, tier)
        for other, delay in delays.items():  # a faster database frees workers and connections sooner
            if other.tier.is_sharded and other.kind in ("cores", "seek") and delay > 0.01:
                larger += self.sizes.relieved(self.layout, other.tier)
        own = self.sizes.improved(
            self.layout,
            tier,
            lambda *size: self._with(state, tier, *size).get(resource, Queue(0.0)).busy < limit,
        )
        return own + larger

    def unavailable(self, found: Availability, target: Target) -> Iterator[Miss]:
        """The miss of an availability target, if there is one."""
        lost, allowed = 1 - found.of(kind_of(target)), max(1e-15, 1 - target.value)

        def remedies() -> Remedies:
            causes, larger, saved = found.avoidable(kind_of(target)), [], 0.0
            hopeless = lost - sum(causes.values()) > allowed
            for tier in sorted(causes, key=lambda tier: -causes[tier]):
                if causes[tier] > lost * (0.05 if hopeless else 0.001) and (
                    more := self.redundant(found, tier)
                ):
                    larger.append(more)
                    saved += causes[tier]
                    if lost - saved < allowed if self.greedy else hopeless or causes[tier] >= allowed:
                        break
            return larger

        if lost >= allowed:
            yield Miss(lambda: lost / allowed, remedies)

    def redundant(self, found: Availability, tier: Tier) -> list[Layout]:
        """The next larger layouts that better tolerate losses in a role."""
        layout, sizes, down = self.layout, self.sizes, self.model.application.machine.down
        if tier in (DATABASE, REPLICA, MONITOR, QUEUE) or tier.kind == "cache":
            larger = sizes.with_more(layout, tier)
        else:
            needed = functools.cache(functools.partial(fewest_machines, self.model, layout, tier))
            risk = shortage_chance(layout[tier], needed(self.model.cores(layout, tier)), down)
            risk *= 0.1 if self.greedy else 0.99
            larger = sizes.improved(
                layout, tier, lambda n, cores: shortage_chance(n, needed(cores), down) <= risk
            )
        if tier in found.overloads and ((full := found.overloads[tier][1]) != tier or tier.is_sharded):
            relieved = self.enlarged(full)
            larger = relieved + larger if layout[tier] > 1 else larger + relieved
        if tier == DATABASE and not layout[REPLICA]:
            larger += sizes.with_more(layout, REPLICA)
        if self.model.repair(layout, tier) > self.model.application.machine.repair:
            larger += sizes.sooner_restored(layout, tier)
        return larger

    def enlarged(self, tier: Tier) -> list[Layout]:
        """The next layouts in which a role has more cores."""
        if tier.is_sharded:
            return self.sizes.relieved(self.layout, tier)
        now = self.layout[tier] * self.model.cores(self.layout, tier)
        return self.sizes.improved(self.layout, tier, lambda count, cores: count * cores > 1.02 * now)

    def too_slow(self, target: Target, bound: float) -> Iterator[Miss]:
        """The miss of a latency target in any state.  ``bound``: what the estimate must stay below."""
        for state in reversed(self.states):
            if state == EMPTY_EDGE:
                continue
            if (estimate := self.estimate(target, state, cautious=True)).misses(bound):
                yield Miss(lambda: estimate.figure(6) / bound, lambda: self.faster(target, state, bound))  # noqa: B023
                return

    def faster(self, target: Target, state: str, bound: float) -> Remedies:
        """The remedies for a latency: more for the roles in which its requests queue."""
        layout, queues = self.states[state], self.queues[state]
        idle = Estimate(self.model, layout, target)
        if idle.misses(bound):
            return []
        uses: defaultdict[Tier, defaultdict[Resource, float]] = defaultdict(lambda: defaultdict(float))
        for path, share in idle.shares.items():
            for resource, amount in path.uses.items():
                if resource in queues and resource.kind != "lock":
                    uses[resource.tier][resource] += share * amount
        forks = [(share, fork) for path, share in idle.shares.items() for fork in path.forks]

        def delay(tier: Tier, known: Mapping[Resource, Queue], cores: int) -> float:
            own = sum(share * fork_delay(fork, cores) for share, fork in forks if fork.tier == tier)
            return own + sum(amount * known[r].mean for r, amount in uses[tier].items() if r in known)

        causes = {tier: delay(tier, queues, self.model.cores(layout, tier)) for tier in uses}
        queued = max(max(path.waits) for path in idle.shares)  # no machine shortens this wait
        slight = max(bound / 1e5, bound / 1e3 - queued) * min(2e-4, (allowed_share(target) or 1) / 20)
        larger: Remedies = []
        for tier in sorted(causes, key=lambda tier: -causes[tier]):
            if causes[tier] < slight:
                break
            own = {r: queue for r, queue in queues.items() if r.tier == tier or r.kind == "lock"}
            decides = not self.greedy and Estimate(self.model, layout, target, own, cautious=True).misses(
                bound
            )
            wanted = causes[tier] * (0.6 if self.greedy else 0.97)

            def suffices(count: int, cores: int, tier: Tier = tier, wanted: float = wanted) -> bool:
                return delay(tier, self._with(state, tier, count, cores), cores) < wanted

            if tier in (DATABASE, REPLICA):
                more = self.sizes.relieved(self.layout, tier)
            else:
                more = self.sizes.improved(self.layout, tier, suffices)
            if decides and (
                more
                or not any(queue.busy for r, queue in own.items() if r.kind not in ("cores", *CAPACITIES))
            ):
                return [more]
            if more:
                larger.append(more)
                slight = max(slight, causes[tier] * (0.3 if self.greedy else 0.02))
        return larger
