"""``export``: deployment files."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Literal

from polyarch.api.background import Progress, performed, reporting
from polyarch.api.comparing import compare
from polyarch.core.job import Job
from polyarch.core.system import Architecture
from polyarch.deploy.plan import Exported, OwnPlan, Plan
from polyarch.diagnosis.diagnose import Diagnosis, diagnose
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.resolve import one_line
from polyarch.experiment.trial.trial import run as _run
from polyarch.own_systems.system import OwnSystem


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
    if isinstance(asked.architecture, OwnSystem):
        with one_line():
            own = OwnPlan(asked, to, output, measured, force)

        def examined(tell: Progress | None) -> Diagnosis:
            return diagnose(*reporting([asked], tell), quick=True)

        found = own.found or performed(examined, "local", progress)
        with one_line():
            return own.write(found)
    with one_line():
        plan = Plan(asked, to, output, measured, force)
    run = plan.run or performed(lambda tell: _run(*reporting([asked], tell)), "local", progress)
    if plan.killed is None:
        tried = compare(asked.job, [asked.architecture], on="sim", saturate=False, progress=progress)
        plan.killed = tried.blast_radius
    with one_line():
        return plan.write(run)
