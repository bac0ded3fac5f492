"""Measures the costs of requests to a user's own system: each kind separately, one request at a time."""

from __future__ import annotations

import contextlib
import dataclasses
import re
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Literal, cast

import msgspec
import psutil

from polyarch.components.ledger import Exchange
from polyarch.core import Failure, Random
from polyarch.core.control import Experimenter
from polyarch.diagnosis.load.costs import RequestCost, Step, cost_of, service_of
from polyarch.diagnosis.subject import Subject
from polyarch.experiment.load.generator import Load
from polyarch.experiment.results.profile import Learned, Span
from polyarch.experiment.studies.calibration import Calibration
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.model import name_of
from polyarch.own_systems.sandbox.messages import CLIENT
from polyarch.own_systems.system import OwnSystem, modelled
from polyarch.own_systems.workload.job import Requests, label
from polyarch.own_systems.workload.templates import Template
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.sim.calibrated import GUESS, Costs

_WARM_UP, _WRONG = 30.0, 2.0
"""Seconds for which a system may return only errors at first; the second value: if they show that it is
broken."""
_ALONE = 1.0
"""Seconds for each kind of request."""
_FEWEST = 5
"""Minimum number of requests of each kind."""
_RARE = 0.02
"""A way that a smaller fraction of the requests take is not modelled separately."""
_STORES = ("PostgreSQL", "MySQL", "MongoDB", "Redis", "memcached", "Elasticsearch")
_WRITES = re.compile(r"INSERT|UPDATE|CREATE|\w*(SET|DEL|INCR|DECR|PUSH|POP|ADD|REM|EXPIRE)\w*")
_READS = re.compile(r"SELECT|BEGIN|ROLLBACK|LOG|PING|EXISTS|\w*(GET|RANGE|LEN|MEMBER|CARD|SCAN)\w*")
_BUSY = 0.25
"""A thread counts if it computes at least this fraction of the busiest one's time."""
_ONE_AT_A_TIME = ("python", "ruby")
"""Programs whose threads do not compute in parallel."""


class OwnCalibration(Calibration):
    """The calibration of a user's own system, whose programs are replaced by a model."""

    most_clients = 64

    def prepare(self, trial: Trial) -> None:
        self.requests = learned_from(trial)

    def watching(self, trial: Trial) -> contextlib.AbstractContextManager[None]:
        return threads_watched(trial, self.roles)

    def overhead(self, trial: Trial) -> dict[str, float]:
        subject = Subject(trial)
        return {"forwarding": subject.wait(subject.sandbox.spent)}

    def restarts(self, trial: Trial) -> dict[str, float]:
        return {}

    def simulated(self) -> Question:
        own, job = cast("OwnSystem", self.question.architecture), cast("Requests", self.question.job)
        self.roles["client"] = GUESS
        architecture, requested = modelled(own, job, self.requests, own.values)
        return dataclasses.replace(self.question, architecture=architecture, job=requested)


def warm_up(trial: Trial, seconds: float) -> None:
    """Send requests until one succeeds.  Some services listen long before they are ready."""
    begin = time.monotonic()
    while not (first := trial.load(Load(duration=seconds, clients=1), phase="first requests")).ok:
        if time.monotonic() > begin + (_WRONG if set(first.codes) == {"http-500"} else _WARM_UP):
            break


def learned_from(trial: Trial) -> tuple[Learned, ...]:
    """The work that each kind of request causes in the services; ``SessionError`` if one never succeeds."""
    warm_up(trial, 0.5)
    found = []
    for template in Subject(trial).job.templates:
        trial.phase(f"only {label(template)}")
        span = _alone(trial, template)
        found.append(Learned(request=name_of(template), weight=template.weight, span=span))
    return tuple(found)


def _alone(trial: Trial, template: Template) -> Span:
    """Send only this kind of request.  Returns the work that it causes."""
    subject = Subject(trial)
    subject.wait(subject.sandbox.exchanges)  # discard earlier traffic

    async def ask(x: Experimenter) -> tuple[list[tuple[float, float]], int, dict[str, float]]:
        random, done, asked = Random(trial.question.seed), list[tuple[float, float]](), 0
        script, at = next(
            (script, at)
            for script in subject.job.scripts
            for at, step in enumerate(script.steps)
            if label(step.request) == label(template)
        )
        with contextlib.suppress(Failure):  # it may need a login, or values from earlier answers
            for earlier in script.visit(random, f"{x.now}", "measured")[:at]:
                await x.client.ask(*earlier.arguments)
        before, end = await _spent(x), x.now + _ALONE
        while x.now < end or (asked < _FEWEST and x.now < end + _WARM_UP):
            request = script.visit(random, f"{x.now}", "measured")[at]
            asked, begin = asked + 1, x.now
            with contextlib.suppress(Failure):
                await x.client.ask(*request.arguments)
                done.append((begin, x.now))
        return done, asked, {n: s - before.get(n, 0.0) for n, s in (await _spent(x)).items()}

    done, asked, spent = trial.perform(ask)
    exchanges: list[Exchange] = sorted(subject.wait(subject.sandbox.exchanges), key=lambda e: e.start)
    epoch, samples = subject.epoch, []
    for begin, end in done:
        if those := [e for e in exchanges if begin <= e.start - epoch <= end]:
            samples.append((end - begin, those))
    if not samples:
        raise SessionError(f"{label(template)} always fails: specify the users' requests with --ask")
    processor: dict[str, float] = defaultdict(float)
    for name, seconds in spent.items():
        processor[service_of(name)] += 1e3 * seconds / asked
    processor.pop("client", None)
    calls: dict[tuple[str, str], list[int]] = defaultdict(list)
    for e in (e for _, those in samples for e in those):
        calls[service_of(e.source), service_of(e.target)].append(e.connection)
    anew = {pair for pair, connections in calls.items() if len(set(connections)) > 0.5 * len(connections)}
    stores = [name for name, service in subject.services.items() if service.what in _STORES]
    (_, usual), *others = (
        (share, _span(cost, anew, stores)) for share, cost in _ways(label(template), samples, processor)
    )
    return msgspec.structs.replace(usual, alternatives=tuple(others))


