"""Compares several architectures with the same job, seed and load, in alternating rounds.

All systems are open at once and are measured alternately in short rounds (A B C D, A D C B, C D A B, …), so
that a temporarily slow machine affects all of them.  First comes the stated load: its visits are planned in
advance, so each architecture gets the same ones at the same times, and its metrics are read before any other
load.  Then each is saturated, with further rounds for those whose lead is open.  Then each role of each
architecture is killed under load; a simulation also loses its machine.  Simulations do not disturb each
other, so these two parts use all cores.

Normally the rounds share the duration.  With faults, churn, a trace or targets, the first round takes all of
it, and gives the same figures as ``run``.  Live systems are broken side by side, so their rate may be lowered
by up to half unless the user gave one.
"""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import sys
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median
from typing import Any

import msgspec

from polyarch.choosing.studies.demands import hardware
from polyarch.choosing.studies.rematch import Entrant, rematches
from polyarch.choosing.studies.side_by_side import at_a_time, lighter, side_by_side
from polyarch.choosing.studies.silence import common, silenced
from polyarch.core.system import Role
from polyarch.experiment.interrupts import InEvent, Interrupted
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.measure.rounds import contenders
from polyarch.experiment.probes.outage import broken, damage
from polyarch.experiment.probes.saturation import (
    Effort,
    Saturated,
    as_a_whole,
    at_saturation,
    point_of,
    saturated,
    spacing_of,
    throughput,
)
from polyarch.experiment.probes.timing import LONGEST, Pace
from polyarch.experiment.results import structure
from polyarch.experiment.results.run import (
    BlastRadius,
    Comparison,
    Rematch,
    RunRecord,
    Silence,
    Spread,
    placement,
)
from polyarch.experiment.results.utilisation import FULL, MACHINE, averaged, fullest
from polyarch.experiment.settings.applications import described_job
from polyarch.experiment.trial.aggregate import backlog_in, latency_of, outcomes_of
from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import STOPPING, Trial, record_of
from polyarch.experiment.workers.pool import forks_allowed
from polyarch.experiment.workers.steps import Steps
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.processors import flushing_disk, processors
from polyarch.runtimes.sim.agenda import no_collector

_MORE = 1.2
"""If an open loop achieves more than this multiple of the closed loop's throughput, the closed loop did not
saturate the system."""
_USUAL = 16
"""Number of clients that saturate a live system on one machine."""
_CROWD = 256
"""Maximum number of clients to saturate a simulated system.  A system that needs more hardly does more in a
simulation than pass messages on, so its maximum throughput would say nothing about a real one."""
_WARM = 0.5
"""Seconds of the stated load before a live system is measured."""
_TREND = 1.0
"""Minimum seconds of a live round for judging its backlog: a worker may take its turn only every 0.2 s."""
_FURTHER = 4.0
"""Maximum seconds of further live rounds, of all systems together; more if the rounds are long."""


@dataclasses.dataclass
class _Entry:
    """A contestant, and its measurements so far."""

    trial: Trial
    steady: list[LoadResult] = dataclasses.field(default_factory=list)
    repeats: list[LoadResult] = dataclasses.field(default_factory=list)
    """The further rounds of an undivided load."""
    saturation: list[LoadResult] = dataclasses.field(default_factory=list)
    found: Saturated | None = None
    footprint: tuple[int | None, float | None] = (None, None)
    metrics: dict[str, Any] = dataclasses.field(default_factory=dict)
    """Those of the stated load."""
    opening: set[str] = dataclasses.field(default_factory=set)
    """Live: the kinds of operation with which visits begin, which no other kind can keep from being tried."""
    killed: list[BlastRadius] = dataclasses.field(default_factory=list)
    silence: Silence | None = None
    record: RunRecord | None = None
    """Without the figures of rounds, if it was checked before the others."""


