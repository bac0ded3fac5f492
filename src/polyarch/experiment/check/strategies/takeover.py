"""A takeover that clients notice at once, while the old leader still trusts its lease or its last quorum.

A client that stays with its server learns of an outage only when its call times out, which often takes longer
than a lease lasts.  So here most clients lose the leader first, one after another, and their timeouts are
spread over the outage that follows.
"""

from __future__ import annotations

from polyarch.experiment.check.simulated.schedule import Routine
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.runtimes.sim.agenda import ns


class Takeover:
    """One round."""

    def __init__(self, plots: Outages, usual: Routine) -> None:
        self.plots, self.random, self.clients, self.usual = plots, plots.random, plots.clients, usual
        self.name = plots.clients.serving
        """The process that is replaced."""
        self.subjects: set[str] = set()
        self.places: list[int] = []
        """Of the faults that last until the end of the round."""

    def run(self) -> Steps:
        plots, clients = self.plots, self.clients
        late = "delay" in plots.kinds and self.random.chance(0.5)
        witnesses = plots.witnesses_of(self.name, many=True)[: 1 + late]
        movers = [client for client in plots.run.free_clients() if client not in witnesses]
        if not movers or len(witnesses) <= late:
            return
        clients.witnesses = witnesses
        yield from self.evict(movers)
        yield from self.delay_answers(*witnesses) if late else self.depose(witnesses[0])
        clients.witnesses = ()
        for place in self.places:
            yield from plots.lifted(place, 0.0)
        plots.outages_over += 1

    def evict(self, movers: list[int]) -> Steps:
        """These clients no longer reach the leader, and each begins a change."""
        plots, far = self.plots, [self.plots.clients_names[client] for client in movers]
        self.places.append(
            plots.strike(
                None, "partition", far, [self.name], lag=1e-6, length=3 * plots.longest, amount=1.0,
                open_ended=True,
            )
        )  # fmt: skip
        apart = plots.longest * spread(self.random, 0.2, 0.8) / len(movers)
        for turn, client in enumerate(movers):
            yield apart if turn else 2e-6
            self.clients.start(False, [client], self.subjects)

    def depose(self, witness: int) -> Steps:
        """The others may forget its lease, or its clock may be slow.  A read follows their first change."""
        plots, random, since = self.plots, self.random, self.plots.kernel.now
        self.places.append(plots.cut_off(None, self.name, (), 1e-6))
        if random.chance(0.5):
            plots.restart_others(self.name, self.clients.pace * random.random() + 2e-6)
        elif "drift" in plots.kinds and random.chance(0.5):
            speed = random.between(0.2, 0.9)
            plots.strike(None, "drift", [self.name], lag=2e-6, length=plots.longest, amount=speed)
        yield from self.change(since, since + ns(plots.longest))
        if self.clients.succeeded > since:
            yield from self.clients.sweep([witness] * 3)  # it may choose its server at random

    def delay_answers(self, asker: int, witness: int) -> Steps:
        """The leader's last exchange ends after the others' change.  A read comes before and after that."""
        plots, random, clients = self.plots, self.random, self.clients
        seconds, lag = plots.longest * random.between(0.25, 0.9), 1.5 * clients.pace
        if (timeouts := [one for one in self.usual.timeouts if one < plots.longest]) and random.chance(0.7):
            seconds = random.choice(timeouts) * random.between(0.8, 0.97)
        if self.usual.heartbeats and random.chance(0.4):  # which may renew a lease
            lag += random.choice([*self.usual.heartbeats.values()])
        others, arrival = [name for name in plots.names if name != self.name], plots.kernel.now + ns(seconds)
        plots.strike(None, "delay", others, [self.name], lag=1e-6, length=lag, amount=seconds)
        self.places.append(plots.cut_off(None, self.name, (), lag))
        yield 2e-6
        clients.start(random.chance(0.7), [asker], self.subjects)
        yield lag
        yield from self.change(since := plots.kernel.now, since + ns(plots.longest))
        if clients.succeeded > since:
            yield clients.left(arrival - ns(clients.pace / 2))
            yield from clients.wait(clients.start(True, [witness]), clients.left(arrival) + lag)
            yield clients.left(arrival) + lag
            yield from clients.sweep([witness] * 2)

    def change(self, since: int, until: int) -> Steps:
        """Clients try until one of their changes succeeds.  They do not wait for those that are stuck."""
        clients, apart = self.clients, self.plots.longest * spread(self.random, 0.05, 0.25)
        while left := clients.left(until):
            yield Doze(min(left, apart))
            if clients.succeeded > since:
                return
            clients.start(False, (), self.subjects)
