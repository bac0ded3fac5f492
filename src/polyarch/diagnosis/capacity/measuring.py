"""Measures what each kind of request of a journey costs, for the description that ``choose`` writes.

The whole journey is played several times from the same data.  A request that is repeated on its own finds
caches that it has just filled, and a program that has just started is still loading and compiling code."""

from __future__ import annotations

import asyncio
import copy
import dataclasses
import functools
import math
import statistics
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple, cast

from msgspec.structs import replace

from polyarch.core import Failure, Response
from polyarch.diagnosis.capacity.compilers import Compilers, compiled_between, compilers
from polyarch.diagnosis.capacity.costs import Cost, Measurement, Timing
from polyarch.diagnosis.capacity.limits.loading import thread_times
from polyarch.diagnosis.capacity.locks import NOTABLE, Lock, longest_lock
from polyarch.diagnosis.capacity.run_queue import delay_between, our_processes, run_queues
from polyarch.diagnosis.capacity.steadiness import Pass, Speedometer, in_passes
from polyarch.diagnosis.capacity.warming import until_compiled, warm_up
from polyarch.diagnosis.checks.architectures.examination import MoveExamination
from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.unchanged import is_as_shown
from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.instruments.messages import Usage
from polyarch.own_systems.requests.messages.known import PROTOCOLS
from polyarch.own_systems.system import OwnSystem

_WARMING, _MEASURING = 60.0, 20.0
"""Seconds in which rounds of each phase may begin."""
_COMPILING, _READS_TO_COMPILE = 240.0, 3
"""Seconds for which a JVM may compile, and how often a round then sends each read."""
_FURTHER = 3.0
"""Quick rounds go on for so many seconds, so that one run of a compiler or a collector weighs little."""
_LEAD_IN, _UNPAUSED = 5.0, 3.0
"""Seconds for which the reads are sent as on a busy server, before and while they are measured.  After an
idle time, a quick request costs up to half as much again during the first seconds of a load."""
_OF_THE_REST = 0.7
"""The share of the time until a deadline that the warm-up may take."""
_READING, _MOST_READS = 0.5, 20
"""A round of the warm-up repeats its reads for about so many seconds, and at most so many times."""
_SAMPLES = 5
"""Measured rounds, and measured steps of each kind in a round.  So many give a distribution its shape."""
_ENDING = 0.02
"""Seconds in which a store ends the process of a closed connection, whose time counts only then."""
_CLIENTS, _BURST = 4, 1.0
"""Clients that read at once, as many as a small pool allows; and for how many seconds."""
_ALONE = 0.75
"""A thread with more of its program's time has only helpers beside it, such as a compiler."""
_TICK = 0.01
"""Seconds by which the processor time of a thread may be rounded."""
_COSTLIER, _MOST_BURSTS = 2, 3
"""A request with twice the time of any read does another kind of work.  Each burst replays the journey."""
_ENCODINGS = "gzip, deflate"
"""Browsers and nearly all libraries accept these.  The relay that records a journey does not pass that on."""

Samples = dict[str, list[Timing]]
"""By kind of request."""


def to_be_measured(question: Question) -> Question:
    """The question for a copy that warms up quickly."""
    system = copy.copy(cast("OwnSystem", question.architecture))
    system.compiles_early = True
    return dataclasses.replace(question, architecture=system)


def measure(examination: MoveExamination, deadline: float = math.inf) -> Measurement:
    """It goes on with the instance that has just played the journey.  Only the kinds that do not work there
    again get their times from a new start.  No request is sent after the ``deadline``."""
    known, subject, rounds = examination.known, examination.subject, _Rounds(examination, deadline)
    examination.subject.phase("measuring the requests")
    costs = warm = rounds.costs(examination.subject.wait(rounds.warm))
    used = subject.wait(subject.sandbox.used)
    on_one_core = _on_one_core(rounds, warm)
    if rounds.kinds.keys() - warm.keys() and not rounds.is_late:
        examination.perform(steps.Restart(known.start))
        costs = rounds.costs(examination.subject.wait(rounds.measured)) | warm
    cold = [kind for kind in costs if kind not in warm]
    if rounds.is_late and (left := [kind for kind in rounds.kinds if kind not in costs]):
        rounds.unmeasured.append(f"the processor time of {some(left)} (all elapsed time counts instead)")
        costs = rounds.costs({kind: [*map(_as_shown, rounds.kinds[kind])] for kind in left}) | costs
    return Measurement(
        {kind: cost._replace(lock=_lock(rounds, cost)) for kind, cost in costs.items()},
        Counter(route_of(step.name) for step in known.steps if step.seen.answers[0].accepted),
        {service_of(process): usage.memory_mb for process, usage in used.items()},
        cold,
        on_one_core,
        rounds.falling,
        rounds.unmeasured,
        rounds.is_compiling,
        rounds.speed.spread,
    )


