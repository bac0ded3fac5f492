"""Chooses the faults at calls, repeats those that show something, and says what they have covered."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.core import Verdict
from polyarch.core.control import Experimenter
from polyarch.diagnosis.aims import AT_A_CALL, LOST_REPLY, LOST_REQUEST, Aim, parse_call
from polyarch.diagnosis.call_records import WRONG, Calls
from polyarch.diagnosis.calls.coverage import coverage, gaps_under_load, unmatched
from polyarch.diagnosis.calls.findings import crash_risk, finding_of, mail_risk, premise
from polyarch.diagnosis.calls.results import Result
from polyarch.diagnosis.checkers.findings import Repeat
from polyarch.diagnosis.checkers.repeats import is_repaired_by_a_retry
from polyarch.diagnosis.invariants import Invariants
from polyarch.diagnosis.observation import Observation
from polyarch.diagnosis.record import CONFIRMED, Diagnosis, Finding
from polyarch.diagnosis.runner.changes import Unreadable
from polyarch.diagnosis.runner.learning import Request
from polyarch.diagnosis.runner.perform import Runner, VisitRunner
from polyarch.diagnosis.runner.plans import Plan, plan_of
from polyarch.diagnosis.runner.recovery import link_of
from polyarch.diagnosis.runner.visits import QUIET
from polyarch.diagnosis.runner.wire_log import digest
from polyarch.diagnosis.series import Experiment, Series
from polyarch.diagnosis.subject import awaited
from polyarch.diagnosis.usual.costs import service_of
from polyarch.diagnosis.usual.facts import Kind
from polyarch.diagnosis.usual.requests import SAMPLES
from polyarch.own_systems.workload.job import ONCE
from polyarch.runtimes.links.call_faults import DELIVERY
from polyarch.runtimes.links.call_names import OPAQUE, may_write

_ATTEMPTS = 4
"""Visits in which a fault must strike.  A new connection of a pool may speak differently at first."""
_BRIEF, _PATIENT, _REDELIVERY = 1.0, 6.0, 35.0
"""Seconds for which missing work is awaited: at first; when a new finding is repeated; and if a broker whose
queues cannot be read may still hold it."""
_AT_ONCE = 0.1
"""The same, where no work has ever come late."""
_MANY = 8
"""If a request has more writes, ``--quick`` breaks only the last of each transaction, and its commit."""
_ALIKE = 3
"""Of the calls in a loop, so many are struck, and the last."""


class Choice(NamedTuple):
    """Which faults are wanted.  The fields are those of a diagnosis' ``Scope``."""

    ways: Sequence[str]
    parts: Sequence[str] = ()
    quick: bool = False
    only: Sequence[tuple[str, str]] = ()
    call: str = ""
    repeat: Repeat = lambda part, way: ""
    has_baseline: bool = False
    races: bool = False
    takes: Callable[[Request], bool] = lambda _: True
    """Whether a request is tested here."""
    pair: frozenset[str] = frozenset()


