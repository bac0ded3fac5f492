"""The adversary that follows scripts, and the choice between it, a ``fog``, a ``rush``, a ``contest`` and
``expiries``.

Its rounds consist of a burst of visits, a plot (``scenarios.py``), and reads until the system works again, so
that no later change hides what it has lost.  Each schedule has its own mix (``themes.py``) of three ways to
choose the moment of a plot:

* One of the kinds of messages and flushes of the bursts, so that heartbeats get no more than any other kind.
* News (``news.py``), such as a vote or the first message in a new role.
* A message from a process that has unsynced writes.

In many schedules some kinds of messages are also tampered with throughout the bursts, or quorums are bare
(``quorums.py``), for as long as visits succeed.  In many others, the rounds are overdue exchanges
(``overdue.py``), relays (``relay.py``), takeovers (``takeover.py``) or preemptions (``preemption.py``)
instead, and processes may restart when they have answered (``amnesia.py``).  Any round is interrupted when a
value is on too few disks (``custody.py``), or two processes lead (``rivals.py``), and new messages may bring
copies of old ones with them (``stale.py``).
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Sequence
from typing import Any

from polyarch.core import Random
from polyarch.core.errors import of_a_copy
from polyarch.experiment.check.simulated.execute import Performance, Result, perform
from polyarch.experiment.check.simulated.moments import Arrivals, value_name
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.amnesia import Amnesia
from polyarch.experiment.check.strategies.birth import Birth
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.contest import Contest, is_a_contest
from polyarch.experiment.check.strategies.custody import Custody
from polyarch.experiment.check.strategies.expiries import Expiries, is_of_expiries
from polyarch.experiment.check.strategies.fog import Fog
from polyarch.experiment.check.strategies.news import SILENCE, News
from polyarch.experiment.check.strategies.overdue import NEEDS, Overdue
from polyarch.experiment.check.strategies.plots import Event, Habit
from polyarch.experiment.check.strategies.preemption import Preemptions
from polyarch.experiment.check.strategies.quorums import Quorums
from polyarch.experiment.check.strategies.relay import Relay
from polyarch.experiment.check.strategies.replies import Replies
from polyarch.experiment.check.strategies.rivals import Rivals
from polyarch.experiment.check.strategies.rush import Rush, is_a_rush
from polyarch.experiment.check.strategies.shifts import shifts
from polyarch.experiment.check.strategies.siege import Siege, is_a_siege
from polyarch.experiment.check.strategies.stage import Stage, surge_size
from polyarch.experiment.check.strategies.stale import Stale
from polyarch.experiment.check.strategies.support.probes import probes_for
from polyarch.experiment.check.strategies.support.profile import heartbeats
from polyarch.experiment.check.strategies.takeover import Takeover
from polyarch.experiment.check.strategies.themes import FOG, Theme, theme_of
from polyarch.experiment.check.strategies.timed_faults import draw
from polyarch.experiment.check.strategies.ways import NEVER, Way
from polyarch.runtimes.hints import expect
from polyarch.runtimes.sim.agenda import ns

DRAWN_EVERY = 32
"""One schedule in so many is drawn in advance, with the full duration and the patterns of ``nemesis``."""
_BIRTHS = 0.35  # of the fogs
_SCRIPTED = frozenset({"crash", "pause", "partition", "loss", "reorder", "duplicate"})
"""Scripts need one of these kinds of faults."""

Kind = tuple[str, str]


def attempt(setting: Setting, seed: int, *, hashed: bool = False, of: int = 1) -> Result:
    """Perform the schedule of a seed: most are the adversary's, some are drawn in advance.  ``of``: the
    number of schedules in the search."""
    made = setting.architecture, setting.job
    if seed % DRAWN_EVERY == DRAWN_EVERY - 1:
        return perform(draw(setting, seed), made=made, hashed=hashed)
    adversary = adversary_of(setting, seed)

    def begin(run: Performance) -> None:
        total = adversary.clients.duration * min(of, DRAWN_EVERY)  # one alone may be too short for a hint
        expect(total, lambda: (run.session.kernel.now - run.begin) * 1e-9)
        adversary.begin(run)

    aftermath = functools.partial(probes_for, setting, adversary.clients.source)
    result = perform(adversary.opening, made=made, hashed=hashed, adversary=begin, aftermath=aftermath)
    result.timer, result.blows = max(adversary.timers or (), default=None), adversary.blows
    return result


def size_for(setting: Setting, seed: int) -> int:
    """The number of changes that the surges of a seed's schedule go by; 0 if it has none."""
    drawn = seed % DRAWN_EVERY == DRAWN_EVERY - 1
    return 0 if drawn else surge_size(setting, seed)[0]


