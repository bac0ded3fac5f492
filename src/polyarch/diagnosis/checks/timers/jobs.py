"""Breaks the work of a timer: its program is killed, a call is lost, or nobody runs at its moment.

Each experiment has the same day without the fault as its control.  A run that is missed as a whole leaves all
kinds of work short alike, so only uneven shortfalls are half-done work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial

from polyarch.diagnosis.checks.timers.day import Day, Timer, is_rare, writes_of
from polyarch.diagnosis.copy.scenario import Advance, Restart, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Finished, NotApplicable
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.steps import Remark, Report
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import AT_A_CALL, KILLED, LOST_REPLY, LOST_REQUEST, Aim
from polyarch.diagnosis.oracle.checkers.wording import name_of, told
from polyarch.diagnosis.oracle.passages import Passage, spoken, work_in
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.own_systems.instruments.clock.itinerary import DAY_AND_NIGHT, HOUR, MINUTE
from polyarch.own_systems.instruments.clock.services import WITHOUT_SESSIONS

_Experiment = Callable[[], Steps[Finding | None]]
_CALLS, _QUICK = 4, 2
"""The writes of a timer at which faults strike, and the faults that a rare timer gets in a plain break."""
_DOWN, _CATCHING_UP = 5 * MINUTE, 2 * HOUR
"""Seconds for which a scheduler is down before and after its moment, and which it gets to do the work."""


def break_the_timers(day: Day, scope: Scope) -> Steps[Conclusion]:
    """The control begins with a restart like each experiment, so that their calls have the same numbers."""
    if not any(_experiments(day, day.passage, timer, scope) for timer in day.timers(day.passage)):
        return NotApplicable()
    yield from day.go_back(day.end)
    control = yield from Advance(day.seconds)
    for timer in day.timers(control):
        for experiment in _experiments(day, control, timer, scope):
            if (yield from _report_if_it_repeats(timer, experiment)):
                break
    return Finished()


def report_a_crash(day: Day) -> Steps[None]:
    """Beside a server that keeps the real time, the leap itself may be the cause."""
    if not day.passage.crashes or not {*day.context.products.values()} <= {*WITHOUT_SESSIONS}:
        return
    service, error = day.passage.crashes[0]
    yield Restart(day.end, keeps_files=True)
    if service in dict((yield from Advance()).crashes):
        found = Finding(
            kind="down",
            severity="warning",
            title="A timer ends its program",
            part=service,
            service=service,
            fault=KILLED,
            cause="timer-crash",
            evidence=f"While a day passes without any request, {service} crashes: {error.rstrip('.')}.",
            advice="Repair that timer's work, or catch its errors.",
            repeat="",
        )
        yield Report(found)


def _experiments(day: Day, control: Passage, timer: Timer, scope: Scope) -> list[_Experiment]:
    """A timer that only deletes is a clean-up, which its next run makes up for."""
    if all(kind.verb == "delete" for kind in timer.work):
        return []
    is_single = is_rare(day.context, control, timer)
    aims = _aims(timer, scope, is_single=is_single)
    found: list[_Experiment] = [partial(_strike, day, control, timer, aim) for aim in aims]
    if is_single and KILLED in scope.ways_at_calls and timer.first.seconds > 2 * _DOWN:
        found.append(partial(_sleep_through, day, timer))
    return found


def _report_if_it_repeats(timer: Timer, experiment: _Experiment) -> Steps[bool]:
    if not (finding := (yield from experiment())):
        return False
    if (again := (yield from experiment())) and again.cause == finding.cause:
        yield Report(finding)
    else:
        yield Remark(f"After a fault, {timer.name} went wrong once, but not again.")
    return True


def _aims(timer: Timer, scope: Scope, *, is_single: bool) -> Iterator[Aim]:
    """One kind of work cannot be half done, and only an amount of a rare job is known to be done twice."""
    adds_up = any(kind.verb in ("insert", "rise", "fall") for kind in timer.work)
    if len(timer.work) == 1 and not (is_single and adds_up):
        return
    ways = [way for way in (KILLED, LOST_REPLY, LOST_REQUEST) if way in scope.ways_at_calls]
    aims = [Aim(call, way) for call in writes_of(timer)[:_CALLS] for way in ways]
    yield from aims[: _QUICK * is_single] if scope.quick else aims


def _runs(day: Day, passage: Passage, timer: Timer) -> dict[Kind, float]:
    """For each kind of its work, how many runs of the timer the day's total amounts to."""
    total: Counter[Kind] = work_in(day.context, passage.whole)
    return {kind: total[kind] / amount for kind, amount in timer.work.items()}