def compare(questions: Sequence[Question], pace: Pace) -> Comparison:
    """Measure all architectures.  The questions differ only in the architecture.  ``Interrupted``: Ctrl-C
    ended it, but there are some results."""
    with no_collector() if questions[0].runtime == "sim" else contextlib.nullcontext():
        return _compare(questions, pace)


def _compare(questions: Sequence[Question], pace: Pace) -> Comparison:
    job, runtime = questions[0].job, questions[0].runtime
    # With churn, measure only the stated load.
    loadable = job.saturates and not any(q.churn for q in questions)
    load = load_of(dataclasses.replace(questions[0], duration=pace.steady))
    # If the stated load is a closed loop, everything is measured under that.
    saturates = loadable and pace.saturate and load.clients is None
    kills = pace.kills and job.kills
    again: list[Rematch] = []

    def stated() -> None:
        _stated(entries, load, pace, loadable)
        for entry in entries:
            entry.trial.end_churn()
            entry.footprint = entry.trial.footprint()
            # The audit behind a job's measures is repeated at the end, and would count twice.
            audited = job.measures and not entry.trial.faults and not entry.trial.churn
            more = kills or (saturates and runtime != "sim")
            entry.metrics = entry.trial.measured(everything=bool(more or audited))
        if pace.undivided and not load.trace:  # the orders of a trace can be placed only once
            _repeat(entries, load, pace)

    def close(at: int) -> None:
        entry = entries[at]
        # An idle live system takes processor time from the others.  Recordings keep the order asked for.
        if runtime == "local" and entry.trial.question.recording is None:
            entry.record = _checked(entry, load)
            entry.trial.close()

    with _started(questions, load.duration, kills) as (entries, absent):
        trials = [entry.trial for entry in entries]
        try:
            if runtime == "sim":
                _simulate(entries, stated, load, pace, again, saturates=saturates, kills=kills)
            else:
                stated()
                for entry in entries if kills else ():
                    entry.opening = {*{d.client: d.name for d in reversed(entry.trial.history())}.values()}
                if saturates:
                    _saturate(entries, pace)
                if kills:
                    part, shares = 1.0, [*map(_share, entries)]
                    if load.rate and questions[0].rate is None:  # a given rate is part of the question
                        part, shares = lighter(shares)
                    light = dataclasses.replace(pace, load=part)
                    side_by_side(lambda at: _kill(entries[at], light), trials, shares, close)
        except KeyboardInterrupt as interrupt:  # report what was measured so far
            if isinstance(interrupt, InEvent) or not any(entry.steady for entry in entries):
                raise
            until = time.process_time() + STOPPING
            for entry in entries:
                if entry.record is None:
                    entry.trial.stop(until)
                elif runtime == "sim":  # its saturation may be missing
                    entry.record = msgspec.structs.replace(entry.record, interrupted=True)
        runs = [_record(entry, entry.record or _checked(entry, load)) for entry in entries if entry.steady]
    late = {e.trial.question.called: "interrupted before it was measured" for e in entries if not e.steady}
    right = {run.architecture for run in runs if run.correct}
    comparison = Comparison(
        job=type(job).name,
        runtime=runtime,
        runs=tuple(runs),
        blast_radius=tuple(card for entry in entries for card in entry.killed),
        gaps=absent | late,
        placement=placement(runtime, questions[0].placement.together),
        measures=type(job).measures,
        rematches=tuple(one for one in again if {one.leader, one.rival} <= right),
        silences=tuple(entry.silence for entry in entries if entry.silence),
    )
    if any(run.interrupted for run in runs):
        raise Interrupted(comparison)
    return comparison


