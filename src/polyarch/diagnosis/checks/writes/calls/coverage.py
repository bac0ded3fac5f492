"""Says which calls were hit, which writes were compared, and what the experiments could not see."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.diagnosis.checks.writes.calls.findings import clause
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.findings.gate import ACCEPTS
from polyarch.diagnosis.findings.merging import UNMATCHED
from polyarch.diagnosis.findings.record import CONFIRMED, REPEATED_AMOUNT, Diagnosis
from polyarch.diagnosis.findings.request_names import is_listed
from polyarch.diagnosis.lab.runner.learning import Learner, Request
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.stores import counted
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
from polyarch.diagnosis.oracle.checkers.loads import LoadChecker
from polyarch.diagnosis.oracle.checkers.work import differences
from polyarch.diagnosis.oracle.observation import Context, Observation
from polyarch.diagnosis.oracle.usual.facts import Place, facts_of
from polyarch.own_systems.workload.job import ONCE
from polyarch.runtimes.links.call_names import OPAQUE, may_write

_WHY = {"late": "its work still waited in a queue", "missed": "the call could not be found again"}


def coverage(runner: VisitRunner, notes: Notes) -> Calls:
    """The record of the faults that this copy has made."""
    learner, results = runner.learner, notes.of(Result)
    own = {*notes.requests, *(result.request for result in results)}
    requests = [write for write in notes.writes if write in own and write.calls]
    single = [one for one in results if len(one.aims) == 1 and not one.is_retry]
    writes, gaps = accounted(learner, notes.scope.takes)
    found = Calls(
        requests=tuple(_of_request(one, [r for r in single if r.request is one]) for one in requests),
        hit=len({(one.request, one.aims[0].call) for one in single if one.outcome != "missed"}),
        judged=sum(one.judgement.unknown != {*PROMISED} for one in results),
        limits=tuple(dict.fromkeys((*runner.limits, *_notes(learner, single), *_indistinct(requests)))),
        writes=writes,
        experiments=runner.performed,
    )
    return found.with_gaps([*gaps, *_doubts([one for one in results if len(one.aims) == 1])])


def with_call_verdicts(found: Diagnosis, learner: Learner, notes: Notes) -> Diagnosis:
    """A confirmed write that its read-back misses fails the run, as it does after any other fault."""
    results = notes.of(Result)
    missed = {str(one.aims[0].call) for one in results if one.outcome == "lost" and one.found == 0}
    verdicts = list(found.run.verdicts)
    if lost := [one for one in found.findings or () if one.kind == "lost" and one.call in missed]:
        verdict = Verdict(
            CONFIRMED,
            False,
            lost[0].evidence,
            promised=not notes.scope.baseline or any(one.new for one in lost),
        )
        if not any(one.name == CONFIRMED and one.broken for one in verdicts):
            verdicts = [*(one for one in verdicts if one.name != CONFIRMED), verdict]
    certain = (finding for finding in found.findings or () if finding.cause != REPEATED_AMOUNT)
    if twice := next((finding for finding in certain if finding.kind == "twice"), None):
        repeated = Verdict(ONCE, False, twice.evidence, promised=False)
        verdicts = [repeated if one.name == ONCE and one.holds else one for one in verdicts]
    if found.calls and (gap := found.calls.unknown("twice")):
        verdicts = [Verdict(ONCE, None, gap) if one.name == ONCE and one.holds else one for one in verdicts]
    remarks = *found.remarks, *unmatched(learner, results), *learner.visitor.changes.remarks
    if found.calls and not notes.scope.has_journey:
        remarks += tuple(unmatched_once(learner.visitor.context, found.calls))
    return replace(found, run=replace(found.run, verdicts=tuple(verdicts)), remarks=remarks)


def accounted(
    learner: Learner, takes: Callable[[Request], bool] = lambda _: True
) -> tuple[Writes, list[Gap]]:
    """The sum of all writes, and a gap for each that is not visible."""
    ignored, writes = learner.visitor.context.ignored, list[tuple[str, Write]]()
    distinct = {(one.name, one.label, *one.calls): one for one in learner.requests if takes(one)}
    for request in (one for one in distinct.values() if one.name not in learner.failed):
        for one in account(request.usual):
            kinds = tuple(kind for kind in one.unknown if kind != "lost" or not request.usual.is_read_back)
            writes.append((request.name, one._replace(unknown=kinds)))
    for name, why in learner.failed.items():
        writes.append((name, Write("ignored" if name in ignored else "hidden", name, why, name)))
    for call in learner.rare:
        why = f"{call.name} is sent only for some random values, and not when they are repeated"
        if call.request not in ignored:
            writes.append((call.request, Write("hidden", call.callee, why, call.name.split()[-1])))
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
    usual, obstacles = request.usual, request.route.visitor.sqlite.obstacles
    rows = (one.kind.place for one in usual.stored.patterns if one.kind.unit == "row")
    place = next((one for one in rows if not usual.has_calls_to(one)), None)
    if place and request.name not in usual.context.ignored:
        refused = (name for name in place.store.split("+") if name in obstacles)
        reasons = (f"{name} cannot be traced ({obstacles[name]})" for name in refused)
        why = next(reasons, "no SQLite transaction could be matched to it")
        yield Gap(
            request.name, (*PROMISED, RACE), f"The write of {request.name} to {place} was not tested: {why}."
        )


def gaps_under_load(totals: LoadChecker, requests: Sequence[Request]) -> Iterator[Gap]:
    """For requests that met a broken part, and whose calls were not broken one by one."""
    for request in requests:
        name, usual = request.name, request.usual
        met = totals.met(request.label, usual)
        if name in usual.context.ignored or usual.is_read or not met or not usual.effect.patterns:
            continue
        kinds = tuple(kind for kind in PROMISED if kind != "lost" or not usual.is_read_back)
        if why := totals.doubt(usual, met):
            yield Gap(name, kinds, f"No single call of {name} was broken, and under load {why}.")
        elif len(usual.effect.patterns) > 1:
            yield Gap(name, ("partial",), f"No fault was aimed between the writes of {name}.")


def unmatched(learner: Learner, results: Sequence[Result]) -> Iterator[str]:
    """A warning for each entry of ``ignore`` that names nothing that was seen."""
    visitor, requests = learner.visitor, learner.requests
    if not visitor.context.ignored or not requests:
        return
    every = [*(one for request in requests for one in request.samples), *(one.seen for one in results)]
    every.append(Observation(changes=(*visitor.context.background, *visitor.context.of_reads)))
    names = {(Place(name, name), "") for name in (*visitor.subject.services, *learner.failed)}
    names |= {(Place("", one.name), "") for one in requests}
    for store, feed in visitor.changes.feeds.items():
        names |= {(Place(store, name), "") for name in (*feed.hidden, *(key for _, key in feed.copies))}
    for store, contents in visitor.stores.names_seen.items():
        names |= {(Place(store, name), "") for name in contents}
    for seen in every:
        for call in (timed.call for timed in seen.calls):
            names |= {(Place(call.callee, name), "") for name in (call.name, call.name.split()[-1])}
        for fact in facts_of(seen.changes, (), ()):
            names |= {(fact.kind.place, name) for name in (fact.kind.column, *(c for c, _ in fact.cells))}
        for row in (one for one in seen.changes if one.unit == "row" and one.after):
            names |= {(Place(row.store, row.table), name) for name in json.loads(row.after or "{}")}
    for entry in (entry for entry in visitor.context.ignored if not entry.startswith(ACCEPTS)):
        if not any(p.matches(entry, c) or p.matches(entry.partition("=")[0].strip(), c) for p, c in names):
            yield f"the entry {entry!r} {UNMATCHED}"


def unmatched_once(context: Context, calls: Calls) -> Iterator[str]:
    """A warning for each entry of ``once`` that names no write."""
    names = [*(write.request for write in calls.tested), *(write.request for write in calls.requests)]
    for entry in context.once:
        if not any(is_listed(name, [entry]) for name in names):
            yield f"the entry {entry!r} of once matches no write of this run"


def _of_request(request: Request, results: Sequence[Result]) -> RequestCalls:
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


def _notes(learner: Learner, results: Sequence[Result]) -> Iterator[str]:
    if patient := list(dict.fromkeys(one.seen.note for one in results if one.seen.note)):
        yield f"Held replies were delivered in the end: {'; '.join(patient)}."
    services = learner.visitor.subject.services
    for name in (name for name in learner.visitor.ended if not services[name].restarts):
        yield f"{name} exited after a failed call, and Polyarch started it again before comparing the data."


def _indistinct(requests: Sequence[Request]) -> Iterator[str]:
    for request in requests:
        opaque = Counter(f"{one.caller} to {one.callee}" for one in request.calls if one.name in OPAQUE)
        for link in (link for link, n in opaque.items() if n > 1):
            yield f"The calls of {request.name} from {link} could be told apart only by their order."