def _as_shown(step: Shown) -> Timing:
    seconds = step.seen.answers[0].seconds
    return Timing({step.service: seconds}, seconds, wire_bytes(step.response))


def wire_bytes(response: Response) -> int:
    """Its size as it was sent, with the headers, which are all that a redirect has."""
    headers = response.headers
    body = headers.get("content-length", "") if "content-encoding" in headers and response.body else ""
    lines = sum(len(f"{name}: {value}\r\n") for name, value in headers.items())
    return lines + (int(body) if body.isdecimal() else len(response.body))


class _Counters(NamedTuple):
    """By process."""

    used: Mapping[str, Usage]
    compilers: Mapping[str, Compilers]


class _Rounds:
    """Plays the journey without tracing it.  Rewinding and reading the stores are not measured."""

    def __init__(self, examination: MoveExamination, deadline: float) -> None:
        self.examination, self.known, self.sender = examination, examination.known, examination.copy.sender
        self.deadline, self.falling, self.unmeasured = deadline, 0.0, list[str]()
        self.is_compiling = False
        self.speed = Speedometer()
        accepted = (step for step in self.known.steps if step.seen.answers[0].accepted and not step.is_stream)
        self.usual = {step: runs for step in accepted if (runs := self.runs_of(step))}
        self.kinds = defaultdict[str, list[Shown]](list)
        for step in self.usual:
            self.kinds[route_of(step.name)].append(step)
        subject = examination.subject
        self.programs = [name for name in subject.parts if not subject.services[name].what]

    def runs_of(self, step: Shown) -> list[Observation]:
        """Its traced runs that have worked.  If there was no time for any, the one that was shown."""
        outcomes = self.known.samples(step)
        return [outcome.seen for outcome in outcomes if is_as_shown(outcome)] if outcomes else [step.seen]

    @property
    def is_late(self) -> bool:
        return time.monotonic() > self.deadline

    async def warm(self) -> Samples:
        """Those after the warm-up, or else those of the first round."""
        early = await self.measured()
        reads = [step for step, runs in self.usual.items() if step.is_read and not runs[-1].changes]
        await self._let_it_compile(reads)
        reading = sum(self.usual[step][-1].answers[0].seconds for step in reads)
        again = min(_MOST_READS, int(_READING / (reading or _READING)))
        journey = [one for step in self.known.steps for one in [step] * (1 + again * (step in reads))]
        allowed = min(_WARMING, _OF_THE_REST * (self.deadline - time.monotonic()))
        falling = await warm_up(lambda: self.play(journey, (), {}), self.spent, time.monotonic, allowed)
        if falling != 0 and allowed < _WARMING:
            self.unmeasured.append("the cost after a full warm-up")
        self.falling = falling or 0.0
        samples = await in_passes(lambda: self._pass(reads), self.speed, time.monotonic, self.deadline)
        return {kind: samples[kind] or early[kind] for kind in samples}

    async def _pass(self, reads: Sequence[Shown]) -> Pass:
        rounds, began = list[Samples](), time.monotonic()
        while not self.is_late:
            if time.monotonic() >= began + (_MEASURING if len(rounds) < _SAMPLES else _FURTHER):
                break
            rounds.append(await self.measured())
        samples = {kind: [timing for one in rounds for timing in one[kind]] for kind in self.kinds}
        is_complete = reads and all(samples.values())
        shares = await self._cost_of_waking(reads, self.costs(samples)) if is_complete else {}
        return Pass(samples, shares)

    async def _cost_of_waking(self, reads: Sequence[Shown], costs: Mapping[str, Cost]) -> dict[str, float]:
        """A measured request wakes idle cores, and is therefore costlier than on a busy server.  So several
        clients also send the reads at once.  Returns the share of the cost that this saves, by service."""
        await self.play_up_to(reads[-1])
        reads = [step for step in reads[-_SAMPLES:] if not self.is_late and await self.send(step) is not None]
        await self._keep_busy(reads, min(_LEAD_IN, (self.deadline - time.monotonic()) / 2))
        before = await self._counters()
        answers = await self._keep_busy(reads, _UNPAUSED)
        if not answers or not all(answers):
            return {}
        shares = {}
        for service, seconds in (await self._spent_since(before)).items():
            paused = statistics.fmean(costs[route_of(step.name)].mean(service) for step in reads)
            shares[service] = 1 - seconds / len(answers) / paused if paused else 0.0
        return shares

    async def _keep_busy(self, reads: Sequence[Shown], seconds: float) -> list[bool]:
        """Let several clients send these reads.  Returns for each request whether it has succeeded."""
        answers, end = list[bool](), time.monotonic() + seconds

        async def client() -> None:
            while reads and time.monotonic() < end and not self.is_late:
                for step in reads:
                    answers.append(await self._succeeds(step))

        await asyncio.gather(*(client() for _ in range(_CLIENTS)))
        await asyncio.sleep(_ENDING)
        return answers

    async def _succeeds(self, step: Shown) -> bool:
        """Unlike ``send``, it does not search the answer, which would leave the server idle meanwhile."""
        try:
            return (await self.exchange(step)).status == step.response.status
        except Failure:
            return False

    async def _counters(self) -> _Counters:
        used = await self.examination.subject.sandbox.used()
        return _Counters(used, {process: compilers(usage.pids) for process, usage in used.items()})

    async def _spent_since(self, before: _Counters) -> dict[str, float]:
        """Core seconds by service, without those of compilers."""
        now, spent = await self._counters(), defaultdict[str, float](float)
        for process, usage in now.used.items():
            seconds = usage.cpu_s - before.used.get(process, usage).cpu_s
            seconds -= compiled_between(before.compilers.get(process, {}), now.compilers[process])
            spent[service_of(process)] += max(0.0, seconds)
        return spent

    async def _let_it_compile(self, reads: Collection[Shown]) -> None:
        """A JVM optimises a method after some 10,000 calls, and is several times slower until then."""
        if not (first := await self._compilers()):
            return

        async def compiling() -> float:
            return compiled_between(first, await self._compilers())

        times = {step: _READS_TO_COMPILE if step in reads else 1 for step in self.known.steps}
        journey = [step for step in self.known.steps for _ in range(times[step])]
        allowed = min(_COMPILING, _OF_THE_REST * (self.deadline - time.monotonic()))
        play = functools.partial(self.play, journey, (), {})
        self.is_compiling = not await until_compiled(play, self.spent, compiling, time.monotonic, allowed)

    async def _compilers(self) -> Compilers:
        used = await self.examination.subject.sandbox.used()
        own = (usage for process, usage in used.items() if service_of(process) in self.programs)
        return compilers(pid for usage in own for pid in usage.pids)

    async def spent(self) -> float:
        """The core seconds of the user's programs so far."""
        used = await self.examination.subject.sandbox.used()
        return sum(usage.cpu_s for process, usage in used.items() if service_of(process) in self.programs)

    async def measured(self) -> Samples:
        """Those of one round."""
        spread = {step for own in self.kinds.values() for step in own[:: math.ceil(len(own) / _SAMPLES)]}
        samples: Samples = {kind: [] for kind in self.kinds}
        await self.examination.observer.rest()
        await self.play(self.known.steps, spread, samples)
        return samples

    def costs(self, samples: Samples) -> dict[str, Cost]:
        """Those of the kinds that have worked."""
        found = {}
        for kind in (kind for kind in self.kinds if samples.get(kind)):
            step = max(self.kinds[kind], key=lambda step: len(self.usual[step][-1].calls))
            found[kind] = Cost(step, self.usual[step][-1], samples[kind])
        return found

    async def play(self, journey: Iterable[Shown], measured: Collection[Shown], samples: Samples) -> None:
        """Rewind, and send these steps.  A measured write counts only if it has written again."""
        changes = self.examination.observer.changes
        self.speed.read()
        await self.examination.copy.restorer.restore(self.known.start)
        for step in journey:
            if self.is_late:
                return
            if step not in measured:
                await self.send(step)
                await asyncio.sleep(self.late(step))
                continue
            must_write = not step.is_read and self.usual[step][-1].changes
            if must_write:
                await changes.read()
            before = await self._counters()
            pids = [pid for usage in before.used.values() for pid in usage.pids]
            ours = our_processes(pids)
            queued_before, began = run_queues(pids, ours), time.monotonic()
            response = await self.send(step)
            elapsed, queued = time.monotonic() - began, run_queues(pids, ours)
            await asyncio.sleep(_ENDING + self.late(step))
            spent = await self._spent_since(before)
            elapsed -= delay_between(queued_before, queued, sum(spent.values()), elapsed)
            written = await changes.read() if must_write else []
            if response is not None and (written or not must_write):
                samples[route_of(step.name)].append(Timing(spent, elapsed, wire_bytes(response)))

    async def play_up_to(self, step: Shown) -> None:
        """Bring the system into the state in which a step was shown."""
        await self.play((earlier for earlier in self.known.steps if earlier.at < step.at), (), {})

    async def exchange(self, step: Shown, *, keeps_connection: bool = True) -> Response:
        """Send a step with the present tokens."""
        sent = self.sender.message_of(step)
        headers = {"accept-encoding": _ENCODINGS, **sent.headers}
        if not keeps_connection and sent.method not in PROTOCOLS:  # those never keep theirs
            headers["connection"] = "close"
        return await self.sender.exchange(step, replace(sent, headers=headers))

    async def send(self, step: Shown) -> Response | None:
        """Returns its answer if it has succeeded.  A stream that stores nothing is left out."""
        if step.is_stream and not step.seen.changes:
            return None
        try:
            response = await self.exchange(step)
        except Failure:
            return None
        self.sender.take_tokens(step, response)
        return response if step.accepts(response) else None

    def late(self, step: Shown) -> float:
        """The seconds for which its calls go on after its answer.  A timer's call is not in every run."""
        runs = [outcome.seen for outcome in self.known.samples(step)] or [step.seen]
        delays = (max([0.0, *(timed.end - seen.answers[0].seconds for timed in seen.calls)]) for seen in runs)
        return min(delays, default=0.0)


