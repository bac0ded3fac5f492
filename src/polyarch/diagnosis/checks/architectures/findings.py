"""Makes one finding of all the steps that have the same cause."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from polyarch.diagnosis.checks.architectures.unchanged import Difference
from polyarch.diagnosis.findings.record import Finding, Kind, Moment, Severity
from polyarch.diagnosis.oracle.aims import Call

_NAMED = 3
"""More names would not read as a sentence."""
_SHORT = 5
"""The last call of a longer request is mostly a template's, and far from its handler."""


def finding(
    differences: Sequence[Difference], *, cause: str, title: str, evidence: str, advice: str,
    kind: Kind = "down", severity: Severity = "error", call: Call | None = None, service: str = "",
) -> Finding:  # fmt: skip
    """``evidence`` is about the first difference.  ``call``: the one whose line is sought."""
    pages = tuple(dict.fromkeys(difference.step.name for difference in differences))
    call = call or (_telling_call(differences[0]) if differences else None)
    service = service or (call.caller if call else differences[0].step.service)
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


def _telling_call(difference: Difference) -> Call | None:
    """The first usual call that the step no longer makes, or else its last one."""
    made = {timed.call for timed in difference.outcome.seen.calls}
    usual = [call for call in difference.step.calls if " " in call.name]
    return next((call for call in usual if call not in made), usual[-1] if 0 < len(usual) <= _SHORT else None)


def some(names: Iterable[str]) -> str:
    """``a, b, c and 4 more``"""
    every = [*dict.fromkeys(names)]
    if len(every) > _NAMED + 1:
        every[_NAMED:] = [f"{len(every) - _NAMED} more"]
    return " and ".join(filter(None, [", ".join(every[:-1]), *every[-1:]]))
