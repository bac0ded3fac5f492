"""The autoscalers of a layout in the terms of Kubernetes, and as the text of the option ``--scaling``."""

import math
import re
from collections.abc import Mapping

from polyarch.choosing.applications.layout import Layout
from polyarch.choosing.applications.model.model import Model
from polyarch.experiment.results.choice import Autoscaler

_NONE = "none"


def autoscalers(model: Model, layout: Layout) -> dict[str, Autoscaler]:
    """The autoscalers of a layout, by role."""
    found = {}
    for tier, fleet in model.fleets(layout).items():
        at_the_peak = model.work(layout, tier).load / model.cores(layout, tier)
        percent = max(1, math.floor(100 * fleet.target * at_the_peak))
        found[tier.name] = Autoscaler(least=fleet.least, cpu_percent=percent, mean=round(fleet.mean, 2))
    return found


def scaling_option(scalers: Mapping[str, Autoscaler]) -> str:
    """The value of ``--scaling``, such as ``server=3@40``."""
    return "+".join(f"{role}={one.least}@{one.cpu_percent}" for role, one in scalers.items()) or _NONE


def read_scaling(text: str, layout: Layout) -> dict[str, Autoscaler]:
    """The autoscalers that the option names; ``ValueError`` if the layout cannot have them."""
    servers = {tier.name: count for tier, count in layout.sizes if tier.kind == "server"}
    found = {}
    for part in () if text == _NONE else text.split("+"):
        match = re.fullmatch(r"(.+)=([1-9]\d{0,6})@(100|[1-9]\d?)", part)
        if not match or int(match[2]) > servers.get(match[1], 0):
            raise ValueError(
                "--scaling takes none, or roles of servers with their fewest machines and the percentage "
                f"of their cores to keep busy, such as server=3@40, not {part!r}"
            )
        found[match[1]] = Autoscaler(least=int(match[2]), cpu_percent=int(match[3]))
    return found