@contextlib.contextmanager
def _started(
    questions: Sequence[Question], seconds: float, kills: bool
) -> Iterator[tuple[list[_Entry], dict[str, str]]]:
    """The running systems, and why optional ones did not start.  Polyarch's own local processes start and end
    concurrently; real programs may compete for a port or a build."""
    opened: dict[int, Trial] = {}
    absent: dict[str, str] = {}
    together = all(
        q.runtime == "local" and not q.architecture.only_live and not q.optional for q in questions
    )

    def start(at: int) -> None:
        try:
            opened[at] = Trial(questions[at], duration=seconds, kills=kills)
        except SessionError as error:
            if not questions[at].optional:
                raise
            absent[questions[at].called] = str(error)

    def each(do: Callable[[Any], None], those: Sequence[Any], most: int) -> None:
        if not together or len(those) < 2:
            for one in those:
                do(one)
            return
        with ThreadPoolExecutor(most) as threads:
            list(threads.map(do, those))  # after a failure, those that have begun are awaited

    def size(at: int) -> int:
        return len(questions[at].architecture.system().processes()) if together else 0

    try:
        # The largest begin, so that no core waits for the last one.
        with (
            flushing_disk() if together else contextlib.nullcontext()
        ):  # earlier files, as of an installation
            each(start, sorted(range(len(questions)), key=size, reverse=True), at_a_time())
        yield [_Entry(opened[at]) for at in sorted(opened)], absent
    finally:
        each(Trial.close, list(opened.values()), len(questions))


def _turns(entries: Sequence[_Entry], round_: int) -> list[_Entry]:
    """The order of a round.  None is always first, and none always follows the same one, whose unfinished
    work may slow it down."""
    order = [entries[(i + round_) % len(entries)] for i in range(len(entries))]
    return order[::-1] if round_ % 2 else order


def _stated(entries: Sequence[_Entry], load: Load, pace: Pace, loadable: bool) -> None:
    """The rounds under the stated load, which is the only one that the systems have had until then."""
    rounds = [  # the first is the load of a run
        msgspec.structs.replace(load, name=f"round {r + 1}", changes=()) if r else load
        for r in range(1 if load.trace or pace.undivided else pace.rounds)
    ]
    trials = [entry.trial for entry in entries]
    for trial in trials:
        trial.plan([one for one in rounds if one.rate is not None])
    least = {id(trial): 0.0 for trial in trials}
    if loadable and load.clients is not None:
        least = {id(trial): _long_enough(trial.question, pace) for trial in trials}
    if loadable and not load.trace and trials and trials[0].question.runtime != "sim":
        # Code paths and connections are slow at first.
        warm = msgspec.structs.replace(
            load, duration=min(_WARM, load.duration), account=0, changes=(), name="warm"
        )
        with flushing_disk():  # the files of the systems
            side_by_side(lambda i: trials[i].load(warm, phase="warming up"), trials)
    for round_, planned in enumerate(rounds):
        for entry in _turns(entries, round_):
            trial = entry.trial
            own = msgspec.structs.replace(planned, duration=max(planned.duration, least[id(trial)]))
            entry.steady.append(
                trial.load(own, phase=f"latency, round {round_ + 1}", faults=trial.faults, churn=True)
            )


def _repeat(entries: Sequence[_Entry], load: Load, pace: Pace) -> None:
    """Further rounds of an undivided load, by which latencies can be ranked.  Each simulated round has its
    own deployment and seed.  A live system that was disturbed is no longer the same, so it gets none."""
    for round_ in range(1, pace.rounds):
        phase = f"latency, round {round_ + 1}"
        for entry in _turns(entries, round_):
            q = entry.trial.question
            if q.runtime == "sim":
                other = dataclasses.replace(q, seed=q.seed + round_, recording=None)
                with contextlib.closing(Trial(other, duration=load.duration)) as trial:
                    entry.repeats.append(trial.load(load, phase=phase, faults=trial.faults, churn=True))
            elif not q.faults and not q.churn:
                again = msgspec.structs.replace(load, name=f"round {round_ + 1}", account=0)
                entry.repeats.append(entry.trial.load(again, phase=phase))