def _lock(rounds: _Rounds, cost: Cost) -> Lock | None:
    """The lock that it keeps for long.  Its rows are shared by all users, unless the journey adds to them."""
    if not (lock := longest_lock(rounds.usual[cost.step])):
        return None
    if lock.since_read - lock.seconds >= NOTABLE and _takes_turns(rounds, cost, lock):
        lock = lock._replace(seconds=lock.since_read)
    if lock.seconds < NOTABLE:
        return None
    changes = (change for runs in rounds.usual.values() for change in runs[-1].changes)
    own = [one for one in changes if (one.store, one.table.rpartition(".")[2]) == (lock.store, lock.table)]
    if sum((change.after is not None) - (change.before is not None) for change in own) > 0:
        return lock
    examination = rounds.examination
    rows = examination.subject.wait(examination.observer.stores.sizes)
    sizes = {(store, table.rpartition(".")[2]): size for (store, table), size in rows.items()}
    return lock._replace(rows=sizes.get((lock.store, lock.table), 0))


def _takes_turns(rounds: _Rounds, cost: Cost, lock: Lock) -> bool:
    """Whether the read already locks its row, so that the second of two requests waits for the first."""

    async def both() -> bool:
        await rounds.play_up_to(cost.step)
        if rounds.is_late:
            rounds.unmeasured.append(f"whether {cost.step.name} locks the row of {lock.table} that it reads")
            return False
        began = time.monotonic()
        await asyncio.gather(*(rounds.send(cost.step) for _ in range(2)))
        alone = min(seen.answers[0].seconds for seen in rounds.usual[cost.step])
        return time.monotonic() - began > alone + lock.since_read / 2

    return bool(rounds.examination.subject.wait(both))


