"""A siege: one fault comes again and again, and the system gets to work in between.

Some damage accumulates: each timeout keeps a slot of a pool, or each reconnection uses up one of the
attempts.  Other schedules have few faults of one kind, and their restarts repair what has leaked.  Whether
the system is stuck in the end is for the aftermath to say.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any, NamedTuple

from msgspec.structs import replace

from polyarch.core import Random
from polyarch.experiment.check.simulated.moments import LASTING, Arrivals
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread, weighted
from polyarch.experiment.check.strategies.lulls import ROOM
from polyarch.experiment.check.strategies.plots import Event
from polyarch.experiment.check.strategies.stage import Stage
from polyarch.experiment.check.strategies.support.profile import routine
from polyarch.experiment.check.strategies.themes import Theme
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns

_SHARE = 0.04  # of the schedules
_WEIGHTS = {"partition": 3.0, "crash": 2.0, "pause": 1.0, "loss": 2.0, "reorder": 1.0, "duplicate": 0.5}
_BLOWS = (8, 160)  # the range of their number
_EVENTS = 8000  # messages and flushes, after which no blow begins
_VISITS = 600  # likewise
_AWAITED = 60  # visits in which the message for the next blow must come
_PATIENCE = 5.0  # seconds in which the system should work again, at the usual scale


def is_a_siege(setting: Setting, seed: int) -> bool:
    """Whether a seed's schedule is one.  Only the user's own nodes get them."""
    if setting.faults or _WEIGHTS.keys().isdisjoint(setting.kinds) or routine(setting).sizes is None:
        return False
    return Random(seed).fork("siege").chance(_SHARE)


class _Blow(NamedTuple):
    kind: str
    way: Way
    """It comes when such a message leaves."""
    victim: str
    """The process that crashes or pauses."""
    factor: float
    """Its length, in timeouts of that message."""


class Siege(Stage):
    """The adversary of one schedule."""

    blows: int

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        self.machines, self.timers, self.budget = [], [], _EVENTS * self.size
        self.opening = replace(self.opening, backlog=True)
        self.blow: _Blow | None = None
        self.blows = 0
        self.armed, self.until = False, 0
        """Whether a blow is due, and when the last one ends."""
        self.crowd = self.random.choice((1, 2, 5))

    def series(self, timed: bool) -> Steps:
        clients, random = self.clients, self.random
        self.run.prolong(ns(ROOM))
        self.end, clients.most = self.run.end, _VISITS
        for _ in range(round(spread(random, 6, 50))):
            yield from self.visit()
        yield self.scale * spread(random, 0.5, 3.0) * random.chance(0.4)  # for the messages that timers send
        self.blow, most = self.chosen(), spread(random, *_BLOWS)
        while self.blow and self.blows < most and self.budget > 0 and clients.made < clients.most:
            before = self.blows
            yield from self.round()
            if self.blows == before or not (yield from self.recovered()):
                break

    def chosen(self) -> _Blow | None:
        """Each kind of message is about as likely, but those of clients matter less."""
        random, plots = self.random, self.plots
        kinds: dict[tuple[str, str], list[Way]] = {}
        for way in self.ways.values():
            if not way.spared and way.sender is not way.target:
                kinds.setdefault(way.kind, []).append(way)
        wanted = {*plots.kinds} - (set() if plots.may_be_late else {"reorder"})
        faults = {kind: weight for kind, weight in _WEIGHTS.items() if kind in wanted}
        if not (kinds and faults):
            return None
        weights = {kind: 1.0 if ways[0].inner else 0.3 for kind, ways in kinds.items()}
        way = random.choice(kinds[weighted(random, weights)])
        ends = [process.name for process in (way.sender, way.target) if process.name in plots.own]
        factor = random.choice((1.1, 1.5, 2.5, 5.0))
        return _Blow(weighted(random, faults), way, random.choice(ends), factor) if ends else None

    def round(self) -> Steps:
        """Visits come before a blow and while it lasts."""
        self.armed = True
        for number in range(_AWAITED):
            if self.armed and self.budget > 0:
                yield from self.visit()
            if self.armed and number % 6 == 5:
                yield Doze(self.scale / 3)
        self.armed = False
        for _ in range(self.crowd - 1):
            yield min(self.clients.left(self.until) / 4, self.clients.pace)
            self.clients.start(False)
        yield self.clients.left(self.until)

    def visit(self) -> Steps:
        clients = self.clients
        yield clients.pace * self.random.random() / 4
        clients.start(self.random.chance(0.2))
        if len(clients.pending) >= self.crowd:
            yield Doze(4 * clients.pace)

    def recovered(self) -> Generator[float, None, bool]:
        """Waits until a change succeeds, and returns whether one does."""
        for factor in (1.0, _PATIENCE):
            if (yield from self.clients.insist(False, factor * self.scale)):
                return True
        return False

    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        self.budget -= 1
        if method is None:
            return arrivals
        key = (kind, method.name, sender.address, target.address)
        (way, gap), blow = self.note(key, sender, target), self.blow
        if not (self.armed and blow and arrivals and gap >= 4 and _is_like(way, blow.way)):
            return arrivals
        timeout = self.timeout_of(method)
        event = Event(key, gap, way.sender, way.target, timeout, arrivals, kind == "answer", value)
        self.strike(event, blow, min(0.9 * LASTING, blow.factor * timeout))
        return event.arrivals

    def strike(self, event: Event, blow: _Blow, seconds: float) -> None:
        plots, ends = self.plots, ([event.sender.name], [event.target.name])
        if blow.kind == "partition":
            plots.strike(event, "partition", *ends, lag=1e-6, length=seconds, amount=1.0, both_ways=True)
        elif blow.kind in ("crash", "pause"):
            plots.strike(event, blow.kind, [blow.victim], lag=1e-6, length=seconds)
        else:
            plots.tamper(event, blow.kind, seconds if plots.may_be_late else 0.001)
        self.armed, self.until, self.blows = False, self.kernel.now + ns(seconds), self.blows + 1
        self.clients.wake()


def _is_like(way: Way, aim: Way) -> bool:
    """Whether it connects the same processes of the system, for any client."""
    ends = (way.sender, aim.sender, aim.ours), (way.target, aim.target, aim.inner or not aim.ours)
    return (
        way.kind == aim.kind and not way.spared and all(one is other or not own for one, other, own in ends)
    )
