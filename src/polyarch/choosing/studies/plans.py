"""The settings of several runs: of a comparison, and for each varied value or size.

A *contestant* is an architecture, perhaps with its own settings: ``raft:servers=7:heartbeat=0.1``.  So an
architecture can be compared with itself.
"""

from __future__ import annotations

import dataclasses
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from polyarch.choosing.studies.scale import size_parameter
from polyarch.choosing.studies.sweep import Axis
from polyarch.core import Architecture, Job
from polyarch.core.durations import NUMBER, UNIT, parse_duration
from polyarch.experiment import catalogue
from polyarch.experiment.errors import BadUse
from polyarch.experiment.load.generator import USUAL
from polyarch.experiment.probes.timing import Pace
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.applications import candidates_for, described_job, outage_load
from polyarch.experiment.settings.checks import integer
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.reserved import RESERVED
from polyarch.experiment.settings.resolve import Chosen, word
from polyarch.experiment.trial.spec import Question
from polyarch.runtimes.faults.spec import last_start, over

_SECONDS = 1.8
"""Minimum seconds of load for each figure."""
_ANSWERS = 120
"""Minimum number of operations per round for latencies: p90 needs 100 of them."""
_CHEAP = 400
"""The same on ``sim``, where time is virtual, unless something is varied: three rounds are enough for p99."""
_PATIENCE = {"sim": 30.0, "local": 6.0}
"""Maximum seconds for that, at low rates."""
_RARELY_USED = 20_000.0
"""The same for a simulated description, whose rate may be a few requests a day."""
_IN_OUTAGE = 5
"""A low rate is raised during kills, so that this many operations meet each outage."""
_WARM = 0.2
"""Minimum seconds of closed loops for a simulated system whose maximum throughput is not measured."""
_MOST_VALUES = 100

LOADS: Mapping[str, type] = {
    "rate": float, "clients": int, "duration": float, "latency": str, "bandwidth": str,
    "handler-cost": str, "disk-sync": str, "per-process": int, "place": str, "isolation": str, "churn": str,
    "fault": str,
}  # fmt: skip
"""Settings that can be varied besides the parameters of the architectures and the job."""


_SIMPLEST_FIRST = ("single_server", "client_server", "three_tier", "replicated", "microservices")


def contestants(job: type[Job], given: Any) -> list[Chosen[Architecture]]:
    """The architectures in ``two_tier:split=a,two_tier:split=b``, given as one or several strings, classes or
    instances; if none is given, all that offer the job."""
    if isinstance(given, str | Path | type) or not isinstance(given, Sequence):
        given = (given,)
    if not given:
        return _offering(job)
    found: dict[str, Chosen[Architecture]] = {}
    for one in given:
        parts = filter(None, map(str.strip, one.split(","))) if isinstance(one, str) else (one,)
        for contestant in (each for part in parts for each in _named(part, job)):
            resolve.check_offers(contestant.kind, job)
            if contestant.name in found:
                raise BadUse(f"--architectures names {contestant.name} twice")
            found[contestant.name] = contestant
    if not found:
        raise BadUse("--architectures takes names separated by commas, such as raft,chord or raft:servers=7")
    return list(found.values())


def _offering(job: type[Job]) -> list[Chosen[Architecture]]:
    """The architectures that are generated for a job, or else those of the catalogue or of its own file."""
    if generated := candidates_for(job):
        return [Chosen(kind) for kind in generated.values()]
    if kinds := [k for k in catalogue.architectures().values() if not catalogue.gap(k, job)]:
        order = {name: i for i, name in enumerate(_SIMPLEST_FIRST)}
        ordered = sorted(kinds, key=lambda k: order.get(k.name, len(order)))
        return [Chosen(catalogue.variant(kind, job)) for kind in ordered]
    file = catalogue.own_file(job)
    if beside := catalogue.offering_in(sys.modules[job.__module__], file, job):
        return [Chosen(kind, file=path) for path, kind in beside.items()]
    raise BadUse(f"no architecture offers the job {job.name}; name the file with yours after the job")


