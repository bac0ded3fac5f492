"""Saturates a system, and sees where its requests spend their time then."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections import defaultdict
from collections.abc import Iterator

import psutil

from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy import system
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.outages.subject import Subject
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.probes.saturation import Effort, Saturated, point_of, throughput
from polyarch.experiment.results.run import LoadPoint
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.processors import processors
from polyarch.runtimes.sim.calibrated import Costs

SECONDS = 3.0
MOST_CLIENTS = 256
FAILING = 0.05
"""A load under which more of the requests fail shows no capacity."""
_FLAT = 1.25
"""A system is saturated if twice the clients raise its throughput by less, two times in a row."""
_WARM_UP, _WRONG = 30.0, 2.0
"""Seconds for which a system may return only errors at first; the second value: if they show that it is
broken."""
_WARMING, _STEADY = 10, 1.08
"""The most loads that warm a system up, and the gain from one to the next below which it is warm."""
_FOR_A_POINT, _FOR_A_CAPACITY = 25, 120
"""Numbers of answers.  A slow system is loaded for longer, to come closer to them."""
_BUSY = 0.25
"""A thread counts if it computes at least this fraction of the busiest one's time."""
_PARALLEL = ("PostgreSQL", "MySQL", "MongoDB", "Elasticsearch")
_ONE_AT_A_TIME = ("python", "ruby")
"""Programs whose threads do not compute in parallel."""


@dataclasses.dataclass(frozen=True)
class Loaded:
    """A system under the most clients that were tried."""

    per_s: float
    clients: int
    unsaturated: str
    """Why this is not its capacity; empty if it is."""
    curve: tuple[LoadPoint, ...]
    processor: dict[str, float]
    """By service, the core seconds per request."""
    forwarding: float
    """Those of Polyarch's wires."""
    residence: dict[tuple[str, str], float]
    """By caller and callee, the seconds per request for which calls were under way."""
    parallel: tuple[str, ...]
    """The services whose processes compute on several cores."""
    cores: int
    other_programs_percent: float | None
    connections: frozenset[int] = frozenset()
    """Those that were in use."""
    lost: int = 0
    """The requests that failed."""


@dataclasses.dataclass(frozen=True)
class Overhead:
    """Polyarch's share of the processor time under a load, and the throughput that would fill the cores."""

    percent: float
    cores_full_per_s: float | None


def warm_up(trial: Trial, seconds: float) -> None:
    """Send requests until one succeeds.  Some services listen long before they are ready."""
    begin = time.monotonic()
    while not (first := trial.load(Load(duration=seconds, clients=1), phase="first requests")).ok:
        if time.monotonic() > begin + (_WRONG if set(first.codes) == {"http-500"} else _WARM_UP):
            break


def until_warm(trial: Trial, clients: int) -> float:
    """Load a system until it gets no faster, as its caches fill and its code is compiled.  Returns the rough
    throughput."""
    best = 0.0
    for _ in range(_WARMING):
        begin = time.monotonic()
        result = trial.load(Load(duration=SECONDS / 4, clients=clients, account=0), phase="warming up")
        before, best = best, max(best, result.ok / (time.monotonic() - begin))
        if best < _STEADY * before:
            break
    return best


def closed(
    trial: Trial, clients: int, seconds: float, per_s: float, answers: int = _FOR_A_CAPACITY, account: int = 0
) -> LoadResult:
    """A closed loop.  It lasts longer if each client would get few answers at the expected throughput."""
    cycle = min(clients / per_s, 3.0)
    settle = max(seconds / 4, cycle)
    seconds = min(max(seconds, answers / per_s), 3 * seconds)
    load = Load(duration=settle + max(seconds, 3 * cycle), settle=settle, clients=clients, account=account)
    return trial.load(load, phase=f"{clients} client{'s' * (clients > 1)}")


def fails(result: LoadResult) -> bool:
    """Whether too many requests failed."""
    return not result.in_time or result.failed + result.unknown > FAILING * result.attempted


def saturate(trial: Trial, most_clients: int) -> Loaded:
    """Double the clients until that no longer helps, which also warms the system up, and then measure it."""
    warm_up(trial, SECONDS / 6)
    curve, unsaturated = _ramp(trial, most_clients)
    subject, clients = Subject(trial), curve[-1].clients
    expected = until_warm(trial, clients) or curve[-1].throughput_per_s
    subject.wait(subject.sandbox.exchanges)
    spent, forwarded = trial.perform(_spent), subject.wait(subject.sandbox.spent)
    roles: dict[str, Costs] = {}
    with threads_watched(trial, roles):
        begin = time.monotonic()
        result = closed(trial, clients, SECONDS, expected)
        done = max(1.0, throughput(result) * (time.monotonic() - begin))  # with the unmeasured ones
    processor = {name: max(0.0, s - spent.get(name, 0.0)) / done for name, s in trial.perform(_spent).items()}
    forwarding = (subject.wait(subject.sandbox.spent) - forwarded) / done
    exchanges = [one for one in subject.wait(subject.sandbox.exchanges) if one.received]
    asked = min(done, sum(one.source == CLIENT for one in exchanges)) or 1  # the ledger keeps only the latest
    residence: dict[tuple[str, str], float] = defaultdict(float)
    for one in exchanges:
        residence[service_of(one.source), service_of(one.target)] += (one.end - one.start) / asked
    per_s, processes = throughput(result) or curve[-1].throughput_per_s, trial.nodes()
    parallel = {
        name for name, seconds in processor.items() if seconds * per_s > 1.15 * processes.get(name, 1)
    }
    parallel |= {name for name, costs in roles.items() if costs.parallel}
    parallel |= {name for name, service in subject.services.items() if service.what in _PARALLEL}
    return Loaded(
        per_s=per_s, clients=clients, unsaturated=_failures(result, clients) or unsaturated,
        curve=(*curve[:-1], *point_of(clients, [result])), processor=processor, forwarding=forwarding,
        residence=dict(residence), parallel=tuple(sorted(parallel)), cores=len(processors()),
        other_programs_percent=trial.elsewhere.percent,
        connections=frozenset(one.connection for one in exchanges), lost=result.failed + result.unknown,
    )  # fmt: skip


