"""Measures what each kind of request of a journey costs, and writes that as a description for ``choose``.

The whole journey is played several times from the same data.  A request that is repeated on its own finds
caches that it has just filled, and a program that has just started is still loading and compiling code."""

from __future__ import annotations

import math
import re
import statistics
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from polyarch.choosing.applications.description import Step, repeated
from polyarch.choosing.applications.drafts import LONGEST_NAME
from polyarch.choosing.applications.fitting import Observed, Sample
from polyarch.core import Failure, Response
from polyarch.core.control import Experimenter
from polyarch.diagnosis.capacity.limits.loading import thread_times
from polyarch.diagnosis.checks.architectures.examination import MoveExamination
from polyarch.diagnosis.checks.architectures.unchanged import is_as_shown
from polyarch.diagnosis.findings.request_names import is_listed, route_of
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.own_systems.workload.recording.substitutes import with_substitutes

_WARMING, _MEASURING = 10.0, 20.0
"""Seconds in which rounds of each phase may begin, so that the answer comes within two minutes."""
_WARM_ROUNDS = 60
"""Enough for a compiler such as V8 to optimise the code that every request runs."""
_SAMPLES = 5
"""Measured rounds, and measured steps of each kind in a round.  So many give a distribution its shape."""
_ENDING = 0.02
"""Seconds in which a store ends the process of a closed connection, whose time counts only then."""
_CLIENTS, _BURST = 4, 1.0
"""Clients that read at once, as many as a small pool allows; and for how many seconds."""
_ALONE = 0.75
"""A thread with more of its program's time has only helpers beside it, such as a compiler."""
_COSTLIER, _MOST_BURSTS = 2, 3
"""A request with twice the time of any read does another kind of work.  Each burst replays the journey."""

Spent = Mapping[str, float]
"""Core seconds by service."""
Samples = dict[str, list[Spent]]
"""By kind of request."""


class Cost(NamedTuple):
    """That of one kind of request."""

    outcome: steps.Outcome
    """The one with the most calls."""
    samples: Sequence[Spent]
    size: int
    """The mean of its responses, in bytes."""

    def mean(self, service: str) -> float:
        """Core seconds."""
        return statistics.fmean(sample.get(service, 0.0) for sample in self.samples)


class Measurement(NamedTuple):
    """By kind of request."""

    costs: dict[str, Cost]
    counts: Counter[str]
    """In the journey, also of the kinds that could not be repeated."""
    memory_mb: Mapping[str, float]
    cold: Sequence[str] = ()
    """The kinds that have worked only in the first round after a start."""
    on_one_core: Mapping[str, Mapping[str, float]] = {}
    """The programs that have used only one core for concurrent reads, each with the cores that it has used
    for costlier kinds."""

    def in_one_process(self, program: str, mix: Counter[str]) -> float:
        """The seconds for which an average request occupies such a program."""
        cores = self.on_one_core[program]
        spent = (n * self.costs[kind].mean(program) / cores.get(kind, 1.0) for kind, n in mix.items())
        return sum(spent) / mix.total()


def measure(examination: MoveExamination) -> Measurement:
    """It goes on with the instance that has just played the journey.  Only the kinds that do not work there
    again get their times from a new start."""
    known, subject, rounds = examination.known, examination.subject, _Rounds(examination)
    examination.trial.phase("measuring the requests")
    warm = rounds.costs(examination.trial.perform(rounds.warm))
    used = subject.wait(subject.sandbox.used)
    on_one_core = _on_one_core(rounds, warm)
    costs = warm
    if rounds.kinds.keys() - warm.keys():
        examination.perform(steps.Restart(known.start))
        costs = rounds.costs(examination.trial.perform(rounds.measured)) | warm
    return Measurement(
        costs,
        Counter(route_of(step.name) for step in known.steps if step.seen.answers[0].accepted),
        {service_of(process): usage.memory_mb for process, usage in used.items()},
        [kind for kind in costs if kind not in warm],
        on_one_core,
    )


def _bytes(response: Response) -> int:
    """With the headers, which are all that a redirect has."""
    return len(response.body) + sum(len(f"{name}: {value}\r\n") for name, value in response.headers.items())


