"""Compares several architectures with the same job, seed and load, in alternating rounds.

All systems are open at once and are measured alternately in short rounds (A B C D, B C D A, …), so that a
temporarily slow machine affects all of them.  The visits for latency measurements are planned in advance:
each architecture gets the same ones at the same times.  Then each role of each architecture is killed under
load.
"""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import msgspec

from polyarch.experiment.interrupts import InEvent, Interrupted
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.results.run import BlastRadius, Comparison, RunRecord, Spread, placement
from polyarch.experiment.results.utilisation import averaged
from polyarch.experiment.studies.outage import broken, damage
from polyarch.experiment.studies.saturation import Effort, Saturated, closed_loop, saturated
from polyarch.experiment.studies.timing import LONGEST, Pace
from polyarch.experiment.trial.aggregate import latency_of, outcomes_of
from polyarch.experiment.trial.spec import Question, load_of
from polyarch.experiment.trial.trial import STOPPING, Trial, record_of
from polyarch.measure.machine import processors
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.sim.agenda import no_collector

_MORE = 1.2
"""If an open loop achieves more than this multiple of the closed loop's throughput, the closed loop did not
saturate the system."""
_USUAL = 16
"""Number of clients that saturate a live system on one machine."""
_AT_A_TIME = 2
"""Live systems whose parts are killed concurrently, for each processor."""
_CROWD = 256
"""Maximum number of clients to saturate a simulated system.  A system that needs more hardly does more in a
simulation than pass messages on, so its maximum throughput would say nothing about a real one."""


def compare(questions: Sequence[Question], pace: Pace) -> Comparison:
    """Measure all architectures.  The questions differ only in the architecture.  ``Interrupted``: Ctrl-C
    ended it, but there are some results."""
    with no_collector() if questions[0].runtime == "sim" else contextlib.nullcontext():
        return _compare(questions, pace)


def _compare(questions: Sequence[Question], pace: Pace) -> Comparison:
    trials: list[Trial] = []
    job, runtime = questions[0].job, questions[0].runtime
    # With churn, measure only the stated load.
    warms = job.saturates and not any(q.churn for q in questions)
    steady_load = [load_of(dataclasses.replace(q, duration=pace.steady)) for q in questions]
    closed = steady_load[0].clients is not None  # then everything is measured under that load
    saturates = warms and pace.saturate and not closed
    simulated = runtime == "sim"
    traced = questions[0].trace is not None
    rounds = [
        msgspec.structs.replace(load, name=f"round {r + 1}", changes=() if r else load.changes)
        for r, load in enumerate(steady_load[:1] * pace.rounds)
    ]
    # The orders of a trace can be placed only once.
    rounds = rounds[:1] if traced else rounds
    try:
        absent: dict[str, str] = {}
        for question in questions:
            try:
                trials.append(Trial(question, duration=steady_load[0].duration))
            except SessionError as error:
                if not question.optional:
                    raise
                absent[question.called] = str(error)
        questions = [trial.question for trial in trials]
        found: list[Saturated | None] = [Saturated(pace.clients or _USUAL, 0.0) for _ in trials]
        saturation: list[list[LoadResult]] = [[] for _ in trials]
        steady: list[list[LoadResult]] = [[] for _ in trials]
        footprints: list[tuple[int | None, float | None]] = [(None, None)] * len(trials)
        measured: list[dict[str, Any]] = [{}] * len(trials)
        killed: dict[int, list[BlastRadius]] = {}
        try:
            for trial in trials:
                trial.plan([load for load in rounds if load.rate is not None])
            # Warm up code paths, caches and connections before measuring.
            saturating = [_warmed_up(trial, pace) if warms else 0.0 for trial in trials]
            for round_ in range(pace.rounds):
                # Each round begins with another system, so that none is always first after a change of phase.
                order = [(i + round_) % len(trials) for i in range(len(trials))]
                for i in order if saturates and not simulated else ():
                    load = Load(duration=saturating[i], clients=pace.clients or _USUAL, account=0)
                    saturation[i].append(trials[i].load(load, phase=f"saturation, round {round_ + 1}"))
                for i in order if round_ < len(rounds) else ():
                    faults = trials[i].faults if round_ == 0 else ()
                    phase = f"latency, round {round_ + 1}"
                    load = rounds[round_]
                    if closed:
                        load = msgspec.structs.replace(load, duration=max(load.duration, saturating[i]))
                    result = trials[i].load(load, phase=phase, faults=faults, churn=True)
                    steady[i].append(result)
            for trial in trials:
                trial.end_churn()
            footprints = [trial.footprint() for trial in trials]
            measured = [trial.measured() for trial in trials]
            # With virtual time, systems do not disturb each other.
            for i, question in enumerate(questions) if saturates and simulated else ():
                saturation[i], found[i] = _saturated(question, pace)
            if pace.kills and job.kills:

                def kill(i: int) -> None:
                    killed[i] = _killed(trials[i], pace, steady[i])

                _side_by_side(kill, trials)
        except KeyboardInterrupt as interrupt:  # report what was measured so far
            if isinstance(interrupt, InEvent) or not any([*saturation, *steady]):
                raise
            until = time.process_time() + STOPPING
            for trial in trials:
                trial.stop(until)
        runs = [
            _record(trial, rounds[0], saturation[i], found[i], steady[i], footprints[i], measured[i])
            for i, trial in enumerate(trials)
            if saturation[i] or steady[i]
        ]
        comparison = Comparison(
            job=type(job).name,
            runtime=runtime,
            runs=tuple(runs),
            blast_radius=tuple(card for i in sorted(killed) for card in killed[i]),
            gaps=absent
            | {
                q.called: "interrupted before it was measured"
                for q, *done in zip(questions, saturation, steady)
                if not any(done)
            },
            placement=placement(runtime, questions[0].placement.together),
            measures=type(job).measures,
        )
    finally:
        for trial in trials:
            trial.close()
    if any(run.interrupted for run in runs):
        raise Interrupted(comparison)
    return comparison