def _strike(day: Day, control: Passage, timer: Timer, aim: Aim) -> Steps[Finding | None]:
    yield from day.go_back(day.end)
    passage = yield from Advance(day.seconds, aim=aim)
    premise = AT_A_CALL[aim.way].clause.format(call=aim.call.name, caller=aim.call.caller)
    if not passage.has_struck or len(passage.unmoved) > len(control.unmoved):
        yield Remark(f"It is unknown what becomes of {timer.name} if {premise}.")
        return None
    usual, runs = _runs(day, control, timer), _runs(day, passage, timer)
    steady = [kind for kind in usual if usual[kind] == max(usual.values())]
    kinds = [kind for kind in steady if not hints.COUNTS_ATTEMPTS.search(kind.column)]
    kinds = [kind for kind in kinds if not hints.HISTORY.search(kind.place.table)]
    if not kinds:
        return None
    most, least = max(kinds, key=runs.__getitem__), min(kinds, key=runs.__getitem__)
    is_single = is_rare(day.context, control, timer)
    if is_single and runs[most] > usual[most]:
        clause = told(most, frozenset(), *(timer.work[most] * one[most] for one in (usual, runs)))
        is_harm = most.unit == "call" or hints.MONEY.search(name_of(most))  # other work may belong to a start
        span = "a month" if day.seconds > DAY_AND_NIGHT else "a day"
        advice = "Do the work and mark it as done in one transaction, or give it an idempotency key."
        found = _finding(timer, most, aim.way, f"If {premise} in a timer, {clause} within {span}.", advice)
        return found(
            kind="twice",
            cause="timer-twice",
            title="A timer does its work twice",
            severity="error" if is_harm else "warning",
        )
    if runs[least] < runs[most]:
        evidence = f"If {premise} in a timer, {name_of(most)} changes, but {name_of(least)} never catches up."
        advice = "Make these writes in one transaction, or let the next run finish them."
        found = _finding(timer, least, aim.way, evidence, advice)
        return found(
            kind="partial", cause="timer-partial", title="A timer leaves work half done", severity="warning"
        )
    return None


def _sleep_through(day: Day, timer: Timer) -> Steps[Finding | None]:
    yield from day.go_back(day.end)
    passages = [(yield from Advance(timer.first.seconds - _DOWN))]
    passages.append((yield from Advance(2 * _DOWN, down=[timer.service])))
    passages.append((yield from Advance(_CATCHING_UP)))
    done = work_in(day.context, Passage([one for passage in passages for one in passage.moments]).whole)
    if done.keys() & timer.work.keys() or len(passages[-1].unmoved) > len(day.passage.unmoved):
        return None
    evidence = (
        f"If {timer.service} is down for {spoken(2 * _DOWN)} around the moment of its timer, "
        f"{timer.data} has still not changed {spoken(_CATCHING_UP)} later."
    )
    advice = "Store when the job last ran, and catch up at the start."
    found = _finding(timer, next(iter(timer.work)), KILLED, evidence, advice)
    return found(kind="lost", cause="timer-skipped", title="A scheduled job is skipped", severity="warning")


def _finding(timer: Timer, work: Kind, way: str, evidence: str, advice: str) -> partial[Finding]:
    return partial(
        Finding, part=timer.service, service=timer.service, fault=way, evidence=evidence, advice=advice,
        repeat="", damage=(f"timer of {work.place}",),
    )  # fmt: skip
