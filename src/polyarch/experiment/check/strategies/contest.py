"""A contest: a few visits compete for a system's first decision, and one minority after another is cut off.

Other schedules let a first change succeed before any fault.  But if a system decides once (``finality.py``),
nothing can go wrong after that.  So contests begin at once, and are short.  In each *turn*, a process begins
a new step of the protocol, reaches only some of the others with it, and is cut off, while the rest get
another visit.  Whoever knows the decision stays cut off.  What was kept back arrives in later turns.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from polyarch.core import Random
from polyarch.core.relay import choices
from polyarch.experiment.check.simulated.execute import Performance
from polyarch.experiment.check.simulated.moments import Arrivals
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.clients import Doze, Pending, Steps
from polyarch.experiment.check.strategies.plots import Event
from polyarch.experiment.check.strategies.stage import Stage
from polyarch.experiment.check.strategies.strays import Strays
from polyarch.experiment.check.strategies.support.profile import routine
from polyarch.experiment.check.strategies.themes import Theme
from polyarch.experiment.check.strategies.ways import Way
from polyarch.runtimes.sim.agenda import ns

_IF_VISITS_DECIDE, _IF_THEY_ASK, _OF_AN_OWN_JOB = 0.9, 0.7, 0.1  # of the schedules
_ANSWERS, _VISITS, _WAITS = 3, 20, 4  # after so many, or so many waits in vain, it is over
_LAST = 0.03  # of the load, in which nothing begins


def decides_once(setting: Setting) -> bool:
    """Whether the search takes its system to do so."""
    return not setting.faults and routine(setting).finality is not None


def is_a_contest(setting: Setting, seed: int) -> bool:
    """Whether a seed's schedule is one."""
    if setting.faults or not setting.has_own_job:
        return False
    finality = routine(setting).finality
    share = _OF_AN_OWN_JOB if finality is None else _IF_VISITS_DECIDE if finality.by_visits else _IF_THEY_ASK
    return Random(seed).fork("contest").chance(share)