class CallFaults(Series):
    """The faults at the calls of one system."""

    def __init__(self, runner: VisitRunner, invariants: Invariants, choice: Choice) -> None:
        self.runner, self.trial, self.invariants, self.choice = runner, runner.trial, invariants, choice
        self.visitor, self.learner = runner.visitor, runner.learner
        self.limits: list[str] = []
        self.requests: list[Request] = []
        self._planned: set[str] = set()
        """The requests whose calls this copy or another is to break."""
        self._has_rested = False
        self.results: list[Result] = []
        self.undecided: list[str] = []
        self.is_learned = False
        invariants.written &= runner.reached

    def _perform(self, work: Callable[[Experimenter], Awaitable[object]]) -> None:
        async def guarded(x: Experimenter) -> None:
            try:
                await work(x)
            except Unreadable as error:
                self.limits.append(f"{error}.")
            await awaited(self.visitor.rest())

        self.trial.perform(guarded)

    # -- choosing -----------------------------------------------------------------------------------------

    def aims(self) -> list[tuple[Request, Aim]]:
        """Learn the calls.  Returns the wanted faults, in the order in which they are tried."""
        choice = self.choice
        ways = (
            [LOST_REPLY, LOST_REQUEST]
            if choice.quick and choice.ways
            else [way for way in AT_A_CALL if way in choice.ways]
        )
        if obstacle := self.runner.obstacle:
            if (ways or choice.races) and self.runner.has_calls:
                self.limits.append(obstacle)
            return []
        if not self.runner.has_writes and not ((ways or choice.races) and self.runner.has_calls):
            return []
        self.trial.phase("learning the calls of each request")
        self._perform(self._learn)
        every = [(r, Aim(call, way)) for way in ways for r in self.requests for call in r.calls]
        return [(request, aim) for request, aim in every if self._is_wanted(request, aim)]

    def _is_wanted(self, request: Request, aim: Aim) -> bool:
        choice, call, timed = self.choice, aim.call, request.calls[aim.call]
        twins = {
            aim.part,
            *(service_of(one) for one, name in self.visitor.services.items() if name == aim.part),
        }
        if aim.way not in timed.ways or (choice.parts and not twins & {*choice.parts}):
            return False
        if choice.quick and (
            not request.usual.may_write(call) or (aim.way == LOST_REQUEST and LOST_REPLY in timed.ways)
        ):
            return False
        if choice.call:
            return call == parse_call(choice.call)
        if (
            choice.quick
            and len(request.usual.writes) > _MANY
            and call in request.usual.early_in_a_transaction
        ):
            return False
        alike = (
            1 if choice.quick and request.route.is_rewound and len(request.usual.writes) > _MANY else _ALIKE
        )
        looping = call.occurrence > alike and replace(call, occurrence=call.occurrence + 1) in request.calls
        in_scope = not choice.only or (aim.part, aim.way) in choice.only
        return in_scope and (not looping or call.name in (*OPAQUE, "EXECUTE"))

    async def _learn(self, x: Experimenter) -> None:
        learner, self.is_learned = self.learner, True
        await self.runner.learn(x)
        if not learner.routes:
            self.invariants.written.clear()
        for request in (one for one in learner.requests if one.writes and one.calls):
            is_known = any(
                {*one.usual.writes} == {*request.usual.writes}
                and one.name == request.name
                and _kinds(one) == _kinds(request)
                for one in self.requests
            )
            is_cached = request.usual.is_read and not request.usual.effect.patterns
            if (
                not is_known
                and not is_cached
                and request.name not in (*learner.failed, *self.visitor.context.ignored)
                and self.choice.takes(request)
            ):
                self.requests.append(request)

    def planned(self) -> list[Experiment]:
        aims = self.aims()
        is_raced = self.choice.races and any(
            str(c) == self.choice.call for r in self.requests for c in r.calls
        )
        if self.choice.call and not aims and not is_raced:
            known = ", ".join(repr(str(call)) for request in self.requests for call in request.calls)
            self.undecided.append(
                f"no chosen fault applies to {self.choice.call!r}; the calls are {known or 'unknown'}"
            )
        self._planned = {request.name for request, _ in aims}
        return [
            Experiment(
                aim.part,
                aim.way,
                functools.partial(self._run, r, aim),
                self._group(r, aim),
                str(aim.call),
                r.name,
            )
            for r, aim in sorted(aims, key=lambda one: _is_of_a_cache(*one))
        ]

    def _group(self, request: Request, aim: Aim) -> str:
        """Another copy must have learned the same calls.  Only the first breach of an invariant counts, so a
        system that has some keeps these experiments in order."""
        calls = digest(" ".join([request.label, *sorted(map(str, request.calls))]).encode())
        return "" if self.invariants.states else f"{calls} {'quick' if self.choice.quick else aim.way}"

    def _run(self, request: Request, aim: Aim) -> None:
        if self.runner.is_disturbed:
            self.resume()
        wedged = {one.aims[0].call.caller for one in self.results if one.seen.recovery.cure == "restart"}
        if self.choice.quick and aim.call.caller in wedged:  # each further call would cost another long wait
            why = f"{aim.call.caller} stops working after a failed call, so --quick left out its others"
            self.results.append(Result(request, Observation(aims=(aim,), hit=False, gap=why)))
            return
        earlier = [one for one in self.results if one.request is request and one.aims[0].way == LOST_REPLY]
        result, call = self.examine(request, [aim]), aim.call
        # The request went on after the fault at its previous write, so it has not yet ended between the two.
        went_on = bool(earlier) and earlier[-1].confirmed and request.usual.is_awaited(call)
        # The caller has neither retried nor complained, so it may not notice a lost request either.
        unnoticed = result.confirmed and replace(call, occurrence=call.occurrence + 1) not in result.calls
        if request.route.is_rewound and result.confirmed and _is_sent_again(result):
            return  # a lost request would be sent again too
        if (
            self.choice.quick
            and aim.way == LOST_REPLY
            and (unnoticed or went_on)
            and request.calls[call].asked
        ):
            self.examine(request, [Aim(call, LOST_REQUEST)])

    # -- experiments --------------------------------------------------------------------------------------

    def examine(
        self, request: Request, aims: Sequence[Aim], number: int = 0, retry: Collection[Kind] | None = None
    ) -> Result:
        """Strike, and again if the outcome is wrong.  ``number``: that of the experiment, for invariants.
        ``retry``: if the user tries again, what any repetition does anew."""
        self.trial.phase(f"{aims[0].label} at {aims[0].call}")
        plan = plan_of(request, aims, 1 if retry is None else 2)
        result = self._struck(plan, _AT_ONCE if self.is_prompt(request) else _BRIEF, retry or ())
        if result.first_sight.wrong and request.works:
            self._learn_more(result)
        outcome, recovery = result.first_sight.outcome, result.seen.recovery
        known = {one.seen.recovery.crashed[0] for one in self.results if one.seen.recovery.crashed}
        if recovery.cure == "none" and not request.usual.facts(result.seen):  # a stock may be used up
            result.doubt = "no later visit worked"
            self.undecided.append(f"{request.name} stopped working, so some of its calls were not broken")
        elif not request.works or (outcome == "stuck" and recovery.crashed and recovery.crashed[0] in known):
            result.repeated = outcome
        elif outcome in WRONG:
            result = self._repeated(plan, result)
        self.results.append(result)
        self.invariants.look(premise(result, self.choice.repeat), number)
        if (
            result.outcome == "partial"
            and request.route.is_rewound
            and not result.confirmed
            and retry is None
            and not self._is_beyond_repair(result)
        ):
            retried = self.runner.perform(plan_of(request, aims, 2))
            result.is_repaired = is_repaired_by_a_retry(request.usual, retried)
        if result.outcome in WRONG:
            self.runner.announce(finding_of(result, self.choice.repeat))
        return result

    def _is_beyond_repair(self, new: Result) -> bool:
        """Whether an earlier finding that no retry repairs will stand for this one."""

        def gist(one: Result) -> tuple[object, ...]:
            finding = finding_of(one, self.choice.repeat)
            return finding.place, finding.cause, finding.afterwards, _is_minor(one)

        own = (one for one in self.results if one.request is new.request and one is not new)
        halves = (one for one in own if one.outcome == "partial" and not one.is_repaired)
        return not self.choice.has_baseline and any(gist(one) == gist(new) for one in halves)

    def is_prompt(self, request: Request) -> bool:
        """Whether its whole journey has shown nothing that could finish work later."""
        return request.route.is_rewound and self.runner.visits.quiet < QUIET

    def _learn_more(self, odd: Result) -> None:
        """A value may have been steady by chance, and a rare timer may have been missed."""
        request = odd.request
        if len(request.samples) == SAMPLES and not request.route.is_rewound:
            self._perform(lambda x: self.learner.visits(x, request.route))
        callers = {call.caller for call in request.calls}
        if not self._has_rested and any(c.caller not in callers and may_write(c.name) for c in odd.calls):
            self._has_rested = True
            self._perform(lambda x: self.learner.idle(x, _PATIENT))

    def _struck(self, plan: Plan, seconds: float, anew: Collection[Kind]) -> Result:
        request, recoverer = plan.sent[0].request, self.runner.visits.recoverer

        def patience(seen: Observation) -> float:
            found = Result(request, seen, anew=anew).first_sight
            if found.outcome == "late":
                return recoverer.patience(link_of(seen))
            is_short = found.outcome in ("lost", "partial") or (
                found.outcome == "unclear" and request.usual.later
            )
            if not is_short:
                return 0.0
            return seconds if self.is_prompt(request) else request.usual.gap + seconds

        result = Result(request, Observation(aims=plan.aims, hit=False, gap="its visit no longer works"))
        for _ in range(1 if plan.aims[1:] else _ATTEMPTS):
            if request.works and result.first_sight.outcome == "missed":
                result = Result(request, self.runner.perform(plan, patience), self.runner.visits.latest, anew)
        if result.first_sight.outcome == "late":
            recoverer.in_vain.add(link_of(result.seen))
        return result

    def _repeated(self, plan: Plan, first: Result) -> Result:
        request, outcome, patience = first.request, first.first_sight.outcome, _PATIENT
        earlier = [one.judgement for one in self.results if one.request is request and one.outcome == outcome]
        is_idle = not request.usual.later and not self.visitor.idle  # nothing could finish the work later
        is_known = any(one.wrong == first.first_sight.wrong for one in earlier)
        is_as_without_a_retry = first.is_retry and any(
            (one.aims, one.outcome) == (first.aims, outcome) and not one.is_retry for one in self.results
        )
        if is_as_without_a_retry or (self.choice.quick and self._adds_nothing(first)):
            first.repeated = outcome
            return first
        in_vain, missing = self.runner.visits.recoverer.in_vain, (request, link_of(first.seen))
        if self.is_prompt(request) and (is_known or not first.confirmed):
            patience = _AT_ONCE if earlier else _BRIEF
        elif is_known or (earlier and is_idle) or missing in in_vain:
            patience = _BRIEF
        elif any(
            c.name in (DELIVERY, *OPAQUE) and c.callee not in self.visitor.context.feeds
            for c in request.calls
        ):
            patience = _REDELIVERY
        for _ in range(2):
            again = self._struck(plan, patience, first.anew)
            if again.first_sight.outcome == outcome:
                again.repeated = outcome
                if outcome in ("lost", "partial") and patience >= _PATIENT and self.is_prompt(request):
                    in_vain.add(missing)
                return again
            if outcome in ("lost", "partial") and again.first_sight.outcome == "twice":
                outcome = "twice"  # given time, something takes the work up again
        if outcome in ("twice", "stuck") or again.first_sight.outcome in WRONG:  # otherwise the work was slow
            again.doubt = f"the outcome was {outcome} once, but not when repeated"
        return again

    def _adds_nothing(self, new: Result) -> bool:
        """Whether a repeated finding will stand for this one, so that it needs no repetition of its own."""

        def gist(one: Result) -> tuple[object, ...]:
            aim = one.aims[0]
            return (
                one.request,
                aim.part,
                aim.way,
                one.confirmed,
                one.request.usual.is_awaited(aim.call),
                one.is_retry,
                _is_minor(one),
            )

        outcome = new.first_sight.outcome
        is_known = any(one.outcome == outcome and gist(one) == gist(new) for one in self.results)
        return is_known and outcome != "stuck" and not self.choice.has_baseline

    def is_ready(self, request: Request) -> bool:
        """Whether its visit works."""
        if self.runner.is_disturbed:
            self.resume()
        return request.works

    def resume(self) -> None:
        """Wait until visits work, after experiments of another kind."""

        async def wait(x: Experimenter) -> None:
            await awaited(self.visitor.find_stores())
            for route, request in {request.route: request for request in self.requests}.items():
                route.works = route.works and await self.runner.visits.recoverer.works(x, request)

        self.runner.is_disturbed = False
        self._perform(wait)

    def review(self) -> None:
        """Withdraw the findings whose missing work has arrived since."""
        doubted, later = (
            [one for one in self.results if one.outcome in ("lost", "partial")],
            self.visitor.changes.later,
        )

        async def look(x: Experimenter) -> None:
            await awaited(self.visitor.changes.read())
            await awaited(self.visitor.changes.close())
            for one in doubted:
                one.seen = replace(
                    one.seen, later=tuple(c for mark in one.seen.marks for c in later.get(mark, ()))
                )
                if one.found == 0 and one.done is not None and await self.visitor.read_back(x, one.done):
                    one.doubt = "its work went on much later"

        if doubted and not self.trial.stopped:
            self._perform(look)

    # -- results ------------------------------------------------------------------------------------------

    def findings(self) -> list[Finding]:
        """The first for each place, request and cause, beginning with those about a visit's own rows.  The
        record's ``calls`` have all outcomes.  A baseline is compared with each call."""
        self.review()
        plain = {(one.aims, one.outcome) for one in self.results if not one.is_retry}
        wrong = [
            r
            for r in self.results
            if r.outcome in WRONG and not (r.is_retry and (r.aims, r.outcome) in plain)
        ]
        every = [finding_of(one, self.choice.repeat) for one in sorted(wrong, key=_is_minor)]
        found: dict[object, Finding] = {}
        risks = (risk(one, self.choice.repeat) for risk in (mail_risk, crash_risk) for one in self.results)
        for one in (*every, *filter(None, risks)):
            found.setdefault((*one.place, one.request, one.cause, one.call * self.choice.has_baseline), one)
        return list(found.values())

    def covered(self) -> Calls | None:
        """None if no fault at a call was wanted, and no request writes."""
        if not (self.is_learned or self.limits):
            return None
        struck = self._planned | {one.request.name for one in self.results}
        others = [one for one in self.learner.requests if one.name not in struck and self.choice.takes(one)]
        found = coverage(self.learner, self.requests, self.results, self.limits, self.choice.takes)
        found = replace(found, experiments=self.runner.performed)
        if not isinstance(self.runner, Runner):
            return found
        totals = self.runner.loads.totals
        writes = (one for one in self.learner.requests if one.usual.effect.patterns and not one.usual.is_read)
        loads = {at for one in writes for at in totals.met(one.label, one.usual) if totals.loads[at].answers}
        return replace(found, loads=len(loads)).with_gaps(gaps_under_load(totals, others))

    def recorded(self, found: Diagnosis) -> Diagnosis:
        """A confirmed write that its read-back misses fails the run, as it does after any other fault."""
        missed = {str(one.aims[0].call) for one in self.results if one.outcome == "lost" and one.found == 0}
        verdicts = list(found.run.verdicts)
        if lost := [one for one in found.findings or () if one.kind == "lost" and one.call in missed]:
            verdict = Verdict(
                CONFIRMED,
                False,
                lost[0].evidence,
                promised=not self.choice.has_baseline or any(one.new for one in lost),
            )
            if not any(one.name == CONFIRMED and one.broken for one in verdicts):
                verdicts = [*(one for one in verdicts if one.name != CONFIRMED), verdict]
        if twice := next((one for one in found.findings or () if one.kind == "twice"), None):
            repeated = Verdict(ONCE, False, twice.evidence, promised=False)
            verdicts = [repeated if one.name == ONCE and one.holds else one for one in verdicts]
        if (calls := self.covered()) and (gap := calls.unknown("twice")):
            verdicts = [
                Verdict(ONCE, None, gap) if one.name == ONCE and one.holds else one for one in verdicts
            ]
        run = replace(found.run, verdicts=tuple(verdicts))
        remarks = *found.remarks, *unmatched(self.learner, self.results), *self.visitor.changes.remarks
        return replace(
            found, run=run, calls=calls, remarks=remarks, undecided=(*found.undecided, *self.undecided)
        )


def _is_minor(result: Result) -> bool:
    """Whether all that is wrong has neither the visit's own value nor an amount, as is usual for logs."""
    marked = {one.kind.place for one in result.request.usual.effect.patterns if one.is_marked}
    kinds = [one.kind for one in result.first_sight.wrong]
    return bool(kinds) and all(
        k.unit == "row" and k.place not in marked and k.verb in ("insert", "set") for k in kinds
    )


def _is_sent_again(result: Result) -> bool:
    name = result.aims[0].call.name
    return sum(one.name == name for one in result.calls) > sum(
        one.name == name for one in result.request.calls
    )


def _kinds(request: Request) -> set[Kind]:
    return {one.kind for one in request.usual.effect.patterns}


def _is_of_a_cache(request: Request, aim: Aim) -> bool:
    """Whether a call writes only what can never be a finding."""
    usual = request.usual
    own = [one for one in usual.stored.patterns if one.kind.place.is_named_by(aim.call)]
    return bool(own) and all(map(usual.is_doubtful, own))
