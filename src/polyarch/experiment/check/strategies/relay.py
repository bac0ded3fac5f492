"""Relays: each process that takes over is soon stopped, and the one before it returns.

Other plots wait until the system works again, by when it has repaired most of what they did.  Here one term
is left half done for the next, so the replicas hold the remains of several, as in Figure 8 of the Raft paper.
Each leg of a relay has a goal, at which it ends:

* ``steps``: a few flushes, or kinds of messages that their senders have not sent since their last flush.
  Drăgoi and others choose faults in a similar way ("Testing consensus implementations using communication
  closure", OOPSLA 2020).
* ``strand``: a leader takes over, or begins a client's change.  Nobody hears of it, and often the client
  leaves with it.
* ``finish``: a visit succeeds, if possible an old one, because a new one would repair what is left.
"""

from __future__ import annotations

from polyarch.experiment.check.simulated.moments import Arrivals
from polyarch.experiment.check.strategies.clients import Doze, Steps
from polyarch.experiment.check.strategies.holds import Hold, Holds
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import ALL, OTHERS, Event
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns

_GOALS = ("steps", "strand strand finish", "strand strand finish steps", "strand strand finish steps")
"""Choices for the choices of a relay."""
_STEPS = 6.0  # the most in one leg
_FLUSH, _REQUEST, _ANSWER, _SUCCESS = 0.7, 0.6, 0.3, 2.0  # how many steps each counts as
_AT_ONCE = ns(0.0001)  # within which a process begins what it was asked for


