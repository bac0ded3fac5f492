"""Says why a layout does not meet its targets."""

from __future__ import annotations

from polyarch.choosing.applications.layout import Layout, Tier
from polyarch.choosing.applications.model.assessment import Assessment
from polyarch.choosing.applications.model.availability import Availability
from polyarch.choosing.applications.model.functions import cold_share
from polyarch.choosing.applications.model.latency import unloaded
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.sizes import MOST_SHARDS
from polyarch.choosing.applications.payloads import FIRST_BYTE
from polyarch.choosing.applications.targets import COST, is_availability, is_deadline, is_latency, kind_of
from polyarch.core.quantities import in_bits, in_bytes
from polyarch.experiment.results.choice import role_in_words
from polyarch.experiment.results.targets import Judged, Target


def joined(reasons: list[str]) -> str:
    """The first few reasons."""
    more = [f"and {len(reasons) - 3} more"] if len(reasons) > 3 else []
    return "; ".join(reasons[:3] + more)


def state_in_words(state: str) -> str:
    """``with a lost load balancer``"""
    return " ".join(map(role_in_words, state.split()))


def overload(assessment: Assessment) -> str:
    """The resource that is too busy; empty if there is none."""
    if not assessment.overloads:
        return ""
    (share, (tier, kind, name), state), layout = assessment.overloads[0], assessment.layout
    limit = f" (the limit is {100 * assessment.model.application.machine.busy:.0f} %)" if share < 1 else ""
    amount, when = f"{100 * share:,.0f} %", f" {state_in_words(state)}".rstrip() + limit
    role = f"{'the' if layout[tier] == 1 or tier.is_sharded else 'each'} {role_in_words(tier.name)}"
    if kind == "lock":
        return (
            f"writes to one key take turns, and the most popular key of {name} would be locked "
            f"{amount} of the time{when}"
        )
    used = assessment.queues[state][assessment.overloads[0].resource].load
    shards = f"even with {MOST_SHARDS:,} shards, " if layout.shards == MOST_SHARDS and tier.is_sharded else ""
    if kind in ("disk", "memory"):
        return f"{shards}the {kind} of {role} would be {amount} full at {in_bytes(used)}{when}"
    if kind == "iops":
        return (
            f"{shards}the working set exceeds the memory of {role}, whose disk would be {amount} busy with "
            f"{used:,.0f} reads a second{when}"
        )
    if kind == "connections":
        pooled = "even with a pooler, " if layout.pooler else ""
        return (
            f"{shards or pooled}{role} would need {used:,.0f} connections, which is {amount} of its "
            f"max_connections{when}"
        )
    if kind == "network":
        return f"{shards}the network of {role} would be {amount} busy at {in_bits(used)}{when}"
    if kind in ("workers", "pool", "process"):
        return f"the {f'{name} {kind}'.strip()} of {role} would be {amount} busy{when}"
    if tier.is_sharded and layout.shards == MOST_SHARDS:
        return (
            f"even with {MOST_SHARDS:,} shards, the cores of the one with the most popular key would "
            f"be {amount} busy{when}"
        )
    return f"the cores of {role} would be {amount} busy{when}"


def lacking_spare(assessment: Assessment) -> str:
    """The roles whose only machine must not be lost; empty if there are none."""
    single = assessment.sizes.survival.indispensable(assessment.layout)
    return stopped_by(single[:3]) if single else ""


def stopped_by(tiers: list[Tier]) -> str:
    """That each of these roles is a single point of failure."""
    return f"requests stop with a lost {' or '.join(role_in_words(tier.name) for tier in tiers)}"


def miss(assessment: Assessment, target: Target, judged: Judged, availability: Availability) -> str:
    """Why a target is not met."""
    model, layout = assessment.model, assessment.layout
    if judged.measured is None:
        return f"{target.text} needs more requests than were simulated; give a longer --duration"
    if is_availability(target):
        cause = _unavailable(model, layout, target, availability)
        if judged.measured >= round(100 * target.value, 9):  # by rounding
            return f"it just misses {target.text}, because {cause}"
        return f"it misses {target.text} with {judged.measured:g} %, because {cause}"
    figure = f"{judged.measured:,.0f}" if judged.measured >= 100 else f"{judged.measured:.3g}"
    unit = f"{model.application.currency} a month" if target.path == COST else judged.unit
    said = f"it misses {target.text} with {figure} {unit}".rstrip()
    if is_deadline(target):
        if unloaded(model, layout, target) >= target.value:
            return f"{said}, because over 1 % of the requests take too long even on idle machines"
        return f"{said}, because its steps wait for {_awaited(assessment, target)}"
    return said + (_slow(assessment, target, judged.measured) if is_latency(target) else "")


def _unavailable(model: Model, layout: Layout, target: Target, found: Availability) -> str:
    provider, causes = model.application.functions.availability, found.avoidable(kind_of(target))
    lost = 1 - found.of(kind_of(target))
    if layout.style == "functions" and 1 - provider >= lost / 2:
        return f"the provider is taken to offer {100 * provider:g} %"
    if sum(causes.values()) <= lost / 2:
        return f"requests fail during each failover ({model.application.machine.failover:g} s)"
    tier = max(causes, key=causes.__getitem__)
    if model.repair(layout, tier) > model.application.machine.repair:
        size = in_bytes(model.on_disk(layout, tier))
        return f"requests fail while the {size} of a lost {tier.name} are restored"
    return f"requests fail until a lost {role_in_words(tier.name)} is repaired"


def _slow(assessment: Assessment, target: Target, measured: float) -> str:
    model, layout = assessment.model, assessment.layout
    start = 1e3 * model.application.functions.start
    if (steps := unloaded(model, layout, target, nearby=True)) >= 0.95 * target.value:
        way = unloaded(model, layout, target) - steps
        more = f", and the distance to the users adds {way:,.0f} ms" * (way > max(1.0, 0.1 * steps))
        if any(not data.store for data in model.application.objects.values()):
            more += f" (an object store is taken to need {1e3 * FIRST_BYTE:.0f} ms)"
        return f", because the steps take about {steps:,.{int(steps < 10)}f} ms even on idle machines{more}"
    flows = [flow for flow in model.demands(layout).flows if kind_of(target) in ("", flow.kind.name)]
    far = max(flows, key=lambda flow: flow.distance)
    if (
        far.distance
        and min(steps + 1e3 * far.distance, unloaded(model, layout, target)) >= 0.95 * target.value
    ):
        is_bound = far.kind.needs_primary and far.kind.needs_home
        primary = f", and {far.kind.name} needs the primary database there" if is_bound else ""
        region = far.site or layout.regions[0]
        return f", because {far.users} is {1e3 * far.distance:.0f} ms from {region}{primary}"
    if layout.style == "functions" and measured > start:
        cold = 100 * cold_share(model, layout, "")
        return f"; a cold start takes {start:,.0f} ms" + f", and {cold:.3g} % of the requests meet one" * (
            cold > 0.01
        )
    return f", because requests wait for {_awaited(assessment, target)}"


def _awaited(assessment: Assessment, target: Target) -> str:
    queues = assessment.queues[""]
    waits = [
        (share * amount * queues[resource].mean, resource.kind)
        for path, share in assessment.estimate(target).shares.items()
        for resource, amount in path.uses.items()
        if resource in queues
    ]
    awaited = {
        "workers": "a worker",
        "process": "a process that cannot use more cores",
        "pool": "a connection",
        "lock": "the lock of a popular key",
        "seek": "disk reads",
    }
    return awaited.get(max(waits, default=(0, ""))[1], "a core")
