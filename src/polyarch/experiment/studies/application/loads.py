"""Simulates a layout under its application's load."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.applications.generated import Deployed, job_for
from polyarch.applications.layout import Layout, Tier
from polyarch.applications.model.demands import Model
from polyarch.applications.model.latency import unloaded
from polyarch.applications.targets import is_latency, kind_of
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.results.targets import Target, judge
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import run

_REQUESTS, _MOST_REQUESTS = 4000, 150_000
_SAMPLE = {"p99": 1300, "p90": 200}
"""Requests of a kind that suffice for a percentile."""
_LONGER, _MOST_REPEATED = 4, 28_000
"""A close load is repeated so many times as long, with at most so many requests."""
_WHOLE_RATE, _WHOLE_CORES = 5000.0, 48
"""Of a system with a higher rate, or with more busy cores, only a part is simulated."""


class Loaded(NamedTuple):
    """The result of a load."""

    run: RunRecord
    part: float
    """The fraction of the rate and of the machines that was simulated."""
    failover: float
    """Longer than the description's if health checks would have outnumbered the requests."""
    close: bool
    """Whether chance may have decided a target."""


def question_for(model: Model, deployed: Deployed, conditions: Conditions, seconds: float) -> Question:
    """The settings of a simulation."""
    job = job_for(model.application)
    return Question(
        deployed, job(), seed=conditions.seed, duration=seconds, name=deployed.layout.style,
        options=conditions.session("sim", job),
    )  # fmt: skip


def under_load(
    model: Model, layout: Layout, targets: Sequence[Target], conditions: Conditions, *, rough: bool = False
) -> Loaded:
    """Simulate a layout, and again for longer if a latency is close to its target.  ``rough``: a close
    miss is final."""
    latencies = [target for target in targets if is_latency(target)]
    part = _part(model, layout)
    rate = model.application.rate * part
    seconds = conditions.duration or _duration(model, layout, latencies, rate)
    found = _simulate(model, layout, latencies, conditions, part, seconds)
    longer = min(_LONGER * seconds, _MOST_REPEATED / rate, 9e8)
    if rough and any(one.met is False for one in judge(latencies, found.run)):
        return found
    if found.close and conditions.duration is None and longer > 1.5 * seconds:
        return _simulate(model, layout, latencies, conditions, part, float(f"{longer:.2g}"))
    return found


def _part(model: Model, layout: Layout) -> float:
    """Each role keeps a machine, so a part is never smaller than the share of one in the largest role."""
    demands, rate = model.demands(layout), model.application.rate
    cores = sum(work.cores for work in demands.work.values()) or 1.0
    if layout.style == "functions":
        return min(1.0, _WHOLE_RATE / rate, 500 / (sum(demands.running.values()) or 1.0))
    largest = max(layout.shards, *(n for tier, n in layout.sizes if not tier.is_sharded))
    return min(1.0, max(4 / largest, min(_WHOLE_RATE / rate, _WHOLE_CORES / cores)))


def _duration(model: Model, layout: Layout, latencies: Sequence[Target], rate: float) -> float:
    """Seconds in which every percentile gets enough requests, and the queues forget that they began empty."""
    shares = {kind.name: kind.share for kind in model.application.requests} | {"": 1.0}
    samples = [_SAMPLE.get(t.path.rpartition(".")[2], 100) / shares[kind_of(t)] for t in latencies]
    work, cores = model.demands(layout).work, model.application.machine.cores
    relaxation = [
        work[tier].squares / work[tier].cores / cores / (1 - busy) ** 2
        for tier, busy in model.utilisation(layout).items()
        if 0 < busy < 1
    ]
    settled = 10 * max([0.0, *relaxation]) + 3 * max(
        path.mean for path in model.demands(layout).paths.values()
    )
    requests = max(
        _REQUESTS,
        min(5 * _REQUESTS, rate * settled * bool(latencies)),
        *(n for n in samples if n <= _MOST_REQUESTS),
    )
    return float(f"{requests / rate:.2g}")


def _simulate(
    model: Model,
    layout: Layout,
    latencies: Sequence[Target],
    conditions: Conditions,
    part: float,
    seconds: float,
) -> Loaded:
    application = model.application
    rate = application.rate * part
    failover = max(application.machine.failover, round(100 / rate))
    machine = replace(application.machine, failover=failover)
    small = Model(replace(application, rate=rate, machine=machine), model.link, model.flush)
    deployed = Deployed(small, layout, rate) if part == 1 else _part_of(model, small, layout, part)
    record = run(dataclasses.replace(question_for(small, deployed, conditions, seconds), rate=rate))
    return Loaded(record, part, failover, any(_is_close(model, layout, t, record) for t in latencies))


def _part_of(model: Model, small: Model, layout: Layout, part: float) -> Deployed:
    """Fewer machines, each as busy as in the whole system, and with the same hit ratios."""
    counts = {
        t: math.ceil(n * part - 1e-9) for t, n in layout.sizes if not t.is_sharded and t.kind != "cache"
    }
    fewer = layout.resized(counts, math.ceil(layout.shards * part - 1e-9))
    whole = model.utilisation(layout)
    background: dict[Tier, float] = {
        tier: min(20.0, max(0.0, whole[tier] / (part * busy) - 1))
        for tier, busy in model.utilisation(fewer).items()
        if busy
    }
    return Deployed(small, fewer, model.application.rate, background)


def _is_close(model: Model, layout: Layout, target: Target, record: RunRecord) -> bool:
    """Distance does not vary between seeds, the steps' times vary a little, and queues vary most."""
    measured, kind = judge([target], record)[0].measured, kind_of(target)
    if measured is None:
        return False
    count = record.operations_by_kind[kind].ok if kind else record.operations.ok
    steps = unloaded(model, layout, target, nearby=True)
    queues = max(0.0, measured - unloaded(model, layout, target))
    return abs(measured - target.value) < (5 * steps + 40 * queues) / math.sqrt(count)
