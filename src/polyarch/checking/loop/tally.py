"""Counts what the schedules of a check have tried, because an all-clear says nothing about the rest."""

from __future__ import annotations

import dataclasses
import itertools
import math
from collections import Counter

from msgspec.structs import replace

from polyarch.checking.diagnostics.coverage import Watch
from polyarch.checking.diagnostics.shared_state.escapes import Escape
from polyarch.checking.diagnostics.shared_state.memory import Origin
from polyarch.checking.simulated.given import kinds_for_user
from polyarch.checking.simulated.moments import implied, lasting
from polyarch.checking.simulated.result import Doubt, Result
from polyarch.checking.simulated.schedule import Schedule, Setting
from polyarch.core import Record
from polyarch.experiment.results.run import Operations, by_kind, never


class Waived(Record):
    """How often a property was not promised, because of the parameters or the faults of a schedule."""

    schedules: int
    violated: int
    """The number of those schedules in which it did not hold."""
    first_seed: int | None = None
    """The seed of the first of these."""


class PerhapsStuck(Record):
    """An operation that never worked again after the audit, which may be right."""

    schedules: int
    seed: int
    """The first of them; if possible, of those in which faults or races are the cause."""
    evidence: str
    caused: bool
    """Whether they are.  The check is then inconclusive."""


class Timer(Record):
    """A timer or a sleep that was still running after the rounds of a schedule."""

    seconds: float
    node: str


class Tried(Record, array_like=True):
    """A worker's result for a seed."""

    seed: int
    kind: str | None
    operations: dict[str, Operations]
    undecided: bool
    tested: dict[str, bool]
    """The job's promises, and whether there was evidence for them."""
    waived: dict[str, bool]
    faults: tuple[str, ...] = ()
    """The kinds that were injected."""
    lull: float = 0.0
    """The seconds that it lasted, if a lull has made it longer than the others."""
    timer: Timer | None = None
    lasting: float = 0.0
    """The seconds of its longest fault, if that counts as ``lasting``."""
    surged: int = 0
    """The number of operations in its surges, apart from those that read the new subjects."""
    marks: bytes = b""
    """Which blocks of the user's code have run in its worker (``coverage.py``)."""
    given_up: bool = False
    subjects: int = 0
    """The number of new ones that its surges have changed and then read."""
    begin: float = 0.0
    """The seconds before its load."""
    moot: bool = False
    """As in ``Result``."""
    why: dict[str, str] = {}
    """For each kind of operation that never succeeded, its last failure."""
    vigilant: bool = False
    """As in ``Schedule``."""
    blows: int = 0
    """As in ``Result``."""
    doubt: Doubt | None = None
    """As in ``Result``."""
    escapes: tuple[Escape, ...] = ()
    """All that its worker has seen."""


