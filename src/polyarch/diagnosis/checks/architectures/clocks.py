"""Two instances and their clocks: a lease that expires during a job, and a date that is ahead."""

from __future__ import annotations

from collections import Counter

from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.checks.timers.day import Timer, is_rare, timers_in, writes_of
from polyarch.diagnosis.copy.scenario import BOTH, FIRST, SECOND, Advance, Restart, Restore, Send, Skew, Steps
from polyarch.diagnosis.engine.steps import Remark, Report, Withhold
from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import LATE, Aim
from polyarch.diagnosis.oracle.checkers.wording import told
from polyarch.diagnosis.oracle.passages import WINDOW, spoken, work_in
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.own_systems.instruments.clock.itinerary import HOUR

_LEASE = 2 * HOUR
"""Seconds for which a job is held.  That outlasts common leases."""
_SKEW = 2.0
"""Seconds.  Machines without a working time service soon differ by more."""


# -- a job that outlives its lease ------------------------------------------------------------------------


def outlive_leases(known: Unchanged) -> Steps[None]:
    """Only for a job that is done once.  The other instance may rightly do the next run of a frequent one."""
    timers = timers_in(known.context, known.idle)
    rare = [one for one in timers if one.first.seconds > WINDOW and is_rare(known.context, known.idle, one)]
    if not rare:
        return
    seconds = max(timer.first.seconds for timer in rare) + _LEASE
    yield Restart(known.end, BOTH)
    control = yield from Advance(seconds)
    usual = work_in(known.context, control.whole)
    for timer in timers_in(known.context, control):
        if any(timer.work.keys() & one.work.keys() for one in rare):
            yield from _hold(known, timer, seconds, usual)


def _hold(known: Unchanged, timer: Timer, seconds: float, usual: Counter[Kind]) -> Steps[None]:
    amounts = (kind for kind in timer.work if kind.verb in ("insert", "rise", "fall"))
    kinds = [kind for kind in amounts if not hints.COUNTS_ATTEMPTS.search(kind.column)]
    calls = [call for call in writes_of(timer) if any(kind.place.is_named_by(call) for kind in kinds)]
    if not calls:
        return

    def surplus(instances: tuple[int, ...]) -> Steps[Counter[Kind]]:
        yield Restart(known.end, instances)
        passage = yield from Advance(seconds, aim=Aim(calls[0], LATE))
        if not passage.has_struck:
            yield Withhold(f"{timer.name} could not be held")
        work = work_in(known.context, passage.whole)
        return Counter({kind: work[kind] for kind in kinds}) - usual

    # A client that sends the write again does so in one instance too.  That is left to a plain break.
    if not (first := (yield from surplus(BOTH))) or (yield from surplus((FIRST,))):
        return
    if not (again := first & (yield from surplus(BOTH))):
        yield Withhold(f"{timer.name} outlasted its lease once, but not again")
        return
    kind = next(iter(again))
    clause = told(kind, frozenset(), usual[kind], usual[kind] + again[kind])
    yield Report(
        finding(
            (),
            kind="twice",
            cause=f"lease-expires {kind.place}",
            service=timer.service,
            title="A slow job is done twice",
            evidence=f"If one instance is held for {spoken(_LEASE)} before {calls[0].name}, {clause}.",
            advice="Let the write itself check that the job is not done yet, as a unique key does.",
        )
    )


# -- a date that is ahead ---------------------------------------------------------------------------------


def disagree_on_the_time(known: Unchanged) -> Steps[None]:
    """The instances take turns, so that each gets what the other has just written or issued."""
    if all(step.is_read for step in known.compared):
        return
    if not (yield from Skew(FIRST, _SKEW)):
        yield Remark("Instances whose clocks disagree were not tried.")
        return
    yield Restart(known.start, BOTH)
    for first in BOTH:
        yield Restore(known.start)
        if (yield from _in_turns(known, first)) and (yield from _confirm(known, first)):
            break
    yield Skew(FIRST, 0.0)


def _confirm(known: Unchanged, first: int) -> Steps[bool]:
    """The control takes the same turns with equal clocks."""
    results = []
    for seconds in 0.0, _SKEW, _SKEW:
        yield Skew(FIRST, seconds)
        yield Restart(known.start, BOTH)
        results.append((yield from _in_turns(known, first)))
    control, once, again = ({difference.step for difference in result} for result in results)
    differences = [difference for difference in results[-1] if difference.step in (once & again) - control]
    if differences:
        yield Report(
            finding(
                differences[:1],
                cause="clock-skew",
                title="The instances need the same time",
                evidence=f"If one instance's clock is {_SKEW:.0f} s ahead, {differences[0].clause}.",
                advice="Allow some leeway for tokens, and order writes by a version or the database's clock.",
            )
        )
    return bool(differences)


def _in_turns(known: Unchanged, instance: int) -> Steps[list[Difference]]:
    """Other words on a page do not count, since it may tell the time."""
    found = []
    for step in known.steps:
        difference = known.difference((yield from Send(step, instance)))
        page = difference.page if difference else None
        if difference and (difference.rows or (page and page.page.status != page.usual.status)):
            found.append(difference)
        if not step.is_read:
            instance = SECOND if instance == FIRST else FIRST
    return found
