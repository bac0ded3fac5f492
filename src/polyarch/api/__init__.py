"""Polyarch from Python: ``import polyarch as pa``, then ``pa.run("raft", "kv", faults="crash:leader@2-4")``.

The command line is a thin layer over these functions, so names, defaults and checks are the same.  An
architecture or a job is given by its name, by the path of your own file, as a class or as an instance; their
parameters are additional keywords (``servers=7``).  Invalid settings raise ``ValueError`` with a one-line
message.
"""

from __future__ import annotations

from polyarch.api.background import awaitable
from polyarch.api.checking import check, replay, verify
from polyarch.api.choosing import choose
from polyarch.api.comparing import compare, place, scale, transparency
from polyarch.api.exporting import export
from polyarch.api.running import calibrate, run
from polyarch.deploy.plan import Exported
from polyarch.diagnosis.diagnose import Diagnosis
from polyarch.experiment.check.history import Verified
from polyarch.experiment.check.search import CheckRecord, Replay
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.choice import Choice
from polyarch.experiment.results.profile import Profile
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.experiment.settings.options import RESERVED, reserve
from polyarch.experiment.settings.own_parameters import own_parameters_first
from polyarch.experiment.studies.placement import Placed
from polyarch.experiment.studies.scale import Scale
from polyarch.experiment.studies.sweep import Sweep
from polyarch.experiment.studies.transparency import Transparency
from polyarch.report import display  # noqa: F401  (so that records know how they are shown)

__all__ = [
    "BadUse",
    "CheckRecord",
    "Choice",
    "Comparison",
    "Diagnosis",
    "Exported",
    "Placed",
    "Profile",
    "Replay",
    "RunRecord",
    "Scale",
    "Sweep",
    "Transparency",
    "Verified",
    "acalibrate",
    "acheck",
    "achoose",
    "acompare",
    "aexport",
    "aplace",
    "areplay",
    "arun",
    "ascale",
    "atransparency",
    "averify",
    "calibrate",
    "check",
    "choose",
    "compare",
    "export",
    "place",
    "replay",
    "run",
    "scale",
    "transparency",
    "verify",
]  # fmt: skip

for _verb in (run, compare, choose, scale, place, transparency, calibrate, export, check):
    reserve(_verb)
    globals()[_verb.__name__] = own_parameters_first(_verb)
RESERVED.remove("nodes")  # scale's option gives the values of a parameter, which may have that name

arun = awaitable(run)
acompare = awaitable(compare)
achoose = awaitable(choose)
aexport = awaitable(export)
aplace = awaitable(place)
ascale = awaitable(scale)
acalibrate = awaitable(calibrate)
acheck = awaitable(check)
areplay = awaitable(replay)
atransparency = awaitable(transparency)
averify = awaitable(verify)
