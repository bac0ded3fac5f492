"""The processes that a relay keeps away."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import Event
from polyarch.runtimes.sim.agenda import ns


class Hold(NamedTuple):
    earliest: int
    """When it can end, because its fault has begun."""
    place: int
    """Of its fault, which stops or cuts off the processes that are ``absent``."""
    absent: Sequence[str]


class Holds:
    """Those of one round."""

    def __init__(self, plots: Outages) -> None:
        self.plots, self.random, self.clients = plots, plots.random, plots.clients
        self.held: list[Hold] = []

    def absent(self) -> set[str]:
        return {name for hold in self.held for name in hold.absent}

    def present(self) -> list[str]:
        absent = self.absent()
        return [name for name in self.plots.names if name not in absent]

    def is_hopeless(self) -> bool:
        """Whether a process is absent that the others have needed before, or a majority of a role."""
        absent = self.absent()
        lost = (2 * len(absent.intersection(peers)) > len(peers) > 1 for peers in self.plots.roles.values())
        return bool(absent & self.plots.needed) or any(lost)

    def remove(self, event: Event | None, names: Sequence[str], lag: float, kind: str = "") -> None:
        """Stop processes, cut them off, or slow their links.  Some clients stay with the first."""
        random, plots, length = self.random, self.plots, 4 * self.plots.longest
        kind = kind or random.choice([*plots.outages, *["delay"] * plots.may_be_late])
        witnesses = plots.witnesses_of(names[0], many=False)
        others = [name for name in plots.names if name not in names] or plots.clients_names
        if kind == "partition" and len(names) == 1:
            place, _ = plots.isolate(event, names[0], lag, length, witnesses, random.chance(0.3))
        elif kind in ("partition", "delay"):
            late = kind == "delay"
            sides = (names, others) if random.chance(0.5) else (others, names)
            amount = round(plots.longest * spread(random, 0.05, 0.6), 6) if late else 1.0
            place = plots.strike(
                event,
                kind,
                *sides,
                lag=lag,
                length=length,
                amount=amount,
                both_ways=not late,
                open_ended=True,
            )
        else:
            place = plots.strike(event, kind, names, lag=lag, length=length, open_ended=True)
        if kind == "partition" or (kind != "crash" and names[0] == self.clients.serving):
            self.clients.witnesses = witnesses
        self.held.append(Hold(plots.kernel.now + ns(lag), place, names))
        if plots.forgetful and random.chance(0.5):
            plots.restart_others(names[0], lag + self.clients.pace * random.random())

    def let_go(self, hold: Hold) -> Steps:
        self.held.remove(hold)
        if left := self.clients.left(hold.earliest):
            yield left
        self.plots.run.lift(hold.place)
        yield 0.0  # a replay would not know the order of what happens at the same time
        if not self.absent():
            self.clients.witnesses = ()
