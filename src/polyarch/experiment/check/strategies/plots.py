"""What the adversary does at a moment that it has chosen: a plot of up to three moves, and visits to match.

* Tamper: the message, or several like it, are lost, held back or copied.  Other visits overtake them.
* Bounce: a process crashes and restarts at once, and clients read before anything is repaired.
* Outage: a process is stopped or cut off until the others have gone on without it.  Then clients that stayed
  with it read, and often its successor fails just as it returns.

``outages.py`` has the third move, and ``scenarios.py`` combines them.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Any, NamedTuple

import msgspec

from polyarch.core import Random
from polyarch.experiment.check.simulated.execute import Performance
from polyarch.experiment.check.simulated.moments import BRIEF, Arrivals, Key, tied
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.clients import Clients, Steps, spread
from polyarch.faults.spec import Fault
from polyarch.runtimes.sim.agenda import ns

_MOST_FAULTS = 200
ONE, ALL, OTHERS, SOME = (1.0, 0.0), (1.0, 1.0), (0.0, 1.0), (0.5, 0.5)
"""The probabilities that a snare concerns the first process that it meets, and each further one."""


@dataclasses.dataclass(slots=True)
class Event:
    """A message that leaves, or a flush that begins."""

    key: Key
    gap: int
    sender: Any
    target: Any
    """Their processes."""
    timeout: float
    arrivals: Arrivals
    answers: bool
    """Whether it answers a call or a one-way message."""
    delivery: Any
    """The kernel's event, if it is a request or a one-way message."""

    @property
    def ends(self) -> tuple[Any, Any]:
        """The process that asks or tells, and the one that is asked or told."""
        return (self.target, self.sender) if self.answers else (self.sender, self.target)


class Kept(NamedTuple):
    """A message that is lost, unless ``Plots.deliver`` makes it a late one."""

    event: Event
    place: int
    """Of its fault."""
    arrival: int
    """When it was due."""


@dataclasses.dataclass(slots=True)
class Snare:
    """Tampers with the messages of one kind for a while."""

    kind: str
    late: float
    until: int
    asker: Any
    """Only the exchanges that this process begins; None: all."""
    shares: tuple[float, float]
    concerned: dict[Any, bool] = dataclasses.field(default_factory=dict)
    kept: list[Kept] | None = None
    """Collects the messages that it loses."""


class Moves(NamedTuple):
    """How likely a plot includes each move."""

    tamper: float
    bounce: float
    outage: float


class Habit(NamedTuple):
    """Tampers with a share of the messages of one kind."""

    kind: str
    share: float
    overdue: bool
    """Whether they are about as late as their callers wait, not as some operations take."""


