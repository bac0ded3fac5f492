"""The cold starts of functions, and the terms of a provider that rule them out at any price."""

from __future__ import annotations

import math

from polyarch.choosing.applications.description import leaves, weighted
from polyarch.choosing.applications.layout import Layout
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.samples import sample_of
from polyarch.choosing.applications.payloads import served_bytes
from polyarch.choosing.applications.quantities import SIZE, TIME

_CUT_OFF = 0.001
"""The share of the runs that may hit the time limit.  It is not 0, since exponential times have no bound."""


def cold_share(model: Model, layout: Layout, site: str) -> float:
    """The share of the peak's requests that wait for a new instance.  A peak with a stated length begins at
    once, and each request above the average needs a new instance until the first of those is free again."""
    application, demands = model.application, model.demands(layout)
    provider, rate = application.functions, demands.arriving(site)
    expired = math.exp(-rate * provider.keep)
    if not (application.peak and rate):
        return expired
    until_free = provider.start + demands.running[site] / rate
    return max(expired, (1 - application.load_factor) * min(1.0, until_free / application.peak))


def obstacle(model: Model) -> str:
    """Why functions cannot run the application; empty if they can."""
    application, provider = model.application, model.application.functions
    if application.connections.open:
        return (
            "functions cannot keep connections open; they would need a gateway that does, which is not priced"
        )
    for kind in application.requests:
        for steps, limit, whose in (
            (kind.steps, provider.limit, "functions"),
            (kind.later, provider.limit, "functions"),
            (kind.steps, provider.gateway_timeout, "the functions' gateway"),
        ):
            trips = sum(times for step, times in weighted(steps) if step.action in ("read", "write"))
            left = limit - trips * (2 * model.link + application.overheads.call)
            if 100 * sum(max(1.0, times) * step.mean for step, times in weighted(steps)) < left:
                continue  # far too short to be worth a sample
            late = sample_of(steps, [1.0 for _ in leaves(steps)], model.draws).above(left)
            if late > _CUT_OFF:
                return (
                    f"{100 * late:.3g} % of the runs of {kind.name} would exceed the time limit of "
                    f"{whose} ({TIME.write(limit)})"
                )
        if (size := max(served_bytes(kind))) > provider.payload:
            return (
                f"{kind.name} transfers {SIZE.write(size)}, but the payload limit of functions is "
                f"{SIZE.write(provider.payload)}"
            )
    return ""