def _ways(
    request: str, samples: Sequence[tuple[float, Sequence[Exchange]]], processor: Mapping[str, float]
) -> Iterator[tuple[float, RequestCost]]:
    """Group the requests by the services that they reached, the largest group first.  A service's processor
    time belongs to the requests that reached it."""
    groups: dict[frozenset[str], list[tuple[float, Sequence[Exchange]]]] = defaultdict(list)
    for sample in samples:
        reached = {CLIENT}
        for exchange in sample[1]:
            if exchange.received and service_of(exchange.source) in reached:
                reached.add(service_of(exchange.target))
        groups[frozenset(reached)].append(sample)
    ordered = sorted(groups, key=lambda way: -len(groups[way]))
    common = [way for way in ordered if len(way) > 1 and len(groups[way]) >= _RARE * len(samples)] or ordered[
        :1
    ]
    shares = {way: len(groups[way]) / sum(len(groups[one]) for one in common) for way in common}
    used = {name: sum(share for way, share in shares.items() if name in way) for name in processor}
    for way, share in shares.items():
        own = {
            name: ms / (used[name] or 1) for name, ms in processor.items() if name in way or not used[name]
        }
        yield round(share, 4), cost_of(request, groups[way], own)


def _access(request: str, call: str) -> Literal["read", "write"]:
    """Whether a call to a store writes: by its command if that is known, otherwise by the HTTP method."""
    command = call.partition(" ")[0].upper()
    if _WRITES.fullmatch(command):
        return "write"
    return "read" if _READS.fullmatch(command) or request.startswith(("GET ", "HEAD ")) else "write"


async def _spent(x: Experimenter) -> dict[str, float]:
    return {name: part["cpu_s"] for name, part in (await x.control.resources()).items()}


def _span(cost: RequestCost, anew: set[tuple[str, str]], stores: Collection[str] = ()) -> Span:
    """The calls of a request as a tree.  A service's processor time is distributed over the durations of its
    calls; that of services whose calls cannot be observed comes at the end.  ``anew``: the pairs of services
    that open a new connection for each call."""
    own: dict[str, float] = defaultdict(float)
    for step in cost.steps:
        own[step.target] += step.own_ms

    def access(service: str, call: str = "") -> Literal["", "read", "write"]:
        return _access(cost.request, call) if service in stores else ""

    def build(steps: Sequence[Step], caller: str) -> Span:
        first, rest = steps[0], steps[1:]
        share = first.own_ms / own[first.target] if own[first.target] else 1.0
        work = share * cost.processor_ms.get(first.target, 0.0)
        groups: list[list[Span]] = []
        until = 0.0
        for at, step in enumerate(rest):
            if step.depth == first.depth + 1:
                below = next((i for i, s in enumerate(rest[at + 1 :], at + 1) if s.depth <= step.depth), None)
                if not groups or step.begin_ms >= until:
                    groups.append([])
                groups[-1].append(build(rest[at:below], first.target))
                until = max(until, step.begin_ms + step.latency_ms)
        return Span(
            service=first.target, work=round(1e-3 * work, 7),
            wait=round(1e-3 * max(0.0, first.own_ms - work), 7), connects=(caller, first.target) in anew,
            calls=tuple(map(tuple, groups)), access=access(first.target, first.what),
        )  # fmt: skip

    whole = build(cost.steps, CLIENT)
    others = {name: ms for name, ms in cost.processor_ms.items() if name not in own}
    unseen = [
        (Span(service=name, work=round(1e-3 * ms, 7), access=access(name)),) for name, ms in others.items()
    ]
    return msgspec.structs.replace(whole, calls=(*whole.calls, *unseen))


@contextlib.contextmanager
def threads_watched(trial: Trial, found: dict[str, Costs]) -> Iterator[None]:
    """Determine under load which services compute on several cores in parallel: ``found`` by service."""
    before = _threads(trial)
    yield
    for process, threads in _threads(trial).items():
        used = [seconds - before.get(process, {}).get(key, 0.0) for key, seconds in threads.items()]
        busy = sum(seconds > _BUSY * max(used) for seconds in used)
        found[service_of(process)] = Costs(parallel=busy > 1)


def _threads(trial: Trial) -> dict[str, dict[int, float]]:
    """For each process of a service, the processor time of its threads that can run in parallel."""
    found: dict[str, dict[int, float]] = {}
    for name, program in Subject(trial).programs.items():
        threads = found[name] = {}
        for pid in program.pids:
            with contextlib.suppress(psutil.Error, OSError):
                process = psutil.Process(pid)
                if process.name().startswith(_ONE_AT_A_TIME):
                    threads[pid] = sum(process.cpu_times()[:2])
                else:
                    threads |= {t.id: t.user_time + t.system_time for t in process.threads()}
    return found
