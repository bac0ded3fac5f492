"""Measures a system's costs on a real machine, so that simulations predict live runs (``polyarch
calibrate``).

A short live run measures the processor time that each role needs per operation, at several loads.  For the
same operations the simulator counts how many events each role handles and how often it wakes up, from which
the cost of each follows.  The costs are then scaled until latency and throughput agree too.  Finally both
run with further loads, and the difference between them gives the stated error of predictions.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime
import functools
import itertools
import math
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

import msgspec

from polyarch.core.control import Experimenter
from polyarch.core.placement import Placement
from polyarch.experiment.load.generator import Load
from polyarch.experiment.measure.fitting import least_squares
from polyarch.experiment.probes.saturation import Effort, Saturated, saturated, throughput
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.profile import Checked, Profile
from polyarch.experiment.trial.aggregate import latency_of
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.experiment.workers.pool import spread_out
from polyarch.runtimes import require_linux
from polyarch.runtimes.processors import BUSY, Elsewhere, processors
from polyarch.runtimes.sim.agenda import no_collector
from polyarch.runtimes.sim.calibrated import CalibratedProcess, Costs, Machine
from polyarch.runtimes.sim.network import LOOPBACK

LEARNED = (0.1, 0.3), (1 / 8, 1.0)
"""Loads from which costs are determined: rates as shares of the capacity, and clients as shares of those that
saturate the system."""
CHECKED = (0.2, 0.4), (1 / 3, 2.0)
"""Loads that only measure the error of predictions."""
CLIENTS = 32
"""Fewest clients that count as saturation: only long queues show what an event costs without a wake-up."""
ROUNDS = 3
"""How often each load is measured, in turn with the others, because a machine's speed changes over time."""
SECONDS = 0.8
"""Seconds of each load in a round."""
TURNS = 3
"""Number of iterations, because the number of wake-ups depends on the costs."""
OPERATIONS = 2500
"""Most operations that a simulation needs to show its figures."""
_PRIOR, _SPENT = 0.1, 0.5
"""Weights of the measured costs and of the processor time in the last fit, relative to a predicted figure."""


def check_quiet() -> None:
    """``ValueError`` if other programs keep this machine busy."""
    require_linux("local")
    elsewhere = Elsewhere()
    with elsewhere.watch():
        time.sleep(0.5)
    if (elsewhere.percent or 0.0) > BUSY:
        raise ValueError(
            f"other programs use {elsewhere.percent:.0f} % of the processors, and figures measured beside "
            "them are wrong: wait until they have ended, or give --busy"
        )


def calibrate(question: Question) -> Profile:
    """Measure a system live (the ``question`` is on ``local``), and determine its costs."""
    elsewhere = Elsewhere()
    with elsewhere.watch(), contextlib.closing(Trial(question)) as trial:
        capacity = saturated(trial, Effort(seconds=1.0, most_clients=256))
        learned, checked = _loads(capacity, *LEARNED), _loads(capacity, *CHECKED)
        rounds = [[observe(trial, load) for load in (*learned, *checked)] for _ in range(ROUNDS)]
        restarts = _restarts(trial)
    live = list(map(_median, zip(*rounds)))
    flush, flush_work = asyncio.run(_flush_seconds())
    machine = Machine(
        cores=len(processors()),
        latency=LOOPBACK,
        flush=flush,
        flush_work=flush_work,
        roles={},
        restarts=restarts,
    )
    machine = learn(question, machine, learned, live[: len(learned)])
    again = list(zip(*rounds))[len(learned) :]
    return Profile(
        architecture=question.called,
        job=type(question.job).name,
        parameters={**question.architecture.values, **question.job.values},
        nodes=trial.nodes(),
        machine=machine,
        checked=tuple(_compared(checked, again, _simulated(question, machine, checked))),
        other_programs_percent=elsewhere.percent,
        date=datetime.date.today().isoformat(),
        environment=environment(),
    )


def learn(question: Question, machine: Machine, loads: Sequence[Load], live: Sequence[_Seen]) -> Machine:
    """The costs with which simulations of these loads agree best with the live measurements."""
    simulate = functools.partial(_simulated, question, loads=list(map(_shortened, loads, live)))
    for turn in range(TURNS):
        question.progress(f"{question.called}: fitting the costs", turn, TURNS)
        machine = _better(machine, list(zip(live, simulate(machine))))
    return _refined(machine, simulate, live, loads)


def _shortened(load: Load, live: _Seen) -> Load:
    """The load for a simulation, which has no noise to average out."""
    share = min(1.0, max(OPERATIONS, 10 * (load.clients or 0)) / max(1.0, live.throughput * load.duration))
    return msgspec.structs.replace(load, duration=share * load.duration, settle=share * load.settle)


