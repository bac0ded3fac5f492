"""Knows calls by their statements.

The wires number the calls of one name in their order.  A further statement, such as a middleware's update
once a minute, would shift those numbers, so calls get the numbers that they have in the controls."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.sent import verb_of


def statement_of(call: Call, samples: Sequence[Observation]) -> tuple[int, int] | None:
    """Its form, and its number among the calls of that form.  None if the samples disagree or have none."""
    found = set()
    for sample in samples:
        counts = Counter[int]()
        for timed in (timed for timed in sample.calls if _name(timed.call) == _name(call)):
            counts[timed.form] += 1
            if timed.call == call:
                found.add((timed.form, counts[timed.form]))
    return found.pop() if len(found) == 1 and min(found)[0] else None


def numbered_like(usual: Iterable[Timed], calls: Sequence[Timed]) -> tuple[Timed, ...]:
    """A call takes the number of the same statement, or else one that is left over, or else a new one."""
    free = defaultdict[tuple[object, int], deque[int]](deque)
    for timed in usual:
        if timed.form:
            free[_name(timed.call), timed.form].append(timed.call.occurrence)
    numbers: dict[int, int] = {}
    for at, timed in enumerate(calls):
        if same := free.get((_name(timed.call), timed.form)):
            numbers[at] = same.popleft()
    taken = {(_name(calls[at].call), number) for at, number in numbers.items()}
    known, latest, renumbered = {name for name, _ in taken}, Counter[object](), [*calls]
    for at, timed in enumerate(calls):
        name = _name(timed.call)
        while name in known and at not in numbers:
            latest[name] += 1
            if (name, latest[name]) not in taken:
                numbers[at] = latest[name]
        if at in numbers:
            renumbered[at] = replace(timed, call=replace(timed.call, occurrence=numbers[at]))
    return tuple(renumbered)


def numbered_alike(samples: Sequence[Observation]) -> list[Observation]:
    """With the numbers of the sample that has the fewest further statements."""
    plainest = min(samples, key=lambda sample: len(sample.calls), default=Observation())
    return [replace(sample, calls=numbered_like(plainest.calls, sample.calls)) for sample in samples]


def transactions_of(calls: Iterable[Call]) -> dict[Call, Call]:
    """For each statement between the beginning and the end of a transaction: that beginning."""
    found, begun = {}, {}
    for call in calls:
        link, verb = (call.caller, call.callee), verb_of(call)
        if verb in ("BEGIN", "START") and call.callee != SQLITE:
            begun[link] = call
        elif verb in ("COMMIT", "ROLLBACK"):
            begun.pop(link, None)
        elif link in begun:
            found[call] = begun[link]
    return found


def _name(call: Call) -> tuple[str, str, str]:
    return call.caller, call.callee, call.name