class _Rounds:
    """Plays the journey without tracing it.  Rewinding and reading the stores are not measured."""

    def __init__(self, examination: MoveExamination) -> None:
        self.examination, self.known, self.origin = examination, examination.known, examination.stage.origin
        accepted = (step for step in self.known.steps if step.seen.answers[0].accepted)
        self.usual = {s: o for s in accepted for o in self.known.samples(s) if is_as_shown(o)}
        self.kinds = defaultdict[str, list[Shown]](list)
        for step in self.usual:
            self.kinds[route_of(step.name)].append(step)

    async def warm(self, x: Experimenter) -> Samples:
        """Those after the warm-up, or else those of the first round."""
        began = x.now
        early = await self.measured(x)
        is_slow = x.now > began + _WARMING  # so the run before it was warm-up enough
        for _ in range(_WARM_ROUNDS):
            if x.now < began + _WARMING:
                await self.play(x, self.known.steps, (), {})
        rounds = [early] if is_slow else []
        until = began + _MEASURING + (0.0 if is_slow else _WARMING)
        while len(rounds) < _SAMPLES and x.now < until:
            rounds.append(await self.measured(x))
        return {kind: [spent for one in rounds for spent in one[kind]] or early[kind] for kind in self.kinds}

    async def measured(self, x: Experimenter) -> Samples:
        """Those of one round."""
        spread = {step for own in self.kinds.values() for step in own[:: math.ceil(len(own) / _SAMPLES)]}
        samples: Samples = {kind: [] for kind in self.kinds}
        await awaited(self.examination.visitor.rest())
        await self.play(x, self.known.steps, spread, samples)
        return samples

    def costs(self, samples: Samples) -> dict[str, Cost]:
        """Those of the kinds that have worked."""
        found = {}
        for kind in (kind for kind in self.kinds if samples[kind]):
            outcomes = [self.usual[step] for step in self.kinds[kind]]
            size = statistics.fmean(_bytes(outcome.response) for outcome in outcomes)
            longest = max(outcomes, key=lambda outcome: len(outcome.seen.calls))
            found[kind] = Cost(longest, samples[kind], int(size))
        return found

    async def play(
        self,
        x: Experimenter,
        journey: Iterable[Shown],
        measured: Collection[Shown],
        samples: Mapping[str, list[Spent]],
    ) -> None:
        """Rewind, and send these steps.  A measured write counts only if it has written again."""
        sandbox, changes = self.examination.subject.sandbox, self.examination.visitor.changes
        await self.origin.rewind(x, self.known.start)
        for step in journey:
            if step not in measured:
                await self.send(step)
                await x.sleep(self.late(step))
                continue
            must_write = not step.is_read and self.usual[step].seen.changes
            if must_write:
                await awaited(changes.read())
            before = await awaited(sandbox.used())
            is_accepted = await self.send(step)
            await x.sleep(_ENDING + self.late(step))
            spent = defaultdict[str, float](float)
            for process, usage in (await awaited(sandbox.used())).items():
                spent[service_of(process)] += max(0.0, usage.cpu_s - before.get(process, usage).cpu_s)
            written = await awaited(changes.read()) if must_write else []
            if is_accepted and (written or not must_write):
                samples[route_of(step.name)].append(spent)

    async def send(self, step: Shown) -> bool:
        """Returns whether it has succeeded."""
        try:
            sent = with_substitutes(step.sent, self.origin.substitutes, step.renewed)
            response = await self.origin.exchange(step, sent)
        except Failure:
            return False
        if step.accepts(response) or response.status == step.response.status:
            self.origin.substitutes |= self.examination.stage.substitutes(step.response, response)
        return step.accepts(response)

    def late(self, step: Shown) -> float:
        """The seconds for which its calls go on after its answer.  A timer's call is not in every run."""
        runs = (outcome.seen for outcome in self.known.samples(step))
        delays = (max([0.0, *(timed.end - seen.answers[0].seconds for timed in seen.calls)]) for seen in runs)
        return min(delays, default=0.0)


class _Burst(NamedTuple):
    """What a program has used for concurrent requests of one kind."""

    cores: float
    is_one_thread: bool
    """All threads of an interpreter with a global lock count as one."""


