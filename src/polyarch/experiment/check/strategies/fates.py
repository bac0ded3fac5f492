"""What a fog does to a message or a flush that it hits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from polyarch.experiment.check.simulated.moments import BRIEF, Key
from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.climate import Climate
from polyarch.experiment.check.strategies.cuts import Cuts
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import Event, Kept
from polyarch.experiment.check.strategies.troubles import trouble
from polyarch.experiment.check.strategies.windows import can_hold_open, hold_open
from polyarch.runtimes.sim.agenda import ns


class Fates:
    """Those of one schedule."""

    def __init__(self, plots: Outages, climate: Climate, cuts: Cuts) -> None:
        self.plots, self.random, self.clients = plots, plots.random, plots.clients
        self.climate, self.cuts = climate, cuts
        self.blocked: dict[Key, int] = {}
        """Until when the messages after a lost one are lost too."""
        self.held: list[Kept] = []

    # -- of the message --------------------------------------------------------------------------------------

    def lose(self, event: Event) -> None:
        self.plots.tamper(event, "loss", 0.0)
        self._block(event)

    def _block(self, event: Event) -> None:
        plots = self.plots
        if self.blocked.get(event.key, 0) <= plots.kernel.now and self.random.chance(self.climate.blocking):
            self.blocked[event.key] = plots.kernel.now + ns(plots.longest * spread(self.random, 0.05, 0.7))

    def overtake(self, event: Event) -> None:
        """It is as late as some operations take."""
        self._late(event, "reorder", self.clients.pace * spread(self.random, 1.0, 5.0))

    def time_out(self, event: Event) -> None:
        """It arrives about when its caller gives up."""
        self._late(event, "reorder", event.timeout * self.random.between(0.5, 1.1))

    def outdate(self, event: Event) -> None:
        self._late(event, "reorder", self.plots.an_era())

    def copy(self, event: Event) -> None:
        pace = self.clients.pace
        self._late(event, "duplicate", spread(self.random, pace / 5, max(pace, self.plots.longest)))

    def _late(self, event: Event, kind: str, seconds: float) -> None:
        self.plots.tamper(event, kind, seconds if self.plots.may_be_late else BRIEF * self.random.random())

    def hold(self, event: Event) -> None:
        """It arrives just after a request of another process (``overtaken``), or else after an era."""
        if event.key[0] == "answer":  # the kernel would give up on it
            self.time_out(event)
            return
        for kept in self.plots.withhold(event):
            self.held.append(kept)
            self.clients.play(self._expire(kept))
        self._block(event)

    def _expire(self, kept: Kept) -> Steps:
        yield self.plots.an_era()
        self._release([one for one in self.held if one is kept], self.plots.kernel.now + 1e4)

    def overtaken(self, sender: Any, target: Any, arrival: int) -> None:
        """A request leaves one process for another."""
        random, held = self.random, [one for one in self.held if one.event.target is target]
        if any(one.event.sender is not sender for one in held):
            handling = target.spec.flush_ns * random.between(0.0, 2.0) * random.chance(0.5)
            self._release([one for one in held if random.chance(0.5)], arrival + 5e3 + handling)

    def _release(self, some: list[Kept], at: float) -> None:
        for kept in some:
            self.held = [one for one in self.held if one is not kept]
            self.plots.deliver(kept, at + 1e4 * self.random.random())

    def clear(self) -> None:
        """A round is over."""
        self.blocked.clear()
        self._release(self.held, self.plots.kernel.now + 1e4)

    # -- of processes ----------------------------------------------------------------------------------------

    def restart_sender(self, event: Event) -> None:
        """At once, or else shortly before its flush ends."""
        self._restart(event, event.sender, [event.sender.name])

    def restart_all(self, event: Event) -> None:
        self._restart(event, event.sender, self.plots.names)

    def tear(self, event: Event) -> None:
        self._restart(event, event.sender, [event.sender.name], kept=self.random.between(0.01, 1.0))

    def restart_receiver(self, event: Event) -> None:
        """While it handles the message."""
        handling = event.target.spec.flush_ns * 1e-9 * self.random.between(0.0, 2.0)
        self._restart(event, event.target, [event.target.name], self.plots.transit(event) + handling)

    def _restart(
        self, event: Event, process: Any, names: Sequence[str], lag: float = 0.0, kept: float = 0.0
    ) -> None:
        plots = self.plots
        if process.name in plots.own:
            flushing = plots.synced.get(event.key[2], 0) > plots.kernel.now
            lag = lag or (plots.before_sync(event) if flushing else 2e-6)
            plots.strike(event, "crash", names, lag=lag, length=0.0002, amount=kept)
            if self.climate.reacts:
                self.clients.play(self.clients.later(lag + 0.001, self.random.chance(0.6)))

    def die(self, event: Event) -> None:
        self.plots.die(event)

    def clog(self, event: Event) -> None:
        """The next flushes are slow."""
        seconds = self.plots.longest * spread(self.random, 0.02, 0.3)
        self.plots.strike(
            event, "slow_disk", [event.sender.name], lag=1e-6, length=2 * seconds, amount=seconds
        )

    def hold_open(self, event: Event) -> None:
        if can_hold_open(self.plots, event):
            self.clients.play(hold_open(self.plots, event))

    def jump(self, event: Event) -> None:
        """A clock jumps, and visits follow while it repeats the last moments, or just after it skips some."""
        self._trouble(event, "skew")
        if self.climate.reacts:
            self.clients.play(self.clients.stream(4, 5 * self.clients.pace))

    def drift(self, event: Event) -> None:
        self._trouble(event, "drift")

    def overload(self, event: Event) -> None:
        self._trouble(event, "slow_core")

    def _trouble(self, event: Event, kind: str) -> None:
        if self.plots.names:
            trouble(self.plots, event, kind, self.plots.victim(event), 1e-6, self.cuts.length())

    def pause(self, event: Event) -> None:
        """The process that asks."""
        self._stop(event, "pause")

    def cut_off(self, event: Event) -> None:
        self._stop(event, "partition")

    def _stop(self, event: Event, kind: str) -> None:
        plots, name = self.plots, event.ends[0].name
        known = name in plots.own or name in plots.clients_names  # those of pools come and go
        if known and (self.climate.overlaps or plots.kernel.now > self.cuts.whole):
            self.cuts.outage(event, kind, name, self.cuts.length())
