"""Says why a layout does not meet its targets."""

from __future__ import annotations

from polyarch.applications.layout import Layout
from polyarch.applications.model.availability import Availability
from polyarch.applications.model.demands import Model
from polyarch.applications.model.latency import unloaded
from polyarch.applications.model.sizes import MOST_SHARDS
from polyarch.applications.targets import COST, is_availability, is_latency, kind_of
from polyarch.experiment.results.targets import Judged, Target


def overload(model: Model, layout: Layout) -> str:
    """The role that is too busy; empty if there is none."""
    utilisation, machine = model.utilisation(layout), model.application.machine
    tier = max(utilisation, key=utilisation.__getitem__, default=None)
    if tier is None or utilisation[tier] < machine.busy:
        return ""
    busy = f"{100 * utilisation[tier]:,.0f} % busy"
    busy += f" (the limit is {100 * machine.busy:.0f} %)" * (utilisation[tier] < 1)
    if tier.is_sharded and layout.shards == MOST_SHARDS:
        return f"even with {MOST_SHARDS:,} shards, the one with the most popular key would be {busy}"
    return f"{'the' if layout[tier] == 1 or tier.is_sharded else 'each'} {tier.name} would be {busy}"


def miss(model: Model, layout: Layout, target: Target, judged: Judged, availability: Availability) -> str:
    """Why a target is not met."""
    if judged.measured is None:
        return f"{target.text} needs more requests than were simulated; give a longer --duration"
    if is_availability(target):
        cause = _unavailable(model, layout, target, availability)
        return f"it misses {target.text} with {judged.measured:g} %, because {cause}"
    figure = f"{judged.measured:,.0f}" if judged.measured >= 100 else f"{judged.measured:.3g}"
    unit = "a month" if target.path == COST else judged.unit
    said = f"it misses {target.text} with {figure} {unit}".rstrip()
    return said + (_slow(model, layout, target, judged.measured) if is_latency(target) else "")


def _unavailable(model: Model, layout: Layout, target: Target, found: Availability) -> str:
    provider, causes = model.application.functions.availability, found.avoidable(kind_of(target))
    lost = 1 - found.of(kind_of(target))
    if layout.style == "functions" and 1 - provider >= lost / 2:
        return f"the provider is taken to offer {100 * provider:g} %"
    if sum(causes.values()) <= lost / 2:
        return f"requests fail during each failover ({model.application.machine.failover:g} s)"
    return f"requests fail until a lost {max(causes, key=causes.__getitem__).name} is repaired"


def _slow(model: Model, layout: Layout, target: Target, measured: float) -> str:
    if (steps := unloaded(model, layout, target, nearby=True)) >= 0.95 * target.value:
        way = unloaded(model, layout, target) - steps
        more = f", and the distance to the users adds {way:,.0f} ms" * (way > max(1.0, 0.1 * steps))
        return f", because the steps take about {steps:,.{int(steps < 10)}f} ms even on idle machines{more}"
    if unloaded(model, layout, target) >= 0.95 * target.value:
        flows = [flow for flow in model.demands(layout).flows if kind_of(target) in ("", flow.kind.name)]
        far = max(flows, key=lambda flow: flow.distance)
        primary = f", and {far.kind.name} needs the primary database there" * far.kind.needs_primary
        region = far.site or layout.regions[0]
        return f", because {far.users} is {1e3 * far.distance:.0f} ms from {region}{primary}"
    start = 1e3 * model.application.functions.start
    if layout.style == "functions" and measured > start:
        return f"; a cold start takes {start:,.0f} ms"
    return ", because requests wait for a core"
