"""Says which calls were hit, which writes were compared, and what the experiments could not see."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from polyarch.diagnosis.checks.writes.calls.findings import clause
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Journey, Request
from polyarch.diagnosis.findings.request_names import is_listed
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.call_records import (
    PROMISED,
    CallResult,
    Calls,
    Gap,
    RequestCalls,
    Struck,
    Writes,
)
from polyarch.diagnosis.oracle.checkers.accounting import Write, account
from polyarch.diagnosis.oracle.checkers.work import differences
from polyarch.diagnosis.oracle.observation import Context, Observation
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.runtimes.links.protocols.names import OPAQUE, may_write

_WHY = {"late": "its work still waited in a queue", "missed": "the call could not be found again"}


def coverage(journey: Journey, notes: Notes) -> Calls:
    """The record of the faults that this copy has made."""
    results = notes.of(Result)
    own = {*notes.requests, *(result.request for result in results)}
    requests = [write for write in notes.writes if write in own and write.calls]
    single = [one for one in results if len(one.aims) == 1 and not one.is_retry]
    writes, gaps = accounted(notes.requests)
    found = Calls(
        requests=tuple(of_request(one, [r for r in single if r.request is one]) for one in requests),
        hit=len({(one.request, one.aims[0].call) for one in single if one.outcome != "missed"}),
        judged=sum(one.judgement.unknown != {*PROMISED} for one in results),
        limits=tuple(dict.fromkeys((*_notes(journey, single), *_indistinct(requests)))),
        writes=writes,
    )
    return found.with_gaps([*gaps, *_doubts([one for one in results if len(one.aims) == 1])])


def accounted(
    requests: Iterable[Request], unlearned: Iterable[tuple[str, Write]] = ()
) -> tuple[Writes, list[Gap]]:
    """The sum of all writes, and a gap for each that is not visible.  ``unlearned``: further ones."""
    writes = list[tuple[str, Write]]()
    distinct = {(request.name, request.label, *request.calls): request for request in requests}
    for request in distinct.values():
        for one in account(request.usual):
            kinds = tuple(kind for kind in one.unknown if kind != "lost" or not request.usual.is_read_back)
            writes.append((request.name, one._replace(unknown=kinds)))
    writes += unlearned
    states, hidden = (
        Counter(one.state for _, one in writes),
        [one for one in writes if one[1].state == "hidden"],
    )
    gaps = [
        Gap(
            name,
            one.unknown,
            f"A write of {name} is not visible: {one.why.rstrip('.')}.",
            (one.ignore,),
        )
        for name, one in hidden
    ]
    gaps += (gap for request in distinct.values() for gap in _untraced(request))
    where = tuple(dict.fromkeys(one.service for _, one in hidden))
    return Writes(states["compared"], states["ignored"], states["hidden"], where), gaps


def _untraced(request: Request) -> Iterator[Gap]:
    """For rows of SQLite that have changed in no transaction that was seen."""
    usual, obstacles = request.usual, request.route.observer.sqlite.obstacles
    rows = (one.kind.place for one in usual.stored.patterns if one.kind.unit == "row")
    place = next((one for one in rows if not usual.has_calls_to(one)), None)
    if place and request.name not in usual.context.ignored:
        refused = (name for name in place.store.split("+") if name in obstacles)
        reasons = (f"{name} cannot be traced ({obstacles[name]})" for name in refused)
        why = next(reasons, "no SQLite transaction could be matched to it")
        yield Gap(
            request.name, (*PROMISED, RACE), f"The write of {request.name} to {place} was not tested: {why}."
        )


def unmatched_once(context: Context, calls: Calls) -> Iterator[str]:
    """A warning for each entry of ``once`` that names no write."""
    names = [*(write.request for write in calls.tested), *(write.request for write in calls.requests)]
    for entry in context.once:
        if not any(is_listed(name, [entry]) for name in names):
            yield f"the entry {entry!r} of once matches no write of this run"


def of_request(request: Request, results: Sequence[Result]) -> RequestCalls:
    """The record of its calls, with the faults that have struck them."""
    calls = (
        CallResult(
            call=call, begin_ms=round(1e3 * timed.begin, 2), end_ms=round(1e3 * timed.end, 2),
            struck=tuple(_struck(one) for one in results if one.aims[0].call == call),
        )
        for call, timed in request.calls.items()
    )  # fmt: skip
    effect = {one.figure: one.usual for one in differences(request.usual, Observation())}
    return RequestCalls(request=request.name, calls=tuple(calls), effect=effect)


def _struck(one: Result) -> Struck:
    return Struck(
        fault=one.aims[0].way, outcome=one.outcome, confirmed=one.confirmed,
        changes=differences(one.request.usual, one.seen) if one.judgement.wrong else (),
        note=one.judgement.note or one.seen.note,
    )  # fmt: skip


def _doubts(results: Sequence[Result]) -> Iterator[Gap]:
    """One for each request and reason."""
    reasons: dict[object, list[Result]] = {}
    for one in results:
        found = one.judgement
        if found.unknown and (found.outcome != "missed" or may_write(one.aims[0].call.name)):
            entries = frozenset(item.ignore for item in found.doubts[:1])
            reasons.setdefault(
                (one.request.name, found.note or _WHY.get(found.outcome) or entries), []
            ).append(one)
    for first, *others in reasons.values():
        found, every = first.judgement, (first, *others)
        shown = " and ".join(item.clause for item in found.doubts[:2])
        why = (
            found.note
            or _WHY.get(found.outcome)
            or f"{shown or 'its work is incomplete'}, which may be intended"
        )
        why += f" ({shown})" if found.note and shown else ""
        more = f" The same goes for {counted(len(others), 'other fault')}." if others else ""
        when = clause(first.request, first.aims[0]) + (" and the user tries again" if first.is_retry else "")
        kinds = {kind for one in every for kind in one.judgement.unknown if kind != "lost" or not one.found}
        entries_ = dict.fromkeys(item.ignore for one in every for item in one.judgement.doubts if item.ignore)
        yield Gap(
            first.request.name, tuple(kind for kind in PROMISED if kind in kinds),
            f"It is unknown what happens if {when}: {why}.{more}", tuple(entries_),
        )  # fmt: skip


def _notes(journey: Journey, results: Sequence[Result]) -> Iterator[str]:
    if patient := list(dict.fromkeys(one.seen.note for one in results if one.seen.note)):
        yield f"Held replies were delivered in the end: {'; '.join(patient)}."
    services = journey.observer.subject.services
    ended = (service_of(ending.process) for ending in journey.observer.endings)
    for name in (name for name in ended if not services[name].restarts):
        yield f"{name} exited after a failed call, and Polyarch started it again before comparing the data."


def _indistinct(requests: Sequence[Request]) -> Iterator[str]:
    for request in requests:
        opaque = Counter(f"{one.caller} to {one.callee}" for one in request.calls if one.name in OPAQUE)
        for link in (link for link, n in opaque.items() if n > 1):
            yield f"The calls of {request.name} from {link} could be told apart only by their order."
