"""Breaks one call of a request.  The request must do all of its work once, or none behind an error."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.between_services import calls_for
from polyarch.diagnosis.checks.writes.calls.combining import pairs_of_faults
from polyarch.diagnosis.checks.writes.calls.findings import crash_risk, finding_of, mail_risk
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.calls.strikes import strike
from polyarch.diagnosis.checks.writes.kind import BETWEEN, EXTRAS, OWN, ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.findings.damage import merged_by
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import (
    AT_CALLS,
    BETWEEN_SERVICES,
    HELD,
    KILLED,
    LATE,
    LOST_REPLY,
    LOST_REQUEST,
    REFUSED,
    Aim,
    Call,
)
from polyarch.diagnosis.oracle.call_records import PROMISED, WRONG
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.oracle.usual.facts import Kind, place_of
from polyarch.diagnosis.oracle.usual.statements import transactions_of
from polyarch.runtimes.links.protocols.names import OPAQUE

_MANY = 8
"""If a request has more writes, ``--quick`` breaks only the last of each transaction, and its commit."""
_ALIKE = 3
"""Of the calls in a loop, so many are struck, and the last."""


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """The calls to caches come last."""
    if saved := notes.scope.faults:
        if saved[0].call in write.calls:
            yield Inquiry(write, partial(_repeat, notes, write), saved[0], lane=OWN, is_first=True)
        return
    wanted = sorted(aims(notes, write), key=lambda aim: _writes_only_doubtful_data(write, aim))
    lanes = [_lane_of(notes, write, aim) for aim in wanted]
    for number, (aim, lane) in enumerate(zip(wanted, lanes)):
        yield Inquiry(
            write,
            partial(_break_call, notes, write, aim),
            aim,
            lane=lane,
            is_first=lane == OWN and OWN not in lanes[:number],
            is_extra=lane == EXTRAS,
        )
    if notes.scope.searches:
        yield Inquiry(write, partial(_combine, notes, write), sums_up=True, is_extra=True)


def aims(notes: Notes, write: Request) -> list[Aim]:
    """The wanted faults."""
    possible = (Aim(call, way) for way in notes.scope.ways_at_calls for call in write.calls)
    return [aim for aim in possible if _is_wanted(notes, write, aim)]


def _lane_of(notes: Notes, write: Request, aim: Aim) -> str:
    if aim.way in (REFUSED, KILLED):
        return BETWEEN
    is_plain = aim.way == LATE or (aim.way != HELD and write.usual.may_write(aim.call))
    return EXTRAS if notes.scope.has_extras and not is_plain else OWN


def _is_wanted(notes: Notes, request: Request, aim: Aim) -> bool:
    scope, usual, call = notes.scope, request.usual, aim.call
    possible = request.calls[call].ways
    twins = {aim.part, *(service_of(process) for process, name in notes.services.items() if name == aim.part)}
    if aim.way not in possible or (scope.parts and not twins & {*scope.parts}):
        return False
    if scope.written and aim.way == scope.written.way and scope.written.names(str(call)):
        return True
    is_selective = aim.way in (REFUSED, LATE) or (scope.quick and aim.way in BETWEEN_SERVICES)
    if is_selective and not scope.call:
        is_chosen = not scope.only or (aim.part, aim.way) in scope.only
        return is_chosen and call in calls_for(aim.way, usual)
    if scope.quick and (not usual.may_write(call) or (aim.way == LOST_REQUEST and LOST_REPLY in possible)):
        return False
    if scope.call:
        return scope.is_the_call(str(call))
    if scope.only and (aim.part, aim.way) not in scope.only:
        return False
    if scope.quick and _follows_a_call_to_a_cache(request, call):
        return False
    is_long = scope.quick and len(usual.writes) > _MANY
    if is_long and call in usual.early_in_a_transaction:
        return False
    alike = 1 if is_long else _ALIKE
    is_in_a_loop = call.occurrence > alike and _next(call) in request.calls
    return not is_in_a_loop or call.name in (*OPAQUE, "EXECUTE")


def _follows_a_call_to_a_cache(request: Request, call: Call) -> bool:
    """A failing cache can end a request between two writes, but any of its calls there does the same."""
    usual = request.usual
    if not usual.only_caches(call):
        return False
    writes = [*filter(usual.may_write, request.calls)]
    earlier = writes[: writes.index(call)]
    return bool(earlier) and usual.only_caches(earlier[-1])


def _writes_only_doubtful_data(request: Request, aim: Aim) -> bool:
    usual = request.usual
    own = [work for work in usual.stored.patterns if work.kind.place.is_named_by(aim.call)]
    return bool(own) and all(map(usual.is_doubtful, own))


def _next(call: Call) -> Call:
    return replace(call, occurrence=call.occurrence + 1)


def _break_call(notes: Notes, request: Request, aim: Aim) -> Steps[Conclusion]:
    results = notes.of(Result)
    wedged = {result.aims[0].call.caller for result in results if result.seen.recovery.cure == "restart"}
    if notes.scope.quick and aim.call.caller in wedged:  # each further call would cost another long wait
        why = f"{aim.call.caller} stops working after a failed call, so --quick left out its others"
        notes.add(Result(request, Observation(aims=(aim,), hit=False, gap=why)))
        return Finished()
    earlier = [result for result in results if result.request is request and result.aims[0].way == LOST_REPLY]
    has_failed = any(result.aims[0].call == aim.call and result.outcome in WRONG for result in earlier)
    if notes.scope.quick and aim.way == LATE and has_failed:
        return NotApplicable()  # its caller mishandles a failure there anyway, and a timeout takes long
    result = yield from strike(notes, request, [aim])
    if notes.scope.quick and aim.way == LOST_REPLY and _may_differ_if_lost(result, earlier):
        yield from strike(notes, request, [Aim(aim.call, LOST_REQUEST)])
    return Finished()


def _repeat(notes: Notes, request: Request) -> Steps[Conclusion]:
    yield from strike(notes, request, notes.scope.faults)
    return Finished()


def _combine(notes: Notes, request: Request) -> Steps[Conclusion]:
    own = [result for result in notes.of(Result) if result.request is request]
    for pair in pairs_of_faults(own, notes.scope.ways_at_calls):
        yield from strike(notes, request, pair)
    return NotApplicable()


def _may_differ_if_lost(result: Result, earlier: Sequence[Result]) -> bool:
    """Whether a lost request may show more than this lost reply and the earlier ones have."""
    request, call = result.request, result.aims[0].call
    if call not in request.calls or not request.calls[call].asked:
        return False
    made, usual = ([other.name for other in calls] for calls in (result.calls, request.calls))
    if result.confirmed and made.count(call.name) > usual.count(call.name):
        return False  # a lost request would be sent again too
    if _was_rolled_back(result):
        return False
    if _work_without_calls(result) - (_work_without_calls(earlier[-1]) if earlier else set()):
        return True  # only a lost request ends it between that file and this statement
    # The request went on after the fault at its previous write, so it has not yet ended between the two.
    went_on = bool(earlier) and earlier[-1].confirmed and request.usual.is_awaited(call)
    # The caller has neither retried nor complained, so it may not notice a lost request either.
    is_unnoticed = result.confirmed and _next(call) not in result.calls
    return went_on or is_unnoticed


def _work_without_calls(result: Result) -> set[Kind]:
    usual = result.request.usual
    kinds = {fact.kind for fact in usual.facts(result.seen) if not usual.is_doubtful(fact)}
    return {kind for kind in kinds if kind.unit in ("file", "line") and kind.place in usual.stored.places}


def _was_rolled_back(result: Result) -> bool:
    """A broken connection ends its transaction, whether or not the statement has arrived."""
    call = result.aims[0].call
    has_stayed = any(place_of(change).is_named_by(call) for change in result.seen.changes)
    return call in transactions_of(result.request.calls) and not has_stayed


def findings(notes: Notes, confirmed: Sequence[Finding]) -> list[Finding]:
    """The first for each place, request and cause, beginning with those about a visit's own rows.  Results
    are judged anew, since more is known by now.  A baseline is compared with each call."""
    results, repeat = notes.of(Result), notes.scope.repeat
    plain = {(result.aims, result.outcome) for result in results if not result.is_retry}
    every: list[Finding | None] = []
    for result in sorted(results, key=lambda result: result.is_minor):
        if result.outcome in WRONG and not (result.is_retry and (result.aims, result.outcome) in plain):
            every.append(finding_of(result, repeat))
    every += (risk(result, repeat) for risk in (mail_risk, crash_risk) for result in results)

    def gist(finding: Finding) -> object:
        return finding.place, finding.request, finding.cause, finding.call if notes.scope.baseline else ""

    return merged_by(gist, filter(None, every))


KIND = ExperimentKind(
    name=AT_CALLS,
    decides=PROMISED,
    is_wanted=lambda scope: bool(scope.ways_at_calls),
    inquiries=inquiries,
    way=LOST_REPLY,
    rank=1,
    is_essential=True,
    findings=findings,
)