def _long_enough(question: Question, pace: Pace) -> float:
    """The duration of a closed loop.  With virtual time it is long enough for about ten operations of each
    client, because operations that have not ended in time do not count; a separate deployment shows that."""
    clients, seconds = pace.clients or _USUAL, pace.saturation
    if question.runtime != "sim":
        return seconds
    trial = Trial(dataclasses.replace(question, faults=(), churn=()))
    try:
        while seconds < LONGEST:
            look = trial.load(Load(duration=seconds / 4, clients=clients, account=0), phase="warming up")
            if look.attempted >= 3 * clients:
                break
            seconds *= 2
    finally:
        trial.close()
    return seconds


def _effort(pace: Pace, question: Question) -> Effort:
    if described_job(question.job):  # its users may be far away, so it takes many to keep it busy
        return Effort(clients=pace.clients)
    return Effort(operations=1000, clients=pace.clients, most_clients=_CROWD)


def _simulate(
    entries: Sequence[_Entry],
    stated: Callable[[], None],
    load: Load,
    pace: Pace,
    again: list[Rematch],
    *,
    saturates: bool,
    kills: bool,
) -> None:
    """Measure the ``stated`` load, saturate simulated systems and kill their parts, side by side; rematches
    are added to ``again``."""
    # A recording stays in this process, and a fork cannot continue the programs of foreign nodes.
    bound = any(e.trial.question.recording is not None or e.trial.system.at_close for e in entries)
    workers = 1 if bound else forks_allowed()
    jobs = len(entries) * (saturates + kills)
    forked = workers > 1 and jobs > 1
    done = itertools.count(1)

    def tell(entry: _Entry, what: str) -> None:
        if forked:
            question = entry.trial.question
            question.progress(f"{question.called}: {what}", min(next(done), jobs), jobs)

    def found(entry: _Entry, told: tuple[Saturated | None, list[LoadResult]]) -> None:
        entry.found, entry.saturation = told
        tell(entry, "saturated")

    def killed(entry: _Entry, told: tuple[list[BlastRadius], RunRecord, Silence | None]) -> None:
        cards, entry.record, entry.silence = told
        # A file omits a default only if it is the same object, which a copy from a fork is not.
        entry.killed = [msgspec.structs.replace(card, way=sys.intern(card.way)) for card in cards]
        tell(entry, "each role killed")

    with Steps(workers if forked else 1) as steps:
        crowds = [steps.add(partial(_crowded, e.trial.question, pace, forked)) for e in entries if saturates]
        # Those with most nodes take longest, so they begin.
        order = sorted(range(len(entries)), key=lambda at: -sum(entries[at].trial.nodes().values()) * forked)
        for at in order if saturates else ():
            steps.ask(at, partial(found, entries[at]))
        steps.begin()
        stated()
        breaks = [steps.add(partial(_broken, entry, load, pace, forked)) for entry in entries if kills]
        for at in order if kills else ():
            steps.ask(breaks[at], partial(killed, entries[at]))
        steps.wait(order if saturates else ())
        those = [at for at, entry in enumerate(entries) if entry.saturation]
        for _ in range(pace.rounds if pace.rounds >= 3 else 0):
            those = contenders({at: [*map(throughput, entries[at].saturation)] for at in those})
            for at in those:
                steps.ask(at, entries[at].saturation.append)
            steps.wait(those)
        if saturates and pace.rounds > 1:
            loaded = [entry for entry in entries if entry.saturation]
            entrants = [Entrant.of(e.trial.question, e.found, e.saturation) for e in loaded if e.found]
            again.extend(rematches(entrants, _effort(pace, entries[0].trial.question), steps.spread_out))
        steps.wait(crowds + breaks)


def _crowded(question: Question, pace: Pace, forked: bool) -> Generator[Any]:
    """The clients that saturate a simulated system and its rounds; then one further round at each step.  It
    is a separate deployment, because many concurrent clients leave unfinished work behind, and a history that
    takes longer to check than to make."""
    if forked:
        question.progress = lambda *_: None
    effort = _effort(pace, question)
    with contextlib.closing(Trial(dataclasses.replace(question, faults=(), churn=()))) as trial:
        try:
            found = saturated(trial, effort)
        except SessionError:  # no operation succeeds: nothing to saturate
            yield None, []
            return
        rounds = [at_saturation(trial, found, effort) for _ in range(pace.rounds * found.reached)]
        yield found, trial.with_backlog(rounds)
        while True:
            yield at_saturation(trial, found, effort)


