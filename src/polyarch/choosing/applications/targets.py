"""The targets of a described application: those of a run, and ``cost``, ``availability`` and deadlines."""

from __future__ import annotations

import re

from polyarch.choosing.applications.description import Application
from polyarch.choosing.applications.quantities import PERIOD
from polyarch.experiment.results.targets import Target, parse_one

COST = "metrics.cost"
_UNKNOWN = ("saturation", "backlog", "memory", "processes")
DELIVERY = 60.0
"""The seconds in which a push must reach its last receiver, unless a target says so; an assumption."""
_DEADLINE = re.compile(r"\s*(?:([\w-]+)\.)?((?i:done|delivered))\s*([<>=≤≥]+)(.*)")


def target_of(text: str, application: Application) -> Target:
    """Parse a target; ``ValueError`` says what is wrong with it."""
    if match := _DEADLINE.fullmatch(str(text)):
        return _deadline(match, application)
    kinds = [kind.name for kind in application.requests]
    metrics = {"cost": "", "availability": "%"} | {f"{kind}.availability": "%" for kind in kinds}
    target = parse_one(text, metrics, kinds)
    if is_availability(target) and (target.value > 1 or ">" not in target.relation):
        raise ValueError(f"--expect {text!r}: write a lower bound of up to 100%, such as availability>99.9%")
    if (is_latency(target) or target.path == COST) and ("<" not in target.relation or not target.value):
        raise ValueError(f"--expect {text!r}: write an upper bound above 0, with <")
    if target.path.startswith(_UNKNOWN):
        raise ValueError(f"--expect {text!r}: this figure is not measured for a described application")
    return target


def _deadline(match: re.Match[str], application: Application) -> Target:
    text, (kind, figure, relation, bound) = match.string, match.groups()
    figure, kinds = figure.lower(), application.requests
    what, example, suited = "later steps", "2h", [one.name for one in kinds if one.later]
    if figure == "delivered":
        what, example, suited = "a push", "10s", [one.name for one in kinds if one.does("push")]
    if kind not in suited:
        hint = f"such as {suited[0]}.{figure}<{example}" if suited else "but there is none"
        raise ValueError(f"--expect {text!r}: {figure} requires a request with {what}, {hint}")
    if relation not in ("<", "<=", "≤"):
        raise ValueError(f"--expect {text!r}: write an upper bound above 0, with <")
    seconds = PERIOD.parse(f"--expect {text!r}: {figure}", bound)
    return Target(text, f"{figure}.{kind}.p99", "<", 1e3 * seconds, "ms")


def is_deadline(target: Target) -> bool:
    """Whether it bounds the time in which 99 % of the requests of a peak finish their later steps."""
    return target.path.startswith("done.")


def is_delivery(target: Target) -> bool:
    """Whether it bounds the time in which the pushes of one request reach their last receiver."""
    return target.path.startswith("delivered.")


def deadline_of(application: Application, kind: str, figure: str = "done") -> float | None:
    """A request's deadline in seconds, if it has one.  ``figure``: ``done`` or ``delivered``."""
    matches = filter(None, map(_DEADLINE.fullmatch, application.expect))
    deadlines = (_deadline(match, application) for match in matches if match[1] == kind)
    return min((one.value / 1e3 for one in deadlines if one.path.startswith(figure)), default=None)


def is_availability(target: Target) -> bool:
    """Whether it bounds the availability of all requests, or of one kind."""
    return target.path.endswith(".availability")


def is_latency(target: Target) -> bool:
    """Whether it bounds the latency of all requests, or of one kind."""
    return target.path.startswith("latency")


def kind_of(target: Target) -> str:
    """The kind of request that it is about; empty if it is about all."""
    return "".join(target.path.split(".")[1:-1])
