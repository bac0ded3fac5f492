"""Performs the steps of all kinds of experiment on one copy of a system."""

from __future__ import annotations

import functools
import math
import time
from collections.abc import Sequence
from typing import Any, TypeVar, cast

from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.coverage import coverage, with_call_verdicts
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.kind import Ending, ExperimentKind, Inquiry, all_kinds
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.engine.ledger import Entry, Ledger
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.series import Experiment, Series
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.lab import steps
from polyarch.diagnosis.lab.invariants import Invariants
from polyarch.diagnosis.lab.journeys.sequels import nearby_pages, rest_of_the_journey
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.lasting_faults import HOLD
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sequel
from polyarch.diagnosis.lab.runner.references import References
from polyarch.diagnosis.lab.runner.sqlite_holds import SqliteHolds
from polyarch.diagnosis.lab.runner.wire_log import digest
from polyarch.diagnosis.oracle.aims import AT_A_CALL, Aim
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.checkers.pages import consequence
from polyarch.diagnosis.oracle.observation import Observation

T = TypeVar("T")
GRACE = 3.0
"""Seconds beyond the time limit for confirming a finding, which would otherwise be lost."""
_TOO_LATE = "the time limit was reached"


class Loop(Series):
    """The experiments on the requests of one runner."""

    def __init__(
        self, runner: VisitRunner, invariants: Invariants, scope: Scope, kinds: Sequence[ExperimentKind] = ()
    ) -> None:
        """``kinds``: by default, all that the scope wants."""
        self.runner, self.invariants, self.scope = runner, invariants, scope
        self.kinds = kinds or [kind for kind in all_kinds() if kind.is_wanted(scope)]
        self.notes, self.ledger = Notes(scope=scope), Ledger()
        self.references = References(runner, invariants)
        self.deadline = math.inf
        """The monotonic time from which on an inquiry only confirms what it has seen."""
        self._sqlite = SqliteHolds(runner, self.references.usual, invariants.excuse)
        self._shared: dict[Experiment, Entry] = {}
        """The inquiries that any copy may take."""
        self._is_learned = False
        invariants.written &= runner.reached

    # -- planning -----------------------------------------------------------------------------------------

    def learn(self) -> None:
        """Observe the requests without any fault."""
        runner, notes = self.runner, self.notes
        is_wanted = bool(self.kinds) and runner.has_calls
        if runner.obstacle:
            if is_wanted:
                runner.limits.append(runner.obstacle)
            return
        if not (runner.has_writes or is_wanted):
            return
        runner.trial.phase("learning the calls of each request")
        self._is_learned = True
        runner.guarded(runner.learn)
        if not runner.learner.routes:
            self.invariants.written.clear()
        notes.requests = [*filter(self.scope.takes, runner.learner.requests)]
        notes.writes = runner.learner.distinct_writes(self.scope.takes)
        if self.scope.quick:
            runner.origin.stage.faults.longest_delay = HOLD
        notes.readers, notes.services = runner.learner.readers, runner.visitor.services
        notes.is_prompt, notes.in_vain = runner.origin.stage.is_prompt, runner.origin.recoverer.in_vain

    def planned(self) -> list[Experiment]:
        self.learn()
        return [self._planned(kind, inquiry) for kind in self.kinds for inquiry in kind.inquiries(self.notes)]

    def _planned(self, kind: ExperimentKind, inquiry: Inquiry) -> Experiment:
        entry, aim = self.ledger.open(kind, inquiry.request.name), inquiry.aim
        experiment = Experiment(
            self.runner.visitor.subject.system.front_service, kind.way,
            functools.partial(self._inquire, inquiry, entry),
            request=entry.request, queue=kind.follows or kind.name,
        )  # fmt: skip
        if aim is not None:
            group = self._group(inquiry.request, aim)
            experiment = experiment._replace(part=aim.part, way=aim.way, group=group, call=str(aim.call))
            self._shared[experiment] = entry
        if self.scope.is_a_share and not self.scope.rewinds:  # the first copy accounts for what is undone
            entry.ending = Ending.NEEDLESS
        return experiment

    def _group(self, request: Request, aim: Aim) -> str:
        """Another copy must have learned the same calls.  Only the first breach of an invariant counts, so a
        system that has some keeps these experiments in order."""
        calls = digest(" ".join([request.label, *sorted(map(str, request.calls))]).encode())
        return "" if self.invariants.states else f"{calls} {'quick' if self.scope.quick else aim.way}"

    def hand_over(self, experiment: Experiment) -> None:
        if entry := self._shared.get(experiment):
            entry.ending = Ending.NEEDLESS

    # -- performing ---------------------------------------------------------------------------------------

    def _inquire(self, inquiry: Inquiry, entry: Entry) -> None:
        if self.runner.is_disturbed:
            self.runner.resume(self.notes.writes)
        entry.ending = self._follow(inquiry.steps(), entry, self.deadline)

    def follow(self, wanted: steps.Steps[T]) -> T:
        """Perform steps that belong to no inquiry, and return their result."""
        return cast("T", self._follow(wanted, Entry(self.kinds[0], "")))

    def _follow(self, wanted: steps.Steps[T], entry: Entry, deadline: float = math.inf) -> T | None:
        """Perform the steps of a generator, and return its result.  None if the time has run out."""
        result = None
        while True:
            try:
                step = wanted.send(result)
            except StopIteration as end:
                ending: T = end.value
                return ending
            if isinstance(step, steps.Observe | steps.Reference) and time.monotonic() > deadline:
                return None
            result = self._take(step, entry)

    def _take(self, step: steps.Step[Any], entry: Entry) -> object:
        match step:
            case steps.Observe(plan, patience, sequel):
                return self._observe(plan, patience, sequel, entry)
            case steps.Reference(plan, samples, sequel):
                usual = self.references.usual(plan, samples, sequel)
                entry.observed(plan, self.references.samples(plan)[-1])
                return usual
            case steps.Confirm():
                return self._confirm(step, entry)
            case steps.ComparePages(plans, later, seen) if time.monotonic() <= self.deadline + GRACE:
                return self.references.page_differences(plans, later, seen)
            case steps.Doubt(gaps):
                entry.gaps += gaps
            case steps.Note(value):
                self.notes.add(value)
            case steps.CheckInvariants(premise, number):
                self.invariants.look(premise, number)
            case steps.LearnMore(request, seen):
                self.runner.learn_more(request, seen)
            case steps.WaitedInVain(awaited):
                self.runner.origin.recoverer.in_vain.add(awaited)
            case steps.Suspects(request):
                return self.runner.trial.perform(lambda x: self.runner.origin.suspects(x, request))
            case steps.Abandon(request, finding):
                self._report(finding, entry)
                self.runner.abandon(request)
        return None

    def _observe(self, plan: Plan, patience: Patience, sequel: Sequel, entry: Entry) -> Observation:
        self.runner.trial.phase(_phase(plan))
        patience = functools.partial(self._within_the_limit, patience)
        if time.monotonic() > self.deadline + GRACE:
            seen = Observation(aims=plan.aims, hit=False, gap=_TOO_LATE)
        elif plan.aims:
            seen = self._sqlite.perform(plan, patience, sequel)
        else:
            seen = self.references.perform(plan, patience, sequel)
        entry.observed(plan, seen)
        return seen

    def _within_the_limit(self, patience: Patience, seen: Observation) -> float:
        """A wait that is cut short is a gap, because the missing work might still have come."""
        seconds = patience(seen)
        if seconds and time.monotonic() > self.deadline + GRACE:
            raise Unreadable(_TOO_LATE)
        return seconds

    def _confirm(self, step: steps.Confirm, entry: Entry) -> Finding | None:
        """The whole journey takes long, so a quick run reads only the pages around the request."""
        later, goes_on = step.later, bool(step.references) and self.scope.is_thorough
        if later is None:
            later = rest_of_the_journey(step.plan) if goes_on else nearby_pages(step.plan.sent[0].request)
        seen = self._observe(step.plan, step.patience, lambda _: later, entry)
        finding = self._follow(step.judge(seen), entry)
        if finding is None:
            entry.gaps += step.otherwise
        elif goes_on and seen.pages:
            differences = self.references.page_differences(step.references, later, seen)
            if differences is not None:
                finding = replace(finding, afterwards=consequence(differences, seen))
        self._report(finding, entry)
        return finding

    def _report(self, finding: Finding | None, entry: Entry) -> None:
        if finding is not None:
            entry.findings.append(finding)
            self.notes.confirmed.append(finding)
            self.runner.announce(finding)

    # -- results ------------------------------------------------------------------------------------------

    @property
    def results(self) -> Sequence[Result]:
        """Those of the faults at calls."""
        return self.notes.of(Result)

    @property
    def undecided(self) -> list[str]:
        """Why the run is no all-clear."""
        stopped = dict.fromkeys(result.request.name for result in self.results if result.has_ended_its_visit)
        reasons = [f"{name} stopped working, so some of its calls were not broken" for name in stopped]
        calls = [str(call) for request in self.notes.writes for call in request.calls]
        is_raced = self.scope.races and any(map(self.scope.is_the_call, calls))
        if self.scope.call and not self._shared and not is_raced:
            known = ", ".join(map(repr, calls)) or "unknown"
            reasons.append(f"no chosen fault applies to {self.scope.call!r}; the calls are {known}")
        return reasons

    def findings(self) -> list[Finding]:
        self.runner.review(self.results)
        found: list[Finding] = []
        for kind in self.kinds:
            entries = (entry for entry in self.ledger.entries if entry.kind is kind)
            found += kind.findings(self.notes, [finding for entry in entries for finding in entry.findings])
        return found

    def covered(self) -> Calls | None:
        """None if no experiment was wanted, and no request writes."""
        if not (self._is_learned or self.runner.limits):
            return None
        struck = {entry.request for entry in self._shared.values()}
        calls = coverage(self.runner, self.notes, struck)
        for kind in self.kinds:
            calls = kind.coverage(self.notes, calls)
        return self.ledger.completed(calls, {write.name for write in self.notes.writes}, self.why_unfinished)

    @property
    def why_unfinished(self) -> str:
        """The clause about the inquiries that have not ended."""
        if self.runner.trial.stopped:
            return "the run was interrupted"
        return _TOO_LATE if time.monotonic() >= self.deadline else "the run ended early"

    def recorded(self, found: Diagnosis) -> Diagnosis:
        found = replace(found, calls=self.covered(), undecided=(*found.undecided, *self.undecided))
        return with_call_verdicts(found, self.runner.learner, self.notes)


def _phase(plan: Plan) -> str:
    names = " and ".join(sent.request.name for sent in plan.sent[:2])
    if not plan.aims:
        return f"sending {names}"
    aim = plan.aims[0]
    return f"{aim.label} at {aim.call}" if aim.way in AT_A_CALL else f"{names} in a race"