class Relay:
    """One round."""

    def __init__(self, plots: Outages, has_leader: bool) -> None:
        """``has_leader``: there are heartbeats that only one process sends."""
        self.plots, self.random, self.clients = plots, plots.random, plots.clients
        self.holds, self.has_leader = Holds(plots), has_leader
        self.goal = ""
        """Of this leg, until it is reached."""
        self.steps = 0.0
        """How many are left."""
        self.since = 0
        """Steps count from this time, when the messages of the last leg have arrived."""
        self.sent: dict[str, set[tuple[str, str]]] = {}
        """The kinds of messages of each process since its last flush in this leg."""
        self.driver = self.leader = plots.clients.serving
        """The processes that have last asked others, and last sent a leader's heartbeat."""
        self.asked: dict[str, tuple[int, str]] = {}
        """When the last request for work reaches each process, and from whom."""
        self.stranded: tuple[int, list[str]] = (0, [""])
        """When a process was last stranded, and its side, of which it is the first."""
        self.earlier: list[Hold] = []
        """Those that end with this leg."""
        self.over = False

    def run(self) -> Steps:
        random, clients, plots, holds = self.random, self.clients, self.plots, self.holds
        goals = random.choice(_GOALS).split() if {"loss", "partition"} <= {*plots.kinds} else ["steps"]
        for leg in range(3 + random.below(5)):
            self.goal = goal = random.choice([goal for goal in goals if leg or goal != "finish"])
            self.steps, self.sent = _STEPS * random.between(0.01, 1.0 if leg else 0.5), {}
            self.earlier = list(holds.held)
            yield from self.work()
            if self.goal:
                self.remove(None)
            yield 1e-6
            for hold in self.earlier:
                yield from holds.let_go(hold)
            if goal == "steps" and clients.witnesses and random.chance(0.35):  # which it cannot complete
                clients.start(False, clients.witnesses[:1])
            if plots.full:
                break
        if random.chance(0.7):
            yield from clients.insist(True, plots.longest)
            yield from clients.sweep(clients.witnesses)
        while holds.held:
            yield 0.0
            yield from holds.let_go(holds.held[0])
        plots.outages_over, self.over = plots.outages_over + 1, True

    def work(self) -> Steps:
        """Clients try until the leg's goal is reached, or for as long as an outage lasts."""
        random, clients, plots, holds = self.random, self.clients, self.plots, self.holds
        in_vain = holds.is_hopeless() and random.chance(0.7)
        until = plots.kernel.now + ns(plots.longest * (0.15 if in_vain else 1.0))
        visits = list(clients.pending.values()) if self.goal == "finish" else []
        again, pause = plots.kernel.now + ns(0.6 * plots.longest) * bool(visits), clients.pace
        while self.goal and (left := clients.left(until)):
            if any(visit.ok for visit in visits):
                plots.needed -= holds.absent()
                self.steps, self.driver = self.steps - _SUCCESS, clients.serving
                if self.steps <= 0 or self.goal == "finish":
                    return
                visits, again, pause = [], 0, clients.pace
            if plots.kernel.now >= again:
                waiting = self.goal != "finish" and any(visit.ok is None for visit in visits)
                if not waiting or (self.goal == "steps" and len(clients.pending) < 3):
                    visits += filter(None, [clients.start(self.goal != "strand" and random.chance(0.25))])
                pause = min(3 * pause, 0.15 * max(1.0, plots.longest))
                again = plots.kernel.now + ns(pause) * (1 + 4 * (self.goal == "finish"))
            yield Doze(min(left, clients.left(again)))
        if self.goal == "steps" and len(holds.held) == 1 and not self.sent:
            plots.needed |= holds.absent()

    def springs(self, way: Way, answers: bool, arrivals: Arrivals) -> bool:
        """A message leaves, or a flush begins.  Returns whether it is to be caught."""
        name, now = way.sender.name, self.plots.kernel.now
        if self.stranded[0] == now and self.stranded[1][0] == name:  # before its partition begins
            return way.inner and way.asks
        if not self.goal or way.chatter or name in self.holds.absent():
            return False
        takes_over = way.leads and not self.leader and now >= self.since
        self.leader = name if way.leads else self.leader
        if takes_over and self.goal == "strand" and self.random.chance(0.5):
            return True
        if self.goal == "steps":
            return way.inner and now >= self.since and self.step(way, answers)
        if self.goal != "strand" or answers:
            return False
        if way.request and arrivals and (not way.ours or way.target.name == self.leader):
            self.asked[way.target.name] = arrivals[0], name
        begins = way.inner and name in self.asked and 0 <= now - self.asked[name][0] < _AT_ONCE
        return begins and (name == self.leader or not self.has_leader)

    def step(self, way: Way, answers: bool) -> bool:
        """Returns whether it is the last one."""
        name = way.sender.name
        if way.kind[0] == "flush":
            self.steps, self.sent[name] = self.steps - _FLUSH, set()
        elif way.kind not in (kinds := self.sent.setdefault(name, set())):
            kinds.add(way.kind)
            self.steps -= _ANSWER if answers else _REQUEST
            self.driver = self.driver if answers else name
        return self.steps <= 0

    def catch(self, event: Event) -> None:
        random, plots = self.random, self.plots
        if self.goal == "steps":
            if event.arrivals and "loss" in plots.kinds and random.chance(0.6):
                plots.keep(event, random.choice((ALL, OTHERS, OTHERS)), [])
            self.remove(event)
            return
        if self.goal:
            self.strand(event)
        if event.target.name not in self.stranded[1]:
            plots.tamper(event, "loss", 0.0)

    def strand(self, event: Event) -> None:
        plots, side = self.plots, self.plots.minority(event.sender.name)
        _, asker = self.asked.get(side[0], (0, side[0]))
        outside = [name for name in plots.names if name not in side]
        inside = [*side, asker] if asker not in plots.own and self.random.chance(0.7) else side
        if inside is not side or not outside:
            outside += [client for client in plots.clients_names if client not in inside]
        place = plots.strike(
            event, "partition", inside, outside, lag=1e-6, length=4 * plots.longest, amount=1.0,
            both_ways=True, open_ended=True,
        )  # fmt: skip
        self.holds.held.append(Hold(plots.kernel.now + ns(1e-6), place, side))
        self.stranded = plots.kernel.now, side
        self.end_leg()

    def remove(self, event: Event | None) -> None:
        """Stop the driver, as a rule."""
        random, present = self.random, self.holds.present() or self.plots.names
        name = self.driver if self.driver in present and random.chance(0.85) else random.choice(present)
        kind = "partition" * ("partition" in self.plots.kinds and random.chance(0.5))
        self.holds.remove(event, self.plots.minority(name), 1e-6, kind)
        self.end_leg()

    def end_leg(self) -> None:
        self.goal = self.driver = self.leader = ""
        self.since = self.plots.kernel.now + ns(2 * self.clients.pace * self.random.chance(0.9))
        self.clients.wake()
