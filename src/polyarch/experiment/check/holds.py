"""What a story holds up: processes that are away, and exchanges that a trap has caught."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from polyarch.experiment.check.clients import Steps, spread
from polyarch.experiment.check.moments import Key
from polyarch.experiment.check.outages import Outages
from polyarch.experiment.check.plots import ALL, ONE, OTHERS, SOME, Event, Snare
from polyarch.runtimes.sim.agenda import ns


class Hold(NamedTuple):
    earliest: int
    """When it can end: its fault has begun, or its late message arrives."""
    place: int | None = None
    """Of its fault, which stops or cuts off the processes that are ``absent``."""
    absent: Sequence[str] = ()
    snare: Snare | None = None


class Holds:
    """The holds of one story, and the trap that makes new ones."""

    def __init__(self, plots: Outages) -> None:
        self.plots, self.random, self.clients = plots, plots.random, plots.clients
        self.held: list[Hold] = []
        self.caught = False
        self.parties: list[str] = []
        """The system's processes at the last event that was caught."""
        self.set_trap("")

    def absent(self) -> set[str]:
        return {name for hold in self.held for name in hold.absent}

    def present(self) -> list[str]:
        absent = self.absent()
        return [name for name in self.plots.names if name not in absent]

    def is_hopeless(self) -> bool:
        """Whether a process is absent that the others have needed before, or a majority of a role."""
        absent = self.absent()
        lost = (2 * len(absent.intersection(peers)) > len(peers) > 1 for peers in self.plots.roles.values())
        return bool(absent & self.plots.needed) or any(lost)

    def remove(self, event: Event | None, names: Sequence[str], lag: float, kind: str = "") -> None:
        """Stop processes, cut them off, or slow their links.  Some clients stay with the first."""
        random, plots, length = self.random, self.plots, 4 * self.plots.longest
        kind = kind or random.choice([*plots.outages, *["delay"] * plots.may_be_late])
        witnesses = plots.witnesses_of(names[0], many=False)
        others = [name for name in plots.names if name not in names] or plots.clients_names
        if kind == "partition" and len(names) == 1:
            place, _ = plots.isolate(event, names[0], lag, length, witnesses, random.chance(0.3))
        elif kind in ("partition", "delay"):
            late = kind == "delay"
            sides = (names, others) if random.chance(0.5) else (others, names)
            amount = round(plots.longest * spread(random, 0.05, 0.6), 6) if late else 1.0
            place = plots.strike(
                event,
                kind,
                *sides,
                lag=lag,
                length=length,
                amount=amount,
                both_ways=not late,
                open_ended=True,
            )
        else:
            place = plots.strike(event, kind, names, lag=lag, length=length, open_ended=True)
        if kind == "partition" or (kind != "crash" and names[0] == self.clients.serving):
            self.clients.witnesses = witnesses
        self.held.append(Hold(plots.kernel.now + ns(lag), place, names))
        if plots.forgetful and random.chance(0.5):
            plots.restart_others(names[0], lag + self.clients.pace * random.random())

    def clog(self, names: Sequence[str]) -> None:
        """Slow down the disks of processes, so that much can happen while a write is unsynced."""
        plots, amount = self.plots, self.plots.longest * spread(self.random, 0.02, 0.2)
        place = plots.strike(
            None, "slow_disk", names, lag=1e-6, length=4 * plots.longest, amount=amount, open_ended=True
        )
        self.held.append(Hold(plots.kernel.now + ns(1e-6), place))
        self.parties = list(names)

    def let_go(self, hold: Hold, *, wait: bool = False) -> Steps:
        """``wait``: until its late message has arrived."""
        self.held.remove(hold)
        if hold.snare:
            hold.snare.until = 0
        if (left := self.clients.left(hold.earliest)) and (wait or not hold.snare):
            yield left
        if hold.place is not None:
            self.plots.run.lift(hold.place)
            yield 0.0  # a replay would not know the order of what happens at the same time
        if not self.absent():
            self.clients.witnesses = ()

    def forget_arrived(self) -> None:
        """A single late message is held up only until it arrives."""
        now = self.plots.kernel.now
        self.held = [
            hold for hold in self.held if not hold.snare or max(hold.snare.until, hold.earliest) > now
        ]

    # -- the trap --------------------------------------------------------------------------------------------

    def set_trap(self, prey: str) -> None:
        """``prey``: an event of ordinary ``work``, one of a ``recovery``, or none."""
        self.prey = prey * (self.clients.setbacks < 3)  # a system that never recovers shows nothing
        self.passed: dict[tuple[str, str], tuple[int, int]] = {}
        """For each kind of event, how often it has let one pass, and when it last did."""

    def springs(self, key: Key, ordinary: bool, minor: bool) -> bool:
        """Whether it catches an event: rather the first of its kind, and of a broadcast only the first.
        ``minor``: it is a heartbeat, or only takes an operation to the processes that do the work."""
        now = self.plots.kernel.now
        count, last = self.passed.get(key[:2], (0, -1))
        if last == now or count > 3 or (ordinary and self.prey != "work"):
            return False
        self.passed[key[:2]] = count + 1, now
        chance = 0.06 if minor else 0.35 if self.plots.synced.get(key[2], 0) > now else 0.24
        return self.random.chance(chance / (1 + count))

    def catch(self, event: Event) -> None:
        """Hold up the exchange that an event belongs to, one of its processes, or both."""
        random, plots = self.random, self.plots
        self.prey, self.caught = "", True
        self.clients.setbacks += 1
        self.parties = [process.name for process in event.ends if process.name in plots.own]
        self.clients.wake()
        if event.arrivals and plots.tamperings and random.chance(0.7):
            self.ensnare(event)
            if random.chance(0.7):
                return
        asker, present = event.ends[0].name, self.present()
        if "pause" in plots.kinds and random.chance(0.4):
            if asker in (*present, *plots.clients_names) and asker not in self.absent():
                self.remove(event, [asker], 1e-6, "pause")
            return
        process, lag = plots.handler(event)
        if process is event.sender and plots.synced.get(event.key[2], 0) > plots.kernel.now:
            lag = plots.before_sync(event)
        if process.name in present:
            if "crash" in plots.kinds and random.chance(0.45):
                plots.follow(plots.bounce(event, process, lag, 0.0))
            elif plots.outages:
                self.remove(event, [process.name], lag)

    def ensnare(self, event: Event) -> None:
        random, plots, now = self.random, self.plots, self.plots.kernel.now
        kind = random.choice([*plots.tamperings, *["loss"] * 2 * ("loss" in plots.kinds)])
        late = plots.lateness(event, kind)
        if kind != "loss" and plots.may_be_late and random.chance(0.5):
            late = plots.an_era() if random.chance(0.4) else event.timeout * random.between(0.5, 0.95)
        lasts = 4 * plots.longest * random.chance(0.8 if kind == "loss" else 0.3)
        asker, shares = (
            event.ends[0] if random.chance(0.8) else None,
            random.choice((ONE, ONE, ALL, OTHERS, SOME)),
        )
        plots.snares[event.key[:2]] = snare = Snare(kind, late, now + ns(lasts), asker, shares)
        arrival = event.arrivals[0] + ns(late) if kind != "loss" else now
        plots.catch(event, snare)
        self.held.append(Hold(arrival, snare=snare))
