"""Observes a system without any fault: while it is idle, under single requests, and under a load."""

from __future__ import annotations

import math
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from msgspec.structs import replace

from polyarch.core import Done, Operation
from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.observing.wire_log import calls_in
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.topology import most_alike
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.requests.visits import USERS, Script
from polyarch.runtimes.links.call_faults import Orders
from polyarch.runtimes.links.ledger import Exchange

IDLE = 1.5
"""Seconds for which the system is observed without requests."""
_LONGEST = 30.0
"""Seconds after which a slow system gets no further single requests."""


def orders_for(subject: Subject) -> Orders:
    """Watch all calls."""
    return Orders(services={**{name: service_of(name) for name in subject.programs}, CLIENT: CLIENT})


class Observer:
    """It draws no conclusions; ``usual`` does."""

    def __init__(self, trial: Trial) -> None:
        self.trial, self.subject = trial, Subject(trial)
        self.links: set[tuple[str, str]] = set()
        """The pairs of services that have talked to each other, between the observations too."""

    async def exchanges(self) -> list[Exchange]:
        """The traffic between services since the last call, in order."""
        found = sorted(await self.subject.sandbox.exchanges(), key=lambda one: one.start)
        self.links |= {(service_of(one.source), service_of(one.target)) for one in found}
        return found

    def around(self, send: Callable[[], Sequence[Done] | None]) -> Observation:
        """The requests that a function sends, and all traffic in that time."""
        subject = self.subject
        subject.wait(self.exchanges)
        begin, history = time.monotonic(), send() or ()
        return Observation(
            history=tuple(history),
            seconds=time.monotonic() - begin,
            epoch=subject.epoch,
            exchanges=tuple(subject.wait(self.exchanges)),
            connections=tuple(subject.wait(subject.connections)),
        )

    def idle(self, seconds: float = IDLE) -> Observation:
        """Send nothing."""

        async def sleep(x: Experimenter) -> None:
            await x.sleep(seconds)

        self.trial.phase("watching it without requests")
        return self.around(lambda: self.trial.perform(sleep))

    def one_by_one(
        self, users: Scripted, scripts: Sequence[Script], seconds: float, visits: range
    ) -> Observation:
        """Send each request as soon as the one before is answered."""

        async def send(x: Experimenter) -> list[Done]:
            first = len(users.history)
            await self._in_turn(x, users, scripts, seconds, visits, lambda one: users.follow(x, (one,)))
            return users.history[first:]

        self.trial.phase("one request at a time")
        before, spent = self.subject.wait(self.subject.sandbox.used), defaultdict[str, float](float)
        seen = self.around(lambda: self.trial.perform(send))
        for name, usage in self.subject.wait(self.subject.sandbox.used).items():
            if name in before:
                spent[service_of(name)] += usage.cpu_s - before[name].cpu_s
        return replace(seen, processor=dict(spent))

    def apart(self, users: Scripted, seconds: float, visits: range, pause: float) -> list[Observation]:
        """Pause after each request, and observe it by itself, with the names of its calls."""
        sandbox, found = self.subject.sandbox, list[Observation]()

        async def send(x: Experimenter, operation: Operation) -> list[Done]:
            await awaited(sandbox.calls("begin", orders_for(self.subject)))
            made = await users.follow(x, (operation,), waits=False)
            await x.sleep(pause)
            exchanges = tuple(await awaited(self.exchanges()))
            calls = calls_in(made[0].name, (await awaited(sandbox.calls("look"))).messages, {}, {}, math.inf)
            found.append(Observation(history=tuple(made), exchanges=exchanges, calls=calls))
            return made

        self.trial.phase("timing single requests")
        self.trial.perform(
            lambda x: self._in_turn(x, users, users.scripts, seconds, visits, partial(send, x))
        )
        self.subject.wait(lambda: sandbox.calls("end"))
        return found

    async def _in_turn(
        self, x: Experimenter, users: Scripted, scripts: Sequence[Script], seconds: float, visits: range,
        send: Callable[[Operation], Awaitable[Sequence[Done]]],
    ) -> None:  # fmt: skip
        """Follow the scripts again and again for so many seconds.  ``visits``: the fewest and most of each.

        Behind a round robin, each kind of request might always meet the same replica.  Then as many users as
        there are replicas take each step one after another."""
        begin, replicas = x.now, most_alike(self.subject)
        is_in_step = math.gcd(replicas, sum(len(one.steps) for one in scripts)) > 1
        names = [str(number % USERS) for number in range(replicas)] if is_in_step else [""]
        for turn in range(0, visits.stop, len(names)):
            if x.now > begin + (seconds if turn >= visits.start else _LONGEST):
                return
            for script in scripts:
                going = [users.operations(script, name) for name in names]
                for step in range(len(script.steps)):
                    going = [visit for visit in going if (await send(visit[step]))[0].ok]