def _broken(entry: _Entry, load: Load, pace: Pace, forked: bool) -> Generator[Any]:
    """The effects of kills, the record with their history, and then the effects of lost machines."""
    if forked:
        entry.trial.question.progress = lambda *_: None
    _kill(entry, pace)
    record, silence = _checked(entry, load), None
    if not entry.trial.question.placement.together and not record.interrupted:
        silence = silenced(entry.trial, entry.killed, record, pace, *_usual(entry))
    yield entry.killed, record, silence


def _saturate(entries: Sequence[_Entry], pace: Pace) -> None:
    """The maximum throughput of live systems by round.  From three rounds on, those whose lead is open get
    further ones."""
    uneven = any(spacing_of(*entry.steady) for entry in entries)
    clients = pace.clients or _USUAL

    def measure(those: Sequence[_Entry], round_: int) -> None:
        load = Load(duration=pace.saturation, clients=clients, account=0)
        phase = f"saturation, round {round_ + 1}"
        if all(entry.trial.question.job.independent_visits for entry in those):
            # The cost of a short round depends on its visits.  With the same ones, that cancels in the ratio.
            drawn = max(entry.trial.skip_to(0) for entry in those)
            for entry in those:
                entry.trial.skip_to(drawn)
        for entry in _turns(those, round_):
            result = as_a_whole(entry.trial, load, phase) if uneven else entry.trial.load(load, phase=phase)
            entry.saturation.append(result)

    for entry in entries:  # a few clients first, which also opens more connections
        few = Load(duration=pace.saturation / 2, clients=max(1, clients // 4), account=0)
        steps = point_of(few.clients or 1, [entry.trial.load(few, phase="a few clients")])
        entry.found = Saturated(clients, 0.0, steps=tuple(steps))
    for round_ in range(pace.rounds):
        measure(entries, round_)
    those, left = entries, max(_FURTHER, 3 * pace.saturation)
    for round_ in range(pace.rounds, 4 * pace.rounds * (pace.rounds >= 3)):
        still = contenders({i: [*map(throughput, e.saturation)] for i, e in enumerate(those)})
        those = [those[i] for i in still]
        left -= sum(entry.saturation[-1].seconds for entry in those)
        if not those or left < 0:
            break
        measure(those, round_)
    for entry in entries:
        entry.footprint = entry.trial.footprint()  # under load it has more connections
        if pace.saturation >= _TREND:
            entry.saturation = entry.trial.with_backlog(entry.saturation)


def _kill(entry: _Entry, pace: Pace) -> None:
    """Find the effect of killing each role; of several processes, the one with the greatest effect."""
    trial, (usual, kinds) = entry.trial, _usual(entry)
    trial.session.restart_by_fork()
    kill = partial(broken, trial, usual=usual, common=kinds, opening=entry.opening)
    pace = pace.for_slow(max(usual.values(), default=0.0))
    pace = pace.for_takeover(trial.question.architecture.takeover)
    # Live, the front comes first: the work that it leaves unfinished is repaired during the other kills.
    step = 1 if trial.question.runtime == "sim" else -1
    share = getattr(trial.question.architecture, "outage_share", lambda role, rate: 1.0)
    rate = pace.load * (trial.question.rate or trial.question.job.rate)

    def paced(role: Role) -> Pace:
        part = share(role.name, rate) if pace.takeover else 1.0  # only the wait for a takeover is long
        return dataclasses.replace(pace.for_role(role.count), load=pace.load * part)

    entry.killed = [
        max((kill(role.name, name, paced(role)) for name in names), key=damage)
        for role in [*trial.system.roles.values()][::step]
        if (names := role.process_names()[: pace.replicas])
    ][::step]


def _usual(entry: _Entry) -> tuple[dict[str, float], list[str]]:
    """Under the stated load: the longest duration of each kind of operation, and the common kinds."""
    kinds = latency_of(entry.steady)[1]
    usual = {name: latency.max * 1e-3 for name, latency in kinds.items()}
    return usual, common({name: latency.count for name, latency in kinds.items()})


def _share(entry: _Entry) -> float:
    """The share of the machine that a live system needs for the stated load, in a typical round: some
    also open connections or start processes."""
    return median(r.utilisation.get(MACHINE, {}).get("cores", 0.0) for r in entry.steady)


def _checked(entry: _Entry, load: Load) -> RunRecord:
    return record_of(entry.trial, load, entry.steady, entry.footprint, entry.metrics)


def _record(entry: _Entry, record: RunRecord) -> RunRecord:
    """The record, with the figures of rounds and of saturation."""
    trial, steady, saturation, found = entry.trial, entry.steady, entry.saturation, entry.found
    rounds = [latency_of([r]) for r in (*steady, *entry.repeats)]
    carried = [round(throughput(r), 1) for r in saturation]
    busiest = fullest(averaged(r.utilisation for r in saturation))
    if (
        carried
        and not (record.runtime == "sim" and busiest and busiest.share >= FULL)
        and _idle(carried, steady)
    ):
        saturation, carried = [], []
    machines, cores = _hardware(record, trial)
    used = [cores if record.runtime == "sim" else _cores_used(r) for r in saturation]
    return msgspec.structs.replace(
        record,
        measures=type(trial.question.job).measures,
        wires={role: tuple(targets) for role, targets in structure.wiring(trial.system).items()},
        modules=structure.modules(trial.system),
        machine_count=machines,
        cores=cores,
        latency_rounds_ms={
            name: Spread.of(values)
            for name in ("p50", "p90", "p99", "max")
            if len(values := [v for r, _ in rounds if (v := getattr(r, name, None)) is not None])
            == len(rounds)
        }
        or None,
        latency_rounds_by_operation_ms={
            kind: Spread.of(round(kinds[kind].mean, 6) for _, kinds in rounds)
            for kind in rounds[0][1]
            if all(kind in kinds for _, kinds in rounds)
        },
        saturation_throughput_per_s=Spread.of(carried) if carried else None,
        saturation_per_core_per_s=Spread.of(round(x / n, 1) for x, n in zip(carried, used) if n)
        if carried and all(used)
        else None,
        under_load=(*found.steps, *point_of(found.clients, saturation)) if found and saturation else (),
        saturation_operations=outcomes_of(saturation, trial.question.job.expected_refusals)
        if saturation
        else None,
        saturation_clients=found and (found.clients if saturation else found.needed),
        saturation_utilisation=averaged(r.utilisation for r in saturation),
        saturation_backlog=backlog_in(saturation),
    )


def _hardware(record: RunRecord, trial: Trial) -> tuple[int, int | None]:
    """The number of machines, and of their cores if that is known."""
    if record.runtime != "sim":
        return len(record.machines) or 1, None if record.machines else record.environment.cpus
    if not trial.question.placement.together:
        return hardware(trial.system)
    largest = max(role.cores for role in trial.system.roles.values())
    return 1, largest if trial.profile is None else trial.profile.machine.cores


def _cores_used(result: LoadResult) -> float | None:
    """The cores that a live system kept busy, without the load generator."""
    busy = result.utilisation
    share = busy.get(MACHINE, {}).get("cores", 0.0) - busy.get("client", {}).get("cores", 0.0)
    return share * len(processors()) if share > 0 else None


def _idle(carried: Sequence[float], steady: Sequence[LoadResult]) -> bool:
    """Whether the closed loop evidently did not saturate the system, because an open loop achieves a higher
    throughput."""
    return max((r.in_time / r.seconds for r in steady if r.seconds), default=0.0) > _MORE * max(carried)
