"""Performs the steps of an experiment on one copy of a system, and enters its results in the ledger."""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Iterator, Sequence
from typing import Any, Protocol, TypeAlias, TypeVar, cast

from msgspec.structs import replace

from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.durations import GRACE
from polyarch.diagnosis.copy.scenario import (
    TOO_LATE,
    CannotTry,
    ComparePages,
    Run,
    Sample,
    Step,
    Steps,
    Unreadable,
)
from polyarch.diagnosis.engine import steps
from polyarch.diagnosis.engine.experiment import WORKS, Experiment, NotApplicable
from polyarch.diagnosis.engine.ledger import Entry, Ledger
from polyarch.diagnosis.engine.sequels import nearby_pages, rest_of_the_journey
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.checkers.pages import consequence
from polyarch.diagnosis.oracle.observation import Observation

T = TypeVar("T")
Pausing: TypeAlias = Generator[Any, None, T]
"""Work that stops before each observation."""


class Performer(Protocol):
    """A running system: a copy with its journey, or one under a load."""

    doing: str
    """What the user is told that the steps are for."""

    @property
    def obstacle(self) -> str:
        """Why it can make no further experiment; empty if it can."""

    def perform[R](self, step: Step[R]) -> R:
        """Take one step."""

    def rest(self) -> None:
        """Remove what an experiment has added to the system."""

    def wait(self, why: str) -> None:
        """Let the system run on for a moment."""


class Driver:
    """The one loop between experiments and a running system."""

    def __init__(
        self,
        system: Performer,
        ledger: Ledger,
        *,
        deadline: float,
        is_thorough: bool,
        announce: Callable[[Finding], None],
        schedule: Callable[[Sequence[Experiment]], None],
    ) -> None:
        """``deadline``: the monotonic time from which on an experiment only confirms what it has seen."""
        self.system, self.ledger, self.deadline = system, ledger, deadline
        self.is_thorough, self.announce, self.schedule = is_thorough, announce, schedule

    def progress(self, experiment: Experiment, entry: Entry) -> Iterator[None]:
        """Run an experiment.  It stops before each observation, where it may give way to another."""
        entry.has_begun = True
        self.system.doing = experiment.label or self.system.doing
        try:
            entry.conclusion = yield from self._pausing(experiment.run(), entry)
        except CannotTry as why:
            entry.conclusion = NotApplicable(str(why))
        except steps.OBSTACLES as why:
            entry.obstacle = " ".join(str(why).split())

    def follow(self, wanted: Steps[T], entry: Entry) -> T:
        """Perform steps to their end, and return their result."""
        pauses = self._pausing(wanted, entry)
        try:
            while True:
                next(pauses)
        except StopIteration as end:
            result: T = end.value
            return result

    def _pausing(self, wanted: Steps[T], entry: Entry, *, is_confirming: bool = False) -> Pausing[T]:
        def take(step: Step[Any]) -> Pausing[object]:
            if isinstance(step, Run | Sample | steps.Confirm):
                yield
            if isinstance(step, steps.Confirm):
                return (yield from self._confirm(step, entry))
            if isinstance(step, steps.Booking):
                return self._book(step, entry)
            if step.is_new_work and not is_confirming and (why := self.obstacle):
                raise Unreadable(why)
            return self._on_the_system(step, entry)

        return steps.intercepted(wanted, take)

    def _book(self, step: steps.Booking[Any], entry: Entry) -> Entry | None:
        match step:
            case steps.Report(finding):
                self._report(finding, entry)
            case steps.Doubt(gaps):
                entry.gaps += gaps
            case steps.Withhold(reason):
                entry.withheld.append(reason)
            case steps.Require(condition, shared):
                entry.conditions.append(condition)
                entry.shared += shared
            case steps.Remark(sentence):
                entry.remarks.append(sentence)
            case steps.Schedule(experiments):
                self.schedule(experiments)
            case steps.Perform(experiment):
                inner = self.ledger.open(experiment)
                for _ in self.progress(experiment, inner):
                    pass
                return inner
        return None

    def _on_the_system(self, step: Step[Any], entry: Entry) -> object:
        match step:
            case Run():
                return self._run(step, entry)
            case Sample(scenario):
                usual = self.system.perform(step)
                entry.observed(scenario, cast("Copy", self.system).samples.of(scenario)[-1])
                return usual
            case ComparePages() if self._is_past_the_grace:
                return None
        return self.system.perform(step)

    @property
    def obstacle(self) -> str:
        """Why no further work may begin; empty if it may."""
        return self.system.obstacle or (TOO_LATE if time.monotonic() >= self.deadline else "")

    @property
    def _is_past_the_grace(self) -> bool:
        return time.monotonic() > self.deadline + GRACE

    def _run(self, step: Run, entry: Entry) -> Observation:
        if self._is_past_the_grace:
            seen = Observation(aims=step.scenario.aims, hit=False, gap=TOO_LATE)
        else:
            seen = self.system.perform(step)
        entry.observed(step.scenario, seen)
        return seen

    def _confirm(self, step: steps.Confirm, entry: Entry) -> Pausing[Finding | None]:
        """The whole journey takes long, so a quick run reads only the pages around the request."""
        later, goes_on = step.later, bool(step.references) and self.is_thorough
        if later is None:
            later = rest_of_the_journey(step.scenario) if goes_on else nearby_pages(step.scenario.first)
        seen = self._run(Run(step.scenario.going_on(later), is_confirmation=True), entry)
        finding = yield from self._pausing(step.judge(seen), entry, is_confirming=True)
        if finding is None:
            entry.gaps += step.otherwise
            return None
        if goes_on and seen.pages:
            differences = self.system.perform(ComparePages(step.references, later, seen))
            if differences is not None:
                finding = replace(finding, afterwards=consequence(differences, seen))
        self._report(finding, entry)
        return finding

    def _report(self, finding: Finding, entry: Entry) -> None:
        """The finding of an architecture or a stage belongs to the first row, unless it names another."""
        if entry.columns == (WORKS,):
            row = finding.move or entry.rows[0]
            finding = replace(finding, move=row, fault=row)
        entry.findings.append(finding)
        self.announce(finding)
