"""The layouts of one architecture: the smallest that carry the load, and the ways to enlarge one."""

from __future__ import annotations

import dataclasses
import functools
import itertools
import math
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from polyarch.choosing.applications.description import LONG, usual_time
from polyarch.choosing.applications.layout import (
    CONSUMER,
    COUNTS,
    DATABASE,
    QUEUE,
    REPLICA,
    Layout,
    Tier,
    flows_of,
    slug,
)
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.placement import placements
from polyarch.choosing.applications.model.queues import role_queues
from polyarch.choosing.applications.model.survival import Survival
from polyarch.choosing.applications.places import region_named
from polyarch.choosing.applications.targets import deadline_of
from polyarch.experiment.results.targets import Target

Suffices = Callable[[int, int], bool]
"""Whether so many machines with so many cores are enough."""
MOST_SHARDS = 1024
_MOST = {"database": 3, "replica": 15, "queue": 1, "monitor": 1}
"""Limits for the machines of a role, per shard."""


class Sizes:
    """The layouts that a description allows for one architecture.  ``fixed``: parameters that were given."""

    def __init__(self, model: Model, style: str, fixed: Mapping[str, Any], *, survive: bool = False) -> None:
        self.model, self.style, self.fixed = model, style, dict(fixed)
        application = model.application
        single, data = style in ("one_server", "tiers"), bool(application.data) and style != "one_server"
        stale = data and any(kind.stale and kind.does("read") for kind in application.requests)
        balanced = style in ("replicated", "services")
        later = any(kind.later for kind in application.requests) and style not in ("one_server", "functions")
        leaves_work = balanced and any(kind.leaves_work for kind in application.requests)
        outbox = leaves_work and bool(self.fixed.setdefault("outbox", int(survive or application.zones > 1)))
        self.survival = Survival(application, any_machine=survive, outbox=outbox)
        copies = 2 if outbox else int(data)  # without data, the outbox gets a database of its own
        allowed = {
            "servers": (balanced, 1), "switches": (balanced, 0), "copies": (data and not single, copies),
            "shards": (data, 1), "replicas": (stale, 0), "caches": (stale, 0), "consumers": (later, 0),
            "edge": (bool(application.responses), 0), "outbox": (leaves_work, 0),
            "pooler": (bool(application.data) or leaves_work, 0),
        }  # fmt: skip
        self.variable = [name for name, (varies, _) in allowed.items() if varies]
        self.fixed |= {name: value for name, (varies, value) in allowed.items() if not varies}
        self.spreads = not single and not all(kind.needs_home for kind in application.requests)
        """Whether further regions can serve any request."""
        self.by_role = _by_role("sizes", fixed.get("sizes", ""))
        self.cores_by_role = _by_role("role-cores", fixed.get("role_cores", ""))

    def given(self, tier: Tier) -> int | None:
        """The size of a role, unless it is to be computed."""
        count = self.by_role.get(tier.name, self.fixed.get(COUNTS.get(tier.kind, "")))
        return None if tier.kind == "replica" and tier.region and not count else count

    def parameters(self, layout: Layout) -> dict[str, Any]:
        """The parameters that produce exactly this layout."""
        found: dict[str, Any] = dict.fromkeys(self.variable, 0) | {
            "shards": layout.shards,
            "edge": int(layout.edge),
            "pooler": int(layout.pooler),
            "outbox": int(layout.outbox),
        }
        found |= {COUNTS[tier.kind]: n for tier, n in reversed(layout.sizes) if not tier.region}
        others = [f"{tier.name}={n}" for tier, n in layout.sizes if n != found.get(COUNTS[tier.kind])]
        texts = {"regions": "+".join(map(slug, layout.regions)), "sizes": "+".join(others)}
        parameters = {name: found[name] for name in self.variable} | {k: v for k, v in texts.items() if v}
        cores = {tier.name: self.model.cores(layout, tier) for tier in layout.counts if tier != REPLICA}
        if cores and self.model.application.machine.other_cores:
            parameters["cores"] = min(cores.values())
        if larger := [
            f"{role}={n}"
            for role, n in cores.items()
            if n != parameters.get("cores", self.model.application.machine.cores)
        ]:
            parameters["role_cores"] = "+".join(larger)
        return parameters

    def offered(self, tier: Tier) -> Sequence[int]:
        """The cores that a role's machines may have."""
        given = self.cores_by_role.get(tier.name)
        return [given] if given else self.model.application.machine.sizes

    def _choices(self, tier: Tier, *usual: int) -> Sequence[int]:
        return usual if (count := self.given(tier)) is None else [count]

    def outlines(self, latencies: Sequence[Target]) -> Iterator[Layout]:
        """Each combination of optional parts, with enough machines for every role but the database."""
        application, spare = self.model.application, self.survival.is_required
        caches = self._choices(Tier("cache"), *((0, 2, 1, 3) if spare else (0, 1)))
        places: list[tuple[bool, tuple[str, ...]]] = []
        for edge in [bool(self.fixed["edge"])] if "edge" in self.fixed else [True, False]:
            if text := self.fixed.get("regions"):
                named = tuple(dict.fromkeys(map(region_named, text.split("+"))))
                sets = [named if self.spreads and "" not in application.users else named[:1]]
            else:
                near = (self._outline(application.regions[:1], n, edge) for n in caches[:2])
                sets = [
                    s for one in near for s in placements(self.model, one, latencies, spreads=self.spreads)
                ]
            places += [(edge, regions) for regions in dict.fromkeys(sets)]
        # Only a queue keeps the work of a lost server, so a deadline or minutes of work call for one.
        jobs = (deadline_of(application, k.name) or usual_time(k.later) >= LONG for k in application.requests)
        queues = (1,) if any(jobs) else (0, 1)
        for consumers, count, (edge, regions) in itertools.product(
            self._choices(CONSUMER, *queues), caches, places
        ):
            outline = self._outline(regions, count, edge).resized({CONSUMER: consumers})
            yield from self._with_cache_sizes(outline)

    def _with_cache_sizes(self, outline: Layout) -> Iterator[Layout]:
        """The outline with its machines, and with ever larger caches as long as they evict entries."""
        caches = {tier: self.offered(tier)[0] for tier in outline.counts if tier.kind == "cache"}
        while True:
            yield (layout := self._with_machines(outline.resized({}, cores=caches)))
            content = self.model.demands(layout).caches
            full = [tier for tier in caches if tier.region in content and content[tier.region][0] < math.inf]
            if not (larger := {tier: n for tier in full if (n := self._next_size(layout, tier))}):
                return
            caches |= larger

    def _next_size(self, layout: Layout, tier: Tier) -> int:
        """The cores of a role's next larger machine; 0 if there is none."""
        return next((n for n in self.offered(tier) if n > self.model.cores(layout, tier)), 0)

    def _outline(self, regions: tuple[str, ...], caches: int, edge: bool) -> Layout:
        """A layout with one machine for each role that its regions need, apart from servers."""
        counts = {DATABASE: self.fixed.get("copies", 1 + self.survival.needs_standby)}
        for flow in flows_of(self.model.application, regions):
            counts[Tier("switch", flow.site)] = int("switches" in self.variable)
            if flow.kind.stale and flow.kind.does("read"):
                counts[Tier("replica", flow.site)] = int(bool(flow.site))
                if not (edge and flow.kind.suits_edge):
                    counts[Tier("cache", flow.site)] = caches
        pooler, outbox = bool(self.fixed.get("pooler")), bool(self.fixed["outbox"])
        return Layout(self.style, regions, edge=edge, pooler=pooler, outbox=outbox).resized(counts)

    def _with_machines(self, layout: Layout) -> Layout:
        work = self.model.demands(layout).work
        tiers = [r.tier for r in work if r.kind == "cores" and r.tier.is_rented and not r.tier.is_sharded]
        for kinds in ("cache",), ("switch",), ("server", "consumer", "queue"):  # each changes the next's load
            layout = self._fitted(layout, [tier for tier in tiers if tier.kind in kinds])
        return layout

    def _fitted(self, layout: Layout, tiers: Sequence[Tier]) -> Layout:
        """With the cheapest machines that carry these roles; where none do, with the largest."""
        counts, cores = {}, {}
        for tier in tiers:
            largest = self.given(tier) or _MOST.get(tier.kind, 1), self.offered(tier)[-1]
            counts[tier], cores[tier] = self._cheapest(layout, tier, lambda *_: True) or largest
        return layout.resized({tier: n for tier, n in counts.items() if tier != QUEUE}, cores=cores)

    def _cheapest(self, layout: Layout, tier: Tier, suffices: Suffices) -> tuple[int, int] | None:
        """The number and the size of the machines with the fewest paid cores; among equals the largest."""
        limit, given = self.model.application.machine.busy, self.given(tier)
        load = 0.0 if tier.is_sharded else self.model.cores_needed(self.model.work(layout, tier, 1))
        fewest = 1 + (self.survival.is_required and tier != QUEUE)
        if tier.kind == "cache":
            fewest = layout[tier]

        def is_enough(cores: int, count: int) -> bool:
            queues = role_queues(self.model, layout, tier, max(1, self.survival.left(count)), cores)
            return all(q.busy < limit or r.kind == "lock" for r, q in queues.items()) and suffices(
                count, cores
            )

        def paid(count: int, cores: int) -> float:
            fleet = self.model.fleet(layout, tier, count, cores)
            return cores * (fleet.mean if fleet else count)

        best = None
        for cores in self.offered(tier):
            most = given or _MOST.get(tier.kind, 10**10)
            if best:
                most = min(most, best[0] * best[1] // cores)
            least = given or max(fewest, int(load / cores / limit) + 1)
            count = least_that(functools.partial(is_enough, cores), least, most)
            if count and (best is None or paid(count, cores) <= paid(*best)):
                best = count, cores
        # Each cache has its own entries, so a larger one spares the database more than a further one.
        if best and tier.kind == "cache" and not given and best[0] > fewest:
            count = (
                least_that(functools.partial(is_enough, self.offered(tier)[-1]), fewest, best[0]) or best[0]
            )
            best = count, next(cores for cores in self.offered(tier) if is_enough(cores, count))
        return best

    def with_databases(self, outline: Layout, *, standby: bool) -> Iterator[Layout]:
        """An outline with each size of the database and each useful number of replicas, and with the fewest
        shards that carry the load.  ``standby``: also with one, if the outline has none."""
        if not outline[DATABASE]:
            yield outline
            return
        remote = [tier for tier in outline.counts if tier.kind == "replica" and tier.region]
        disk = self.model.application.machine.disk * self.model.application.machine.busy
        least = self.fixed.get("shards") or min(MOST_SHARDS, int(self.model.stored / disk) + 1 if disk else 1)
        for copies in self._choices(DATABASE, *range(outline[DATABASE], 3 if standby else 2)):
            counts = self._choices(REPLICA, *range(_MOST["replica"] + 1))
            for cores in self.offered(DATABASE):
                fewest = MOST_SHARDS + 1
                for replicas in counts:
                    layout = outline.resized({DATABASE: copies, REPLICA: replicas}, least, {DATABASE: cores})
                    shards = self._shards(layout)
                    if (shards or MOST_SHARDS) < fewest:
                        fewest = shards or MOST_SHARDS
                        yield self._fitted(
                            layout.resized({}, shards or self.fixed.get("shards", fewest)), remote
                        )
                    if shards == least or not self.model.primary_share(
                        layout.resized({REPLICA: replicas // 3})
                    ):
                        break
                if fewest == least and replicas == counts[0]:
                    break

    def _shards(self, layout: Layout) -> int | None:
        limit, states = self.model.application.machine.busy, self.survival.states(layout).values()

        def fits(shards: int) -> bool:
            return all(self.model.busy(state.resized({}, shards), DATABASE) < limit for state in states)

        return least_that(fits, layout.shards, self.fixed.get("shards", MOST_SHARDS))

    def improved(self, layout: Layout, tier: Tier, suffices: Suffices) -> list[Layout]:
        """The layout with the next dearer machines that suffice for a role, if there are any."""
        now = layout[tier] * self.model.cores(layout, tier), layout[tier]
        found = self._cheapest(layout, tier, lambda n, cores: (n * cores, n) > now and suffices(n, cores))
        if found is None:
            return []
        return [layout.resized({} if tier == QUEUE else {tier: found[0]}, cores={tier: found[1]})]

    def with_more(self, layout: Layout, tier: Tier) -> list[Layout]:
        """The layout with one more machine of a role, if it may grow."""
        if self.given(tier) is not None or layout[tier] >= _MOST.get(tier.kind, 10**6):
            return []
        return [layout.resized({tier: layout[tier] + 1})]

    def with_connections(self, layout: Layout) -> list[Layout]:
        """The next layouts whose database has connections to spare: with a pooler, more memory or shards."""
        if not layout.pooler and "pooler" not in self.fixed:
            return [dataclasses.replace(layout, pooler=True)]
        accepted, store = self.model.application.machine.connections_of, layout.store
        cores = self._next_size(layout, store)
        if cores and accepted(cores) > accepted(self.model.cores(layout, store)):
            return [layout.resized({}, cores={store: cores})]
        if not layout.pooler or "shards" in self.fixed or layout.shards == MOST_SHARDS:
            return []
        return [layout.resized({}, min(MOST_SHARDS, layout.shards + 1 + layout.shards // 20))]

    def sooner_restored(self, layout: Layout, tier: Tier) -> list[Layout]:
        """The next layouts in which a machine has a faster network, or else less data."""
        sized = DATABASE if tier == REPLICA else tier
        if cores := self._next_size(layout, sized):
            return [layout.resized({}, cores={sized: cores})]
        if "shards" in self.fixed or layout.shards == MOST_SHARDS:
            return []
        return [layout.resized({}, min(MOST_SHARDS, layout.shards + 1 + layout.shards // 4))]

    def relieved(self, layout: Layout, tier: Tier) -> list[Layout]:
        """The next larger layouts in which the database, or a role of replicas, is less busy."""
        sized, larger = tier if tier.region else DATABASE, []
        if cores := self._next_size(layout, sized):
            larger.append(layout.resized({}, cores={sized: cores}))
        larger += self.with_more(layout, Tier("replica", tier.region))
        if "shards" not in self.fixed and layout.shards < MOST_SHARDS:
            larger.append(layout.resized({}, min(MOST_SHARDS, layout.shards + 1 + layout.shards // 20)))
        busy = self.model.busy(layout, tier)
        return [one for one in larger if self.model.busy(one, tier) < 0.99 * busy]


def least_that(holds: Callable[[int], bool], least: int, most: int) -> int | None:
    """The least number in a range from which something holds; quick if that is near the beginning."""
    step = 1
    while least <= most:
        if holds(probe := min(most, least + step - 1)):
            return bisect_left(range(probe), True, lo=least, key=holds)
        least, step = probe + 1, 2 * step
    return None


def _by_role(option: str, text: str) -> dict[str, int]:
    pairs = [part.partition("=")[::2] for part in text.split("+") if text]
    if not all(count.isdecimal() and len(count) < 7 and int(count) for _, count in pairs):
        raise ValueError(f"--{option} takes roles with their numbers, such as server=4+cache=2, not {text!r}")
    return {name: int(count) for name, count in pairs}
