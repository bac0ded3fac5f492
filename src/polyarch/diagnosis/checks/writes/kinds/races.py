"""Holds a request before a call while another runs.  They must end as in one of their two serial orders."""

from __future__ import annotations

import copy
import itertools
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.overlaps import (
    Caught,
    Raced,
    is_caught,
    overlap,
    serial_orders,
    undecided,
)
from polyarch.diagnosis.checks.writes.calls.pairs import (
    FARTHEST,
    OF_ANOTHER_USER,
    Pair,
    contested_calls,
    pairs_of,
    pairs_of_readers,
    points_of,
    stock_of,
    twice,
)
from polyarch.diagnosis.checks.writes.calls.written import named_points, with_named_pairs
from polyarch.diagnosis.checks.writes.kind import ExperimentKind, Inquiry
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import Sample, Scenario, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import Doubt
from polyarch.diagnosis.findings.damage import damage_of
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.findings.written import ANY
from polyarch.diagnosis.oracle.aims import RACE, SQLITE, Call
from polyarch.diagnosis.oracle.call_records import Calls, Gap, Unguarded
from polyarch.diagnosis.oracle.checkers.races import repeated_work
from polyarch.diagnosis.oracle.checkers.repeats import work_done_again
from polyarch.diagnosis.oracle.checkers.timers import doubled_calls, unheld_timers
from polyarch.diagnosis.oracle.usual.requests import Usual

_QUICK_PAIRS, _CANDIDATES = 3, 10
"""The pairs in which ``--quick`` holds a request besides its double click, and those that it looks at."""
_READERS = 6
"""Pairs of reads in a quick run.  What requests share is mostly in code that all of them pass."""
_SOON = 6
"""The repetitions within which any limit is sought."""
_BULK = 20_000
"""Changed rows of a double click, beyond which those repetitions would take minutes."""


class _WithoutEdge(NamedTuple):
    request: str


def inquiries(notes: Notes, write: Request) -> Iterator[Inquiry]:
    """One for each pair."""
    if written := notes.scope.written:
        return _about(notes, with_named_pairs(written, write, [*pairs_of(write)]), _CANDIDATES)
    return _about(notes, pairs_of(write), _CANDIDATES)


def about_pages(notes: Notes) -> Iterator[Inquiry]:
    """One for each pair of readers."""
    writes = {*notes.writes}
    reads = [read for read in notes.readers if read not in writes]
    pairs = [*pairs_of_readers(reads)]
    if written := notes.scope.written:
        sent = (read for read in reads if written.sends(read.name) and read.works)
        named = [pair for read in sent for pair in with_named_pairs(written, read, ())]
        pairs = named if written.is_exact else [*dict.fromkeys([*pairs, *named])]
    return _about(notes, pairs, _READERS)


def _about(notes: Notes, candidates: Iterable[Pair], most: int) -> Iterator[Inquiry]:
    scope = notes.scope
    pairs = (
        pair._replace(other_instance=notes.other_instance) for pair in candidates if _points(scope, pair)
    )
    for number, pair in enumerate(itertools.islice(pairs, most if scope.quick else None)):
        yield Inquiry(
            pair.first,
            partial(_race, notes, pair),
            partner=pair.second.request if pair.second else None,
            is_first=_is_a_double_click(pair),
            is_extra=scope.has_extras and number >= most,
        )


def _is_a_double_click(pair: Pair) -> bool:
    return pair.second == Send(pair.first)


def _points(scope: Scope, pair: Pair) -> list[Call]:
    if scope.written is None:
        return _likely_points(scope, pair)
    named = named_points(scope.written, pair)
    return named if scope.written.is_exact else [*dict.fromkeys([*named, *_likely_points(scope, pair)])]


def _likely_points(scope: Scope, pair: Pair) -> list[Call]:
    points = points_of(pair, quick=scope.quick and not scope.call)
    if pair.holds_worker:  # a hold at the last such call lets the job's earlier reads go stale
        points += [call for call in contested_calls(pair)[-1:] if call not in points]
    if scope.pair:
        if not scope.is_the_pair([sent.request.name for sent in pair.sent]):
            return []
        # A repair may have removed the read that made a point likely.
        return points or points_of(Pair(pair.first, Send(pair.first)), quick=True)
    if scope.call:
        return [call for call in points if scope.is_the_call(str(call))]
    return [call for call in points if not scope.parts or {call.caller, call.callee} & {*scope.parts}]


def _race(notes: Notes, pair: Pair) -> Steps[Conclusion]:
    request, scope, (earlier, later) = pair.first, notes.scope, pair.in_order
    tried = sum(other.first is request and not _is_a_double_click(other) for other in notes.of(Pair))
    has_had_enough = tried >= _QUICK_PAIRS and not _is_a_double_click(pair)
    was_caught = is_caught(notes, pair)
    if scope.quick and has_had_enough:
        return NotApplicable()
    if not request.works:
        yield Doubt(undecided(notes, pair, "its visit no longer works"))
        return Finished()
    sooner = None
    if earlier is not later and not (sooner := (yield from _sooner(pair))):
        if not (scope.written and scope.written.is_exact):
            return NotApplicable()
        if later.samples[0].answers[0].accepted and not later.usual.is_read:
            why = f"{later.name} needs a step from {earlier.name} on, so reorder the journey"
            yield Doubt(undecided(notes, pair, why))
            return Finished()
    if not was_caught:  # a second look must not displace another pair
        notes.add(pair)
    yield from overlap(notes, pair, _points(scope, pair))
    further = None
    if _is_a_double_click(pair) and (repeats := (yield from _edge(notes, request))):
        further = pair._replace(repeats=repeats)
    elif sooner and not later.samples[0].answers[0].accepted and later.name != earlier.name:
        accepted = copy.copy(later)
        accepted.learn([*sooner.samples])  # only now are the calls known at which it can be held
        further = Pair(accepted, Send(earlier), other_instance=pair.other_instance)
    if further:
        yield from overlap(notes, further, _points(scope, further))
    elif pair.second:
        yield from _note_if_unguarded(notes, pair)
    return Finished()