def _killed(trial: Trial, pace: Pace, steady: Sequence[LoadResult]) -> list[BlastRadius]:
    """The effect of killing each role; of several processes, the one with the greatest effect."""
    usual = {name: latency.max * 1e-3 for name, latency in latency_of(steady)[1].items()}
    pace = pace.for_slow(max(usual.values(), default=0.0))
    pace = pace.for_takeover(trial.question.architecture.takeover)
    return [
        max((broken(trial, role.name, n, pace, usual) for n in names), key=damage)
        for role in trial.system.roles.values()
        if (names := role.process_names()[: pace.replicas])
    ]


def _side_by_side(do: Callable[[int], None], trials: Sequence[Trial]) -> None:
    """Apply an action to each system, by index; to several live ones concurrently, because they mostly
    wait."""
    if trials[0].question.runtime == "sim":
        for i in range(len(trials)):
            do(i)
        return
    with ThreadPoolExecutor(_AT_A_TIME * len(processors())) as threads:
        results = [threads.submit(do, i) for i in range(len(trials))]
        try:
            for result in results:
                result.result()
        except BaseException:
            while not all(result.done() or result.cancel() for result in results):
                for trial in trials:
                    trial.session.interrupt()
                time.sleep(0.05)
            raise


def _saturated(question: Question, pace: Pace) -> tuple[list[LoadResult], Saturated | None]:
    """The maximum throughput of a simulated system, by round.  In a separate deployment, because many
    concurrent clients leave unfinished work behind, and a history that takes longer to check than to make."""
    effort = Effort(operations=1000, clients=pace.clients, most_clients=_CROWD)
    trial = Trial(dataclasses.replace(question, faults=(), churn=()))
    try:
        found = saturated(trial, effort)
        if not found.reached:
            return [], found
        clients, about = found.clients, found.throughput
        return [closed_loop(trial, clients, effort, about) for _ in range(pace.rounds)], found
    except SessionError:  # no operation succeeds, so there is nothing to saturate
        return [], None
    finally:
        trial.close()


def _warmed_up(trial: Trial, pace: Pace) -> float:
    """Warm up a system, and return the duration of its saturation.  With virtual time, it is long enough for
    about ten operations of each client, because operations that have not ended in time do not count."""
    clients, seconds = pace.clients or _USUAL, pace.saturation
    while True:
        warm = Load(duration=seconds / 4, clients=clients, account=0)
        result = trial.load(warm, phase="warming up")
        few = result.attempted < 3 * clients
        if not few or trial.question.runtime != "sim" or seconds >= LONGEST:
            return seconds
        seconds *= 2


def _record(
    trial: Trial,
    load: Load,
    saturation: Sequence[LoadResult],
    found: Saturated | None,
    steady: Sequence[LoadResult],
    footprint: tuple[int | None, float | None],
    measured: Mapping[str, Any],
) -> RunRecord:
    record = record_of(trial, load, steady, footprint, measured)
    rounds = [latency_of([r])[0] for r in steady]
    carried = [round(r.in_time / r.seconds, 1) for r in saturation]
    if carried and _idle(carried, steady):
        saturation, carried = [], []
    return msgspec.structs.replace(
        record,
        latency_rounds_ms={
            name: Spread.of(values)
            for name in ("p50", "p90", "p99", "max")
            if rounds
            and len(values := [v for r in rounds if (v := getattr(r, name, None)) is not None]) == len(rounds)
        }
        or None,
        saturation_throughput_per_s=Spread.of(carried) if carried else None,
        saturation_operations=outcomes_of(saturation, trial.question.job.expected_refusals)
        if saturation
        else None,
        saturation_clients=found and (found.clients if saturation else found.needed),
        saturation_utilisation=averaged(r.utilisation for r in saturation),
    )


def _idle(carried: Sequence[float], steady: Sequence[LoadResult]) -> bool:
    """Whether the closed loop evidently did not saturate the system, because an open loop achieves a higher
    throughput."""
    return max((r.in_time / r.seconds for r in steady if r.seconds), default=0.0) > _MORE * max(carried)
