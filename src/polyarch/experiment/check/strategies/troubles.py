"""Faults of a process, its clock or its links that last for a while, for weather and fogs."""

from __future__ import annotations

from polyarch.experiment.check.strategies.clients import spread
from polyarch.experiment.check.strategies.plots import Event, Plots

_STEP = 0.5  # the most seconds by which a clock jumps


def trouble(plots: Plots, event: Event | None, kind: str, name: str, lag: float, length: float) -> None:
    """Add a fault of a random size, ``lag`` seconds after an event, or after now."""
    random, amount = plots.random, _amount(plots, kind, length)
    if kind in ("delay", "loss", "partition"):
        everybody = [*plots.names, *plots.clients_names]
        peers = [other for other in plots.names if other != name] or everybody
        far = random.choice((everybody, peers, random.sample(peers, 1 + random.below(len(peers)))))
        far = [other for other in far if other != name]
        sides = ([name], far) if random.chance(0.6) else (far, [name])
        if kind != "partition" and random.chance(0.25):
            sides = everybody, everybody
        moment = None if kind == "loss" else event  # a loss at a moment would concern only that message
        plots.strike(
            moment, kind, *sides, lag=lag, length=length, amount=amount, both_ways=random.chance(0.3)
        )
    elif kind not in ("skew", "drift") or not _has_wrong_clock(plots, name):
        plots.strike(event, kind, [name], lag=lag, length=length, amount=amount)


def _amount(plots: Plots, kind: str, length: float) -> float:
    random = plots.random
    match kind:
        case "delay":
            return min(length, spread(random, 0.03, 0.6))
        case "loss":
            return random.between(0.2, 0.6)
        case "slow_disk":
            return min(length, spread(random, 0.02, 0.4))
        case "slow_core":
            return spread(random, 0.0005, 0.005)
        case "drift":
            return spread(random, 0.1, 2.0)
        case "skew":  # a small step repeats the times of the last few operations
            step = min(_STEP, plots.clients.pace * spread(random, 1.0, 10.0))
            step = step if random.chance(0.4) else random.between(0.01, _STEP)
            return step if random.chance(0.4) else -min(step, plots.kernel.now * 1e-9 / 2)  # never before 0
    return float(kind == "partition")


def _has_wrong_clock(plots: Plots, name: str) -> bool:
    """A second fault of a clock would replace the first."""
    now = (plots.kernel.now - plots.run.begin) * 1e-9
    faults = (fault for fault in plots.run.faults if fault.kind in ("skew", "drift"))
    return any(name in fault.sources and (fault.end is None or fault.end > now) for fault in faults)
