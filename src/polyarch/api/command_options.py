"""Gives the functions of the API the options that their signatures spell differently, or leave out."""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Callable
from typing import Any

from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.outputs import PROFILE, RECORD
from polyarch.experiment.settings.paths import check_distinct, check_file, check_report

_FAULT = {"fault": "faults"}
SPELLINGS = {
    "run": _FAULT,
    "compare": _FAULT,
    "check": _FAULT,
    "break_": {"as": "as_"},
    "export": {"from": "measured", "from_": "measured"},
}
"""For each function, the keyword that an option stands for."""
_ALL = ("json", "report", "full")
OUTPUTS = {
    **dict.fromkeys(("run", "break_", "compare", "choose", "scale", "transparency", "replay"), _ALL),
    **dict.fromkeys(("place", "check"), ("json", "report")),
    **dict.fromkeys(("export", "verify"), ("json",)),
    "calibrate": ("output",),
}
"""For each function, the options that say what is done with its record."""


def with_command_options(verb: Callable[..., Any]) -> Callable[..., Any]:
    """A function of the API that also takes the other options of its command."""
    name = verb.__name__

    @functools.wraps(verb)
    def called(*arguments: Any, **keywords: Any) -> Any:
        for option, keyword in SPELLINGS.get(name, {}).items():
            if option in keywords and keyword in keywords:
                raise BadUse(f"give only one of {option} and {keyword}")
            if option in keywords:
                keywords[keyword] = keywords.pop(option)
        if name == "run" and keywords.pop("serve", False):
            return _serve(*arguments, **keywords)
        check_distinct(arguments, keywords)
        outputs = {option: keywords.pop(option) for option in OUTPUTS.get(name, ()) if option in keywords}
        if not outputs:
            return verb(*arguments, **keywords)
        return _with_outputs(lambda: verb(*arguments, **keywords), **outputs)

    return called


def _with_outputs(
    work: Callable[[], Any], json: Any = None, output: Any = None, report: Any = None, full: bool = False
) -> Any:
    check_file("--json", json, RECORD)
    check_report(report)
    check_file("--output", output, PROFILE)
    record = work()
    if file := json or output:
        record.save(file)
    if report is not None:
        record.report(report)
    if full:
        print(record.text(full=True))
    return record


def _serve(architecture: Any, job: Any = None, *, port: int = 0, json: Any = None, **parameters: Any) -> int:
    from polyarch.api.serving import serve
    from polyarch.experiment.settings.options import Conditions

    names = [field.name for field in dataclasses.fields(Conditions) if field.name in parameters]
    load = {name: parameters.pop(name) for name in names}
    return serve(architecture, job, load, parameters, port, json)
