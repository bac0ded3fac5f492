"""Outages: a process is stopped or cut off until the others have gone on without it."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.experiment.check.strategies.clients import Steps, spread
from polyarch.experiment.check.strategies.plots import Event, Plots
from polyarch.runtimes.sim.agenda import ns


class Outages(Plots):
    """The outages of one schedule."""

    needed: frozenset[str] = frozenset()
    """The processes without which the others did not go on."""
    current: int | None = None
    """The place of the current outage."""
    absence = -1
    """The place of the last one that ``degrade`` has begun."""
    outages_over = 0

    @property
    def degraded(self) -> bool:
        return self.current == self.absence

    def is_single(self, name: str) -> bool:
        """Whether it is the only process of its role."""
        return any(len(names) == 1 and name in names for names in self.roles.values())

    def minority(self, name: str) -> list[str]:
        """A process, and as many others as a majority can also do without."""
        peers = next(peers for peers in self.roles.values() if name in peers)
        return [name, *self.random.sample([p for p in peers if p != name], max(0, (len(peers) - 3) // 2))]

    def degrade(self) -> Steps:
        """As many replicas are absent as the others can do without, until one of these fails.  So there is no
        spare copy, and whatever one of them loses in the next plot is missed."""
        random, clients = self.random, self.clients
        kinds = [kind for kind in ("crash", "partition") if kind in self.kinds]
        names = [name for name in self.names if name != clients.serving and name not in self.needed]
        if not kinds or not names or self.current is not None:
            return
        name = random.choice([name for name in names if not self.is_single(name)] or names)
        absent, peers = [name], next(peers for peers in self.roles.values() if name in peers)
        if len(peers) > 4:
            absent = random.sample([p for p in peers if p != clients.serving], (len(peers) - 1) // 2)
        kind = random.choice(kinds)
        cut = kind == "partition"
        rest = [other for other in (*self.names, *self.clients_names) if cut and other not in absent]
        self.current = self.absence = self.strike(
            None, kind, absent, rest, lag=1e-6, length=2 * self.longest, amount=float(cut), both_ways=cut,
            open_ended=True,
        )  # fmt: skip
        if not (yield from clients.insist(False, 0.7 * self.longest)):
            self.needed |= {name}
            self.end_outage(self.absence)
            yield from clients.insist(False, self.longest)

    def relieve(self) -> Steps:
        """The absent replicas return, as a rule just when the process that leads fails."""
        if self.degraded and self.clients.serving and self.random.chance(0.6):
            yield from self.outage(None, self.clients.serving, 1e-6)
        elif self.degraded:
            self.end_outage(self.absence)
            yield 0.0
            yield from self.clients.burst(self.random.below(4))

    def end_outage(self, place: int) -> None:
        self.run.lift(place)
        if self.current == place:
            self.current = None

    def isolate(
        self,
        event: Event | None,
        name: str,
        lag: float,
        length: float,
        witnesses: Sequence[int],
        doomed: bool,
    ) -> tuple[int, bool]:
        """Cut a process off; if ``doomed``, together with the witnesses.  Returns the fault's place, and
        whether it is cut off from all others."""
        random, inside = self.random, [name]
        if len(self.names) > 4 and random.chance(0.4):
            inside = list(dict.fromkeys([name, *random.sample(self.names, (len(self.names) - 3) // 2)]))
        outside = [other for other in self.names if other not in inside]
        if partly := len(outside) > 1 and not doomed and random.chance(0.4):  # some still reach both sides
            outside = random.sample(outside, 1 + random.below(len(outside) - 1))
        if not outside or doomed or random.chance(0.5):
            for number, client in enumerate(self.clients_names):
                (inside if number in witnesses else outside).append(client)
        sides = (inside, outside) if random.chance(0.5) else (outside, inside)
        place = self.strike(
            event,
            "partition",
            *sides,
            lag=lag,
            length=length,
            amount=1.0,
            both_ways=doomed or random.chance(0.8),
            open_ended=True,
        )
        return place, not partly

    def cut_off(
        self, event: Event | None, name: str, clients: Sequence[str], lag: float, *, both_ways: bool = True
    ) -> int:
        """Cut a process off from all others and from these clients.  Returns the fault's place."""
        others = [other for other in (*self.names, *clients) if other != name]
        return self.strike(
            event, "partition", [name], others, lag=lag, length=2.5 * self.longest, amount=1.0,
            both_ways=both_ways, open_ended=True,
        )  # fmt: skip

    def deafen(self, event: Event | None, name: str, lag: float, length: float) -> int:
        """A paused process gets the answers that it waits for, but no later news from the others."""
        lag += 2 * (self.transit(event) if event else 0.0) + self.clients.pace * self.random.random()
        others = [other for other in self.names if other != name]
        return self.strike(
            None, "partition", others, [name], lag=lag, length=length, amount=1.0, open_ended=True
        )

    def outage(
        self, event: Event | None, name: str, lag: float, kind: str = "", visits: str = "", 
        quiet: float = 0.0, forgetting: float = 0.1,
    ) -> Steps:  # fmt: skip
        """A process fails after ``lag`` seconds.  ``visits``: the reads (r) and changes (c) that must succeed
        before it returns; they begin ``quiet`` seconds later.  ``forgetting``: how likely the others restart
        before it returns."""
        random, clients = self.random, self.clients
        kind = kind or random.choice(self.outages)
        in_vain = (
            name in self.needed or (self.is_single(name) and name != clients.serving)
        ) and random.chance(0.7)
        length = self.longest * random.between(0.7, 1.0) * (0.15 if in_vain else 1.0)
        wholly, doomed = True, kind == "partition" and random.chance(0.35)
        witnesses = self.witnesses_of(name, many=doomed and random.chance(0.5))
        if kind == "partition":
            place, wholly = self.isolate(event, name, lag, length, witnesses, doomed)
        else:
            place = self.strike(event, kind, [name], lag=lag, length=length, open_ended=True)
        until, led = self.kernel.now + ns(lag + length), event is None or name == clients.serving
        if led and kind != "crash" and "drift" in self.kinds and random.chance(0.1):  # a lease lasts longer
            self.strike(event, "drift", [name], lag=lag / 2, length=length, amount=random.between(0.2, 0.9))
        deaf = kind == "pause" and "partition" in self.kinds and len(self.names) > 1 and random.chance(0.4)
        deafness = [self.deafen(event, name, lag, length)] if deaf else []
        if random.chance(0.6 if self.forgetful else 0.05):
            self.restart_others(name, lag + clients.pace * random.random())
        if self.current is not None:
            clients.play(self.lifted(self.current, lag + clients.pace * random.between(0.1, 1.5)))
        self.current = place
        yield lag + quiet
        clients.witnesses, clients.spare = witnesses, 0
        for client in witnesses if doomed else ():
            clients.start(False, [client])  # a change that it cannot complete
            yield clients.pace * random.random() / 4
        # Visits may succeed before the others have given up on it, above all if they only hand in work.
        if not wholly or random.chance(0.15 if clients.probes else 0.6):
            yield length * random.between(0.3, 0.7)
            clients.start(False)
        for visit in visits or random.choice(("rc", "rc", "r")):
            went_on = yield from clients.insist(visit == "r", clients.left(until))
        if went_on and not visits and random.chance(0.15):  # it falls far behind
            yield from clients.flood(4 + random.below(10))
            yield clients.left(until) * random.chance(0.5)
        if self.current == place:
            successor, clients.witnesses = clients.serving, ()
            self.needed = self.needed - {name} if went_on or event is None else self.needed | {name}
            yield from self.consult(witnesses, kind)
        for other in deafness:
            clients.play(self.lifted(other, 2 * clients.pace))
        if self.current != place:
            return
        further = (self.succession + 0.5 * doomed) * (0.4 if visits == "r" else 1.0)  # reads risk little
        if kind != "crash" and random.chance(max(forgetting, 0.3 * self.forgetful)):
            self.restart_others(name, 1e-6)
            yield 0.0012
        elif went_on and led and successor not in ("", name) and random.chance(further):
            lag = clients.pace * random.between(0.01, 0.5)
            yield from self.outage(None, successor, lag, visits=random.choice(("r", "")))
            return
        self.end_outage(place)
        self.outages_over += 1
        if random.chance(0.3):  # two processes may now believe that they lead
            yield spread(random, 0.0001, 0.01)
            yield from clients.flood(4, clients.pace)
        else:
            yield from clients.later(spread(random, 0.00001, 0.003), True)

    def witnesses_of(self, name: str, many: bool) -> list[int]:
        """Idle clients that stay with a process: first those that used it last."""
        idle = self.random.sample(self.run.plan.idle, len(self.run.plan.idle))
        idle.sort(key=lambda client: self.clients.homes.get(client) != name)
        count = len(self.clients_names)
        witnesses = idle[: count - 1 if many else min(count // 2, 1 + self.random.chance(0.7))]
        self.clients.keep(witnesses, name)
        return witnesses

    def consult(self, witnesses: Sequence[int], kind: str) -> Steps:
        """Ask a process that may not know yet that the others have gone on."""
        if kind == "partition":
            if witnesses and self.random.chance(0.25):
                yield from self.clients.wait(self.clients.start(False, witnesses), 2 * self.clients.pace)
                yield from self.clients.sweep(self.run.plan.idle[:1])
            yield from self.clients.sweep(witnesses)
        elif kind == "pause":  # the requests wait for it
            for client in witnesses:
                yield 0.0
                self.clients.start(self.random.chance(0.8), [client])
            yield self.clients.pace / 2
