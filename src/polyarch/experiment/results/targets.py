"""Targets for a run's figures, such as ``p99<50ms``, ``lost=0`` or ``checkout.failed<1%``.

Figures are named as in records, in full (``latency_ms.p99``) or short (``p99``), optionally after a kind of
operation.  A figure that was not measured neither meets nor misses its target.
"""

from __future__ import annotations

import difflib
import itertools
import math
import operator
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from polyarch.core import Architecture, Job, Random, Record
from polyarch.core.messages import schema_of
from polyarch.core.quantities import check_unambiguous, read_quantity
from polyarch.experiment.results.latency import Latency

_FIGURES = {
    **{name: (f"latency_ms.{name}", "ms") for name in ("p50", "p90", "p99", "mean", "max")},
    **{name: (f"operations.{name}", "") for name in ("attempted", "ok", "failed", "unknown", "lost")},
    **{name: (f"cost_per_operation.{name}", "") for name in ("messages", "bytes", "hops")},
    "throughput": ("throughput_per_s", "/s"),
    "saturation_throughput": ("saturation_throughput_per_s", "/s"),
    "backlog_growth": ("backlog.growth", "%"),
    "memory": ("memory_mb", "MB"),
    "processes": ("processes", ""),
}
"""For each short name, the figure's path in a record, and its unit there."""
_OF_KINDS = {"latency_ms": "latency_by_operation_ms", "operations": "operations_by_kind"}
"""Figures that records also have for each kind of operation."""
_UNITS = {
    "ms": {"us": 1e-3, "ms": 1.0, "s": 1e3, "min": 6e4},
    "s": {"us": 1e-6, "ms": 1e-3, "s": 1.0, "min": 60.0},
    "MB": {"kB": 1e-3, "MB": 1.0, "GB": 1e3},
    "/s": {"/s": 1.0, "": 1.0},
}
_RELATIONS = {
    "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge,
    "=": operator.eq, "==": operator.eq,
}  # fmt: skip
_VISITS = 10_000
_TARGET = re.compile(r"\s*([\w.,-]+)\s*(<=|>=|==|<|>|=)([^<>=]*\d[^<>=]*)")
_PERCENTILE = re.compile(r"(?:^|(?<=\.))p(\d\d?)(?:[.,_](\d{1,4})|(?<=99)(\d{1,4}))?$", re.IGNORECASE)
_SYNONYMS = {"median": "p50", "p100": "max", "avg": "mean", "average": "mean", "uptime": "availability"}


class Target(Record):
    """A parsed target."""

    text: str
    path: str
    """The figure's path in a record."""
    relation: str
    value: float
    """In the record's unit; a share of the operations if ``part``."""
    unit: str
    part: bool = False


class Judged(Record, omit_defaults=True):
    """A target and its result."""

    target: str
    """The target as written: ``p99<50ms``."""
    met: bool | None
    """None: the figure was not measured."""
    measured: float | None = None
    unit: str = ""
    reason: str = ""
    """Why the figure was not measured, if the run's record shows it."""


def parse(given: str | Sequence[str], job: type[Job], kinds: Iterable[type[Architecture]]) -> list[Target]:
    """Parse targets; ``ValueError`` with one line if a figure does not exist, or has another unit."""
    metrics = {m.name: m.unit for m in job.measures} | {name: "" for kind in kinds for name in kind.metrics}
    texts = (given,) if isinstance(given, str) or not isinstance(given, Sequence) else given
    operations = list(schema_of(job.port).methods)
    prefixes = {match[1] for text in texts if (match := re.match(r"\s*([\w-]+)\.", str(text)))}
    if prefixes - {*operations, "metrics", *(path.partition(".")[0] for path, _ in _FIGURES.values())}:
        operations += _kinds_of(job)
    return [parse_one(text, metrics, operations) for text in texts]


def _kinds_of(job: type[Job]) -> list[str]:
    """The kinds of operation that a job lists, or else those of its first visits."""
    try:
        visits = itertools.islice(job().visits(Random(0)), _VISITS)
        return list(getattr(job, "kinds", ())) or sorted(
            {one.kind for visit in visits for one in visit} - {""}
        )
    except Exception:  # it needs parameters, or has a mistake that the run reports with its line
        return []


def parse_one(text: str, metrics: Mapping[str, str], operations: Sequence[str]) -> Target:
    """Parse a target.  ``metrics``: further figures with their units; ``operations``: the known kinds."""
    invalid = ValueError(f"--expect takes a figure and a bound, such as 'p99<50ms' or 'lost=0', not {text!r}")
    match = _TARGET.fullmatch(str(text)[:500].replace("≤", "<=").replace("≥", ">="))
    if match is None:
        raise invalid
    name, relation, bound = match.groups()
    path, own = _place(_usual_name(name, metrics), metrics, operations)
    units = _UNITS.get(own, {"": 1.0})
    if money := path == "metrics.cost" and not own:
        check_unambiguous(bound)
        units = {"": 1.0, "/month": 1.0}
    if (quantity := read_quantity(bound, units, money=money)) is None or math.isinf(quantity[0]):
        raise invalid
    value, unit = quantity
    number = f"{value:.12g}"
    if unit == "%":
        if not path.startswith("operations") and own != "%":
            raise ValueError(f"--expect {text!r}: {name} is not a percentage; remove the %")
        return Target(text, path, relation, value / 100, "%", path.startswith("operations"))
    if (unit == "" and name.endswith(("_ms", "_s", "_mb"))) or "_ms." in name:
        unit = unit or own  # the name says it
    if unit not in units:
        wanted = " or ".join(f"{number}{u}" for u in units) if own else f"{number} without a unit"
        raise ValueError(f"--expect {text!r}: write {wanted}")
    return Target(text, path, relation, value * units[unit], own)


