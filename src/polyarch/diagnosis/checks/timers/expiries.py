"""Lets an expiry fall between two steps of the journey.  The user must get a refusal or the whole result."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from polyarch.diagnosis.checks.timers.day import Day
from polyarch.diagnosis.checks.timers.races import overwriting_call
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Advance, Outcome, Send, Steps, Unreadable
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.steps import Doubt, Remark, Report
from polyarch.diagnosis.findings.record import Finding, Severity
from polyarch.diagnosis.oracle.aims import RACE, Call
from polyarch.diagnosis.oracle.call_records import Gap
from polyarch.diagnosis.oracle.checkers.wording import name_of, told
from polyarch.diagnosis.oracle.passages import Moment, lasting_facts, spoken, work_in
from polyarch.diagnosis.oracle.usual.facts import Fact, Place, facts_of, place_of
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.runtimes.links.protocols.names import may_write

_SOON = 30.0
"""Seconds within which a change is the late work of an earlier request, and no expiry."""
_STATE = re.compile(r"(?i)stat(e|us)|stage|expired|cancel|closed|active|valid")
"""A column that says whether a row may still be used."""


def places_at_risk(day: Day, write: Shown, *, is_quick: bool) -> set[Place]:
    """The places that a write uses and earlier steps have filled, if a timer or the store may empty them.
    A quick run leaves out a table that both the write and the timers have only read."""
    earlier = [change for step in write.journey.shown[: write.at] for change in step.seen.changes]
    used = [timed.call for timed in write.seen.calls if not timed.call.name.startswith("INSERT")]
    changed = {place_of(change) for change in write.seen.changes if change.before}
    of_timers = {timed.call for timed in day.passage.calls if not timed.call.name.startswith("INSERT")}
    found = set()
    for place, expires in {(place_of(change), change.expires) for change in earlier if change.after}:
        if place not in changed and not any(map(place.is_named_by, used)):
            continue
        calls = [call for call in of_timers if place.is_named_by(call)]
        is_likely = place in changed or any(may_write(call.name) for call in calls)
        if (expires and place not in day.context.cached) or (calls and (is_likely or not is_quick)):
            found.add(place)
    return found


def expire_before(day: Day, write: Shown, places: set[Place]) -> Steps[Conclusion]:
    """Each finding must repeat, and the same step must work without the wait."""
    late = yield from _after_an_expiry(day, write, places)
    if late is None:
        return NotApplicable()
    yield from day.go_back(write.before)
    usual = yield from Send(write)
    if not usual.page.is_accepted:
        yield Remark(f"{write.name} was not sent after an expiry, because a day has ended its session.")
        return NotApplicable()
    if call := (yield from overwriting_call(day, *late, partial(_ending_of, day, write))):
        yield Report(_about_a_race(day, write, late[0], call))
    if finding := _judge(day, usual, *late):
        again = yield from _after_an_expiry(day, write, places)
        repeated = again and _judge(day, usual, *again)
        if repeated and repeated.cause == finding.cause:
            yield Report(finding)
        else:
            why = f"{write.name} went wrong once after an expiry, but not again."
            yield Doubt([Gap(write.name, (RACE,), why)])
    return Finished()


def _after_an_expiry(day: Day, write: Shown, places: set[Place]) -> Steps[tuple[Moment, Outcome] | None]:
    """The clock stops at the first expiry, since the user's session would end too."""

    def has_an_expiry(moment: Moment) -> bool:
        return any(_ends(day, write, change) for change in _within(places, moment))

    yield from day.go_back(write.before)
    passage = yield from Advance(until=has_an_expiry)
    if passage.is_cut_short:
        raise Unreadable(f"no time could pass before it, because {passage.unmoved[0][1]}")
    if not passage.moments or not has_an_expiry(last := passage.moments[-1]):
        return None
    expired = tuple(change for change in _within(places, last) if _ends(day, write, change))
    return last._replace(changes=expired), (yield from Send(write))


def _within(places: set[Place], moment: Moment) -> list[Change]:
    is_late = moment.seconds > _SOON
    return [one for one in moment.changes if place_of(one) in places and (is_late or one.expires)]


