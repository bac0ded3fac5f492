"""Prefers a simpler layout to one that is only slightly cheaper, and avoids shards that save little."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator, Mapping

from polyarch.choosing.applications.layout import DATABASE, REPLICA, Layout, Tier
from polyarch.choosing.applications.model.model import MARGIN, Model
from polyarch.choosing.applications.model.planner import EFFORT, Planner
from polyarch.choosing.applications.targets import COST

_COMPUTING = ("machines", "functions", "gateway")
_SHARDS_SAVE = 1 / 3
"""The share of the price of computing that further shards must save, since they are much work to run."""
_FLEET = 8
"""With more machines in a role, larger ones are tried.  Below it, each loss would take away too much."""
_PARTS = (("caches", 0), ("replicas", 0))
"""The parameters that remove a part, beginning with the part that is most work to operate."""


def margin_of(parts: Mapping[str, float]) -> float:
    """What simplicity is worth beside this bill.  Fees for traffic and data say nothing about that."""
    return MARGIN * sum(parts.get(name, 0.0) for name in _COMPUTING)


def price_for_shards(parts: Mapping[str, float]) -> float:
    """The price below which a layout with more shards beats this bill."""
    return sum(parts.values()) - _SHARDS_SAVE * sum(parts.get(name, 0.0) for name in _COMPUTING)


def budget_of(planner: Planner) -> float:
    """The target for the cost; infinite if there is none."""
    return min((target.value for target in planner.targets if target.path == COST), default=math.inf)


def unsharded(planner: Planner, cheapest: Layout) -> Layout:
    """The cheapest layout without shards, unless there is none within the budget, or shards save much."""
    sizes = planner.sizes
    if cheapest.shards == 1 or "shards" in sizes.fixed:
        return cheapest
    whole = Planner(
        planner.model, sizes.style, sizes.fixed | {"shards": 1}, survive=sizes.survival.any_machine
    )
    layout = whole.propose(budget_of(planner))
    return layout if layout and _is_worth_its_price(planner.model, layout, cheapest) else cheapest


def _is_worth_its_price(model: Model, layout: Layout, with_more_shards: Layout) -> bool:
    return price_for_shards(model.bill(layout)._asdict()) <= model.cost(with_more_shards)


def simplest(planner: Planner, cheapest: Layout, most_cores: float = math.inf) -> Layout:
    """Within the margin and the budget: without caches or replicas, and then on fewer machines."""
    model, sizes = planner.model, planner.sizes
    layout = _with_fewest_shards(planner, cheapest, most_cores)
    ceiling = min(model.cost(layout) + margin_of(model.bill(layout)._asdict()), budget_of(planner))

    def is_allowed(other: Layout) -> bool:
        is_small = model.cost(other) < ceiling and model.total_cores(other) <= most_cores
        return is_small and not any(planner.shortfall(other))

    fixed = {**sizes.fixed, "edge": int(layout.edge), "shards": layout.shards}
    for name, without in () if sizes.by_role or sizes.cores_by_role else _PARTS:
        if name not in fixed and _has(layout, name):
            other = Planner(
                model, layout.style, fixed | {name: without}, survive=sizes.survival.any_machine,
                effort=EFFORT // 8,
            ).propose(ceiling)  # fmt: skip
            if other and len(other.regions) <= len(layout.regions) and is_allowed(other):
                layout = other if len(other.counts) < len(layout.counts) else layout
        if not _has(layout, name):
            fixed.setdefault(name, without)
    for tier in sorted(layout.counts, key=lambda tier: -cheapest[tier]):
        layout = next(filter(is_allowed, _on_fewer_machines(planner, layout, tier)), layout)
    if layout.pooler and "pooler" not in fixed:  # the database may have outgrown it
        direct = dataclasses.replace(layout, pooler=False)
        return direct if is_allowed(direct) else layout
    return layout


def _with_fewest_shards(planner: Planner, layout: Layout, most_cores: float) -> Layout:
    """The layout with the fewest shards that larger machines allow at a fair price, and within the budget."""
    model, options = planner.model, [layout]
    now = model.cores(layout, DATABASE)
    for cores in () if "shards" in planner.sizes.fixed else planner.sizes.offered(DATABASE):
        least = math.ceil(layout.shards * now / cores)
        for shards in range(max(2, least), min(least + 2, layout.shards)):
            other = layout.resized({}, shards, {DATABASE: cores})
            is_affordable = model.cost(other) < budget_of(planner) and model.total_cores(other) <= most_cores
            if (
                is_affordable
                and _is_worth_its_price(model, other, layout)
                and not any(planner.shortfall(other))
            ):
                options.append(other)
    return min(options, key=lambda option: option.shards)


def _has(layout: Layout, part: str) -> bool:
    if part == "caches":
        return any(tier.kind == "cache" for tier in layout.counts)
    return bool(layout[REPLICA])


def _on_fewer_machines(planner: Planner, layout: Layout, tier: Tier) -> Iterator[Layout]:
    """The layout with larger machines for one role, the largest first."""
    sizes, now = planner.sizes, planner.model.cores(layout, tier)
    for cores in reversed([n for n in sizes.offered(tier) if n > now]):
        if not tier.is_sharded and layout[tier] > _FLEET and sizes.given(tier) is None:
            least = math.ceil(layout[tier] * now / cores)
            for count in range(max(least, _FLEET // 2), min(least + 3, layout[tier])):
                yield layout.resized({tier: count}, cores={tier: cores})