def _named(given: Any, job: type[Job]) -> list[Chosen[Architecture]]:
    """The architecture that is given; a file stands for all of its architectures that offer the job."""
    if isinstance(given, str | Path) and str(given).endswith(".py") and Path(given).is_file():
        module = catalogue.own_module(Path(given), Architecture)
        if beside := catalogue.offering_in(module, str(given), job):
            return [resolve.architecture(path, job) for path in beside]
    return [resolve.architecture(given, job)]


@dataclasses.dataclass(frozen=True, kw_only=True)
class ComparisonRequest:
    """The settings of a comparison."""

    job: Chosen[Job]
    contestants: Sequence[Chosen[Architecture]]
    conditions: Conditions
    parameters: Mapping[str, Any]
    rounds: int = 3
    kills: bool = True
    saturate: bool = True
    varied: str = ""
    """The varied parameter with its values."""
    has_targets: bool = False
    """Whether the results will be held against targets."""

    def questions(self) -> tuple[list[Question], Pace]:
        """One question for each architecture, and the durations; ``BadUse`` if the settings are invalid."""
        c, job = self.conditions, self.job.kind
        values, job_values = resolve.values_of(self.parameters, self.contestants, self.job, c.on)
        made = [contestant.make(own) for contestant, own in zip(self.contestants, values)]
        runtime = c.runtime(job, made)
        integer("rounds", self.rounds, most=1000)
        seconds = steady = c.duration if c.duration is not None else _SECONDS
        closed = self.varied == "clients"
        if closed and (c.rate is not None or c.trace is not None):
            raise BadUse("--vary clients cannot be combined with --rate or --trace")
        if c.duration is None and not closed:
            answers = _CHEAP if runtime == "sim" and not self.varied else _ANSWERS
            # Rounds are ranked by their means; live, only all of them together need enough for a percentile.
            rounds = self.rounds if runtime == "sim" or self.varied else 1
            enough = rounds * answers / (c.rate or job.rate)
            patience = (
                _RARELY_USED if runtime == "sim" and described_job(job) else _PATIENCE.get(runtime, 6.0)
            )
            steady = max(steady, min(enough, patience))
        disturbed = bool(c.faults or c.churn)
        # Faults, traces and targets refer to the whole load.  A part of it would be judged differently.
        undivided = disturbed or c.trace is not None or self.has_targets
        each = c.duration if undivided and c.duration is not None else steady / self.rounds
        if c.duration is None and disturbed:
            each = USUAL if last_start(c.faults) < USUAL else over(c.faults) + 1.0  # a run refuses later ones
        elif c.duration is None and c.trace is None and self.has_targets:
            each = max(steady, USUAL)
        if c.duration is None and c.trace is not None:
            each = max(each, self.job.make(job_values).replay_seconds(c.trace))
        session = c.session(runtime, self.job.kind)
        questions = [
            Question(
                architecture=architecture,
                name=contestant.name,
                job=self.job.make(job_values),
                runtime=runtime,
                seed=c.seed,
                duration=each,
                rate=c.rate,
                clients=c.clients if closed else None,
                faults=c.faults,
                churn=c.churn,
                trace=str(c.trace) if c.trace is not None else None,
                speedup=c.speedup,
                options=dict(session),
            )
            for contestant, architecture in zip(self.contestants, made)
        ]
        for question in questions:
            resolve.check_question(question)
        if not self.saturate and runtime == "sim":
            seconds = min(seconds, _WARM)
        pace = Pace.of(runtime, rounds=self.rounds, seconds=seconds, clients=c.clients, kills=self.kills)
        if described_job(job):
            rate, down = outage_load(job, c.rate or job.rate)
            down = down if runtime == "sim" else min(down, USUAL)
            pace = dataclasses.replace(pace, load=rate / (c.rate or job.rate)).for_slow(down / 2)
        elif runtime == "sim" and c.rate and c.rate < (least := min(job.rate, _IN_OUTAGE / pace.down)):
            pace = dataclasses.replace(pace, load=least / c.rate)
        # The maximum throughput does not depend on the rate.
        saturate = self.saturate and self.varied not in ("clients", "rate")
        return questions, dataclasses.replace(pace, steady=each, undivided=undivided, saturate=saturate)


