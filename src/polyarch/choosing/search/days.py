"""Simulates servers that follow the load: through a day, and through a peak that comes at once.

The autoscaler's decisions are computed in real time.  The simulator then adds and removes the servers at
their load balancers, while requests arrive.  If there are too many of those, the curve and the decisions
run faster, but the requests do not.
"""

import contextlib
import math
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.catalogue.blocks.traffic.switch import Switch
from polyarch.choosing.applications.description import RequestKind, usual_time
from polyarch.choosing.applications.generated import Deployed
from polyarch.choosing.applications.layout import Layout, Tier
from polyarch.choosing.applications.model.latency import allowed_share
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.queues import queues_of
from polyarch.choosing.applications.model.scaling import DAY, INTERVAL, REACTION, Day, decisions
from polyarch.choosing.applications.targets import is_latency, kind_of, target_of
from polyarch.choosing.search.loads import can_load_whole, question_for, steps_per_request
from polyarch.core import Failure, settle
from polyarch.core.control import Experimenter
from polyarch.experiment.results.choice import ScaledDay, Spike
from polyarch.experiment.results.targets import Target
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.jobs.workload.popularity import Popularity

REQUESTS = 3000
"""The most requests of each simulation, unless they have many steps."""
_USUAL_STEPS = 4
_DEVIATIONS = 3.0
"""So far may chance take the number of slow requests above what a target allows."""
_LONGEST_SPIKE = 3600.0
_PATIENCES = 5
"""A shortened spike or ramp counts if it lasts so many times as long as a request."""

type Sizes = Mapping[Tier, Sequence[int]]
"""For each role, the machines that serve at each turn of the autoscaler."""


class Answer(NamedTuple):
    """The outcome of one request."""

    kind: str
    seconds: float
    """Infinite if it failed."""


