"""Plots that chance would rarely make: sequences of moves after which protocols are known to fail."""

from __future__ import annotations

from polyarch.experiment.check.simulated.moments import BRIEF
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.outages import Outages
from polyarch.experiment.check.strategies.plots import ALL, ONE, OTHERS, SOME, Event, Snare
from polyarch.experiment.check.strategies.weather import weather
from polyarch.experiment.check.strategies.windows import can_hold_open, hold_open
from polyarch.runtimes.sim.agenda import ns


class Scenarios(Outages):
    """The plots of one schedule."""

    ages = 0.0
    """Seconds that the longest weather may last."""

    def hatch(self, event: Event, plot: str) -> None:
        """Begin a plot at an event: ``any``, ``weather``, a scenario below, or one of these.

        * ``window``: this flush or exchange takes long.  ``die``: see ``Plots.die``.
        * ``slip``: only the message is tampered with.  ``race``: visits overtake it.
        * ``blink``: only a process restarts.
        * ``exposed``: the sender loses its unsynced writes.  ``tear``: it loses the later ones.
        * ``freeze``: the process that asks is paused until the others have made a change.
        """
        if self.full:
            return
        random, of_message = self.random, bool(event.arrivals and self.tamperings)
        if plot == "blink":
            if self.moves.bounce:
                self.follow(self.bounce(event, *self.handler(event), 0.0))
            return
        if plot == "slip":
            if of_message:
                self.ensnare(event, random.choice((ONE, ALL, SOME)), "loss" * random.chance(0.5))
            return
        spare, self.clients.spare = self.clients.spare, 0
        self.clients.setbacks += 1
        if plot == "exposed":
            if of_message and random.chance(0.6 * self.moves.tamper):
                self.ensnare(event, random.choice((ONE, OTHERS)), "loss")
            self.lose(event, 0.5, 0.15)
        elif plot == "tear":
            self.lose(event, 0.2, 1.0)
        elif plot == "stall" and of_message and self.outages and event.sender.name in self.own:
            self.direct(self.stall(event))
        elif plot in ("abandon", "stall") and of_message and "loss" in self.kinds:
            self.follow(self.abandon(event))
        elif plot == "echo" and of_message and "duplicate" in self.kinds:
            self.direct(self.echo(event))
        elif plot == "die" and "crash" in self.kinds:
            self.die(event)
            self.follow(self.clients.meanwhile(2 * event.timeout))
        elif plot == "window" and can_hold_open(self, event):
            self.follow(hold_open(self, event))
        elif plot == "weather" and self.names:
            self.follow(weather(self, event, self.ages))
        elif plot == "freeze" and "pause" in self.kinds and (asker := event.ends[0].name) in self.own:
            self.direct(self.outage(event, asker, 1e-6, "pause", "c", forgetting=0.4))
        elif plot == "race" and of_message:
            self.follow(self.clients.meanwhile(self.ensnare(event, ALL, "reorder")))
        elif plot == "overtake" and of_message:
            self.direct(self.overtake(event))
        else:
            self.combine(event, of_message, spare)

    def combine(self, event: Event, of_message: bool, spare: int) -> None:
        """Moves at random.  ``spare``: the visits that were left of the burst."""
        random, late = self.random, 0.0
        for _ in range(8):
            tamper, bounce, outage = (random.chance(share) for share in self.moves)
            if (tamper := tamper and of_message) or bounce or outage:
                break
        outage &= (
            self.current is None or self.degraded or random.chance(0.2)
        )  # two at once would stop most systems
        if not (of_message and self.may_be_late) and can_hold_open(self, event) and random.chance(0.4):
            self.follow(hold_open(self, event))
            return
        if tamper:
            late = self.ensnare(event, random.choice((ONE, ONE, ALL, OTHERS, OTHERS, SOME)))
        if spare and not (bounce or outage) and random.chance(0.5):
            self.clients.spare = spare
        elif tamper:
            self.follow(self.clients.meanwhile(late))
        if bounce:
            process, lag = self.handler(event)
            self.follow(self.bounce(event, process, lag + late * random.chance(0.5), 0.25))
        if outage:
            lag = (
                spread(random, 0.00001, 0.001) if random.chance(0.5) else self.clients.pace * random.random()
            )
            name = self.clients.serving if self.clients.serving and random.chance(0.7) else self.victim(event)
            self.follow(
                self.outage(event, name, 1e-6 + lag + late * random.chance(0.7 if self.degraded else 0.4))
            )

    def lose(self, event: Event, all_: float, torn: float) -> None:
        """The sender crashes before its flush ends; see ``bounce``."""
        lag = self.before_sync(event)
        self.follow(self.bounce(event, event.sender, lag, all_, torn))
        if self.degraded and self.clients.serving and self.random.chance(0.7):
            self.follow(
                self.outage(None, self.clients.serving, lag + spread(self.random, 1e-5, self.clients.pace))
            )

    def stall(self, event: Event) -> Steps:
        """One process hears the sender before it fails, and perhaps restarts when it has answered.  Then the
        others go on."""
        random, lag = self.random, 0.0
        if random.chance(0.25) and "loss" in self.kinds:  # nobody hears its retries, and it fails only later
            lag = self.longest * spread(random, 0.05, 0.6)
            self.snares[event.key[:2]] = Snare("loss", 0.0, self.kernel.now + ns(lag), event.sender, ALL)
            self.tamper(event, "loss", 0.0)
            yield from self.outage(event, event.sender.name, lag)
            return
        self.ensnare(event, OTHERS, "loss")
        if "crash" in self.kinds and random.chance(0.7):
            lag = self.transit(event) + event.target.spec.flush_ns * 1e-9 * random.between(1.0, 1.2)
            self.follow(self.bounce(event, event.target, lag, 0.0))
        kind = "pause" if "pause" in self.kinds and random.chance(0.7) else ""
        yield from self.outage(event, event.sender.name, spread(random, 1e-6, 1e-5), kind, "c", lag + 0.002)

    def echo(self, event: Event) -> Steps:
        """Copies of messages arrive when a later change is complete, and their sender has failed."""
        clients = self.clients
        late = 4 * clients.pace + self.random.between(0.0, 0.4 if self.active > 1 else 0.1)
        until = self.kernel.now + ns(late)
        self.ensnare(event, ALL, "duplicate", late if self.may_be_late else BRIEF)
        yield clients.pace * self.random.between(0.2, 1.0)
        if (yield from clients.insist(False, late)) and self.outages and event.sender.name in self.own:
            quiet = clients.left(until) + clients.pace
            yield from self.outage(None, event.sender.name, 1e-6, visits="r", quiet=quiet)

    def abandon(self, event: Event) -> Steps:
        """An operation gets no further than this kind of message, which at most one replica hears, until its
        client gives up.  Changes are made without that replica, and several reads follow."""
        random, clients = self.random, self.clients
        asker, asked = event.ends
        until = self.kernel.now + ns(2 * self.longest)
        replicas = len(self.roles.get(asked.role, ()))
        shares = OTHERS if replicas > 1 and random.chance(0.7) else ALL
        if replicas > 4 and random.chance(0.4):
            shares = (0.0, 0.7)
        snare = self.snares[event.key[:2]] = Snare("loss", 0.0, until, random.choice((asker, None)), shares)
        self.catch(event, snare)
        stuck = list(clients.pending)[-1:]
        for client in stuck:
            yield from clients.wait(clients.pending[client], clients.left(until))
        snare.until, paused = 0, None
        yield 0.0
        if shares == OTHERS and "pause" in self.kinds and random.chance(0.7):
            paused = self.strike(None, "pause", [asked.name], lag=1e-6, length=self.longest, open_ended=True)
        for turn in range(random.choice((0, 1, 1, 1, 2, 5))):
            yield 1e-6
            same = stuck if not turn and random.chance(0.6) else ()
            yield from clients.wait(clients.start(False, same), 8 * clients.pace)
        if paused is not None:
            yield 1e-6
            self.run.lift(paused)
        for _ in range(1 + random.below(6)):
            yield 0.0
            yield from clients.wait(clients.start(True), 4 * clients.pace)

    def overtake(self, event: Event) -> Steps:
        """Many changes, and often a restart, come before a message, its copy or its repetition."""
        random, clients = self.random, self.clients
        repeated = event.answers and "loss" in self.kinds and random.chance(0.7)
        kind = "loss" if repeated else random.choice(self.tamperings)
        late = event.timeout * random.between(0.7, 1.5) if self.may_be_late else BRIEF
        self.ensnare(event, random.choice((ONE, ALL)), kind, late)
        until, stuck = self.kernel.now + ns(late), list(clients.pending.values())
        yield clients.pace
        yield from clients.flood(random.choice((1, 3, 7, 15)), min(late, event.timeout) * 0.8)
        # A copy does not outlive the process that it is sent to.
        names = [name for name in self.names if kind != "duplicate" or name != event.target.name]
        if names and self.moves.bounce and random.chance(0.6):
            victims = names if random.chance(0.6 * self.daring) else [random.choice(names)]
            self.strike(None, "crash", victims, lag=clients.pace * random.random(), length=0.001)
        yield clients.left(until) + 2 * clients.pace
        for visit in stuck:
            yield from clients.wait(visit, event.timeout)

    def unseat(self) -> Steps:
        """The process that leads restarts at once, or all do, so that all take part in the next election."""
        random, clients = self.random, self.clients
        yield from clients.wait(clients.start(False), clients.pace * random.between(0.3, 2.0))
        if "crash" in self.kinds and clients.serving:
            victims = self.names if random.chance(0.5 * self.daring) else [clients.serving]
            self.strike(None, "crash", victims, lag=1e-6, length=0.001)
            yield 0.001
            yield from clients.insist(random.chance(0.3), self.longest)
        while self.active:
            yield Doze(1.0)
