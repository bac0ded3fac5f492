"""Judges the change that a disturbed request has made, by that of undisturbed ones."""

from __future__ import annotations

import re
from collections.abc import Sequence

from polyarch.diagnosis.calls.figures import Change, Figure, total
from polyarch.diagnosis.calls.record import Outcome
from polyarch.diagnosis.rows import WAITING

_QUEUE = re.compile(r"(?i)outbox|inbox|queue|job|task|pending|unack|retr|delayed|schedul|processing|saga")
_FAILED = re.compile(r"(?i)fail|cancel|reject|abort|declin|error|void|refund|revers|roll|compensat")
_UNDONE = re.compile(r"(?i)refund|revers|compensat")


def is_queue(figure: Figure) -> bool:
    """Whether it may count work that somebody will still take up."""
    if figure.measure == "count" and figure.word in (WAITING, "entry"):
        return True
    return bool(_QUEUE.search(figure.group)) and figure.word != "key" and figure.measure in ("count", "label")


class Effect:
    """What a request does to the stores without any fault."""

    def __init__(self, samples: Sequence[Change]) -> None:
        first = samples[0]
        self.steady = {f: n for f, n in first.items() if all(one.get(f) == n for one in samples)}
        self.unsteady = {f for one in samples for f in one} - self.steady.keys()
        self.moving = {
            f: n
            for f, n in first.items()
            if f in self.unsteady and all(one.get(f, 0) * n > 0 for one in samples)
        }
        """The figures that always change, but by different amounts."""
        self.usual = {**self.steady, **self.moving}

    def extra(self, change: Change) -> dict[Figure, float]:
        """The figures that usually end as they began.  An edit may be all that is left of undone work."""
        usual = {*self.steady, *self.unsteady}
        return {f: n for f, n in change.items() if f not in usual and f.measure != "edit"}

    def surplus(self, change: Change) -> dict[Figure, float]:
        """What exceeds the usual work.  A column with random values may hold one that no sample had."""
        varying = {(f.store, f.place) for f in self.unsteady}
        found = total([change, {f: -n for f, n in self.steady.items()}])
        return {f: n for f, n in found.items() if f in self.steady or (f.store, f.place) not in varying}

    def waiting(self, change: Change) -> list[Figure]:
        """The queues that usually drain, and have not."""
        queues = [
            f for f, n in self.extra(change).items() if n > 0 and is_queue(f) and not _FAILED.search(f.word)
        ]
        outboxes = [
            f for f in self.steady if f.measure == "count" and f in change and "outbox" in f.group.lower()
        ]
        unsent = [f for f in outboxes if any(g[:2] == f[:2] and g not in change for g in self.steady)]
        return [*queues, *unsent]

    def erased(self, change: Change) -> list[Figure]:
        """The tables and families of keys that usually grow, and have shrunk."""
        growing = (f for f, n in self.steady.items() if n > 0 and f.measure == "count" and not is_queue(f))
        return [f for f in growing if change.get(f, 0) < 0]

    def is_done(self, change: Change) -> bool:
        """Whether all of the usual work is there."""
        return all(change.get(f, 0) / n >= 1 for f, n in self.steady.items()) and not self.waiting(change)

    def outcome(self, change: Change, *, confirmed: bool, calls: str = "") -> Outcome:
        """``calls``: the names of the request's calls, which show what it touches on its way."""
        extra = self.extra(change)
        times = {f: change.get(f, 0) / n for f, n in self.steady.items() if f.word != WAITING}
        times |= {f: float(f in change) for f in self.moving}
        # A row that records a failure is no work, and neither are bookings that cancel each other out.
        failed = {
            f[:2] for f, n in extra.items() if n > 0 and f.measure == "label" and _FAILED.search(f.word)
        }
        doubled = {f[:2] for f, n in times.items() if f.measure == "count" and n == 2}
        booked = doubled & {f[:2] for f, n in times.items() if f.measure == "sum" and not n}
        for group in failed | booked:
            own = [f for f in times if f[:2] == group]
            times |= dict.fromkeys(own, min(times[f] for f in own)) if own else {}
        if any(_UNDONE.search(f.group) for f in extra):
            return "unclear"
        if any(n >= 1.01 for n in times.values()):
            return "twice"
        if self.waiting(change):
            return "late"
        touched = {f.group for f in times} | {*calls.split()}
        left = [f for f in extra if f.group in touched and f[:2] not in failed | booked and not is_queue(f)]
        if all(n > 0.99 for n in times.values()):
            return "partial" if any(f.word == "key" and extra[f] > 0 for f in left) else "once"
        if any(times.values()) or left:
            return "partial"
        return "lost" if confirmed and not failed else "nothing"

    def differences(self, change: Change) -> dict[Figure, tuple[float, float]]:
        """The usual and the observed change, except of columns that merely follow the number of rows."""
        pairs = {f: (self.usual.get(f, 0.0), change.get(f, 0.0)) for f in (*self.usual, *self.extra(change))}
        pairs |= {f: (change[f], change[f]) for f in self.moving if f in change}
        counts = {f[:2]: pair for f, pair in pairs.items() if f.measure == "count"}

        def follows(f: Figure, usual: float, observed: float) -> bool:
            rows = counts.get(f[:2])
            return f.measure != "count" and rows is not None and usual * rows[1] == observed * rows[0]

        return {f: pair for f, pair in pairs.items() if not follows(f, *pair)}
