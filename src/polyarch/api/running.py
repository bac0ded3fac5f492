"""``run`` and ``calibrate``: one system under load."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.diagnosis_options import DiagnosisOptions
from polyarch.api.sandbox import choosing_the_sandbox
from polyarch.api.traces import describe_traces, traces_in
from polyarch.api.watching import recorded, say_where, staged
from polyarch.api.wording import held_against, in_words
from polyarch.core.job import Job
from polyarch.core.system import Architecture
from polyarch.experiment.errors import BadUse
from polyarch.experiment.recording.format import command_line
from polyarch.experiment.results import outputs, targets
from polyarch.experiment.results.profile import Profile
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.results.traced import Traced
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.paths import check_file
from polyarch.experiment.trial.trial import Trial
from polyarch.experiment.trial.trial import run as _run
from polyarch.own_systems.readers.detect import is_system
from polyarch.runtimes.hints import say

if TYPE_CHECKING:
    from polyarch.diagnosis.findings.record import Costs, Diagnosis
    from polyarch.experiment.trial.spec import Question


@choosing_the_sandbox
def run(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    on: Literal["sim", "local", "docker", "cluster"] | None = None,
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
    parts: str | Sequence[str] = (),
    fault_kinds: str | Sequence[str] = (),
    call: str | None = None,
    workers: int | str | None = None,
    time_limit: float | str | None = None,
    tests: str | None = None,
    baseline: str | Path | None = None,
    fail_on: Literal["error", "warning"] | None = None,
    fix: bool = False,
    save_fix: str | Path | None = None,
    junit: str | Path | None = None,
    summary: str | Path | None = None,
    sarif: str | Path | None = None,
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
    request, and breaks one part after another (``quick``: only kills, lost replies to writes, and the
    likeliest races), on ``workers`` copies side by side.  With a duration, clients, a
    trace or faults it runs only these.  ``ask`` specifies the users' requests.  ``early`` is called with the
    costs of requests as soon as they are known, before any fault.  ``parts`` and ``fault_kinds`` choose the
    experiments, of which none begins after ``time_limit`` (30 minutes).  ``tests`` is a command that sends
    requests to ``$POLYARCH_URL``.  ``baseline``: an earlier record; only findings that it lacks fail the run.
    ``fix`` tries the remedies that are configuration, and ``save_fix`` keeps them as an override file.
    ``junit`` and ``summary`` (Markdown, appended) are files for the page of a CI.  Requests that write also
    get a fault at each of their calls; ``call`` chooses one call, as a finding names it, and nothing else.
    A journey and the setup are tested as by ``break_``, which explains ``resend`` and ``fail_on``.
    ``sarif``: a file for the findings at their lines.
    """
    with one_line():
        conditions = Conditions(
            on=on, seed=seed, duration=duration, rate=rate, clients=clients, faults=faults, churn=churn,
            trace=trace, speedup=speedup, latency=latency, bandwidth=bandwidth, handler_cost=handler_cost,
            disk_sync=disk_sync, per_process=per_process, place=place, isolation=isolation, profile=profile,
        )  # fmt: skip
        if workers is not None and not is_system(resolve.without_settings(str(architecture))):
            parameters, workers = {**parameters, "workers": workers}, None  # a parameter of that name
        diagnosing = DiagnosisOptions(
            quick=quick, parts=parts, fault_kinds=fault_kinds, time_limit=time_limit, baseline=baseline,
            tests=tests, fix=fix, save_fix=save_fix, junit=junit, summary=summary, call=call,
            workers=workers, sarif=sarif, fail_on=fail_on,
        )  # fmt: skip
        if view:
            conditions, parameters = staged(architecture, job, conditions, parameters)
        question = resolve.question(architecture, job, conditions, parameters)
        check_file("--record", record, outputs.RECORDING)
        own = resolve.is_own(question.architecture) and question.runtime != "sim"
        if quick and not own:
            raise BadUse("--quick requires your own system (a Compose file or a Procfile)")
        examined = own and not any((duration, clients, trace, faults, record, view))
        kind = Trial
        if resolve.is_own(question.architecture):
            from polyarch.api.examining import Examination
            from polyarch.diagnosis.findings.baseline import expectations
            from polyarch.diagnosis.outages.single_load import OwnTrial, held_to

            kind = OwnTrial if own else Trial
            asked = Examination(**vars(diagnosing))
            asked.check(question, examined=examined)
            of_findings, expect = (
                expectations(expect) if examined else expectations(expect, ("lost", "twice", "partial") * own)
            )
        else:
            diagnosing.refuse()
        wanted = targets.parse(expect, type(question.job), [type(question.architecture)])
    line = command_line("run", *question.arguments, options=conditions, parameters=parameters)

    def judged(run: RunRecord) -> RunRecord:
        return held_to(of_findings, held_against(wanted, run)) if own else held_against(wanted, run)

    def work(tell: Progress | None) -> RunRecord | Diagnosis:
        watched = reporting([question], tell)
        if own:
            from polyarch.diagnosis.capacity.unchanged import judge_by_unchanged

            judge_by_unchanged(watched)
        if examined:
            return asked.run(watched[0], wanted, of_findings, early)
        with recorded([question], line, record) as recording:
            if view:
                recording.steered(question, conditions, parameters, say_where if view is True else view)
            with _warning_of_escapes(question):
                return in_words(lambda: _run(watched[0], kind), judged)

    return performed(work, question.runtime, progress)


