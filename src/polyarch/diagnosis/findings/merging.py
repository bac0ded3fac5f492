"""Makes one record of those of several copies."""

from __future__ import annotations

import functools
from collections.abc import Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.diagnosis.findings.record import RACE_ERROR, REPEATED_AMOUNT, Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import AT_A_CALL
from polyarch.diagnosis.oracle.call_records import Calls, RequestCalls
from polyarch.own_systems.requests.job import ACCEPTED, CONFIRMED

UNMATCHED = "of ignore matches nothing that this run has seen"


def merged(first: Diagnosis, others: Sequence[Diagnosis], order: Sequence[tuple[str, str]]) -> Diagnosis:
    """``order``: the experiments, as one copy would have run them."""
    if not others:
        return first
    every, turns = [first, *others], {place: at for at, place in enumerate(order)}

    def joined(field: str) -> list[Any]:
        return [one for record in every for one in getattr(record, field) or ()]

    def in_turn(field: str, part: str, way: str) -> tuple[Any, ...]:
        return tuple(
            sorted(
                joined(field),
                key=lambda one: turns.get((getattr(one, part), getattr(one, way, "pause")), len(turns)),
            )
        )

    counts = [one.writes_checked for one in every if one.writes_checked is not None]
    lost, calls = sum(one.writes_lost for one in every), first.calls
    if calls is not None:
        calls = _merged_calls(calls, [one.calls for one in others if one.calls])
    verdicts = combined(
        [*first.run.verdicts, *(v for one in others for v in one.run.verdicts if v.name != ACCEPTED)]
    )
    missing = f"{lost} of {sum(counts)} confirmed writes are missing"
    verdicts = [
        replace(v, detail=missing) if v.name == CONFIRMED and (lost or v.holds) else v for v in verdicts
    ]
    exercised = {part.name for part in joined("parts") if part.exercised}
    return replace(
        first, failures=in_turn("failures", "role", "way"), events=in_turn("events", "role", "way"),
        needs=in_turn("needs", "part", "fault"), timeouts=in_turn("timeouts", "part", "fault"),
        findings=ranked(in_turn("findings", "part", "fault")),
        parts=tuple(replace(part, exercised=part.name in exercised) for part in first.parts),
        remarks=tuple(dict.fromkeys([*first.remarks, *(r for r in joined("remarks") if UNMATCHED not in r)])),
        undecided=tuple(dict.fromkeys(joined("undecided"))),
        writes_checked=sum(counts) if counts else None, writes_lost=lost, calls=calls, copies=len(every),
        stores_checked={name: held for one in every for name, held in one.stores_checked.items()},
        power_cuts={name: said for one in every for name, said in one.power_cuts.items()},
        workers_unchecked=any(one.workers_unchecked for one in every),
        run=replace(first.run, verdicts=tuple(verdicts)),
    )  # fmt: skip


def _merged_calls(first: Calls, others: Sequence[Calls]) -> Calls:
    """Each copy has compared the totals of its own loads."""
    found = replace(first, loads=first.loads + sum(calls.loads for calls in others))
    return found.with_gaps(gap for calls in others for gap in calls.gaps if gap not in first.gaps)


def combined_calls(of_each_copy: Sequence[Calls]) -> Calls:
    """The record of copies that have shared the writes of a journey.  Two may have struck the same write."""
    if len(of_each_copy) == 1:
        return of_each_copy[0]
    calls = functools.reduce(Calls.plus, of_each_copy)
    by_name: dict[str, list[RequestCalls]] = {}
    for request in calls.requests:
        by_name.setdefault(request.request, []).append(request)
    requests = tuple(with_faults_of(same[0], same[1:]) for same in by_name.values())
    return replace(
        calls,
        requests=requests,
        hit=calls_hit(requests),
        limits=tuple(dict.fromkeys(calls.limits)),
        gaps=tuple(dict.fromkeys(calls.gaps)),
        unjudged=tuple(dict.fromkeys(calls.unjudged)),
        raced_workers=tuple(sorted({*calls.raced_workers})),
    )


def with_faults_of(request: RequestCalls, others: Sequence[RequestCalls]) -> RequestCalls:
    """The record of a request, with the faults that other copies have made at its calls."""
    every = [request, *others]
    struck = {(one.call, s.fault): s for r in reversed(every) for one in r.calls for s in one.struck}
    results = (
        replace(one, struck=tuple(struck[one.call, way] for way in AT_A_CALL if (one.call, way) in struck))
        for one in request.calls
    )
    return replace(request, calls=tuple(results))


def calls_hit(requests: Sequence[RequestCalls]) -> int:
    """The number of calls that a fault has struck."""
    return sum(any(s.outcome != "missed" for s in call.struck) for one in requests for call in one.calls)


def combined(verdicts: Iterable[Verdict]) -> list[Verdict]:
    """One of each name: broken outranks unknown, which outranks holds."""
    by_name: dict[str, list[Verdict]] = {}
    for verdict in verdicts:
        by_name.setdefault(verdict.name, []).append(verdict)
    return [
        max(those, key=lambda one: (one.broken, one.holds is False, one.undecided, one.holds is None))
        for those in by_name.values()
    ]


def ranked(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """The worst first.  Wrong totals are left out if a fault at one call, or a read-back, shows the same.  A
    loss stays, or its experiment would look harmless.  An error also stands for the warning about a plain
    repeat of its request, but no warning stands for an error."""
    errors = [finding for finding in findings if finding.severity == "error"]

    def is_explained(one: Finding) -> bool:
        if one.cause == REPEATED_AMOUNT:
            return any((error.kind, error.request) == (one.kind, one.request) for error in errors)
        others = (other for other in errors if other.kind == one.kind and other.cause != "totals")
        return one.cause == "totals" and any(
            other.place == one.place or (other.call and one.kind != "lost" and other.request in one.evidence)
            for other in others
        )

    def turn(one: Finding) -> tuple[object, ...]:
        # A crash is easier to understand from a plain outage than from a fault at one call.
        return (
            one.severity == "warning",
            not one.afterwards,
            one.rank,
            one.cause == RACE_ERROR,
            not one.surprises,
            bool(one.call) and one.cause == "no-restart-policy",
        )

    return tuple(sorted((one for one in dict.fromkeys(findings) if not is_explained(one)), key=turn))