class Plots:
    """The faults of one schedule."""

    def __init__(
        self, setting: Setting, random: Random, clients: Clients, names: Sequence[str], longest: float,
        moves: Moves, kinds: Sequence[str],
    ) -> None:  # fmt: skip
        """``names``: of the clients' processes.  ``longest``: seconds of an outage.  ``kinds``: of faults."""
        self.random, self.clients, self.clients_names, self.longest = random, clients, names, longest
        self.kinds = kinds
        self.names, self.roles = setting.processes, setting.roles
        self.own = frozenset(self.names)
        self.may_be_late = setting.may_be_late
        self.tamperings = [k for k in ("loss", "reorder", "reorder", "duplicate") if k in kinds]
        self.outages = [k for k in (*["partition"] * 3, "crash", "pause") if k in kinds and self.names]
        self.moves = Moves(
            moves.tamper * bool(self.tamperings),
            moves.bounce * ("crash" in kinds and bool(self.names)),
            moves.outage * bool(self.outages),
        )
        self.succession = random.choice((0.0, 0.4, 0.8))
        """How likely an outage is followed by that of the successor."""
        self.forgetful = random.chance(0.35)
        """Whether the other processes often restart during an outage."""
        self.daring = 1.0
        """A factor for the probability of crashes that stop everything.  It falls if recovery is slow."""
        self.snares: dict[tuple[str, str], Snare] = {}
        self.active = 0
        """The number of plots that are not over."""
        self.directed = 0
        """The number of those that other faults would spoil."""
        self.synced: dict[str, int] = {}
        """When the latest flush of each node ends."""

    def begin(self, run: Performance) -> None:
        self.run, self.kernel = run, run.session.kernel

    @property
    def full(self) -> bool:
        return len(self.run.faults) >= _MOST_FAULTS

    def throughout(self, f: Fault) -> int:
        """Add a fault that lasts until it is lifted.  Returns its place."""
        return self.strike(
            None, f.kind, f.sources, f.targets, lag=1e-7, length=self.run.schedule.duration, amount=f.amount,
            both_ways=f.both_ways, open_ended=True,
        )  # fmt: skip

    def over_at(self) -> float:
        """The second of the load by which all faults so far have ended."""
        ends = [fault.end or fault.start for fault in self.run.faults]
        return max([(self.clients.last_arrival - self.run.begin) * 1e-9, *ends])

    def follow(self, steps: Steps) -> None:
        def counted() -> Steps:
            self.active += 1
            yield from steps
            self.active -= 1
            self.clients.wake()

        self.clients.play(counted())

    def direct(self, steps: Steps) -> None:
        def counted() -> Steps:
            self.directed += 1
            yield from steps
            self.directed -= 1

        self.follow(counted())

    def strike(
        self, event: Event | None, kind: str, sources: Sequence[str], targets: Sequence[str] = (), *,
        lag: float = 0.0, length: float | None = None, amount: float = 0.0, both_ways: bool = False,
        open_ended: bool = False,
    ) -> int:  # fmt: skip
        """Add a fault ``lag`` seconds after an event, or after now.  Returns its place."""
        place, now = len(self.run.faults), self.kernel.now - self.run.begin
        start = 0.0 if event else round(now * 1e-9 + lag, 9)
        # No two end together with the load, because a replay would not know their order.
        room = self.clients.left(self.run.end) - lag - 1e-6 * (2 + place)
        length = length if length is None or room < 1e-6 else min(length, room)
        end = None if length is None else round(start + round(length, 6), 9)
        fault = Fault(kind, tuple(sources), tuple(targets), both_ways, round(amount, 6), start, end, "")
        if event is None:
            self.run.strike(place, fault, (), open_ended=open_ended)
        else:
            fault = tied(fault, event.key, now, ns(lag), event.gap)
            event.arrivals = self.run.strike(place, fault, event.arrivals, open_ended=open_ended)
            self.clients.last_arrival = max([self.clients.last_arrival, *event.arrivals])
        return place

    def perhaps_operate(self) -> None:
        if "operate" in self.kinds and self.random.chance(0.2):
            self.operate()

    def operate(self) -> None:
        """Let the architecture's operator act beside the next visit."""
        lag = self.clients.pace * self.random.random()
        self.strike(None, "operate", (), lag=lag, amount=self.random.below(1 << 30))

    def lifted(self, place: int, seconds: float) -> Steps:
        yield seconds
        self.run.lift(place)

    # -- messages --------------------------------------------------------------------------------------------

    def transit(self, event: Event) -> float:
        return (event.arrivals[0] - self.kernel.now) * 1e-9 if event.arrivals else 0.001

    def an_era(self) -> float:
        """Seconds after which a message may well belong to an earlier term or view."""
        return self.longest * self.random.between(0.2, 1.2)

    def lateness(self, event: Event, kind: str) -> float:
        """Seconds: about as long as a message or some operations take, as a caller waits, or an era."""
        random = self.random
        style = random.random()
        if (kind != "loss" and not self.may_be_late) or style < (0.25 if kind == "duplicate" else 0.05):
            return spread(random, 0.0001, BRIEF)
        if kind != "loss" and style > (0.8 if kind == "duplicate" else 0.95):
            return self.an_era()
        if style < 0.7:
            return self.clients.pace * spread(random, 1.0, 5.0)
        return event.timeout * (random.between(0.7, 1.0) if style < 0.87 else random.between(1.0, 2.0))

    def ensnare(
        self, event: Event, shares: tuple[float, float], wanted: str = "", late: float = 0.0
    ) -> float:
        """Tamper with this message or those like it, if possible in the way that is ``wanted``.  Returns the
        seconds to wait for them."""
        random = self.random
        kind = wanted if wanted in self.kinds else random.choice(self.tamperings)
        late = late or self.lateness(event, kind)
        asker, lasts = event.ends[0], self.clients.pace / 2 * event.answers
        if not wanted and kind != "duplicate" and random.chance(0.4):  # those of later operations too
            if kind == "loss" and random.chance(0.3):
                late = self.longest * random.between(0.5, 1.0)
            asker, lasts = asker if random.chance(0.4) else None, late
        self.snares[event.key[:2]] = snare = Snare(kind, late, self.kernel.now + ns(lasts), asker, shares)
        self.catch(event, snare)
        # What is very late is left to meet the plots of later rounds, as a rule.
        return late if late <= 2 * event.timeout or wanted or random.chance(0.3) else self.clients.pace

    def catch(self, event: Event, snare: Snare) -> None:
        asker, asked = event.ends
        if snare.asker in (None, asker):
            if asked not in snare.concerned:
                snare.concerned[asked] = self.random.chance(snare.shares[bool(snare.concerned)])
            if snare.concerned[asked] and snare.kept is not None:
                snare.kept += self.withhold(event)
            elif snare.concerned[asked]:
                self.tamper(event, snare.kind, snare.late)

    def keep(self, event: Event, shares: tuple[float, float], kept: list[Kept]) -> None:
        """Lose this request or one-way message, and those like it.  They are added to ``kept``."""
        until = self.kernel.now + ns(self.clients.pace / 2 * event.answers)
        self.snares[event.key[:2]] = snare = Snare("loss", 0.0, until, event.ends[0], shares, kept=kept)
        self.catch(event, snare)

    def withhold(self, event: Event) -> list[Kept]:
        """Lose a message, so that it can be delivered later.  Empty if it is already lost, or the schedule
        has no room for another fault."""
        place, arrivals = len(self.run.faults), event.arrivals
        self.tamper(event, "loss", 0.0)
        return [Kept(event, place, arrivals[-1])] if len(self.run.faults) > place else []

    def deliver(self, kept: Kept, at: float) -> None:
        """A lost message arrives at about this time after all.  Nothing has shown yet that it was lost."""
        run, late = self.run, round((at - kept.arrival) * 1e-9, 6)
        if late > 0 and kept.arrival + ns(late) < run.end:
            fault = msgspec.structs.replace(run.faults[kept.place], kind="reorder", amount=late)
            (arrival,) = run.strike(kept.place, fault, (kept.arrival,))
            self.kernel.schedule(arrival, kept.event.delivery)
            self.clients.last_arrival = max(self.clients.last_arrival, arrival)

    def tamper(self, event: Event, kind: str, late: float) -> None:
        if event.arrivals and not self.full:
            self.strike(
                event, kind, [event.sender.name], [event.target.name], amount=1.0 if kind == "loss" else late
            )

    def habit(self, probability: float) -> Habit:
        random = self.random
        kind = random.choice([*self.tamperings, *(kind for kind in self.tamperings if kind != "loss")])
        overdue = kind == "reorder" and random.chance(0.2)
        share = 0.9 if random.chance(0.4) else 0.3 / (2 if overdue or kind == "loss" else 1)
        return Habit(kind, share * random.chance(probability), overdue)

    def jostle(self, event: Event, habit: Habit) -> None:
        """Tamper with one message, and do nothing else about it."""
        random = self.random
        least = 0.1 if habit.kind == "duplicate" else 0.7
        late = (
            event.timeout * random.between(0.7, 1.2)
            if habit.overdue
            else self.clients.pace * spread(random, least, 5.0)
        )
        if habit.kind == "duplicate" and random.chance(0.3):
            late = self.an_era()
        self.tamper(event, habit.kind, late if self.may_be_late else min(late, BRIEF))

    # -- processes -------------------------------------------------------------------------------------------

    def victim(self, event: Event) -> str:
        """As a rule the sender, if it is one of the system's processes."""
        ours = [process.name for process in (event.sender, event.target) if process.name in self.own]
        return ours[-self.random.chance(0.3)] if ours else self.random.choice(self.names)

    def handler(self, event: Event) -> tuple[Any, float]:
        """A process, and the seconds until it is hit: the sender at once, or the receiver while it handles
        the message."""
        random = self.random
        if event.key[0] == "flush":  # before it ends, or before the next one does
            return event.sender, event.sender.spec.flush_ns * 1e-9 * random.between(0.0, 2.0)
        if event.target.name in self.own and (random.chance(0.5) or event.sender.name not in self.own):
            handling = event.target.spec.flush_ns * 1e-9 * random.between(0.0, 2.0)
            return event.target, self.transit(event) + handling
        return event.sender, random.between(0.000001, 0.00001)

    def before_sync(self, event: Event) -> float:
        """Seconds until shortly before the sender's flush ends, when others have acted on its message."""
        left = max(0.00001, (self.synced.get(event.key[2], 0) - self.kernel.now) * 1e-9)
        return left * (1 - 0.999 * self.random.random() ** 3) * 0.999

    def die(self, event: Event) -> None:
        """The process that is asked crashes instead of answering, and is often still down at the next try.
        So a refusal follows an attempt that may have taken effect."""
        asked, lag = event.ends[1], 1e-6
        if asked.name in self.own:
            if not event.answers:
                lag += self.transit(event) + asked.spec.flush_ns * 1e-9 * self.random.between(0.0, 2.0)
            elif "loss" in self.kinds:
                self.tamper(event, "loss", 0.0)
            length = event.timeout * self.random.between(0.5, 2.5)
            self.strike(event, "crash", [asked.name], lag=lag, length=length)

    def restart_others(self, name: str, lag: float) -> None:
        """Other processes forget what they have not stored about this one, such as its lease or its token."""
        others = [other for other in self.names if other != name]
        if others and "crash" in self.kinds:
            victims = others if self.random.chance(0.6) else [self.random.choice(others)]
            self.strike(None, "crash", victims, lag=lag, length=0.001)

    def perhaps_restart_all(self, random: Random, probability: float, patience: float) -> Steps:
        """Only the disks are left.  Then clients read, for at most ``patience`` seconds."""
        clients = self.clients
        if "crash" in self.kinds and self.names and random.chance(probability):
            self.strike(None, "crash", self.names, lag=clients.pace, length=0.001)
            yield clients.pace + 0.001
            yield from clients.insist(True, patience)

    def bounce(self, event: Event, process: Any, lag: float, all_: float, torn: float = 0.15) -> Steps:
        """``all_``: the probability that all processes crash.  If it is 0, the caller plans the visits.
        ``torn``: the probability that a part of the unsynced writes is kept."""
        random = self.random
        if process.name in self.own:
            length = (
                spread(random, 0.00002, 0.002)
                if not all_ or random.chance(0.9)
                else spread(random, 0.002, 0.2)
            )
            victims = self.names if random.chance(all_ * self.daring) else [process.name]
            kept = random.between(0.01, 1.0) if "torn" in self.kinds and random.chance(torn) else 0.0
            self.strike(event, "crash", victims, lag=lag, length=length, amount=kept)
            yield lag + length + spread(random, 0.00001, 0.003)
            if all_:
                yield from self.clients.wait(self.clients.start(random.chance(0.75)), self.clients.pace)
