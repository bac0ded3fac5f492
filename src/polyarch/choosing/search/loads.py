"""Simulates a layout under its application's load."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.choosing.applications.generated import Deployed, job_for
from polyarch.choosing.applications.layout import CONSUMER, Layout, Tier
from polyarch.choosing.applications.model.latency import unloaded
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.queues import POOLED, queues_of
from polyarch.choosing.applications.targets import is_latency, kind_of
from polyarch.experiment.measure.histogram import values_needed
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.results.targets import Target, judge, percent_of
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import run

_REQUESTS, _MOST_REQUESTS, _MOST_STEPS = 4000, 30_000, 120_000
"""The least and the most work of a load, unless its duration is given."""
_MOST_POLLING = 200
"""Each message wakes every consumer, for which the queue looks at all messages in progress."""
_BRIEF = 2000
_SHORTEST = 1.0
"""A shorter load confirms nothing: an overload of 10 % would delay its last request by only 0.1 s."""
_LONGER = 6
"""A close load is repeated so many times as long."""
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


def steps_per_request(model: Model) -> float:
    """The mean number of steps, on which the time of a simulation depends."""
    return sum(kind.share * max(1.0, times) for kind in model.application.requests for _, times in kind.runs)


def _most_requests(model: Model) -> float:
    return min(_MOST_REQUESTS, _MOST_STEPS / steps_per_request(model))


def can_load(model: Model, layout: Layout) -> bool:
    """Whether a load is quick to simulate, and yet lasts longer than its requests."""
    part, demands = _part(model, layout), model.demands(layout)
    in_progress = part * sum(demands.running.values())
    machines = sum(
        math.ceil(layout.total(tier) * (1 if tier.kind == "cache" else part)) for tier in layout.counts
    )
    deferred = sum(kind.share for kind in model.application.requests if kind.later)
    machines += int(2 * in_progress) if layout.style == "functions" else 0
    return (
        _most_requests(model) >= max(_REQUESTS, 3 * in_progress)
        and all(times < _MOST_STEPS for kind in model.application.requests for _, times in kind.runs)
        and machines * (model.steps + 50) < _MOST_STEPS
        and deferred * part * layout[CONSUMER] * (10 + in_progress) < _MOST_POLLING
    )


def can_load_whole(model: Model, layout: Layout) -> bool:
    """Whether a load is quick to simulate on all of the layout's machines, and not only on a part."""
    return can_load(model, layout) and _part(model, layout) == 1


def under_load(
    model: Model, layout: Layout, targets: Sequence[Target], conditions: Conditions, *, brief: bool = False
) -> Loaded:
    """Simulate a layout, and again for longer if a latency is close to its target.  ``brief``: with few
    requests, unless they miss a target."""
    latencies = [target for target in targets if is_latency(target)]
    part = _part(model, layout)
    rate = model.application.rate * part
    seconds = conditions.duration or _duration(model, layout, latencies, rate)
    if brief and conditions.duration is None:
        lasts = 3 * max(path.mean for path in model.demands(layout).paths.values())
        seconds = min(seconds, float(f"{max(lasts, _BRIEF / rate):.2g}"))
    found = _simulate(model, layout, latencies, conditions, part, seconds)
    longer = min(_LONGER * seconds, _most_requests(model) / rate, 9e8)
    if brief and all(one.met is not False for one in judge(latencies, found.run)):
        return found
    if found.close and conditions.duration is None and longer > 1.5 * seconds:
        return _simulate(model, layout, latencies, conditions, part, float(f"{longer:.2g}"))
    return found


def _part(model: Model, layout: Layout) -> float:
    """Each role keeps a machine, so a part is never smaller than the share of one in the largest role."""
    demands, rate = model.demands(layout), model.application.rate
    cores = sum(model.work(layout, tier).load * layout[tier] for tier in layout.counts) or 1.0
    if layout.style == "functions":
        return min(1.0, _WHOLE_RATE / rate, 500 / (sum(demands.running.values()) or 1.0))
    largest = max(layout.shards, *(n for tier, n in layout.sizes if not tier.is_sharded))
    return min(1.0, max(POOLED / largest, min(_WHOLE_RATE / rate, _WHOLE_CORES / cores)))


def _settling(model: Model, layout: Layout) -> float:
    """The seconds in which the queues forget that they began empty."""
    queues = (queue for resource, queue in queues_of(model, layout).items() if resource.tier != CONSUMER)
    relaxation = max((queue.relaxation for queue in queues if queue.busy < 1), default=0.0)
    return 10 * relaxation + 3 * max(path.mean for path in model.demands(layout).paths.values())


def is_conclusive(model: Model, layout: Layout, loaded: Loaded) -> bool:
    """Whether a load was long enough to confirm the formulas."""
    needed = max(_SHORTEST, 0.95 * _settling(model, layout))  # durations are rounded to two digits
    has_settled = (loaded.run.duration_s or 0.0) >= needed
    return has_settled and loaded.run.operations.ok >= values_needed(99) and not loaded.close


def _duration(model: Model, layout: Layout, latencies: Sequence[Target], rate: float) -> float:
    """Seconds in which every percentile gets enough requests, and the queues forget that they began empty."""
    shares = {kind.name: kind.share for kind in model.application.requests} | {"": 1.0}
    samples = [1.3 * values_needed(percent_of(t.path) or 90) / shares[kind_of(t)] for t in latencies]
    settled = _settling(model, layout)
    requests = max(
        _REQUESTS,
        min(5 * _REQUESTS, _most_requests(model), rate * settled),
        *(n for n in samples if n <= _most_requests(model)),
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
    return Deployed(small, fewer, model.application.rate, background, (model, layout))


def _is_close(model: Model, layout: Layout, target: Target, record: RunRecord) -> bool:
    """Distance does not vary between seeds, the steps' times vary a little, and queues vary most."""
    measured, kind = judge([target], record)[0].measured, kind_of(target)
    if measured is None:
        return False
    count = record.operations_by_kind[kind].ok if kind else record.operations.ok
    steps = unloaded(model, layout, target, nearby=True)
    queues = max(0.0, measured - unloaded(model, layout, target))
    return abs(measured - target.value) < (5 * steps + 40 * queues) / math.sqrt(count)
