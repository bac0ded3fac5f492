"""``compare``, ``scale``, ``place`` and ``transparency``: several runs that answer one question."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Literal, overload

from msgspec.structs import replace

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.sandbox import choosing_the_sandbox
from polyarch.api.setups import Setups
from polyarch.api.watching import recorded
from polyarch.api.wording import held_against, in_words, judged, scaled, with_tradeoff
from polyarch.choosing.studies.compare import compare as _compare
from polyarch.choosing.studies.placement import Placed
from polyarch.choosing.studies.placement import place as _place
from polyarch.choosing.studies.plans import ComparisonRequest, contestants, scaling
from polyarch.choosing.studies.plans import vary as _vary
from polyarch.choosing.studies.scale import Scale
from polyarch.choosing.studies.scale import scale as _scale
from polyarch.choosing.studies.sweep import Sweep, sweep
from polyarch.choosing.studies.transparency import Transparency
from polyarch.choosing.studies.transparency import transparency as _transparency
from polyarch.core.job import Job
from polyarch.core.system import Architecture
from polyarch.experiment.errors import BadUse
from polyarch.experiment.probes.saturation import Effort
from polyarch.experiment.recording.format import command_line
from polyarch.experiment.results import outputs, targets
from polyarch.experiment.results.run import Comparison
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import integer, one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.options import workers as parse_workers
from polyarch.experiment.settings.paths import check_file
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.workers.pool import spread_over
from polyarch.own_systems.readers.detect import is_system
from polyarch.report.sweep import complete, figure_named
from polyarch.runtimes.hints import say


@overload
def compare(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = ...,
    *,
    on: Literal["sim", "local", "docker", "cluster"] | None = ...,
    seed: int = ...,
    duration: float | None = ...,
    rate: float | None = ...,
    clients: int | None = ...,
    rounds: int = ...,
    faults: str | Sequence[str] = ...,
    churn: str | Sequence[str] = ...,
    trace: str | Path | None = ...,
    speedup: float | None = ...,
    latency: str | None = ...,
    bandwidth: float | str | None = ...,
    handler_cost: str | None = ...,
    disk_sync: str | None = ...,
    per_process: int = ...,
    place: str | None = ...,
    isolation: str | None = ...,
    profile: str | Path | None = ...,
    kills: bool = ...,
    saturate: bool = ...,
    vary: str | Mapping[str, Sequence[Any]],
    figure: str | None = ...,
    workers: int | str | None = ...,
    record: str | Path | None = ...,
    expect: str | Sequence[str] = ...,
    progress: Progress | None = ...,
    **parameters: Any,
) -> Sweep: ...


@overload
def compare(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = ...,
    *,
    on: Literal["sim", "local", "docker", "cluster"] | None = ...,
    seed: int = ...,
    duration: float | None = ...,
    rate: float | None = ...,
    clients: int | None = ...,
    rounds: int = ...,
    faults: str | Sequence[str] = ...,
    churn: str | Sequence[str] = ...,
    trace: str | Path | None = ...,
    speedup: float | None = ...,
    latency: str | None = ...,
    bandwidth: float | str | None = ...,
    handler_cost: str | None = ...,
    disk_sync: str | None = ...,
    per_process: int = ...,
    place: str | None = ...,
    isolation: str | None = ...,
    profile: str | Path | None = ...,
    kills: bool = ...,
    saturate: bool = ...,
    vary: None = ...,
    figure: str | None = ...,
    workers: int | str | None = ...,
    record: str | Path | None = ...,
    expect: str | Sequence[str] = ...,
    progress: Progress | None = ...,
    **parameters: Any,
) -> Comparison: ...


@choosing_the_sandbox
def compare(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = (),
    *,
    on: Literal["sim", "local", "docker", "cluster"] | None = None,
    seed: int = 0,
    duration: float | None = None,
    rate: float | None = None,
    clients: int | None = None,
    rounds: int = 3,
    faults: str | Sequence[str] = (),
    churn: str | Sequence[str] = (),
    trace: str | Path | None = None,
    speedup: float | None = None,
    latency: str | None = None,
    bandwidth: float | str | None = None,
    handler_cost: str | None = None,
    disk_sync: str | None = None,
    per_process: int = 1,
    place: str | None = None,
    isolation: str | None = None,
    profile: str | Path | None = None,
    kills: bool = True,
    saturate: bool = True,
    vary: str | Mapping[str, Sequence[Any]] | None = None,
    figure: str | None = None,
    workers: int | str | None = None,
    record: str | Path | None = None,
    expect: str | Sequence[str] = (),
    progress: Progress | None = None,
    **parameters: Any,
) -> Comparison | Sweep:
    """Compare several architectures with the same job, seed and load, measured alternately, and find the best
    one.

    ``architectures``: by default all that offer the job; one may occur several times with different settings
    (``["raft", "raft:servers=7"]``).  ``clients``: the number used to find the maximum throughput (as many as
    necessary, 16 on ``local``).  Latency is measured at ``rate`` (the job's), in ``rounds``.  ``kills``: kill
    each role in turn, and measure the effects.  ``saturate``: find the maximum throughput, which takes most
    of the time.  With ``vary`` (``{"servers": [3, 5, 7]}`` or ``"servers=3,5,7"``) the comparison is repeated
    for each value, and the result is a ``Sweep``, judged by ``figure``; ``workers`` as for ``check``.
    ``record``: a file for each architecture's first round.  The other arguments are those of ``run``.

    Given a Compose file or a Procfile, it compares setups of that system that need no change of code; with
    ``vary``, the unchanged system.
    """
    with one_line():
        if isolation and "," in isolation:
            if vary is not None:
                raise BadUse(
                    "--isolation takes one value when combined with --vary; or use --vary isolation=…"
                )
            vary, isolation = f"isolation={isolation}", None
        conditions = Conditions(
            on=on, seed=seed, duration=duration, rate=rate, clients=clients, faults=faults, churn=churn,
            trace=trace, speedup=speedup, latency=latency, bandwidth=bandwidth, handler_cost=handler_cost,
            disk_sync=disk_sync, per_process=per_process, place=place, isolation=isolation, profile=profile,
        )  # fmt: skip
        gaps: dict[str, str] | None = None
        system = ""
        if isinstance(job, str | Path) and is_system(str(job)):
            from polyarch.own_systems.requests.job import Requests
            from polyarch.own_systems.system import setups_of

            if vary is not None:
                architectures = architectures or str(job)
            elif profile is not None:
                raise BadUse(
                    "--profile covers one setup only; vary its size instead, as in --vary replicas=1,2,4"
                )
            elif not architectures:
                architectures, gaps = setups_of(str(job), on == "docker")
            system, job = str(job), Requests
        wanted = resolve.job(job)
        asked = ComparisonRequest(
            job=wanted, contestants=contestants(wanted.kind, architectures), conditions=conditions,
            parameters=parameters, rounds=rounds, kills=kills and vary is None,
            saturate=saturate, has_targets=bool(expect),
        )  # fmt: skip
        expected = targets.parse(expect, wanted.kind, [c.kind for c in asked.contestants])
        computing = parse_workers(workers)
        if vary is None and figure is not None:
            raise BadUse("--figure requires --vary")
        if vary is not None and record is not None:
            raise BadUse("--record cannot be combined with --vary")
        check_file("--record", record, outputs.RECORDING)
        if vary is None:
            questions, pace = asked.questions()
            for question in questions[1:] if gaps is not None else ():
                question.optional = True
        else:
            axis, every, unaffected = _vary(asked, vary)
            if figure is not None:
                figure_named(figure, wanted.kind, [c.kind for c in asked.contestants])

    def work(tell: Progress | None) -> Comparison | Sweep:
        if vary is not None:
            watched = [(reporting(those, tell), timing) for those, timing in every]
            setups = Setups([question for those, _ in watched for question in those])
            swept = in_words(
                lambda: sweep(axis, watched, unaffected=unaffected),
                lambda found: complete(held_against(expected, setups.in_sweep(found)), figure),
            )
            return replace(swept, sentences=(*swept.sentences, *setups.sentences))
        names = [",".join(one.argument for one in asked.contestants)] if gaps is None else []
        more = {**wanted.settings, **parameters, **({"rounds": rounds} if rounds != 3 else {})}
        first = system or wanted.file or wanted.kind.name
        line = command_line("compare", first, *names, options=conditions, parameters=more)
        line += "" if kills else " --no-kills"
        line += "" if saturate else " --no-saturate"
        setups = Setups(reporting(questions, tell))
        with recorded(questions, line, record) as recording:
            result = in_words(
                lambda: _compare(reporting(questions, tell), pace),
                lambda found: judged(
                    held_against(expected, setups.in_comparison(found)), gaps or {}, setups.doubts
                ),
            )
            recording.comparison = result
            return result

    with spread_over(computing):
        return performed(work, conditions.on or wanted.kind.runtime, progress)


@choosing_the_sandbox
def scale(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    nodes: str | Sequence[int] | None = None,
    of: str | None = None,
    on: Literal["sim", "local", "docker", "cluster"] | None = "sim",
    seed: int = 0,
    rounds: int = 3,
    duration: float | None = None,
    clients: int | None = None,
    latency: str | None = None,
    bandwidth: float | str | None = None,
    handler_cost: str | None = None,
    disk_sync: str | None = None,
    per_process: int = 1,
    place: str | None = None,
    isolation: str | None = None,
    profile: str | Path | None = None,
    workers: int | str | None = None,
    expect: str | Sequence[str] = (),
    progress: Progress | None = None,
    **parameters: Any,
) -> Scale:
    """Measure scalability: saturate an architecture at several sizes, and fit the Universal Scalability Law.

    ``nodes``: at least three sizes (``[1, 2, 4, 8]``); ``of``: the parameter that determines the size, by
    default the architecture's main one.  ``duration``: seconds of each measurement.
    ``clients``: by default as many as necessary.  ``workers``: as for ``check``.  ``expect``: targets, all of
    which must be met by some size.  The other arguments are those of ``run``.

    Given a Compose file or a Procfile, ``nodes`` specifies the number of processes of one service:
    ``shop=1,2``.  The result's ``limit`` then names what limits the smallest size.
    """
    if isinstance(architecture, str | Path) and is_system(str(architecture)):
        of = "replicas"
        if on not in ("cluster", "docker"):
            on = "local" if profile is None else "sim"
        if isinstance(nodes, str) and "=" in nodes:
            parameters["replicated"], _, nodes = nodes.partition("=")
    on = on or "sim"
    with one_line():
        conditions = Conditions(
            on=on, seed=seed, duration=duration, clients=clients, latency=latency, bandwidth=bandwidth,
            handler_cost=handler_cost, disk_sync=disk_sync, per_process=per_process, place=place,
            isolation=isolation, profile=profile,
        )  # fmt: skip
        integer("rounds", rounds, most=1000)
        parameter, questions = scaling(architecture, job, nodes, of, conditions, parameters)
        first = next(iter(questions.values()))
        expected = targets.parse(expect, type(first.job), [type(first.architecture)])
        computing = parse_workers(workers)

    effort = Effort(rounds=rounds, clients=clients, seconds=duration or 1.0, timed=duration is not None)
    if on != "sim":
        effort = dataclasses.replace(effort, most_clients=512)

    def work(tell: Progress | None) -> Scale:
        def ask(size: int) -> Question:
            # A copy, which is given the seed of a round.
            return dataclasses.replace(*reporting([questions[size]], tell))

        def measure() -> Scale:
            if on not in ("local", "docker") or not resolve.is_own(first.architecture):
                for doubt in Setups([ask(size) for size in questions]).doubts:
                    say(doubt)
                return _scale(ask, list(questions), effort, parameter=parameter)
            from polyarch.diagnosis.capacity.limits.scaling import Scaling
            from polyarch.report.limits import early_sentence

            return Scaling(
                ask, sorted(questions), effort,
                lambda per_s, capacity: say(early_sentence(min(questions), per_s, capacity)),
                needs_wires=bool(latency or bandwidth) or any("cost_per" in one.path for one in expected),
            ).run()  # fmt: skip

        return in_words(
            measure, lambda found: with_tradeoff(scaled(held_against(expected, found)), first, sweep_line)
        )

    def sweep_line(vary: str) -> str:
        who, usual = resolve.architecture(architecture, job), dataclasses.replace(conditions, duration=None)
        words = type(first.job).name, who.argument
        line = command_line("compare", *words, options=usual, parameters={**parameters, "vary": vary})
        return f"{line} --no-saturate"

    with spread_over(computing):
        return performed(work, on, progress)


def place(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    seed: int = 0,
    rate: float | None = None,
    duration: float = 2.0,
    progress: Progress | None = None,
    **parameters: Any,
) -> Placed:
    """Find the regions in which an architecture answers users all over the world fastest.

    Each placement is simulated for ``duration`` seconds with the same operations, ``rate`` per second.
    """
    with one_line():
        conditions = Conditions(on="sim", seed=seed, rate=rate, duration=duration)
        question = resolve.question(architecture, job, conditions, parameters)
        return _place(*reporting([question], progress))


def transparency(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = (),
    *,
    on: Literal["sim", "local"] = "sim",
    seed: int = 0,
    duration: float | None = None,
    rate: float | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> Transparency:
    """Measure what clients notice when parts are elsewhere, move, are replicated, or fail.

    Each change is applied to each architecture under the same load, with ``duration`` seconds for each test.
    """
    with one_line():
        wanted = resolve.job(job)
        asked = ComparisonRequest(
            job=wanted, contestants=contestants(wanted.kind, architectures),
            conditions=Conditions(on=on, seed=seed, duration=duration, rate=rate),
            parameters=parameters, rounds=1, kills=False, saturate=False,
        )  # fmt: skip
        return performed(lambda tell: _transparency(asked, tell or (lambda *_: None)), on, progress)
