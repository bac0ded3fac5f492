"""The steps of one race: learn the serial orders, hold the first request at each point, and confirm."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from polyarch.diagnosis.checks.writes.calls.aftermath import aftermath, steps_after
from polyarch.diagnosis.checks.writes.calls.findings import (
    about_the_lock,
    race_damage,
    race_finding,
    race_premise,
    race_record,
)
from polyarch.diagnosis.checks.writes.calls.harm import is_mere_surplus
from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import CheckInvariants, Run, Sample, Scenario, Send, Steps
from polyarch.diagnosis.engine.steps import Confirm, Doubt
from polyarch.diagnosis.findings.damage import BYPASSED, has_same_rows, pieces_of
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.findings.request_names import is_called
from polyarch.diagnosis.oracle.aims import RACE, Call
from polyarch.diagnosis.oracle.call_records import Gap, Race
from polyarch.diagnosis.oracle.checkers.races import (
    Overlap,
    accepted_in,
    errors_in,
    judge_race,
    unsteady_work,
)
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.statements import transactions_of

_SAMPLES = 2
"""Undisturbed runs of each order before a finding, since clocks and random values vary."""
_HEAD_STARTS = (0.5, 0.2)
"""If a request cannot be held, the other begins later instead: by the length of the write, so that the two
writes do not collide, and by these shares of the time before it, so that the reads still overlap."""


class Raced(NamedTuple):
    """An overlap that has happened."""

    pair: Pair
    seen: Observation


class Caught(NamedTuple):
    """An overlap that ends wrongly."""

    pair: Pair
    finding: Finding
    race: Race


def is_caught(notes: Notes, pair: Pair) -> bool:
    """Whether these requests have a finding, whichever of them was held."""
    return any({*caught.pair.sent} == {*pair.sent} for caught in notes.of(Caught))


def _is_known(notes: Notes, pair: Pair, seen: Observation, found: Overlap) -> bool:
    """Whether these requests have findings with all of this damage."""
    own = [caught.finding for caught in notes.of(Caught) if {*caught.pair.sent} == {*pair.sent}]
    damage = race_damage(seen, found)
    if not damage or not {*damage} <= {name for finding in own for name in finding.damage}:
        return False
    return has_same_rows(pieces_of(found.wrong, found.nearest.compare(seen)), own)


def undecided(notes: Notes, pair: Pair, why: str, ignore: Sequence[str] = ()) -> list[Gap]:
    """Neither write of an undecided race is cleared."""
    reason = f"It is unknown what happens if {pair.other} runs during {pair.first.name}: {why}."
    tested = {pair.first.name, *(write.name for write in notes.writes)}
    names = dict.fromkeys(sent.request.name for sent in pair.sent)
    return [Gap(name, (RACE,), reason, tuple(dict.fromkeys(ignore))) for name in names if name in tested]


def serial_orders(pair: Pair, samples: int) -> Steps[list[Usual]]:
    """Both orders, or none if one of them cannot be run."""
    orders = []
    for scenario in pair.orders:
        if (usual := (yield from Sample(scenario, samples))) is None:
            return []
        orders.append(usual)
    return orders


def alone(pair: Pair, seen: Observation, samples: int) -> Steps[list[Usual]]:
    """The request that succeeded, if the other was refused."""
    accepted = [sent for sent, answer in zip(pair.sent, seen.answers) if answer.accepted]
    if not 0 < len(accepted) < len(pair.sent):
        return []
    usual = yield from Sample(pair.scenario(accepted), samples)
    return [usual] if usual else []


def overlap(notes: Notes, pair: Pair, points: Sequence[Call]) -> Steps[None]:
    """Try each point."""
    are_readers = all(sent.request.usual.is_read for sent in pair.sent) and pair.second != Send(pair.first)
    samples = _SAMPLES if are_readers else 1
    scenarios = [pair.scenario(pair.sent, call) for call in points]
    while scenarios:
        scenario = scenarios.pop(0)
        if not (orders := (yield from serial_orders(pair, samples))):
            return  # the ledger has the reason
        seen = yield from Run(scenario)
        yield from _note(notes, pair, seen)
        if seen.caveat:
            yield Doubt(undecided(notes, pair, seen.caveat))
        if seen.has_collided and not scenario.faults[0].head_start:
            scenarios += _with_head_starts(scenario)
        if seen.was_locked_out and notes.scope.quick:
            scenarios = [other for other in scenarios if not _is_behind_the_same_lock(scenario, other)]
        yield from _judge(notes, pair, scenario, orders, seen)
        if seen.was_held_early and seen.is_valid and seen.is_double_click and not is_caught(notes, pair):
            scenarios.append(scenario.with_race(scenario.faults[0].call, meets_the_lock=True))


def _is_behind_the_same_lock(blocking: Scenario, other: Scenario) -> bool:
    """A lock lasts until the commit, so a later point of its transaction gives the same overlap."""
    transactions = transactions_of(blocking.first.calls)
    held, order = blocking.aims[0].call, [*transactions]
    later = order[order.index(held) :] if held in transactions else []
    return other.aims[0].call in later and transactions[other.aims[0].call] == transactions[held]


def _with_head_starts(scenario: Scenario) -> list[Scenario]:
    write = scenario.first.calls.get(scenario.aims[0].call)
    if write is None:
        return []
    length = write.end - write.begin
    return [scenario.with_race(write.call, head_start=length + share * write.begin) for share in _HEAD_STARTS]


def _note(notes: Notes, pair: Pair, seen: Observation) -> Steps[None]:
    if seen.hit:
        notes.add(Raced(pair, seen))
    if seen.aims[0].call in pair.first.calls:
        yield CheckInvariants(race_premise(pair, seen.aims[0].call, notes.scope.repeat))


def _judge(
    notes: Notes, pair: Pair, scenario: Scenario, orders: Sequence[Usual], seen: Observation
) -> Steps[None]:
    found = judge_race(orders, (), seen)
    if not seen.is_valid:
        # In the state before an earlier request, it may rightly make other calls.
        is_early = pair.first is not pair.in_order[0] and not pair.holds_worker
        if seen.gap or not (is_early or seen.caveat):
            yield Doubt(undecided(notes, pair, seen.gap or "a call could not be found again"))
        return
    samples_before = max(len(order.samples) for order in orders)
    if found.outcome == "race":
        found = judge_race(orders, (yield from alone(pair, seen, 1)), seen)
    if found.outcome == "serial" and seen.is_double_click and errors_in(seen) and _had_a_race(notes, pair):
        found = found._replace(outcome="race", errors=errors_in(seen))
    if found.outcome == "race" and _is_known(notes, pair, seen, found):
        return
    if found.outcome != "serial" and not found.errors:
        if not (orders := (yield from serial_orders(pair, _SAMPLES))):
            return
        found = judge_race(orders, (yield from alone(pair, seen, _SAMPLES)), seen)
    if found.outcome != "race":
        if why := _doubt(pair, found):
            yield Doubt(
                undecided(notes, pair, why, [item.ignore for item in found.wrong if item.state != "queued"])
            )
        return
    if _is_known(notes, pair, seen, found):
        return
    if found.errors and is_caught(notes, pair) and _is_only_refused(orders, seen):
        return
    yield from _confirm(notes, pair, scenario, orders, (seen, found), samples_before)


def _had_a_race(notes: Notes, pair: Pair) -> bool:
    """A constraint whose error nobody handles is only half of a repair."""
    known = (notes.scope.baseline.findings or ()) if notes.scope.baseline else ()
    clicks = (old for old in known if old.kind == RACE and old.other == old.request)
    return len(notes.scope.pair) == 1 or any(is_called(pair.first.name, old.request) for old in clicks)


def _is_only_refused(orders: Sequence[Usual], seen: Observation) -> bool:
    """Whether any failure is the second half of a double click, or of a request that some order refuses."""
    if not accepted_in(seen) or not all(answer.status.isdigit() for answer in seen.answers):
        return False
    return seen.is_double_click or any(accepted_in(order.samples[0]) <= accepted_in(seen) for order in orders)


def _works_when_retried(pair: Pair, scenario: Scenario, seen: Observation) -> Steps[bool]:
    """Whether a person has only got in their own way, and succeeds at the second attempt."""
    steps = [sent.request for sent in pair.sent if isinstance(sent.request, Shown)]
    is_known = all({"cookie", "authorization"} & {*step.headers} for step in steps)
    if len(steps) != 2 or steps[0].person != steps[1].person or not is_known:
        return False
    failed = [step for step, answer in zip(steps, seen.answers) if answer.status.startswith("5")]
    statuses = [answer.status for answer in seen.answers]
    seen = yield from Run(scenario.going_on(failed))
    is_the_same = seen.is_valid and [answer.status for answer in seen.answers] == statuses
    is_half_done = is_the_same and accepted_in(seen).total() == 1
    return is_half_done and [page.is_accepted for page in seen.pages] == [True]


def _may_be_harmless(pair: Pair, orders: Sequence[Usual], seen: Observation, found: Overlap) -> bool:
    if found.reads or not found.wrong or BYPASSED in race_damage(seen, found):
        return False
    requests, wrong = [sent.request for sent in pair.sent], [item.kind for item in found.wrong]
    return _is_only_refused(orders, seen) and is_mere_surplus(requests, found.nearest, seen, wrong)


def _doubt(pair: Pair, found: Overlap) -> str:
    if found.outcome == "missed":
        return "they are too slow to tell a hang"
    if found.outcome == "unclear":
        return f"{' and '.join(item.clause for item in found.wrong[:2])}, which may be intended"
    unsteady = unsteady_work([sent.request.usual for sent in pair.sent], found.nearest)
    return f"even one after the other, they do not always change {unsteady[0]} alike" if unsteady else ""


def _confirm(
    notes: Notes,
    pair: Pair,
    scenario: Scenario,
    orders: Sequence[Usual],
    suspicion: tuple[Observation, Overlap],
    samples_before: int,
) -> Steps[None]:
    records, scope, first = [], notes.scope, suspicion[1]
    is_mild = _may_be_harmless(pair, orders, *suspicion)
    later = steps_after(scope, scenario, first.wrong, may_be_harmless=is_mild)

    def judge(seen: Observation) -> Steps[Finding | None]:
        yield from _note(notes, pair, seen)
        samples = len(orders[0].samples)
        again = judge_race(orders, (yield from alone(pair, seen, samples)), seen)
        # Unless a sample lies between two equal results, a value may have changed with the clock.
        is_explained = samples > samples_before and (again.wrong, again.reads) == (first.wrong, first.reads)
        if not is_explained:
            newer = yield from serial_orders(pair, samples + 1)
            again = judge_race(newer or orders, (yield from alone(pair, seen, samples + 1)), seen)
        if first.errors and again.outcome == "serial" and errors_in(seen) and _had_a_race(notes, pair):
            again = again._replace(outcome="race", errors=errors_in(seen))
        common = {item.kind for item in again.wrong} & {item.kind for item in first.wrong}
        if again.outcome != "race" or (again.wrong and not common):
            return None
        records.append(race_record(pair, seen, again))
        is_still_mild = is_mild and _may_be_harmless(pair, orders, seen, again)
        after = yield from aftermath(
            scope, scenario, pair.orders, later, seen, again.wrong, may_be_harmless=is_still_mild
        )
        has_recovered = not (seen.recovery.ended or seen.recovery.cure)
        if again.errors and has_recovered and not after.sentence:  # the data is that of a serial order
            is_harmless = _is_only_refused(orders, seen) or (
                yield from _works_when_retried(pair, scenario, seen)
            )
            after = after._replace(severity="warning" if is_harmless else "error")
        finding = race_finding(pair, seen, again, scope.repeat)
        return after.applied(about_the_lock(finding) if scenario.faults[0].meets_the_lock else finding)

    gaps = undecided(notes, pair, "a wrong result did not repeat", [item.ignore for item in first.wrong])
    if finding := (yield from Confirm(scenario, judge, gaps, later=later)):
        notes.add(Caught(pair, finding, records[0]))
