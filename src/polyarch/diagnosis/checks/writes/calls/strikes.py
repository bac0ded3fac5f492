"""The steps of one fault at a call: strike, confirm, and see what the users see."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from polyarch.diagnosis.checks.writes.calls.aftermath import (
    Aftermath,
    aftermath,
    message_after_a_redirect,
    steps_after,
)
from polyarch.diagnosis.checks.writes.calls.findings import finding_of, premise
from polyarch.diagnosis.checks.writes.calls.harm import is_mere_surplus
from polyarch.diagnosis.checks.writes.calls.results import Result
from polyarch.diagnosis.checks.writes.notes import Notes
from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.copy.scenario import CheckInvariants, Run, Scenario, Steps
from polyarch.diagnosis.engine.sequels import rest_of_the_journey
from polyarch.diagnosis.engine.steps import Confirm
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import LATE, Aim
from polyarch.diagnosis.oracle.call_records import PROMISED, WRONG
from polyarch.diagnosis.oracle.checkers.repeats import is_repaired_by_a_retry
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import Kind

_ATTEMPTS = 4
"""Visits in which a fault must strike.  A new connection of a pool may speak differently at first."""
_SHORT = ("lost", "partial")
"""The outcomes that later work could still change."""


def strike(
    notes: Notes,
    request: Request,
    aims: Sequence[Aim],
    retry: Collection[Kind] | None = None,
) -> Steps[Result]:
    """``retry``: if the user tries again, what any repetition does anew."""
    result = yield from _Strike(notes, request, aims, retry).steps()
    if result.has_surplus_mail and request.works:
        again = yield from Run(Scenario.of(request, aims, len(result.seen.answers)))
        result.mails_again = again.is_valid and Result(request, again).has_surplus_mail
    notes.add(result)
    return result


class _Strike:
    def __init__(
        self, notes: Notes, request: Request, aims: Sequence[Aim], retry: Collection[Kind] | None
    ) -> None:
        self.notes, self.request, self.anew = notes, request, retry or ()
        self.scenario = Scenario.of(request, aims, 1 if retry is None else 2)
        self.earlier = [result for result in notes.of(Result) if result.request is request]
        self.latest = Result(
            request, Observation(aims=self.scenario.aims, hit=False, gap="its visit no longer works")
        )
        for result in self.earlier:
            if retry is not None and result.retried and result.aims == self.scenario.aims:
                self.latest = Result(request, result.retried, anew=self.anew)

    def steps(self) -> Steps[Result]:
        request = self.request
        yield from self._until_hit(is_confirmation=False)
        first = self.latest
        if first.first_sight.outcome in WRONG:
            if not request.works or self._is_known(first):
                first.repeated = first.first_sight.outcome
            elif (yield from self._confirm(first)):
                return self.latest
        yield from self._conclude()
        return self.latest

    def _until_hit(self, *, is_confirmation: bool) -> Steps[None]:
        for _ in range(1 if self.scenario.aims[1:] else _ATTEMPTS):
            if self.request.works and self.latest.first_sight.outcome == "missed":
                seen = yield from Run(self.scenario, is_confirmation)
                self.latest = Result(self.request, seen, anew=self.anew)

    def _confirm(self, first: Result) -> Steps[bool]:
        request, outcome, later = self.request, first.first_sight.outcome, self._steps_after(first)

        def judge(seen: Observation) -> Steps[Finding | None]:
            self.latest = Result(request, seen, anew=self.anew)
            yield from self._until_hit(is_confirmation=True)
            if self.latest.first_sight.outcome != outcome:
                return None
            self.latest.repeated = outcome
            yield from self._conclude(later)
            return finding_of(self.latest, self.notes.scope.repeat) if self.latest.outcome in WRONG else None

        for _ in range(2):
            # The result keeps its own doubt, which ``coverage`` reports.
            if (yield from Confirm(self.scenario, judge, (), later=later)):
                return True
            if outcome in _SHORT and self.latest.first_sight.outcome == "twice":
                outcome = "twice"  # given time, something takes the work up again
        if outcome not in _SHORT or self.latest.first_sight.outcome in WRONG:  # otherwise the work was slow
            self.latest.doubt = f"the outcome was {outcome} once, but not when repeated"
        return False

    def _conclude(self, later: Sequence[Shown] = ()) -> Steps[None]:
        """Look at the invariants, and at what the users see.  ``later``: the steps that have followed."""
        result = self.latest
        yield CheckInvariants(premise(result, self.notes.scope.repeat))
        if result.outcome not in PROMISED or self.notes.scope.searches:
            return
        if result.outcome == "lost" and not result.is_retry:
            result.message = yield from message_after_a_redirect(self.scenario)
        if later and not result.message:
            result.aftermath = yield from self._aftermath(self.scenario, later, result)
        is_shown_an_error = result.message or (result.outcome == "partial" and not result.confirmed)
        if is_shown_an_error and not result.is_retry and not self._is_beyond_repair(result):
            yield from self._try_again(result)

    # -- what the users see -------------------------------------------------------------------------------

    def _try_again(self, result: Result) -> Steps[None]:
        request = self.request
        scenario = Scenario.of(request, self.scenario.aims, 2)
        seen = result.retried = yield from Run(scenario)
        is_complete = is_repaired_by_a_retry(request.usual, seen)
        result.is_repaired = is_complete and result.outcome == "partial"
        if result.seen.failing or (result.aftermath and result.aftermath.sentence):
            return
        if is_complete:  # the data is as usual, and so the pages are
            result.aftermath = Aftermath("warning")
        elif self._may_be_harmless(Result(request, seen)) and (later := rest_of_the_journey(scenario)):
            seen = yield from Run(scenario.going_on(later))
            result.aftermath = yield from self._aftermath(scenario, later, Result(request, seen))
        elif seen.is_valid and seen.answers[-1].status.startswith("5") and not self.request.usual.later:
            result.aftermath = yield from self._if_it_keeps_failing(seen.answers[-1].status)

    def _if_it_keeps_failing(self, status: str) -> Steps[Aftermath]:
        """The first retry may only have met the connection that the fault broke."""
        seen = yield from Run(Scenario.of(self.request, self.scenario.aims, 3))
        if seen.is_valid and seen.answers[-1].status == status:
            return Aftermath("error", f"Afterwards {self.request.name} answers {status}.")
        return Aftermath()

    def _may_be_harmless(self, result: Result) -> bool:
        if self.scenario.aims[0].way == LATE:
            return False  # its caller has called this work off, so it is no mere history
        wrong = [item.kind for item in result.first_sight.wrong if not item.doubtful]
        return result.confirmed and is_mere_surplus([self.request], self.request.usual, result.seen, wrong)

    def _steps_after(self, result: Result) -> list[Shown]:
        wrong = result.first_sight.wrong if result.confirmed else ()
        return steps_after(
            self.notes.scope, self.scenario, wrong, may_be_harmless=self._may_be_harmless(result)
        )

    def _aftermath(self, scenario: Scenario, later: Sequence[Shown], result: Result) -> Steps[Aftermath]:
        is_mild = self._may_be_harmless(result) and later == rest_of_the_journey(scenario)
        usual, wrong = [Scenario.of(self.request)], result.first_sight.wrong
        return aftermath(
            self.notes.scope, scenario, usual, later, result.seen, wrong, may_be_harmless=is_mild
        )

    # -- what earlier results stand for ---------------------------------------------------------------------

    def _is_known(self, new: Result) -> bool:
        """Whether a confirmed finding will stand for this one, so that it needs no repetition of its own."""
        outcome, scope = new.first_sight.outcome, self.notes.scope
        alike = [result for result in self.earlier if result.outcome == outcome]
        if new.is_retry and any(result.aims == new.aims and not result.is_retry for result in alike):
            return True
        if outcome == "stuck":
            known = self.earlier if scope.baseline else self.notes.of(Result)
            crashes = filter(None, (result.seen.recovery.crashed for result in known))
            crashed = new.seen.recovery.crashed
            return crashed is not None and crashed[0] in dict(crashes)
        alike = [result for result in alike if result.is_repaired or not result.is_harmless]
        return scope.quick and not scope.baseline and _circumstances(new) in map(_circumstances, alike)

    def _is_beyond_repair(self, new: Result) -> bool:
        """Whether an earlier finding that no retry repairs will stand for this one."""

        def gist(result: Result) -> tuple[object, ...]:
            finding = finding_of(result, self.notes.scope.repeat)
            return finding.place, finding.cause, result.is_minor

        halves = [result for result in self.earlier if result.outcome == "partial" and not result.is_repaired]
        halves = [result for result in halves if not result.is_harmless]
        return not self.notes.scope.baseline and gist(new) in map(gist, halves)


def _circumstances(result: Result) -> tuple[object, ...]:
    aim = result.aims[0]
    is_awaited = result.request.usual.is_awaited(aim.call)
    return aim.part, aim.way, result.confirmed, is_awaited, result.is_retry, result.is_minor