def _loads(capacity: Saturated, rates: Sequence[float], clients: Sequence[float]) -> list[Load]:
    """Open and closed loops, by their shares of saturation."""
    most = max(CLIENTS, capacity.clients)
    seconds = min(max(SECONDS, 100 / max(1.0, capacity.throughput)), 4 * SECONDS)  # slow systems need longer
    return [
        *(Load(duration=seconds, rate=round(s * capacity.throughput, 1), name=f"{s}") for s in rates),
        *(Load(duration=1.25 * seconds, settle=0.25 * seconds, clients=round(s * most)) for s in clients),
    ]


@dataclasses.dataclass
class _Seen:
    """The measurements at one load."""

    throughput: float
    """Operations per second."""
    p50: float
    """Median latency in ms; 0: too few operations succeeded."""
    spent: dict[str, float]
    """By role, core seconds per operation."""
    events: dict[str, float]
    """Events handled per operation, in a simulation."""
    wakes: dict[str, float]
    """Wake-ups per operation."""

    def figure(self, load: Load) -> float:
        """What is predicted for such a load: the throughput of a closed loop, the latency of an open one."""
        return self.throughput if load.rate is None else self.p50


def _median(rounds: Sequence[_Seen]) -> _Seen:
    """The median of each figure over the live rounds at one load."""
    return dataclasses.replace(
        rounds[0],
        throughput=statistics.median(one.throughput for one in rounds),
        p50=statistics.median([one.p50 for one in rounds if one.p50] or [0.0]),
        spent={
            role: statistics.median(one.spent.get(role, 0.0) for one in rounds) for role in rounds[0].spent
        },
    )


def _compared(
    loads: Sequence[Load], live: Sequence[Sequence[_Seen]], simulated: Sequence[_Seen]
) -> Iterator[Checked]:
    """For each load, the simulated figure beside those of its live rounds."""
    for load, rounds, seen in zip(loads, live, simulated):
        if real := [figure for one in rounds if (figure := one.figure(load))]:
            yield Checked(
                figure="capacity" if load.rate is None else "p50",
                load=f"{load.clients} clients" if load.rate is None else f"{load.rate:.0f} operations/s",
                simulated=seen.figure(load),
                live=statistics.median(real),
                spread=statistics.median(
                    [abs(a - b) * 2 / (a + b) for a, b in itertools.combinations(real, 2)] or [0.0]
                ),
            )


def observe(trial: Trial, load: Load) -> _Seen:
    """Put a system under load, and measure its roles' processor time."""
    roles = {name: role.name for role in trial.system.roles.values() for name in role.process_names()}
    kernel = getattr(trial.session, "kernel", None)
    processes = {} if kernel is None else kernel.processes

    async def ask(x: Experimenter) -> dict[str, float]:
        return {name: part["cpu_s"] for name, part in (await x.control.resources()).items()}

    def look() -> tuple[dict[str, float], ...]:
        known = {name: p for name, p in processes.items() if isinstance(p, CalibratedProcess)}
        counts = [{name: getattr(p, what) for name, p in known.items()} for what in ("events", "wakes")]
        return trial.perform(ask), *counts

    def of_roles(before: Mapping[str, float], after: Mapping[str, float]) -> dict[str, float]:
        found: dict[str, float] = {}
        for name, value in after.items():
            role = roles.get(name, "client")
            found[role] = found.get(role, 0.0) + (value - before.get(name, 0.0)) / max(1, result.attempted)
        return found

    before = look()
    result = trial.load(load)
    latency, _ = latency_of([result])
    return _Seen(throughput(result), (latency.p50 or 0.0) if latency else 0.0, *map(of_roles, before, look()))


def _simulated(question: Question, machine: Machine, loads: Sequence[Load]) -> list[_Seen]:
    """The same measurements in simulations of such a machine."""
    options = {"per_process": question.options.get("per_process", 1), "machine": machine}
    options |= {"placement": Placement("one", together=True)}

    def simulate(load: Load) -> _Seen:
        asked = dataclasses.replace(question, runtime="sim", options=dict(options), progress=lambda *_: None)
        with no_collector(), contextlib.closing(Trial(asked)) as trial:
            return observe(trial, load)

    found = dict(spread_out(simulate, loads))
    return [found[at] for at in range(len(loads))]


