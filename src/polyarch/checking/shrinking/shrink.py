"""The passes that shrink a failing schedule of the simulator.

A candidate is accepted if it violates the same property, whatever the details.
"""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import msgspec

from polyarch.checking.shrinking.detours import shortcuts
from polyarch.checking.shrinking.gaps import lengths, long_gaps, shortened
from polyarch.checking.shrinking.narrowing import fewer_reads, new_subjects, without
from polyarch.checking.shrinking.preludes import preludes
from polyarch.checking.shrinking.reducer import Reducer
from polyarch.checking.simulated.execute import BUSY, STUCK, perform
from polyarch.checking.simulated.moments import is_of_one_message, moment_of
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import Schedule
from polyarch.checking.simulated.subjects import probes_of
from polyarch.core import Architecture, Job
from polyarch.runtimes.faults.random_kinds import waits
from polyarch.runtimes.faults.spec import Fault


class ShrinkingStopped(KeyboardInterrupt):
    """Ctrl-C during the shrinking of a schedule."""

    def __init__(self, best: Result) -> None:
        super().__init__()
        self.best = best
        """The smallest result so far."""


def shrink(
    found: Result,
    made: tuple[Architecture, Job],
    *,
    budget: int = 1500,
    workers: int = 1,
    progress: Callable[[int, Schedule], None] = lambda runs, smallest: None,
) -> Result:
    """The smallest result with the same violation.  ``budget``: maximum number of runs.  ``workers``: the
    number of candidates that are tried at once.  ``ShrinkingStopped`` after Ctrl-C."""
    shrinking = ScheduleReducer(found, made)
    try:
        shrinking.run(budget, workers, lambda runs: progress(runs, shrinking.best.schedule))
    except KeyboardInterrupt:
        raise ShrinkingStopped(shrinking.best.spelled_out()) from None
    return shrinking.best.spelled_out()


_LUCK = 3  # number of seeds for nodes and links that are tried with each candidate, when one is not enough
_MUCH_LUCK = 8  # the same in a small schedule, whose needless visits may only use up random numbers
_SMALL = 8  # operations and faults of a small schedule
_LEAST = 4  # of one that is small enough
_CUTS = 12  # times that are tried as the beginning of the faults
_PER_RUN = 300  # visits of a surge that count as another run
_LEEWAY = 0.1  # seconds by which a load may stay too long
_HASTY: dict[str, dict[str, Any]] = {BUSY: {"most_events": 100_000}, **{k: {"patience": 0.1} for k in STUCK}}
"""For violations that take long to establish, the arguments with which ``perform`` gives up sooner."""

Changes = dict[str, Any]