def _ends(day: Day, write: Shown, change: Change) -> bool:
    """Whether a row has gone, or has got another state.  A fee or a reminder ends nothing."""
    if change.before is None:
        return False
    return change.after is None or bool(_new_states(day, write, change))


def _ending_of(day: Day, write: Shown, change: Change) -> object:
    if not _ends(day, write, change):
        return None
    states = _new_states(day, write, change) if change.after else ()
    return change.store, change.table, change.key, frozenset((one.kind, one.cells) for one in states)


def _about_a_race(day: Day, write: Shown, expiry: Moment, call: Call) -> Finding:
    change = expiry.changes[0]
    fact = (_new_states(day, write, change) if change.after else facts_of([change], (), ()))[0]
    evidence = (
        f"If {write.name} comes after a timer of {call.caller} has looked at its row, but before its "
        f"{call.name}, it succeeds, and {told(fact.kind, fact.cells, 0, 1)} all the same."
    )
    advice = "Let the timer's write check the row's state again, or lock the row when it is read."
    return _finding(write, "timer-race", "A timer overwrites a request", evidence, advice, "error")


def _new_states(day: Day, write: Shown, change: Change) -> list[Fact]:
    own = {fact.kind for fact in facts_of(write.seen.changes, (), ())}
    facts = (fact for fact in lasting_facts(day.context, Moment(0, (), (change,))) if fact.kind.verb == "set")
    return [fact for fact in facts if fact.kind in own or _STATE.search(fact.kind.column)]


def _judge(day: Day, usual: Outcome, expiry: Moment, late: Outcome) -> Finding | None:
    write, status = usual.step, late.response.status
    first = facts_of(expiry.changes[:1], (), ())[0]
    premise = f"After {spoken(expiry.seconds)}, {name_of(first.kind._replace(column=''))} has expired"
    if not 0 < status < 500:
        answer = f"answers {status}" if status else "gets no answer"
        evidence = f"{premise}, and {write.name} then {answer}."
        advice = "Check whether it is still there, and tell the user that it has expired."
        return _finding(write, "expiry-error", "An expiry causes a server error", evidence, advice, "error")
    done, wanted = (work_in(day.context, Moment(0, o.seen.calls, o.seen.changes)) for o in (late, usual))
    if not late.page.is_accepted or not done:
        return None
    for change in expiry.changes:
        states = _new_states(day, write, change) if change.after else []
        if states and _is_about(late, change):
            clause = told(states[0].kind, states[0].cells, 0, 1)
            evidence = (
                f"After {spoken(expiry.seconds)}, {clause} by a timer, and a later {write.name} on that row "
                "still succeeds."
            )
            advice = "Check the row's state in the same statement or under a lock, and refuse a late request."
            return _finding(write, "after-expiry", "A request succeeds after an expiry", evidence, advice)
    if lacking := [kind for kind in wanted if kind.verb == "insert" and not done[kind]]:
        evidence = f"{premise}. {write.name} then succeeds, but {told(lacking[0], frozenset(), 1, 0)}."
        advice = "Refuse the request if what it needs has expired."
        return _finding(write, "expiry-partial", "An expiry leaves work half done", evidence, advice)
    return None


def _is_about(outcome: Outcome, row: Change) -> bool:
    """Whether a request has changed this row, or names it."""
    changes = (*outcome.seen.changes, *outcome.step.seen.changes)
    if any((change.store, change.table, change.key) == (row.store, row.table, row.key) for change in changes):
        return True
    form = outcome.step.form
    return row.key in (*form.path.split("/"), *(value for _, value in form.fields))


def _finding(
    write: Shown, cause: str, title: str, evidence: str, advice: str, severity: Severity = "warning"
) -> Finding:
    calls: Sequence[Call] = [timed.call for timed in write.seen.calls if " " in timed.call.name]
    call = calls[0] if calls else Call(write.name, write.service, write.service, "its work")
    return Finding(
        kind="race", part=call.caller, service=call.caller, fault=RACE, request=write.name, cause=cause,
        call=str(replace(call, request=write.name)), title=title, evidence=evidence, advice=advice,
        severity=severity, repeat="", damage=(cause,),
    )  # fmt: skip