def vary(
    asked: ComparisonRequest, given: str | Mapping[str, Sequence[Any]]
) -> tuple[Axis, list[tuple[list[Question], Pace]], list[str]]:
    """The settings for each value of ``PARAMETER=v1,v2,…``; and the architectures that do not have the
    parameter."""
    name, values = _read(given)
    those: list[Chosen[Any]] = [*asked.contestants, asked.job]
    everybodys = name in LOADS or asked.job.has(name)
    if name in RESERVED and name not in LOADS and not any(one.has(name) for one in those):
        raise BadUse(f"--vary takes a parameter, or one of {', '.join(LOADS)}, not {name!r}")
    if not everybodys and not any(one.has(name) for one in those):
        raise BadUse(f"--vary {name}: {resolve.unknown_option(name, [one.kind for one in those])}")
    if name in {given.replace("_", "-") for given in asked.parameters}:
        raise BadUse(f"--vary {name}: remove --{name}, which fixes its value")
    if not everybodys and not any(c.varies(name) for c in asked.contestants):
        raise BadUse(f"--vary {name}: every architecture already sets it")
    known = [p for one in those for p in one.kind.parameters.values() if p.option == name]
    axis = axis_of(name, values, known[0].unit if known else "")
    if (known[0].type if known else LOADS[name]) is int and axis.places:
        axis = msgspec.structs.replace(axis, whole=True)
    every = [_with(asked, name, value).questions() for value in axis.values]
    alike = [] if everybodys else [c.name for c in asked.contestants if not c.varies(name)]
    return axis, every, alike


def _read(given: str | Mapping[str, Sequence[Any]]) -> tuple[str, list[str]]:
    if isinstance(given, Mapping) and len(given) == 1:
        ((name, several),) = given.items()
        values = [word(value) for value in several] if isinstance(several, Iterable) else []
    else:
        name, _, words = str(given).partition("=")
        values = [value.strip() for value in words.split(",")]
    name = name.strip().removeprefix("--").replace("_", "-")
    if not name or len(values) < 2 or not all(values):
        raise BadUse(f"--vary takes PARAMETER=v1,v2,… with two values or more, not {given!r}")
    if len(set(values)) < len(values):
        raise BadUse(f"--vary {name}: {next(v for v in values if values.count(v) > 1)} is given twice")
    if len(values) > _MOST_VALUES:
        raise BadUse(f"--vary {name}: at most {_MOST_VALUES} values, not {len(values)}")
    return name, values


def _with(asked: ComparisonRequest, name: str, value: str) -> ComparisonRequest:
    """The same settings with another value of one of them."""
    if name not in LOADS:
        return dataclasses.replace(asked, varied=name, parameters={**asked.parameters, name: value})
    kind, field = LOADS[name], name.replace("-", "_").replace("fault", "faults")
    try:
        typed = kind(value)
    except ValueError:
        wanted = "an integer" if kind is int else "a number"
        raise BadUse(f"--{name} takes {wanted}, not {value!r}") from None
    conditions = dataclasses.replace(asked.conditions, **{field: typed})
    return dataclasses.replace(asked, varied=name, conditions=conditions)


_NUMBER = re.compile(rf"((?:[a-z]+:)*)(-?{NUMBER})({UNIT}|)((?::.*)?)")
"""A number, perhaps with a unit of time, perhaps between constant words."""


def axis_of(name: str, values: Sequence[str], unit: str = "") -> Axis:
    """The values as numbers, in ascending order, if they are numbers, times (``5ms``), or the same word with
    different numbers (``poisson:1``, ``poisson:2``)."""
    parts = [_NUMBER.fullmatch(value) for value in values]
    words = {(part[1], part[4]) for part in parts if part}
    if not all(parts) or len(words) > 1:
        return Axis(parameter=name, values=tuple(values))
    units = {part[3] for part in parts if part}
    if "" in units and len(units) > 1:
        return Axis(parameter=name, values=tuple(values))
    times = "" not in units
    places = {
        value: parse_duration(part[2] + part[3], signed=True, unit="ms") if times else float(part[2])
        for value, part in zip(values, parts)
        if part
    }
    ordered = sorted(values, key=lambda value: places[value])
    if len(set(places.values())) < len(values):
        raise BadUse(f"--vary {name}: two of {', '.join(values)} are the same")
    return Axis(
        parameter=name,
        values=tuple(ordered),
        places=tuple(places[value] for value in ordered),
        unit="ms" if times else unit,
    )


