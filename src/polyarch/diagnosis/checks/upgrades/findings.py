"""Makes a finding of all faults that have the same error."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core.redaction import redacted_data
from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.checks.upgrades.plays import Fault, Play
from polyarch.diagnosis.checks.upgrades.references import Versions
from polyarch.diagnosis.copy.scenario import Deploy, Locate, NoStart, Steps
from polyarch.diagnosis.engine.steps import Report
from polyarch.diagnosis.findings.record import Location, Moment, Severity
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.sandbox.versions.merging import OLD

_LONGEST = 200
"""Characters of an error that are quoted."""


class Setting(NamedTuple):
    """The words for the faults of one play."""

    title: str
    when: str
    """The beginning of a sentence."""
    advice: Callable[[Versions, Fault], str]
    severity: Severity = "error"
    stage: str = ""
    """If it is not that of the play."""


def report(known: Versions, play: Play, faults: Sequence[Fault], setting: Setting) -> Steps[None]:
    """A fault without an error of its own mostly follows from an earlier one."""
    groups: dict[str, list[Fault]] = {}
    for fault in faults:
        cause = _cause(known, fault) if fault.error or not groups else next(iter(groups))
        groups.setdefault(cause, []).append(fault)
    for cause, group in groups.items():
        first = group[0]
        process, call = _culprit(play, first)
        found = finding(
            [fault.difference for fault in group],
            cause=cause,
            service=service_of(process),
            severity=setting.severity,
            title=setting.title,
            evidence=_evidence(first, setting, process),
            advice=setting.advice(known, first),
        )
        lines = () if cause in known.reported else (yield from _lines(play, first, process, call))
        known.reported.add(cause)
        told = call or Call(first.turn.step.name, service_of(process), "", "")
        story = (Moment(actor=_name(process), call=told, locations=lines),) if lines or first.refusal else ()
        yield Report(
            replace(found, move=setting.stage, call=str(call or ""), story=story, locations=lines[:1])
        )


def _lines(play: Play, fault: Fault, process: str, call: Call | None) -> Steps[tuple[Location, ...]]:
    outcome = fault.difference.outcome
    try:
        if call:
            yield Deploy(outcome.before, play.processes)
    except NoStart:  # the control has stopped an old worker for good
        call = None
    return (yield from Locate(outcome, fault.turn.instance, process, fault.logs.get(process, ""), call))


def _cause(known: Versions, fault: Fault) -> str:
    """The same in each run, and for each statement that misses one column."""
    if name := known.changed_name_in(fault.error):
        return f"schema {name}"
    return re.sub(r"\b[\w-]*\d[\w-]{3,}|\b\d+\b", "*", redacted_data(fault.error)[:_LONGEST]) or "differs"


def _name(process: str) -> str:
    return f"{'old' if process.endswith(f'-{OLD}') else 'new'} {service_of(process)}"


def _culprit(play: Play, fault: Fault) -> tuple[str, Call | None]:
    """The process that has got the error, or has logged it, and its last call before that."""
    calls = [timed.call for timed in fault.difference.outcome.seen.calls if timed.asked and timed.answered]
    call: Call | None
    if fault.refusal and not any(service_of(name) == fault.refusal[0].callee for name in fault.logs):
        service, call = fault.refusal[0].caller, fault.refusal[0]
    else:
        last = calls[-1].caller if calls else fault.turn.step.service
        service = service_of(next(iter(fault.logs), f"{last}-0"))
        own = [
            call for call in calls if call.caller == service and " " in call.name and call.callee != SQLITE
        ]
        call = own[-1] if own and fault.logs else None
    running = [name for name in play.processes if service_of(name) == service]
    chosen = f"{service}-{fault.turn.instance}"
    return (running[0] if running and chosen not in running else chosen), call


def _evidence(fault: Fault, setting: Setting, process: str) -> str:
    age = "old" if fault.turn.version == OLD else "new"
    said = f"{setting.when}, the {age} version's {fault.difference.clause}."
    if fault.refusal:
        said += f" {fault.refusal[0].callee} says: {redacted_data(fault.error).rstrip('.')}."
    elif fault.error:
        said += f" The {_name(process)} logs: {redacted_data(fault.error)[:_LONGEST].rstrip('.')}."
    return said
