"""``export``: takes the measurements that a plan lacks, then writes its deployment files."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Literal

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.comparing import compare
from polyarch.core.job import Job
from polyarch.core.system import Architecture
from polyarch.deploy.plan import Exported, Plan
from polyarch.diagnosis.diagnose import Diagnosis, diagnose
from polyarch.experiment.results.run import RunRecord
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.resolve import one_line
from polyarch.experiment.trial.trial import run as _run


def export(
    architecture: str | Path | type[Architecture] | Architecture,
    job: str | Path | type[Job] | Job | None = None,
    *,
    to: Literal["compose", "kubernetes"] = "compose",
    output: str | Path | None = None,
    measured: str | Path | None = None,
    force: bool = False,
    progress: Progress | None = None,
    **parameters: Any,
) -> Exported:
    """Export an architecture as deployment files for Docker Compose or Kubernetes.

    ``output``: the folder (default: its name and ``to``); ``force`` replaces files in it.  Resource requests
    are taken from ``measured``, the record of a live run or comparison; without one, the architecture runs
    here for 3 s.  The number of processes that may be down follows from killing one of each role, in that
    record or in a simulation.

    For your own system the Compose file is exported, with the resources that its services used while one
    after another was killed (``measured``: the record of such a run).
    """
    with one_line():
        asked = resolve.question(architecture, job, Conditions(on="local", duration=3.0), parameters)
        plan = Plan(asked, to, output, measured, force)

    def measure(tell: Progress | None) -> RunRecord | Diagnosis:
        (question,) = reporting([asked], tell)
        return _run(question) if plan.own is None else diagnose(question, quick=True)

    run = plan.run or performed(measure, "local", progress)
    if plan.killed is None:
        tried = compare(asked.job, [asked.architecture], on="sim", saturate=False, progress=progress)
        plan.killed = tried.blast_radius
    with one_line():
        return plan.write(run)
