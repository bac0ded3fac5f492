"""What is left of a layout after it has lost a machine or a zone."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

from polyarch.choosing.applications.description import Application
from polyarch.choosing.applications.layout import DATABASE, REPLICA, Layout, Tier
from polyarch.choosing.applications.model.scaling import survivors

EMPTY_CACHE = "with an empty cache"
EMPTY_EDGE = "with empty edge servers"
"""In this state the machines must carry the load, but distant users cannot get their usual latency."""


class Survival:
    """The losses after which the targets must hold.  ``any_machine``: also if there is only one zone."""

    def __init__(self, application: Application, *, any_machine: bool = False, outbox: bool = False) -> None:
        self.zones, self.is_required = application.zones, any_machine or application.zones > 1
        self.any_machine = any_machine
        needs_primary = outbox or any(kind.needs_primary for kind in application.requests)
        self.needs_standby = self.is_required and needs_primary

    def left(self, count: int) -> int:
        """The survivors of so many machines, which are spread evenly over the zones."""
        return survivors(count, self.zones) if self.is_required else count

    def indispensable(self, layout: Layout) -> list[Tier]:
        """The roles that need a second machine, and have none."""
        spared = [REPLICA, *([DATABASE] if layout[REPLICA] and not self.needs_standby else [])]
        single = (tier for tier, count in layout.sizes if count == 1 and tier.kind != "cache")
        return [tier for tier in single if tier not in spared] if self.is_required else []

    def states(self, layout: Layout) -> dict[str, Layout]:
        """The whole layout, without a name, and what each loss leaves.  All regions, and all services, are
        taken to have their loss at once."""
        found = {"": layout}
        if not self.is_required:
            return found
        groups: dict[str, list[Tier]] = {}
        for tier, _ in layout.sizes:
            lost = "zone" if self.zones > 1 else "database" if tier.is_sharded else tier.kind
            groups.setdefault(f"with a lost {lost}", []).append(tier)
        found |= {name: self._without(layout, tiers) for name, tiers in groups.items()}
        if any(tier.kind == "cache" for tier, _ in layout.sizes):
            found[EMPTY_CACHE] = dataclasses.replace(layout, cold=True)
        if layout.edge and self.any_machine:
            found[EMPTY_EDGE] = dataclasses.replace(layout, purged=True)
        return found

    def _without(self, layout: Layout, tiers: Iterable[Tier]) -> Layout:
        counts = {tier: max(self.left(layout[tier]), int(tier.kind != "cache")) for tier in tiers}
        if DATABASE in counts:  # whichever copy is lost, one of the others is the primary
            copies = max(1, self.left(layout[DATABASE] + layout[REPLICA]))
            counts |= {DATABASE: min(copies, layout[DATABASE]), REPLICA: max(0, copies - layout[DATABASE])}
        return layout.resized(counts)
