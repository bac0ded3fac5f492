"""The outages of a fog.  A system with heartbeats hardly notices single messages, so there one partition
follows another, as a rule around the process that serves clients."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.climate import Climate
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import Event
from polyarch.runtimes.sim.agenda import ns

_SWAP = 0.08  # of the majority's events, after which the sides are swapped


class Cuts:
    """Those of one schedule."""

    def __init__(self, plots: Outages, climate: Climate) -> None:
        self.plots, self.random, self.clients, self.climate = plots, plots.random, plots.clients, climate
        self.until = 0
        """The end of the round."""
        self.whole = 0
        """When the outages so far are over."""
        self.gap = self.random.choice((0.8, 1.2, 1.8))
        """The time from one partition to the next, in lengths of one."""
        self.deposing = self.random.choice((0.6, 0.9))
        """How likely it is around the process that serves."""
        self.dooming = self.random.choice((0.0, 0.7))
        """How likely a client tries a change on the minority's side."""
        self.waiting: Sequence[str] = ()
        """A minority that returns in the middle of what the others do."""
        self.since = 0
        """When the messages from before the last partition have arrived."""

    def length(self) -> float:
        return self.plots.longest * spread(self.random, 0.2, 0.9) * self.climate.span

    def run(self) -> Steps:
        random, clients, plots = self.random, self.clients, self.plots
        if self.climate.cuts and "partition" in plots.kinds and len(plots.names) > 1:
            until = self.until
            while until == self.until and (left := clients.left(until)) and not plots.full:
                deposed = clients.serving and random.chance(self.deposing)
                name = clients.serving if deposed else random.choice(plots.names)
                yield from getattr(self, self.climate.cuts)(name, max(1e-5, min(left, self.length())))

    def outage(self, event: Event | None, kind: str, name: str, length: float) -> None:
        """Pause a process, or cut it off from some or all others, with clients on either side."""
        random, plots = self.random, self.plots
        self.whole = max(self.whole, plots.kernel.now + ns(length))
        far = [other for other in plots.names if other != name]
        far = far if not far or random.chance(0.6) else random.sample(far, 1 + random.below(len(far)))
        far += [client for client in plots.clients_names if client != name and random.chance(0.5)]
        if kind == "pause":
            plots.strike(event, kind, [name], lag=1e-6, length=length)
        elif far:
            self._cut(event, [name], far, length, random.chance(0.6))
        if random.chance(self.climate.forgetting):
            plots.restart_others(name, length * random.choice((0.01, 0.98)) + 2e-6)
        if self.climate.witnessed:
            self.clients.play(self._witness(name, length))

    def _witness(self, name: str, length: float) -> Steps:
        clients = self.clients
        clients.witnesses = witnesses = self.plots.witnesses_of(name, many=False)[:1]
        yield length * self.random.between(0.8, 0.999)
        clients.start(True, witnesses)
        if clients.witnesses is witnesses:
            clients.witnesses = ()

    def _cut(
        self, event: Event | None, one: Sequence[str], other: Sequence[str], length: float, both_ways: bool
    ) -> int:
        return self.plots.strike(
            event, "partition", one, other, lag=1e-6, length=length, amount=1.0, both_ways=both_ways,
            open_ended=True,
        )  # fmt: skip

    def _split(self, minority: list[str], length: float, loyal: Sequence[int] = ()) -> int:
        plots = self.plots
        far = [name for name in plots.names if name not in minority]
        far += [c for at, c in enumerate(plots.clients_names) if at not in loyal and self.random.chance(0.5)]
        return self._cut(None, minority, far, length, True)

    # -- the ways in which partitions follow each other ------------------------------------------------------

    def single(self, name: str, length: float) -> Steps:
        self.outage(None, "partition", name, length)
        yield length * self.gap * self.random.between(0.7, 1.3)

    def links(self, name: str, length: float) -> Steps:
        """Links fail independently, about three at a time."""
        random, count = self.random, len(self.plots.names)
        one, other = random.sample(self.plots.names, 2)
        self._cut(None, [one], [other], length, random.chance(0.5))
        yield length * 3 / (count * (count - 1)) * self.gap * random.between(0.7, 1.3)

    def rotating(self, name: str, length: float) -> Steps:
        """The system is never whole."""
        self._split(self.plots.minority(name), length * self.gap)
        yield length * self.gap + 1e-5

    def shifting(self, name: str, length: float, swap: bool = False) -> Steps:
        """Each partition lasts until the majority has served a client.  Then one of the minority's reads."""
        random, clients, plots = self.random, self.clients, self.plots
        minority, loyal = plots.minority(name), plots.witnesses_of(name, many=False)[:1]
        place, until = self._split(minority, plots.longest, loyal), plots.kernel.now + ns(plots.longest)
        clients.witnesses, self.since = loyal, plots.kernel.now + ns(2 * clients.pace)
        yield 2e-6
        if loyal and random.chance(self.dooming):
            clients.start(False, loyal)
        self.waiting = minority if swap else ()
        while (left := clients.left(until)) and (self.waiting or not swap):
            yield Doze(left)
            if clients.succeeded > self.since:
                if loyal:
                    clients.start(True, loyal)
                yield clients.pace * spread(random, 0.3, 3.0)
                break
        swapped, self.waiting, clients.witnesses = swap and not self.waiting, (), ()
        plots.run.lift(place)
        yield 1e-6 + clients.pace * spread(random, 0.5, 20.0) * (not swapped and random.chance(0.4))

    def swapping(self, name: str, length: float) -> Steps:
        """The same, but most partitions end at one of the majority's events, and its sender is next."""
        yield from self.shifting(name, length, self.random.chance(0.7))

    def sees(self, name: str) -> None:
        """A process sends something other than a heartbeat, or flushes, while a minority is ``waiting``."""
        if self.plots.kernel.now > self.since and name not in self.waiting and self.random.chance(_SWAP):
            self.waiting, self.clients.serving = (), name
            self.clients.wake(at_once=True)