class _Burst(NamedTuple):
    """What a program has used for concurrent requests of one kind."""

    cores: float
    is_one_thread: bool
    """All threads of an interpreter with a global lock count as one."""
    thread: int = 0
    """The busiest."""


def _on_one_core(rounds: _Rounds, costs: Mapping[str, Cost]) -> dict[str, dict[str, float]]:
    """Send the costliest read concurrently, and see whether one thread does all its program's work.  That
    says nothing of costlier requests: a library that hashes a password does not hold the interpreter."""
    programs = rounds.programs
    reads = [cost for cost in costs.values() if cost.step.is_read and not cost.seen.changes]
    if not (programs and reads):
        return {}
    read = max(reads, key=lambda cost: max(map(cost.mean, programs)))
    busiest = max(programs, key=read.mean)
    burst = _burst(rounds, read.step, busiest)
    if not (burst and burst.is_one_thread):
        return {}
    costlier = [
        kind
        for kind, cost in costs.items()
        if cost.mean(busiest) > _COSTLIER * read.mean(busiest) and not rounds.late(cost.step)
    ]
    costlier.sort(key=lambda kind: -costs[kind].mean(busiest))
    cores = {kind: _cores_for(rounds, costs[kind], busiest, burst.thread) for kind in costlier[:_MOST_BURSTS]}
    return {busiest: {kind: used for kind, used in cores.items() if used > 1}}


