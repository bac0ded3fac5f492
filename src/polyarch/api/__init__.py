"""Polyarch from Python: ``import polyarch as pa``, then ``pa.run("raft", "kv", faults="crash:leader@2-4")``.

The command line is a thin layer over these functions, so names, defaults and checks are the same.  An
architecture or a job is given by its name, by the path of your own file, as a class or as an instance; their
parameters are additional keywords (``servers=7``).  Invalid settings raise ``ValueError`` with a one-line
message.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, overload

import msgspec

from polyarch.api.background import Progress, awaitable, performed, reporting
from polyarch.api.exporting import export
from polyarch.api.watching import recorded, say_where
from polyarch.api.wording import diagnosed, held_against, in_words, judged, scaled
from polyarch.core.job import Done, Job
from polyarch.core.system import Architecture
from polyarch.diagnosis.calibrate import OwnCalibration
from polyarch.diagnosis.diagnose import Costs, Diagnosis, diagnose
from polyarch.experiment.check import search
from polyarch.experiment.check.history import MODELS, Verified
from polyarch.experiment.check.history import verify as _verify
from polyarch.experiment.check.search import CheckRecord, Replay
from polyarch.experiment.errors import BadUse
from polyarch.experiment.recording.format import Recording, command_line
from polyarch.experiment.results import targets
from polyarch.experiment.results.profile import Profile
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions, integer
from polyarch.experiment.settings.options import workers as parse_workers
from polyarch.experiment.settings.paths import check_file, check_folder, check_readable
from polyarch.experiment.settings.resolve import one_line
from polyarch.experiment.studies import calibration
from polyarch.experiment.studies.compare import compare as _compare
from polyarch.experiment.studies.placement import Placed
from polyarch.experiment.studies.placement import place as _place
from polyarch.experiment.studies.plans import ComparisonRequest, contestants, scaling
from polyarch.experiment.studies.plans import vary as _vary
from polyarch.experiment.studies.saturation import Effort
from polyarch.experiment.studies.scale import Scale
from polyarch.experiment.studies.scale import scale as _scale
from polyarch.experiment.studies.sweep import Sweep, sweep
from polyarch.experiment.studies.transparency import Transparency
from polyarch.experiment.studies.transparency import transparency as _transparency
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import run as _run
from polyarch.experiment.workers.pool import spread_over
from polyarch.own_systems.system import OwnSystem, is_system, setups_of
from polyarch.own_systems.workload.job import Requests
from polyarch.report import display  # noqa: F401  (so that records know how they are shown)
from polyarch.report.sweep import complete, figure_named

if TYPE_CHECKING:
    pass

__all__ = [
    "acalibrate", "acheck", "acompare", "aexport", "aplace", "areplay", "arun", "ascale",
    "atransparency", "averify", "calibrate", "check", "compare", "export", "place", "replay", "run", "scale",
    "transparency", "verify",
]  # fmt: skip


def run(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    on: Literal["sim", "local", "cluster"] | None = None,
    seed: int = 0,
    duration: float | None = None,
    rate: float | None = None,
    clients: int | None = None,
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
    record: str | Path | None = None,
    view: bool | Callable[[str], None] = False,
    quick: bool = False,
    expect: str | Sequence[str] = (),
    progress: Progress | None = None,
    early: Callable[[Costs], None] | None = None,
    **parameters: Any,
) -> RunRecord | Diagnosis:
    """Run one architecture under a job's load, check it, and return its record.

    Without a job it runs the first that the architecture offers.  ``on``: simulated, or live on this machine
    (default: the job's own).  ``seed`` determines everything on ``sim``, and the workload on every runtime.
    The load lasts ``duration`` seconds (10), with ``rate`` operations per second, or with ``clients`` that
    each have one operation in flight.  ``faults`` and ``churn`` are strings such as ``crash:leader@2-4`` and
    ``poisson:2``.  ``trace`` replays recorded visits, ``speedup`` times faster.  ``latency`` (``1ms``),
    ``bandwidth`` (megabytes per second), ``handler_cost`` and ``disk_sync`` configure a simulation.
    ``per_process`` nodes of a role share a process.  ``isolation``: ``namespaces`` or ``container`` for each
    live process.  ``record``: a file for every message, operation and fault of the load, for ``polyarch
    view``.  ``view``: serve a page on which the run can be watched and disturbed, for ten minutes by default,
    and print its address (or call a function with it).  ``expect``: targets such as ``p99<50ms`` and
    ``lost=0``, which determine the ``exit_code``.

    Given a Compose file or a Procfile, it starts the described services unmodified, measures the cost of a
    request, and breaks one part after another (``quick``: only kills them).  With a duration, clients, a
    trace or faults it runs only these.  ``ask`` specifies the users' requests.  ``early`` is called with the
    costs of requests as soon as they are known, before any fault.
    """
    with one_line():
        conditions = Conditions(
            on=on, seed=seed, duration=duration, rate=rate, clients=clients, faults=faults, churn=churn,
            trace=trace, speedup=speedup, latency=latency, bandwidth=bandwidth, handler_cost=handler_cost,
            disk_sync=disk_sync, per_process=per_process, place=place, isolation=isolation,
            profile=profile,
        )  # fmt: skip
        question = resolve.question(architecture, job, conditions, parameters)
        check_file("--record", record)
        own = isinstance(question.architecture, OwnSystem) and question.runtime != "sim"
        if quick and not own:
            raise BadUse("--quick needs your own system: a Compose file or a Procfile")
        wanted = targets.parse(expect, type(question.job), [type(question.architecture)])
    line = command_line(
        "run", question.called, type(question.job).name, options=conditions, parameters=parameters
    )

    def work(tell: Progress | None) -> RunRecord | Diagnosis:
        watched = reporting([question], tell)
        if own and not any((duration, clients, trace, faults, record, view)):
            return in_words(
                lambda: diagnose(*watched, quick=quick, early=early),
                lambda found: diagnosed(held_against(wanted, found)),
            )
        with recorded([question], line, record) as recording:
            if view:
                recording.steered(question, conditions, parameters, say_where if view is True else view)
            return in_words(lambda: _run(*watched), lambda run: held_against(wanted, run))

    return performed(work, question.runtime, progress)


@overload
def compare(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = (),
    *,
    vary: str | Mapping[str, Sequence[Any]],
    **options: Any,
) -> Sweep: ...


@overload
def compare(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = (),
    *,
    vary: None = None,
    **options: Any,
) -> Comparison: ...


def compare(
    job: str | Path | type[Job] | Job,
    architectures: str | Path | type[Architecture] | Architecture | Sequence[Any] = (),
    *,
    on: Literal["sim", "local", "cluster"] | None = None,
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
                raise BadUse("--isolation takes one value beside --vary: or use --vary isolation=…")
            vary, isolation = f"isolation={isolation}", None
        conditions = Conditions(
            on=on, seed=seed, duration=duration, rate=rate, clients=clients, faults=faults, churn=churn,
            trace=trace, speedup=speedup, latency=latency, bandwidth=bandwidth, handler_cost=handler_cost,
            disk_sync=disk_sync, per_process=per_process, place=place, isolation=isolation,
            profile=profile,
        )  # fmt: skip
        gaps: dict[str, str] | None = None
        if isinstance(job, str | Path) and is_system(str(job)):
            if vary is not None:
                architectures = architectures or str(job)
            elif profile is not None:
                raise BadUse("--profile does not cover other setups: give for example --vary replicas=1,2,4")
            elif not architectures:
                architectures, gaps = setups_of(str(job))
            job = Requests
        wanted = resolve.job(job)
        asked = ComparisonRequest(
            job=wanted, contestants=contestants(wanted.kind, architectures), conditions=conditions,
            parameters=parameters, rounds=rounds, kills=kills and vary is None,
            saturate=saturate,
        )  # fmt: skip
        expected = targets.parse(expect, wanted.kind, [c.kind for c in asked.contestants])
        computing = parse_workers(workers)
        if vary is None and figure is not None:
            raise BadUse("--figure goes with --vary")
        if vary is not None and record is not None:
            raise BadUse("--record goes with a single comparison, without --vary")
        check_file("--record", record)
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
            watched = [(reporting(questions, tell), pace) for questions, pace in every]
            return in_words(
                lambda: sweep(axis, watched, unaffected=unaffected),
                lambda found: complete(held_against(expected, found), figure),
            )
        names = ",".join(contestant.name for contestant in asked.contestants)
        more = {**parameters, **({"rounds": rounds} if rounds != 3 else {})}
        line = command_line("compare", wanted.name, names, options=conditions, parameters=more)
        line += "" if kills else " --no-kills"
        line += "" if saturate else " --no-saturate"
        with recorded(questions, line, record) as recording:
            result = in_words(
                lambda: _compare(reporting(questions, tell), pace),
                lambda found: judged(held_against(expected, found), gaps or {}),
            )
            recording.comparison = result
            return result

    with spread_over(computing):
        return performed(work, conditions.on or wanted.kind.runtime, progress)


def scale(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    nodes: str | Sequence[int] | None = None,
    of: str | None = None,
    on: Literal["sim", "local", "cluster"] = "sim",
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
    default the architecture's main one.  ``duration``: seconds of each measurement on ``local``.
    ``clients``: by default as many as necessary.  ``workers``: as for ``check``.  ``expect``: targets, all of
    which must be met by some size.  The other arguments are those of ``run``.

    Given a Compose file or a Procfile, ``nodes`` specifies the number of processes of one service:
    ``shop=1,2,4``.
    """
    if isinstance(architecture, str | Path) and is_system(str(architecture)):
        of = "replicas"
        if on != "cluster":
            on = "local" if profile is None else "sim"
        if isinstance(nodes, str) and "=" in nodes:
            parameters["replicated"], _, nodes = nodes.partition("=")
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

    effort = Effort(rounds=rounds, clients=clients, seconds=duration or 1.0)
    if (runtime := on or "sim") != "sim":
        effort = dataclasses.replace(effort, most_clients=512)

    def work(tell: Progress | None) -> Scale:
        def ask(size: int) -> Question:
            # A copy, which is given the seed of a round.
            return dataclasses.replace(*reporting([questions[size]], tell))

        return in_words(
            lambda: _scale(ask, list(questions), effort, parameter=parameter),
            lambda found: scaled(held_against(expected, found)),
        )

    with spread_over(computing):
        return performed(work, runtime, progress)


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


def calibrate(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    seed: int = 0,
    per_process: int = 1,
    busy: bool = False,
    progress: Progress | None = None,
    **parameters: Any,
) -> Profile:
    """Measure a system's costs live on this machine: a profile with which simulations predict live runs.

    It takes about a minute, and should run alone on the machine: ``busy`` allows other programs.
    ``Profile.save`` writes the profile; ``run``, ``compare`` and ``scale`` accept it as ``profile``.
    """
    with one_line():
        conditions = Conditions(on="local", seed=seed, per_process=per_process)
        question = resolve.question(architecture, job, conditions, parameters)
        if not busy:
            calibration.check_quiet()

    def work(tell: Progress | None) -> Profile:
        steps = OwnCalibration if isinstance(question.architecture, OwnSystem) else calibration.Calibration
        return calibration.calibrate(reporting([question], tell)[0], steps)

    return performed(work, "local", progress)


def check(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    seeds: int = 1000,
    seed: int = 0,
    duration: float = 10.0,
    clients: int = 5,
    rate: float = 10.0,
    faults: str | Sequence[str] = (),
    random: str | Sequence[str] = "all",
    folder: str | Path = "failing",
    workers: int | str | None = None,
    record: str | Path | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> CheckRecord:
    """Explore schedules on the simulator until one breaks a promise; then shrink it and save it.

    ``seeds`` schedules are tried, beginning with ``seed``, each of ``duration`` simulated seconds, with
    ``clients`` that together perform ``rate`` operations per second.  ``random``: the kinds of random faults;
    ``faults`` occur in all schedules.  A failing schedule is saved in ``folder``, for ``replay``.
    ``workers``: number of processes (default: all cores); ``"ray"`` or ``"ray://HOST:PORT"``: the processors
    of a Ray cluster.  ``record``: a file for every message of the failing schedule, if there is one.
    """
    with one_line():
        conditions = Conditions(seed=seed, duration=duration, clients=clients, rate=rate, faults=faults)
        integer("seeds", seeds)
        computing = parse_workers(workers)
        check_folder("--folder", folder)
        check_file("--record", record)
        setting = resolve.setting(architecture, job, conditions, random, parameters)

    def tell(phase: str, tally: search.Tally) -> None:
        speed = f" {tally.seeds / tally.seconds:.0f} seeds/s" if tally.seconds > 0.5 else ""
        if progress is not None:
            progress(phase + (speed if phase == "exploring" else ""), min(seeds, tally.seeds), seeds)

    found, example = search.check(
        setting, seeds, first=seed, workers=computing, folder=Path(folder), progress=tell
    )
    if record is not None and example is not None:
        run = search.recorded(example, (setting.architecture, setting.job))
        file = found.violation.file if found.violation is not None else None
        again = search.command(file or "FILE", example)
        Recording((msgspec.structs.replace(run, command=again),)).save(record)
    return found


def replay(file: str | Path, *own: str | Path) -> Replay:
    """Perform a schedule saved by ``check`` again, and report whether the run is identical.

    Its architecture and job come from the catalogue, from this program, or from your ``own`` files that you
    name (they are executed): a schedule that you received cannot make Polyarch execute other code.
    """
    with one_line():
        check_readable(file)
        example = search.load(Path(file))
        made = search.remake(example, [Path(name) for name in own])
    result = search.replay(example, made)
    return Replay(
        str(file), example.architecture, example.job, example.is_run(result), result.trace_hash,
        example.trace_hash, tuple(f"{v.kind}: {v.detail}" for v in result.violations),
    )  # fmt: skip


def verify(
    history: str | Path | Iterable[Done | Mapping[str, Any]],
    model: Literal["register", "cas-register", "kv", "mutex"] | None = None,
    *,
    initial: Any = None,
    budget: int = 20_000_000,
) -> Verified:
    """Check whether a recorded history is linearizable.

    ``history``: a file (JSON lines; a Jepsen history or log; EDN as used by Knossos and Porcupine), or its
    lines as objects.  ``model``: the sequential object to check against, by default inferred from the
    operations. ``initial``: the value before the first write.  After ``budget`` steps the verdict is
    undecided.
    """
    with one_line():
        integer("budget", budget, most=2**63)
        if isinstance(history, str | Path):
            check_readable(history)
            history = Path(history)
        wanted = "register" if model == "cas-register" else model  # Knossos's name for it
        if wanted not in (None, *MODELS):
            raise BadUse(f"--model takes one of {', '.join(MODELS)}, not {model!r}")
        return _verify(history, wanted, initial=initial, budget=budget)


arun = awaitable(run)
acompare = awaitable(compare)
aexport = awaitable(export)
aplace = awaitable(place)
ascale = awaitable(scale)
acalibrate = awaitable(calibrate)
acheck = awaitable(check)
areplay = awaitable(replay)
atransparency = awaitable(transparency)
averify = awaitable(verify)