class ScheduleReducer(Reducer[Schedule, Result]):
    """Removes operations, faults and idle time, and makes the remaining faults milder."""

    def __init__(self, found: Result, made: tuple[Architecture, Job]) -> None:
        self.kind = found.violations[0].kind
        self.made, self.luck = made, 1
        self.limits: dict[str, Any] = {}
        self.bisected = False
        """Whether the end of the load has been searched for."""
        self.best = self._exact(found, again=found.schedule.direct) or dataclasses.replace(
            found, schedule=found.given
        )

    def run(self, budget: int, workers: int, counted: Callable[[int], None]) -> None:
        """If the system is stuck, each failing run waits long for it in vain.  So shrinking begins with less
        patience.  What that leaves counts only if it fails with the full patience too."""
        if budget and self.kind in _HASTY:
            sure, self.limits = self.best, _HASTY[self.kind]
            try:
                super().run(budget // 2, workers, counted)
                budget -= self.candidates.runs
            finally:
                hasty, self.best, self.limits = self.best, sure, {}
                self.best = self.failing(hasty.given) or sure
        super().run(budget, workers, counted)

    def size(self) -> str:
        return describe(self.best.schedule)

    def cost(self, plan: Schedule) -> int:
        return 1 + sum(len(visit.surge) for visit in plan.visits) // _PER_RUN

    def reduce(self) -> None:
        self.luck = 1
        self._end_at_conflict()
        if self.best.surges:
            self._narrow()
        while self._round():
            pass
        if _SMALL < _size(self.best.schedule)[0] <= 2 * _SMALL and self._ask_again():
            self._round()
        self.luck = _LUCK
        # In an adversary's schedule, the random numbers hardly depend on what is left out.
        while not self.best.schedule.direct and _size(self.best.schedule)[0] > _SMALL and self._round():
            pass
        if _LEAST < _size(self.best.schedule)[0] <= _SMALL:
            self.luck = _MUCH_LUCK
            self._leave_out("visits")

    def _round(self) -> bool:
        """Try every reduction once; returns whether any succeeded."""
        before = _size(self.best.schedule)
        self._first_failing(preludes(self.best))
        self._read_less()
        self._shorten_gaps()
        self._end_early()
        self._unchain()
        self._begin_late()
        self._begin_calmly()
        self._leave_out_periods()
        self._begin_early()
        self._leave_out("faults")
        self._certain_faults()
        self._leave_out("visits")
        if _size(self.best.schedule)[0] > 0.8 * before[0]:  # otherwise more of the faults will go entirely
            while self._first_failing(shortcuts(self.best.schedule)) is not None:
                pass
            self._milder_faults()
            self._shorten_gaps()
        self._begin_early()
        self._unchain()
        self._shorten_surges()
        return _size(self.best.schedule)[:2] < before[:2]

    # -- trying candidates -----------------------------------------------------------------------------------

    def _first_failing(self, candidates: Iterable[Changes]) -> int | None:
        return self.first_failing(map(self._changed, candidates))

    def _changed(self, changes: Changes) -> list[Schedule]:
        """With fewer messages, others are lost and delayed: a smaller schedule may need another seed."""
        best = self.best.schedule
        return [msgspec.structs.replace(best, seed=best.seed + luck, **changes) for luck in range(self.luck)]

    def failing(self, plan: Schedule) -> Result | None:
        try:
            result = perform(plan, made=self.made, **self.limits)
        except Exception:  # a user's hook may not expect so short a history
            return None
        return self._exact(result) if self._fails(result) else None

    def _fails(self, result: Result) -> bool:
        return bool(result.violations) and result.violations[0].kind == self.kind

    def _try(self, **changes: Any) -> bool:
        return self._first_failing([changes]) is not None

    def _exact(self, result: Result, *, again: bool = False) -> Result | None:
        """The result with the faults as they were injected, so that it can be replayed event for event: a
        fault that waited for a leader now has a fixed time."""
        if not again and not any(map(waits, result.given.faults)):
            return result
        repeated = perform(result.schedule, made=self.made, **self.limits)
        return repeated if self._fails(repeated) else None

    # -- reductions ------------------------------------------------------------------------------------------

    def _shorten_gaps(self) -> None:
        """Remove a lull, or else find by bisection how long it must be.  Each later run is then cheaper."""
        if self.best.surges and _size(self.best.schedule)[0] > _SMALL:  # its gaps are not idle
            return
        for since, _ in long_gaps(self.best.schedule)[-1:]:
            self._try(**self._until(since + 0.5))
        for gap in long_gaps(self.best.schedule):
            schedule, tried = self.best.schedule, lengths(*gap)
            if self._try(**shortened(schedule, *gap, tried.pop(0))):
                continue
            at = len(tried) - 1  # if it was shortened before, one run shows that
            while tried:
                tried = tried[:at] if self._try(**shortened(schedule, *gap, tried[at])) else tried[at + 1 :]
                at = len(tried) // 2

    def _narrow(self) -> None:
        """Find by bisection how many subjects wide surges need, while all of them are still read."""
        new = new_subjects(self.best.schedule, self.made[1])
        least, most = -1, len(new)
        while most - least > 1 + most // 20:
            count = (least + most) // 2 if least >= 0 else 0
            least, most = (
                (least, count) if self._try(**without(self.best.schedule, new[count:])) else (count, most)
            )
        self._read_less()

    def _read_less(self) -> None:
        if self.best.surges:
            self._first_failing(fewer_reads(self.best, self.made[1]))

    def _shorten_surges(self) -> None:
        """Find by bisection how long each must be, to within a twentieth."""
        for place, visit in enumerate(visits := self.best.schedule.visits):
            least, most = -1, len(visit.surge)
            length = most * 19 // 20  # if it was shortened before, one run shows that
            while most - least > 1 + most // 20:
                shorter = msgspec.structs.replace(visit, surge=visit.surge[:length])
                if self._try(visits=(candidate := (*visits[:place], shorter, *visits[place + 1 :]))):
                    visits, most = candidate, length
                else:
                    least = length
                length = (least + most) // 2

    def _end_at_conflict(self) -> None:
        """Remove what follows the operations that contradict each other, if the job can name them."""
        best = self.best
        ends = [done.end for done in best.conflict(self.made[1])]
        if ends and (end := round(max(ends) + 0.001, 3)) < best.schedule.duration:
            self.bisected = self._try(**self._until(end))

    def _end_early(self) -> None:
        """Remove everything after the violation, and find a shorter load that still shows it by bisection."""
        at = self.best.violations[0].at
        if at < self.best.schedule.duration:
            self._try(**self._until(at + 0.001))
        end = round(self.best.schedule.duration - _LEEWAY, 3)
        if self.bisected and not (end > 0 and self._try(**self._until(end))):  # it is as short as before
            return
        self.bisected, ends = True, [0.0]
        while True:
            while (high := self.best.schedule.duration) - ends[-1] > _LEEWAY:
                ends.append(round((ends[-1] + high) / 2, 3))
            if (place := self._first_failing(map(self._until, ends[1:]))) is None:
                return
            ends = [ends[place]]

    def _unchain(self) -> None:
        """The job's own visits are easier to read.  Chained ones adapt to those that are left."""
        if self.best.schedule.chained:
            self._try(chained=False)

    def _ask_again(self) -> bool:
        """Replace the end by a repetition of an earlier read.  The end may only lead a later client, or the
        audit, to the replica that answered it."""
        schedule, probes = self.best.schedule, probes_of(self.made[1])
        cuts = [(at, self._until(at)) for at in _starts(schedule)[:-2]]
        again = (
            cut
            | {"duration": round(at + 0.1, 6), "visits": (*cut["visits"], msgspec.structs.replace(v, at=at))}
            for at, cut in cuts
            for v in cut["visits"]
            if v.operations in probes
        )
        return self._first_failing(again) is not None

    def _begin_late(self) -> None:
        """Remove the faults and visits before some time together: most have nothing to do with the end."""
        schedule = self.best.schedule
        if _size(schedule)[0] > _SMALL:
            times = sorted(v.at for v in schedule.visits)
            self._first_failing(
                _without(schedule, 0.0, times[int(share * len(times))]) for share in (0.8, 0.6, 0.3) if times
            )

    def _begin_calmly(self) -> None:
        """Remove only the faults before some time, as late as possible: the end may need earlier writes."""
        schedule = self.best.schedule
        if _size(schedule)[0] > _SMALL + _LEAST:
            times = sorted({v.at for v in schedule.visits}, reverse=True)
            cuts = times[:: 1 + len(times) // _CUTS]
            left = (_without(schedule, 0.0, at)["faults"] for at in cuts)
            self._first_failing({"faults": faults} for faults in left if faults != schedule.faults)

    def _leave_out_periods(self) -> None:
        """Remove the faults and visits of a period together: a round rarely depends on the others."""
        chunk = _size(self.best.schedule)[0] // 4
        while chunk >= _SMALL // 2:
            since = 0.0
            while True:
                schedule = self.best.schedule
                times = [at for at in _starts(schedule) if since <= at < schedule.duration][::chunk]
                periods = list(itertools.pairwise([*times, schedule.duration]))
                place = self._first_failing(_without(schedule, *period) for period in periods)
                if place is None:
                    break
                since = periods[place][1]
            chunk //= 2

    def _begin_early(self) -> None:
        """Remove the idle time at the beginning; if necessary only whole periods of the nodes' timers."""
        schedule = self.best.schedule
        idle = min(_starts(schedule), default=0.0) - 0.01
        shifts = (round(idle // unit * unit, 3) for unit in (0.001, 0.1, 0.6))
        self._first_failing(_earlier(schedule, shift) for shift in shifts if shift > 0.05)

    def _until(self, end: float) -> Changes:
        schedule = self.best.schedule
        return {
            "duration": end,
            "visits": tuple(v for v in schedule.visits if v.at < end),
            "faults": tuple(f for f in schedule.faults if f.start < end),
        }

    def _leave_out(self, field: str) -> None:
        if field == "faults" and self.best.schedule.faults and self._try(faults=()):
            return
        self.leave_out(lambda best: getattr(best.schedule, field), lambda rest: self._changed({field: rest}))

    def _change(self, place: int, **values: Any) -> None:
        """Change a fault, if the schedule then still fails."""
        faults = self.best.schedule.faults
        self._try(**_with(faults, place, msgspec.structs.replace(faults[place], **values)))

    def _certain_faults(self) -> None:
        """Replace random effects on some messages by effects on all, so that no luck is needed."""
        for place in range(len(self.best.schedule.faults)):
            for fault in self.best.schedule.faults[place : place + 1]:
                if (
                    fault.kind in ("duplicate", "reorder")
                    and fault.amount < 1
                    and not is_of_one_message(fault)
                ):
                    self._change(place, amount=1.0)

    def _milder_faults(self) -> None:
        """Fewer processes in each fault, and shorter faults; a torn disk becomes a crash."""
        place = 0
        while True:
            faults = self.best.schedule.faults
            milder = [(at, one) for at in range(place, len(faults)) for one in _milder(faults[at])]
            if (first := self._first_failing(_with(faults, *change) for change in milder)) is None:
                break
            place = milder[first][0]
        # A fault at a fixed time needs no operation that only provides its moment.
        for place in range(_SMALL if _size(self.best.schedule)[0] <= _SMALL else 0):
            for fault in self.best.schedule.faults[place : place + 1]:
                if moment_of(fault) and not is_of_one_message(fault):
                    self._change(place, text="")


def describe(schedule: Schedule) -> str:
    """``3 operations of 2 clients, 1 fault, 0.4 s``"""

    def some(count: int, what: str) -> str:
        return f"{count} {what}" + ("" if count == 1 else "s")

    clients = len({visit.client for visit in schedule.visits})
    return (
        f"{some(schedule.operations, 'operation')} of {some(clients, 'client')}, "
        f"{some(len(schedule.faults), 'fault')}, {schedule.duration:.3g} s"
    )


def _starts(schedule: Schedule) -> list[float]:
    return sorted({v.at for v in schedule.visits} | {f.start for f in schedule.faults})


def _with(faults: tuple[Fault, ...], place: int, fault: Fault) -> Changes:
    return {"faults": (*faults[:place], fault, *faults[place + 1 :])}


def _without(schedule: Schedule, since: float, until: float) -> Changes:
    """Faults that last beyond the period stay."""
    return {
        "visits": tuple(v for v in schedule.visits if not since <= v.at < until),
        "faults": tuple(f for f in schedule.faults if not since <= f.start <= (f.end or f.start) < until),
    }


def _earlier(schedule: Schedule, seconds: float) -> Changes:
    replace = msgspec.structs.replace
    return {
        "duration": round(schedule.duration - seconds, 6),
        "visits": tuple(replace(v, at=round(v.at - seconds, 9)) for v in schedule.visits),
        "faults": tuple(
            replace(f, start=round(f.start - seconds, 9), end=f.end and round(f.end - seconds, 9))
            for f in schedule.faults
        ),
    }


def _milder(fault: Fault) -> Iterator[Fault]:
    if fault.kind == "crash" and fault.amount:
        yield msgspec.structs.replace(fault, amount=0.0)
    for side in ("sources", "targets"):
        names = getattr(fault, side)
        halves = (names[: len(names) // 2], names[len(names) // 2 :]) if len(names) > 3 else ()
        for rest in (*halves, *(names[:i] + names[i + 1 :] for i in range(len(names)))):
            if rest:
                yield msgspec.structs.replace(fault, **{side: rest})
    if fault.both_ways:
        yield msgspec.structs.replace(fault, both_ways=False)
    if fault.end is not None and fault.end - fault.start > 0.05:
        yield msgspec.structs.replace(fault, end=round((fault.start + fault.end) / 2, 9))


def _size(schedule: Schedule) -> tuple[int, int, float]:
    names = sum(len(f.sources) + len(f.targets) + f.both_ways + bool(f.text) for f in schedule.faults)
    return len(schedule.visits) + len(schedule.faults), names, round(schedule.duration, 2)
