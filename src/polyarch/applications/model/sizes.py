"""The layouts of one architecture: the smallest that carry the load, and the ways to enlarge one."""

from __future__ import annotations

import itertools
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from polyarch.applications.layout import CONSUMER, COUNTS, DATABASE, Layout, Tier, flows_of, slug
from polyarch.applications.model.demands import Model
from polyarch.applications.model.latency import unloaded
from polyarch.core.regions import region
from polyarch.experiment.results.targets import Target

MOST_SHARDS = 1024
_MOST = {"database": 3, "replica": 15, "queue": 1, "monitor": 1}
"""Limits for the machines of a role, per shard."""


class Sizes:
    """The layouts that a description allows for one architecture.  ``fixed``: parameters that were given."""

    def __init__(self, model: Model, style: str, fixed: Mapping[str, Any]) -> None:
        self.model, self.style, self.fixed = model, style, dict(fixed)
        application = model.application
        single, data = style in ("one_server", "tiers"), bool(application.data) and style != "one_server"
        stale = data and any(kind.stale and kind.does("read") for kind in application.requests)
        balanced = style in ("replicated", "services")
        later = any(kind.later for kind in application.requests) and style not in ("one_server", "functions")
        allowed = {
            "servers": (balanced, 1), "switches": (balanced, 0), "copies": (data and not single, int(data)),
            "shards": (data, 1), "replicas": (stale, 0), "caches": (stale, 0), "consumers": (later, 0),
        }  # fmt: skip
        self.variable = [name for name, (varies, _) in allowed.items() if varies]
        self.fixed |= {name: value for name, (varies, value) in allowed.items() if not varies}
        self.spreads = not single and not all(kind.needs_primary for kind in application.requests)
        """Whether further regions can serve any request."""
        self.by_role = _by_role(fixed.get("sizes", ""))

    def given(self, tier: Tier) -> int | None:
        """The size of a role, unless it is to be computed."""
        count = self.by_role.get(tier.name, self.fixed.get(COUNTS.get(tier.kind, "")))
        return None if tier.kind == "replica" and tier.region and not count else count

    def parameters(self, layout: Layout) -> dict[str, Any]:
        """The parameters that produce exactly this layout."""
        found: dict[str, Any] = dict.fromkeys(self.variable, 0) | {"shards": layout.shards}
        found |= {COUNTS[tier.kind]: n for tier, n in reversed(layout.sizes) if not tier.region}
        others = [f"{tier.name}={n}" for tier, n in layout.sizes if n != found.get(COUNTS[tier.kind])]
        texts = {"regions": "+".join(map(slug, layout.regions)), "sizes": "+".join(others)}
        return {name: found[name] for name in self.variable} | {k: v for k, v in texts.items() if v}

    def smallest(self, latencies: Sequence[Target]) -> Iterator[Layout]:
        """For each combination of optional parts, the fewest machines that are not too busy."""

        def choices(tier: Tier, *usual: int) -> Sequence[int]:
            return usual if (count := self.given(tier)) is None else [count]

        for regions, caches, consumers, copies in itertools.product(
            self._regions(latencies),
            choices(Tier("cache"), 0, 1),
            choices(CONSUMER, 0, 1),
            choices(DATABASE, 1, 2),
        ):
            for replicas in choices(Tier("replica"), *range(_MOST["replica"] + 1)):
                parts = {CONSUMER: consumers, DATABASE: copies, Tier("replica"): replicas}
                yield (layout := self._fitted(self._outline(regions, caches).resized(parts)))
                enough = layout.shards == 1 and self._fits(layout, DATABASE)
                if enough or not self.model.demands(layout).primary_share:
                    break

    def _outline(self, regions: tuple[str, ...], caches: int) -> Layout:
        """A layout with one machine for each role that its regions need, apart from servers."""
        counts = {DATABASE: min(1, self.fixed.get("copies", 1))}
        for flow in flows_of(self.model.application, regions):
            counts[Tier("switch", flow.site)] = int("switches" in self.variable)
            if flow.kind.stale and flow.kind.does("read"):
                counts[Tier("cache", flow.site)] = caches
                counts[Tier("replica", flow.site)] = int(bool(flow.site))
        return Layout(self.style, regions).resized(counts)

    def _regions(self, latencies: Sequence[Target]) -> Iterator[tuple[str, ...]]:
        """The best single region, the best two, and so on, until distance leaves room for queues."""
        application = self.model.application
        if text := self.fixed.get("regions"):
            named = tuple(dict.fromkeys(map(region, text.split("+"))))
            yield named if self.spreads and "" not in application.users else named[:1]
            return

        def rank(regions: tuple[str, ...]) -> tuple[float, float]:
            outline = self._outline(regions, int(self.fixed.get("caches") != 0))
            ratios = [unloaded(self.model, outline, target) / target.value for target in latencies]
            excess = sum(max(0.0, ratio - 0.8) + 10 * (ratio >= 1) for ratio in ratios)
            return round(excess, 2), sum(f.share * f.distance for f in self.model.demands(outline).flows)

        sets: list[tuple[str, ...]] = [(home,) for home in application.regions]
        least = float("inf")
        for _ in application.users:
            sets = sorted(sets, key=rank)[:10]
            if sets and (excess := rank(sets[0])[0]) < least:
                least = excess
                yield sets[0]
            if not least or not self.spreads:
                return
            more = ((s[0], *sorted([*s[1:], r])) for s in sets for r in application.regions if r not in s)
            sets = [
                s for s in dict.fromkeys(more) if len({f.site for f in flows_of(application, s)}) == len(s)
            ]

    def _fits(self, layout: Layout, *tiers: Tier) -> bool:
        busy = self.model.utilisation(layout)
        return all(busy.get(tier, 0.0) < self.model.application.machine.busy for tier in tiers)

    def _fitted(self, layout: Layout) -> Layout:
        machine = self.model.application.machine
        while True:  # more caches have more misses, which are more work
            counts = {
                tier: self.given(tier) or int(work.cores / machine.cores / machine.busy) + 1
                for tier, work in self.model.demands(layout).work.items()
                if tier.kind in COUNTS and not tier.is_sharded
            }
            if all(layout[tier] >= n for tier, n in counts.items()):
                break
            layout = layout.resized(counts)
        remote = [tier for tier in layout.counts if tier.kind == "replica" and tier.region]
        layout = layout.resized({tier: self.given(tier) or _MOST["replica"] for tier in remote})
        layout = layout.resized({}, self.fixed.get("shards") or self._shards(layout, [DATABASE, *remote]))
        for tier in remote:
            if not self.given(tier):
                fewer = (layout.resized({tier: n}) for n in range(1, layout[tier]))
                layout = next((one for one in fewer if self._fits(one, tier)), layout)
        return layout

    def _shards(self, layout: Layout, tiers: Sequence[Tier]) -> int:
        def fits(shards: int) -> bool:
            return self._fits(layout.resized({}, shards), *tiers)

        return 1 if fits(1) else bisect_left(range(MOST_SHARDS), True, lo=2, key=fits)

    def with_more(self, layout: Layout, tier: Tier, step: float = 0.0) -> list[Layout]:
        """The layout with one more machine of a role, or with the fraction ``step`` more, if it may grow."""
        if self.given(tier) is not None or layout[tier] >= _MOST.get(tier.kind, 10**6):
            return []
        return [layout.resized({tier: layout[tier] + max(1, int(step * layout[tier]))})]

    def relieved(self, layout: Layout, tier: Tier) -> list[Layout]:
        """The next larger layouts in which a role is less busy."""
        if not tier.is_sharded:
            return self.with_more(layout, tier, 0.05)
        larger = self.with_more(layout, Tier("replica", tier.region))
        if "shards" not in self.fixed and layout.shards < MOST_SHARDS:
            larger.append(layout.resized({}, min(MOST_SHARDS, layout.shards + 1 + layout.shards // 10)))
        busy = self.model.utilisation(layout)[tier]
        return [one for one in larger if self.model.utilisation(one)[tier] < 0.99 * busy]


def _by_role(text: str) -> dict[str, int]:
    pairs = [part.partition("=")[::2] for part in text.split("+") if text]
    if not all(count.isdecimal() and len(count) < 7 and int(count) for _, count in pairs):
        raise ValueError(f"--sizes takes roles with their machines, such as server=3+cache=2, not {text!r}")
    return {name: int(count) for name, count in pairs}