# -- sizes ----------------------------------------------------------------------------------------------

_SIZES = {"sim": (1, 2, 4, 8, 16), "local": (1, 2, 4, 8)}


def scaling(
    given: Any,
    job: Any,
    sizes: str | Sequence[int] | None,
    of: str | None,
    conditions: Conditions,
    parameters: Mapping[str, Any],
) -> tuple[str, dict[int, Question]]:
    """The parameter for the size, and the settings for each size, in ascending order."""
    if job is None and described_job(given):  # its cheapest architecture may have a single server
        given, job = "replicated", given
    c, chosen = conditions, resolve.architecture(given, job)
    runtime = c.on or "sim"
    wanted = resolve.job_of(chosen.kind, job)
    name = _size_parameter(chosen.kind, of)
    if name in {option.replace("-", "_") for option in parameters} or not chosen.varies(name):
        raise BadUse(f"--{name} is the scaled parameter: give its values with --nodes")
    (values,), job_values = resolve.values_of(parameters, [chosen], wanted, c.on)
    session, made = c.session(runtime, wanted.kind), wanted.make(job_values)
    questions = {
        size: Question(
            architecture=chosen.make({**values, name: size}),
            job=made,
            runtime=runtime,
            seed=c.seed,
            clients=c.clients or 4,
            options=dict(session),
        )
        for size in _sizes(chosen.kind, name, sizes, runtime, needs_a_law="file" not in chosen.settings)
    }
    for question in questions.values():
        resolve.check_question(question)
    return name, questions


def _size_parameter(kind: type[Architecture], of: str | None) -> str:
    counts = [p.option for p in kind.parameters.values() if p.type is int]
    if of is not None:
        name = str(of).replace("-", "_")
        if name not in kind.parameters:
            raise BadUse(f"--of: {resolve.unknown_option(str(of), [kind])}")
        if kind.parameters[name].type is not int:
            has = f"; integers are --{', --'.join(counts)}" if counts else ""
            raise BadUse(f"--of {of}: not an integer parameter{has}")
        return name
    main = size_parameter(kind)
    if main is None:
        has = f"; its integer parameters are --{', --'.join(counts)}: choose one with --of" if counts else ""
        raise BadUse(f"{kind.name} has no number of nodes, servers, shards or cores to be scaled{has}")
    return main


def _sizes(
    kind: type[Architecture], parameter: str, given: Any, runtime: str, *, needs_a_law: bool = True
) -> list[int]:
    p = kind.parameters[parameter]
    least, most = p.least if p.least is not None else 1, p.most if p.most is not None else 10**7
    if given is None:
        sizes = [size for size in _SIZES.get(runtime, _SIZES["local"]) if least <= size <= most]
        if len(sizes) < 3:
            raise BadUse(f"choose the sizes with --nodes: {kind.name}'s --{p.option} takes {p.wanted}")
        return sizes
    try:
        sizes = [int(size) for size in (given.split(",") if isinstance(given, str) else given)]
    except TypeError, ValueError:
        raise BadUse(f"--nodes takes sizes such as 1,2,4,8, not {given!r}") from None
    fewest, words = (3, "three") if needs_a_law else (2, "two")
    if len(set(sizes)) < fewest or len(set(sizes)) < len(sizes):
        raise BadUse(f"--nodes takes {words} different sizes or more, not {given!r}")
    wrong = [size for size in sizes if not max(1, least) <= size <= most]
    if wrong:
        raise BadUse(f"--nodes {wrong[0]}: {kind.name}'s --{p.option} takes {p.wanted}")
    return sorted(sizes)
