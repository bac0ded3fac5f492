"""Decides whether a later run shows a finding again, rules it out, or does neither."""

from __future__ import annotations

from polyarch.core.redaction import redacted
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline import unmeasured
from polyarch.diagnosis.findings.baseline_of_rows import is_ruled_out, with_the_same_cause
from polyarch.diagnosis.findings.damage import BYPASSED
from polyarch.diagnosis.findings.of_outages import REPLACE
from polyarch.diagnosis.findings.record import INVARIANT, OF_WRITES, REPEATED_AMOUNT, Diagnosis, Finding
from polyarch.diagnosis.findings.request_names import is_called
from polyarch.diagnosis.oracle.aims import BETWEEN_SERVICES, LOST_REPLY, LOST_REQUEST, RACE, TIMERS
from polyarch.diagnosis.oracle.call_records import PROMISED, Calls
from polyarch.diagnosis.oracle.passages import NO_SLOW_TIMER, OF_TIME

_OF_INSTANCES_IN_TIME = "timer-", "both-timers", "lease-expires", "clock-skew"
"""How the causes begin that only a moved clock can rule out: in a plain break, and in an architecture."""


def recurrences(old: Finding, found: Diagnosis) -> list[Finding]:
    """The findings that show it again, also at another call."""
    if old.move:
        return with_the_same_cause(old, found)
    if old.cause == "new-dependency":  # without a baseline, that is a need and not a finding
        needs = {
            (redacted(n.request), n.part, n.fault) for n in found.needs if n.effect in ("fails", "hangs")
        }
        return [old] if (old.request, old.part, old.fault) in needs else []
    return [one for one in found.findings or () if _is_same(old, one)]


def _is_same(old: Finding, new: Finding) -> bool:
    has_its_cause = (old.cause, old.service) == (new.cause, new.service)
    if old.cause == INVARIANT:
        return new.cause == INVARIANT
    if new.cause == REPEATED_AMOUNT != old.cause:  # a repaired retry leaves a plain repeat as it is
        return False
    if old.call and old.kind in OF_WRITES:
        return old.kind == new.kind and _is_about(old, new.request)
    if old.call:  # an older record names a service's crash for only one of its requests
        has_its_cause = has_its_cause and (not old.damage or is_called(new.request, old.request))
        return has_its_cause or (old.kind == new.kind != "risk" and is_called(new.request, old.request))
    if old.kind in PROMISED:  # under load, chance decides which experiment shows it
        return old.kind == new.kind
    if (old.part, old.fault) != (new.part, new.fault):
        return False
    if old.kind == "stuck" or not old.surprises:
        return new.kind in (old.kind, "stuck")
    return has_its_cause and old.request in ("", redacted(new.request))


def _is_about(finding: Finding, request: str) -> bool:
    return any(is_called(request, stored) for stored in (finding.request, finding.other) if stored)


def has_lost_its_check(old: Finding, found: Diagnosis) -> bool:
    """Whether what took a race to get past a refusal now succeeds without one."""
    if BYPASSED not in old.damage or recurrences(old, found):
        return False
    data = {*old.damage} - {BYPASSED}
    for pair in (found.calls or Calls()).unguarded:
        is_the_pair = is_called(pair.first, old.request) and is_called(pair.second, old.other)
        if is_the_pair and (pair.first != pair.second or (data and data <= {*pair.doubled})):
            return True
    return False


def is_gone(old: Finding, found: Diagnosis) -> bool:
    """Whether its experiment was made again, could have shown it, and did not."""
    if found.interrupted or recurrences(old, found) or has_lost_its_check(old, found):
        return False
    if old.move or found.moves:
        rows = (row for row in found.moves if row.name == old.move)
        if old.cause.startswith(_OF_INSTANCES_IN_TIME) and any(NO_SLOW_TIMER in row.because for row in rows):
            return False
        return is_ruled_out(old, found)
    if old.cause.startswith(OF_TIME):
        has_passed = TIMERS in (found.calls or Calls()).made
        return has_passed and (not old.call or _was_request_tested(old, found))
    if old.cause == INVARIANT:
        held = [one.holds for one in found.run.verdicts if one.name.startswith("invariant ")]
        return bool(held) and all(held) and not found.undecided
    return _was_request_tested(old, found) if old.call else _was_part_tested(old, found)


def _was_request_tested(old: Finding, found: Diagnosis) -> bool:
    tested = [one for one in (found.calls or Calls()).kinds_of_write if _is_about(old, one.request)]
    if old.kind not in OF_WRITES:
        if old.fault == RACE:
            return any(found.verdict(write.request, RACE) == "ok" for write in tested)
        return any(one.faults for one in tested)
    verdicts = {found.verdict(one.request, old.kind) for one in tested}
    own = {found.verdict(one.request, old.kind) for one in tested if is_called(one.request, old.request)}
    cleared = {"ok", "again"}
    # A race counts only for the request that is held.
    return bool(own) and own <= cleared and verdicts <= {*cleared, "untried"}


def _was_part_tested(old: Finding, found: Diagnosis) -> bool:
    if old.fault == REPLACE:
        return old.part in found.stores_checked
    if found.undecided or any(one.name == old.part and not one.exercised for one in found.parts):
        return False
    if old.kind in PROMISED:
        has_gaps = old.cause == "totals" and (found.calls or Calls()).unknown(old.kind)
        if (
            has_gaps
            or old.kind in unmeasured(found)
            or (old.cause == "job-taken" and found.workers_unchecked)
        ):
            return False
    if old.cause == "no-timeout":
        return any((one.caller, one.part) == (old.service, old.part) for one in found.timeouts)
    cards = (one for one in found.experiments if (one.role, one.way) == (old.part, old.fault))
    return any(one.working or one.stopped for one in cards)


def repaired(found: Diagnosis, scope: Scope) -> tuple[Finding, ...]:
    """The findings of the baseline that are gone.  A narrower run does not rule out what it left out."""
    baseline = scope.baseline
    if baseline is None or scope.call:
        return ()
    ways = {*scope.ways, RACE} if scope.races else {*scope.ways}

    worse = [new for new in found.findings or () if new.new and new.cause == "half-repeat"]

    def was_tried(one: Finding) -> bool:
        if one.move:
            return True
        if any(_is_about(one, new.request) for new in worse):
            return False
        if scope.parts and one.part not in scope.parts:
            return False
        if one.call and scope.quick:
            is_quick_fault = bool(scope.ways) and one.fault in (LOST_REPLY, LOST_REQUEST, *BETWEEN_SERVICES)
            return baseline.quick and (is_quick_fault or one.fault in ways)
        return one.fault in ways or one.fault == REPLACE

    return tuple(
        one for one in baseline.findings or () if one.surprises and was_tried(one) and is_gone(one, found)
    )
