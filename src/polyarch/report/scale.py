"""The report on a scaling experiment: how much more nodes help, the limit, and the fitted law."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import compress, repeat

from polyarch.choosing.studies.scale import Coefficient, Scale, ScaleLaw, ScalePoint
from polyarch.experiment.measure.scalability import usl
from polyarch.experiment.results.backlog import grows
from polyarch.experiment.results.limits import Capacity
from polyarch.experiment.results.run import Spread
from polyarch.experiment.results.utilisation import in_words
from polyarch.report.charts import Axis, Line, lines
from polyarch.report.document import Cell, Document, Grid, Picture
from polyarch.report.figures import PILING, counted, number, percent
from polyarch.report.limits import (
    HELPS,
    disturbances,
    limit_name,
    limit_sentences,
    load_picture,
    overhead_sentences,
    remedy_sentence,
    replica_sentence,
)
from polyarch.report.own_system.service_map import limit_map
from polyarch.report.predicting import errors_of
from polyarch.report.verdict import targets

_BADLY = 0.1
"""Mean error above which a law is reported as unreliable."""
_NOTHING = 0.05
"""Total loss to contention and coherence below which there is no limit to report."""
_FAILS = 0.01
_LINEAR = 0.9
"""The share of linear growth that still counts as linear."""
_NEARLY = 0.85
"""The lower share that counts as linear if the rounds scatter enough to reach ``_LINEAR``."""
_MORE = 1.1
"""Factor for better than linear scaling: throughput per node at a large size, relative to a small one."""


def scale_sentence(scale: Scale) -> str:
    """``replicated scales linearly to 3 servers, then stays at 5,300/s: the cores of data limit it.``"""
    broken = [f"More {change} break the application: {why}." for change, why in scale.breakages.items()]
    return " ".join([*broken, _measured(scale), *scale.unchecked])


def _measured(scale: Scale) -> str:
    if scale.capacity is not None:
        return _own_sentences(scale, scale.capacity)
    if short := [p for p in scale.points if not p.saturated]:
        needed = max((p.clients_needed or 0 for p in short), default=0)
        would = f"about {number(float(f'{needed:.1g}'))} clients are needed to saturate it" if needed else ""
        would = would or f"{max(p.clients for p in short):,} clients did not saturate it"
        hint = "  A higher --handler-cost needs fewer." if scale.runtime == "sim" else ""
        sizes = ", ".join(str(p.size) for p in short)
        return f"How {scale.architecture} scales is not known: at {_name(scale)} = {sizes} {would}.{hint}"
    if scale.law is None:
        measured = ", ".join(str(p.size) for p in scale.points)
        return f"How {scale.architecture} scales is not known: only {_name(scale)} = {measured} was measured."
    law, notes = scale.law, []
    if scale.bottleneck is None and law.error > _BADLY:
        notes.append(f"The fitted law is off by {percent(law.error)} on average.")
    notes += _overloads(scale)
    if law.one_per_s.low is None:
        notes.append("One round of three sizes cannot show how certain this is.")
    return " ".join([f"{scale.architecture} {_curve(scale)}{_limit(scale)}.", *notes])


def _overloads(scale: Scale) -> list[str]:
    worst, notes = max(scale.points, key=lambda p: p.unsuccessful), []
    if worst.unsuccessful > _FAILS:
        notes.append(
            f"With {_counted(worst.size, scale)} {percent(worst.unsuccessful, 1)} of the operations failed."
        )
    if behind := [p for p in scale.points if grows(p.backlog)]:
        sizes = ", ".join(str(p.size) for p in behind)
        notes.append(f"At {_name(scale)} = {sizes} it cannot sustain that load: {PILING}.")
    return notes


def _own_sentences(scale: Scale, capacity: Capacity) -> str:
    """For a user's own system: its limit, and the remedies that were tried."""
    least, following = scale.points[0], scale.points[:2][-1]
    per_s, tried = least.throughput_per_s.median, []
    fails = bool(following.unsuccessful) and not least.unsuccessful
    is_broken = fails or f"replicas of {scale.service}" in scale.breakages
    if fails:
        tried.append(
            f"Requests fail with {following.size} replicas of {scale.service}, but not with {least.size}."
        )
    elif not is_broken and capacity.saturated and following is not least and following.unsuccessful <= _FAILS:
        sizes, one, more = (least.size, following.size), least.throughput_per_s, following.throughput_per_s
        tried.append(replica_sentence(scale.service, sizes, per_s, more.median))
        if more.low <= one.high if more.median > HELPS * per_s else more.high > HELPS**2 * one.low:
            tried.append("The rounds differ too much to be sure of that.")
    best = max(point.throughput_per_s.median for point in scale.points)
    enough = next(point for point in scale.points if HELPS * point.throughput_per_s.median >= best)
    is_comparable = not is_broken and all(point.saturated for point in scale.points)
    if least.size < enough.size < scale.points[-1].size and is_comparable:
        tried.append(
            f"More than {enough.size} replicas add little on this machine (at most {number(best)}/s)."
        )
    if (
        capacity.limit
        and capacity.doubled_per_s
        and f"replicas of {capacity.limit.service}" not in scale.breakages
    ):
        count = least.nodes[service := capacity.limit.service]
        tried.append(replica_sentence(service, (count, 2 * count), capacity.per_s, capacity.doubled_per_s))
    if (
        capacity.limit
        and capacity.more_workers_per_s
        and f"workers of {capacity.limit.service}" not in scale.breakages
    ):
        remedy = f"Doubling the workers of {capacity.limit.service}"
        tried.append(remedy_sentence(remedy, capacity.per_s, capacity.more_workers_per_s))
    return " ".join(
        [limit_sentences(capacity, per_s, tried), *overhead_sentences(capacity, best), *_overloads(scale)]
    )


