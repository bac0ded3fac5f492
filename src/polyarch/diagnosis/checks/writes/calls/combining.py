"""The order in which ``check`` strikes calls: each fault alone, and pairs of them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from random import Random

from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.oracle.aims import HELD, LOST_REPLY, Aim
from polyarch.runtimes.links.call_names import may_write


def is_first(aim: Aim) -> bool:
    """Whether it is a lost reply to a write, which finds the most."""
    return aim.way == LOST_REPLY and may_write(aim.call.name)


def combined(aims: Sequence[Aim], results: Sequence[Result], seed: int) -> Iterator[tuple[Aim, ...]]:
    """The faults of successive visits.  ``results`` grows meanwhile: a fault that the system has handled is
    combined with one at a call that followed it, and first with one at a retry or a compensation."""
    dice, ways, tried = Random(seed), {aim.way for aim in aims}, set[tuple[Aim, Aim]]()
    yield from ((aim,) for aim in aims if is_first(aim))
    single = sorted((aim for aim in aims if not is_first(aim)), key=lambda aim: aim.way == HELD)
    while True:
        pairs = [
            (
                (call in one.request.calls, HELD in (one.aims[0].way, way), dice.random()),
                (one.aims[0], Aim(call, way)),
            )
            for one in results
            if len(one.aims) == 1 and one.outcome in ("nothing", "once") and one.aims[0].call in one.calls
            for call, timed in one.calls.items()
            if timed.begin > one.calls[one.aims[0].call].begin and may_write(call.name)
            for way in sorted(timed.ways & ways)
            if (one.aims[0], Aim(call, way)) not in tried
        ]
        if not pairs and not single:
            return
        if pairs:
            tried.add(pair := min(pairs, key=lambda one: one[0])[1])
            yield pair
        if single:
            yield (single.pop(0),)