@dataclasses.dataclass
class Tally:
    """The progress of an exploration."""

    workers: int = 1
    """Number of parallel workers."""
    seeds: int = 0
    operations: dict[str, Operations] = dataclasses.field(default_factory=dict)
    tested: dict[str, bool] = dataclasses.field(default_factory=dict)
    undecided: int = 0
    seconds: float = 0.0
    failing: int | None = None
    """The first failing seed."""
    waived: dict[str, Waived] = dataclasses.field(default_factory=dict)
    faults: Counter[str] = dataclasses.field(default_factory=Counter)
    """The number of schedules with each kind of fault."""
    faultless: int = 0
    """The number of schedules without any."""
    lulls: int = 0
    """The number of schedules with a lull."""
    longest: float = 0.0
    """The seconds of the longest of them."""
    timer: Timer | None = None
    """The longest."""
    lasting: float = 0.0
    """The seconds of the longest fault of that kind."""
    surges: int = 0
    """The number of schedules with a surge."""
    surged: int = 0
    """The most operations in the surges of one of them."""
    marks: bytes = b""
    """Which blocks of the user's code have run in any of the schedules."""
    watch: Watch | None = None
    """What has set these marks."""
    origin: Origin | None = None
    """The memory that nodes can reach, as it was before the first schedule."""
    given_up: list[int] = dataclasses.field(default_factory=list)
    """The seeds that took too long (``stopwatch.py``)."""
    subjects: int = 0
    """The most new ones in the surges of one schedule."""
    begin: float = math.inf
    """The fewest seconds before a load."""
    telling: set[bool] = dataclasses.field(default_factory=set)
    """For the schedules that have tested a promise, whether they had faults."""
    why: dict[str, str] = dataclasses.field(default_factory=dict)
    """As in ``Tried``."""
    vigilant: int = 0
    """The number of schedules that were."""
    sieges: int = 0
    """The number of schedules that repeated one fault."""
    blows: int = 0
    """The most repetitions in one of them."""
    sieges_undecided: int = 0
    """Those whose many unknown outcomes exceeded a checker's budget.  They are not among ``undecided``."""
    doubt: PerhapsStuck | None = None
    escapes: set[Escape] = dataclasses.field(default_factory=set)

    @property
    def moot(self) -> bool:
        """Whether no promise was tested; if any schedule had faults, only those count."""
        return bool(self.seeds) and bool(self.faults) not in self.telling

    def count(self, told: Tried) -> None:
        if told.given_up:
            self.given_up.append(told.seed)
            return
        self.seeds += 1
        for kind, done in told.operations.items():
            self.operations[kind] = done + self.operations[kind] if kind in self.operations else done
        for promise, tested in told.tested.items():
            self.tested[promise] = tested or self.tested.get(promise, False)
        for promise, violated in told.waived.items():
            before = self.waived.get(promise, Waived(0, 0))
            first = told.seed if violated and not before.violated else before.first_seed
            self.waived[promise] = Waived(before.schedules + 1, before.violated + violated, first)
        self.faults.update(told.faults)
        self.faultless += not told.faults
        if not told.moot:
            self.telling.add(bool(told.faults))
        self.why |= told.why
        self.escapes.update(told.escapes)
        self.vigilant += told.vigilant
        self.lulls, self.longest = self.lulls + bool(told.lull), max(self.longest, told.lull)
        self.surges, self.surged = self.surges + bool(told.surged), max(self.surged, told.surged)
        self.subjects, self.begin = max(self.subjects, told.subjects), min(self.begin, told.begin)
        self.sieges, self.blows = self.sieges + (told.blows > 1), max(self.blows, told.blows)
        if told.doubt:
            known, new = self.doubt, PerhapsStuck(1, told.seed, told.doubt.evidence, told.doubt.caused)
            shown = new if known is None or new.caused > known.caused else known
            self.doubt = replace(shown, schedules=1 + (known.schedules if known else 0))
        self.lasting = max(self.lasting, told.lasting)
        if told.timer and (self.timer is None or told.timer.seconds > self.timer.seconds):
            self.timer = told.timer
        if told.marks != self.marks:
            self.marks = bytes(map(any, itertools.zip_longest(self.marks, told.marks)))
        self.undecided += told.undecided and told.blows < 2
        self.sieges_undecided += told.undecided and told.blows > 1
        if told.kind is not None:
            self.failing = told.seed


def summary(
    setting: Setting, seed: int, result: Result, marks: bytes = b"", escapes: tuple[Escape, ...] = ()
) -> Tried:
    """What a worker reports of a run."""
    lasts = result.schedule.duration > setting.duration and result.blows is None
    operations = by_kind(result.history, setting.job.expected_refusals)
    failing = never(operations)
    return Tried(
        seed,
        result.violations[0].kind if result.violations else None,
        operations,
        bool(result.undecided),
        result.tested,
        result.waived,
        _injected(result.schedule),
        result.schedule.duration * (lasts and not result.schedule.order and not result.surges),
        result.timer and Timer(round(result.timer.seconds, 1), result.timer.address),
        max(lasting(result.schedule.faults), default=0.0),
        sum(surge.operations for surge in result.surges) - result.new.reads,
        marks,
        subjects=result.new.read,
        begin=result.begin,
        moot=result.moot,
        why={done.name: done.detail or done.code for done in result.history if done.name in failing},
        vigilant=result.schedule.vigilant,
        blows=result.blows or 0,
        doubt=result.doubt,
        escapes=escapes,
    )


def _injected(schedule: Schedule) -> tuple[str, ...]:
    """The kinds of faults in a run, as ``--random`` names them."""
    faults = [fault for fault in schedule.faults if fault.start < schedule.duration]
    named = ((kind, fault.amount) for fault in faults for kind in kinds_for_user(fault, schedule.clients))
    kinds = {"torn" if kind == "crash" and amount else kind for kind, amount in named}
    return tuple(sorted(kinds.union(implied(faults))))
