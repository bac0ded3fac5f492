"""Polyarch from Python: ``import polyarch as pa``, then ``pa.run("raft", "kv", faults="crash:leader@2-4")``.

The command line is a thin layer over these functions, so names, defaults and checks are the same.  An
architecture or a job is given by its name, by the path of your own file, as a class or as an instance; their
parameters are additional keywords (``servers=7``).  Invalid settings raise ``ValueError`` with a one-line
message.  Each function's module is imported at its first use.

Each function takes every option of its command, with ``_`` for ``-``, and ``as_`` and ``from_`` for the words
that Python reserves.  ``json``, ``report`` and ``output`` save the record, and ``full=True`` prints it with
all figures.  With ``serve=True``, ``run`` has no record, and returns the exit code.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

from polyarch.api.command_options import OUTPUTS, with_command_options
from polyarch.core.suggestions import remembering_options
from polyarch.experiment.settings.reserved import RESERVED, reserve

if TYPE_CHECKING:
    from polyarch.api.awaitables import (
        abreak,
        acalibrate,
        acheck,
        achoose,
        acompare,
        aexport,
        aplace,
        areplay,
        arun,
        ascale,
        atransparency,
        averify,
    )
    from polyarch.api.breaking import break_
    from polyarch.api.checking import check, replay
    from polyarch.api.choosing import choose
    from polyarch.api.comparing import compare, place, scale, transparency
    from polyarch.api.exporting import export
    from polyarch.api.running import calibrate, run
    from polyarch.api.verifying import verify
    from polyarch.checking.loop.records import CheckRecord, Replay
    from polyarch.checking.verify.history import Verified
    from polyarch.choosing.studies.placement import Placed
    from polyarch.choosing.studies.scale import Scale
    from polyarch.choosing.studies.sweep import Sweep
    from polyarch.choosing.studies.transparency import Transparency
    from polyarch.diagnosis.findings.record import Diagnosis
    from polyarch.experiment.errors import BadUse
    from polyarch.experiment.results.choice import Choice
    from polyarch.experiment.results.profile import Profile
    from polyarch.experiment.results.run import Comparison, RunRecord
    from polyarch.experiment.results.traced import Traced
    from polyarch.report.deploy.plan import Exported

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
    "Traced",
    "Transparency",
    "Verified",
    "abreak",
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
    "break_",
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

_HOMES = {
    "run": "api.running",
    "break_": "api.breaking",
    "calibrate": "api.running",
    "compare": "api.comparing",
    "scale": "api.comparing",
    "place": "api.comparing",
    "transparency": "api.comparing",
    "choose": "api.choosing",
    "export": "api.exporting",
    "check": "api.checking",
    "replay": "api.checking",
    "verify": "api.verifying",
    "BadUse": "experiment.errors",
    "CheckRecord": "checking.loop.records",
    "Choice": "experiment.results.choice",
    "Comparison": "experiment.results.run",
    "Diagnosis": "diagnosis.findings.record",
    "Exported": "report.deploy.plan",
    "Placed": "choosing.studies.placement",
    "Traced": "experiment.results.traced",
    "Profile": "experiment.results.profile",
    "Replay": "checking.loop.records",
    "RunRecord": "experiment.results.run",
    "Scale": "choosing.studies.scale",
    "Sweep": "choosing.studies.sweep",
    "Transparency": "choosing.studies.transparency",
    "Verified": "checking.verify.history",
}
"""The module of each name, but for the awaitable functions."""

_WITH_PARAMETERS = (
    "run", "compare", "choose", "scale", "place", "transparency", "calibrate", "export", "check",
)  # fmt: skip
"""The functions that pass further keywords on to architectures and jobs."""


def _defined(name: str) -> Any:
    return getattr(import_module(f"polyarch.{_HOMES[name]}"), name)


def _offered(name: str) -> Any:
    if name in globals():
        return globals()[name]
    if name not in _HOMES:
        from polyarch.api.background import awaitable

        found = awaitable(_offered("break_" if name == "abreak" else name.removeprefix("a")))
    elif name in (*_WITH_PARAMETERS, "break_"):
        from polyarch.api.failed_runs import with_errors_in_junit

        found = remembering_options(with_errors_in_junit(_defined(name)))
    else:
        found = _defined(name)
        found = remembering_options(found) if name == "replay" else found
    if name in OUTPUTS:
        found = with_command_options(found)
    return globals().setdefault(name, found)


def _reserve_options() -> None:
    for name in _WITH_PARAMETERS:
        reserve(_defined(name))
    RESERVED.remove("nodes")  # scale's option gives the values of a parameter, which may have that name


RESERVED.pending.insert(0, _reserve_options)

if not TYPE_CHECKING:  # otherwise type checkers would accept every name

    def __getattr__(name):
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return _offered(name)

    def __dir__():
        return sorted({*globals(), *__all__})