def measured_warm(
    trial: Trial, known: Saturated | None, effort: Effort, overheads: list[Overhead] | None = None
) -> tuple[Saturated, LoadResult]:
    """One round of ``scale``.  Each has a fresh copy of the system, whose replicas may still be starting.
    Its overhead is added to ``overheads``."""
    warm_up(trial, SECONDS / 6)
    if known is None and effort.clients is None:
        until_warm(trial, max(trial.nodes().values()))
        curve, unsaturated = _ramp(trial, effort.most_clients)
        known = Saturated(curve[-1].clients, curve[-1].throughput_per_s, reached=not unsaturated)
    known = known or Saturated(effort.clients or 1, 0.0)
    if not (per_s := until_warm(trial, known.clients) or known.throughput):
        raise SessionError(f"no request succeeds with {known.clients} clients")
    before, begin = _core_seconds(trial), time.monotonic()
    result = closed(trial, known.clients, effort.seconds if effort.timed else SECONDS, per_s, account=1)
    if overheads is not None:
        done = throughput(result) * (time.monotonic() - begin)
        ours, whole = (now - earlier for now, earlier in zip(_core_seconds(trial), before))
        if whole > 0:
            overheads.append(
                Overhead(round(100 * ours / whole, 1), round(len(processors()) * done / whole, 1))
            )
        else:
            overheads.append(Overhead(0.0, None))
    return known, result


def _core_seconds(trial: Trial) -> tuple[float, float]:
    """Polyarch's own so far, and those of all parts."""
    subject = Subject(trial)
    spent, forwarding = trial.perform(_spent), subject.wait(subject.sandbox.spent)
    return spent.get(CLIENT, 0.0) + forwarding, sum(spent.values()) + forwarding


def _failures(result: LoadResult, clients: int) -> str:
    if not fails(result):
        return ""
    codes = ", ".join(sorted(result.codes)) or "too slow"
    return f"requests fail with {clients} client{'s' * (clients > 1)} ({codes})"


def _ramp(trial: Trial, most_clients: int) -> tuple[list[LoadPoint], str]:
    curve: list[LoadPoint] = []
    clients, flat = 1, 0
    while flat < 2 and clients <= most_clients:
        before = curve[-1].throughput_per_s if curve else 0.0
        result = closed(trial, clients, SECONDS / 5, 2 * before or 100.0, 2 * _FOR_A_POINT)
        if result.in_time < 3:
            result = closed(trial, clients, 2 * SECONDS, 2 * before or 100.0, 0)
        point = point_of(clients, [result])
        if failures := _failures(result, clients):
            if not curve and not point:
                raise SessionError(f"{failures}: specify the users' requests with --ask")
            return curve or point, "" if flat else failures
        curve += point
        clients, flat = 2 * clients, flat + 1 if throughput(result) < _FLAT * before else 0
    return curve, "" if flat else f"{curve[-1].clients} clients did not saturate it"


async def _spent(x: Experimenter) -> dict[str, float]:
    found: dict[str, float] = defaultdict(float)
    for name, part in (await x.control.resources()).items():
        found[service_of(name)] += part.get("cpu_s", 0.0)
    return found


@contextlib.contextmanager
def threads_watched(trial: Trial, found: dict[str, Costs]) -> Iterator[None]:
    """Determine under load which services compute on several cores in parallel: ``found`` by service."""
    before = thread_times(Subject(trial))
    yield
    for process, threads in thread_times(Subject(trial)).items():
        used = [seconds - before.get(process, {}).get(key, 0.0) for key, seconds in threads.items()]
        busy = sum(seconds > _BUSY * max(used) for seconds in used)
        found[service_of(process)] = Costs(parallel=busy > 1)


def thread_times(subject: system.Subject) -> dict[str, dict[int, float]]:
    """For each process of a service, the processor time of its threads that can run in parallel."""
    found: dict[str, dict[int, float]] = {}
    for name, program in subject.programs.items():
        threads = found[name] = {}
        for pid in program.pids:
            with contextlib.suppress(psutil.Error, OSError):
                process = psutil.Process(pid)
                if process.exe().rpartition("/")[2].startswith(_ONE_AT_A_TIME):
                    threads[pid] = sum(process.cpu_times()[:2])
                else:
                    threads |= {t.id: t.user_time + t.system_time for t in process.threads()}
    return found
