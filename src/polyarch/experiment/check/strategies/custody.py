"""Watches which disks hold what clients have seen, and strikes when too few do.

Most errors of replication leave a value on too few disks for only a moment, until it is repaired or
overwritten, and a fault at random rarely hits that moment and those disks.  So when a value has at most half
of its usual copies, exactly their processes crash, and a client reads.  Alvaro, Rosen and Hellerstein choose
faults by the same reasoning ("Lineage-driven fault injection", SIGMOD 2015).

This only chooses faults.  Whether anything was lost is judged by the job, as in any other schedule.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Sequence
from typing import Any

from polyarch.core.journal import Change
from polyarch.core.wire import encode
from polyarch.experiment.check.simulated.subjects import subject
from polyarch.experiment.check.strategies.clients import Pending, Steps
from polyarch.experiment.check.strategies.copies import Marks, contains, holders
from polyarch.experiment.check.strategies.plots import Plots

_TRIALS = 3  # in one schedule


@dataclasses.dataclass(slots=True)
class _Subject:
    """The changes of one key, with their marks."""

    changes: list[tuple[bytes, Pending]] = dataclasses.field(default_factory=list)
    seen: bytes = b""
    """The mark that was acknowledged or read last."""
    since: int = 0
    """When that visit began."""

    def marks(self) -> list[bytes]:
        """That mark, and those of the changes that may have replaced it."""
        return [mark for mark, change in self.changes if mark is self.seen or change.until >= self.since]


class Custody:
    """The values of one schedule."""

    def __init__(self, plots: Plots, copies: int, patience: float) -> None:
        """``copies``: how many a change usually has.  ``patience``: seconds for the read."""
        self.plots, self.clients, self.random, self.patience = plots, plots.clients, plots.random, patience
        self.few = copies // 2 - (copies % 2 == 0 and self.random.chance(0.7))
        """So many are worth a trial.  Exactly half are often what a system allows while a replica is away."""
        self.half = copies // 2
        """So many are always worth it if a disk has just lost the value."""
        self.trials = _TRIALS * (copies > 0 and "crash" in plots.kinds)
        """How many more there may be."""
        self.subjects: dict[str | None, _Subject] = collections.defaultdict(_Subject)
        self.marks = Marks()
        if self.trials:
            self.clients.changes, self.clients.served = self.begins, self.served

    def begins(self, change: Pending) -> None:
        if mark := self.marks.of(change.visit):
            self.subjects[subject(change.visit)].changes.append((mark, change))

    def served(self, visit: Pending, result: Any) -> None:
        """A visit has succeeded.  With the result False, it has changed nothing, like a compare-and-set."""
        about = self.subjects[name := subject(visit.visit)]
        if result is False or visit.since < about.since:
            return
        told = encode(result) if visit.probe else b""
        for mark, change in reversed(about.changes):
            if change is visit or mark in told:
                before, about.seen, about.since = about.marks(), mark, visit.since
                if change is visit or change.ok is not True or about.marks() != before:
                    self.count((self.count, name, self.few))
                return

    def flushes(self, env: Any, changes: Sequence[Change]) -> None:
        """A node begins to write, and may replace or cut off a value."""
        disk, kernel = env._disk, self.plots.kernel
        if old := {name: disk._durable.get(name, b"") for name, new in changes if type(new) is not list}:
            for name, about in self.subjects.items():
                if about.seen and contains(old, [about.seen]) and not contains(disk._state, about.marks()):
                    # Just after the flush, and never at the same time as anything else.
                    kernel.schedule(
                        kernel.now + env.process.spec.flush_ns + 137, (self.count, name, self.half)
                    )

    def count(self, event: tuple[Any, str | None, int]) -> None:
        if self.trials and not self.clients.alone:
            names = holders(self.plots.run.processes, self.subjects[event[1]].marks())
            if len(names) <= event[2]:
                self.trials -= 1
                self.clients.interrupt(self.trial(event[1], names))

    def trial(self, name: str | None, names: Sequence[str]) -> Steps:
        """Only the processes without the value run.  Changes wait, because they would hide its loss."""
        plots, clients, length = self.plots, self.clients, 3 * self.patience
        plots.snares.clear()
        for place in plots.run.open_ended("crash", "pause", "partition"):
            plots.run.lift(place)
            yield 0.0
        others = [other for other in plots.names if other not in names]
        if not names or self.random.chance(0.75):  # it may be in their memory, or on its way to them
            plots.strike(None, "crash", others, lag=1e-6, length=0.0005)
        changing = [plots.clients_names[client] for client, v in clients.pending.items() if not v.probe]
        places = [
            plots.strike(None, kind, some, lag=lag, length=length, open_ended=True)
            for kind, some, lag in (
                ("pause", changing[: len(plots.clients_names) - 1], 2e-6),
                ("crash", names, 3e-6),
            )
            if some and kind in plots.kinds
        ]
        yield 0.001
        clients.changed, clients.witnesses = [name], ()
        clients.most += 8
        if not (yield from clients.insist(True, self.patience)):
            self.few = self.half = len(names) - 1
        for place in places:
            plots.run.lift(place)
            yield 0.0
