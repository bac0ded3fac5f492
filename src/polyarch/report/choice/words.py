"""The names and the figures of a choice in words."""

from __future__ import annotations

from polyarch.core.quantities import in_bits, in_bytes
from polyarch.experiment.results.choice import RoleSize, Sized
from polyarch.report.figures import counted, number, percent, several

COST_PARTS = {
    "objects": "the object store",
    "edge_requests": "requests to the CDN",
    "gateway": "the functions' gateway",
}
"""The parts of a bill whose names are not words."""


def named(one: Sized) -> str:
    """``replicated with a cache``"""
    features = ["a CDN" if feature == "edge servers" else feature for feature in one.features]
    return f"{one.architecture} with {several(features)}" if features else one.architecture


def machines(one: Sized) -> str:
    """``6 machines with 2 to 8 cores``"""
    cores = sorted({role.cores for role in one.roles.values()})
    if not cores:
        return counted(one.machines, "machine")
    least = f"{cores[0]} to " if len(cores) > 1 else ""
    each = " each" if one.machines > 1 else ""
    count = counted(one.machines, "machine")
    if one.follows_the_load:
        count = f"up to {count}"
    return f"{count} with {least}{counted(cores[-1], 'core')}{each}"


def count_of(role: RoleSize) -> str:
    """``12``, or ``3 to 12`` with an autoscaler."""
    return (f"{role.autoscaler.least:,} to " if role.autoscaler else "") + f"{role.machines:,}"


def scarcest(one: Sized, role: str) -> str:
    """``workers 80 %``; empty for a role without work."""
    parts = one.utilisation.get(role, {})
    part = max(parts, key=parts.__getitem__, default="")
    return f"{part} {percent(parts[part])}" if part else ""


def used(role: RoleSize, resource: str) -> str:
    """How much of its memory, network or disk a machine uses: ``1.2 Gbit/s``."""
    return (in_bits if resource == "network" else in_bytes)(role.used[resource])


def money(cost: float | None, currency: str = "") -> str:
    """With cents only below 100."""
    if currency:
        return f"{money(cost)} {currency}"
    if (cost or 0) >= 100:
        return f"{cost:,.0f}"
    return f"{cost:.2f}".removesuffix(".00") if (cost or 0) >= 0.01 else number(cost or 0)


def price(one: Sized) -> str:
    """``210 a month (6 machines)``"""
    monthly = f"{money(one.cost, one.currency)} a month"
    return f"{monthly} ({counted(one.machines, 'machine')})" if one.machines else monthly


def rate(per_second: float) -> str:
    """Per second, or per day if it is low."""
    amount, unit = (per_second, "/s") if per_second >= 0.1 else (round(per_second * 86_400), " a day")
    return f"{number(amount)} request{'s' * (amount != 1)}{unit}"


def duration(seconds: float) -> str:
    """In seconds, minutes or hours."""
    size, unit = (3600, "h") if seconds >= 5400 else (60, "min") if seconds >= 120 else (1, "s")
    return f"{seconds / size:,.{int(0 < seconds < 10 * size)}f} {unit}"
