"""The faults of ``nemesis.py`` as a round: at random times, whatever the system does.

Other plots are aimed, and end as soon as the system has coped.  These faults also last longer than it is
willing to wait, and come before it has recovered.  The process that serves clients counts as the leader.
"""

from __future__ import annotations

from polyarch.experiment.check.clients import Steps, spread
from polyarch.experiment.check.nemesis import UNSYNCED, FaultGenerator
from polyarch.experiment.check.plots import Plots
from polyarch.faults.spec import LEADER, Fault, resolve_leader
from polyarch.runtimes.sim.agenda import ns


def patterns(plots: Plots) -> Steps:
    """Most visits come just before or soon after a fault begins or ends, the others at random times."""
    random, clients, begin = plots.random, plots.clients, plots.kernel.now
    seconds = min(clients.duration * spread(random, 0.4, 1.5), clients.left(plots.run.end))
    faults = FaultGenerator(random, plots.kinds, plots.names, len(plots.clients_names), seconds).faults()
    moments = [at for fault in faults for at in (fault.start, fault.end) if at is not None]
    soon = random.choice((0.01, 0.05, 0.2))
    timeline: list[tuple[float, Fault | None]] = [(fault.start, fault) for fault in faults]
    for _ in range(round(clients.most * spread(random, 0.2, 0.7))):
        at = random.between(0.0, seconds)
        if moments and random.chance(0.65):
            at = random.choice(moments)
            at += -1.5 * clients.pace * random.random() if random.chance(0.3) else random.exponential(soon)
        timeline.append((min(at, seconds), None))
    for at, fault in sorted(timeline, key=lambda entry: entry[0]):
        yield clients.left(begin + ns(at))
        if fault is None:
            clients.start(random.chance(0.4))
        elif not plots.full:
            _strike(plots, fault, seconds)
    yield clients.left(begin + ns(seconds))


def _strike(plots: Plots, fault: Fault, seconds: float) -> None:
    """Begin a fault now.  It ends with the round's ``seconds`` at the latest."""
    leader = plots.clients.serving or plots.random.choice(plots.names)
    sources = resolve_leader([LEADER if s == UNSYNCED else s for s in fault.sources], leader, plots.names)
    targets = [name for name in fault.targets if fault.kind != "partition" or name not in sources]
    if targets or not fault.targets:
        length = None if fault.end is None else max(1e-6, min(fault.end, seconds) - fault.start)
        plots.strike(
            None, fault.kind, sources, targets, lag=1e-6, length=length, amount=fault.amount,
            both_ways=fault.both_ways, open_ended=True,
        )  # fmt: skip
