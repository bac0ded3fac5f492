"""Notices when two processes act as the leader at once, and sends clients to both.

That is no error in itself, because a deposed leader needs time to learn of it.  But clients stay with a
process that answers them, so they rarely meet its rival before the next fault has ended the rivalry.
"""

from __future__ import annotations

import collections

from polyarch.experiment.check.strategies.clients import Doze, Pending, Steps
from polyarch.experiment.check.strategies.plots import Plots
from polyarch.runtimes.sim.agenda import ns

_TRIALS = 5  # in one schedule
_ORDERS = (("near c", "far r", "far c", "near r"), ("near c", "far c", "near r", "far r"))
"""Changes and reads by a client of the process that serves, and by one of its rival."""


class Rivals:
    """The senders of a leader's heartbeats in one schedule."""

    def __init__(self, plots: Plots, patience: float) -> None:
        """``patience``: seconds for a client to find the rival."""
        self.plots, self.clients, self.patience = plots, plots.clients, patience
        self.trials = _TRIALS * ("partition" in plots.kinds)
        """How many more there may be."""
        self.turns: dict[tuple[str, str], list[str]] = collections.defaultdict(list)
        """The senders of each kind to each receiver, none twice in a row."""
        self.until: dict[str, int] = {}
        """Until when each sender counts as a leader."""
        self.calm = 0
        """The time before which no trial begins."""

    def beats(self, name: str, sender: str, target: str, period: float) -> None:
        """A heartbeat leaves.  Two processes are rivals if each has twice followed the other."""
        now, turns = self.plots.kernel.now, self.turns[name, target]
        self.until[sender] = now + ns(2 * period)
        if turns and turns[-1] == sender:
            return
        turns.append(sender)
        if len(turns) >= 4 and turns[-4:-2] == turns[-2:] and self.leads(rival := turns[-2]):
            turns.clear()
            if self.trials and not self.clients.alone and now > self.calm:
                pair = (sender, rival) if sender == self.clients.serving else (rival, sender)
                self.clients.interrupt(self.trial(*pair, period))

    def leads(self, name: str) -> bool:
        return self.plots.kernel.now < self.until[name]

    def trial(self, serving: str, rival: str, period: float) -> Steps:
        """One client is cut off from the process that serves.  It and another one change a subject and read
        it, for as long as the rival goes on."""
        plots, clients, homes = self.plots, self.clients, self.clients.homes
        idle = plots.run.free_clients()
        if len(idle) < 2:
            return
        idle.sort(key=lambda client: (homes.get(client) == serving) - (homes.get(client) == rival))
        self.trials -= 1
        clients.most += 5
        place = plots.strike(
            None, "partition", [plots.clients_names[idle[0]]], [serving], lag=1e-6, length=3 * self.patience,
            amount=1.0, open_ended=True,
        )  # fmt: skip
        end = plots.kernel.now + ns(self.patience)
        subjects: set[str] = set()
        for side, kind in map(str.split, plots.random.choice(_ORDERS)):
            yield 0.0
            client = idle[0] if side == "far" else idle[-1]
            visit = clients.start(kind == "r", [client], subjects)
            if side == "far" and homes.get(client) != rival:
                yield from self.search(visit, rival, end, period)
            else:
                yield from clients.wait(visit, 5 * clients.pace)
            if not self.leads(rival):
                break
        if clients.latest == plots.kernel.now:  # a replay would not know whether that visit came first
            yield 0.0
        plots.run.lift(place)
        self.calm = plots.kernel.now + ns(self.patience / 2)
        yield 0.0

    def search(self, visit: Pending | None, rival: str, end: int, period: float) -> Steps:
        """Wait for a client that first has to give up on other processes."""
        while visit and visit.ok is None and (left := self.clients.left(end)) and self.leads(rival):
            yield Doze(min(period, left))