def _law(scale: Scale) -> ScaleLaw:
    """The law of a system that was saturated at each size."""
    assert scale.law is not None
    return scale.law


def _name(scale: Scale) -> str:
    return scale.parameter.replace("_", "-")


def _counted(n: int, scale: Scale) -> str:
    """``1 server``, ``8 servers``"""
    name = _name(scale)
    return f"{n:,} {name.removesuffix('s') if n == 1 and len(name) > 1 else name}"


def _shares(scale: Scale) -> list[float]:
    """For each size, its throughput relative to linear growth from the smallest size."""
    least = scale.points[0]
    each = least.throughput_per_s.median / least.size
    return [point.throughput_per_s.median / (point.size * each) for point in scale.points]


def _linear_to(scale: Scale) -> ScalePoint:
    """The largest size up to which the table shows linear growth."""
    least = linear = scale.points[0]
    for point, share in zip(scale.points, _shares(scale)):
        at_best = point.throughput_per_s.high * least.size / (least.throughput_per_s.low * point.size)
        if round(share, 2) < _LINEAR and (share < _NEARLY or at_best < _LINEAR):
            break
        linear = point
    return linear


def _per_s(point: ScalePoint) -> str:
    return f"{number(point.throughput_per_s.median)}/s"


def _curve(scale: Scale) -> str:
    """The linear range and the peak.  Every figure is one of the table; the fit only decides the words."""
    least, most, linear_to = scale.points[0], scale.points[-1], _linear_to(scale)
    times = _shares(scale)[-1]
    if times > _MORE and most.throughput_per_s.low * least.size > least.throughput_per_s.high * most.size:
        many, few = _counted(most.size, scale), least.size
        return f"scales better than linearly: each of {many} handles {times:.2g} times as much as with {few}"
    if linear_to is most:
        return f"scales linearly to {_counted(most.size, scale)}, the most that was measured ({_per_s(most)})"
    peak = max(scale.points, key=lambda point: point.throughput_per_s.median)
    falls = peak.throughput_per_s.median > _MORE * most.throughput_per_s.median
    if peak is least and falls:
        return f"handles the most with {_counted(least.size, scale)} ({_per_s(least)}), and less with more"
    if peak.throughput_per_s.median <= _MORE * least.throughput_per_s.median:
        return (
            f"gains little from more {_name(scale)}: it handles {_per_s(least)} with {least.size:,}, "
            f"and {_per_s(most)} with {most.size:,}"
        )
    linear = f"scales linearly to {_counted(linear_to.size, scale)}"
    if linear_to is least:
        linear = "scales less than linearly"
    if falls:
        return f"{linear}, peaks at {_per_s(peak)} with {peak.size:,}, and falls from there"
    if scale.bottleneck is not None:
        return f"{linear}, then stays at {_per_s(most)}"
    return f"{linear}, and reaches {_per_s(most)} with {most.size:,}"


def _limit(scale: Scale) -> str:
    """The limit: the saturated part, or the law's explanation if that is certain."""
    law, most = _law(scale), scale.points[-1]
    if scale.ceiling is not None and not scale.ceiling.grows:
        full = scale.ceiling
        return f", limited by {in_words(full.role, full.part, most.nodes)}"
    contention = law.contention.value * (most.size - 1)
    coherence = law.coherence.value * most.size * (most.size - 1)
    if scale.limit is not None:
        return f"; when it was measured, the limit was {limit_name(scale.limit)}"
    if scale.bottleneck is not None:
        return "; none of the observed parts is saturated"
    if contention + coherence < _NOTHING:
        return ""
    main, why = (
        (law.contention, "requests that wait for each other (contention)")
        if contention >= coherence
        else (law.coherence, "coordination between them (coherence)")
    )
    return f", limited by {why}" if main.low is None or main.low > 0 else "; what limits it is not certain"


def _interval(c: Coefficient) -> str:
    if c.low is None:
        return ""
    low, high = ("no end" if end is None else f"{end:.3g}" for end in (c.low, c.high))
    return f" ({low} to {high})"


# -- tables and pictures ----------------------------------------------------------------------------------


