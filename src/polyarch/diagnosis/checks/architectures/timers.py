"""What the programs do by themselves, while nobody uses them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.unchanged import Unchanged, is_work
from polyarch.diagnosis.lab.instances.steps import Restart, WatchIdle
from polyarch.diagnosis.lab.runner.learning import IDLE
from polyarch.diagnosis.lab.steps import Steps
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.diagnosis.oracle.usual.requests import Usual

WINDOW = 6.0
"""Seconds for which timers are watched.  Many run every five."""
UNSEEN = f"Timers with a period of more than {WINDOW:.0f} s were not seen."


def idle_work(
    known: Unchanged, instances: tuple[int, ...], frozen: Sequence[str] = ()
) -> Steps[Counter[Kind]]:
    """How much lasting work is done within the window, with the data that the journey has left."""
    yield Restart(known.end, instances)
    yield WatchIdle(IDLE / 2)  # what follows a start is no timer
    return work_in(known, (yield from WatchIdle(WINDOW, frozen)))


def work_in(known: Unchanged, seen: Observation) -> Counter[Kind]:
    """The rows, the amounts and the calls to outside hosts in an observation of the idle system."""
    usual, found = Usual(replace(known.context, background=()), [seen]), Counter[Kind]()
    for fact in usual.facts(seen):
        if is_work(usual, fact):
            found[fact.kind] += max(1, round(fact.amount))
    return found


def owner(known: Unchanged, kind: Kind) -> str:
    """The service whose timer does this work."""
    callers = (timed.call.caller for timed in known.idle.calls if kind.place.is_named_by(timed.call))
    return next(callers, known.programs[0])
