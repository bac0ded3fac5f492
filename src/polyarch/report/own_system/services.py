"""What stops without which service, and how far retries multiply."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.oracle.aims import LATE
from polyarch.diagnosis.oracle.call_records import Calls, Refusal
from polyarch.report.figures import several

_SERVICES, _REQUESTS = 4, 3
"""Those that a short answer names."""
_MULTIPLIED = 4
"""Attempts for each call from which on they are told.  One layer that tries three times is common."""
_VERBS = {
    "fails": ("fails", "fail"),
    "waits": ("keeps trying", "keep trying"),
    "answers": ("still answers", "still answer"),
}


def service_sentences(found: Diagnosis, *, full: bool) -> Iterator[str]:
    """One for each service that has refused, and the limits of late calls."""
    calls = found.calls or Calls()
    services = [*dict.fromkeys(refusal.service for refusal in calls.refusals)]
    for service in services if full else services[:_SERVICES]:
        yield _without(service, [refusal for refusal in calls.refusals if refusal.service == service], full)
    if not full and services[_SERVICES:]:
        yield f"--full says what stops without {several(services[_SERVICES:])}."
    faults = (fault for request in calls.requests for call in request.calls for fault in call.struck)
    patient = (fault.note for fault in faults if fault.fault == LATE and "did not give up" in fault.note)
    if notes := [*dict.fromkeys(patient)]:
        longer = " --fault-kinds late waits longer." if found.quick else ""
        yield f"No call could come after its timeout where {several(notes)}.{longer}"


def _without(service: str, refusals: Sequence[Refusal], full: bool) -> str:
    clauses = []
    for effect, (singular, plural) in _VERBS.items():
        names = [*dict.fromkeys(refusal.request for refusal in refusals if refusal.effect == effect)]
        if not full and names[_REQUESTS + 1 :]:
            names[_REQUESTS:] = [f"{len(names) - _REQUESTS} other requests"]
        if names:
            clauses.append(f"{several(names)} {plural if names[1:] else singular}")
    sentence = f"While {service} refuses, {'; '.join(clauses)}."
    ended = [refusal for refusal in refusals if refusal.effect != "waits" and refusal.usual]
    worst = max(ended, key=lambda refusal: refusal.attempts / refusal.usual, default=None)
    if worst and worst.attempts >= _MULTIPLIED * worst.usual:
        sentence += (
            f" With retries, one {worst.request} calls it {worst.attempts} times instead of {worst.usual}."
        )
    return sentence
