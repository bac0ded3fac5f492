"""The faults of a rush: only a few at a time, and mostly mild ones, so that operations go on succeeding."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import NamedTuple

from polyarch.experiment.check.simulated.moments import BRIEF, LASTING
from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.plots import Event, Plots
from polyarch.experiment.check.strategies.troubles import trouble
from polyarch.experiment.check.strategies.ways import Way

Kind = tuple[str, str]

_NEEDS = {
    "cut": "partition", "isolate": "partition processes", "slow_link": "delay", "jitter": "reorder",
    "hold": "reorder late", "lose": "loss", "copy": "duplicate", "pause": "pause processes", "stall": "pause",
    "restart": "crash processes", "slow_disk": "slow_disk processes", "skew": "skew processes",
}  # fmt: skip
"""For each method of ``Disturbances``, its kind of fault, and what else it needs."""
KINDS = frozenset(needed.split()[0] for needed in _NEEDS.values())
"""The kinds of faults that they use."""


class Trap(NamedTuple):
    """It waits for the events of one kind."""

    strike: Callable[[Event], None]
    share: float
    """Of these events."""
    once: bool


class Disturbances:
    """Those of one schedule.  Each method that takes seconds begins one that lasts for so long."""

    def __init__(self, plots: Plots) -> None:
        self.plots, self.random = plots, plots.random
        self.traps: dict[Kind, Trap] = {}
        self.messages: dict[Kind, None] = {}
        self.links: dict[tuple[str, str], bool] = {}
        """Those that messages have taken, and whether they connect two of the system's processes."""
        self.places: list[int] = []
        """Of the faults that ``end`` lifts."""
        kinds = {*plots.kinds, *["processes"] * bool(plots.names), *["late"] * plots.may_be_late}
        possible = [getattr(self, name) for name, needs in _NEEDS.items() if kinds.issuperset(needs.split())]
        self.chosen = [one for one in possible if self.random.chance(0.5)] or possible

    def sees(self, way: Way) -> None:
        """The first message takes a way."""
        if not way.spared and way.sender is not way.target:
            self.messages[way.kind] = None
            self.links[way.sender.name, way.target.name] = way.inner

    def series(self, seconds: float) -> Steps:
        """One after another, each of about so many seconds."""
        random, longest = self.random, math.inf if "lasting" in self.plots.kinds else 0.9 * LASTING
        yield seconds * random.random() / 2
        while self.chosen and not self.plots.full:
            yield from random.choice(self.chosen)(min(longest, seconds * spread(random, 0.4, 2.5)))
            yield seconds * random.random() / 2

    def catch(self, event: Event) -> None:
        """A message leaves for which there is a trap."""
        trap = self.traps[kind := event.key[:2]]
        if not self.plots.full and self.random.chance(trap.share):
            trap.strike(event)
            if trap.once:
                del self.traps[kind]

    def end(self) -> Steps:
        self.traps.clear()
        self.chosen = []
        while self.places:
            yield from self.plots.lifted(self.places.pop(), 0.0)

    # -- of links and processes ------------------------------------------------------------------------------

    def cut(self, seconds: float) -> Steps:
        return self._of_a_link("partition", seconds, 1.0, self.random.chance(0.4))

    def slow_link(self, seconds: float) -> Steps:
        return self._of_a_link("delay", seconds, min(1.0, seconds * self.random.random()), False)

    def isolate(self, seconds: float) -> Steps:
        """Clients still reach the process."""
        name = self.random.choice(self.plots.names)
        if others := [other for other in self.plots.names if other != name]:
            yield from self._lasting("partition", [name], others, seconds, 1.0, True)

    def pause(self, seconds: float) -> Steps:
        return self._lasting("pause", [self.random.choice(self.plots.names)], (), seconds, 0.0, False)

    def slow_disk(self, seconds: float) -> Steps:
        name, flush = self.random.choice(self.plots.names), min(0.6, seconds * self.random.random())
        return self._lasting("slow_disk", [name], (), seconds, flush, False)

    def skew(self, seconds: float) -> Steps:
        trouble(self.plots, None, "skew", self.random.choice(self.plots.names), 1e-6, min(1.0, seconds))
        yield seconds

    def _of_a_link(self, kind: str, seconds: float, amount: float, both_ways: bool) -> Steps:
        """As a rule between the system's processes, because a client that waits makes no visits."""
        any_link = self.random.chance(0.2)
        if links := [link for link, inner in self.links.items() if inner or any_link] or [*self.links]:
            one, other = self.random.choice(links)
            yield from self._lasting(kind, [one], [other], seconds, amount, both_ways)

    def _lasting(
        self, kind: str, one: Sequence[str], other: Sequence[str], seconds: float, amount: float, both: bool
    ) -> Steps:
        place = self.plots.strike(
            None, kind, one, other, lag=1e-6, length=seconds, amount=amount, both_ways=both, open_ended=True
        )
        self.places.append(place)
        yield seconds

    # -- of one kind of messages -----------------------------------------------------------------------------

    def jitter(self, seconds: float) -> Steps:
        """They are late, but as a rule their callers still wait."""
        most = seconds if self.plots.may_be_late else BRIEF

        def strike(event: Event) -> None:
            self.plots.tamper(event, "reorder", min(most, event.timeout) * self.random.random() ** 2)

        return self._trap(strike, seconds, once=False)

    def hold(self, seconds: float) -> Steps:
        def strike(event: Event) -> None:
            factor = self.random.between(*self.random.choice(((0.3, 1.0), (1.0, 2.0))))
            late = seconds if self.random.chance(0.33) else min(event.timeout, LASTING / 2) * factor
            self.plots.tamper(event, "reorder", late)

        return self._trap(strike, seconds, once=True)

    def lose(self, seconds: float) -> Steps:
        return self._trap(lambda e: self.plots.tamper(e, "loss", 0.0), seconds, self.random.chance(0.7))

    def copy(self, seconds: float) -> Steps:
        def strike(event: Event) -> None:
            most = seconds if self.plots.may_be_late else BRIEF
            self.plots.tamper(event, "duplicate", most * self.random.random() ** 2)

        return self._trap(strike, seconds, self.random.chance(0.5))

    def stall(self, seconds: float) -> Steps:
        """The process that asks pauses."""
        plots = self.plots

        def strike(event: Event) -> None:
            if (name := event.ends[0].name) in plots.own or name in plots.clients_names:
                place = plots.strike(event, "pause", [name], lag=1e-6, length=seconds, open_ended=True)
                self.places.append(place)

        return self._trap(strike, seconds, once=True)

    def restart(self, seconds: float) -> Steps:
        def strike(event: Event) -> None:
            process, lag = self.plots.handler(event)
            if process.name in self.plots.own:
                length = self.random.choice((0.0002, 0.0002, min(1.0, seconds)))
                self.plots.strike(event, "crash", [process.name], lag=lag, length=length)

        return self._trap(strike, seconds, once=True)

    def _trap(self, strike: Callable[[Event], None], seconds: float, once: bool) -> Steps:
        if self.messages:
            kind = self.random.choice([*self.messages])
            self.traps[kind] = trap = Trap(strike, self.random.choice((0.2, 0.5, 1.0)), once)
            yield seconds
            if self.traps.get(kind) is trap:
                del self.traps[kind]