def _on_one_core(rounds: _Rounds, costs: Mapping[str, Cost]) -> dict[str, dict[str, float]]:
    """Send the costliest read concurrently, and see whether one thread does all its program's work.  That
    says nothing of costlier requests: a library that hashes a password does not hold the interpreter."""
    subject = rounds.examination.subject
    programs = [name for name in subject.parts if not subject.services[name].what]
    reads = [cost for cost in costs.values() if cost.outcome.step.is_read and not cost.outcome.seen.changes]
    if not (programs and reads):
        return {}
    read = max(reads, key=lambda cost: max(map(cost.mean, programs)))
    busiest = max(programs, key=read.mean)
    burst = _burst(rounds, read.outcome.step, busiest)
    if not (burst and burst.is_one_thread):
        return {}
    costlier = [
        kind
        for kind, cost in costs.items()
        if cost.mean(busiest) > _COSTLIER * read.mean(busiest) and not rounds.late(cost.outcome.step)
    ]
    costlier.sort(key=lambda kind: -costs[kind].mean(busiest))
    bursts = {kind: _burst(rounds, costs[kind].outcome.step, busiest) for kind in costlier[:_MOST_BURSTS]}
    return {busiest: {kind: burst.cores for kind, burst in bursts.items() if burst and burst.cores > 1}}


def _burst(rounds: _Rounds, step: Shown, program: str) -> _Burst | None:
    """None unless each request gets the answer that was shown, as a second sign-up does not."""
    trial, subject = rounds.examination.trial, rounds.examination.subject

    async def client(x: Experimenter) -> bool:
        end, request = x.now + _BURST, with_substitutes(step.sent, rounds.origin.substitutes, step.renewed)
        try:
            while (await rounds.origin.exchange(step, request)).status == step.response.status:
                if x.now > end:
                    return True
        except Failure:
            pass
        return False

    async def clients(x: Experimenter) -> bool:
        return all([await task for task in [x.spawn(client(x)) for _ in range(_CLIENTS)]])

    def counters() -> tuple[float, dict[int, float]]:
        running = rounds.examination.stage.instances.running()
        process = next((name for name in running if service_of(name) == program), f"{program}-{steps.FIRST}")
        usage = subject.wait(subject.sandbox.used).get(process)
        return usage.cpu_s if usage else 0.0, thread_times(subject).get(process, {})

    trial.perform(lambda x: rounds.play(x, (s for s in rounds.known.steps if s.at < step.at), (), {}))
    began = time.monotonic()
    before, threads_before = counters()
    if not trial.perform(clients):
        return None
    after, threads = counters()
    most = max(
        (seconds - threads_before.get(thread, 0.0) for thread, seconds in threads.items()), default=0.0
    )
    return _Burst((after - before) / (time.monotonic() - began), most > _ALONE * (after - before) > 0)


def mix_of(logged: Mapping[str, int], kinds: Iterable[str]) -> Counter[str]:
    """How often a log has each kind.  ``logged``: by method and target."""
    mix = Counter[str]()
    closest_first = sorted(kinds, key=lambda kind: ("?" not in kind, kind.count("*")))
    for line, count in logged.items():
        if kind := next((kind for kind in closest_first if is_listed(line.partition("&")[0], [kind])), None):
            mix[kind] += count
    return mix


def observed(name: str, weight: float, cost: Cost, stores: Sequence[str], workers: Sequence[str]) -> Observed:
    """The request in the terms of a description."""
    samples = [_sample(cost, spent, stores, workers) for spent in cost.samples]
    return Observed(_short(name), weight, samples, cost.size, len(cost.outcome.sent.body))


def _short(name: str) -> str:
    """The method and the end of the path, since the routes of an API often differ only there."""
    method, *words = re.findall(r"[A-Za-z0-9]+", name) or [name]
    while len(" ".join([method, *words])) > LONGEST_NAME and len(words) > 1:
        del words[0]
    return " ".join([method, *words])


def _sample(cost: Cost, spent: Spent, stores: Sequence[str], workers: Sequence[str]) -> Sample:
    """A store's time is spread over its calls, so that each of them costs a round trip.  It is the mean,
    because the kernel counts that of ended processes only in hundredths of a second."""
    now, later, calls = list[Step](), list[Step](), cost.outcome.seen.calls
    involved = [
        cost.outcome.step.service,
        *(name for timed in calls for name in (timed.call.caller, timed.call.callee)),
    ]
    for service in (name for name in dict.fromkeys(involved) if name in spent):
        if service not in stores:
            (later if service in workers else now).append(Step("compute", service, spent[service]))
            continue
        own = [timed for timed in calls if timed.call.callee == service]
        each, reads = cost.mean(service) / max(1, len(own)), len(own)
        if any(map(is_write, own)):
            now.append(Step("write", service, each))
            reads -= 1
        if reads:
            now.append(
                repeated(reads, Step("read", service, each)) if reads > 1 else Step("read", service, each)
            )
    return Sample(tuple(now), tuple(later))
