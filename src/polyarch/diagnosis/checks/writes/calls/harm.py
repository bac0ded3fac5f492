"""Tells the damage that is harmful whatever the pages show from that which they may excuse.

A journey visits few pages, so they can excuse only a surplus beside the work: a further row in a history,
a leftover file, a spent allowance, or a time that the next request sets again."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.oracle.checkers.repeats import has_an_amount
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.effects import Comparison, Pattern
from polyarch.diagnosis.oracle.usual.facts import TIME, Fact, Kind
from polyarch.diagnosis.oracle.usual.requests import Usual

_PASSIVE = ("row", "document", "file", "line")
"""A further key may be a lock, and a further entry a job."""


def is_mere_surplus(
    requests: Sequence[Request], usual: Usual, seen: Observation, wrong: Iterable[Kind] = ()
) -> bool:
    """Whether all work is done once, apart from a surplus.  ``wrong``: what a checker has objected to."""
    steps = [request for request in requests if isinstance(request, Shown)]
    if not steps or not seen.is_valid or seen.recovery.ended or seen.recovery.cure:
        return False
    compared = usual.compare(seen)
    odd: list[Pattern | Fact] = [work for work, times in compared.times.items() if times != 1]
    damaged = {*wrong, *(work.kind for work in [*odd, *compared.strays] if _counts(usual, work))}
    has_other_work = any(work.kind not in damaged and _counts(usual, work) for work in compared.times)
    is_incidental = has_other_work or all(step.is_read or step.is_login for step in steps)
    for kind in damaged:
        if _is_set_again_at_once(steps, kind):
            continue
        if kind.verb in ("rise", "fall"):
            if not _is_a_spent_allowance(steps[0], compared, kind):
                return False
        elif not is_incidental or not _is_a_leftover(steps, compared, kind):
            return False
    return True


def _counts(usual: Usual, work: Pattern | Fact) -> bool:
    """No page shows what has left the system."""
    return work.kind.unit in ("call", "message") or not (usual.is_doubtful(work) or usual.is_optional(work))


def _is_set_again_at_once(requests: Sequence[Shown], kind: Kind) -> bool:
    """Whether it is a time that the next request of the journey sets too, as when a member was last seen."""
    last = max(requests, key=lambda request: request.at)
    own = [work for request in requests for work in request.usual.effect.by_kind.get(kind, ())]
    is_a_time = bool(own) and all((kind.column, TIME) in work.cells for work in own)
    following = last.journey.shown[last.at + 1 : last.at + 2]
    return is_a_time and any(kind in step.usual.clocks for step in following)


def _is_a_spent_allowance(request: Shown, compared: Comparison, kind: Kind) -> bool:
    """Whether it counts attempts, as a refused request of the journey shows."""
    times = [times for work, times in compared.times.items() if work.kind == kind]
    refused = (step for step in request.journey.shown if 400 <= step.response.status < 500)
    is_spent_anyway = any(fact.kind == kind for step in refused for fact in step.usual.facts(step.seen))
    return is_spent_anyway and min(times, default=0) >= 1


def _is_a_leftover(requests: Sequence[Shown], compared: Comparison, kind: Kind) -> bool:
    """Whether there are only further rows, with neither an amount nor anything that the user has entered."""
    usual, observed = compared.rows(kind)
    if kind.verb != "insert" or kind.unit not in _PASSIVE or observed <= usual:
        return False
    facts = [*compared.matched, *compared.strays]
    archived = {cell for fact in facts if fact.kind.verb == "delete" for cell in fact.cells}
    cells = frozenset(cell for fact in facts if fact.kind == kind for cell in fact.cells)
    entered = {value for request in requests for value in request.entered}
    if _has_outlived_its_owner(requests, compared, kind):
        entered = set()
    numbers = {(name, value) for request in requests for name, value in request.form.fields}
    for column, value in cells:
        if value in entered or (isinstance(value, float) and (column, f"{value:g}") in numbers):
            return False
    is_marked = any(fact.is_marked for fact in facts if fact.kind == kind)
    return not is_marked and not has_an_amount(kind, cells - archived)


def _has_outlived_its_owner(requests: Sequence[Shown], compared: Comparison, kind: Kind) -> bool:
    """Whether one request deletes an object, and in a serial order takes the other's row with it.  Nobody
    expects that text to stay.  A row in a table that has lost one may be the object itself, made anew."""
    emptied = {fact.kind.place for fact in compared.matched if fact.kind.verb == "delete"}
    are_different = len({request.name for request in requests}) > 1
    return are_different and not compared.rows(kind)[0] and bool(emptied) and kind.place not in emptied