class Scaled:
    """A layout whose servers follow the load."""

    def __init__(
        self, model: Model, layout: Layout, conditions: Conditions, requests: int = REQUESTS
    ) -> None:
        self.model, self.layout, self.conditions = model, layout, conditions
        self.application, self.fleets = model.application, model.fleets(layout)
        self.requests = requests * min(1.0, _USUAL_STEPS / steps_per_request(model))
        targets = (target_of(text, self.application) for text in self.application.expect)
        self.latencies = [target for target in targets if is_latency(target)]
        queues = queues_of(model, layout)
        self.busy = {
            tier: layout[tier] * max(1e-9, *(q.busy for r, q in queues.items() if r.tier == tier))
            for tier in self.fleets
        }
        """By role, the machines that the peak would fill."""

    @property
    def can_be_simulated(self) -> bool:
        """Services call each other without a load balancer, which would have to know the fleet."""
        return self.layout.style == "replicated" and can_load_whole(self.model, self.layout)

    def day(self) -> ScaledDay | None:
        """Simulate a period of the load, of which no part lasts longer than a day.  None if it would have to
        be so short that its requests outlast the changes of the load."""
        day = self.model.day(self.layout)
        ramp, peak, quiet = (min(DAY, s) for s in (day.ramp, day.peak, day.period - day.peak - 2 * day.ramp))
        day = Day(day.base, ramp, peak, 2 * ramp + peak + quiet)
        requests = self.application.rate * (day.base * (quiet + ramp) + ramp + peak)
        usual = sum(kind.share * usual_time(kind.steps) for kind in self.application.requests)
        if ramp * min(1.0, self.requests / requests) < _PATIENCES * usual:
            return None
        answers, speedup = self._simulate(day.at, self._sizes(day.at, day.period))
        failed = sum(math.isinf(answer.seconds) for answer in answers)
        missed = tuple(target.text for target in self.latencies if _is_missed(target, answers))
        return ScaledDay(requests=len(answers), failed=failed, missed=missed, speedup=round(speedup, 1))

    def spike(self, *, simulates: bool = True) -> Spike | None:
        """The load jumps from the average to the peak.  None if the servers that run have room for that."""
        average, rate = self.application.load_factor, self.application.rate

        def load_at(seconds: float) -> float:
            return 1.0 if seconds >= 0 else average

        def until_the_peak_ends(seconds: float) -> float:
            return 1.0 if seconds < (self.application.peak or math.inf) else average

        sizes = self._sizes(load_at, _LONGEST_SPIKE + 10 * self.application.machine.boot)
        carried = [min(n / self.busy[tier] for tier, n in zip(sizes, ns)) for ns in zip(*sizes.values())]
        turns = sum(share * self.application.machine.busy < 1 for share in carried)
        if not turns:
            return None
        lasts = min(turns * INTERVAL, self.application.peak or math.inf)
        excess = (
            sum(max(0.0, 1 - share) for share in carried[: math.ceil(lasts / INTERVAL)]) * INTERVAL * rate
        )
        patience = {kind.name: self._patience(kind) for kind in self.application.requests}
        waits = _waits(until_the_peak_ends, carried, self.application.timeout)
        seconds = max(turns, len(waits)) * INTERVAL
        delayed = rate * INTERVAL * sum(
            kind.share * until_the_peak_ends(turn * INTERVAL)
            for kind in self.application.requests
            for turn, wait in enumerate(waits)
            if wait > patience[kind.name]
        )  # fmt: skip
        expected = max(excess, delayed)
        is_long_enough = self.requests / rate >= min(lasts + REACTION, _PATIENCES * min(patience.values()))
        if not (simulates and self.can_be_simulated and is_long_enough):
            return Spike(seconds=seconds, harmed=round(expected))
        after = math.ceil((seconds + REACTION) / INTERVAL)
        answers, speedup = self._simulate(
            until_the_peak_ends, {tier: counts[:after] for tier, counts in sizes.items()}
        )
        late = sum(answer.seconds > patience[answer.kind] for answer in answers)
        failed = sum(math.isinf(answer.seconds) for answer in answers)
        # A faster spike builds shorter queues, so it may hide some of the harm.
        harmed = late if speedup == 1 else max(late * speedup, expected)
        return Spike(seconds=seconds, harmed=round(harmed), simulated=len(answers), late=late, failed=failed)

    def _patience(self, kind: RequestKind) -> float:
        """The seconds after which a request is too slow."""
        own = (t.value / 1e3 for t in self.latencies if kind_of(t) in ("", kind.name) and allowed_share(t))
        return max(own, default=1.0 + 10 * usual_time(kind.steps))

    def _sizes(self, load_at: Callable[[float], float], seconds: float) -> Sizes:
        boot = self.application.machine.boot
        return {
            tier: [serving for _, serving, _ in decisions(fleet, load_at, seconds, boot, self.busy[tier])]
            for tier, fleet in self.fleets.items()
        }

    def _simulate(self, load_at: Callable[[float], float], sizes: Sizes) -> tuple[list[Answer], float]:
        """The answers, and the factor by which the time was shortened."""
        application, layout = self.application, self.layout
        loads = [load_at((turn + 0.5) * INTERVAL) for turn in range(len(next(iter(sizes.values()))))]
        expected = application.rate * sum(loads) * INTERVAL
        speedup = max(1.0, expected / self.requests)
        turn_s = INTERVAL / speedup
        flows = [(kind, users) for kind in application.requests for users in application.users]
        popularity = Popularity.of(kind.share * application.users[users] for kind, users in flows)
        answers: list[Answer] = []

        async def ask(x: Experimenter) -> None:
            (kind, users), began = flows[popularity.draw(x.random)], x.now
            try:
                await x.client.ask(kind.name, users)
                answers.append(Answer(kind.name, x.now - began))
            except Failure:
                answers.append(Answer(kind.name, math.inf))

        async def experiment(x: Experimenter) -> None:
            serving, tasks, began = {tier: layout[tier] for tier in sizes}, [], x.now
            until_next = x.random.exponential(1.0)  # in expected requests
            for turn, load in enumerate(loads):
                for tier, counts in sizes.items():
                    if counts[turn] != serving[tier]:
                        await x.sleep(max(0.0, began + turn * turn_s - x.now))
                        tasks.append(x.spawn(_resize(x, layout, tier, serving[tier], counts[turn])))
                        serving[tier] = counts[turn]
                arriving = application.rate * load * turn_s
                while until_next < arriving:
                    await x.sleep(max(0.0, began + (turn + until_next / arriving) * turn_s - x.now))
                    tasks.append(x.spawn(ask(x)))
                    until_next += x.random.exponential(1.0)
                until_next -= arriving
            for task in tasks:
                await task

        # As in any load, the health checks must not outnumber the requests.
        failover = max(application.machine.failover, round(len(loads) * turn_s / 20))
        model = self.model.changed(machine=replace(application.machine, failover=failover))
        question = question_for(model, Deployed(model, layout, application.rate), self.conditions, 1.0)
        with contextlib.closing(Trial(question)) as trial:
            trial.perform(experiment)
        return answers, speedup


def _waits(load_at: Callable[[float], float], carried: Sequence[float], timeout: float) -> list[float]:
    """The mean wait in each turn of a spike, until its queue is empty.  That queue outlasts the lack of
    servers.  ``carried``: the share of the peak that they can serve in each turn."""
    waits, queued = [], 0.0  # in seconds of the peak's load
    for turn, share in enumerate(carried):
        before = queued
        queued += (load_at(turn * INTERVAL) - share) * INTERVAL
        queued = max(0.0, min(queued, timeout * share))
        if not before and not queued:
            break
        waits.append((before + queued) / 2 / share)
    return waits


async def _resize(x: Experimenter, layout: Layout, tier: Tier, before: int, after: int) -> None:
    """A server that leaves finishes its requests."""
    role = Tier("switch", tier.region)
    switches = [x.at(f"{role.name}-{number}", Switch) for number in range(layout[role])]
    joining = (switch.join(f"{tier.name}-{n}") for switch in switches for n in range(before, after))
    leaving = (switch.leave(f"{tier.name}-{n}", 0.0) for switch in switches for n in range(after, before))
    await settle(*joining, *leaving)


def _is_missed(target: Target, answers: Sequence[Answer]) -> bool:
    """Whether more requests were too slow than chance explains."""
    times = [1e3 * one.seconds for one in answers if kind_of(target) in ("", one.kind)]
    if not times:
        return False
    if share := allowed_share(target):
        allowed = share * len(times)
        return sum(ms > target.value for ms in times) > allowed + _DEVIATIONS * math.sqrt(allowed) + 1
    return sum(times) / len(times) > target.value * (1 + _DEVIATIONS / math.sqrt(len(times)))
