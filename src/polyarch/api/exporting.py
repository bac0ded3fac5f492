"""``export``: takes the measurements that a plan lacks, then writes its deployment files."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Literal, cast

from msgspec.structs import replace

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.comparing import compare
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.production import for_production
from polyarch.core.job import Job
from polyarch.core.system import Architecture
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.outages.diagnose import diagnose
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import run as _run
from polyarch.own_systems.readers.detect import described, is_compose_file, is_system
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem, settled
from polyarch.report.deploy.plan import Exported, Plan, export_choice, is_a_choice, sandbox_of


def export(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    to: Literal["compose", "kubernetes"] = "compose",
    output: str | Path | None = None,
    measured: str | Path | None = None,
    force: bool = False,
    on: str | None = None,
    progress: Progress | None = None,
    **parameters: Any,
) -> Exported:
    """Export an architecture as deployment files for Docker Compose or Kubernetes.

    ``output``: the folder (default: its name and ``to``); ``force`` replaces an export.  Resource requests
    are taken from ``measured``, the record of a live run or comparison; without one, the architecture runs
    here for 3 s.  The number of processes that may be down follows from killing one of each role, in that
    record or in a simulation.  A described application needs no run: each role reserves its machine's size.

    For your own system the Compose file is exported, with the resources that its services used while one
    after another was killed (``measured``: the record of such a run).  ``on``: ``docker`` or ``local``;
    by default it runs in its containers if an engine answers.  If ``measured`` is an answer of ``choose``,
    nothing runs, and its winner is exported with a balancer, replicas and a standby.
    """

    def exported(where: str) -> Exported:
        with one_line():
            asked = resolve.question(architecture, job, Conditions(on=where, duration=3.0), parameters)
            plan = Plan(asked, to, output, measured, force)
        return with_notes(_exported(plan, progress))

    def with_notes(made: Exported) -> Exported:
        return replace(made, notes=(*made.notes, *left_out))

    with one_line():
        if on not in (None, "local", "docker"):
            raise BadUse(f"--on takes local or docker for an export, not {on!r}")
        name = resolve.without_settings(architecture) if isinstance(architecture, str | Path) else ""
        if on == "docker" and not is_compose_file(name):
            raise BadUse("--on docker measures a Compose file; for Docker's files, use --to compose")
        parameters, left_out = for_production(name, parameters)
        if measured is not None and is_system(name) and is_a_choice(measured):
            described.cache_clear()
            own = OwnSystem(**settled(parameters, name, "docker"))
            return with_notes(export_choice(own, measured, to, output, force))
        if measured is not None and is_compose_file(name):
            described.cache_clear()
            return exported(on or sandbox_of(measured))  # nothing runs, so no engine is needed
    options = {**parameters, "on": on}
    return in_a_sandbox(architecture, options, lambda chosen: exported(chosen.get("on") or on or "local"))


def _exported(plan: Plan, progress: Progress | None) -> Exported:
    asked = plan.asked

    def measure(tell: Progress | None) -> RunRecord | Diagnosis:
        (question,) = reporting([asked], tell)
        if plan.own is None:
            return _run(question)
        job = cast("Requests", question.job)
        job.repeat_under_load(job.journey)
        return diagnose(question, quick=True)

    run = plan.run
    if run is None and plan.described is None:
        run = performed(measure, asked.runtime, progress)
    if plan.killed is None:
        tried = compare(asked.job, [asked.architecture], on="sim", saturate=False, progress=progress)
        plan.killed = tried.blast_radius
    with one_line():
        return plan.write(run)
