"""Lets time pass on the copy that has tested the writes, and adds the results to their record."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from polyarch.diagnosis.checks.journey_record import with_timers_reached
from polyarch.diagnosis.checks.timers import expiries, jobs
from polyarch.diagnosis.checks.timers.day import Day, timers_in
from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.journey import Shown, Snapshot
from polyarch.diagnosis.copy.scenario import Advance, Restart, Restore, Steps
from polyarch.diagnosis.engine.experiment import Cell, Conclusion, Experiment, Finished
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import Doubt, Remark, Schedule
from polyarch.diagnosis.findings.baseline import is_new
from polyarch.diagnosis.findings.merging import ranked
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import KILLED, RACE, TIMERS, Call
from polyarch.diagnosis.oracle.call_records import Calls, Gap
from polyarch.diagnosis.oracle.observation import Context
from polyarch.diagnosis.oracle.passages import work_in
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.own_systems.instruments.clock.itinerary import DAY_AND_NIGHT, YEAR

_DAY, _FAULTS, _WEEKS = "a day and a night", "faults in timers", "faults in weekly timers"


def with_time(found: Diagnosis, copy: Copy, scope: Scope, end: Snapshot, deadline: float) -> Diagnosis:
    """``end``: the state that the journey has left."""
    if scope.call or not (scope.races or KILLED in scope.ways_at_calls) or found.calls is None:
        return found
    writes = [write for write in copy.writes if write.works and not write.is_read and scope.takes(write)]
    engine = Engine()
    engine.deadline, engine.announce = deadline, copy.source.announce
    plan = partial(_let_a_day_pass, copy.observer.context, end, writes, scope)
    engine.plan([Experiment(key=_DAY, run=plan, label="letting time pass")])
    engine.run(copy)
    why = copy.obstacle or engine.why_unfinished(is_interrupted=False)
    sentences, calls = [], found.calls
    for entry in engine.ledger:
        sentences += entry.remarks
        if entry.conclusion is None and not entry.decides:
            sentences.append(f"Not all timers were tested: {(entry.obstacle or why).rstrip('.')}.")
    calls = engine.ledger.with_doubts(calls)
    calls = engine.ledger.with_open_cells(calls, (), why)
    day = engine.ledger.by_key[_DAY].conclusion
    if day is None:
        calls = calls.with_new_gaps(_unexpired(copy.observer.context, writes, copy.subject.parts))
    others = [entry for entry in engine.ledger if entry.key != _DAY]
    is_whole = all(entry.conclusion is not None and not entry.remarks for entry in others)
    kinds = Calls(made=(TIMERS,)) if isinstance(day, Finished) and day.summary and is_whole else Calls()
    calls = calls.plus(kinds).plus(Calls(not_made=(TIMERS,), timers=tuple(dict.fromkeys(sentences))))
    findings = [_completed(one, scope) for entry in engine.ledger for one in entry.findings]
    found = replace(found, calls=calls, findings=tuple(ranked([*(found.findings or ()), *findings])))
    unfinished = (entry for entry in others if entry.key in (_FAULTS, _WEEKS) and entry.conclusion is None)
    if faults := next(unfinished, None):
        reason = f"not all timers that change data were tested: {(faults.obstacle or why).rstrip('.')}"
        found = replace(found, undecided=(*found.undecided, reason))
    return with_timers_reached(found, copy)


def _let_a_day_pass(
    context: Context, end: Snapshot, writes: Sequence[Shown], scope: Scope
) -> Steps[Conclusion]:
    yield Restore(end)
    day = Day(context, end, (yield from Advance()))
    timers, unmoved = timers_in(context, day.passage), dict(day.passage.unmoved)
    for timer in timers:
        yield Remark(timer.sentence)
    for service, why in unmoved.items():
        yield Remark(f"The slow timers of {service} were not tested, because {why}.")
    yield Doubt([*_unexpired(context, writes, [*unmoved])])
    if day.passage.is_cut_short:
        yield from jobs.report_a_crash(day)
        return Finished()
    planned = []
    for write in writes if scope.races else ():
        if places := expiries.places_at_risk(day, write, is_quick=scope.quick):
            run = partial(expiries.expire_before, day, write, places)
            cells = (Cell(write.name, RACE),)
            planned.append(Experiment(key=f"expiry before {write.name}", run=run, decides=cells))
    if timers and scope.ways_at_calls:
        run = partial(jobs.break_the_timers, day, scope)
        planned.append(Experiment(key=_FAULTS, run=run, phase=1))
    yield Schedule([*planned, *(yield from _let_weeks_pass(day, scope))])
    return Finished("" if unmoved else f"{_DAY} have passed")


def _let_weeks_pass(day: Day, scope: Scope) -> Steps[list[Experiment]]:
    """Go on from the end of the day.  Returns the experiments on the timers that only fire now."""
    passage = yield from Advance(YEAR)
    for service, why in passage.unmoved:
        if service not in dict(day.passage.unmoved):
            yield Remark(f"The weekly and monthly timers of {service} were not tested, because {why}.")
    quicker = {kind for moment in day.passage.moments for kind in work_in(day.context, moment)}
    weeks = day._replace(passage=passage, seconds=YEAR, quicker=quicker)
    timers = weeks.timers(passage)
    for timer in timers:
        first = timer.first._replace(seconds=DAY_AND_NIGHT + timer.first.seconds)
        yield Remark(timer._replace(first=first).sentence)
    if passage.is_cut_short or (passage.calls and not day.passage.calls):
        yield Restart(day.end, keeps_files=True)  # the experiments on the day would not do that
    if not (timers and scope.ways_at_calls) or passage.is_cut_short:
        return []
    return [Experiment(key=_WEEKS, run=partial(jobs.break_the_timers, weeks, scope), phase=1)]


def _unexpired(context: Context, writes: Sequence[Shown], services: Sequence[str]) -> Iterator[Gap]:
    """For the writes to rows that one of these services polls, although that is not their worker."""
    polls = [Call("", *call) for call in context.idle if call[0] in services]
    for write in writes:
        updated = {place_of(change) for change in write.seen.changes if change.before and change.after}
        others = (poll for poll in polls if poll.caller not in write.usual.workers)
        for poll, place in ((poll, place) for poll in others for place in sorted(updated)):
            if place.is_named_by(poll):
                why = f"{poll.caller} polls {place}, but no time could pass before {write.name}."
                yield Gap(write.name, (RACE,), why, (place.table,))
                break


def _completed(finding: Finding, scope: Scope) -> Finding:
    """A baseline in which no time has passed says nothing about it."""
    finding, baseline = replace(finding, repeat=scope.repeat(finding.part, finding.fault)), scope.baseline
    if baseline and baseline.calls and TIMERS in baseline.calls.made:
        return replace(finding, new=is_new(finding, False, baseline))
    return finding