def _note_if_unguarded(notes: Notes, pair: Pair) -> Steps[None]:
    """A race also ends when its check is deleted."""
    runs = [order.samples[0] for order in (yield from serial_orders(pair, 1))]
    if runs and all(answer.accepted for seen in runs for answer in seen.answers):
        again = work_done_again(pair.first.usual, runs[0]) if runs[0].is_double_click else []
        notes.add(Unguarded(pair.first.name, pair.sent[-1].request.name, damage_of(again)))


def _sooner(pair: Pair) -> Steps[Usual | None]:
    """What the later request of a journey does before the earlier; None if it needs what came between."""
    later = pair.in_order[1]
    usual = (yield from Sample(pair.scenario([Send(later)]), 1)) if later.works else None
    works = usual and usual.samples[0].answers[0].accepted and (usual.effect.patterns or usual.is_read)
    return usual if works else None


def _edge(notes: Notes, request: Request) -> Steps[int]:
    """The repetitions after which exactly one more succeeds; 0 if there are none."""
    usual, stock = request.usual, stock_of(request)
    repeated = yield from Sample(twice(request), 1)
    if repeated is None or request.is_login or usual.is_read:
        return 0
    both = repeated.samples[0]
    if not all(answer.accepted for answer in both.answers):
        return 0
    if not repeated_work(usual, Usual(usual.context, [both])):
        return 0
    if (stock or 0) < FARTHEST and len(both.changes) <= _BULK:
        many = yield from Sample(Scenario.of(request, times=(stock or _SOON) + 1), 1)
        accepted = [answer.accepted for answer in many.samples[0].answers] if many else []
        if False in accepted[2:] and all(accepted[:2]):
            return accepted.index(False) - 1
    if stock is None:
        notes.add(_WithoutEdge(request.name))
    else:
        why = f"No edge was reached: {request.name} lowers a number, but was not raced for the last item."
        yield Doubt([Gap(request.name, (RACE,), f"{why} Let its visit create a small stock of its own.")])
    return 0


# -- results ----------------------------------------------------------------------------------------------


def findings(notes: Notes, confirmed: Sequence[Finding]) -> list[Finding]:
    """In the order of the record's ``races``."""
    return [caught.finding for caught in _distinct(notes)]


def _distinct(notes: Notes) -> list[Caught]:
    """One for each call, partner and damage.  Two people tell more than a double click, whose cure may be
    too narrow."""
    first: dict[object, Caught] = {}
    for caught in sorted(notes.of(Caught), key=lambda c: not c.race.second.endswith(OF_ANOTHER_USER)):
        finding = caught.finding
        damage = finding.damage, finding.pieces
        first.setdefault((finding.call, finding.other, damage, finding.severity), caught)
    return [*first.values()]


def coverage(notes: Notes, calls: Calls) -> Calls:
    """Counts the races, and names the work that none could reach."""
    raced = notes.of(Raced)
    if names := ", ".join(note.request for note in notes.of(_WithoutEdge)):
        calls = calls.with_limit(f"No edge, such as the last item, was reached for {names}.")
    if any(not seen.overlapped for _, seen in raced if seen.aims[0].call.callee != SQLITE):
        calls = calls.with_limit("In some races, the held request blocked the other.")
    with_workers = (pair for pair, _ in raced if pair.holds_worker or not pair.second)
    workers = {name for pair in with_workers for name in pair.first.usual.workers}
    found = tuple(caught.race for caught in _distinct(notes))
    calls = replace(calls, races=found, raced=len(raced), raced_workers=tuple(sorted(workers)))
    calls = replace(calls, unguarded=tuple(notes.of(Unguarded)))
    written = notes.scope.written
    if written and written.is_exact and written.call != ANY:
        return calls
    return calls.with_gaps(_out_of_reach(notes))


def _out_of_reach(notes: Notes) -> Iterator[Gap]:
    dormant = _dormant(notes)
    for request in notes.requests:
        name, usual = request.name, request.usual
        places = (work.kind.place for work in usual.stored.patterns if not usual.is_doubtful(work))
        if inside := next((place for place in places if not usual.has_calls_to(place)), None):
            yield Gap(name, (RACE,), f"{name} cannot be held while it writes {inside}.")
        yield from unheld_timers(usual, dormant)
        yield from doubled_calls(usual)


def _dormant(notes: Notes) -> set[str]:
    """The services that made no call in the whole journey."""
    if not notes.requests:
        return set()
    samples = (seen for request in notes.requests[0].route.requests for seen in request.samples[:1])
    return {*notes.services.values()} - {timed.call.caller for seen in samples for timed in seen.calls}


KIND = ExperimentKind(
    name="races",
    decides=(RACE,),
    is_wanted=lambda scope: scope.races,
    inquiries=inquiries,
    way=RACE,
    rank=4,
    is_essential=True,
    about_pages=about_pages,
    findings=findings,
    coverage=coverage,
)
