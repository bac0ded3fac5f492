"""The title of a finding about a request, and the few calls that tell its story."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.findings.record import Moment
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.checkers.races import Overlap, accepted_in
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.sent import verb_of
from polyarch.runtimes.links.protocols.names import may_write

_READS = 3
"""Any read of the table may be the check that the race has outdated.  More would bury the story."""
STORED_TWICE = "An overlap stores a row twice"


def clauses(items: Sequence[Item], struck: Call) -> str:
    """The first two differences.  A failed deletion or a changed state says most, so it is never left out."""
    said = [*dict.fromkeys(one.clause for one in items)][:2]
    telling = [one for one in items if _stays(one) or (one.kind.verb == "set" and '"' in one.clause)]
    telling.sort(key=lambda one: (not _stays(one), not one.kind.place.is_named_by(struck)))
    if telling and telling[0].clause not in said:
        return f"{telling[0].clause}, {' and '.join(said)}"
    return " and ".join(said)


def _stays(item: Item) -> bool:
    return item.kind.verb == "delete" and item.state == "missing"


def fault_title(result: Result) -> str:
    """What a fault has led to."""
    if result.message:
        return "Only the next page tells of a failure"
    if result.outcome == "twice":
        return "The user's retry repeats work" if result.is_retry else "One request does its work twice"
    if result.outcome == "partial":
        return "A success hides half-done work" if result.confirmed else "An error leaves the work half done"
    return "Confirmed work is lost" if result.outcome == "lost" else "It does not recover from a failed call"


def fault_story(result: Result) -> tuple[Moment, ...]:
    """The struck call, after a write that stays and before one that is missing."""
    usual, aim, found = result.request.usual, result.aims[0], result.judgement
    results = {aim.call: aim.label}
    missing = [one for one in found.wrong if one.state in ("missing", "left")]
    done = found.right if result.outcome == "partial" else ()
    named = (call for one in done for call in usual.writes if one.kind.place.is_named_by(call))
    if kept := next((call for call in named if call in result.calls), None):
        results.setdefault(kept, "done")
    named = (call for one in missing for call in usual.writes if one.kind.place.is_named_by(call))
    if skipped := next((call for call in named if call not in result.calls), None):
        results.setdefault(skipped, "never sent")
    calls = [call for call in dict.fromkeys([*usual.calls, aim.call]) if call in results]
    return tuple(Moment(actor=call.caller, call=call, result=results[call]) for call in calls)


def race_title(pair: Pair, seen: Observation, found: Overlap) -> str:
    """What an overlap has led to."""
    if found.errors:
        return "An overlap ends in a server error"
    if found.is_mixed_up:
        return "A user sees another's data"
    if pair.holds_worker:
        return "A worker acts on what has changed since"
    if pair.second is None:
        return "A worker gets its job too early"
    if accepted_in(found.nearest.samples[0]).total() < accepted_in(seen).total():
        return (
            "A double click succeeds twice" if seen.is_double_click else "Both succeed where only one should"
        )
    if not found.wrong:
        return "A cache keeps an old value"
    if any(map(_stays, found.wrong)) and all(one.accepted for one in seen.answers):
        return "Deleted data is still there"
    others = [one for one in found.wrong if not one.clause.startswith("two new rows")]
    if not others:
        return "Two rows get the same value"
    if all((one.state, one.kind.verb, one.kind.unit) == ("repeated", "insert", "row") for one in others):
        return STORED_TWICE
    return "An update is lost" if found.wrong[0].state == "missing" else "An overlap leaves wrong data"


def damaging_call(pair: Pair, seen: Observation, wrong: Sequence[Item]) -> Call:
    """The first write to the damaged data from the held call on, or else that call itself."""
    held, usual = seen.aims[0].call, pair.first.usual
    places, calls = {item.kind.place for item in wrong}, [*usual.calls]
    if not places or (held.callee == SQLITE and any(place.is_reached_by(held) for place in places)):
        return held
    writes = (call for call in calls[calls.index(held) :] if call in usual.writes)
    return next((call for call in writes if any(usual.may_touch(call, place) for place in places)), held)


def race_story(pair: Pair, seen: Observation, wrong: Sequence[Item] = ()) -> tuple[Moment, ...]:
    """What the first has read, what the second writes meanwhile, and what the first writes then."""
    held, usual = damaging_call(pair, seen, wrong), pair.first.usual
    calls = [*usual.calls]
    before = calls[: calls.index(seen.aims[0].call)]
    earlier = [call for call in before if " " in call.name and verb_of(call) != "COMMIT"]
    first = held.caller if pair.holds_worker else "first"
    reads = _nearest(earlier[::-1], held)
    alike = [call for call in earlier if call.name == reads[0].name]
    story = [Moment(actor=first, call=call) for call in (alike if len(alike) <= _READS else reads)]
    if pair.second:
        other = usual if pair.second.request.name == pair.first.name else pair.second.request.usual
        writes = _writes_meanwhile(other.writes, seen)
        for call in [held] if held in writes else _nearest(writes or [*other.calls], held):
            story.append(Moment(actor="second", call=call, result=seen.answers[-1].status))
    result = "" if pair.holds_worker else seen.answers[0].status
    return *story, Moment(actor=first, call=_resumed(held, usual.writes, seen), result=result)


def _writes_meanwhile(usual: list[Call], seen: Observation) -> list[Call]:
    """The writes of the second request.  In another state than its own, it may make other ones."""
    begin = next(at for at, one in enumerate(seen.calls) if one.struck) + 1
    made = [one.call for one in seen.calls[begin : begin + seen.overlapped] if may_write(one.call.name)]
    names = {call.name for call in made}
    # A call that it never makes alone belongs to no known request, and so gets no line.
    return (
        [call for call in usual if call.name in names]
        or [replace(call, request="") for call in made]
        or usual
    )


def _resumed(held: Call, usual: list[Call], seen: Observation) -> Call:
    """A transaction of SQLite is held by its position, and only its tables tell which one it was."""
    tables = next(one.tables for one in seen.calls if one.struck)
    return next((call for call in (held, *usual) if call.name.split()[-1] in tables), held)


def _nearest(calls: list[Call], held: Call) -> list[Call]:
    """The first of them that names the table of the held call, or else the first of all."""
    return sorted(calls, key=lambda call: call.name.split()[-1] != held.name.split()[-1])[:1]


def afterwards(seen: Observation) -> str:
    """The sentence about a page that fails from then on."""
    return "".join(f"Afterwards {one.request} answers {one.status}." for one in seen.failing[:1])
