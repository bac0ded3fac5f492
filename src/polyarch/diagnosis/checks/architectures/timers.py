"""What the programs do by themselves, while nobody uses them."""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Sequence

from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.copy.scenario import Advance, Restart, Steps
from polyarch.diagnosis.engine.steps import Remark, Require
from polyarch.diagnosis.oracle.checkers.wording import name_of
from polyarch.diagnosis.oracle.passages import NO_SLOW_TIMER, Passage, work_in
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.own_systems.instruments.clock.itinerary import YEAR

DOUBLED = 1.5
"""Two timers do twice the work of one, but a window may hold one tick more or less."""
_AFTER_A_START = 1.1
"""The first seconds of a program, whose work is not counted."""


def idle_work(
    known: Unchanged, instances: tuple[int, ...], frozen: Sequence[str] = ()
) -> Steps[Counter[Kind]]:
    """The doses of a day and a night, with the data that the journey has left.  Weeks follow if a timer
    needs them."""
    yield Restart(known.end, instances)
    yield Advance(_AFTER_A_START, is_close=True)  # what follows a start is no timer
    found = doses(known, (yield from Advance(is_close=True, frozen=frozen)))
    if rare := doses(known, known.weeks).keys() - doses(known, known.idle).keys():
        later = doses(known, (yield from Advance(YEAR)))
        found |= Counter({kind: later[kind] for kind in later if kind in rare})
    return found


def kinds_of_work(known: Unchanged) -> list[Kind]:
    """All that timers have changed after the journey."""
    moments = *known.idle.moments, *known.weeks.moments
    return [*dict.fromkeys(kind for moment in moments for kind in work_in(known.context, moment))]


def doses(known: Unchanged, passage: Passage) -> Counter[Kind]:
    """How much work the timers do at a time.  A leap fires a timer once, however many ticks it skips, so a
    sum over the day would count leaps.  The first moment is exact, and the median is robust."""
    amounts: dict[Kind, list[int]] = {}
    for moment in passage.moments:
        for kind, amount in work_in(known.context, moment).items():
            amounts.setdefault(kind, []).append(amount)
    return Counter({kind: max(own[0], statistics.median_low(own)) for kind, own in amounts.items()})


def owner(known: Unchanged, kind: Kind) -> str:
    """The service whose timer does this work."""
    calls = *known.idle.calls, *known.weeks.calls
    callers = (timed.call.caller for timed in calls if kind.place.is_named_by(timed.call))
    return next(callers, known.programs[0])


def account_for(known: Unchanged, services: Sequence[str]) -> Steps[None]:
    """Name the timers.  A service whose clock has not moved may have more, so it gets no plain yes."""
    for kind in {kind.place: kind for kind in kinds_of_work(known)}.values():
        yield Remark(f"A timer of {owner(known, kind)} changes {name_of(kind)}.")
    for service, why in known.idle.unmoved:
        if service in services:
            yield Require(f"{service} {NO_SLOW_TIMER}")
            yield Remark(f"A day could not pass for {service}, because {why}.")
    for service, why in known.weeks.unmoved:
        if service in services and service not in dict(known.idle.unmoved):
            yield Require(f"{service} has no timer slower than a day")
            yield Remark(f"A week could not pass for {service}, because {why}.")