@contextlib.contextmanager
def _warning_of_escapes(question: Question) -> Iterator[None]:
    """Say afterwards what the user's simulated nodes have used outside the simulation."""
    if question.runtime != "sim" or type(question.architecture).__module__.startswith("polyarch."):
        yield
        return
    from polyarch.checking.diagnostics.shared_state.escapes import Escapes, warnings

    escapes = Escapes(question.architecture)
    with escapes.watching():
        yield
    for warning in warnings(escapes.found()):
        say(warning)


@choosing_the_sandbox
def calibrate(
    architecture: str | Path | type[Architecture] | Architecture | list[str | Path] | None = None,
    job: str | Path | type[Job] | Job | None = None,
    *,
    on: Literal["local", "docker"] | None = None,
    seed: int = 0,
    per_process: int = 1,
    busy: bool = False,
    describe: str | Path | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> Profile | Traced:
    """Measure a system's costs live on this machine: a profile with which simulations predict live runs.

    Without a system, it measures each kind of work, and the profile serves all architectures.
    It takes about a minute, and should run alone on the machine: ``busy`` allows other programs.
    ``Profile.save`` writes the profile; ``run``, ``compare`` and ``scale`` accept it as ``profile``.
    ``describe``: a new YAML file that describes your own system as an application, for ``choose``.
    It can also be drafted from traces: give a file, a folder or a list of them in place of the system.
    """
    if traces := traces_in(architecture, job):
        return describe_traces(traces, describe, parameters)
    from polyarch.choosing.studies import calibration
    from polyarch.choosing.studies.work_costs import measure_costs
    from polyarch.diagnosis.capacity.calibrate import calibrate_own
    from polyarch.diagnosis.capacity.describe import check_describable, write_description

    with one_line():
        conditions = Conditions(on=on or "local", seed=seed, per_process=per_process)
        if on not in (None, "local", "docker") or (on == "docker" and architecture is None):
            raise ValueError("--on takes local, or docker for a Compose file")
    if architecture is None:
        with one_line():
            if job or describe or parameters or per_process != 1:
                raise ValueError("a job, parameters and --describe require a system: name the one to measure")
            if not busy:
                calibration.check_quiet()
        return performed(lambda tell: measure_costs(conditions.seed, tell), "local", progress)
    with one_line():
        question = resolve.question(architecture, job, conditions, parameters)
        if describe is not None:
            check_describable(describe, is_own=resolve.is_own(question.architecture))
        if not busy and (on != "docker" or sys.platform == "linux"):
            calibration.check_quiet()

    def work(tell: Progress | None) -> Profile:
        measure = calibrate_own if resolve.is_own(question.architecture) else calibration.calibrate
        return measure(reporting([question], tell)[0])

    profile = performed(work, on or "local", progress)
    if describe is not None:
        write_description(profile, describe)
    return profile