class Contest(Stage):
    """The adversary of one schedule."""

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        random, kinds = self.random, self.plots.kinds
        if random.chance(0.85):
            self.machines = []
        self.opening = msgspec.structs.replace(self.opening, vigilant=True)
        self.strays = Strays(self.plots)
        self.eagerness = (random.choice((0.0, 0.0, 0.1)), random.choice((0.2, 0.35, 0.5)))
        """How likely a step begins a turn: if it has come in an earlier one, and if it has not."""
        self.reach = random.choice((0.0, 0.25, 0.5, 0.5))
        """The share of the others that such a step reaches."""
        self.stall = random.choice(("", "", "", "", "", "pause", "pause", "crash"))
        """What happens to its process, apart from being cut off."""
        self.restarts = random.choice((0.0, 0.3, 0.6)) * ("crash" in kinds and bool(self.plots.names))
        """How likely a turn begins with one."""
        self.gap = random.choice((0.002, 0.006, 0.03))
        self.wait = min(self.scale * random.choice((0.3, 0.6, 1.5)), setting.duration / 4)
        """Seconds between two visits, and without progress before another."""
        self.turns = random.choice((2, 3, 3, 5, 8))
        """How many are left."""
        words = self.usual.finality.last_words if self.usual.finality else ()
        self.last_word = words[-self.strays.can_keep] if words and random.chance(0.7) else ()
        """The step at which the decision can still be kept from the others."""
        self.among_servers = bool(self.usual.work or self.usual.heartbeats)
        """Whether the protocol runs among them.  Then clients reach every one."""
        self.steps: dict[tuple[str, str], int] = {}
        """The kinds of requests so far, each with the last turn that had it."""
        self.broadcast: tuple[int, Sequence[str], float] = (0, (), 0.0)
        """The step that began this turn: when it left, its key without a receiver, and its reach."""
        self.apart: list[str] = []
        """The processes that are cut off."""
        self.knows = ""
        """The one that has the decision."""
        self.outages: list[int] = []
        """The places of the faults that last for this turn."""
        self.turn = self.answers = self.until = 0

    def begin(self, run: Performance) -> None:
        """The nodes may begin by themselves, before any visit."""
        super().begin(run)
        self.until, self.clients.served = run.end - ns(_LAST * self.opening.duration), self.served
        if self.random.chance(0.35):
            self.begin_turn(None, "")

    def prelude(self) -> Steps:
        return iter(())

    def lulls(self) -> None:
        return None

    def series(self, timed: bool) -> Steps:
        return self.round()

    def round(self) -> Steps:
        random, clients, plots = self.random, self.clients, self.plots
        for apart in (False, True, None)[: random.choice((2, 3))]:
            self.visit(apart)
            yield random.exponential(self.gap)
        waits = 0
        while (
            clients.left(self.until) and self.answers < _ANSWERS and clients.made < _VISITS and not plots.full
        ):
            before, until = (self.turn, self.answers), min(self.until, self.kernel.now + ns(self.wait))
            while (left := clients.left(until)) and before == (self.turn, self.answers) and clients.pending:
                yield Doze(left)
            if (waits := (waits + 1) * (before == (self.turn, self.answers))) == _WAITS:
                break
            if waits == _WAITS // 2 and (self.turns > 0 or not self.answers):
                self.begin_turn(None, "")
            yield random.exponential(self.gap)
            for apart, chance in (False, 1.0 if self.turn == before[0] else 0.6), (True, 0.2):
                if random.chance(chance):
                    self.visit(apart)
                    yield 0.0
        yield min(clients.pace, clients.left(self.run.end) / 2)
        self.until = 0
        self.end_outages()
        self.strays.release(lambda event: True, 0.0)
        yield 0.001

    def visit(self, apart: bool | None) -> None:
        """``apart``: whether it should go to a server that is cut off, if it could go to any."""
        random, directory = self.random, self.kernel.directory
        if (idle := self.run.free_clients()) and self.clients.left(self.until):
            servers = choices(self.run.session.system.client)
            wanted = [one for one in servers if (directory[one].process.name in self.apart) == apart]
            client = random.choice(idle)
            self.apart = [name for name in self.apart if name != self.plots.clients_names[client]]
            self.clients.send(client, next(self.clients.source, ()), server=random.choice(wanted or [""]))

    def served(self, visit: Pending, answer: Any) -> None:
        """The first answer may be the decision.  Further ones of the same process tell nothing."""
        if answer in (None, "") or (self.answers and self.knows and self.clients.serving == self.knows):
            return
        self.answers += 1
        if self.answers == 1 and self.clients.left(self.until):
            self.knows = self.knows or (self.clients.serving if self.among_servers else "")
            if self.knows not in self.apart:
                self.begin_turn(None, "")

    def begin_turn(self, event: Event | None, stopped: str) -> None:
        """Cut off another minority, with the process that is ``stopped`` if there is room for it."""
        random, plots, names = self.random, self.plots, self.plots.names
        self.turn, self.turns = self.turn + 1, self.turns - 1
        self.end_outages()
        wanted = dict.fromkeys((self.knows, stopped, *random.sample(names, len(names))))
        clients = [name for name in self.apart if name not in plots.own and random.chance(0.7)]
        clients += [stopped] * (stopped in plots.clients_names)
        self.apart = [name for name in wanted if name in plots.own][: max(1, (len(names) - 1) // 2)] + clients
        self.stop_processes(event, stopped)
        if not self.strays.can_keep and "partition" in plots.kinds:
            others = [*names, *(() if self.among_servers else plots.clients_names)]
            if (others := [name for name in others if name not in self.apart]) and self.apart:
                self.outage(event, "partition", self.apart, others, 8 * self.wait)
        self.strays.perhaps_release(lambda kept: not self.are_apart(kept.sender.name, kept.target.name))
        self.clients.wake()

    def stop_processes(self, event: Event | None, stopped: str) -> None:
        """Perhaps this one stalls, or some restart."""
        random, plots, names = self.random, self.plots, self.plots.names
        may_stall = stopped in plots.own or (stopped in plots.clients_names and self.stall == "pause")
        if may_stall and self.stall in plots.kinds and random.chance(0.7):
            self.outage(event, self.stall, [stopped], (), self.wait * random.between(0.5, 3.0))
        elif random.chance(self.restarts):
            alone = [stopped] if stopped in plots.own else names
            victims = random.choice((names, [random.choice(names)], alone))
            plots.strike(event, "crash", victims, lag=random.choice((2e-6, 0.003)), length=0.0002)

    def outage(
        self, event: Event | None, kind: str, names: Sequence[str], others: Sequence[str], seconds: float
    ) -> None:
        """It ends with this turn at the latest."""
        cut = kind == "partition"
        place = self.plots.strike(
            event, kind, names, others, lag=2e-6, length=seconds, amount=float(cut), both_ways=cut,
            open_ended=True,
        )  # fmt: skip
        self.outages.append(place)

    def end_outages(self) -> None:
        while self.outages:
            self.clients.play(self.plots.lifted(self.outages.pop(), 0.0))

    def are_apart(self, *ends: str) -> bool:
        """Whether a message between these processes is kept back."""
        concerned = not self.among_servers or self.plots.own.issuperset(ends)
        return concerned and any(name in self.apart for name in ends)

    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        if method is None:
            return arrivals
        key, now = (kind, method.name, sender.address, target.address), self.kernel.now
        way, gap = self.note(key, sender, target)
        spared = way.spared or (self.among_servers and not way.inner)
        if spared or now >= self.until or gap < 4 or not arrivals or self.plots.full:
            return arrivals
        event = Event(
            key, gap, way.sender, way.target, self.timeout_of(method), arrivals, kind == "answer", value
        )
        is_step = way.asks or not self.strays.can_keep
        if is_step and way.sender.name not in self.apart and self.steps.get(way.kind) != self.turn:
            self.step(way, event)
        if self.broadcast[:2] == (now, key[:3]):
            kept = not self.random.chance(self.broadcast[2])
        else:
            kept = self.are_apart(way.sender.name, way.target.name)
        if kept:
            self.strays.keep(event)
        else:
            self.strays.let_pass(event, way)
        return event.arrivals

    def step(self, way: Way, event: Event) -> None:
        """The first message of its kind in this turn.  A partition would come too late for it, but not for
        what its receiver does next."""
        random, is_new = self.random, way.kind not in self.steps
        self.steps[way.kind] = self.turn
        tells = way.kind == self.last_word and not self.knows and self.turns > -3
        if tells or (self.turns > 0 and random.chance(self.eagerness[is_new])):
            stopped = way.sender if self.strays.can_keep or random.chance(0.3 * (not tells)) else way.target
            secret = tells and random.chance(0.5)
            if secret and stopped.name in self.plots.own:
                self.knows = stopped.name
            self.broadcast = self.kernel.now, way.key[:3], self.reach * (not secret)
            self.begin_turn(event, stopped.name)
