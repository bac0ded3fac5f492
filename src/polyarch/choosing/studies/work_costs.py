"""Measures the processor time of each kind of work (``runtimes/sim/costs.py``) on this machine.

Four systems run live, and the operating system reports what each role used.  The same operations are then
simulated, and each cost is set so that one role uses as much as it did live.
"""

from __future__ import annotations

import contextlib
import datetime
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from polyarch.choosing.studies.calibration import observe
from polyarch.experiment.load.generator import Load
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.profile import Profile
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.processors import Elsewhere, processors
from polyarch.runtimes.sim.calibrated import Machine
from polyarch.runtimes.sim.costs import WorkCosts
from polyarch.runtimes.sim.network import LOOPBACK

_ROUNDS = 3
_BUSY = 0.9
"""The rate, as a share of the throughput of 32 clients.  Sizes depend on the costs of busy processes; an
idle one needs more for each message, because it must wake up."""
_OPERATIONS = 2000
"""The most operations of a round."""
_STEP = 100e-6
"""The difference between the costs of two simulations, which shows how often a kind of work occurs."""


class Probe(NamedTuple):
    """A system to measure, and by kind of work, the role that shows its cost."""

    architecture: str
    job: str
    parameters: dict[str, Any] = {}
    roles: dict[str, str] = {}

    def trial(self, on: str, seed: int, **options: Any) -> contextlib.closing[Trial]:
        """The running system."""
        question = resolve.question(
            self.architecture, self.job, Conditions(on=on, seed=seed), self.parameters
        )
        question.options.update(options)
        return contextlib.closing(Trial(question))


_PROBES = (
    Probe("chord", "lookup", {"nodes": 4}, {"call": "peer"}),
    Probe("three_tier", "shop", {}, {"request": "front", "query": "logic", "statement": "data"}),
    Probe("client_server", "shop", {}, {"embedded": "server"}),
    Probe("functions", "shop", {}, {"wake": "function"}),
)


def live_times(probe: Probe, seed: int = 0) -> tuple[list[Load], dict[str, float]]:
    """Loads that keep the live system busy, and each role's core seconds per operation under them."""
    with probe.trial("local", seed) as trial:
        rate = _BUSY * observe(trial, Load(duration=2.5, settle=1.0, clients=32)).throughput
        if not rate:
            raise SessionError(f"{probe.architecture} completed no operation, so its costs are unknown")
        seconds = min(2.0, _OPERATIONS / rate)
        loads = [Load(duration=seconds, rate=rate, name=f"round {n}") for n in range(_ROUNDS)]
        return loads, _times(trial, loads)


def simulated_times(probe: Probe, loads: Sequence[Load], costs: WorkCosts, seed: int = 0) -> dict[str, float]:
    """Each role's simulated core seconds per operation."""
    with probe.trial("sim", seed, costs=costs) as trial:
        return _times(trial, loads)


def _times(trial: Trial, loads: Sequence[Load]) -> dict[str, float]:
    rounds = [observe(trial, load).spent for load in loads]
    return {role: statistics.median(one.get(role, 0.0) for one in rounds) for role in trial.system.roles}


def fit(
    probe: Probe, loads: Sequence[Load], live: dict[str, float], known: WorkCosts, seed: int
) -> WorkCosts:
    """The known costs, and those of this probe.  A role's time is linear in its cost."""
    low, high = (
        simulated_times(probe, loads, replace(known, **dict.fromkeys(probe.roles, cost)), seed)
        for cost in (known.call, known.call + _STEP)  # a request costs at least as much as a call
    )
    found = {
        kind: known.call + _STEP * (live[r] - low[r]) / (high[r] - low[r]) for kind, r in probe.roles.items()
    }
    return replace(known, **{kind: _rounded(cost) for kind, cost in found.items()})


def _flush(times: int = 300) -> tuple[float, float]:
    """The median seconds for writing and flushing a small record, and its core seconds."""
    took, computed = [], []
    with tempfile.TemporaryFile(prefix="polyarch-", buffering=0) as file:
        for _ in range(times):
            began, spent = time.perf_counter(), time.thread_time()
            file.write(bytes(100))
            getattr(os, "fdatasync", os.fsync)(file.fileno())
            took.append(time.perf_counter() - began)
            computed.append(time.thread_time() - spent)
    return statistics.median(took), statistics.median(computed)


def _rounded(seconds: float) -> float:
    return float(f"{max(0.0, seconds):.2g}")


def measure_costs(seed: int = 0, tell: Callable[[str, float, float], None] | None = None) -> Profile:
    """A profile for all architectures."""
    elsewhere = Elsewhere()
    with elsewhere.watch():
        flush, commit = _flush()
        costs = WorkCosts(
            call=0, request=0, query=0, statement=0, embedded=0, wake=0, commit=_rounded(commit)
        )
        for done, probe in enumerate(_PROBES):
            if tell is not None:
                tell(f"measuring {probe.architecture}", done, len(_PROBES))
            costs = fit(probe, *live_times(probe, seed), costs, seed)
    return Profile(
        architecture="all architectures",
        job="all jobs",
        parameters={},
        nodes={},
        machine=Machine(cores=len(processors()), latency=LOOPBACK, flush=_rounded(flush), roles={}),
        work=costs,
        checked=(),
        other_programs_percent=elsewhere.percent,
        date=datetime.date.today().isoformat(),
        environment=environment(),
    )
