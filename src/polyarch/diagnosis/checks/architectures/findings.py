"""Makes one finding of all the steps that have the same cause."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from polyarch.diagnosis.checks.architectures.unchanged import Difference
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.findings.record import Finding, Kind, Moment, Severity
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.usual.facts import Place

_NAMED = 3
"""More names would not read as a sentence."""


def finding(
    differences: Sequence[Difference], *, cause: str, title: str, evidence: str, advice: str,
    kind: Kind = "down", severity: Severity = "error", call: Call | None = None, service: str = "",
) -> Finding:  # fmt: skip
    """``evidence`` is about the first difference.  ``call``: the cause, whose line is sought."""
    pages = tuple(dict.fromkeys(difference.step.name for difference in differences))
    service = service or (call.caller if call else _program_behind(differences[0]))
    if differences and _shows_other_numbers(differences[0]):
        advice += f" If this page is about its own process, set ignore: [{pages[0]}] in polyarch.yaml."
    further = {one.step.name: one for one in differences if one.step.name != pages[0]}
    of_rows = [one for one in further.values() if one.rows and not one.page][: _NAMED - 1]
    for difference in of_rows:  # each may be another piece of lost work
        evidence += f" {further.pop(difference.step.name).clause}."
    if further:
        evidence += f" A difference also showed in {some(further)}."
    return Finding(
        kind=kind, part=service, service=service, fault="", cause=cause, severity=severity, title=title,
        evidence=evidence, advice=advice, repeat="", request=pages[0] if pages else "", pages=pages,
        call=str(call or ""), story=(Moment(actor=service, call=call),) if call else (),
    )  # fmt: skip


def _shows_other_numbers(difference: Difference) -> bool:
    """As a health check does, which tells its uptime without asking any store."""
    words = (*difference.page.missing, *difference.page.surplus) if difference.page else ()
    is_alone = difference.step.is_read and not difference.step.calls
    return is_alone and bool(words) and all(word[-1:].isdigit() for word in words)


def _program_behind(difference: Difference) -> str:
    """The service that does a step's work, which may stand behind a proxy."""
    statements = [call for call in difference.step.calls if " " in call.name]
    call = skipped_call(difference) or next(reversed(statements), None)
    return call.caller if call else difference.step.service


def skipped_call(difference: Difference) -> Call | None:
    """The first usual call that the step no longer makes."""
    made = {timed.call for timed in difference.outcome.seen.calls}
    return next((call for call in difference.step.calls if " " in call.name and call not in made), None)


def call_naming(step: Shown, places: Collection[Place]) -> Call | None:
    """The first call of a step that reads or writes in one of these places."""
    return next((call for call in step.calls if any(place.is_named_by(call) for place in places)), None)


def some(names: Iterable[str]) -> str:
    """``a, b, c and 4 more``"""
    every = [*dict.fromkeys(names)]
    if len(every) > _NAMED + 1:
        every[_NAMED:] = [f"{len(every) - _NAMED} more"]
    return " and ".join(filter(None, [", ".join(every[:-1]), *every[-1:]]))