def _better(machine: Machine, pairs: Sequence[tuple[_Seen, _Seen]]) -> Machine:
    """Improved costs, from measurements live and in simulations with the current ones."""
    roles = dict(machine.roles)
    for role in pairs[0][1].spent:
        now = machine.costs(role)
        if not all(live.spent.get(role) for live, _ in pairs):
            continue
        if now.parallel or not any(seen.events.get(role) for _, seen in pairs):  # a component
            ratios = [live.spent[role] / seen.spent[role] for live, seen in pairs if seen.spent[role]]
            if ratios:
                now = msgspec.structs.replace(now, work=now.work * statistics.median(ratios))
            roles[role] = now
            continue
        rows, known = [], []
        for live, seen in pairs:
            events, wakes = seen.events[role], seen.wakes[role]
            own = max(0.0, seen.spent[role] - events * now.event - wakes * now.wake)  # work and flushes
            rows.append((events, wakes, live.spent[role]))
            known.append(own)
        event, wake = fitted(rows, known)
        roles[role] = Costs(event=max(event, 1e-7), wake=wake)  # events without a cost are not counted
    return msgspec.structs.replace(machine, roles=roles)


def _refined(
    machine: Machine, simulate: Callable[[Machine], list[_Seen]], live: Sequence[_Seen], loads: Sequence[Load]
) -> Machine:
    """Scale each kind of cost so that latency and throughput agree with the live ones too.  Processor time
    alone misses what no process is charged for (interrupts, a shared disk), and counts work that is done
    after the answer has left."""

    def differences(logarithms: Sequence[float]) -> list[float]:
        found = [_PRIOR * one for one in logarithms]
        for load, real, seen in zip(loads, live, simulate(_scaled(machine, *map(math.exp, logarithms)))):
            found.append(_log_ratio(seen.figure(load), real.figure(load)))
            found.append(_SPENT * _log_ratio(sum(seen.spent.values()), sum(real.spent.values())))
        return found

    return _scaled(machine, *map(math.exp, least_squares(differences, 4, steps=TURNS)))


def _scaled(machine: Machine, work: float, wake: float, flush: float, wait: float) -> Machine:
    """The machine with its costs multiplied by these factors."""
    replace, roles = msgspec.structs.replace, {}
    for role, one in machine.roles.items():
        one = replace(one, wake=one.wake * wake, switch=one.switch * work)
        nodes = one.event and one.work == 1.0  # what nodes compute is declared, and takes as long live
        roles[role] = replace(one, event=one.event * work) if nodes else replace(one, work=one.work * work)
    computed, waited = machine.flush_work * flush, max(0.0, machine.flush - machine.flush_work) * wait
    return replace(
        machine, roles=roles, latency=machine.latency * wait, flush=computed + waited, flush_work=computed
    )


def _log_ratio(simulated: float, live: float) -> float:
    return math.log(simulated / live) if simulated > 0 and live > 0 else 0.0


def fitted(rows: Sequence[tuple[float, float, float]], known: Sequence[float] = ()) -> tuple[float, float]:
    """``a`` and ``b``, not negative, with the smallest relative errors of ``a * x + b * y + known = z``."""
    scaled = [
        (x / z, y / z, max(0.0, 1 - k / z)) for (x, y, z), k in zip(rows, known or itertools.repeat(0.0))
    ]
    xx, xy, yy = (sum(p[i] * p[j] for p in scaled) for i, j in ((0, 0), (0, 1), (1, 1)))
    x, y = sum(p[0] * p[2] for p in scaled), sum(p[1] * p[2] for p in scaled)
    determinant = xx * yy - xy * xy
    if determinant > 1e-9 * xx * yy:
        a, b = (x * yy - y * xy) / determinant, (y * xx - x * xy) / determinant
        if a >= 0 and b >= 0:
            return a, b
    only_x, only_y = (x / xx if xx else 0.0, 0.0), (0.0, y / yy if yy else 0.0)
    return min(only_x, only_y, key=lambda ab: sum((ab[0] * p + ab[1] * q - r) ** 2 for p, q, r in scaled))


def _restarts(trial: Trial) -> dict[str, float]:
    """Kill a process of each role and restart it; returns the durations."""
    found = {}
    for role in trial.system.roles.values():
        name = role.process_names()[0]

        async def restart(x: Experimenter, name: str = name) -> float:
            await x.control.crash(name)
            began = x.now
            await x.control.restart(name)
            return x.now - began

        found[role.name] = round(trial.perform(restart), 3)
    return found


async def _flush_seconds(times: int = 100) -> tuple[float, float]:
    """How long a live node's disk takes for a small write (the median), and the core seconds of that."""

    def flush(file: int) -> None:
        os.write(file, bytes(100))
        os.fdatasync(file)

    took, computed = [], []
    with tempfile.TemporaryFile(prefix="polyarch-") as file:
        for _ in range(times):
            began, spent = time.perf_counter(), time.process_time()
            await asyncio.to_thread(flush, file.fileno())
            took.append(time.perf_counter() - began)
            computed.append(time.process_time() - spent)
            await asyncio.sleep(0.001)  # at a realistic rate, not as fast as possible
    return statistics.median(took), statistics.median(computed)
