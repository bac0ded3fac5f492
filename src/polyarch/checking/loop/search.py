"""The search of a simulated architecture: the schedule of one seed after another, as a target of the loop."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from polyarch.checking.diagnostics.coverage import Watch
from polyarch.checking.diagnostics.shared_state.escapes import Escapes
from polyarch.checking.diagnostics.shared_state.memory import Origin
from polyarch.checking.diagnostics.shared_state.separation import judged
from polyarch.checking.diagnostics.unused import unused
from polyarch.checking.loop import garbage
from polyarch.checking.loop.driver import Budget, Loop
from polyarch.checking.loop.examples import (
    example_of,
    portable,
    save,
)
from polyarch.checking.loop.records import CheckRecord, Example, FoundViolation
from polyarch.checking.loop.stopwatch import TooSlow, limited
from polyarch.checking.loop.tally import Tally, Tried, summary
from polyarch.checking.loop.target import Batch, P, R, Searched, T, Target
from polyarch.checking.shrinking.shrink import ScheduleReducer
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import Schedule, Setting, not_tolerated
from polyarch.checking.strategies.presets import (
    attempt,
    decides_once,
    periods_for,
    size_for,
    sizes_for,
    strategy_of,
)
from polyarch.checking.strategies.support.client_crashes import clients_crash
from polyarch.checking.strategies.support.probes import endings
from polyarch.checking.strategies.support.profile import routine
from polyarch.core import Architecture, Job
from polyarch.core.relay import is_caller
from polyarch.experiment.results.run import never
from polyarch.runtimes.faults.random_kinds import CLIENT_CRASH, RANDOM_FAULTS
from polyarch.runtimes.sim.agenda import no_collector

_CLOSE, _CLOSE_EVERY = 8, 61  # the first schedules, and one in so many, look at what ``build`` has made too


class Attempt(NamedTuple):
    """What a worker reports of a schedule.  It includes the failure, because that may not happen again."""

    tried: Tried
    failure: Result | None = None


class Simulation(Target[P, T, Result, R]):
    """What all targets in the simulator share: the tally, and the file of a failing schedule."""

    def __init__(self, setting: Setting, tally: Tally) -> None:
        self.setting, self.tally = setting, tally
        self.made = setting.architecture, setting.job
        self.found: Result | None = None

    def __getstate__(self) -> dict[str, Any]:
        """The tally stays here: it refers to the memory of this process."""
        return {**vars(self), "tally": None}

    def fails(self, one: Attempt) -> bool:
        """Count a schedule, and keep its failure."""
        self.found = one.failure
        self.tally.count(one.tried)
        return one.failure is not None

    def failure(self) -> Result | None:
        return self.found

    def save(self, failure: Result, folder: Path) -> Path:
        return save(example_of(failure, self.tally.failing or 0, self.made), folder)

    def reported(self, searched: Searched[Result]) -> FoundViolation | None:
        """The violation for the record."""
        if searched.first is None or searched.smallest is None:
            return None
        found = violation(searched.first, searched.smallest, self.tally.failing or 0, self.made)
        return msgspec.structs.replace(found, file=searched.file, unsaved=searched.unsaved)

    def timed(self, searched: Searched[Result]) -> Tally:
        """The tally, with the time and the workers that the search has used."""
        self.tally.seconds, self.tally.workers = searched.seconds, searched.workers
        return self.tally


class Seeds(Simulation[int, Attempt, CheckRecord]):
    """The schedules that the strategies make of some seeds."""

    def __init__(self, setting: Setting, seeds: Sequence[int], first: int = 0) -> None:
        self.watch, origin = Watch(setting), Origin(setting.system)
        super().__init__(setting, Tally(watch=self.watch, origin=origin))
        self.seeds, self.first = seeds, first
        self.escapes = Escapes(setting.architecture, origin.memory)

    def batches(self) -> Iterable[Batch[int]]:
        return [Batch("exploring", self.seeds)]

    def perform(self, seed: int) -> Attempt:
        setting, seeds, watch, escapes = self.setting, self.seeds, self.watch, self.escapes
        garbage.collect()
        try:
            with escapes.watching(closely=seed in seeds[:_CLOSE] or not seed % _CLOSE_EVERY):
                routine(setting)  # whose runs must not count as coverage
                with watch.marking(), limited(size_for(setting, seed) * (len(seeds) > 1)):
                    result = attempt(setting, seed, of=len(seeds))
        except TooSlow:
            return Attempt(Tried(seed, None, {}, False, {}, {}, given_up=True))
        tried = summary(setting, seed, result, watch.marks(), escapes.found())
        return Attempt(tried, portable(result) if result.violations else None)

    def count(self, outcome: Attempt) -> bool:
        return self.fails(outcome)

    def extent(self, searched: Searched[Result]) -> tuple[float, float | None]:
        return searched.plans, len(self.seeds)

    def repeat(self, failure: Result) -> Result | None:
        again = attempt(self.setting, self.tally.failing or 0, hashed=True)
        return again if again.violations else None

    def reducer(self, failure: Result) -> ScheduleReducer:
        return ScheduleReducer(failure, self.setting.made_for(failure.schedule))

    def record(self, searched: Searched[Result]) -> CheckRecord:
        tally, found = self.timed(searched), self.reported(searched)
        record = record_of(self.setting, tally, found, self.first, searched.began, searched.interrupted)
        strategy = strategy_of(self.setting, found.seed) if found else None
        return msgspec.structs.replace(record, repeats=searched.repeats, strategy=strategy)

    def loop(self, budget: Budget, progress: Callable[[str, Tally], None]) -> Loop[Result, CheckRecord]:
        """A loop that reports the tally as its progress."""

        def tell(phase: str, done: float, total: float | None) -> None:
            if done:
                progress(phase, self.timed(loop.searched))

        loop = Loop(self, budget, tell)
        return loop


def explore(
    setting: Setting,
    seeds: Sequence[int] | range,
    *,
    workers: int | str | None = None,
    progress: Callable[[Tally], None] = lambda tally: None,
    seconds: float | None = None,
) -> Tally:
    """Perform the schedules of these seeds until one fails.  ``seconds``: start none after this time."""
    target = Seeds(setting, seeds)
    with no_collector():
        target.loop(Budget(seconds=seconds, workers=workers), lambda phase, tally: progress(tally)).explore()
    return target.tally


def check(
    setting: Setting,
    seeds: int = 1000,
    *,
    first: int = 0,
    again: Sequence[int] = (),
    workers: int | str | None = None,
    folder: Path | None = Path("failing"),
    budget: int = 1500,
    seconds: float | None = None,
    progress: Callable[[str, Tally], None] = lambda phase, tally: None,
) -> tuple[CheckRecord, Example | None]:
    """Explore schedules; if one violates a promise, shrink and save it.  Returns the record and the failing
    schedule.

    ``again``: seeds to try first.  ``folder``: where a failing schedule is saved.  ``budget``: maximum runs
    for shrinking.  ``Interrupted``: Ctrl-C ended it, but there are some results."""
    tried = (
        list(dict.fromkeys([*again, *range(first, first + seeds)])) if again else range(first, first + seeds)
    )
    allowed = Budget(seconds=seconds, workers=workers, shrinking=budget)
    with no_collector():
        record = Seeds(setting, tried, first).loop(allowed, progress).run(folder)
    return record, None if record.violation is None else record.violation.example


def violation(
    first: Result, smallest: Result, seed: int, made: tuple[Architecture, Job] | None
) -> FoundViolation:
    """A failing schedule and its smallest form, for a record."""
    example = example_of(smallest, seed, made)
    return FoundViolation(
        seed, example.violation.kind, example.violation.detail, _events(first.schedule),
        _events(smallest.schedule), None, example=example,
    )  # fmt: skip


def record_of(
    setting: Setting, tally: Tally, found: FoundViolation | None, first: int, began: float, interrupted: bool
) -> CheckRecord:
    """The record of a check that began at a time of ``time.monotonic``."""
    a, j, longest = setting.architecture, setting.job, max(setting.duration, tally.longest)
    watch = tally.watch if found is None else None
    sizes = sizes_for(setting) if watch else ()
    own = bool(watch and tally.seeds) and sizes is not None
    known = {*setting.kinds, *tally.faults, *_left_out(setting)}
    known |= {"operate"} if type(a).operate is Architecture.operate else set()
    wanted = [*setting.kinds, *[CLIENT_CRASH] * bool(setting.routine and clients_crash(setting))]
    escapes, shows = judged(setting, tally.escapes, None if found or interrupted else tally.origin, first)
    return CheckRecord(
        architecture=type(a).name or type(a).__name__,
        job=type(j).name or type(j).__name__,
        parameters={**a.values, **j.values},
        seeds_tried=tally.seeds,
        seeds_per_s=round(tally.seeds / tally.seconds, 2) if tally.seconds else None,
        violation=found,
        first_seed=first,
        duration_s=setting.duration,
        clients=setting.clients,
        operations=sum(done.attempted for done in tally.operations.values()),
        operations_by_kind=dict(sorted(tally.operations.items())),
        required=(required := j.rule_names()),
        untested=tuple(
            name for name in dict.fromkeys([*tally.tested, *required]) if not tally.tested.get(name)
        ),
        tested=tuple(promise for promise, tested in tally.tested.items() if tested),
        misnamed=() if found or interrupted else unused(setting, tally.operations, tally.tested),
        undecided=tally.undecided,
        cores=tally.workers,
        wall_s=round(time.monotonic() - began, 3),
        interrupted=interrupted,
        waived=tally.waived,
        faults_left_out=tuple(kind for kind in _left_out(setting) if kind not in tally.faults),
        faults_injected={**dict.fromkeys(wanted, 0), **tally.faults},
        schedules_without_faults=tally.faultless,
        schedules_with_lulls=tally.lulls,
        longest_s=round(tally.longest, 1),
        longest_fault_s=round(tally.lasting, 1),
        timer_not_awaited=tally.timer if tally.timer and tally.timer.seconds > longest else None,
        seeds_given_up=tuple(tally.given_up),
        schedules_with_surges=tally.surges,
        most_in_surges=tally.surged,
        most_subjects=tally.subjects if own and type(j).elsewhere is not Job.elsewhere else None,
        faults_begin_s=round(tally.begin, 6) if own else 0.0,
        never_ran=watch.unreached(tally.marks) if watch else (),
        sizes_not_passed=tuple(size for size in sizes or () if size >= tally.surged),
        no_promise_tested=found is None and tally.moot,
        faults_not_wanted=tuple(kind for kind in RANDOM_FAULTS if kind not in known),
        periods_s=periods_for(setting) if tally.lulls else None,
        schedules_with_close_looks=None if type(a).invariants is Architecture.invariants else tally.vigilant,
        decides_once=bool(watch and tally.seeds) and decides_once(setting),
        schedules_with_sieges=tally.sieges,
        most_repetitions=tally.blows,
        sieges_undecided=tally.sieges_undecided,
        clients_have_disks=bool(setting.routine and setting.routine.clients_write),
        clients_read_clocks=own and bool(setting.routine and setting.routine.clients_read_clocks),
        own_clients=own and not is_caller(setting.system.client),
        escapes=escapes,
        sharing_shows=shows,
        perhaps_stuck=tally.doubt,
        ending_without_faults=endings(setting) if watch and tally.seeds else {},
        last_failures={kind: tally.why[kind] for kind in never(tally.operations)},
    )


def _left_out(setting: Setting) -> tuple[str, ...]:
    """The kinds of faults that the architecture was spared because it does not tolerate them."""
    spared = not_tolerated(setting.architecture)
    return tuple(kind for kind in RANDOM_FAULTS if kind in spared and kind not in setting.kinds)


def _events(schedule: Schedule) -> int:
    """A surge counts as one operation."""
    return schedule.operations + len(schedule.faults)
