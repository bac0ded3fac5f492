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
from polyarch.api.checking import check, replay, verify
from polyarch.api.comparing import compare, place, scale, transparency
from polyarch.api.running import calibrate, run
from polyarch.api.watching import recorded, say_where
from polyarch.api.wording import diagnosed, held_against, in_words, judged, scaled
from polyarch.core.job import Done, Job
from polyarch.core.system import Architecture
from polyarch.deploy.plan import Exported, OwnPlan, Plan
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

__all__ = [
    "BadUse", "CheckRecord", "Comparison", "Diagnosis", "Exported", "Placed", "Profile",
    "Replay", "RunRecord", "Scale", "Sweep", "Transparency", "Verified",
    "acalibrate", "acheck", "acompare", "aexport", "aplace", "areplay", "arun", "ascale",
    "atransparency", "averify", "calibrate", "check", "compare", "export", "place", "replay", "run", "scale",
    "transparency", "verify",
]  # fmt: skip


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
