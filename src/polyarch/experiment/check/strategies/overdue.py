"""Overdue messages: an exchange is held up, and arrives when the others have gone on without its asker.

This is how fencing, leases, read indexes and elections fail: a request or an answer was right when it was
sent, and is believed when it no longer is.  Nothing else is disturbed meanwhile, so nearly every round gets
to its end.  A held request is lost until it is let go, and only then becomes a late one in the schedule.  The
lateness of an answer to a call is chosen in advance, because it must come before the caller gives up.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from polyarch.experiment.check.simulated.moments import Arrivals
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import ALL, ONE, OTHERS, Event, Kept
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns

NEEDS = frozenset({"delay", "reorder", "loss", "partition"})
"""Kinds of faults."""
_TWISTS = {
    True: "- - - - - - - successor successor forget restart free",
    False: "- - - successor successor forget forget restart free free mute pause",
}
"""Choices for an answer, and for a request.  Each spoils most of what the others find, so there is only one:

* ``successor``: the process that has taken over is cut off as the asker returns.
* ``forget``: the receivers restart before the messages arrive.  ``restart``: the others do so at once.
* The asker is not cut off (``free``), can still receive (``mute``), or is paused instead (``pause``).
"""


class Overdue:
    """One exchange."""

    def __init__(self, plots: Outages, alone: bool) -> None:
        """``alone``: the system's processes do not talk to each other in their ordinary work."""
        self.plots, self.random, self.clients, self.alone = plots, plots.random, plots.clients, alone
        self.prey = ""
        """What is to be caught: a ``request``, an ``answer``, or nothing."""
        self.broadcast: tuple[object, ...] = ()
        self.asker = self.twist = ""
        self.kept: list[Kept] = []
        self.awaited: dict[Any, int] = {}
        """How many more kinds of requests from others each receiver gets before the one that is held."""
        self.heard: set[tuple[str, Any]] = set()
        self.went_on = self.over = False

    def hunt(self, patience: float) -> Steps:
        """Begin a visit, and catch one of its exchanges, or else a heartbeat within so many seconds."""
        random, clients = self.random, self.clients
        self.prey = random.choice(("request", "answer"))
        reading = random.chance(0.6 if self.prey == "answer" else 0.15)
        visit = clients.start(reading)
        if random.chance(0.15):
            yield clients.pace * random.random() / 4
            clients.start(random.chance(0.3))
        yield from clients.wait(visit, 2 * clients.pace)
        until = self.plots.kernel.now + ns(patience)
        while self.prey and (left := clients.left(until)):
            yield Doze(left)
        self.over, self.prey = bool(self.prey), ""

    def springs(self, way: Way, answers: bool, arrivals: Arrivals) -> bool:
        """A message leaves.  Returns whether it is the one to catch."""
        if not arrivals:
            return False
        if self.awaited.get(way.target) and way.asks and not way.chatter:
            self.overtaken(way, arrivals[-1])
        if self.prey != ("answer" if answers else "request") or not (way.inner or self.alone):
            return False
        if not (answers or way.request) or self.broadcast == (now := (self.plots.kernel.now, way.key[:3])):
            return False
        self.broadcast = now
        return self.random.chance(0.05 if way.chatter else 0.45)

    def catch(self, event: Event) -> None:
        self.prey, self.asker = "", event.ends[0].name
        twist = self.random.choice(_TWISTS[event.answers].split())
        needs = {"forget": "crash", "pause": "pause"}.get(twist, "loss")
        self.twist = twist if needs in self.plots.kinds else "-"
        self.clients.wake()
        self.plots.direct(self.unfold(event))

    def overtaken(self, way: Way, arrival: int) -> None:
        """A held request arrives in the middle of a recovery, just after one of its requests."""
        if way.sender.name == self.asker or (way.key[1], way.target) in self.heard:
            return
        self.heard.add((way.key[1], way.target))
        self.awaited[way.target] -= 1
        if not self.awaited[way.target]:
            flush, at = way.target.spec.flush_ns, arrival + self.random.between(3e3, 2e4)
            if self.twist == "forget" and way.target.name in self.plots.own:
                lag = (at + 1.05 * flush - self.plots.kernel.now) * 1e-9
                self.plots.strike(None, "crash", [way.target.name], lag=lag, length=1e-5)
                at += 2.2 * flush + 5e4
            self.let_go(at, way.target)

    def let_go(self, at: float, target: Any = None) -> None:
        """What is held for a process, or for all, arrives at about this time."""
        for one in [one for one in self.kept if target in (None, one.event.target)]:
            self.kept.remove(one)
            self.plots.deliver(one, at + 1e4 * self.random.random())

    def hold(self, event: Event) -> int:
        """Hold up this message and those like it.  Returns when they arrive, if that is decided."""
        plots, random, now = self.plots, self.random, self.plots.kernel.now
        shares = random.choice((ALL, ALL, ALL, OTHERS) if event.answers else (ALL, OTHERS, ONE))
        if event.key[0] == "answer":
            due, late = now + ns(plots.transit(event)), event.timeout * random.between(0.6, 0.97)
            plots.ensnare(event, shares, "reorder", late)
            return due + ns(late)
        plots.keep(event, shares, self.kept)
        return 0

    def cut(self, event: Event, lag: float, witnesses: Sequence[int]) -> int | None:
        """Keep the asker from the others, and often from most clients.  Returns the place of the fault."""
        plots, name = self.plots, self.asker
        if self.twist == "free":
            return None
        if self.twist == "pause":
            return plots.strike(event, "pause", [name], lag=1e-6, length=2.5 * plots.longest, open_ended=True)
        far = name in plots.own and self.random.chance(0.6)
        clients = [client for at, client in enumerate(plots.clients_names) if far and at not in witnesses]
        return plots.cut_off(event, name, clients, lag, both_ways=self.twist != "mute")

    def unfold(self, event: Event) -> Steps:
        plots, random, clients, name = self.plots, self.random, self.clients, self.asker
        arrival, witnesses = self.hold(event), plots.witnesses_of(name, many=False)
        lag = max(1e-6, clients.pace / 2 * event.answers)  # the other answers are still to come
        place = self.cut(event, lag, witnesses)
        if self.twist == "restart":
            plots.restart_others(name, clients.pace * random.between(0.5, 1.0))
        yield lag
        clients.witnesses = witnesses
        if arrival:
            plots.follow(self.read_before(arrival, witnesses))
        elif not event.answers and random.chance(0.5):
            self.awaited = {one.event.target: 1 + int(random.exponential(1.0)) for one in self.kept}
        patience = plots.longest * (0.15 if place is not None and name in plots.needed else 1.0)
        for visit in random.choice(("c", "cc", "rc")):
            if not (went_on := (yield from clients.insist(visit == "r", patience))):
                plots.needed |= set() if place is None else {name}
                break
        self.went_on, self.awaited = went_on, {}
        if went_on and event.answers and random.chance(0.4):  # it waits for the answers
            yield from clients.wait(clients.start(True, witnesses[:1]), clients.pace / 2)
        yield from self.release()
        yield clients.left(arrival) * went_on + clients.pace * random.random()
        if went_on:
            yield from (
                plots.consult(witnesses, "pause") if self.twist == "pause" else clients.sweep(witnesses)
            )
        yield from self.end(place)

    def read_before(self, arrival: int, witnesses: Sequence[int]) -> Steps:
        """A read at the asker begins so late that its client still waits when the answers arrive."""
        yield self.clients.left(arrival - ns(self.clients.pace * self.random.between(0.3, 1.0)))
        if self.went_on:
            self.clients.start(True, witnesses)

    def release(self) -> Steps:
        plots, held = self.plots, {one.event.target.name for one in self.kept} - {self.asker}
        if self.twist == "forget" and (receivers := [name for name in plots.names if name in held]):
            plots.strike(None, "crash", receivers, lag=1e-6, length=1e-5)
            yield self.clients.pace
        self.let_go(plots.kernel.now + 1e4)

    def end(self, place: int | None) -> Steps:
        """The asker returns.  Sometimes its successor leaves, so that what the others have believed shows."""
        plots, random, clients = self.plots, self.random, self.clients
        clients.witnesses, successor, places = (), clients.serving, [] if place is None else [place]
        yield 0.0
        if self.went_on and successor not in ("", self.asker, *plots.needed) and self.twist == "successor":
            former, places = places, [plots.cut_off(None, successor, plots.clients_names, 1e-6)]
            for one in former:
                yield from plots.lifted(one, 1e-6)
            if not (yield from clients.insist(True, plots.longest)):
                plots.needed |= {successor}
        for one in places:
            yield from plots.lifted(one, 0.0)
        plots.outages_over, self.over = plots.outages_over + 1, True
        yield from clients.later(spread(random, 0.00001, 0.003), random.chance(0.6))