def _usual_name(name: str, metrics: Mapping[str, str]) -> str:
    """The name with its figure in lower case.  ``p99.9`` becomes ``p99_9``, because dots divide a path."""
    if name.removeprefix("metrics.") in metrics:
        return name
    if percent := percent_of(name):
        return _PERCENTILE.sub(f"p{percent:g}".replace(".", "_"), name)
    kind, dot, figure = name.rpartition(".")
    figure = _SYNONYMS.get(figure.lower(), figure.lower())
    return kind + dot + figure if figure in _FIGURES or figure in metrics else name


def percent_of(path: str) -> float | None:
    """The percentile with which a name or a path ends: 99.9 for ``p99.9`` and for ``p999``."""
    match = _PERCENTILE.search(path)
    return float(f"{match[1]}.{match[2] or match[3] or 0}") if match else None


def _place(name: str, metrics: Mapping[str, str], operations: Sequence[str]) -> tuple[str, str]:
    """A figure's path in a record, and its unit."""
    metric = name.removeprefix("metrics.")
    if metric in metrics:  # before the common figures: for example, comparisons show the job's own hops
        unit = metrics[metric]
        return f"metrics.{metric}", unit if unit in ("%", *_UNITS) else "s" if metric.endswith("_s") else ""
    figures, last = dict(_FIGURES), name.rpartition(".")[2]
    if percent_of(last):
        figures[last] = f"latency_ms.{last}", "ms"
    places = dict(figures.values())
    kind, _, rest = name.partition(".")
    path, unit = figures.get(rest if kind in operations else name, (rest if kind in operations else name, ""))
    if path in places:
        field, _, figure = path.partition(".")
        if kind not in operations:
            return path, places[path]
        if field in _OF_KINDS:
            return f"{_OF_KINDS[field]}.{kind}.{figure}", places[path]
    if rest in figures and kind not in operations:
        raise ValueError(
            f"--expect: unknown figure {name!r}; the kinds of operation are {', '.join(operations)}"
        )
    known = list(dict.fromkeys([*_FIGURES, *metrics]))
    near = difflib.get_close_matches(rest or name, known, 1)
    hint = f"did you mean {near[0]!r}?" if near else f"choose from {', '.join(known)}"
    raise ValueError(f"--expect: unknown figure {name!r}; {hint}")


def judge(targets: Sequence[Target], record: Any) -> tuple[Judged, ...]:
    """Whether a run, or one size of a scaled system, meets the targets."""
    judged = []
    for target in targets:
        value = _value(record, target.path)
        if target.part and value is not None:
            attempted = _value(record, f"{target.path.rpartition('.')[0]}.attempted")
            value = value / attempted if attempted else None
        if doubt := _doubt(target, value, record):
            judged.append(Judged(target.text, None, None, target.unit, doubt))
            continue
        met = None if value is None else bool(_RELATIONS[target.relation](value, target.value))
        shown = value * 100 if value is not None and target.unit == "%" else value
        measured = None if shown is None else float(f"{shown:.6g}")
        reason = _reason(target.path, record) if met is None else ""
        judged.append(Judged(target.text, met, measured, target.unit, reason))
    return tuple(judged)


def _doubt(target: Target, value: float | None, record: Any) -> str:
    """Why the model of a user's own system cannot decide a target; empty if it can, or if there is none."""
    made = getattr(record, "predicted", None)
    if made is None or not made.live:
        return ""
    is_open = getattr(record, "rate_per_s", None) is not None
    if is_open and target.path == "throughput_per_s" and made.errors:
        return ""  # far from saturation, that is the rate
    figure = "p50" if is_open and target.path == "latency_ms.p50" else ""
    if (error := made.errors.get("capacity" if "throughput" in target.path else figure)) is None:
        return "the model does not predict it"
    ends = () if value is None else (value * (1 - error), value / (1 - error))
    if len({_RELATIONS[target.relation](end, target.value) for end in ends}) > 1:
        return "it lies within the error of the prediction"
    return ""


def _reason(path: str, record: Any) -> str:
    """Why a figure was not measured, if its record shows it."""
    kind = path.split(".")[1] if path.startswith(tuple(_OF_KINDS.values())) else ""
    done = _value(record, f"operations_by_kind.{kind}.ok" if kind else "operations.ok")
    if done == 0:
        return f"no {kind or 'operation'} succeeded"
    return "it needs more operations" if path.startswith("latency") else ""


def _value(record: Any, path: str) -> float | None:
    """A record's value at a path; None if it was not measured."""
    for name in path.split("."):
        if isinstance(record, Latency) and (percent := percent_of(name)):
            return record.percentile(percent)
        record = record.get(name) if isinstance(record, Mapping) else getattr(record, name, None)
    if isinstance(record, msgspec.Struct):  # of several rounds
        record = getattr(record, "median", None)
    return float(record) if isinstance(record, int | float) and not isinstance(record, bool) else None


def decided(judged: Iterable[Judged]) -> int:
    """The exit code: 0 if all are met, 1 if one is missed, 3 if one was not measured."""
    found = [one.met for one in judged]
    return 1 if False in found else 3 if None in found else 0