def scale_document(scale: Scale) -> Document:
    """The document, from the answer to the law."""
    law, rows = scale.law, []
    has_shares = law is not None or (scale.service and scale.points[0].saturated)
    shares = map(percent, _shares(scale)) if has_shares else repeat("")
    for p, share in zip(scale.points, shares):
        x = p.throughput_per_s
        spread = f" ± {number(float(f'{x.plus_minus:.2g}'))}" if len(x.runs) > 1 else ""
        latency, cost = p.latency_ms, p.cost_per_operation
        rows.append([
            str(p.size),
            number(x.median) + spread if p.saturated else f"more than {number(x.median)}",
            share,
            number(latency.p99) if latency and latency.p99 is not None else "",
            number(cost.messages) if cost and cost.messages is not None else "",
            number(p.clients),
            Cell(percent(p.unsuccessful, 2), "bad") if p.unsuccessful else "0",
        ])  # fmt: skip
    names = [_name(scale), "throughput /s", "of linear", "p99 (ms)", "messages", "clients", "failed"]
    if scale.service:
        filled = [any(column) for column in zip(*rows)]
        names, rows = [*compress(names, filled)], [[*compress(row, filled)] for row in rows]
    rounds = counted(scale.rounds, "round")
    if scale.interrupted:
        rounds = f"interrupted; it was to have {rounds}"
    tradeoff = [scale.tradeoff] if scale.tradeoff else []
    if scale.tradeoff_command:
        tradeoff.append("The suggested command measures these figures at each size.")
    return Document(
        title=f"{scale.architecture}: {scale.job} on {scale.runtime} with more {_name(scale)}",
        about="; ".join(filter(None, (rounds, scale.placement))),
        answer=[
            *targets({_counted(p.size, scale): p.targets for p in scale.points}),
            scale.sentence or scale_sentence(scale),
            *tradeoff,
            *filter(None, [scale.costs]),
            *errors_of(scale.predicted, (one.target for p in scale.points for one in p.targets)),
        ],
        brief=[Grid("Throughput by size", names, rows, texts=0)],
        commands=[*filter(None, [scale.tradeoff_command])],
        warnings=disturbances(scale.capacity),
        opening=limit_map(scale.capacity, scale.points[0].nodes) if scale.capacity else None,
        pictures=[*([load_picture(scale.capacity)] if scale.capacity else []), *scale_pictures(scale)],
        details=[_coefficients(law)] if law else [],
    )


def _coefficients(law: ScaleLaw) -> Grid:
    rows = [
        ["what one handles (/s)", f"{number(law.one_per_s.value)}{_interval(law.one_per_s)}"],
        ["contention", f"{law.contention.value:.3g}{_interval(law.contention)}"],
        ["coherence", f"{law.coherence.value:.3g}{_interval(law.coherence)}"],
        ["size at the peak", f"{law.peak.value:.3g}{_interval(law.peak)}" if law.peak else "none"],
        ["average error", percent(law.error, 1)],
    ]
    return Grid("The Universal Scalability Law that fits (95 % intervals)", ["", ""], rows, words=True)


def scale_pictures(scale: Scale) -> list[Picture]:
    """Throughput by size, with the fitted law and linear scaling; and the achieved share of linear
    scaling."""
    if scale.law is None:
        return []
    law, sizes = scale.law, [float(p.size) for p in scale.points]
    end = sizes[-1]
    if law.peak is not None and end < law.peak.value <= 3 * end:
        end = math.ceil(1.2 * law.peak.value)
    curve = [sizes[0] * (end / sizes[0]) ** (i / 60) for i in range(61)]
    one, level = scale.points[0].throughput_per_s.median / sizes[0], scale.bottleneck
    if level is None:
        gains = (usl(n, law.contention.value, law.coherence.value) for n in curve)
        name, fitted = "law", [law.one_per_s.value * gain for gain in gains]
    else:
        name, fitted = "bottleneck", [min(n * level.one_per_s, level.cap_per_s) for n in curve]
    measured = [p.throughput_per_s for p in scale.points]
    top = 1.15 * max([*fitted, *(s.high for s in measured)])
    linear = [
        n * one if n * one <= top else None for n in curve
    ]  # otherwise it would flatten the other curves
    parts = [Spread.of(x / (p.size * one) for x in p.throughput_per_s.runs) for p in scale.points]
    x = Axis(_name(scale), sizes, [number(n) for n in sizes], sizes[0] > 0 and end >= 8 * sizes[0])
    return [
        lines(
            "Throughput at saturation (/s)", "Median and range of rounds; dashed: the fit.", x, Axis("/s"),
            [
                _line("measured", sizes, measured, 0),
                Line(name, curve, fitted, 1, dash="6 4"),
                Line("linear", curve, linear, 7, dash="2 4"),
            ],
        ),
        lines(
            "Share of linear growth", "1: each handles as much as at the smallest size.", x, Axis(""),
            [
                _line("measured", sizes, parts, 0),
                Line(name, curve, [f / (n * one) for n, f in zip(curve, fitted)], 1, dash="6 4"),
            ],
        ),
    ]  # fmt: skip


def _line(name: str, x: Sequence[float], spreads: Sequence[Spread], at: int) -> Line:
    return Line(name, x, [s.median for s in spreads], at, [(s.low, s.high) for s in spreads])