def adversary_of(setting: Setting, seed: int) -> Stage:
    """The adversary of a seed whose schedule is not drawn in advance."""
    holds = setting.may_be_late and {*setting.kinds} >= NEEDS
    theme = theme_of(seed - seed // DRAWN_EVERY, bool(heartbeats(setting)), holds)
    if not size_for(setting, seed):
        if is_a_siege(setting, seed):
            return Siege(setting, seed, FOG)
        if is_of_expiries(setting, seed):
            return Expiries(setting, seed, theme._replace(only=""))
        if is_a_contest(setting, seed):
            return Contest(setting, seed, FOG)
        if is_a_rush(setting, seed):
            return Rush(setting, seed, FOG)
    if _SCRIPTED.isdisjoint(setting.kinds):
        theme = theme._replace(plots=())
    fog = Birth if Random(seed).fork("birth").chance(_BIRTHS) else Fog
    return (Adversary if theme.plots else fog)(setting, seed, theme)


@dataclasses.dataclass(slots=True)
class _Burst:
    """Where the plot of a round begins."""

    plot: str
    aim: Kind | None = None
    spare: int = 0
    """Events count once only so many visits of the burst are left."""


@dataclasses.dataclass(slots=True)
class _Aim:
    """A kind of event that occurs in bursts."""

    weight: float
    inner_request: bool


class Adversary(Stage):
    """The adversary of one schedule."""

    def __init__(self, setting: Setting, seed: int, theme: Theme) -> None:
        super().__init__(setting, seed, theme)
        random, usual, kinds = self.random, self.usual, self.plots.kinds
        self.custody = Custody(self.plots, usual.copies, 1.1 * self.scale)
        self.rivals = Rivals(self.plots, 0.8 * self.scale)
        forgets = "crash" in kinds and random.chance(0.15 if theme.plain else 0.5)
        self.amnesia = Amnesia(self.plots, usual) if forgets else None
        copies = self.plots.may_be_late and "duplicate" in kinds
        singles = copies and random.chance(0.4)
        series = copies and theme.plain and bool(usual.leaders)
        self.stale = Stale(self.plots, usual, singles) if singles or series else None
        alerts = (0.0, 0.2, 0.4) if theme.long else (0.0, 0.1, 0.3) if theme.exposed else (0.0,)
        self.alert = self.first_alert = random.choice(alerts)
        """How likely news begins a plot."""
        self.glances = self.clients.most / 4 * any(alerts)
        """How many more visits may follow news."""
        self.exposed = theme.exposed * ("crash" in kinds)
        bare = self.plots.may_be_late and random.chance(theme.bare)
        self.quorums = Quorums(random, setting) if bare else None
        self.bare = False
        """Whether quorums are bare in this round."""
        self.noise = random.choice(theme.noise) * bool(self.plots.tamperings)
        self.habits: dict[tuple[str, ...], Habit] = {}
        """For each kind of message, and for each process that it asks."""
        self.aims: dict[Kind, _Aim] = {}
        self.inner = False
        """Whether the system's processes talk to each other.  Then messages of clients matter less."""
        self.news, self.replies = News(usual), Replies()
        self.silence = int(SILENCE * min(1.0, self.scale))
        self.tried: dict[Kind, int] = {}
        """How often each kind of message was followed by a loss of unsynced writes."""
        self.curious = 0.8 * ("slow_disk" in kinds and not theme.plain and random.chance(0.5))
        """How likely a flush that ordinary work does not need is held open, the first time."""
        self.upkeep: dict[Kind, int] = {}
        """How often each of these has come."""
        self.calm = 0
        """The time until which unsynced writes are left alone, so that the system gets on."""
        self.burst: _Burst | None = None
        self.shifting = False
        """Whether this round is one of shifting majorities."""
        self.traps: list[Overdue | Relay | Preemptions] = []
        """Those of this round's plots that look at each event themselves."""
        self.may_hold = self.plots.may_be_late and {*kinds} >= NEEDS
        self.preemptions = Preemptions(self.plots, usual, self.scale)
        self.eventful = False
        """Whether something new may have been written to a disk in this round, such as a snapshot."""

    def begin(self, run: Performance) -> None:
        super().begin(run)
        if self.stale:
            run.session.system.at_close.append(self.stale.clear)

    # -- rounds ----------------------------------------------------------------------------------------------

    def prelude(self) -> Steps:
        self.burst = _Burst("quiet")  # which shows what there is to aim at
        yield from super().prelude()
        self.burst = None

    def round(self) -> Steps:
        self.alert = max(self.alert, self.first_alert / 2)
        faults, outages, self.eventful = len(self.run.faults), self.plots.outages_over, False
        yield from self.attack(self.random.choice(self.theme.plots))
        self.traps = [trap for trap in self.traps if not trap.over]
        yield from self.inspect(len(self.run.faults) > faults, self.plots.outages_over > outages)

    def stop(self) -> None:
        super().stop()
        self.custody.trials = self.rivals.trials = 0

    def attack(self, plot: str) -> Steps:
        random, clients, plots = self.random, self.clients, self.plots
        if self.theme.long and random.chance(0.8):  # a system can take over only when it has formed
            yield clients.left(self.run.begin + ns(0.3 * self.scale))
        if random.chance(self.theme.degraded):
            yield from plots.degrade()
        if random.chance(0.5):
            self.habits = {}
        if self.amnesia:
            self.amnesia.shares.clear()
        plots.perhaps_operate()
        self.bare = self.quorums is not None and random.chance(0.3 if plot in ("overtake", "flood") else 0.9)
        if plot == "flood":
            self.eventful = True
            yield from clients.flood(5 + random.below(24))
        elif plot == "shifts" and "partition" in plots.kinds:
            self.shifting = True
            yield from shifts(plots)
            self.shifting = False
        elif plot == "overdue" and self.may_hold:
            yield from self.overdue().hunt(0.3 * self.scale * bool(self.news.heartbeats))
            while plots.active:
                yield Doze(1.0)
        elif plot == "relay" and plots.outages:
            self.traps.append(relay := Relay(plots, bool(self.usual.leaders)))
            self.shifting = True
            yield from relay.run()
            self.shifting = False
        elif plot == "takeover" and clients.serving and "partition" in plots.kinds and len(plots.names) > 1:
            self.shifting = True
            yield from Takeover(plots, self.usual).run()
            self.shifting = False
        elif plot == "preempt":
            self.traps.append(self.preemptions)
            self.shifting = True
            yield from self.preemptions.run()
            self.shifting = False
        elif plot == "unseat":
            self.alert = 0.7
            yield from plots.unseat()
        else:
            yield from self.plotted_burst(plot)
        while plots.active and plots.absence >= 0:
            yield Doze(1.0)
        yield from plots.relieve()

    def overdue(self) -> Overdue:
        self.traps.append(overdue := Overdue(self.plots, not self.usual.work))
        return overdue

    def plotted_burst(self, plot: str) -> Steps:
        random, clients, plots = self.random, self.clients, self.plots
        many = self.noise or (self.bare and not self.theme.long)
        count = random.below(2 * self.theme.burst if many else 4)
        count *= plot not in ("abandon", "overtake") or random.chance(0.3)
        self.burst = _Burst(plot, self.aim(plot), random.below(count + 1) if count > 3 else count)
        yield from clients.burst(count)
        self.burst = None
        if plot == "quiet" and plots.moves.outage and not plots.active and clients.serving:
            yield from plots.outage(None, clients.serving, clients.pace * random.between(0.1, 2.0))
        while plots.active:
            yield Doze(1.0)
        clients.spare = 0

    def aim(self, plot: str) -> Kind | None:
        """Choose a kind of event for a plot: rather one that has not had its turn."""
        aims = {
            kind: aim for kind, aim in self.aims.items() if plot in ("any", "window") or kind[0] != "flush"
        }
        if plot in ("stall", "echo", "freeze"):
            aims = {kind: aim for kind, aim in aims.items() if aim.inner_request} or aims
        left = self.random.random() * sum(aim.weight for aim in aims.values())
        for kind, aim in aims.items() if plot != "quiet" else ():
            if (left := left - aim.weight) < 0:
                aim.weight *= 0.6
                return kind
        return None

    def inspect(self, struck: bool, outage: bool) -> Steps:
        """Read what is left after a round."""
        random, clients, plots = self.random, self.clients, self.plots
        if outage and random.chance(0.7):  # for the process to find its place again
            yield self.scale * random.between(0.05, 0.3)
        if random.chance(
            plots.moves.bounce * plots.daring * (2.0 if self.eventful else 0.4)
        ):  # only the disks are left
            plots.strike(None, "crash", plots.names, lag=clients.pace, length=0.001)
            yield clients.pace + 0.001
        elif not struck:
            return
        if random.chance(0.85):
            since = self.kernel.now
            yield from clients.insist(True, 2 * self.scale)
            if not outage and self.kernel.now - since > SILENCE * self.scale:
                plots.daring /= 2
            idle = self.run.plan.idle
            yield from clients.sweep(random.sample(idle, min(len(idle), random.choice((0, 0, 1, 2)))))

    # -- watching --------------------------------------------------------------------------------------------

    def meddle(self, kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
        key = (kind, value_name(value) if method is None else method.name, sender.address, target.address)
        now, plots = self.kernel.now, self.plots
        way, gap = self.note(key, sender, target)
        self.inner |= way.inner and method is not None
        self.budget -= 1
        if way.leads and now < self.end:
            self.rivals.beats(key[1], sender.process.name, target.process.name, self.news.heartbeats[key[1]])
        if self.stale and not way.asks and of_a_copy(value) is not value:
            self.stale.refused(key, sender)
        if way.spared or gap < 4 or now >= self.end or self.clients.alone:
            return arrivals
        plot, habit = "", None
        asked = self.replies.asked(now, key[1], sender, target, arrivals) if kind == "send" else ""
        answers = way.replies or bool(asked and way.inner)
        if method is None:
            plots.synced[sender.address] = now + sender.process.spec.flush_ns
            if self.custody.trials:
                self.custody.flushes(sender, value)
            if self.exposed and way.ours and now >= self.calm and "torn" in plots.kinds:
                plot = self.at_flush(value)
        elif self.exposed and way.ours and sender._disk and sender._disk._journal and now >= self.calm:
            plot = self.at_unsynced(way.kind, self.exposed)
        if gap > self.silence and way.inner and (worth := self.news.worth(key, now, gap)):
            plot = self.at_news(way, worth, method is None and gap > -NEVER) or plot
        if way.events == "upkeep" and self.curious and not plot:
            plot = self.at_upkeep(way)
        if (burst := self.burst) is not None:
            if way.kind == burst.aim or way.kind not in self.aims:
                aimed = self.in_burst(way, burst)
                plot = plot or aimed if aimed in ("", "any") else aimed
            if self.noise and method is not None:
                habit = self.habits.get(way.asked) or self.habit(way)
                if not habit.share or self.random.random() >= habit.share:
                    habit = None
        if self.bare and (quorums := self.quorums):
            if way.request and self.clients.pending:
                habit = quorums.fate(now, key[1], sender.process, target.process, habit)
            elif quorums.several:
                habit = None
        if habit and ((plots.directed and not self.theme.plain) or self.clients.struggle()):
            habit = None
        if (snare := plots.snares.get(way.kind)) and now > snare.until:
            snare = None
        sprung = None
        for trap in () if snare else self.traps:
            if not trap.over and trap.springs(way, answers, arrivals):
                sprung = trap
        forgets = answers and self.amnesia and self.amnesia.strikes(key[1], sender)
        if plot or snare or habit or forgets or sprung:
            timeout = self.timeout_of(method)
            answers |= kind == "answer"  # also to a client
            event = Event(key, gap, sender.process, target.process, timeout, arrivals, answers, value)
            if forgets:
                plots.strike(event, "crash", [sender.process.name], lag=1e-6, length=1e-5)
            if snare:
                plots.catch(event, snare)
            elif sprung:
                sprung.catch(event)
            elif plot == "overdue" and self.may_hold and arrivals:
                self.overdue().catch(event)
            elif plot:
                plots.hatch(event, plot)
            elif habit:
                plots.jostle(event, habit)
            arrivals = event.arrivals
        if self.stale and method is not None:
            self.stale.leaves(key, sender, target, value, gap, arrivals, asked)
        return arrivals

    # Each of these five returns the name of the plot that begins now, or an empty one.

    def at_unsynced(self, kind: Kind, chance: float) -> str:
        tried = self.tried.get(kind, 0)
        if self.plots.directed or not self.random.chance(
            chance * self.plots.daring * 0.25**self.clients.setbacks / (1 + 0.15 * tried)
        ):
            return ""
        self.tried[kind], self.calm = tried + 1, self.kernel.now + ns(2 * self.clients.pace)
        return "exposed"

    def at_flush(self, changes: Sequence[tuple[str, Any]]) -> str:
        """Only several changes can be torn apart.  Those of different names are rare, such as a snapshot."""
        if len(changes) < 2 and not any(type(change) is list and len(change) > 1 for _, change in changes):
            return ""
        first, last = changes[0][0], changes[-1][0]
        kind = ("flush", f"{first} {last}")
        chance = 0.5 if first != last and kind not in self.tried else self.exposed / 2
        return self.at_unsynced(kind, chance) and "tear"

    def at_upkeep(self, way: Way) -> str:
        """Such a flush, as of a snapshot, may come only once in a schedule."""
        seen = self.upkeep[way.kind] = self.upkeep.get(way.kind, 0) + 1
        ripe = self.clients.succeeded and not self.plots.directed
        return "window" if ripe and self.random.chance(self.curious / seen**0.5) else ""

    def at_news(self, way: Way, worth: str, first_flush: bool) -> str:
        random, clients = self.random, self.clients
        if worth == "stale" and random.chance(0.85):
            return ""
        late_flush = first_flush and clients.made > 8
        self.eventful |= late_flush
        if self.glances > 0 and random.chance(0.5 if late_flush else 0.2 * way.asks):
            self.glances -= 1
            clients.play(clients.later(0.0 if late_flush else spread(random, 0.0001, 0.01), not late_flush))
        if (
            not clients.succeeded or clients.setbacks > 2 or self.plots.active >= 3
        ):  # there is nothing to lose
            return ""
        if self.shifting:  # another outage would spoil it
            return random.choice(("blink", "blink", "slip")) if random.chance(self.first_alert / 4) else ""
        chance = max(self.alert, 0.4 * (worth == "rare")) / (3 - 2 * way.asks) * 0.3**self.plots.directed
        if not random.chance(chance):
            return ""
        self.alert *= 0.7  # a system that is hit at each election never does anything else
        if way.kind[0] != "flush" and random.chance(0.7 if "overdue" in self.theme.plots else 0.15):
            return "overdue"
        return random.choice(
            ("stall", "stall", "echo", "any", "slip", "race") if way.asks else ("any", "slip")
        )

    def in_burst(self, way: Way, burst: _Burst) -> str:
        if way.kind not in self.aims:
            weight = (1.0 if way.asks else 0.6) * (0.4 if self.inner and not way.inner else 1.0)
            later = 1 + 0.15 * min(len(self.aims), 6)  # the last phases of an operation decide it
            self.aims[way.kind] = _Aim(weight * later, way.inner and way.asks)
        if way.kind != burst.aim or self.clients.spare > burst.spare or self.plots.active > 1:
            return ""
        burst.aim = None
        return burst.plot

    def habit(self, way: Way) -> Habit:
        """Choose what happens to the messages of a way during the next bursts."""
        if way.kind not in self.habits:
            self.habits[way.kind] = self.plots.habit(self.noise / (4 if self.inner and not way.inner else 1))
        usual = self.habits[way.kind]
        concerned = self.random.chance(0.6 if usual.share > 0.5 else 0.9)
        self.habits[way.asked] = habit = usual._replace(share=usual.share * concerned)
        return habit
