"""Weather: processes or their links are troubled for a while, and clients keep coming regardless.

Other plots wait for each visit to end.  Here operations pile up, outlast locks and leases, time out and are
repeated, and then all go on at once.
"""

from __future__ import annotations

from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.plots import Event, Plots
from polyarch.experiment.check.strategies.troubles import trouble

_TROUBLES = (*["pause", "delay", "partition"] * 3, "loss", "loss", "crash", "slow_disk", "skew", "drift")


def weather(plots: Plots, event: Event, ages: float) -> Steps:
    """``ages``: seconds that a rare long trouble may last, so that whatever can expire does."""
    random, clients = plots.random, plots.clients
    length = plots.longest * spread(random, 0.2, 1.2)
    if random.chance(0.15):
        length = max(length, ages * random.between(0.4, 1.0))
    name = plots.victim(event) if random.chance(0.8) else random.choice(plots.names)
    _trouble(plots, event, name, plots.transit(event) * random.chance(0.5) + 1e-6, length)
    while True:
        others = [other for other in plots.names if other != name] or [name]
        if random.chance(0.25):
            _trouble(plots, None, random.choice(others), length * random.random(), length * random.random())
        if random.chance(0.3):
            plots.restart_others(name, length * random.choice((0.01, random.random(), 0.97)))
        many = length > plots.longest / 2 and random.chance(0.25)  # which fill buffers and tables
        yield from clients.stream(3 + random.below(60 if many else 8), length)
        if not random.chance(0.6 * plots.succession):
            break
        leads = clients.serving in others and random.chance(0.7)
        name = clients.serving if leads else random.choice(others)
        length = plots.longest * spread(random, 0.3, 1.2)
        _trouble(plots, None, name, spread(random, 1e-5, 3 * clients.pace), length)
    yield 0.0
    yield from clients.burst(random.below(3))


def _trouble(plots: Plots, event: Event | None, name: str, lag: float, length: float) -> None:
    """A random fault of a process, or of its links."""
    random = plots.random
    if plots.full or not (kinds := [kind for kind in _TROUBLES if kind in plots.kinds]):
        return
    kind, lag, length = random.choice(kinds), max(lag, 1e-6), max(length, 0.001)
    trouble(plots, event, kind, name, lag, length)
    if kind in ("skew", "drift") and random.chance(0.6):  # a wrong clock rarely matters alone
        _trouble(plots, None, name if random.chance(0.5) else random.choice(plots.names), lag + 1e-6, length)
    elif kind == "slow_disk" and "crash" in plots.kinds and random.chance(0.6):
        plots.strike(None, "crash", [name], lag=lag + length * random.random(), length=0.001)