def _cores_for(rounds: _Rounds, cost: Cost, program: str, reading_thread: int) -> float:
    """A request that cannot be repeated, such as a sign-up, shows them by its work in other threads."""
    if burst := _burst(rounds, cost.step, program):
        return burst.cores
    whole = cost.mean(program)
    aside = _seconds_beside(reading_thread, rounds, cost.step, program)
    return whole / max(whole - aside, whole / _CLIENTS)


def _seconds_beside(thread: int, rounds: _Rounds, step: Shown, program: str) -> float:
    """The least that a program's other threads have computed for one request."""
    wait = rounds.examination.subject.wait
    wait(lambda: rounds.play_up_to(step))
    _, before = _processor_times(rounds, program)
    if rounds.is_late or wait(lambda: rounds.send(step)) is None:
        return 0.0
    _, after = _processor_times(rounds, program)
    spent = sum(seconds - before.get(other, 0.0) for other, seconds in after.items() if other != thread)
    return max(0.0, spent - _TICK)


def _processor_times(rounds: _Rounds, program: str) -> tuple[float, dict[int, float]]:
    """The core seconds of a program's first process so far: in all, and by thread."""
    subject, running = rounds.examination.subject, rounds.examination.copy.instances.running
    process = next((name for name in running if service_of(name) == program), f"{program}-{steps.FIRST}")
    usage = subject.wait(subject.sandbox.used).get(process)
    return usage.cpu_s if usage else 0.0, thread_times(subject).get(process, {})


def _burst(rounds: _Rounds, step: Shown, program: str) -> _Burst | None:
    """None unless each request gets the answer that was shown, as a second sign-up does not.

    A connection stays with the worker that has accepted it, and one worker may accept all that are opened
    together.  So each request ends its connection."""
    wait = rounds.examination.subject.wait

    async def client() -> bool:
        end = time.monotonic() + _BURST
        try:
            while (await rounds.exchange(step, keeps_connection=False)).status == step.response.status:
                if time.monotonic() > end:
                    return True
        except Failure:
            pass
        return False

    async def clients() -> bool:
        return all(await asyncio.gather(*(client() for _ in range(_CLIENTS))))

    wait(lambda: rounds.play_up_to(step))
    if rounds.is_late:
        rounds.unmeasured.append(f"how many cores {program} can use")
        return None
    began = time.monotonic()
    before, threads_before = _processor_times(rounds, program)
    if not wait(clients):
        return None
    after, threads = _processor_times(rounds, program)
    by_thread = {thread: seconds - threads_before.get(thread, 0.0) for thread, seconds in threads.items()}
    busiest = max(by_thread, key=by_thread.__getitem__, default=0)
    is_one_thread = by_thread.get(busiest, 0.0) > _ALONE * (after - before) > 0
    return _Burst((after - before) / (time.monotonic() - began), is_one_thread, busiest)
