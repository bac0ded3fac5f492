"""The one queue of experiments.  It decides which comes next, and on which copy of the system."""

from __future__ import annotations

import dataclasses
import math
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import TypeVar

from polyarch.diagnosis.copy.scenario import TOO_LATE, Steps
from polyarch.diagnosis.engine.copies import Share
from polyarch.diagnosis.engine.driver import Driver, Performer
from polyarch.diagnosis.engine.experiment import Experiment
from polyarch.diagnosis.engine.ledger import ENDED_EARLY, Entry, Ledger
from polyarch.diagnosis.findings.record import Finding

T = TypeVar("T")
_SLICES = 30
"""A series of experiments falls back by one phase whenever it has used one such part of the time limit.  One
that waits out every timeout of a hanging mail server would otherwise keep other writes from being tested."""
_SHORTEST_SLICE, _LONGEST_SLICE = 10.0, 60.0


@dataclasses.dataclass
class _Job:
    experiment: Experiment
    entry: Entry
    progress: Iterator[None] | None = None


class Engine:
    """The experiments of one run, as one copy of the system sees them."""

    def __init__(self, share: Share | None = None, *, is_thorough: bool = False) -> None:
        """``is_thorough``: whether the journey goes on after each confirmed finding."""
        self.share, self.is_thorough = share or Share(), is_thorough
        self.ledger = Ledger(copy=self.share.number)
        self.deadline = math.inf
        """The monotonic time from which on no experiment begins."""
        self.announce: Callable[[Finding], None] = lambda _: None
        """Is told of each finding when it is confirmed, in whichever copy."""
        self.may_take: Callable[[Experiment], bool] = lambda _: True
        """Whether this copy is fit for an experiment that another could make as well."""
        self.after: Callable[[Experiment], None] = lambda _: None
        self._waiting: dict[str, _Job] = {}
        self._passed_over: dict[str, _Job] = {}
        """Those that this copy leaves to the others."""
        self._spent = defaultdict[str, float](float)
        """The seconds of each series."""
        self._slice = _LONGEST_SLICE
        self._has_taken_over = False

    def plan(self, experiments: Sequence[Experiment]) -> None:
        """Enter the first experiments.  Further copies take only the groups that the first copy has too."""
        offered = self.share.offered([experiment.group for experiment in experiments])
        if self.share.number:
            experiments = [experiment for experiment in experiments if experiment.group in offered]
        self._schedule(experiments)

    def run(self, system: Performer, meanwhile: Callable[[], None] = lambda: None) -> None:
        """Make the planned experiments, as far as this system can.  The first copy then makes those that the
        others have left.  It calls ``meanwhile`` before it waits for them."""
        driver, left = self._driver(system), self.deadline - time.monotonic()
        self._slice = min(max(left / _SLICES, _SHORTEST_SLICE), _LONGEST_SLICE)
        is_used_up = self._work_off(driver)
        if self._is_alone or self.share.number:
            return

        def idle() -> None:
            system.wait("waiting for the other copies")
            self._pass_on_findings()

        meanwhile()
        groups = {job.experiment.group for job in self._passed_over.values()}
        self.share.wait(idle, unclaimed=() if driver.obstacle else groups)
        self._take_over()
        if not is_used_up:
            self._work_off(driver)

    def follow(self, system: Performer, steps: Steps[T]) -> T:
        """Perform steps that decide no cell, and return their result."""
        return self._driver(system).follow(steps, Entry())

    def interrupt(self) -> None:
        """Pass Ctrl-C on, and enter what the other copies have so far."""
        self.share.interrupt()
        self._take_over()

    def contribute(self, result: object) -> None:
        """In a further copy: hand the entries and the check's own result to the first.  That repeats a shared
        experiment which has brought neither a conclusion nor a finding here."""
        unfinished = (*self._waiting.values(), *self._passed_over.values())
        shared = {job.entry.key for job in unfinished if job.experiment.group and not job.entry.findings}
        self.share.contribute([entry for entry in self.ledger if entry.key not in shared], result)

    @property
    def untried(self) -> list[Experiment]:
        """The planned experiments that no copy has begun."""
        jobs = *self._passed_over.values(), *self._waiting.values()
        return [job.experiment for job in jobs if not job.entry.has_begun]

    def why_unfinished(self, *, is_interrupted: bool) -> str:
        """The clause about the experiments that have not ended."""
        if is_interrupted:
            return "the run was interrupted"
        return TOO_LATE if time.monotonic() >= self.deadline else ENDED_EARLY

    def _driver(self, system: Performer) -> Driver:
        return Driver(
            system,
            self.ledger,
            deadline=self.deadline,
            is_thorough=self.is_thorough,
            announce=self.share.announce if self.share.number else self.announce,
            schedule=self._schedule,
        )

    def _schedule(self, experiments: Sequence[Experiment]) -> None:
        for experiment in experiments:
            known = self.ledger.by_key.get(experiment.key)
            if known is None or (known.conclusion is None and known.copy == self.ledger.copy):
                self._passed_over.pop(experiment.key, None)
                self._waiting[experiment.key] = _Job(experiment, self.ledger.open(experiment))

    def _rank(self, job: _Job) -> tuple[int, tuple[int, ...]]:
        experiment = job.experiment
        return experiment.phase + int(self._spent[experiment.series] // self._slice), experiment.turn

    def _work_off(self, driver: Driver) -> bool:
        """Returns whether an experiment has used up the copy."""
        while self._waiting and not driver.obstacle:
            job = min(self._waiting.values(), key=self._rank)
            experiment = job.experiment
            is_shared = bool(experiment.group) and not self._is_alone and job.progress is None
            if is_shared and not (self.may_take(experiment) and self.share.takes(experiment.group)):
                self._passed_over[experiment.key] = self._waiting.pop(experiment.key)
            elif self._advance(driver, job):
                self._conclude(job)
                driver.system.rest()
                self.after(experiment)
                if experiment.uses_up_its_copy:
                    return True
            self._pass_on_findings()
        return False

    @property
    def _is_alone(self) -> bool:
        return self.share.is_alone or self._has_taken_over

    def _advance(self, driver: Driver, job: _Job) -> bool:
        """Returns whether the experiment has ended, and has not merely given way."""
        series, rank = job.experiment.series, self._rank(job)
        job.progress = job.progress or driver.progress(job.experiment, job.entry)
        has_ended = False
        while not has_ended and self._rank(job) == rank:
            began = time.monotonic()
            has_ended = next(job.progress, True) is True
            seconds = time.monotonic() - began
            job.entry.seconds += seconds
            if series:
                self._spent[series] += seconds
        return has_ended

    def _conclude(self, job: _Job) -> None:
        key = job.experiment.key
        if self._waiting.get(key) is job:  # otherwise it has scheduled itself for later
            del self._waiting[key]
            if self.share.number and job.entry.conclusion is None:
                self._passed_over[key] = job

    def _pass_on_findings(self) -> None:
        for finding in self.share.new_findings():
            self.announce(finding)

    def _take_over(self) -> None:
        self._pass_on_findings()
        self._waiting = self._passed_over | self._waiting
        self._passed_over, self._has_taken_over = {}, True
        for contribution in self.share.contributions:
            for entry in contribution.entries:
                self._waiting.pop(entry.key, None)
                self.ledger.by_key[entry.key] = entry
